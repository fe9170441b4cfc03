/**
 * Reads and writes STATE_DIR/NAME.sums, the checksums of a mirror, while no engine uses them. The
 * caller of a function that writes has locked the mirror.
 *
 * A file that is damaged is replaced, because that costs only the protection; one of a later version
 * is not.
 */
import fs from 'node:fs';
import type { ByteRange } from '../../core/byte-ranges.ts';
import { FORMATS, LaterVersion, versioned } from '../../core/format-versions.ts';
import { JsonFault, readJson, type ValueOf } from '../../core/json-reader.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { resizeSums, type StoredSums } from '../../engine/checksums/resume-sums.ts';
import { directoryRange, SumDirectory } from '../../engine/checksums/sum-directory.ts';
import type { SumLayout } from '../../engine/checksums/sum-layout.ts';
import { hasTooManyPages, SUMS_HEADER_BYTES } from '../../engine/checksums/sum-layout.ts';
import { crc32, SUM_BLOCK_BYTES } from '../../io/block-sums.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { fileIdentity } from '../../io/identity/leg-identity.ts';
import { type SumsHeader, sumsHeader } from '../../schema/sums-header.ts';
import { cannotRead, cannotWrite } from '../../state-dir/file-errors.ts';
import { invalidFile } from '../../state-dir/json-file.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { removeFile, replaceFile } from '../../state-dir/write-file.ts';

const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK } = fs.constants;

export const layoutOf = ({
  sizeBytes,
  pageBytes,
}: Pick<SumsHeader, 'sizeBytes' | 'pageBytes'>): SumLayout => ({
  sizeBytes,
  pageBytes,
  blockBytes: SUM_BLOCK_BYTES,
});

/**
 * Returns why there are none, which continues "because …". Throws a `FileError` for a file of a later
 * version or one that cannot be read, as `readDirectory` does.
 */
export function readSums(paths: StatePaths, name: string): StoredSums | string {
  const file = filePath(paths, name, 'sums');
  const start = readBytes(file, 0, SECTOR_BYTES);
  if (start === null) return `${file} does not exist`;
  const header = parseHeader(file, start);
  if (header === null) return `${file} is damaged`;
  const layout = layoutOf(header);
  const read = ({ offset, length }: ByteRange): Uint8Array =>
    readBytes(file, offset, length) ?? new Uint8Array(length);
  const readDirectory = (): SumDirectory =>
    SumDirectory.decode(layout, crc32, read(directoryRange(layout)));
  const stat = statOf(file);
  const isCopy = header.isOpen && (stat === null || fileIdentity(stat) !== header.file);
  return { header, isCopy, readDirectory, read };
}

function parseHeader(file: string, sector: Uint8Array): ValueOf<typeof sumsHeader> | null {
  const [line = ''] = Buffer.from(sector).toString().split('\n');
  try {
    const header = readJson(line, versioned(FORMATS.checksums, sumsHeader));
    const isPossible = header.sizeBytes > 0 && Number.isInteger(Math.log2(header.pageBytes));
    const isUsable = header.pageBytes >= SUM_BLOCK_BYTES && !hasTooManyPages(layoutOf(header));
    return isPossible && isUsable ? header : null;
  } catch (fault) {
    if (fault instanceof LaterVersion) throw invalidFile(file, fault);
    if (fault instanceof JsonFault) return null;
    throw fault;
  }
}

/** Zeroes behind the end of the file; null if it does not exist. */
export function readBytes(file: string, offset: number, length: number): Uint8Array | null {
  try {
    return withFile(file, O_RDONLY, (fd) => {
      const bytes = new Uint8Array(length);
      fs.readSync(fd, bytes, 0, length, offset);
      return bytes;
    });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw cannotRead(file, cause);
  }
}

/** Makes the changes of `directory` durable, then the header. `isNew`: earlier sums are discarded. */
export function writeSums(
  paths: StatePaths,
  name: string,
  header: SumsHeader,
  {
    directory,
    isNew = false,
  }: { readonly directory?: SumDirectory; readonly isNew?: boolean } = {},
): void {
  const file = filePath(paths, name, 'sums');
  if (isNew) replaceFile(file, '');
  try {
    withFile(file, O_RDWR, (fd) => {
      for (const { offset, bytes } of directory?.takeChanges().parts ?? [])
        writeAt(fd, bytes, offset);
      if (directory !== undefined) {
        const { offset, length } = directoryRange(directory.layout);
        fs.ftruncateSync(fd, offset + length);
        fs.fsyncSync(fd);
      }
      const identity = fileIdentity(fs.fstatSync(fd, { bigint: true }));
      const line = `${JSON.stringify({ ...header, file: identity })}\n`;
      writeAt(fd, Buffer.concat([Buffer.from(line)], SUMS_HEADER_BYTES), 0);
      fs.fsyncSync(fd);
    });
  } catch (cause) {
    throw cannotWrite(file, 'write', cause);
  }
}

/** Before an inactive mirror shrinks: its end may have other data when it grows again. */
export function shrinkSums(paths: StatePaths, name: string, sizeBytes: number): void {
  const stored = readSums(paths, name);
  if (typeof stored === 'string' || stored.header.sizeBytes <= sizeBytes) return;
  const directory = resizeSums(stored, sizeBytes);
  if (typeof directory === 'string' || stored.isCopy) removeSums(paths, name);
  else writeSums(paths, name, { ...stored.header, sizeBytes }, { directory });
}

export function removeSums(paths: StatePaths, name: string): void {
  const file = filePath(paths, name, 'sums');
  if (fs.lstatSync(file, { throwIfNoEntry: false }) !== undefined) removeFile(file);
}

function withFile<Result>(file: string, access: number, use: (fd: number) => Result): Result {
  const fd = fs.openSync(file, access | O_NOFOLLOW | O_NONBLOCK);
  try {
    return use(fd);
  } finally {
    fs.closeSync(fd);
  }
}

function writeAt(fd: number, bytes: Uint8Array, offset: number): void {
  for (let done = 0; done < bytes.length; ) {
    done += fs.writeSync(fd, bytes, done, bytes.length - done, offset + done);
  }
}
