/** Works out the size for `resize NAME max`: the largest one that all legs allow beside their labels and checksums. */

import { command, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import type { DeviceContent } from '../../io/identity/device-content.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import { findDoubt, measureLeg } from '../../legs/sources/leg-room.ts';
import type { LegDefinition, LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { readStatus } from '../status/read-status.ts';

interface LargestSize {
  /** Never less than the present size. */
  readonly sizeBytes: number;
  /** The leg that allows no more. */
  readonly smallest: LegDefinition;
}

const isLeaving = ({ leg }: { readonly leg: LegDefinition }): boolean => leg.stage === 'leaving';

/** `growsFiles`: image files are no limit. Throws USAGE, or the error of a leg that is missing. */
export async function findLargestSize(
  definition: MirrorDefinition,
  growsFiles: boolean,
): Promise<LargestSize> {
  const { name, legs, sizeBytes: presentBytes, sectorBytes = SECTOR_BYTES } = definition;
  const rooms = await Promise.all(
    legs.map(async (leg) => ({ ...(await measureLeg(leg, presentBytes)), leg })),
  );
  // Of legs with the same room, one that stays comes first.
  const [least] = rooms
    .filter(({ isExtensible }) => !(growsFiles && isExtensible))
    .toSorted((one, other) => Number(isLeaving(one)) - Number(isLeaving(other)))
    .toSorted((one, other) => one.toCopyBytes - other.toCopyBytes);
  if (least === undefined) {
    const message = `all legs of ${name} are image files, so with --grow-legs it has no largest size`;
    const hint = [step('give a size: ', command`mirrorctl resize ${name} SIZE --grow-legs`)];
    throw new MirrorError('USAGE', message, { mirror: name }, hint);
  }
  const { leg, toCopyBytes } = least;
  const sizeBytes = Math.max(presentBytes, toCopyBytes - (toCopyBytes % sectorBytes));
  if (sizeBytes > presentBytes && !isLeaving(least))
    await refuseDoubts(definition, sizeBytes, growsFiles);
  return { sizeBytes, smallest: leg };
}

/** Where a leg shares its partition or disk, only the administrator knows where its room ends. */
async function refuseDoubts(
  { name, legs, sizeBytes: fromBytes }: MirrorDefinition,
  toBytes: number,
  growsFiles: boolean,
): Promise<void> {
  for (const leg of legs) {
    const doubt = await findDoubt(leg, { fromBytes, toBytes });
    if (doubt === null) continue;
    const flags = growsFiles ? ['--grow-legs'] : [];
    const resize = command`mirrorctl resize ${name} ${toBytes} ${flags}`;
    const hint = [step('only if they are unused, confirm that at: ', resize)];
    throw new MirrorError('USAGE', doubt, { path: leg.path }, hint);
  }
}

/** What the mirror holds, according to its primary. */
export async function readMirrorContent(mirror: MirrorAccess): Promise<DeviceContent> {
  const { legs, sizeBytes } = await mirror.definition();
  const primary = (await readStatus(mirror)).legs.find((leg) => leg.primary);
  const leg = legs[primary?.index ?? 0] as LegPlace;
  return await openLeg({ ...leg, lengthBytes: sizeBytes }).readContent();
}
