/**
 * Locks a mirror, so that one process at a time activates or changes it. The lock is an open file
 * description lock on STATE_DIR/NAME.lock; the file contains `PID PURPOSE` for error messages.
 *
 *   open ─▶ lock ─▶ does NAME.lock still name this file? ─ yes ─▶ write PID ─ … ─▶ unlink ─▶ close
 *            │ locked elsewhere      │ no: the previous process has removed it
 *            ▼                       ▼
 *      MIRROR_ACTIVE, MIRROR_BUSY   try again
 *
 * The kernel releases the lock when the last process that has the file open exits, so a remaining
 * file after a crash does no harm. A child process that inherits the descriptor has the lock, too:
 * `activate --detach` locks the mirror and passes the lock to the daemon.
 *
 * If the state directory is on a file system that has turned read-only, an activation locks
 * RUNTIME_DIR/NAME.lock instead, so that the data can be read. So does any process if that file system is
 * too full for an empty file. A process with one of the two locks then tests the other.
 */

import {
  closeSync,
  constants,
  fstatSync,
  ftruncateSync,
  openSync,
  readlinkSync,
  writeSync,
} from 'node:fs';
import os from 'node:os';
import { step } from '../core/advice.ts';
import { attempt, MirrorError, tryOrNull } from '../core/errors.ts';
import { invariant } from '../core/invariant.ts';
import { commandTo } from '../core/operation.ts';
import { readSysfs, statOf } from '../io/identity/device-identity.ts';
import { namesIn } from '../io/open/device-holders.ts';
import { checkLocking, isLockedElsewhere, lockFile } from '../io/open/file-locks.ts';
import { errnoName } from '../io/syscalls/io-error.ts';
import { isOfFullDisk, isOfReadOnlyDisk, writing } from './file-errors.ts';
import { readText } from './json-file.ts';
import {
  checkMirrorName,
  filePath,
  inRuntimeDirectory,
  makeRuntimeDirectory,
  makeStateDirectory,
  type StatePaths,
} from './paths.ts';
import { removeQuietly } from './write-file.ts';

const { O_RDWR, O_CREAT, O_NOFOLLOW, O_RDONLY } = constants;
const { EAGAIN } = os.constants.errno;

/**
 * `activate`: locked while the mirror is active. `change`: while a command writes or removes its
 * files. `serve`: while the leg of that name is served. `attach`: a lock of its own, while a process
 * keeps the mirror's block device connected. `set`: likewise, while a command changes the settings.
 */
export type LockPurpose = 'activate' | 'change' | 'serve' | 'attach' | 'set';

export interface MirrorLock {
  /** For a child process, which calls `inheritLock`. */
  readonly fd: number;
  readonly file: string;
  /** False if the file was deleted or replaced, so that another process can lock its name. */
  isInPlace(): boolean;
  /** Locks the file that has the name now, or a new one. False if another process was faster. */
  renew(): boolean;
  release(): void;
  /** Closes the lock in this process only, after a child process has inherited it. */
  handOver(): void;
}

interface Holder {
  readonly pid: number | null;
  readonly purpose: LockPurpose;
}

/** Throws MIRROR_ACTIVE or MIRROR_BUSY with the pid of the process that has locked the mirror. */
export function lockMirror(paths: StatePaths, name: string, purpose: LockPurpose): MirrorLock {
  checkMirrorName(name, 'existing');
  makeStateDirectory(paths);
  const [usual, substitute] = lockPaths(paths, name, purpose);
  const first = attempt(() => lockOnly(name, usual, substitute, purpose));
  if (first.ok) return first.value;
  const isForRescue = purpose === 'activate' && isOfReadOnlyDisk(first.error);
  if (!isForRescue && !isOfFullDisk(first.error)) throw first.error;
  const second = attempt(() => {
    makeRuntimeDirectory(paths);
    return lockOnly(name, substitute, usual, purpose);
  });
  if (second.ok) return second.value;
  throw ['MIRROR_ACTIVE', 'MIRROR_BUSY'].includes(second.error.code) ? second.error : first.error;
}

/** Locks `file`, unless that or `other` is locked already. */
function lockOnly(name: string, file: string, other: string, purpose: LockPurpose): MirrorLock {
  const lock = tryLock(file, purpose);
  if (lock === null) throw lockedElsewhere(name, readHolder(file), purpose);
  if (other === file || findHolder(other) === null) return lock;
  lock.release();
  throw lockedElsewhere(name, readHolder(other), purpose);
}

/** True if the lock stands in for the one that the state directory has refused. */
export const isSubstitute = (paths: StatePaths, name: string, { file }: MirrorLock): boolean =>
  file !== lockPath(paths, name, 'activate');

/** Null if another process has locked the file. Throws STATE_WRITE_FAILED or NOT_PERMITTED. */
export function tryLock(file: string, purpose: LockPurpose): MirrorLock | null {
  const fd = openLocked(file);
  return fd === null ? null : createLock(fd, file, purpose);
}

function openLocked(file: string): number | null {
  for (let count = 0; count < ATTEMPTS_MAX; count += 1) {
    const fd = openLock(file);
    const outcome = lockFile(fd, 'write');
    if (outcome === 0 && isFileOfName(fd, file)) return fd;
    closeSync(fd);
    if (outcome === -EAGAIN) return null;
    if (outcome !== 0) throw cannotLock(file, outcome);
  }
  return null;
}

/** The lock that the parent process has passed as descriptor `fd`; null if it has not. */
export function inheritLock(
  paths: StatePaths,
  name: string,
  fd: number,
  purpose: LockPurpose,
): MirrorLock | null {
  try {
    const file = lockPaths(paths, name, purpose).find((one) => isFileOfName(fd, one));
    return file === undefined ? null : createLock(fd, file, purpose);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EBADF') return null;
    throw error;
  }
}

/** An attempt is repeated when the lock was released between `open` and `lock`. */
const ATTEMPTS_MAX = 100;

/**
 * The daemon of the mirror, or the process that keeps its device connected; null if there is none.
 * `pid` is null until the process has written it.
 */
export function findDaemon(
  paths: StatePaths,
  name: string,
  purpose: Exclude<LockPurpose, 'change'> = 'activate',
): null | { pid: number | null } {
  const [usual, substitute] = lockPaths(paths, name, purpose);
  const holder = findHolder(usual) ?? findHolder(substitute);
  return holder === null || holder.purpose === 'change' ? null : { pid: holder.pid };
}

/** True while a command that is no daemon has locked the mirror. */
export function isLockedByCommand(paths: StatePaths, name: string): boolean {
  return lockPaths(paths, name, 'change').some((file) => findHolder(file)?.purpose === 'change');
}

/** Null if the file is not locked. */
function findHolder(file: string): null | { pid: number | null; purpose: LockPurpose | null } {
  // Without permission to read the lock file, the control socket cannot be used either.
  const fd = tryOrNull(() => openSync(file, O_RDONLY | O_NOFOLLOW));
  if (fd === null) return null;
  try {
    if (!isLockedElsewhere(fd, 'read')) return null;
  } finally {
    closeSync(fd);
  }
  return readHolder(file) ?? { pid: null, purpose: null };
}

function lockPaths(
  paths: StatePaths,
  name: string,
  purpose: LockPurpose,
): readonly [usual: string, substitute: string] {
  return [lockPath(paths, name, purpose), lockPath(inRuntimeDirectory(paths), name, purpose)];
}

function lockPath(paths: StatePaths, name: string, purpose: LockPurpose): string {
  if (purpose === 'set') return filePath(paths, name, 'settingsLock');
  return purpose === 'attach'
    ? filePath(paths, name, 'attachmentLock')
    : filePath(paths, name, 'activationLock');
}

function createLock(first: number, file: string, purpose: LockPurpose): MirrorLock {
  let fd = first;
  writeHolder(fd, purpose);
  let open = true;
  const close = () => {
    invariant(open, `the lock ${file} is released twice`);
    open = false;
    closeSync(fd);
  };
  return {
    fd,
    file,
    isInPlace: () => open && isFileOfName(fd, file),
    renew: () => {
      const next = open ? openLocked(file) : null;
      if (next === null) return false;
      closeSync(fd);
      fd = next;
      writeHolder(fd, purpose);
      return true;
    },
    release: () => {
      // Removed before the lock is released: the next process then notices that it locked a removed
      // file. One that cannot be removed does no harm.
      if (open && isFileOfName(fd, file)) removeQuietly(file);
      close();
    },
    handOver: close,
  };
}

/** On a full disk the file stays empty. The lock works nevertheless, for example for `remove`. */
function writeHolder(fd: number, purpose: LockPurpose): void {
  try {
    ftruncateSync(fd, 0);
    writeSync(fd, `${process.pid} ${purpose}\n`, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === undefined) throw error;
  }
}

function openLock(file: string): number {
  return writing(file, 'open', () => openSync(file, O_RDWR | O_CREAT | O_NOFOLLOW, 0o600));
}

function isFileOfName(fd: number, file: string): boolean {
  const [named, opened] = [statOf(file), fstatSync(fd, { bigint: true })];
  return named?.ino === opened.ino && named.dev === opened.dev;
}

function readHolder(file: string): Holder | null {
  // The file is only needed for a message, so it does not matter why it cannot be read.
  const text = tryOrNull(() => readText(file)) ?? '';
  const [, pid, purpose] = /^(\d+) (activate|change|serve|attach|set)\n/.exec(text) ?? [];
  return pid === undefined ? null : { pid: Number(pid), purpose: purpose as LockPurpose };
}

function lockedElsewhere(name: string, holder: Holder | null, wanted: LockPurpose): MirrorError {
  const by = holder?.pid == null ? 'another process' : `process ${holder.pid}`;
  const facts = { mirror: name, ...(holder?.pid == null ? {} : { pid: holder.pid }) };
  if (holder?.purpose === 'change' || wanted === 'set') {
    return new MirrorError('MIRROR_BUSY', `${by} is changing ${name}`, facts, 'try again');
  }
  if (holder?.purpose === 'serve') {
    const hint = `stop it with kill ${holder.pid}, or use another --name`;
    return new MirrorError('MIRROR_ACTIVE', `${by} serves a leg ${name}`, facts, hint);
  }
  if (holder?.purpose === 'attach') {
    const hint = `mirrorctl detach ${name} detaches it`;
    return new MirrorError(
      'MIRROR_BUSY',
      `${name} is attached by process ${holder.pid}`,
      facts,
      hint,
    );
  }
  if (holder?.pid != null && stateOf(holder.pid) === 'Z') {
    const message = `${by}, in which ${name} was active, has been stopped, but a request of it is still in flight`;
    const hint = 'try again when the device has answered';
    return new MirrorError('MIRROR_ACTIVE', message, facts, hint);
  }
  const hint = [step('to stop it: ', commandTo.deactivate(name))];
  return new MirrorError('MIRROR_ACTIVE', `${name} is active in ${by}`, facts, hint);
}

/** As in ps(1). Z: it has ended, except for threads that wait for a device. T: it is stopped. */
function stateOf(pid: number): string | undefined {
  return /^State:\t(\w)/m.exec(readSysfs(`/proc/${pid}/status`) ?? '')?.[1];
}

/** The daemon of a mirror, as far as signals can help with it. */
export interface DaemonProcess {
  /** Null: unknown, or the number is not valid here, as that of a process in a container. */
  readonly pid: number | null;
  /** By SIGSTOP or Ctrl-Z. */
  readonly isStopped: boolean;
  /** It has ended, except for threads that wait for a device. */
  readonly isZombie?: true;
}

/** `pid`: as the lock file has it. */
export function examineDaemon(name: string, pid: number | null): DaemonProcess {
  // The daemon may close a descriptor meanwhile.
  const hasLock = (fd: string): boolean =>
    tryOrNull(() => readlinkSync(`/proc/${pid}/fd/${fd}`).endsWith(`/${name}.lock`)) ?? false;
  if (pid !== null && stateOf(pid) === 'Z') return { pid, isStopped: false, isZombie: true };
  if (pid === null || !namesIn(`/proc/${pid}/fd`).some(hasLock)) {
    return { pid: null, isStopped: false };
  }
  return { pid, isStopped: stateOf(pid) === 'T' };
}

function cannotLock(file: string, outcome: number): MirrorError {
  const errno = errnoName(outcome);
  const facts = { path: file, errno };
  const missing = checkLocking();
  const message = `cannot lock ${file}: ${missing?.reason ?? errno}`;
  const hint =
    missing?.hint ?? 'choose a state directory on a file system with locks: --state-dir DIR';
  return new MirrorError('STATE_WRITE_FAILED', message, facts, hint);
}
