/**
 * Writes the files of the state directory: replaces a file atomically, removes it, or appends a
 * line.
 *
 *   replace:  lock FILE.new ─▶ write it ─▶ fsync ─▶ rename over FILE ─▶ fsync directory
 *
 * After a crash at any point FILE has either its old content or the new one. A full disk fails the
 * write or the fsync, before the rename, so the old file stays. A FILE.new left by a crash is
 * overwritten the next time. Some files have several writers, such as a command, the daemon and the
 * attacher. They take turns by the lock on FILE.new.
 *
 * All functions are synchronous: the state file must be on disk before a write is acknowledged.
 * None writes through a symbolic link, through which another user could direct root to any file.
 */

import {
  closeSync,
  constants,
  copyFileSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  futimesSync,
  lstatSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { MirrorError, tryOrNull } from '../core/errors.ts';
import { lockFile } from '../io/open/file-locks.ts';
import { syncDirectory, withOpenFile } from '../io/syscalls/file-calls.ts';
import { cannotWrite, writing } from './file-errors.ts';

const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC, O_APPEND } = constants;
const { O_NOFOLLOW, O_NONBLOCK } = constants;
const NEWLINE = 0x0a;
const PAUSE_MS = 5;
/** Only a writer that is stopped, or whose disk hangs, takes this long. The others then fail. */
const TURN_MS_MAX = 30_000;

/** Durable when it returns. Throws STATE_WRITE_FAILED. */
export function replaceFile(file: string, text: string | Uint8Array, mtimeSeconds?: number): void {
  changeFile(file, () => text, mtimeSeconds);
}

/**
 * Like `replaceFile`, but no other writer comes between `makeText` and the replacement. So `makeText`
 * may read the file, or remove it. If it returns null, nothing is written.
 */
export function changeFile(
  file: string,
  makeText: () => string | Uint8Array | null,
  mtimeSeconds?: number,
): void {
  const fresh = `${file}.new`;
  let fd: number | null = null;
  let isRenamed = false;
  try {
    fd = openInTurn(fresh, O_WRONLY | O_CREAT);
    const text = makeText();
    if (text === null) return;
    writeDurably(fd, text, mtimeSeconds);
    renameSync(fresh, file);
    isRenamed = true;
    syncDirectory(path.dirname(file));
  } catch (cause) {
    throw cause instanceof MirrorError ? cause : cannotWrite(file, 'write', cause);
  } finally {
    // After the rename, that name belongs to the next writer.
    if (fd !== null && !isRenamed) removeQuietly(fresh);
    if (fd !== null) closeSync(fd);
  }
}

/** For a file that is written in place. One that cannot be opened gets no lock, and `change` finds out why. */
export function whileLocked(file: string, change: () => void): void {
  let fd: number | null = null;
  try {
    fd = openInTurn(file, O_RDWR | O_NONBLOCK);
  } catch (error) {
    if (error instanceof MirrorError) throw error;
  }
  try {
    change();
  } finally {
    if (fd !== null) closeSync(fd);
  }
}

/** Where there are no locks, no mirror can be active, so the file is opened without one. */
function openInTurn(file: string, access: number): number {
  for (let waitedMs = 0; waitedMs < TURN_MS_MAX; waitedMs += PAUSE_MS) {
    const fd = openSync(file, access | O_NOFOLLOW, 0o600);
    if (lockFile(fd, 'write') !== -os.constants.errno.EAGAIN) {
      // The previous writer may have renamed or removed it since it was opened.
      const named = lstatSync(file, { bigint: true, throwIfNoEntry: false });
      if (named?.ino === fstatSync(fd, { bigint: true }).ino) return fd;
    }
    closeSync(fd);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
  }
  const hint = 'continue or end that process, then try again';
  const message = `cannot write ${file}: another process has locked it`;
  throw new MirrorError('STATE_WRITE_FAILED', message, { path: file, errno: 'EAGAIN' }, hint);
}

/**
 * Overwrites a short JSON file in place, which needs no free block unless the file system copies on
 * write. Blanks keep its length. A power cut can tear it, so this is only for a disk that is full.
 * Durable when it returns. Throws STATE_WRITE_FAILED.
 */
export function overwriteJson(file: string, json: string | null): void {
  if (json === null) return;
  writeOpened(file, O_WRONLY, (fd) => {
    const { size, blocks } = fstatSync(fd);
    const bytes = Buffer.byteLength(json);
    // Otherwise the write would fail halfway.
    if (bytes > Math.max(size, blocks * 512))
      throw Object.assign(new Error('it is full'), { code: 'ENOSPC' });
    writeFileSync(fd, json + ' '.repeat(Math.max(0, size - bytes)));
    fsyncSync(fd);
  });
}

/** `target` must not exist. Durable when it returns. Throws STATE_WRITE_FAILED. */
export function copyFile(source: string, target: string): void {
  writing(target, 'write', () => {
    copyFileSync(source, target, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
    withOpenFile(target, constants.O_RDONLY | O_NOFOLLOW, fsyncSync);
    syncDirectory(path.dirname(target));
  });
}

/** Within one directory, atomically. Durable when it returns. Throws STATE_WRITE_FAILED. */
export function moveFile(source: string, target: string): void {
  writing(target, 'write', () => {
    renameSync(source, target);
    syncDirectory(path.dirname(target));
  });
}

/** Durable when it returns; a file that does not exist is no error. Throws STATE_WRITE_FAILED. */
export function removeFile(file: string): void {
  writing(file, 'remove', () => {
    rmSync(file, { force: true });
    syncDirectory(path.dirname(file));
  });
}

/**
 * Appends `line`, which ends with a newline, and waits for the disk only if `durable`. If a crash or
 * a full disk has left an incomplete line at the end of the file, `line` starts on a new one. Throws
 * STATE_WRITE_FAILED.
 */
export function appendLine(file: string, line: string, durable?: 'durable'): void {
  writeOpened(file, O_RDWR | O_CREAT | O_APPEND, (fd) => {
    writeFileSync(fd, endsWithIncompleteLine(fd) ? `\n${line}` : line);
    if (durable === undefined) return;
    fsyncSync(fd);
    syncDirectory(path.dirname(file));
  });
}

function writeOpened(file: string, access: number, write: (fd: number) => void): void {
  writing(file, 'write', () => withOpenFile(file, access | O_NOFOLLOW, write, 0o600));
}

/**
 * Opens a file for the output of a process, and empties it if `isNew`. The caller has locked the
 * mirror. Throws STATE_WRITE_FAILED.
 */
export function openOutput(file: string, isNew: boolean): number {
  const flags = O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | (isNew ? O_TRUNC : 0);
  return writing(file, 'write', () => openSync(file, flags, 0o600));
}

function endsWithIncompleteLine(fd: number): boolean {
  const { size } = fstatSync(fd);
  const last = Buffer.alloc(1);
  return size > 0 && readSync(fd, last, 0, 1, size - 1) === 1 && last[0] !== NEWLINE;
}

function writeDurably(fd: number, text: string | Uint8Array, mtimeSeconds?: number): void {
  if (fstatSync(fd).size > 0) ftruncateSync(fd, 0);
  writeFileSync(fd, text);
  // Some mounts let only their owner set times. The content must be stored there, too.
  if (mtimeSeconds !== undefined) tryOrNull(() => futimesSync(fd, mtimeSeconds, mtimeSeconds));
  fsyncSync(fd);
}

/** For a file that does no harm if it stays. */
export function removeQuietly(file: string): void {
  // The file may not exist, or its file system may be read-only.
  tryOrNull(() => unlinkSync(file));
}
