/** Words the problems of spares, for the status and for events. */

import { type Attention, step } from '../core/advice.ts';
import { commandTo } from '../core/operation.ts';
import { byteCount } from '../core/units.ts';
import { formatPlace, type LegPlace } from '../schema/definition.ts';
import { formatSpare, lacksRoom, type SpareStatus } from '../schema/status/spare-status.ts';

export function placeOf({
  path,
  offsetBytes,
}: Pick<SpareStatus, 'path' | 'offsetBytes'>): LegPlace {
  return { path, offsetBytes: byteCount(offsetBytes) };
}

export function spareAttention(mirror: string, spare: SpareStatus): Attention {
  const place = placeOf(spare);
  const renew = commandTo.add(mirror, formatPlace(place), { spare: true });
  const next =
    spare.state === 'changed'
      ? step('to agree that it is overwritten as it is now: ', renew)
      : spare.state === 'too-small'
        ? lacksRoom(spare.cause)
          ? step('free space there')
          : step('enlarge it')
        : step('check it');
  return {
    status: `spare ${formatSpare(spare)}`,
    action: [next, step('to do without it: ', commandTo.remove(mirror, formatPlace(place)))],
  };
}

export const isUnusable = ({ state }: SpareStatus): boolean =>
  state !== 'ready' && state !== 'unknown';
