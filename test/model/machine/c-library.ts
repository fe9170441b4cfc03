/**
 * The package koffi on the simulated machine: the functions of the C library that mirrorctl needs
 * for files. All others are missing, so it uses neither io_uring nor inotify.
 */
import os from 'node:os';
import { PAGE, systemError } from './files.ts';
import type { Kernel } from './kernel.ts';

const F_OFD_GETLK = 36;
const [F_RDLCK, F_WRLCK, F_UNLCK] = [0, 1, 2];
const [SEEK_SET, SEEK_END, SEEK_DATA] = [0, 2, 3];
const FALLOC_FL_PUNCH_HOLE = 2;

/** A pointer is used before this many further ones are made. */
const POINTERS_MAX = 1024;

function callsOnData(kernel: Kernel, pointed: (address: bigint) => ArrayBufferView) {
  const firstPiece = (pieces: BigUint64Array) => pointed(pieces[0] as bigint) as Uint8Array;
  return {
    getpagesize: () => PAGE,
    posix_fadvise: () => 0,
    pread: (fd: number, into: Uint8Array, _: number, at: number) => kernel.read(fd, into, at),
    pwrite: (fd: number, from: Uint8Array, _: number, at: number) => kernel.write(fd, from, at),
    preadv2: (fd: number, pieces: BigUint64Array, _: number, at: number) =>
      kernel.read(fd, firstPiece(pieces), at),
    pwritev2: (fd: number, pieces: bigint, _: number, at: number) =>
      kernel.write(fd, firstPiece(pointed(pieces) as BigUint64Array), at, true),
    lseek(fd: number, position: number, whence: number): number {
      const { size, allocated } = kernel.opened(fd).file;
      if (whence === SEEK_SET) return position;
      if (whence === SEEK_END) return size;
      for (let at = position; at < size; at += PAGE - (at % PAGE)) {
        if (allocated.has(Math.floor(at / PAGE)) === (whence === SEEK_DATA)) return at;
      }
      if (whence === SEEK_DATA || position >= size) throw systemError('ENXIO');
      return size;
    },
    fallocate(fd: number, mode: number, position: number, length: number): number {
      const { file } = kernel.opened(fd);
      kernel.willChange();
      if (mode & FALLOC_FL_PUNCH_HOLE) file.punchHole(position, length);
      else file.write(new Uint8Array(length), position, true);
      kernel.touch(file);
      return 0;
    },
  };
}

function callsOnAttributes(kernel: Kernel) {
  const attributesOf = (name: string): Map<string, Buffer> => {
    const file = kernel.require(name);
    file.requireDisk();
    return file.attributes;
  };
  return {
    getxattr(name: string, attribute: string, into: Uint8Array): number {
      const value = attributesOf(name).get(attribute);
      if (value === undefined) throw systemError('ENODATA');
      return value.copy(into);
    },
    setxattr(name: string, attribute: string, from: Uint8Array): number {
      kernel.willChange();
      attributesOf(name).set(attribute, Buffer.from(from));
      return 0;
    },
    listxattr: (name: string, into: Buffer) =>
      into.write([...attributesOf(name).keys(), ''].join('\0')),
    removexattr(name: string, attribute: string): number {
      kernel.willChange();
      attributesOf(name).delete(attribute);
      return 0;
    },
    /** F_OFD_GETLK or F_OFD_SETLK. */
    fcntl(fd: number, command: number, lock: Uint8Array): number {
      const open = kernel.opened(fd);
      const wanted = lock[0] === F_RDLCK ? 'read' : 'write';
      const isTaken = [...open.file.locks].some(
        ([other, held]) => other !== open && (held === 'write' || wanted === 'write'),
      );
      if (command === F_OFD_GETLK) lock[0] = isTaken ? F_WRLCK : F_UNLCK;
      else if (isTaken) throw systemError('EAGAIN');
      else open.file.locks.set(open, wanted);
      return 0;
    },
    /** SO_PEERCRED. The descriptor of a simulated socket is the process at its other end. */
    getsockopt(fd: number, _level: number, _option: number, into: Uint8Array): number {
      new DataView(into.buffer).setInt32(0, fd, true);
      return 0;
    },
  };
}

export function koffi(kernel: Kernel): object {
  const pointers: ArrayBufferView[] = [];
  let [lastPointer, errno] = [0, 0];
  const pointed = (address: bigint) => pointers[Number(address) / PAGE] as ArrayBufferView;
  const calls = new Map(
    Object.entries({ ...callsOnData(kernel, pointed), ...callsOnAttributes(kernel) }),
  );
  const func = (signature: string) => {
    const call = calls.get(/(\w+)\(/.exec(signature)?.[1] ?? '') as (...all: unknown[]) => number;
    if (call === undefined) throw new Error(`no function ${signature}`);
    const blocking = (...all: unknown[]): number => {
      try {
        return call(...all);
      } catch (error) {
        const { code } = error as { code?: keyof typeof os.constants.errno };
        if (code === undefined) throw error;
        errno = os.constants.errno[code];
        return -1;
      }
    };
    const async = (...all: unknown[]): void => {
      const ended = all.pop() as (cause: null, result: number) => void;
      kernel.inPool(() => ended(null, blocking(...all)));
    };
    return Object.assign(blocking, { async });
  };
  return {
    load: () => ({ func }),
    errno(next = errno): number {
      errno = next;
      return errno;
    },
    address(bytes: ArrayBufferView): bigint {
      lastPointer = (lastPointer % POINTERS_MAX) + 1;
      pointers[lastPointer] = bytes;
      return BigInt(lastPointer * PAGE);
    },
  };
}
