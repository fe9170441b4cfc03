/** `node:fs` on the simulated machine, as far as mirrorctl uses it. */
import { constants } from 'node:fs';
import path from 'node:path';
import type { File } from './files.ts';
import { PAGE, SECTOR, systemError } from './files.ts';
import type { Kernel } from './kernel.ts';
import { DISK_PAGES, UID } from './kernel.ts';

const { O_RDONLY, O_RDWR, O_WRONLY, O_CREAT, O_TRUNC, O_EXCL, O_APPEND } = constants;
const FLAGS: Readonly<Record<string, number>> = {
  r: O_RDONLY,
  'r+': O_RDWR,
  w: O_WRONLY | O_CREAT | O_TRUNC,
  wx: O_WRONLY | O_CREAT | O_EXCL,
  a: O_WRONLY | O_CREAT | O_APPEND,
};
const EXT4 = 0xef53;

interface Options {
  readonly bigint?: boolean;
  readonly throwIfNoEntry?: boolean;
  readonly force?: boolean;
  readonly recursive?: boolean;
}

class Stats {
  readonly #kind: File['kind'] | 'link';
  readonly dev;
  readonly ino;
  readonly rdev;
  readonly mode;
  readonly nlink;
  readonly uid;
  readonly gid;
  readonly size;
  readonly blksize;
  readonly blocks;
  readonly mtimeNs;
  readonly ctimeNs;
  readonly atimeNs;
  readonly birthtimeNs;

  constructor(file: File, options?: Options) {
    const as = options?.bigint ? BigInt : Number;
    this.#kind = file.target === null ? file.kind : 'link';
    this.dev = as(2048 + file.ino);
    this.ino = as(file.ino);
    this.rdev = as(file.rdev);
    this.mode = as(file.mode);
    this.nlink = as(file.nlink);
    this.uid = this.gid = as(UID);
    this.size = as(file.kind === 'block' ? 0 : file.size);
    this.blksize = as(PAGE);
    this.blocks = as((file.allocated.size * PAGE) / SECTOR);
    this.mtimeNs = this.ctimeNs = file.mtimeNs;
    this.atimeNs = this.birthtimeNs = file.birthNs;
  }

  get mtimeMs(): number {
    return Number(this.mtimeNs / 1_000_000n);
  }

  isFile(): boolean {
    return this.#kind === 'file';
  }
  isDirectory(): boolean {
    return this.#kind === 'directory';
  }
  isSocket(): boolean {
    return this.#kind === 'socket';
  }
  isCharacterDevice(): boolean {
    return this.#kind === 'device';
  }
  isBlockDevice(): boolean {
    return this.#kind === 'block';
  }
  isSymbolicLink(): boolean {
    return this.#kind === 'link';
  }
  isFIFO(): boolean {
    return false;
  }
}

function refuseDirectory(kernel: Kernel, name: string): void {
  if (kernel.find(name)?.kind === 'directory') throw systemError('EISDIR', name);
}

function callsOnDescriptors(kernel: Kernel) {
  const part = (bytes: Uint8Array, offset = 0, length = bytes.length - offset): Uint8Array =>
    bytes.subarray(offset, offset + length);
  return {
    open: (name: string, flags: number | string = 'r') =>
      kernel.open(name, typeof flags === 'number' ? flags : (FLAGS[flags] as number)),
    close: (fd: number) => kernel.close(fd),
    fstat: (fd: number, options?: Options) => new Stats(kernel.opened(fd).file, options),
    fsync: (fd: number) => kernel.flush(fd),
    fdatasync: (fd: number) => kernel.flush(fd),
    ftruncate: (fd: number, size = 0) => kernel.truncate(kernel.opened(fd).file, size),
    futimes(fd: number, _: unknown, time: number | Date): void {
      const { file } = kernel.opened(fd);
      if (Number.isInteger(time)) file.mtimeNs = BigInt(time as number) * 1_000_000_000n;
      else kernel.touch(file);
    },
    read: (fd: number, into: Uint8Array, offset?: number, length?: number, at?: number) =>
      kernel.read(fd, part(into, offset, length), at ?? null),
    write: (
      fd: number,
      from: Uint8Array | string,
      offset?: number,
      length?: number,
      at?: number,
    ) =>
      typeof from === 'string'
        ? kernel.write(fd, Buffer.from(from), offset ?? null)
        : kernel.write(fd, part(from, offset, length), at ?? null),
    writev: (fd: number, pieces: Uint8Array[], at?: number) =>
      kernel.write(fd, Buffer.concat(pieces), at ?? null),
  };
}

function callsOnContent(kernel: Kernel) {
  const stat = (name: string, options?: Options) =>
    options?.throwIfNoEntry === false && kernel.find(name) === undefined
      ? undefined
      : new Stats(kernel.require(name), options);
  const writeFile = (
    target: string | number,
    content: string | Uint8Array,
    options?: { flag?: string; flush?: boolean },
  ): void => {
    const flags = options?.flag === 'r+' ? O_WRONLY : O_WRONLY | O_CREAT | O_TRUNC;
    const fd = typeof target === 'number' ? target : kernel.open(target, flags);
    kernel.write(fd, Buffer.from(content), null);
    if (options?.flush) kernel.flush(fd);
    if (fd !== target) kernel.close(fd);
  };
  return {
    stat,
    lstat(name: string, options?: Options) {
      const entry = kernel.findEntry(name);
      return entry?.target ? new Stats(entry, options) : stat(name, options);
    },
    lutimes(name: string, _: unknown, seconds: number): void {
      kernel.require(name).mtimeNs = BigInt(seconds) * 1_000_000_000n;
    },
    statfs(name: string, { bigint }: Options = {}) {
      const as = bigint ? BigInt : Number;
      const { pages = DISK_PAGES, freePages = DISK_PAGES } = kernel.findSpace(name) ?? {};
      const free = as(kernel.require(name).isFull ? 0 : freePages);
      return { type: as(EXT4), bsize: as(PAGE), blocks: as(pages), bfree: free, bavail: free };
    },
    access: (name: string) => void kernel.require(name),
    chmod(name: string, mode: number): void {
      kernel.require(name).mode = mode;
    },
    truncate: (name: string, size = 0) => kernel.truncate(kernel.require(name), size),
    readFile(name: string, encoding?: BufferEncoding) {
      refuseDirectory(kernel, name);
      const content = kernel.require(name).content();
      return encoding === undefined ? content : content.toString(encoding);
    },
    writeFile,
    copyFile: (from: string, to: string) => writeFile(to, kernel.require(from).content()),
  };
}

function callsOnNames(kernel: Kernel) {
  const mkdir = (name: string, options?: Options): void => {
    if (options?.recursive && kernel.find(name) !== undefined) return;
    if (options?.recursive) mkdir(path.dirname(name), options);
    kernel.create(name, 'directory');
  };
  return {
    mkdir,
    mkdtemp(prefix: string): string {
      let number = 100_000;
      while (kernel.find(`${prefix}${number}`) !== undefined) number += 1;
      const name = `${prefix}${number}`;
      mkdir(name);
      return name;
    },
    readdir(name: string): string[] {
      kernel.require(name);
      const place = kernel.follow(name);
      const isInside = (one: string) => one.startsWith(place) && path.dirname(one) === place;
      const names = [...kernel.files.keys()].filter(isInside);
      return names.filter((one) => kernel.find(one)).map((one) => path.basename(one));
    },
    realpath: (name: string) => kernel.realPath(name),
    readlink(name: string): string {
      const target = kernel.findEntry(name)?.target;
      if (target) return target;
      kernel.require(name);
      throw systemError('EINVAL', name);
    },
    link(from: string, to: string): void {
      kernel.link(to, kernel.require(from)).nlink += 1;
    },
    symlink(target: string, name: string): void {
      kernel.create(name, 'file').target = target;
    },
  };
}

function callsThatRemoveNames(kernel: Kernel) {
  return {
    rename(from: string, to: string): void {
      const file = kernel.requireEntry(from);
      const replaced = kernel.findEntry(to);
      if (file.kind !== 'directory') refuseDirectory(kernel, to);
      kernel.refuseReadOnly(from);
      kernel.willChangeNames(to, from);
      if (replaced !== undefined) replaced.nlink -= 1;
      const [old, next] = [kernel.resolve(from), kernel.resolve(to)];
      for (const [name, moved] of kernel.treeAt(old)) {
        kernel.files.delete(name);
        kernel.files.set(next + name.slice(old.length), moved);
      }
    },
    unlink(name: string): void {
      refuseDirectory(kernel, name);
      kernel.unlink(name);
    },
    rmdir: (name: string) => kernel.unlink(name),
    rm(name: string, options?: Options): void {
      if (options?.force && kernel.findEntry(name) === undefined) return;
      if (!options?.recursive) refuseDirectory(kernel, name);
      for (const one of kernel.treeAt(name).keys()) kernel.unlink(one);
    },
  };
}

type Call = (...parameters: unknown[]) => unknown;
type Callback = (error: unknown, result?: unknown) => void;

/** Each call in its three forms: blocking, with a callback, and with a promise. */
export function nodeFs(kernel: Kernel): { readonly promises: object } {
  const calls = {
    ...callsOnDescriptors(kernel),
    ...callsOnContent(kernel),
    ...callsOnNames(kernel),
    ...callsThatRemoveNames(kernel),
  };
  const later = (call: () => unknown, ended: Callback): void =>
    kernel.inPool(() => {
      let result: unknown;
      try {
        result = call();
      } catch (error) {
        return ended(error);
      }
      ended(null, result);
    });
  const promised = <Result>(call: () => Result): Promise<Result> =>
    new Promise((resolve, reject) =>
      later(call, (error, result) => (error ? reject(error) : resolve(result as Result))),
    );
  const forms = (Object.entries(calls) as [string, Call][]).map(([name, call]) => ({
    blocking: [`${name}Sync`, call],
    callback: [
      name,
      (...all: unknown[]) => later(() => call(...all.slice(0, -1)), all.at(-1) as Callback),
    ],
    promise: [name, (...all: unknown[]) => promised(() => call(...all))],
  }));
  const handleOf = (fd: number) => ({
    fd,
    close: () => promised(() => calls.close(fd)),
    stat: (options?: Options) => promised(() => calls.fstat(fd, options)),
    read: (into: Uint8Array, offset: number, length: number, at: number) =>
      promised(() => ({ bytesRead: calls.read(fd, into, offset, length, at) })),
  });
  return {
    ...Object.fromEntries(forms.flatMap(({ blocking, callback }) => [blocking, callback])),
    constants,
    // Unlike the function of the C library, that of Node.js removes `..` before it follows links.
    realpathSync: Object.assign((name: string) => calls.realpath(kernel.resolve(name)), {
      native: calls.realpath,
    }),
    existsSync: (name: string) => kernel.find(name) !== undefined,
    promises: {
      ...Object.fromEntries(forms.map(({ promise }) => promise)),
      open: (name: string, flags: number) => promised(() => handleOf(calls.open(name, flags))),
    },
  };
}
