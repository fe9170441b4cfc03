/**
 * The package koffi on the simulated machine: the functions of the C library that mirrorctl needs
 * for files, disks and sockets. All others are missing, so it uses neither io_uring nor inotify.
 */
import { constants } from 'node:fs';
import os from 'node:os';
import type { BlockDevice } from './block-device.ts';
import { type OpenFile, PAGE, SECTOR, systemError } from './files.ts';
import type { Kernel } from './kernel.ts';
import type { Network, TcpEnd } from './network.ts';

const [F_GETFL, F_SETFL, F_DUPFD_CLOEXEC] = [3, 4, 1030];
const [BLKRRPART, BLKSSZGET, BLKGETSIZE64] = [0x125f, 0x1268, 0x80081272];
const BLKDISCARD = 0x1277;
const F_OFD_GETLK = 36;
const [F_RDLCK, F_WRLCK, F_UNLCK] = [0, 1, 2];
const [SEEK_SET, SEEK_END, SEEK_DATA] = [0, 2, 3];
const FALLOC_FL_KEEP_SIZE = 0x01;
const FALLOC_FL_PUNCH_HOLE = 2;
const POSIX_FADV_DONTNEED = 4;
const IPPROTO_TCP = 6;
const [TCP_KEEPCNT, TCP_USER_TIMEOUT] = [6, 18];
/** In `struct tcp_info`. */
const TCP_INFO_AT = { probes: 3, acknowledged: 120, received: 128 };

/** A pointer is used before this many further ones are made. */
const POINTERS_MAX = 1024;

function callsOnData(kernel: Kernel, pointed: (address: bigint) => ArrayBufferView) {
  const firstPiece = (pieces: BigUint64Array) => pointed(pieces[0] as bigint) as Uint8Array;
  return {
    getpagesize: () => PAGE,
    posix_fadvise(fd: number, _position: number, _length: number, advice: number): number {
      if (advice === POSIX_FADV_DONTNEED) kernel.opened(fd).file.dropCache();
      return 0;
    },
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
      if (mode === FALLOC_FL_KEEP_SIZE) return kernel.allocate(file, position, length);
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
  };
}

/** F_OFD_GETLK or F_OFD_SETLK. */
function applyLock(open: OpenFile, command: number, lock: Uint8Array): void {
  const wanted = lock[0] === F_RDLCK ? 'read' : 'write';
  const isTaken = [...open.file.locks].some(
    ([other, held]) => other !== open && (held === 'write' || wanted === 'write'),
  );
  if (command === F_OFD_GETLK) lock[0] = isTaken ? F_WRLCK : F_UNLCK;
  else if (isTaken) throw systemError('EAGAIN');
  else open.file.locks.set(open, wanted);
}

function callsOnDescriptors(kernel: Kernel, pointed: (address: bigint) => ArrayBufferView) {
  const { O_DIRECT, O_CREAT, O_EXCL, O_TRUNC } = constants;
  return {
    dup3: (fd: number, onto: number) => kernel.duplicate(fd, onto),
    ioctl(fd: number, request: number, argument: Uint8Array | bigint): number {
      const { file } = kernel.opened(fd);
      if (file.kind !== 'block') throw systemError('ENOTTY');
      const into = typeof argument === 'bigint' ? pointed(argument) : argument;
      if (request === BLKDISCARD) {
        const [position = 0, length = 0] = Array.from(into as BigUint64Array, Number);
        kernel.willChange();
        (file as BlockDevice).discard(position, length);
        return 0;
      }
      const view = new DataView(into.buffer, into.byteOffset);
      if (request === BLKGETSIZE64) view.setBigUint64(0, BigInt(file.size), true);
      else if (request === BLKSSZGET) view.setInt32(0, SECTOR, true);
      else if (request !== BLKRRPART) throw systemError('ENOTTY');
      return 0;
    },
    /** F_SETFL switches direct I/O, and only for block devices. */
    fcntl(fd: number, command: number, argument: Uint8Array | number): number {
      const open = kernel.opened(fd);
      if (command === F_GETFL) return open.flags & ~(O_CREAT | O_EXCL | O_TRUNC);
      if (command === F_DUPFD_CLOEXEC) return kernel.duplicate(fd);
      if (command === F_SETFL) {
        const direct = (argument as number) & O_DIRECT;
        if (open.file.kind === 'block') open.flags = (open.flags & ~O_DIRECT) | direct;
        return 0;
      }
      applyLock(open, command, argument as Uint8Array);
      return 0;
    },
  };
}

function callsOnSockets(network: Network) {
  const endOf = (fd: number): TcpEnd => {
    const end = network.ends.get(fd);
    if (end === undefined) throw systemError('EOPNOTSUPP');
    return end;
  };
  return {
    /** SO_PEERCRED or TCP_INFO. The descriptor of a unix socket is the process at its other end. */
    getsockopt(fd: number, level: number, _option: number, into: Uint8Array): number {
      const view = new DataView(into.buffer, into.byteOffset);
      if (level !== IPPROTO_TCP) {
        view.setInt32(0, fd, true);
        return 0;
      }
      const end = endOf(fd);
      view.setUint8(TCP_INFO_AT.probes, end.isReachable ? 0 : 1);
      view.setBigUint64(TCP_INFO_AT.acknowledged, BigInt(end.acknowledgedBytes), true);
      view.setBigUint64(TCP_INFO_AT.received, BigInt(end.receivedBytes), true);
      return 0;
    },
    /** The program probes once a second, so a count of probes is a time, too. */
    setsockopt(fd: number, _level: number, option: number, from: Uint8Array): number {
      const value = new DataView(from.buffer, from.byteOffset).getInt32(0, true);
      if (option === TCP_USER_TIMEOUT) endOf(fd).limitSilence(value);
      if (option === TCP_KEEPCNT) endOf(fd).limitSilence(value * 1000);
      return 0;
    },
  };
}

export function koffi(kernel: Kernel, network: Network): object {
  const pointers: ArrayBufferView[] = [];
  let [lastPointer, errno] = [0, 0];
  const pointed = (address: bigint) => pointers[Number(address) / PAGE] as ArrayBufferView;
  const calls = new Map(
    Object.entries({
      ...callsOnData(kernel, pointed),
      ...callsOnAttributes(kernel),
      ...callsOnDescriptors(kernel, pointed),
      ...callsOnSockets(network),
    }),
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
