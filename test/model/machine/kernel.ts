/**
 * What the system calls of the simulated machine share: paths, descriptors, time and crashes. Where a
 * history has several hosts, each has its own files, and a call sees those of its process.
 */
import { constants } from 'node:fs';
import path from 'node:path';
import { SeededRandom } from '../../../simulator/seeded-random.ts';
import { BlockDevice } from './block-device.ts';
import type { Files } from './files.ts';
import { cloneFiles, File, OpenFile, PAGE, systemError, unitsIn } from './files.ts';
import { PendingNames } from './pending-names.ts';
import { Scheduler } from './scheduler.ts';

export const UID = 1000;
/** The working directory of all processes. */
export const HOME = '/mnt';
export const BOOT_MS = Date.parse('2027-01-04T12:00:00Z');
export const wallClockMs = ({ nowMs, asleepMs, clockErrorMs }: Scheduler): number =>
  Math.floor(BOOT_MS + nowMs + asleepMs + clockErrorMs);

const FIRST_DESCRIPTOR = 3;
const BOOT_ID = '/proc/sys/kernel/random/boot_id';
const NO_FILES: Files = new Map();
const OWN_DESCRIPTOR = '/proc/self/fd/';
/** Only below it, directories are symbolic links, too. */
const SYSFS = '/sys/';
const NOWHERE = 'nowhere';
const { O_CREAT, O_DIRECT, O_EXCL, O_TRUNC } = constants;
const WRITING = constants.O_WRONLY | constants.O_RDWR;

/** The size of a file system, unless a test limits it. */
export const DISK_PAGES = 2 ** 20;

/** What a power cut takes from the cache of a file. */
export interface CacheLoss {
  isLost(): boolean;
  /** The default is a page. */
  readonly unitBytes?: number | undefined;
}

/** A file system on which other programs take all but some pages, whatever becomes free. */
interface CrowdedDisk {
  isOnIt(directory: string): boolean;
  readonly freePages: number;
}

/** A machine on which no process runs. */
export interface Image {
  readonly files: Files;
  readonly nowMs: number;
  readonly lastInode: number;
}

export class Kernel {
  readonly scheduler = new Scheduler();
  readonly #filesByHost = new Map<string, Files>();
  random = new SeededRandom(0);
  /** The machine crashes instead of making a further change to a file. */
  /** Its files cannot be changed, also not if they are open. Its subdirectories are other mounts. */
  readOnlyDirectory: string | null = null;
  changesLeft = Number.POSITIVE_INFINITY;
  /** The number of file changes since boot. */
  changeCount = 0;
  /** A power cut can also undo renames, deletions, and writes without a position. */
  hasVolatileNames = false;
  /** By host. */
  readonly crowdedDisks = new Map<string, CrowdedDisk>();
  readonly #pendingNames = new WeakMap<Files, PendingNames>();
  /** The files at that moment. The current task goes on, but nothing of it remains. */
  #crashed: Files | null = null;
  #lastInode = 0;
  #lastTimeNs = 0n;

  get files(): Files {
    return this.filesOf(this.scheduler.current.process.host);
  }

  set files(files: Files) {
    this.#filesByHost.set(this.scheduler.current.process.host, files);
  }

  filesOf(host: string): Files {
    return this.#filesByHost.get(host) ?? NO_FILES;
  }

  /** Without an image, the machine is new. */
  boot(image: Image | null, seed: number): void {
    this.scheduler.reset(image?.nowMs ?? 0);
    this.random = new SeededRandom(seed);
    this.#filesByHost.clear();
    this.files = cloneFiles(image?.files ?? new Map());
    this.changesLeft = Number.POSITIVE_INFINITY;
    this.#crashed = null;
    this.#lastInode = image?.lastInode ?? 0;
    this.#lastTimeNs = 0n;
    this.readOnlyDirectory = null;
    this.changeCount = 0;
    this.hasVolatileNames = false;
    this.crowdedDisks.clear();
    if (image === null) this.#install();
  }

  /** Without `files`, the host is new. */
  addHost(host: string, files: Files | null): void {
    this.#filesByHost.set(host, cloneFiles(files ?? new Map()));
    if (files === null) this.scheduler.on(host, () => this.#install());
  }

  #install(): void {
    for (const directory of ['/', HOME, '/dev', '/tmp', '/proc/sys/kernel/random']) {
      this.files.set(directory, this.newFile('directory'));
    }
    this.create('/dev/null', 'device');
    this.create(BOOT_ID, 'file').write(Buffer.from('1\n'), 0, false);
  }

  image(): Image {
    const { files, scheduler } = this;
    return { files: cloneFiles(files), nowMs: scheduler.nowMs + 1, lastInode: this.#lastInode };
  }

  get hasCrashed(): boolean {
    return this.#crashed !== null;
  }

  /** Ends all processes at once. */
  crash(losesPower: boolean): void {
    const { scheduler } = this;
    this.files = this.#crashed ?? this.files;
    this.#crashed = null;
    this.changesLeft = Number.POSITIVE_INFINITY;
    for (const process of scheduler.processes.values()) scheduler.endProcess(process);
    if (!losesPower) return;
    for (const file of this.files.values()) file.loseCache(() => this.random.chance(0.5));
  }

  /** One of several hosts loses its power, and will have another boot. */
  switchOff(
    host: string,
    lossOf: (name: string) => CacheLoss = () => ({ isLost: () => this.random.chance(0.5) }),
  ): void {
    const { scheduler } = this;
    for (const process of scheduler.processes.values()) {
      if (process.host === host) scheduler.endProcess(process);
    }
    const files = this.filesOf(host);
    this.#pendingNames.get(files)?.lose(scheduler.nowMs, (name) => lossOf(name).isLost());
    for (const [name, file] of files) {
      const { isLost, unitBytes } = lossOf(name);
      file.loseCache(isLost, unitBytes);
    }
    files.get(BOOT_ID)?.write(Buffer.from(`${Math.ceil(scheduler.nowMs)}\n`), 0, false);
  }

  /** Throws EROFS if the name is directly in `readOnlyDirectory`. */
  refuseReadOnly(name: string): void {
    if (this.readOnlyDirectory === null) return;
    if (path.dirname(this.resolve(name)) === this.readOnlyDirectory)
      throw systemError('EROFS', name);
  }

  /** Called before each change that outlasts a process. */
  willChange(): void {
    if (this.changesLeft === 0) this.#crashed = cloneFiles(this.files);
    this.changesLeft -= 1;
    this.changeCount += 1;
  }

  /** As `willChange`, for a rename or a deletion. The first name is the one that matters afterwards. */
  willChangeNames(...names: readonly string[]): void {
    this.willChange();
    const { files, scheduler } = this;
    const places = names.map((name) => this.resolve(name));
    if (!this.hasVolatileNames || files.get(places.at(-1))?.kind !== 'file') return;
    const pending = this.#pendingNames.get(files) ?? new PendingNames(files);
    this.#pendingNames.set(files, pending);
    pending.add(places, scheduler.nowMs);
  }

  touch(file: File): void {
    const nowNs = BigInt(wallClockMs(this.scheduler)) * 1_000_000n;
    this.#lastTimeNs = nowNs > this.#lastTimeNs ? nowNs : this.#lastTimeNs + 1n;
    file.mtimeNs = this.#lastTimeNs;
  }

  /** Runs `call` as libuv's thread pool would: soon, and not always in order. */
  inPool(call: () => void): void {
    this.scheduler.after(0.02 + this.random.below(8) / 100, call);
  }

  resolve(name: string): string {
    return name.startsWith('/') && !name.includes('/.') ? name : path.resolve(HOME, name);
  }

  find(name: string): File | undefined {
    if (name.startsWith(OWN_DESCRIPTOR)) {
      const fd = Number(name.slice(OWN_DESCRIPTOR.length));
      return this.scheduler.current.process.descriptors.get(fd)?.file;
    }
    const file = this.findEntry(name);
    const target = file?.target ? this.files.get(this.follow(name)) : file;
    return target?.isAway ? undefined : target;
  }

  /** As `follow`, but also leads from a descriptor to the present name of its file. */
  realPath(name: string): string {
    const file = this.require(name);
    if (!name.startsWith(OWN_DESCRIPTOR)) return this.follow(name);
    const [found] = [...this.files].find(([, one]) => one === file) ?? [];
    if (found === undefined) throw systemError('ENOENT', name);
    return found;
  }

  /** As `find`, but returns a symbolic link itself. */
  findEntry(name: string): File | undefined {
    if (name.startsWith(SYSFS)) {
      if (name.endsWith('/..')) return this.files.get(this.follow(name));
      const slash = name.lastIndexOf('/');
      return this.files.get(this.follow(name.slice(0, slash)) + name.slice(slash));
    }
    const file = this.files.get(this.resolve(name));
    return file?.isAway ? undefined : file;
  }

  /** As realpath(3), but returns `NOWHERE` if a part of the path does not exist. */
  follow(name: string): string {
    const { files } = this;
    // Daemons poll sysfs, so this avoids `node:path`, and tries the whole path first.
    if (files.get(name)?.target === null) return name;
    const slash = name.lastIndexOf('/');
    const last = name.slice(slash + 1);
    const parent = slash < 0 ? HOME : this.follow(name.slice(0, slash) || '/');
    if (parent === NOWHERE || last === '' || last === '.') return parent;
    if (last === '..') return path.dirname(parent);
    return this.#followLast(parent === '/' ? '' : parent, last);
  }

  #followLast(parent: string, last: string): string {
    const place = `${parent}/${last}`;
    const target = this.files.get(place)?.target;
    if (target === undefined) return NOWHERE;
    if (target === null) return place;
    return this.follow(target.startsWith('/') ? target : `${parent}/${target}`);
  }

  require(name: string): File {
    const file = this.find(name);
    if (file === undefined) throw systemError('ENOENT', name);
    return file;
  }

  /** As `require`, but returns a symbolic link itself. */
  requireEntry(name: string): File {
    const entry = this.findEntry(name);
    return entry?.target ? entry : this.require(name);
  }

  /** The file, and all that it contains if it is a directory. */
  treeAt(name: string): Files {
    const [top, file] = [this.resolve(name), this.requireEntry(name)];
    if (file.kind !== 'directory') return new Map([[top, file]]);
    return new Map([...this.files].filter(([one]) => `${one}/`.startsWith(`${top}/`)));
  }

  newFile<Kind extends File>(kind: File['kind'], file: Kind = new File() as Kind): Kind {
    this.#lastInode += 1;
    this.touch(file);
    const mode = kind === 'directory' ? 0o700 : 0o600;
    return Object.assign(file, { kind, mode, ino: this.#lastInode, birthNs: file.mtimeNs });
  }

  create(name: string, kind: File['kind']): File {
    return this.link(name, this.newFile(kind));
  }

  link(name: string, file: File): File {
    const place = this.resolve(name);
    const existing = this.files.get(place);
    // The mount point of a disk that is away is not writable.
    if (existing !== undefined) throw systemError(existing.isAway ? 'ENOENT' : 'EEXIST', name);
    this.require(path.dirname(place));
    this.refuseReadOnly(place);
    file.directory = path.dirname(place);
    this.files.set(place, file);
    return file;
  }

  unlink(name: string): void {
    const file = this.requireEntry(name);
    this.refuseReadOnly(name);
    this.willChangeNames(name);
    file.nlink -= 1;
    this.files.delete(this.resolve(name));
  }

  open(name: string, flags: number): number {
    let file = this.find(name);
    if (file !== undefined && flags & WRITING) this.refuseReadOnly(name);
    if (file === undefined && flags & O_CREAT) file = this.create(name, 'file');
    else if (file === undefined) throw systemError('ENOENT', name);
    else if (flags & O_CREAT && flags & O_EXCL) throw systemError('EEXIST', name);
    else if (file.kind === 'directory' && flags & WRITING) throw systemError('EISDIR', name);
    else if (file instanceof BlockDevice) file = this.#claim(file, flags, name);
    else if (flags & O_TRUNC) this.truncate(file, 0);
    const fd = this.#freeDescriptor();
    this.scheduler.current.process.descriptors.set(fd, new OpenFile(file, flags));
    return fd;
  }

  #freeDescriptor(): number {
    let fd = FIRST_DESCRIPTOR;
    while (this.scheduler.current.process.descriptors.has(fd)) fd += 1;
    return fd;
  }

  /** Linux opens a device by its number, which another disk may have by now. */
  #claim({ rdev }: BlockDevice, flags: number, name: string): BlockDevice {
    const device = [...this.files.values()].find((file) => file.rdev === rdev);
    if (!(device instanceof BlockDevice)) throw systemError('ENXIO', name);
    const isRival = (open: OpenFile) => open.flags & O_EXCL && device.excludes(open.file);
    if (flags & O_EXCL && this.openFiles().some(isRival)) throw systemError('EBUSY', name);
    return device;
  }

  /** Of all processes of a host. */
  openFiles(host: string = this.scheduler.current.process.host): OpenFile[] {
    const { current, processes } = this.scheduler;
    return [current.process, ...processes.values()]
      .filter((process) => process.host === host)
      .flatMap(({ descriptors }) => [...descriptors.values()]);
  }

  /** As dup3(2), or without `onto` as dup(2). */
  duplicate(fd: number, onto: number = this.#freeDescriptor()): number {
    const { descriptors } = this.scheduler.current.process;
    const open = this.opened(fd);
    if (fd === onto) throw systemError('EINVAL');
    open.users += 1;
    descriptors.get(onto)?.release();
    descriptors.set(onto, open);
    return onto;
  }

  opened(fd: number): OpenFile {
    const open = this.scheduler.current.process.descriptors.get(fd);
    if (open === undefined) throw systemError('EBADF');
    return open;
  }

  close(fd: number): void {
    this.opened(fd).release();
    this.scheduler.current.process.descriptors.delete(fd);
  }

  read(fd: number, into: Uint8Array, position: number | null): number {
    const open = this.opened(fd);
    if (open.file.kind === 'directory') throw systemError('EISDIR');
    const count = open.file.read(into, position ?? open.position, (open.flags & O_DIRECT) !== 0);
    if (position === null) open.position += count;
    return count;
  }

  /** Without `hasVolatileNames`, a power cut loses only writes to a position: those of legs, log and sums. */
  write(fd: number, from: Uint8Array, position: number | null, isDurable = false): number {
    const open = this.opened(fd);
    const { file, flags, reader } = open;
    reader?.(Buffer.from(from).toString());
    if (file.kind === 'device') return from.length;
    if (!(flags & WRITING)) throw systemError('EBADF');
    if (this.readOnlyDirectory !== null) this.#refuseReadOnlyFile(file);
    this.willChange();
    const start = flags & constants.O_APPEND ? file.size : (position ?? open.position);
    if (isDurable) file.requireLife();
    if (flags & O_DIRECT) file.requireDirectWrite(start, from.length);
    this.#requireSpace(file, start, from.length);
    file.write(from, start, (position !== null || this.hasVolatileNames) && !isDurable);
    this.touch(file);
    if (position === null) open.position = start + from.length;
    return from.length;
  }

  /** Leaves so many pages free in `directory`, also after a crash. Null: there is no limit any more. */
  limitSpace(directory: string, freePages: number | null): void {
    this.require(directory).capacityPages =
      freePages === null ? null : this.#usedPages(directory) + freePages;
  }

  /** Of the file system with this file or directory; null: it has no limit. */
  findSpace(name: string): { readonly pages: number; readonly freePages: number } | null {
    const file = this.require(name);
    return this.#spaceIn(file.kind === 'directory' ? this.follow(name) : file.directory);
  }

  #spaceIn(directory: string): ReturnType<Kernel['findSpace']> {
    const crowded = this.crowdedDisks.get(this.scheduler.current.process.host);
    if (crowded?.isOnIt(directory)) return { pages: DISK_PAGES, freePages: crowded.freePages };
    const pages = this.files.get(directory)?.capacityPages ?? null;
    if (pages === null) return null;
    return { pages, freePages: Math.max(0, pages - this.#usedPages(directory)) };
  }

  #usedPages(directory: string): number {
    const files = [...this.files.values()].filter((file) => file.directory === directory);
    return files.reduce((sum, file) => sum + file.allocated.size, 0);
  }

  #requireSpace(file: File, position: number, length: number): void {
    const space = this.#spaceIn(file.directory);
    if (space === null) return;
    const pages = unitsIn(position, position + length, PAGE);
    const holes = pages.filter((page) => !file.allocated.has(page));
    if (holes.length > space.freePages) throw systemError('ENOSPC');
  }

  /** Gives the holes of the range their space, and changes neither size nor content. */
  allocate(file: File, position: number, length: number): number {
    file.requireDisk();
    const pages = unitsIn(position, position + length, PAGE);
    if (file.isFull && pages.some((page) => !file.allocated.has(page))) throw systemError('ENOSPC');
    this.#requireSpace(file, position, length);
    for (const page of pages) file.allocated.add(page);
    return 0;
  }

  #refuseReadOnlyFile(file: File): void {
    for (const [name, other] of this.files) if (other === file) this.refuseReadOnly(name);
  }

  truncate(file: File, size: number): void {
    this.willChange();
    file.resize(size);
    this.touch(file);
  }

  flush(fd: number): void {
    const open = this.opened(fd);
    const { file } = open;
    if (file.durable.size > 0) this.willChange();
    if (file.kind === 'directory') this.#pendingNames.get(this.files)?.flush(file);
    const { reportedFailures } = open;
    try {
      file.flush();
    } finally {
      open.reportedFailures = file.failedWritebacks;
    }
    if (reportedFailures < file.failedWritebacks) throw systemError('EIO');
  }
}
