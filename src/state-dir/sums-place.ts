/**
 * The file of checksums of a mirror or served leg is NAME.sums, or the file on another disk to which that is a
 * symbolic link. A move copies the file, and then replaces the link in one step:
 *
 *   copy durable ─▶ NAME.sums leads to it ─▶ the old file is removed
 *
 * A link that leads nowhere means that the disk is missing, so nothing is created there. Until it is back, the
 * link may lead to an interim file in the state directory.
 */
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { type ByteRange, between, unitsOf } from '../core/byte-ranges.ts';
import { attempt, MirrorError, tryOrNull } from '../core/errors.ts';
import { quoted } from '../core/printable.ts';
import { SUMS_HEADER_BYTES } from '../engine/checksums/sum-layout.ts';
import { statOf } from '../io/identity/device-identity.ts';
import { seekData, seekHole, withOpenFile, writeAt } from '../io/syscalls/file-calls.ts';
import { writing } from './file-errors.ts';
import { filePath, type StatePaths } from './paths.ts';
import { readSidePart } from './side-file.ts';
import { moveFile, removeFile, removeQuietly, replaceFile } from './write-file.ts';

const { O_RDONLY, O_RDWR, O_NOFOLLOW } = fs.constants;
const PIECE_BYTES = 4 * 1024 * 1024;
/** What a bad sector makes unreadable. */
const BLOCK_BYTES = 4096;

/** The files that a link may lead to: those of a mirror, by its uuid, of a served leg, and interim ones. */
const TARGET_NAME = /^([0-9a-f-]{36}|leg-.+|interim-[0-9a-f]{16})\.sums$/;

/**
 * The target is moved and deleted, so another user must not choose it. Any other link is not followed, and
 * fails like a file that cannot be opened.
 */
export function sumsPath(paths: StatePaths, name: string): string {
  const own = filePath(paths, name, 'sums');
  const link = tryOrNull(() => fs.lstatSync(own, { throwIfNoEntry: false }));
  if (!link?.isSymbolicLink()) return own;
  const isOurs = [process.geteuid?.(), Number(statOf(paths.stateDir)?.uid)].includes(link.uid);
  const target = (isOurs && tryOrNull(() => fs.readlinkSync(own))) || '';
  return TARGET_NAME.test(path.basename(target)) ? path.resolve(paths.stateDir, target) : own;
}

export const areSumsElsewhere = (paths: StatePaths, name: string): boolean =>
  sumsPath(paths, name) !== filePath(paths, name, 'sums');

/** The file that stands in for `target`. Its name tells a missing disk from one that was chosen later. */
export function interimFor({ stateDir }: StatePaths, target: string): string {
  const hash = createHash('sha256').update(target).digest('hex').slice(0, 16);
  return path.resolve(stateDir, `interim-${hash}.sums`);
}

/** A link within the state directory is relative, so that this can be moved. Throws STATE_WRITE_FAILED. */
export function linkSums(paths: StatePaths, name: string, target: string): void {
  const own = filePath(paths, name, 'sums');
  const isBeside = path.dirname(target) === path.resolve(paths.stateDir);
  const text = isBeside ? path.basename(target) : target;
  removeQuietly(`${own}.link`);
  writing(own, 'write', () => fs.symlinkSync(text, `${own}.link`));
  moveFile(`${own}.link`, own);
}

/** Also true if their disk is missing. An empty file only reserves space. */
export function hasSumsFile(paths: StatePaths, name: string): boolean {
  const stat = statOf(sumsPath(paths, name));
  return stat === null ? areSumsElsewhere(paths, name) : stat.size > 0n;
}

/** On another disk, an empty file stays. Throws STATE_WRITE_FAILED. */
export function removeSums(paths: StatePaths, name: string): void {
  const file = sumsPath(paths, name);
  if (statOf(file) === null) return;
  if (areSumsElsewhere(paths, name)) replaceFile(file, '');
  else removeFile(file);
}

/** Throws CANNOT_CREATE or NOT_PERMITTED. A directory is not created, because its disk may not be mounted. */
export function requireSumsDirectory(directory: string): void {
  const stat = statOf(directory);
  if (stat?.isDirectory() && [0, process.geteuid?.()].includes(Number(stat.uid))) return;
  if (stat?.isDirectory()) {
    const message = `${directory} belongs to user ${stat.uid}, who could replace the checksums`;
    throw new MirrorError(
      'NOT_PERMITTED',
      message,
      { path: directory },
      'use a directory of your own',
    );
  }
  const message = `the checksums cannot be stored in ${directory}: there is no such directory`;
  const hint = `mount its disk, or create it: mkdir -p ${quoted(directory)}`;
  throw new MirrorError('CANNOT_CREATE', message, { path: directory }, hint);
}

/**
 * `target`: the new file; null: NAME.sums itself. The caller has locked the mirror or leg. After an error, the
 * checksums are where they were. Throws CANNOT_CREATE or a `FileError`.
 */
export function moveSums(paths: StatePaths, name: string, target: string | null): void {
  const [own, source] = [filePath(paths, name, 'sums'), sumsPath(paths, name)];
  const next = target ?? own;
  if (next === source) return;
  if (target !== null) requireSumsDirectory(path.dirname(target));
  const before = statOf(source);
  // Two paths may lead to one directory.
  const isSame = target !== null && isSameFile(before, statOf(target));
  if (before !== null && before.size > 0n && !isSame) copyTable(source, next);
  else if (target === null) removeFile(own);
  else if (statOf(target) === null) replaceFile(target, '');
  else if (!isSame) markAsCopy(target);
  if (target !== null) linkSums(paths, name, target);
  if (source !== own && !isSame) attempt(() => removeFile(source));
}

const isSameFile = (one: fs.BigIntStats | null, other: fs.BigIntStats | null): boolean =>
  one !== null && one.dev === other?.dev && one.ino === other.ino;

/** What cannot be read becomes a hole, which means unknown checksums. */
function copyTable(source: string, target: string): void {
  const copy = `${target}.copy`;
  try {
    replaceFile(copy, '');
    const isWhole = writing(copy, 'write', () =>
      withOpenFile(copy, O_RDWR | O_NOFOLLOW, (fd) => copyContent(source, fd)),
    );
    if (!isWhole) markAsCopy(copy);
    moveFile(copy, target);
  } finally {
    removeQuietly(copy);
  }
}

/** False if some bytes could not be read. */
function copyContent(source: string, fd: number): boolean {
  const copy = (part: ByteRange): boolean => {
    const read = attempt(() => readSidePart(source, part));
    if (read.ok) writeAt(fd, read.value, part.offset);
    return read.ok;
  };
  const { size, mtime } = fs.statSync(source);
  fs.ftruncateSync(fd, size);
  // Without its header the copy would be worthless, and the source may be readable again later.
  writeAt(fd, readSidePart(source, { offset: 0, length: Math.min(size, SUMS_HEADER_BYTES) }), 0);
  const failed = findData(source, size)
    .flatMap((range) => [...unitsOf(range, PIECE_BYTES)])
    .filter((piece) => !copy(piece))
    .flatMap((piece) => [...unitsOf(piece, BLOCK_BYTES)].filter((block) => !copy(block)));
  // After a crash, this time shows whether a leg was written later.
  tryOrNull(() => fs.futimesSync(fd, mtime, mtime));
  fs.fsyncSync(fd);
  return failed.length === 0;
}

function findData(file: string, sizeBytes: number): ByteRange[] {
  return withOpenFile(file, O_RDONLY | O_NOFOLLOW, (fd) => {
    const ranges: ByteRange[] = [];
    for (let end = 0; end < sizeBytes; ) {
      const found = seekData(fd, end);
      if (found === -os.constants.errno.ENXIO) break;
      const start = Math.max(found, end);
      const hole = seekHole(fd, start);
      end = hole > start ? hole : sizeBytes;
      ranges.push(between(start, end));
    }
    return ranges;
  });
}

/** The file then counts as one that may lack writes (`StoredSideFile.isCopy`). */
function markAsCopy(file: string): void {
  const start = Buffer.from(readSidePart(file, { offset: 0, length: SUMS_HEADER_BYTES }));
  const header: unknown = tryOrNull(() => JSON.parse(start.toString().split('\n')[0] ?? ''));
  if (typeof header !== 'object' || header === null) return;
  const line = `${JSON.stringify({ ...header, isOpen: true, file: '' })}\n`;
  writing(file, 'write', () =>
    withOpenFile(file, O_RDWR | O_NOFOLLOW, (fd) => {
      writeAt(fd, Buffer.from(line), 0);
      fs.fsyncSync(fd);
    }),
  );
}
