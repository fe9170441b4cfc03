/**
 * Reads and writes the files that describe the data of a mirror or served leg, NAME.sums and NAME.changes,
 * while no engine uses them. The caller of a function that writes has locked the mirror or leg.
 *
 * A file that is damaged is replaced, because it can be computed again; one of a later version is not.
 */
import fs from 'node:fs';
import { type ByteRange, endOf } from '../core/byte-ranges.ts';
import { tryOrNull } from '../core/errors.ts';
import { LaterVersion } from '../core/format-versions.ts';
import { JsonFault, type Reader, readJson } from '../core/json-reader.ts';
import { byteCount, SECTOR_BYTES } from '../core/units.ts';
import type { StoredSideFile } from '../engine/checksums/resume-sums.ts';
import type { FileParts } from '../engine/checksums/sum-directory.ts';
import { SUMS_HEADER_BYTES } from '../engine/checksums/sum-layout.ts';
import { identityAt, statOf } from '../io/identity/device-identity.ts';
import { fileIdentity } from '../io/identity/leg-identity.ts';
import { closeDevices, type OpenDevice, openDevices } from '../io/open/open-device.ts';
import { allocateSync, withOpenFile, writeAt } from '../io/syscalls/file-calls.ts';
import { ioErrorOfErrno, isNoSpace, systemErrorOf } from '../io/syscalls/io-error.ts';
import type { SideHeader } from '../schema/sums-header.ts';
import { cannotRead, writing } from './file-errors.ts';
import { invalidFile } from './json-file.ts';
import { moveFile, removeFile, replaceFile } from './write-file.ts';

type SideFileHeader = Pick<SideHeader, 'isOpen'>;

const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK } = fs.constants;

/**
 * Returns why there is none, which continues "because …". Throws a `FileError` for a file of a later
 * version or one that cannot be read, as `read` does.
 */
export function readSideFile<Header extends SideFileHeader & { readonly file: string }>(
  file: string,
  reader: Reader<Header>,
): StoredSideFile<Header> | string {
  const start = readBytes(file, 0, SECTOR_BYTES);
  if (start === null) return `${file} does not exist`;
  const [line = ''] = Buffer.from(start).toString().split('\n');
  const read = (range: ByteRange): Uint8Array => readSidePart(file, range);
  try {
    const [header, stat] = [readJson(line, reader), statOf(file)];
    const isOriginal = stat && fileIdentity(stat) === header.file && !mayBeRestored(stat);
    const isCopy = header.isOpen && !isOriginal;
    return { header, isCopy, read };
  } catch (fault) {
    if (fault instanceof LaterVersion) throw invalidFile(file, fault);
    if (fault instanceof JsonFault) return `${file} is damaged`;
    throw fault;
  }
}

/** Zeroes where the file has no bytes. Throws a `FileError`. */
export const readSidePart = (file: string, { offset, length }: ByteRange): Uint8Array =>
  readBytes(file, offset, length) ?? new Uint8Array(length);

/** A write sets both times of a file, whereas `cp -a`, tar and rsync set one back. `chmod` looks the same. */
export const mayBeRestored = (stat: fs.BigIntStats | null): boolean =>
  stat?.isFile() === true && stat.ctimeNs !== stat.mtimeNs;

/** Zeroes behind the end of the file; null if it does not exist. */
function readBytes(file: string, offset: number, length: number): Uint8Array | null {
  try {
    return withFile(file, O_RDONLY, (fd) => {
      const bytes = new Uint8Array(length);
      // Before a bad sector, a read is short. Only the next one reports the error.
      for (let done = 0, count = 1; done < length && count > 0; done += count)
        count = fs.readSync(fd, bytes, done, length - done, offset + done);
      return bytes;
    });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw cannotRead(file, cause);
  }
}

export interface SideContent {
  readonly parts: FileParts;
  /** The file ends with it. */
  readonly last: ByteRange;
  /** It overwrites something that the present header relies on, so that must go first. */
  readonly voidsHeader?: boolean;
  /** Allocates what the file needs later. */
  reserve?(fd: number): void;
}

/** Makes `content` durable, then the header. `isNew`: what the file had is discarded; an empty one keeps its space. */
export function writeSideFile<Header extends SideFileHeader>(
  file: string,
  header: Header,
  content?: SideContent,
  isNew = false,
): void {
  if (isNew && !isEmptyFile(statOf(file))) replaceFile(file, '');
  writing(file, 'write', () =>
    withFile(file, O_RDWR, (fd) => {
      if (content !== undefined) writeContent(fd, content);
      writeDurably(fd, [{ offset: 0, bytes: encodeHeader(fd, header) }]);
      // Not earlier, because the previous header needs the rest.
      if (content !== undefined && endOf(content.last) < fs.fstatSync(fd).size)
        fs.ftruncateSync(fd, endOf(content.last));
    }),
  );
}

const isEmptyFile = (stat: fs.BigIntStats | null): boolean =>
  stat?.isFile() === true && stat.size === 0n;

function writeContent(fd: number, { parts, last, voidsHeader, reserve }: SideContent): void {
  // A full disk must fail the write before it has changed anything.
  for (const { offset, bytes } of parts) {
    const result = allocateSync(fd, offset, bytes.length);
    const error = result < 0 ? ioErrorOfErrno(-result, 'allocate') : null;
    if (error !== null && isNoSpace(error.code)) throw systemErrorOf(error);
  }
  reserve?.(fd);
  if (voidsHeader) writeDurably(fd, [{ offset: 0, bytes: new Uint8Array(SUMS_HEADER_BYTES) }]);
  if (endOf(last) > fs.fstatSync(fd).size) fs.ftruncateSync(fd, endOf(last));
  writeDurably(fd, parts);
}

function writeDurably(fd: number, parts: FileParts): void {
  for (const { offset, bytes } of parts) writeAt(fd, bytes, offset);
  fs.fsyncSync(fd);
}

/** The first bytes of the file that is open as `fd`. */
export function encodeHeader(fd: number, header: SideFileHeader): Uint8Array {
  const identity = fileIdentity(fs.fstatSync(fd, { bigint: true }));
  const line = `${JSON.stringify({ ...header, file: identity })}\n`;
  return Buffer.concat([Buffer.from(line)], SUMS_HEADER_BYTES);
}

/** For a file whose header is written later. Nothing is durable before that. */
export function writePart(file: string, { offset, bytes }: FileParts[number]): void {
  writing(file, 'write', () => withFile(file, O_RDWR, (fd) => writeAt(fd, bytes, offset)));
}

/** A rename sets only the time of change, so the file would pass for a restored one. ftruncate sets both. */
export function moveSideFile(file: string, target: string): void {
  const stat = fs.lstatSync(file, { bigint: true, throwIfNoEntry: false });
  moveFile(file, target);
  if (!stat?.isFile() || stat.size === 0n || mayBeRestored(stat)) return;
  writing(target, 'write', () =>
    withFile(target, O_RDWR, (fd) => fs.ftruncateSync(fd, Number(stat.size))),
  );
}

export function removeSideFile(file: string): void {
  if (fs.lstatSync(file, { throwIfNoEntry: false }) !== undefined) removeFile(file);
}

/** False if another file has taken its name: that one lacks what the engine has stored. */
export const isInPlace = (device?: OpenDevice): boolean =>
  device !== undefined && identityAt(device.path)?.id === device.identity.id;

/** Keeps the files of earlier tables open, because an operation that was given up may still use them. */
export class SideDevices {
  readonly #devices: OpenDevice[] = [];

  open(path: string, access: 'read' | 'write'): OpenDevice {
    const whole = { offsetBytes: byteCount(0), lengthBytes: null };
    const [device] = openDevices([{ role: 'log', path, access, ...whole }]) as [OpenDevice];
    this.#devices.push(device);
    return device;
  }

  /** Frees the space of a file that is about to be removed. */
  truncate(device: OpenDevice | undefined): void {
    // If this fails, removing the file has the same effect on the next activation.
    if (device !== undefined) tryOrNull(() => fs.ftruncateSync(device.fd));
  }

  close(): void {
    closeDevices(this.#devices.splice(0));
  }
}

function withFile<Result>(file: string, access: number, use: (fd: number) => Result): Result {
  return withOpenFile(file, access | O_NOFOLLOW | O_NONBLOCK, use);
}
