/**
 * The record of damage of one leg: where it is known not to have the right data, whatever has found
 * that. It is stored in the state file, and is the only ground for decisions about damage.
 *
 * A range leaves the record when it was rewritten on the leg and flushed, or was found right. The
 * lists are bounded by getting coarser, in the end up to the whole leg.
 */
import type { ByteRange, ByteRanges } from '../core/byte-ranges.ts';
import {
  byteRanges,
  bytesIn,
  commonBytes,
  endOf,
  joinRanges,
  NO_BYTES,
  overlaps,
  withBytes,
  withoutBytes,
} from '../core/byte-ranges.ts';
import { count, flag, object, optional, type Reader } from '../core/json-reader.ts';

export interface LegDamage {
  /** Bytes that have failed their checksum. They are neither served nor copied. */
  readonly wrong: ByteRanges;
  /** Ranges that may contain further wrong bytes. Another leg is preferred there. */
  readonly suspect: ByteRanges;
  /** Ranges that contain bytes which the leg could not read. */
  readonly unreadable: ByteRanges;
  /** Blocks that were found corrupt since a complete check has left no damage. */
  readonly failedBlocks: number;
  /** Where the leg is held (engine/trust/trust.ts): recovery leaves it alone until `leg clear`. */
  readonly disputed?: ByteRanges | undefined;
  /** Where the leg may have data that no missed write explains. A resync saves what it overwrites there. */
  readonly unexplained?: ByteRanges | undefined;
  /** It was up to date at the last crash, and has been away since. So it can confirm a block that is in doubt. */
  readonly isCrashWitness?: boolean | undefined;
  /** After a crash it looked as if somebody had written to it directly, so only a repair heals its blocks. */
  readonly isRescued?: boolean | undefined;
  /** See `Grade`. The record of every leg has these two lists, so they outlast any one leg. */
  readonly unverified?: ByteRanges | undefined;
  readonly interrupted?: ByteRanges | undefined;
}

/**
 * What is known about a block whose version was chosen after a crash, although no checksum confirms it.
 *
 * - `interrupted`: the crash caught a write to it. It is reported once, and needs no decision.
 * - `unverified`: it is either the last write before the crash or corruption, and only one leg was there.
 */
export type Grade = (typeof GRADES)[number];
export const GRADES = ['unverified', 'interrupted'] as const;

export const legDamage: Reader<LegDamage> = object(
  {
    wrong: byteRanges,
    suspect: byteRanges,
    unreadable: byteRanges,
    failedBlocks: count,
    disputed: optional(byteRanges),
    isCrashWitness: optional(flag),
    isRescued: optional(flag),
    unexplained: optional(byteRanges),
    unverified: optional(byteRanges),
    interrupted: optional(byteRanges),
  },
  'refuse',
);

export const NO_DAMAGE: LegDamage = {
  wrong: NO_BYTES,
  suspect: NO_BYTES,
  unreadable: NO_BYTES,
  failedBlocks: 0,
};

/**
 * More damaged blocks on one leg may be a deliberate change that no label or stamp has shown, so
 * they are healed only on request.
 */
export const HEALED_BLOCKS_MAX = 2048;

const WRONG_RANGES_MAX = 4096;
const COARSE_RANGES_MAX = 1024;

/**
 * So many blocks were corrupt that those which nobody has read yet cannot be trusted either. The leg stays in
 * use, but does not count as a copy until a complete check has left no corrupt block on it.
 */
export const isWidelyCorrupt = ({ failedBlocks }: Pick<LegDamage, 'failedBlocks'>): boolean =>
  failedBlocks > HEALED_BLOCKS_MAX;

export const stopsHealing = (damage: LegDamage): boolean =>
  isWidelyCorrupt(damage) || damage.isRescued === true;

export const namesBytes = ({ wrong, suspect, unreadable }: LegDamage): boolean =>
  wrong.length + suspect.length + unreadable.length > 0;

/** The bytes whose data may be wrong, although the leg can read them. */
export const doubtedBytes = ({ wrong, suspect }: LegDamage): ByteRanges =>
  suspect.length === 0 ? wrong : joinRanges([...wrong, ...suspect]);

/**
 * True if the records say which leg may be overwritten in a region in which the legs differ. Without
 * checksums nothing can confirm a record, so it only chooses the leg that is read.
 */
export function isDecided(
  records: readonly LegDamage[],
  region: ByteRange,
  hasSums: boolean,
): boolean {
  return (
    hasSums &&
    records.some(({ wrong, suspect }) => overlaps(wrong, region) || overlaps(suspect, region))
  );
}

/** The form in a state file: absent if there is nothing to say. */
export function storedDamage(damage: LegDamage = NO_DAMAGE): LegDamage | undefined {
  const protectsVersion = damage.disputed || damage.isCrashWitness || damage.isRescued;
  const hasNotes = protectsVersion || NOTES.some((list) => damage[list] !== undefined);
  return namesBytes(damage) || damage.failedBlocks > 0 || hasNotes ? damage : undefined;
}

/** The lists that say nothing against the leg itself. */
export const NOTES = ['unexplained', ...GRADES] as const;
type Note = (typeof NOTES)[number];

export function withNote(damage: LegDamage, list: Note, ranges: ByteRanges): LegDamage {
  const before = damage[list] ?? NO_BYTES;
  const after = withBytes(before, ranges);
  return after === before ? damage : { ...damage, [list]: coarser(after) };
}

/**
 * Notes bytes that a leg had received before it was complete. Its other bytes are a stranger's, so the list
 * leaves ranges out instead of being widened.
 */
export function withReceived(damage: LegDamage, ranges: ByteRanges): LegDamage {
  const room = COARSE_RANGES_MAX / 2 - (damage.unexplained?.length ?? 0);
  return withNote(damage, 'unexplained', ranges.slice(0, Math.max(0, room)));
}

/** Without `ranges`, the whole list ends. */
export function withoutNote(damage: LegDamage, list: Note, ranges?: ByteRanges): LegDamage {
  const before = damage[list];
  const after = before && ranges ? withoutBytes(before, ranges) : undefined;
  if (after === before) return damage;
  return { ...damage, [list]: after?.length ? coarser(after) : undefined };
}

/** The unverified bytes of which this leg may have the good version. */
export const mayVerify = ({ unverified, unexplained }: LegDamage = NO_DAMAGE): ByteRanges =>
  commonBytes(unverified ?? NO_BYTES, unexplained ?? NO_BYTES);

/** The bytes of the mirror that have this grade. */
export function gradedBytes(records: readonly (LegDamage | undefined)[], grade: Grade): ByteRanges {
  return joinRanges(records.flatMap((record) => record?.[grade] ?? NO_BYTES));
}

/** Like the following functions, it returns `damage` itself if nothing changes. */
export function withWrong(damage: LegDamage, ranges: ByteRanges): LegDamage {
  const wrong = withBytes(damage.wrong, ranges);
  if (wrong === damage.wrong) return damage;
  return wrong.length > WRONG_RANGES_MAX ? withSuspect(damage, ranges) : { ...damage, wrong };
}

export function withSuspect(damage: LegDamage, ranges: ByteRanges): LegDamage {
  const suspect = coarser(withBytes(damage.suspect, ranges));
  return suspect === damage.suspect ? damage : { ...damage, suspect };
}

export function withUnreadable(damage: LegDamage, ranges: ByteRanges): LegDamage {
  const unreadable = coarser(withBytes(damage.unreadable, ranges));
  return unreadable === damage.unreadable ? damage : { ...damage, unreadable };
}

export function withHeld(damage: LegDamage, range: ByteRange): LegDamage {
  const disputed = coarser(withBytes(damage.disputed ?? NO_BYTES, [range]));
  return disputed === damage.disputed ? damage : { ...damage, disputed };
}

/** The record of a leg that was away when another one, which may lack its writes, was named the source. */
export const heldEverywhere = (sizeBytes: number): LegDamage =>
  withHeld(NO_DAMAGE, { offset: 0, length: sizeBytes });

/** Nothing is written to such a leg: neither a copy, nor a write or discard of a client. */
export const isHeldEverywhere = (damage: LegDamage | undefined, sizeBytes: number): boolean =>
  bytesIn(damage?.disputed ?? NO_BYTES) >= sizeBytes;

export const withoutHeld = (damage: LegDamage): LegDamage =>
  damage.disputed === undefined ? damage : { ...damage, disputed: undefined };

/**
 * The record of `leg` after the owner has let a resync overwrite the leg `released`. That accepts the mirror's
 * data where the leg was held; otherwise the resync would hold it again.
 */
export function afterRelease(
  records: readonly (LegDamage | undefined)[],
  leg: number,
  released: number,
): LegDamage {
  const accepted = records[released]?.disputed ?? NO_BYTES;
  const record = withoutNote(records[leg] ?? NO_DAMAGE, 'unverified', accepted);
  return leg === released ? withoutHeld(record) : record;
}

/** The record of a leg whose differences from the mirror are all saved before they are overwritten. */
export const unexplainedEverywhere = (damage: LegDamage, sizeBytes: number): LegDamage =>
  withNote(damage, 'unexplained', [{ offset: 0, length: sizeBytes }]);

/** The leg has read `range`. */
export function withoutUnreadable(damage: LegDamage, range: ByteRange): LegDamage {
  const unreadable = removed(damage.unreadable, range);
  return unreadable === damage.unreadable ? damage : { ...damage, unreadable };
}

/** The leg has the right data in `range`. */
export function withoutDamage(damage: LegDamage, range: ByteRange): LegDamage {
  const readable = withoutUnreadable(damage, range);
  const [wrong, suspect] = [withoutBytes(damage.wrong, [range]), removed(damage.suspect, range)];
  if (wrong === damage.wrong && suspect === damage.suspect) return readable;
  const next = { ...readable, wrong: wrong.slice(0, WRONG_RANGES_MAX), suspect };
  return withSuspect(next, wrong.slice(WRONG_RANGES_MAX));
}

/** The record without the bytes beyond `sizeBytes`, for a mirror that may have shrunk. */
export function damageWithin(damage: LegDamage, sizeBytes: number): LegDamage {
  const cut = (ranges: ByteRanges): ByteRanges =>
    commonBytes(ranges, [{ offset: 0, length: sizeBytes }]);
  const { wrong, suspect, unreadable } = damage;
  const held = cut(damage.disputed ?? NO_BYTES);
  const beyond = [{ offset: sizeBytes, length: Number.MAX_SAFE_INTEGER - sizeBytes }];
  return {
    ...NOTES.reduce((record, list) => withoutNote(record, list, beyond), damage),
    wrong: cut(wrong),
    suspect: cut(suspect),
    unreadable: cut(unreadable),
    disputed: held.length > 0 ? held : undefined,
  };
}

/** Wrong bytes become suspect ones, for a leg that another program may have written since. */
export const asSuspicion = (damage: LegDamage): LegDamage =>
  withSuspect({ ...damage, wrong: NO_BYTES }, damage.wrong);

/** A full list is not split further, because it would only be joined again. */
function removed(ranges: ByteRanges, range: ByteRange): ByteRanges {
  const rest = withoutBytes(ranges, [range]);
  return rest.length > COARSE_RANGES_MAX ? ranges : rest;
}

/** Closes the smallest gaps of a list that is too long, until it is half as long as it may be. */
export function coarser(ranges: ByteRanges, countMax = COARSE_RANGES_MAX): ByteRanges {
  if (ranges.length <= countMax) return ranges;
  const gaps = ranges.slice(1).map(({ offset }, at) => offset - endOf(ranges[at] as ByteRange));
  const widest = gaps.toSorted((one, other) => other - one)[countMax / 2] as number;
  return joinRanges(
    ranges.map(({ offset, length }, at) => {
      const gap = gaps[at] ?? 0;
      return { offset, length: gap <= widest ? length + gap : length };
    }),
  );
}
