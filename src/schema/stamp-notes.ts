/**
 * Reads and extends the text of a stamp (io/identity/leg-identity.ts), which is `SCOPE#START COUNT NOTE…`.
 *
 * The stamp of a disk counts its writes only while it stays connected to one running system. So that a
 * disk can be judged after it was elsewhere, notes follow the stamp that is recorded for it:
 *
 *   head=SUMS      the checksums of the first pieces of the leg, which a mount or an erasure changes
 *   sectors=SUMS;… those of the single sectors, for each piece that had unflushed writes
 *   unwatched      it was out for long or on purpose, so others may have written anywhere
 *   unflushed      it was unplugged with writes in its cache
 *
 * The notes end with the stamp, when the mirror uses the leg again.
 */

export type StampFlag = 'unwatched' | 'unflushed';

/** The head of a leg is this many pieces. That covers a file system at 0, or in a partition at 1 MiB. */
export const HEAD_PIECES = 18;
export const HEAD_PIECE_BYTES = 64 * 1024;

/** Null: unknown. */
type Sums = readonly (number | null)[];

/** The checksums of what a disk has now. */
export interface HeadSums {
  readonly pieces: Sums;
  /** Of each piece. */
  readonly sectors: readonly Sums[];
}

/** The checksums that a part may have: several after writes that were not flushed, and none if it is unknown. */
type Versions = readonly number[];

export interface RecordedHead {
  readonly pieces: readonly Versions[];
  /** Of each piece; empty for one that has a checksum of its own. */
  readonly sectors: readonly (readonly Versions[])[];
}

export const UNKNOWN_HEAD: RecordedHead = { pieces: [], sectors: [] };

export interface Stamp {
  /** Counts of different scopes cannot be compared. Null: the writes were not counted. */
  readonly scope: string | null;
  /**
   * Describes the first bytes of the leg; empty if they are unreadable. Null unless the leg is a disk
   * without a label that may be in an enclosure.
   */
  readonly start: string | null;
  readonly count: string;
  readonly head: RecordedHead;
  readonly flags: readonly string[];
}

const NO_SCOPE = '-';
/** Carries the notes of a disk whose writes were not counted. */
const NO_COUNT = `${NO_SCOPE} 0:0`;
const HEAD = 'head=';
const SECTORS = 'sectors=';

export function parseStamp(text: string | null | undefined): Stamp {
  const [first = '', count = '', ...notes] = (text ?? NO_COUNT).split(' ');
  const [scope = '', start = null] = first.split('#');
  return {
    scope: scope === NO_SCOPE ? null : scope,
    start,
    count,
    head: {
      pieces: parseSums(findNote(notes, HEAD)),
      sectors: findNote(notes, SECTORS)?.split(';').map(parseSums) ?? [],
    },
    flags: notes.filter((note) => !note.includes('=')),
  };
}

const findNote = (notes: readonly string[], name: string): string | undefined =>
  notes.find((one) => one.startsWith(name))?.slice(name.length);

function parseSums(text: string | undefined): Versions[] {
  const parts = text?.split(',') ?? [];
  return parts.map((part) =>
    part === '' ? [] : part.split('|').map((sum) => Number.parseInt(sum, 16)),
  );
}

export const hasFlag = (stamp: string | null, flag: StampFlag): boolean =>
  parseStamp(stamp).flags.includes(flag);

export function withFlag(stamp: string | null, flag: StampFlag): string {
  return stamp !== null && hasFlag(stamp, flag) ? stamp : `${stamp ?? NO_COUNT} ${flag}`;
}

export function withHead(stamp: string | null, { pieces, sectors }: RecordedHead): string {
  const hasSectors = sectors.some((ofPiece) => ofPiece.length > 0);
  const ofSectors = hasSectors ? ` ${SECTORS}${sectors.map(formatSums).join(';')}` : '';
  return `${stamp ?? NO_COUNT} ${HEAD}${formatSums(pieces)}${ofSectors}`;
}

function formatSums(parts: readonly Versions[]): string {
  const textOf = (sum: number): string => (sum >>> 0).toString(16);
  return parts.map((versions) => versions.map(textOf).join('|')).join();
}

/** The record of a disk that was flushed before it was read. */
export function flushedHead({ pieces }: HeadSums): RecordedHead {
  return { pieces: pieces.map((sum) => (sum === null ? [] : [sum])), sectors: [] };
}

/** `torn`: it had unflushed writes, and is none of its versions. */
type PartMatch = 'same' | 'other' | 'torn';

/** For each piece and sector that both know. */
function compareParts(stamp: string | null, found: HeadSums | undefined): PartMatch[] {
  const { pieces, sectors } = parseStamp(stamp).head;
  return [
    ...compareSums(pieces, found?.pieces),
    ...sectors.flatMap((ofPiece, piece) => compareSums(ofPiece, found?.sectors[piece])),
  ];
}

function compareSums(recorded: readonly Versions[], found: Sums | undefined): PartMatch[] {
  return recorded.flatMap((versions, part) => {
    const sum = found?.[part] ?? null;
    if (versions.length === 0 || sum === null) return [];
    if (versions.includes(sum >>> 0)) return 'same';
    return versions.length > 1 ? 'torn' : 'other';
  });
}

export function compareHeads(
  stamp: string | null,
  found: HeadSums | undefined,
): 'same' | 'other' | 'unknown' {
  const parts = compareParts(stamp, found);
  if (parts.includes('other')) return 'other';
  return parts.includes('same') ? 'same' : 'unknown';
}

/**
 * True if the head cannot rule out a write of others: it was not known when the disk left, or the disk may
 * have lost only a part of one of its last writes.
 */
export function isHeadInDoubt(stamp: string | null, found: HeadSums | undefined): boolean {
  const parts = compareParts(stamp, found);
  const hasHeads = parseStamp(stamp).head.pieces.length > 0 && Boolean(found?.pieces.length);
  return parts.includes('torn') || (hasHeads && parts.length === 0);
}
