/**
 * The owners of ranges of bytes, and their lines, such as `partition 1, /home/photos/0412.jpg`.
 */

import { isDeepStrictEqual } from 'node:util';
import { printable } from '../../core/printable.ts';
import { formatCount } from '../../core/sizes.ts';
import {
  formatOwner,
  listOwners,
  type OwnedBytes,
  type OwnerKind,
  type Use,
} from '../../schema/owner.ts';

export interface OwnedRange extends OwnedBytes {
  /** Only for a mismatch, which lies in one region. */
  readonly region?: number;
}

export interface OwnerReport {
  /** One for each range that was asked for, in that order. */
  readonly ranges: readonly OwnedRange[];
  /** Why the answer is incomplete or may be outdated. */
  readonly notes: readonly string[];
  /** The first byte of each partition in the mirror, by its number. */
  readonly partitionOffsets?: ReadonlyMap<number | null, number> | undefined;
}

export function usedAs(kind: OwnerKind, detail: string | null = null): Use {
  return { kind, detail, inode: null, paths: [] };
}

const LINES_MAX = 40;

/**
 * Each owner once, the files first, or once for each region of a mismatch; then the notes. Empty if
 * the mirror holds nothing that is known. Only a terminal gets a shortened list.
 */
export function formatOwners({ ranges, notes }: OwnerReport, isTerminal = true): string[] {
  const all = ranges.some(({ region }) => region !== undefined)
    ? [...new Set(groupByRegions(ranges))]
    : listOwners(ranges.flatMap(({ owners }) => owners));
  const shown = isTerminal ? all.slice(0, LINES_MAX) : all;
  const surplus = all.length - shown.length;
  return [
    ...shown,
    ...(surplus > 0 ? [`and ${formatCount(surplus)} more; --json lists them`] : []),
    ...notes.map((note) => `note: ${note}`),
  ].map(printable);
}

/** Neighbouring regions with the same owners share their lines: `regions 5-7: /film.mkv`. */
function groupByRegions(ranges: readonly OwnedRange[]): string[] {
  const named = ranges.map(({ region, owners }) => ({
    region,
    names: owners.map(formatOwner).filter((name) => name !== ''),
  }));
  let first: number | undefined;
  return named.flatMap(({ region, names }, index) => {
    if (region === undefined) return names;
    first ??= region;
    const next = named[index + 1];
    if (next?.region === region + 1 && isDeepStrictEqual(next.names, names)) return [];
    const place = first === region ? `region ${region}` : `regions ${first}-${region}`;
    first = undefined;
    return names.map((name) => `${place}: ${name}`);
  });
}
