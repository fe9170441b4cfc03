/** Reads a file of checksums (engine/checksums/sum-layout.ts): that of a mirror, or of a served leg. */

import { type Advice, command, step } from '../core/advice.ts';
import { type ByteRange, type ByteRanges, endOf, NO_BYTES } from '../core/byte-ranges.ts';
import { MirrorError } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import type { Reader } from '../core/json-reader.ts';
import { isPossibleJournal } from '../engine/checksums/journal/replay.ts';
import type { StoredSideFile, StoredSums } from '../engine/checksums/resume-sums.ts';
import { fileBytesOf, StoredTable } from '../engine/checksums/stored-table.ts';
import { directoryRange } from '../engine/checksums/sum-directory.ts';
import {
  choosePageBytes,
  hasTooManyPages,
  type SumLayout,
} from '../engine/checksums/sum-layout.ts';
import { crc32, SUM_BLOCK_BYTES } from '../io/block-sums.ts';
import { statOf } from '../io/identity/device-identity.ts';
import { type LegSumsHeader, legSumsHeader, sumsHeader } from '../schema/sums-header.ts';
import { upgradeLegSums } from '../upgrade/leg-sums.ts';
import { addJournal } from '../upgrade/sums-file.ts';
import { versioned } from '../upgrade/versioned.ts';
import type { StatePaths } from './paths.ts';
import { readSideFile } from './side-file.ts';
import { areSumsElsewhere, sumsPath } from './sums-place.ts';

type PagedSize = Pick<SumLayout, 'sizeBytes' | 'pageBytes'>;

type RegionedSize = Readonly<Record<'sizeBytes' | 'regionSizeBytes', number>>;

export const layoutOf = ({ sizeBytes, pageBytes }: PagedSize): SumLayout => ({
  sizeBytes,
  pageBytes,
  blockBytes: SUM_BLOCK_BYTES,
});

export const newLayout = ({ sizeBytes, regionSizeBytes }: RegionedSize): SumLayout =>
  layoutOf({ sizeBytes, pageBytes: choosePageBytes(sizeBytes, regionSizeBytes) });

/** The space that the checksums take once all blocks have data. */
export const spaceForSums = (size: RegionedSize): number => fileBytesOf(newLayout(size));

export function isPossibleLayout(layout: SumLayout): boolean {
  const { sizeBytes, pageBytes } = layout;
  const hasPages = Number.isInteger(Math.log2(pageBytes)) && pageBytes >= SUM_BLOCK_BYTES;
  return sizeBytes > 0 && hasPages && !hasTooManyPages(layout);
}

/** As `readSideFile`. Also throws if the file is on a disk that is missing. */
export const readSums = (paths: StatePaths, name: string): StoredSums | string =>
  readSumsWith(paths, name, versioned(FORMATS.checksums, sumsHeader), [
    step('mount its disk'),
    step(
      'if that is lost, to keep the checksums in the state directory: ',
      command`mirrorctl set ${name} checksums-dir=none`,
    ),
  ]);

/** Likewise. `paths`: see `legPaths`. */
export const readLegSums = (paths: StatePaths, name: string): StoredSums<LegSumsHeader> | string =>
  readSumsWith(paths, name, versioned(FORMATS.legChecksums, legSumsHeader, upgradeLegSums));

interface TableHeader extends PagedSize {
  readonly isOpen: boolean;
  readonly journal?: ByteRange | undefined;
}

function readSumsWith<Header extends TableHeader>(
  paths: StatePaths,
  name: string,
  reader: Reader<Header & { readonly file: string }>,
  ifMissing: Advice = [],
): StoredSums<Header> | string {
  const file = sumsPath(paths, name);
  const stat = statOf(file);
  if (stat === null && areSumsElsewhere(paths, name))
    throw new MirrorError('REGISTRY_INVALID', `${file} is missing`, { path: file }, ifMissing);
  if (stat?.isFile() && stat.size === 0n) return `${file} is empty`;
  const stored: StoredSideFile<Header> | string = readSideFile(file, reader);
  if (typeof stored === 'string') return stored;
  const layout = layoutOf(stored.header);
  const { journal } = stored.header;
  if (!isPossibleLayout(layout) || (journal && !isPossibleJournal(journal)))
    return `${file} is damaged`;
  if ((stat?.size ?? 0) < endOf(journal ?? directoryRange(layout))) return `${file} was cut short`;
  const readTable = (unjournaled?: ByteRanges): StoredTable =>
    readTableOf(stored.header, stored.read, unjournaled);
  return { ...stored, readTable };
}

/** `unjournaled`: see `StoredSums`. */
export function readTableOf(
  header: TableHeader,
  read: StoredSums['read'],
  unjournaled: ByteRanges = NO_BYTES,
): StoredTable {
  const [layout, { journal }] = [layoutOf(header), header];
  if (journal === undefined) return addJournal(layout, crc32, read, unjournaled);
  return StoredTable.read(layout, crc32, journal, read);
}
