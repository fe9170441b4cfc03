/**
 * Brings the copy on one leg up to date. The two directories say which pages differ, so no list of changes
 * has to survive a crash or an absence.
 */
import fs from 'node:fs';
import { promisify } from 'node:util';
import { endOf } from '../../core/byte-ranges.ts';
import { FORMATS } from '../../core/format-versions.ts';
import { UNKNOWN_SUM, ZERO_SUM } from '../../core/sums.ts';
import type { SumContent } from '../../engine/checksums/sum-content.ts';
import {
  bytesOf,
  countKnown,
  directoryRange,
  SumDirectory,
} from '../../engine/checksums/sum-directory.ts';
import { blocksOfPage, pageCountOf, placeOfPage } from '../../engine/checksums/sum-layout.ts';
import { crc32 } from '../../io/block-sums.ts';
import { COPY_BLOCK_BYTES } from '../../io/identity/copy-room.ts';
import type { WrittenBlock } from '../../io/identity/label-steps.ts';
import { pageAlignedBuffer } from '../../io/syscalls/file-calls.ts';
import type { CopyHeader } from '../../schema/sums-copy.ts';
import {
  decodeCopyHeader,
  directoryOfCopy,
  encodeCopyHeader,
  sealHash,
  wholeCopyBlocks,
} from './copy-format.ts';
import type { OpenCopy } from './open-copy.ts';

/** A client's flush may have to wait for one batch, so it has few seeks. */
const BATCH = { bytes: 1024 * 1024, runs: 32 };
/** The thread of a leg server also serves requests, so it looks at no more pages in one go. */
const PAGES_PER_TURN = 16_384;

export interface CopySource {
  /** It may change during the update. */
  readonly content: SumContent;
  /** The file of the table. */
  readonly file: string;
  readonly isOfServer: boolean;
}

export interface UpdateOptions {
  /** The copy has the records of the journal before this position. */
  readonly copiedEnd: number;
  /** The source has the checksums of all writes, and will not change under this label. */
  readonly seals: boolean;
  readonly signal: AbortSignal;
}

/** Neighbouring pages that fill whole blocks of the copy. */
interface Run {
  readonly first: number;
  end: number;
}

/** The room of a disk is measured for pages of the usual size. */
export const fitsRoom = ({ room }: OpenCopy, { content }: CopySource): boolean =>
  'file' in room || endOf(directoryOfCopy(content.layout)) <= room.length;

/** Writes nothing if the copy is up to date. Rejects as Node.js does. */
export async function updateCopy(
  copy: OpenCopy,
  source: CopySource,
  { copiedEnd, seals, signal }: UpdateOptions,
): Promise<void> {
  const { sizeBytes, pageBytes } = source.content.layout;
  const { mirror, generation } = copy.label;
  const { schema } = FORMATS.checksumCopy;
  const { isOfServer } = source;
  const described = { schema, mirror, generation, sizeBytes, pageBytes, isOfServer };
  const header: CopyHeader = { ...described, isComplete: true, seal: undefined };
  const found = decodeCopyHeader(await copy.read(0, COPY_BLOCK_BYTES));
  const isKept =
    found?.mirror === mirror && found.sizeBytes === sizeBytes && found.pageBytes === pageBytes;
  const directory = isKept ? await readDirectory(copy, source) : await begin(copy, source, header);
  const table = await promisify(fs.open)(source.file, 'r');
  let hasChanged = !isKept || !found.isComplete || found.seal !== undefined;
  try {
    for (const runs of findBatches(source.content, directory, copiedEnd)) {
      const pages = await readRuns(source.content, table, runs, directory);
      const blocks = [...pages, ...changedBlocks(directory)];
      await (blocks.length > 0 ? copy.write(blocks) : new Promise((next) => setImmediate(next)));
      signal.throwIfAborted();
      hasChanged ||= blocks.length > 0;
    }
  } finally {
    await new Promise((done) => fs.close(table, done));
  }
  const seal = seals && {
    hash: sealHash(copy.room.label, directory),
    stamp: await copy.findStamp(),
  };
  if (seal || hasChanged) await writeHeader(copy, { ...header, seal: seal || undefined });
}

const writeHeader = (copy: OpenCopy, header: CopyHeader): Promise<void> =>
  copy.write([{ position: 0, bytes: encodeCopyHeader(header) }]);

async function readDirectory(copy: OpenCopy, { content }: CopySource): Promise<SumDirectory> {
  const { layout } = content;
  const bytes = await copy.read(directoryOfCopy(layout).offset, directoryRange(layout).length);
  return SumDirectory.decode(layout, crc32, bytes);
}

/** The sectors of a former directory would pass for ours, so they go before the header comes. */
async function begin(
  copy: OpenCopy,
  { content }: CopySource,
  header: CopyHeader,
): Promise<SumDirectory> {
  const place = directoryOfCopy(content.layout);
  await copy.clear(place.offset, place.length);
  await writeHeader(copy, { ...header, isComplete: false });
  return new SumDirectory(content.layout, crc32);
}

/** The pages that may differ, and must be read. The others are entered in `copied`. A batch may be empty. */
function* findBatches(
  content: SumContent,
  copied: SumDirectory,
  copiedEnd: number,
): Generator<Run[]> {
  const { layout } = content;
  const slotBytes = placeOfPage(layout, 1) - placeOfPage(layout, 0);
  const [count, perBlock] = [pageCountOf(layout), Math.ceil(COPY_BLOCK_BYTES / slotBytes)];
  let [runs, bytes, turnEnd]: [Run[], number, number] = [[], 0, PAGES_PER_TURN];
  for (let page = 0; page < count; page += 1) {
    if (mayDiffer(content, copied, page, copiedEnd) && !enterUniform(content, copied, page)) {
      const first = page - (page % perBlock);
      const [last, end] = [runs.at(-1), Math.min(first + perBlock, count)];
      if (last?.end === first) last.end = end;
      else runs.push({ first, end });
      bytes += perBlock * slotBytes;
      page = end - 1;
    }
    if (bytes < BATCH.bytes && runs.length < BATCH.runs && page < turnEnd) continue;
    yield runs;
    [runs, bytes, turnEnd] = [[], 0, page + PAGES_PER_TURN];
  }
  yield runs;
}

function mayDiffer(content: SumContent, copied: SumDirectory, page: number, end: number): boolean {
  const newest = content.ring.newestOf(page);
  if (newest === null) return entryOf(content.directory, page) !== entryOf(copied, page);
  return newest.position >= end || copied.knownIn(page) < content.knownIn(page);
}

/** A page of zeroes or of unknown checksums needs only its entry, and stays a hole. False for any other page. */
function enterUniform(content: SumContent, copied: SumDirectory, page: number): boolean {
  const sum = content.uniformSum(page);
  if (sum === ZERO_SUM) copied.setBlank(page);
  else if (sum !== UNKNOWN_SUM) return false;
  else if (copied.knownIn(page) > 0) copied.setUnknown(page);
  return true;
}

/** Differs if the checksums of the page do. */
function entryOf(directory: SumDirectory, page: number): number {
  if (directory.isStored(page)) return directory.hashOf(page);
  return directory.isBlank(page) ? Infinity : -Infinity;
}

/** Enters the pages of `runs` in `copied`, and returns what must be written for them. */
async function readRuns(
  content: SumContent,
  table: number,
  runs: readonly Run[],
  copied: SumDirectory,
): Promise<WrittenBlock[]> {
  const { layout, directory } = content;
  const blocks: WrittenBlock[] = [];
  for (const { first, end } of runs) {
    const position = placeOfPage(layout, first);
    const pages = Array.from({ length: end - first }, (_, index) => first + index);
    const bytes = pageAlignedBuffer(wholeCopyBlocks(placeOfPage(layout, end) - position));
    if (pages.some((page) => directory.isStored(page)))
      await promisify(fs.read)(table, bytes, 0, placeOfPage(layout, end) - position, position);
    const changed = pages.filter((page) => {
      const at = bytes.byteOffset + placeOfPage(layout, page) - position;
      const sums = new Int32Array(bytes.buffer, at, blocksOfPage(layout, page));
      // A checkpoint may have changed the page meanwhile. The next update then finds it incomplete.
      if (!content.verifyBase(page, sums)) sums.fill(UNKNOWN_SUM);
      return enter(copied, page, content.applyRecords(page, sums));
    });
    if (changed.some((page) => copied.isStored(page))) blocks.push({ position, bytes });
  }
  return blocks;
}

/** False if the directory has these checksums already. */
function enter(copied: SumDirectory, page: number, sums: Int32Array): boolean {
  const known = countKnown(sums);
  const isBlank = sums.every((sum) => sum === ZERO_SUM);
  const entry = isBlank ? Infinity : known === 0 ? -Infinity : crc32(bytesOf(sums)) | 0;
  if (entry === entryOf(copied, page)) return false;
  if (isBlank) copied.setBlank(page);
  else copied.setStored(page, known, known === 0 ? 0 : entry);
  return true;
}

/** The blocks of the directory that have changed since the last call. */
function changedBlocks(directory: SumDirectory): WrittenBlock[] {
  const { layout, words } = directory;
  return directory.takeChanges().map(({ offset, bytes: { length } }) => {
    const changed = offset - directoryRange(layout).offset;
    const start = changed - (changed % COPY_BLOCK_BYTES);
    const bytes = pageAlignedBuffer(wholeCopyBlocks(changed + length) - start);
    bytes.set(bytesOf(words).subarray(start, start + bytes.length));
    return { position: directoryOfCopy(layout).offset + start, bytes };
  });
}
