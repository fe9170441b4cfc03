/**
 * Chooses the copy of the checksums for a mirror that has lost its table, and says how far to trust it:
 *
 *   the copy     legs written directly   the checksums
 *   ──────────── ─────────────────────── ─────────────────────────────────────────────────────────────
 *   is sealed    none                    are exact
 *   is sealed    some                    are exact, but only a repair overwrites those legs
 *   is sealed    all                     may be behind the data, so every block awaits a decision
 *   is not       any                     the same; and only a repair overwrites a leg that stands out
 *
 * A leg is a plain disk, so its owner may have mounted it. The time of an image shows that. For a disk, only
 * the heads of its file systems do (failing-head.ts). LUKS may hide some, so the checksums of such a disk are
 * never exact.
 */
import type { BigIntStats } from 'node:fs';
import { NO_BYTES } from '../../core/byte-ranges.ts';
import { attempt } from '../../core/errors.ts';
import type { Doubt } from '../../engine/checksums/resume-sums.ts';
import type { StoredTable } from '../../engine/checksums/stored-table.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { legStamp } from '../../io/identity/leg-identity.ts';
import type { LegExtent } from '../leg.ts';
import { findFailingHeads, headsShowMounts } from './failing-head.ts';
import { type CopiedTable, type FoundCopy, findCopy, findImage, tableOf } from './read-copy.ts';

/** A power cut can lose the latest times of modification. */
const LATER_MS = 120_000;

export interface ChosenCopy extends CopiedTable {
  readonly copy: FoundCopy;
  /** The mirror has written nothing since the copy. */
  readonly isLatest: boolean;
  readonly doubt: Doubt;
  /** The legs that seem to have been written directly, unlike the others. */
  readonly rescued: readonly LegExtent[];
}

/**
 * `legs`: the local ones. `current`: those of them that have all writes, up to the mirror's `generation`.
 * Null: none has a copy that `accepts` accepts.
 */
export function chooseCopy(
  legs: readonly LegExtent[],
  current: readonly LegExtent[],
  generation: number,
  accepts: (copy: FoundCopy) => boolean,
): ChosenCopy | null {
  const copies = legs.flatMap((leg) => findCopy(leg) ?? []).filter(accepts);
  const isLatest = ({ isSealed, leg, label }: FoundCopy): boolean =>
    isSealed && current.includes(leg) && label.generation === generation;
  const [copy, ...others] = copies.toSorted(
    (one, other) =>
      Number(isLatest(other)) - Number(isLatest(one)) ||
      Number(other.header.isComplete) - Number(one.header.isComplete) ||
      other.header.generation - one.header.generation ||
      other.directory.knownBlocks - one.directory.knownBlocks,
  );
  if (copy === undefined) return null;
  const copied = tableOf(copy, others);
  const { table } = copied;
  const written = isLatest(copy)
    ? current.filter((leg) => isWrittenSinceSeal(leg, copies, table))
    : current.filter((leg) => standsOut(leg, current, copies, table));
  const areAllWritten = written.length > 0 && written.length === current.length;
  const whole = [{ offset: 0, length: table.layout.sizeBytes }];
  const isWatched = (leg: LegExtent): boolean => imageStat(leg) !== null || headsShowMounts(leg);
  const doubt =
    isLatest(copy) && !areAllWritten && current.every(isWatched)
      ? { undecided: NO_BYTES, isIncomplete: false }
      : { undecided: whole, isIncomplete: true };
  // Images that were only copied have new times, too, but their checksums decide.
  const rescued = areAllWritten ? written.filter((leg) => failing(leg, table).length > 0) : written;
  const isOutdated = isLatest(copy) && rescued.length === current.length;
  return {
    ...copied,
    copy,
    isLatest: isLatest(copy),
    doubt: { ...doubt, isOutdated },
    rescued,
  };
}

function isWrittenSinceSeal(
  leg: LegExtent,
  copies: readonly FoundCopy[],
  table: StoredTable,
): boolean {
  const own = copies.find((copy) => copy.leg === leg && copy.isSealed);
  const image = imageStat(leg);
  // The time of an image with several legs or partitions says nothing about one of them.
  if (!own?.header.seal?.stamp || image === null) return failing(leg, table).length > 0;
  return legStamp(image) !== own.header.seal.stamp;
}

/** The mirror writes its legs alike, so its own later writes make none stand out. */
function standsOut(
  leg: LegExtent,
  current: readonly LegExtent[],
  copies: readonly FoundCopy[],
  table: StoredTable,
): boolean {
  const others = current.filter((other) => other !== leg);
  const [image, images] = [imageStat(leg), others.map(imageStat)];
  if (image === null || images.includes(null)) {
    const failingToo = others.map((other) => new Set(failing(other, table)));
    return failing(leg, table).some((block) => failingToo.some((all) => !all.has(block)));
  }
  // A resync writes one leg only, but the copy on that leg follows it.
  const room = copies.find((copy) => copy.leg === leg)?.room;
  const times = [...images, room && 'file' in room ? statOf(room.file) : null];
  const isEarlier = (time: BigIntStats | null): boolean =>
    Number(time?.mtimeMs ?? 0) + LATER_MS < Number(image.mtimeMs);
  return others.length > 0 && times.every(isEarlier);
}

function imageStat(leg: LegExtent): BigIntStats | null {
  const image = leg.offsetBytes === 0 ? findImage(leg) : null;
  return image === null ? null : statOf(image);
}

/** The offsets of the blocks. What cannot be read is no evidence. */
function failing(leg: LegExtent, table: StoredTable): number[] {
  const blocks = attempt(() => findFailingHeads(leg, table));
  return blocks.ok ? blocks.value.map(({ offset }) => offset) : [];
}
