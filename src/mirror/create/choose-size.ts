/**
 * Chooses the size of a new mirror for which none is given. The data of the source decides: no byte of
 * it is cut off. Within that limit, the smallest leg decides, and keeps room for its label and
 * the copy of the checksums.
 */

import { type Advice, command, retry, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { formatBytes } from '../../core/sizes.ts';
import { type ByteCount, byteCount, SECTOR_BYTES } from '../../core/units.ts';
import { describeContent } from '../../io/identity/device-content.ts';
import { CHECK_PATH } from '../../io/open/open-device.ts';
import {
  findOverreach,
  findOverwrittenBeside,
  type LegRoom,
  measureLeg,
} from '../../legs/sources/leg-room.ts';
import { findSourceData, type SourceData } from '../../legs/sources/source-data.ts';
import { formatPlace, type LegDefinition, type MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';

export async function readSource(source: LegDefinition): Promise<SourceData> {
  return await findSourceData(source, (await measureLeg(source, 0)).toDataBytes);
}

/**
 * `existing`: the legs that need not be created. `data`: of `source`; null: it does not exist. Throws
 * LEG_NOT_FOUND if no leg exists, and LEG_TOO_SMALL.
 */
export async function chooseSize(
  source: LegDefinition,
  data: SourceData | null,
  existing: readonly LegDefinition[],
): Promise<ByteCount> {
  if (existing.length === 0) {
    const { path } = source;
    const hint = [CHECK_PATH, retry('to create new image files', command`--size SIZE`)];
    throw new MirrorError('LEG_NOT_FOUND', `leg ${path} does not exist`, { path }, hint);
  }
  const rooms: LegRoom[] = [];
  // One at a time: without a length, legs on one disk would seem to overlap.
  for (const leg of existing) rooms.push(await measureLeg(leg, 0));
  const limits = [data?.roomBytes ?? Infinity, ...rooms.map(({ toCopyBytes }) => toCopyBytes)];
  if (data !== null) refuseUnknownEnd(source, data);
  const needed = wholeSectors(Math.min(data?.dataBytes ?? 0, data?.roomBytes ?? 0));
  const short = rooms.find(({ toEndBytes }) => toEndBytes < needed);
  if (data !== null && short !== undefined) throw tooSmall(source, data, needed, short);
  return byteCount(Math.max(needed, wholeSectors(Math.min(...limits))));
}

/**
 * What the legs of a new mirror would overwrite beside them, as sentences without full stop. The source
 * keeps its data, so it may lie inside something else, as a logical volume does.
 */
export async function findOverwrittenByLegs(mirror: MirrorDefinition): Promise<(string | null)[]> {
  const growth = { fromBytes: 0, toBytes: mirror.sizeBytes };
  const found = mirror.legs.map(async (leg, index) => {
    if (index !== mirror.source) return await findOverwrittenBeside(leg, growth);
    const overreach = await findOverreach(leg, growth);
    return overreach && `leg ${formatPlace(leg)} ${overreach}`;
  });
  return mirror.readOnly ? [] : await Promise.all(found);
}

const wholeSectors = (bytes: number): number => bytes - (bytes % SECTOR_BYTES);

/** With DRBD's metadata in it, `mount` would not recognize the mirror. */
function refuseUnknownEnd({ path }: LegDefinition, { content, isEndKnown }: SourceData): void {
  if (isEndKnown || content.kind !== 'known' || content.type !== 'drbd') return;
  const message = `leg ${path} is a disk of DRBD, and it is not known where its data ends`;
  const hint = [
    ...(isNbdUri(path) ? [step('create the mirror on the machine of that disk')] : []),
    retry('with the size of /dev/drbdN (blockdev --getsize64)', command`--size SIZE`),
  ];
  throw new MirrorError('USAGE', message, { path }, hint);
}

function tooSmall(
  source: LegDefinition,
  { content, isEndKnown }: SourceData,
  needed: number,
  { leg, toEndBytes }: LegRoom,
): MirrorError {
  const size = `${isEndKnown ? '' : 'up to '}${formatBytes(needed)}`;
  const holds = `${source.path} holds ${describeContent(content)} of ${size}`;
  const message = `leg ${leg.path} is too small: ${holds}, and ${formatBytes(needed - toEndBytes)} of that would be cut off`;
  const smaller = command`--size ${wholeSectors(toEndBytes)}`;
  // fdisk prints the start of a partition in sectors.
  const unit = `an offset without a unit counts bytes; for sectors, write ${leg.path}@${leg.offsetBytes}s`;
  const hint: Advice = [
    ...waysToEnlarge(leg, needed),
    ...(leg.offsetBytes % 2 ** 20 === 0 ? [] : [step(unit)]),
    ...(toEndBytes === 0
      ? []
      : [retry('if the data ends earlier, or after you have shrunk it', smaller)]),
  ];
  return new MirrorError('LEG_TOO_SMALL', message, { path: leg.path }, hint);
}

/** The server of an empty disk keeps its last 4 KiB for the label, unless it is given a size. */
function waysToEnlarge({ path }: LegDefinition, needed: number): Advice {
  const larger = step(`use a leg of at least ${needed} bytes`);
  if (!isNbdUri(path)) return [larger];
  const serve = command`mirrorctl leg serve DISK --size ${needed}`;
  return [
    larger,
    step(
      'if its disk has that size, stop its server, and start it with its other options and that size: ',
      serve,
    ),
  ];
}
