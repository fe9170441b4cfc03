/**
 * The files of a directory of backups. There is no catalogue: each backup names the one before it.
 *
 *   base.raw ◀── OLDEST.qcow2, empty ◀── TIME.qcow2 ◀── … ◀── NEWEST.qcow2
 *
 * A file gets such a name only when it is complete and flushed. Files are read-only. After each
 * change they get a new time, so that rsync copies them; it is a whole, even second, so that a write
 * by another program is noticed. No link is followed, and no open file is renamed or deleted.
 */

import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { MirrorError } from '../core/errors.ts';
import { HINT_UPGRADE, LaterVersion } from '../core/format-versions.ts';
import { quoted } from '../core/printable.ts';
import { fileSystemOf } from '../io/open/device-properties.ts';
import { isLockedElsewhere, lockFile, WRITERS_ONLY } from '../io/open/file-locks.ts';
import { LARGER_FILES, whyTooLarge } from '../io/open/file-size-limit.ts';
import { syncDirectory, writeAt } from '../io/syscalls/file-calls.ts';
import { codeOf, isMediumError, isNoSpace } from '../io/syscalls/io-error.ts';
import { reasonOf } from '../state-dir/file-errors.ts';
import { removeQuietly } from '../state-dir/write-file.ts';
import type { Backup, FoundFile, LostBackup, UsableBackup } from './backup-series.ts';
import {
  chainOf,
  damagedFile,
  isEmpty,
  isUsable,
  linkBackups,
  nameOf,
  timeOf,
} from './backup-series.ts';
import { type Image, NewIncrement, RawImage, readHeader, StoredIncrement } from './images.ts';
import type { JobWatcher } from './job-watcher.ts';
import { BASE, CLUSTER_BYTES, encodeHeader, type Header } from './qcow2-format.ts';

const { O_RDONLY, O_RDWR, O_CREAT, O_NOFOLLOW, O_NONBLOCK } = fs.constants;
const ACCESS = { read: O_RDONLY, write: O_RDWR, create: O_RDWR | O_CREAT } as const;
export const PART = 'backup.part';
/** Replaces a merged backup. It is read as a backup, because a failed rename can delete its target. */
export const EMPTIED = 'merged.new.qcow2';
/** Exists until a job has looked at the damage. It is empty, so that it fits on a full disk. */
export const DAMAGE_FOUND = 'damage.found';
/** All are open at the same time. Only a directory that is not pruned gets so many. */
export const BACKUPS_MAX = 500;

/** Quick jobs take times that are still to come. A time further ahead is from a wrong clock. */
const AHEAD_SECONDS_MAX = 600;

/** A multiple of `step` seconds near `now` that follows the times that are `taken`. */
export function nextTime(now: number, taken: readonly number[], step: number): number {
  const near = taken.filter((time) => time < now + AHEAD_SECONDS_MAX);
  let next = Math.floor(Math.max(now, ...near.map((time) => time + step)) / step) * step;
  while (taken.includes(next)) next += step;
  return next;
}

export const isFullDisk = (cause: unknown): boolean => isNoSpace(codeOf(cause));

/** Closes all files afterwards. An error of the system becomes BACKUP_FAILED. */
export async function withDirectory<Result>(
  place: string,
  use: (directory: BackupDirectory) => Promise<Result> | Result,
): Promise<Result> {
  const directory = new BackupDirectory(place);
  try {
    return await use(directory);
  } catch (cause) {
    throw fileFailed(place, cause);
  } finally {
    directory.close();
  }
}

/** For all that changes the directory. Throws MIRROR_BUSY. */
export function withLockedDirectory<Result>(
  place: string,
  use: (directory: BackupDirectory) => Promise<Result>,
): Promise<Result> {
  return withDirectory(place, (lock) => {
    refuseLocked(lock.open('.lock', 'create'), place, 'write');
    return withDirectory(place, use).finally(() => removeQuietly(lock.pathOf(PART)));
  });
}

/** Returns other errors as they are. */
export function fileFailed(place: string, cause: unknown): unknown {
  const { errno, path: file = place } = cause as NodeJS.ErrnoException;
  if (errno === undefined) return cause;
  const code = codeOf(cause);
  let remedy = 'check the path, its permissions and its disk';
  if (code === 'ENOSPC') remedy = 'free space there';
  if (code === 'EDQUOT') remedy = 'free space there or raise the quota';
  if (code === 'EFBIG') remedy = `use ${LARGER_FILES}`;
  const message = `cannot use ${file}: ${reasonOf(cause)}`;
  const facts = { path: file, errno: code };
  return new MirrorError('BACKUP_FAILED', message, facts, `${remedy}, then try again`, cause);
}

/** Throws BACKUP_FAILED if the image `file`, whose directory need not exist, cannot have this size. */
export function refuseTooLarge(file: string, sizeBytes: number, hint: string): void {
  const directory = path.dirname(file);
  const why = whyTooLarge(
    fs.existsSync(directory) ? directory : path.dirname(directory),
    sizeBytes,
  );
  if (why === null) return;
  const facts = { path: file, errno: 'EFBIG' };
  throw new MirrorError('BACKUP_FAILED', `cannot use ${file}: ${why}`, facts, hint);
}

export class BackupDirectory {
  readonly path: string;
  /** Null: it does not exist. */
  base: RawImage | null = null;
  /** The oldest first. */
  backups: Backup[] = [];
  /** The name of each open file. */
  readonly #descriptors = new Map<number, string>();
  /** Those of the files when they were loaded, in seconds. */
  #times: number[] = [];

  constructor(place: string) {
    this.path = place;
  }

  /** The newest backup that can be read and those that it lies on, the oldest first. */
  get chain(): UsableBackup[] {
    return chainOf(this.backups.findLast(isUsable));
  }

  /** Another process reads the backups, as for a mount, so none can be removed. */
  get isBeingRead(): boolean {
    const fd = this.base?.fd;
    return fd !== undefined && isLockedElsewhere(fd, 'write') && !isLockedElsewhere(fd, 'read');
  }

  /** The files of the chain that another program may have written, unless a merge has done so. */
  get touched(): { readonly file: string; readonly fd: number }[] {
    const { chain, base } = this;
    const files = chain.map(({ file, image }) => ({ file, fd: image.fd }));
    if (chain[0] === undefined || base === null || !isEmpty(chain[0])) files.shift();
    else files.unshift({ file: BASE, fd: base.fd });
    return files.filter(({ fd }) => fs.fstatSync(fd).mtimeMs % 2000 !== 0);
  }

  /**
   * Reads the directory. To `list` it, headers suffice. Otherwise base.raw is locked, which qemu and
   * active mirrors also do. Throws MIRROR_BUSY, or BACKUP_DAMAGED for a later version.
   */
  load(purpose: 'list' | keyof typeof ACCESS): void {
    const access = purpose === 'list' ? 'read' : purpose;
    this.close();
    this.base = null;
    this.backups = [];
    if (access === 'create' || this.has(BASE)) {
      const fd = this.open(BASE, access);
      if (purpose !== 'list')
        refuseLocked(fd, this.pathOf(BASE), access === 'read' ? 'read' : 'write');
      this.base = new RawImage(fd, fileSystemOf(this.path));
    }
    this.backups = linkBackups(this.#openImages(purpose !== 'list'), this.base);
    this.#times = [...this.#descriptors.keys()].map((fd) => fs.fstatSync(fd).mtimeMs / 1000);
  }

  /** A file with neither the header nor the name of a backup is left alone. */
  #openImages(checksTables: boolean): (FoundFile | LostBackup)[] {
    const files = fs.existsSync(this.path) ? fs.readdirSync(this.path) : [];
    const found: (FoundFile | LostBackup)[] = [];
    const images = files.filter((one) => one.endsWith('.qcow2')).sort();
    // A copy by rsync without --delete collects expired files, so the limit falls on the oldest.
    for (const file of images.reverse()) {
      const one =
        found.length < BACKUPS_MAX
          ? this.#openImage(file, checksTables)
          : `only ${BACKUPS_MAX} backups are read`;
      if (typeof one !== 'string') found.push(one);
      else if (timeOf(file) >= 0) found.push({ file, image: null, fault: one });
    }
    return found.reverse();
  }

  #openImage(file: string, checksTables: boolean): FoundFile | string {
    try {
      if (!this.statOf(file)?.isFile()) return `${file} is not a regular file`;
      const fd = this.open(file, 'read');
      const first = readHeader(fd, 'first');
      const header = first ?? readHeader(fd, 'copy') ?? readHeader(fd, 'repaired');
      if (header === null) return damagedFile(file);
      const image = new StoredIncrement(fd, header);
      const hasTables = image.hasRightSize && (!checksTables || image.checkTables());
      return { file, image, hasHeader: first !== null, hasTables };
    } catch (fault) {
      const isForeign = codeOf(fault) === 'EACCES' && Number.isNaN(timeOf(file));
      if (isForeign || isMediumError(fault)) return `${file} cannot be read: ${reasonOf(fault)}`;
      if (!(fault instanceof LaterVersion)) throw fault;
      const facts = { path: this.pathOf(file) };
      throw new MirrorError(
        'BACKUP_DAMAGED',
        `${facts.path} ${fault.message}`,
        facts,
        HINT_UPGRADE,
      );
    }
  }

  /** `name` may be that of its file; null: the newest. Throws BACKUP_UNKNOWN. */
  find(name: string | null): Backup {
    const wanted = name === null ? null : nameOf({ file: name });
    const found = this.backups.findLast((backup) => wanted === null || nameOf(backup) === wanted);
    if (found !== undefined) return found;
    const [message, hint] =
      this.backups.length === 0
        ? [
            `there are no backups in ${this.path}`,
            this.base === null
              ? 'mount its disk, or give the directory that `backup create` was given'
              : `if the first one was interrupted, run \`backup create\` again; if files were deleted, ${BASE} is a plain image of the oldest backup`,
          ]
        : [
            `no backup in ${this.path} has the name ${name}`,
            `to see the names: mirrorctl backup list ${quoted(this.path)}`,
          ];
    throw new MirrorError('BACKUP_UNKNOWN', message, { path: this.path }, hint);
  }

  pathOf(file: string): string {
    return path.join(this.path, file);
  }

  statOf(file: string): fs.Stats | undefined {
    return fs.lstatSync(this.pathOf(file), { throwIfNoEntry: false });
  }

  has(file: string): boolean {
    return this.statOf(file) !== undefined;
  }

  /** The descriptor is closed by `load` and `close`. */
  open(file: string, access: keyof typeof ACCESS): number {
    const [place, found] = [this.pathOf(file), this.statOf(file)];
    if (found?.isFile() === false) {
      throw new MirrorError(
        'BACKUP_DAMAGED',
        `${place} is not a regular file`,
        { path: place },
        'use another directory',
      );
    }
    const mode = access === 'read' ? undefined : found?.mode;
    if (mode !== undefined) ifSupported(() => fs.chmodSync(place, mode | 0o200));
    const fd = fs.openSync(place, ACCESS[access] | O_NOFOLLOW | O_NONBLOCK, 0o600);
    this.#descriptors.set(fd, file);
    if (found === undefined) {
      // After a job of root, those of the owner go on.
      const { uid, gid } = fs.statSync(this.path);
      ifSupported(() => fs.fchownSync(fd, uid, gid));
    }
    if (mode !== undefined) ifSupported(() => fs.fchmodSync(fd, mode));
    return fd;
  }

  /** Durable when it returns. */
  remove(file: string): void {
    if (!this.has(file)) return;
    this.close(file);
    fs.unlinkSync(this.pathOf(file));
    syncDirectory(this.path);
  }

  begin(sizeBytes: number, below: Image): NewIncrement {
    this.remove(PART);
    return new NewIncrement(this.open(PART, 'create'), sizeBytes, below);
  }

  /** Durable when it returns. */
  rename(from: string, to: string): void {
    this.close(from);
    this.close(to);
    fs.renameSync(this.pathOf(from), this.pathOf(to));
    syncDirectory(this.path);
  }

  /** Durable when it returns. */
  rewriteHeader(file: string, header: Header): void {
    const fd = this.open(file, 'write');
    // The zeroes after it are a hole, which a full disk could not fill.
    const length = readHeader(fd, 'first') === null ? CLUSTER_BYTES : undefined;
    writeAt(fd, Buffer.concat([encodeHeader(header)], length), 0);
    this.flushAndStamp(fd);
  }

  /** `isTouched`: the file is to stay among the `touched` ones. */
  flushAndStamp(fd: number, isTouched = false): void {
    // A network file system sets the time when it sends the data.
    fs.fsyncSync(fd);
    // Some file systems keep only even seconds.
    const time = nextTime(Date.now() / 1000, this.#times, 2) + Number(isTouched);
    ifSupported(() => fs.fchmodSync(fd, fs.fstatSync(fd).mode & 0o444));
    ifSupported(() => fs.futimesSync(fd, time, time));
  }

  /** Stops the removal of backups, and lets the next job fetch the damaged clusters again. */
  recordDamage(watcher: JobWatcher): void {
    try {
      if (this.has(DAMAGE_FOUND)) return;
      this.open(DAMAGE_FOUND, 'create');
      syncDirectory(this.path);
    } catch (cause) {
      watcher.say(`cannot record the damage, so jobs do not know of it: ${reasonOf(cause)}`);
    }
  }

  /** Closes a descriptor, those of a file, or all. */
  close(only?: number | string): void {
    for (const [fd, file] of this.#descriptors) {
      if (only !== undefined && only !== fd && only !== file) continue;
      this.#descriptors.delete(fd);
      fs.closeSync(fd);
    }
  }
}

function ifSupported(change: () => void): void {
  try {
    change();
  } catch {
    // A file system without modes or times is used nevertheless, at the price of more comparisons.
  }
}

/** Locks the file until it is closed. A reader goes on where there are no locks. Throws MIRROR_BUSY. */
export function refuseLocked(fd: number, file: string, type: 'read' | 'write'): void {
  const result = lockFile(fd, type, type === 'read' ? WRITERS_ONLY : undefined);
  const isTaken = result === -os.constants.errno.EAGAIN;
  if (result === 0 || (type === 'read' && !isTaken)) return;
  const mayBeMounted = type === 'write' && path.basename(file) === BASE;
  const unmount = mayBeMounted ? '; if a backup is mounted, `backup umount` ends that' : '';
  const [state, hint] = isTaken
    ? ['is in use by another process', `try again when that has ended${unmount}`]
    : ['cannot be locked', 'use a file system that has locks'];
  throw new MirrorError('MIRROR_BUSY', `${file} ${state}`, { path: file, isTaken }, hint);
}
