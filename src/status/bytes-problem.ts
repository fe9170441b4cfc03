/** Words the bytes that no leg can read (engine/trust/bad-bytes.ts), and what to do about them. */

import { type Advice, type Attention, command, prefixed, type Step, step } from '../core/advice.ts';
import { type ByteRanges, bytesIn, endOf } from '../core/byte-ranges.ts';
import { MirrorError } from '../core/errors.ts';
import { commandOf, commandTo } from '../core/operation.ts';
import { formatBytes, formatCount } from '../core/sizes.ts';
import { SECTOR_BYTES } from '../core/units.ts';
import { LOST_RANGES_MAX } from '../engine/trust/bad-bytes.ts';
import type { MirrorStatus } from '../schema/status/mirror-status.ts';

interface NamedMirror {
  readonly name: string;
  readonly log: { readonly type: MirrorStatus['log']['type'] };
}

const NAMED_RANGES_MAX = 3;
const PAGE_BYTES = 4096;
const OVERWRITE = [step('write these bytes through the mirror, for example from a backup')];

/** `8 KiB at bytes 0-4095, 65536-69631` */
export function formatByteRanges(ranges: ByteRanges): string {
  const named = ranges.slice(0, NAMED_RANGES_MAX).map((one) => `${one.offset}-${endOf(one) - 1}`);
  const others = ranges.length - named.length;
  const more = others === 0 ? '' : ` and ${formatCount(others)} more`;
  return `${formatBytes(bytesIn(ranges))} at bytes ${named.join(', ')}${more}`;
}

export const actionToBringBack = (name: string, leg: string): Step =>
  step('to bring back the offline leg: ', commandTo.clear(name, leg));

/**
 * `toAsk`: a step for each leg that may still have the bytes. Unlike `recovery skip`, `dd` asks nothing, and
 * its zeroes reach those legs too. So it is advised only if there is none, and only for `lost`.
 */
export function actionForUnreadable(mirror: NamedMirror, lost: ByteRanges, toAsk: Advice): Advice {
  if (mirror.log.type !== 'etcd') return [...actionToWrite(toAsk), actionToSkip(mirror.name)];
  return [...actionToWrite(toAsk), ...(toAsk.length === 0 ? actionToZero(lost) : [])];
}

/** For a caller that does not know all legs that may have the bytes. `toAsk`: the steps for those it knows. */
export function briefActionForUnreadable({ name, log }: NamedMirror, toAsk: Advice = []): Advice {
  if (log.type !== 'etcd') return [...actionToWrite(toAsk), actionToSkip(name)];
  const look = step(
    'to see whether another leg may have them: ',
    command`mirrorctl status ${name}`,
  );
  return actionToWrite([...toAsk, look]);
}

const actionToWrite = (first: Advice): Advice =>
  first.length === 0 ? OVERWRITE : [...first, ...prefixed('otherwise ', OVERWRITE)];

const actionToSkip = (name: string): Step =>
  step('to go on without them: ', commandOf({ verb: 'recovery skip', mirror: name }));

/** `offline`: the paths of the legs that could not be asked. */
export function formatUnreadable(
  ranges: ByteRanges,
  offline: readonly string[],
  cause = '',
): string {
  const others = offline.length === 0 ? '' : `; ${offline.join(', ')} is offline and may have them`;
  return `no leg can read ${formatByteRanges(ranges)}${cause}${others}`;
}

/** Continues `formatUnreadable`, for legs that fail as a whole. */
export const formatFailing = (paths: readonly string[]): string =>
  paths.map((path) => `; ${path} has failed and may have them`).join('');

/** Continues `formatUnreadable`, for legs that are behind. */
export const formatStale = (paths: readonly string[]): string =>
  paths.map((path) => `; ${path} is out of sync there, but may have them`).join('');

export const actionToTakeStale = (name: string, leg: number): Step =>
  step(
    'to take them, perhaps outdated: ',
    commandOf({ verb: 'recovery skip', mirror: name, from: String(leg) }),
  );

export function lostAttention(ranges: ByteRanges): Attention {
  const action = [...OVERWRITE, ...actionToZero(ranges)];
  return { status: `lost: ${formatByteRanges(ranges)}; reads of them fail`, action };
}

/**
 * For the first range. A file system may not write its free space for years, and backups fail until then.
 * While it is mounted, it could give these bytes to a new file before the command runs.
 */
function actionToZero([first]: ByteRanges): Advice {
  if (first === undefined) return [];
  const { offset, length } = first;
  // A direct write needs whole sectors, and a buffered one would first read the rest of its page.
  const unit = offset % PAGE_BYTES === 0 && length % PAGE_BYTES === 0 ? PAGE_BYTES : SECTOR_BYTES;
  const place = [`bs=${unit}`, `seek=${offset / unit}`, `count=${length / unit}`];
  return [
    step(
      'if no file needs them, unmount the mirror, and if `status` still names them, write zeroes to the DEVICE of `attach`: ',
      command`dd if=/dev/zero of=DEVICE ${place} oflag=direct conv=nocreat,notrunc,fsync`,
    ),
  ];
}

/** Throws NOT_PERMITTED if `ranges` cannot be recorded beside the bytes that are `lost` already. */
export function refuseAcceptance(
  { name, log }: NamedMirror,
  ranges: ByteRanges,
  lost: ByteRanges,
): void {
  const refuse = (message: string, hint: string | Advice): never => {
    throw new MirrorError('NOT_PERMITTED', message, { mirror: name }, hint);
  };
  if (log.type === 'etcd')
    refuse(
      `${name} has a log in etcd, which cannot record lost bytes`,
      briefActionForUnreadable({ name, log }),
    );
  if (ranges.length + lost.length <= LOST_RANGES_MAX) return;
  const message = `${name} would have more than ${formatCount(LOST_RANGES_MAX)} ranges of lost bytes`;
  refuse(message, 'deactivate the mirror, and copy the leg with ddrescue');
}
