/**
 * Opens the legs and the log of a mirror and locks them against other writers: files and block
 * devices, whole or from an offset on (`PATH@OFFSET`). Either all are opened or none.
 *
 *   access   opened      locked                                       for
 *   write    read-write  exclusive lock; O_EXCL for block devices     activation, repairing a log
 *   read     read-only   shared lock                                  comparing inactive legs
 *   peek     read-only   no lock                                      reading a log at any time
 *
 * Invariants:
 * - A device is opened once, even for several ranges, because its lock also excludes this process.
 * - Two ranges never share a byte, whatever paths they were given by.
 * - After an error nothing stays open or locked.
 *
 * Deliberately stricter than the kernel's dm-mirror: a file or disk is refused while a loop device
 * is attached to it, even if the loop device is unused, because a later user of the loop device would
 * not check mirrorctl's lock.
 */

import type { BigIntStats } from 'node:fs';
import fs from 'node:fs';
import os from 'node:os';
import { type Advice, command, retry, step } from '../../core/advice.ts';
import { MirrorError, type Statement, tryOrNull } from '../../core/errors.ts';
import { invariant } from '../../core/invariant.ts';
import { quoted } from '../../core/printable.ts';
import { type ByteCount, byteCount } from '../../core/units.ts';
import type { DiskName } from '../../schema/health-record.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { type DiskLock, newDiskLock } from '../files/cached-reads.ts';
import {
  backingFileOf,
  blockNumberIn,
  type DeviceIdentity,
  type DeviceRange,
  findOverlap,
  identityAt,
  identityOf,
  pathOfDescriptor,
} from '../identity/device-identity.ts';
import { abilitiesOf, blockDeviceSize, canBeUnplugged } from '../identity/disk.ts';
import { ENOSYS, EOPNOTSUPP, preadNowait } from '../syscalls/file-calls.ts';
import { codeOf, errnoName, errnoText, formatCause } from '../syscalls/io-error.ts';
import { describeHolder, describeKernelUse, findOtherWay, THIS_PROCESS } from './device-holders.ts';
import type { DeviceSpace, FileSystemTraits } from './device-properties.ts';
import {
  BLOCK_DEVICE_TRAITS,
  canDiscard,
  fileSystemOf,
  isRotational,
  spaceOf,
  zeroesByWriting,
} from './device-properties.ts';
import { checkLocking, isLockedElsewhere, lockFile } from './file-locks.ts';
import { abandonProbe } from './probe-device.ts';
import { newSideFlushes, type SideFlushes } from './side-flush.ts';

/** `write` excludes all other users, `read` excludes writers, `peek` takes no lock. */
export type DeviceAccess = 'write' | 'read' | 'peek';

/** `role` determines the error codes. */
export interface DeviceRequest {
  /** What messages call the device, instead of its role and path. */
  readonly title?: string;
  readonly role: 'leg' | 'log';
  readonly path: string;
  readonly access: DeviceAccess;
  /**
   * The caller only finds out whether it could write, so a disk is claimed, but opened for reading.
   * Otherwise udev would examine the disk when it is closed, and assemble an md array from it.
   */
  readonly isDryRun?: boolean;
  readonly offsetBytes: ByteCount;
  /** Null: to the end of the device. */
  readonly lengthBytes: ByteCount | null;
}

/** Plain data, so that it can be sent to other threads, which share the descriptors. */
export interface OpenDevice {
  readonly path: string;
  readonly kind: DeviceIdentity['kind'];
  /**
   * All reads and writes use this one open file. A request in flight keeps it open, and with it its lock,
   * even after this process has ended. So the next one cannot write before that request has ended.
   * For a remote leg /dev/null, so that the number identifies the device.
   */
  readonly fd: number;
  readonly isWritable: boolean;
  /** The size of the whole device. */
  readonly sizeBytes: ByteCount;
  /** The logical block size; 512 for files. */
  readonly blockBytes: ByteCount;
  readonly identity: DeviceIdentity;
  readonly traits: FileSystemTraits;
  /** A disk that can be unplugged, or a partition of one. */
  readonly isRemovable?: boolean;
  /** Supports reads that fail instead of waiting for the disk. */
  readonly nowaitReads: boolean;
  /** It has no quick way to discard a range so that it reads as zeroes, or none is known. */
  readonly zeroesByWriting: boolean;
  /** It is on this machine, and a discard frees its space, whatever the range reads as then. */
  readonly canDiscard?: boolean;
  /** It is a hard disk of this machine, or lies on one. */
  readonly isRotational?: boolean;
  /** How its space was allocated when it was opened. */
  readonly space?: DeviceSpace | undefined;
  /** Of a remote leg: the disk that its server has reported. */
  readonly servedDisk?: DiskName | undefined;
  /** Of a remote leg: see `LegReport.copyPosition`. */
  readonly servedCopyPosition?: number | undefined;
  readonly sideFlushes: SideFlushes;
  readonly diskLock: DiskLock;
}

const FILE_BLOCK_BYTES = 512;
const { O_RDWR, O_RDONLY, O_EXCL } = fs.constants;
const { EAGAIN } = os.constants.errno;

/**
 * Returns the device of each request. Requests for the same device get the same object. Throws
 * LEG_NOT_FOUND, LEG_UNUSABLE, LEG_GIVEN_TWICE, LEG_LOCKED, LEG_TOO_SMALL,
 * NOT_PERMITTED or the corresponding errors of the log.
 */
export function openDevices(requests: readonly DeviceRequest[]): OpenDevice[] {
  const ranges = requests.map((request) => ({ request, ...rangeOf(request) }));
  const overlap = findOverlap(ranges);
  if (overlap !== null) throw overlapError(overlap[0].request, overlap[1].request);

  const opened = new Map<string, OpenDevice>();
  try {
    return ranges.map(({ request, identity }) => {
      const device = opened.get(identity.id) ?? openDevice(request, identity);
      const isSameAccess = device.isWritable === (request.access === 'write');
      invariant(isSameAccess, `${request.path}: all requests need the same access`);
      opened.set(identity.id, device);
      if (device.isWritable) refuseOtherWay(request, identity);
      checkSize(request, device);
      return device;
    });
  } catch (error) {
    closeDevices([...opened.values()]);
    throw error;
  }
}

/**
 * Closes each device once, even if it is listed for several legs. Releases the locks; that of a
 * device that hangs when it has answered.
 */
export function closeDevices(devices: readonly OpenDevice[]): void {
  for (const { fd } of new Set(devices)) {
    if (abandonProbe(fd)) fs.close(fd, () => {});
    else fs.closeSync(fd);
  }
}

/** The bytes that a request wants. Uses stat, because opening a named pipe would block. */
function rangeOf(request: DeviceRequest): DeviceRange {
  const identity = identityAt(request.path) ?? missingIdentity(request);
  const { offsetBytes, lengthBytes } = request;
  return { identity, offsetBytes, lengthBytes: lengthBytes ?? Number.POSITIVE_INFINITY };
}

function missingIdentity(request: DeviceRequest): never {
  throw notADeviceError(
    request,
    convertErrors(request, () => fs.statSync(request.path, { bigint: true })),
  );
}

/**
 * Waits while the device is locked and no process is visible that uses it: the kernel ends the
 * requests of a killed process shortly after the process.
 */
function openDevice(request: DeviceRequest, identity: DeviceIdentity): OpenDevice {
  for (let waitedMs = 0; ; waitedMs += PAUSE_MS) {
    try {
      return openLocal(request, identity);
    } catch (error) {
      if (!isLockedByUnknown(error, request) || waitedMs >= WAIT_MS_MAX) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
    }
  }
}

const PAUSE_MS = 20;
const WAIT_MS_MAX = 3_000;

function isLockedByUnknown(error: unknown, { role }: DeviceRequest): boolean {
  const { locked } = ERROR_CODES[role];
  return error instanceof MirrorError && error.code === locked && !('holder' in error.facts);
}

function openLocal(request: DeviceRequest, identity: DeviceIdentity): OpenDevice {
  const { access, path } = request;
  const isWritable = access === 'write';
  if (isWritable) refuseHostManaged(request, identity);
  const fd = convertErrors(request, () => openAs(request, identity), identity);
  try {
    if (access !== 'peek') lock(request, fd, identity);
    const { kind } = identity;
    // Through /proc, because the path may refer to another file by now.
    const traits = kind === 'file' ? fileSystemOf(pathOfDescriptor(fd)) : BLOCK_DEVICE_TRAITS;
    const sizes = kind === 'file' ? fileSizes(fd) : blockSizes(request, fd);
    return {
      path,
      kind,
      fd,
      isWritable,
      ...sizes,
      identity,
      traits,
      isRemovable: kind === 'block' && canBeUnplugged(blockNumberIn(identity.id)),
      nowaitReads: supportsNowait(fd),
      zeroesByWriting: zeroesByWriting(identity, traits),
      canDiscard: canDiscard(identity, traits),
      isRotational: isRotational(fd, identity),
      space: spaceOf(fd, identity, traits),
      sideFlushes: newSideFlushes(),
      diskLock: newDiskLock(),
    };
  } catch (error) {
    fs.closeSync(fd);
    throw error;
  }
}

function openAs({ access, path, isDryRun }: DeviceRequest, { kind }: DeviceIdentity): number {
  if (access !== 'write') return fs.openSync(path, O_RDONLY);
  if (kind !== 'block') return fs.openSync(path, O_RDWR);
  if (!isDryRun) return fs.openSync(path, O_RDWR | O_EXCL);
  fs.accessSync(path, fs.constants.W_OK);
  return fs.openSync(path, O_RDONLY | O_EXCL);
}

function lock(request: DeviceRequest, fd: number, identity: DeviceIdentity): void {
  const type = request.access === 'write' ? 'write' : 'read';
  // Only a descriptor that can write gets an exclusive lock.
  const isDryRunOnDisk = request.isDryRun === true && identity.kind === 'block';
  if (isDryRunOnDisk && isLockedElsewhere(fd, type)) throw heldError(request, identity);
  const result = lockFile(fd, isDryRunOnDisk ? 'read' : type);
  if (result === -EAGAIN) throw heldError(request, identity);
  if (result < 0) throw lockError(request, result);
  if (type === 'write' && identity.kind === 'block') checkBackingFile(request, identity);
}

/** A lock on a loop device does not apply to the file behind it, so that file is checked, too. */
function checkBackingFile(request: DeviceRequest, identity: DeviceIdentity): void {
  const file = backingFileOf(blockNumberIn(identity.id));
  const backing = file === null ? null : lockedFile(file);
  if (backing !== null) throw heldError(request, backing);
}

/** The identity of `file` if another process has locked it. */
function lockedFile(file: string): DeviceIdentity | null {
  // The file may be deleted, and users of a loop device may lack permission for its backing file.
  const fd = tryOrNull(() => fs.openSync(file, O_RDONLY));
  if (fd === null) return null;
  try {
    return isLockedElsewhere(fd, 'write') ? identityOf(fs.fstatSync(fd, { bigint: true })) : null;
  } finally {
    fs.closeSync(fd);
  }
}

function checkSize(request: DeviceRequest, device: OpenDevice): void {
  // Without a length, at least one byte must follow the offset.
  const end = request.offsetBytes + (request.lengthBytes ?? 1);
  if (end > device.sizeBytes) throw tooSmallError(request, device.sizeBytes);
}

function fileSizes(fd: number) {
  const { size } = fs.fstatSync(fd);
  return { sizeBytes: byteCount(size), blockBytes: byteCount(FILE_BLOCK_BYTES) };
}

function blockSizes(request: DeviceRequest, fd: number) {
  const size = blockDeviceSize(fd);
  if (typeof size === 'number') throw sizeError(request, size);
  return { sizeBytes: byteCount(size.sizeBytes), blockBytes: byteCount(size.logicalBlockBytes) };
}

/** Tries a read with RWF_NOWAIT. Any other error means that the file system supports such reads. */
function supportsNowait(fd: number): boolean {
  const result = preadNowait(fd, new Uint8Array(1), 0);
  return result !== EOPNOTSUPP && result !== ENOSYS;
}

/** Converts errors of `fs`. `identity` is used to find the user of the device. */
function convertErrors<Value>(
  request: DeviceRequest,
  step: () => Value,
  identity: DeviceIdentity | null = null,
): Value {
  try {
    return step();
  } catch (cause) {
    if (codeOf(cause) === 'EBUSY' && identity !== null) {
      throw heldError(request, identity);
    }
    throw openError(request, cause as NodeJS.ErrnoException);
  }
}

/**
 * Returns a placeholder for a leg that cannot be opened, so that the other legs keep their indices.
 * The leg is offline, so nothing is read from it or written to it (timed-backend.ts).
 */
export function missingDevice(path: string): OpenDevice {
  const id = `absent ${path}`;
  return {
    path,
    kind: 'file',
    fd: fs.openSync('/dev/null', O_RDWR),
    isWritable: true,
    sizeBytes: byteCount(0),
    blockBytes: byteCount(FILE_BLOCK_BYTES),
    identity: { kind: 'file', id, storage: id, storageOffset: 0 },
    traits: {
      name: 'absent',
      mayStall: false,
      inMemory: false,
      obeysSync: true,
      reportsHoles: false,
    },
    nowaitReads: false,
    zeroesByWriting: false,
    sideFlushes: newSideFlushes(),
    diskLock: newDiskLock(),
  };
}

const ERROR_CODES = {
  leg: {
    notFound: 'LEG_NOT_FOUND',
    unusable: 'LEG_UNUSABLE',
    locked: 'LEG_LOCKED',
    tooSmall: 'LEG_TOO_SMALL',
  },
  log: {
    notFound: 'LOG_NOT_FOUND',
    unusable: 'LOG_READ_FAILED',
    locked: 'LOG_LOCKED',
    tooSmall: 'LOG_TOO_SMALL',
  },
} as const;

function notADeviceError(request: DeviceRequest, stat: BigIntStats): MirrorError {
  const what = kindOf(stat);
  return new MirrorError(
    ERROR_CODES[request.role].unusable,
    about(request, `is ${what}, not a file or block device`),
    { path: request.path },
    'use a regular file or a block device',
  );
}

function refuseHostManaged(request: DeviceRequest, { kind, id }: DeviceIdentity): void {
  if (kind !== 'block' || !abilitiesOf(blockNumberIn(id)).isHostManaged) return;
  throw new MirrorError(
    ERROR_CODES[request.role].unusable,
    about(request, 'is a host-managed zoned disk, which accepts only sequential writes'),
    { path: request.path },
    'use a disk that can be written at any place',
  );
}

export const CHECK_PATH = step('check the path');

const isNameOfDevice = (path: string): boolean => /^\/dev\/(?!shm\/)/.test(path);

function openError(request: DeviceRequest, cause: NodeJS.ErrnoException): MirrorError {
  const { path, role, offsetBytes, lengthBytes } = request;
  switch (codeOf(cause)) {
    case 'ENOENT':
    case 'ENOTDIR': {
      const size = lengthBytes === null ? command`SIZE` : offsetBytes + lengthBytes;
      const ways =
        role === 'log'
          ? [
              CHECK_PATH,
              step(
                'to make a new log and copy every region: ',
                command`truncate -s ${offsetBytes + (lengthBytes ?? 0)} ${path}`,
              ),
            ]
          : [CHECK_PATH, step('to make a new file: ', command`truncate -s ${size} ${path}`)];
      // A file under the name of a disk would be in memory, and end with the next boot.
      const hint = isNameOfDevice(path) ? [CHECK_PATH] : ways;
      const message = about(request, 'does not exist');
      return new MirrorError(ERROR_CODES[role].notFound, message, { path }, hint, cause);
    }
    case 'EMFILE':
    case 'ENFILE':
    case 'ENOMEM': {
      // Not an error of the device, so a mirror must not continue without it.
      const message = `this process cannot open ${name(request)}: ${formatCause(cause)}`;
      const hint = [retry('raise the limit of open files (ulimit -n) or free memory')];
      return new MirrorError('IO_UNAVAILABLE', message, { path }, hint, cause);
    }
    case 'EROFS': {
      const message = `not permitted to write to ${name(request)}: its file system is read-only`;
      const hint = [
        step('remount it read-write, or use a copy on another file system'),
        step('the service cannot write below /usr, /boot and /etc'),
      ];
      return new MirrorError('NOT_PERMITTED', message, { path }, hint, cause);
    }
    case 'EACCES':
    case 'EPERM': {
      const verb = request.access === 'write' ? 'write to' : 'read';
      const message = `not permitted to ${verb} ${name(request)}`;
      const hint = 'change its owner or mode, or run as another user';
      return new MirrorError('NOT_PERMITTED', message, { path }, hint, cause);
    }
    default: {
      const message = `cannot open ${name(request)}: ${formatCause(cause)}`;
      return new MirrorError(ERROR_CODES[role].unusable, message, { path }, '', cause);
    }
  }
}

/**
 * `user`: a process, or a server's client. A request in flight keeps the device locked after its
 * process has ended, or has removed the leg from its mirror.
 */
export function lockedError(request: DeviceRequest, user: string | null): MirrorError {
  const { path, role } = request;
  const { locked } = ERROR_CODES[role];
  const facts = { path, ...(user === null ? {} : { holder: user }) };
  if (user === null || user === THIS_PROCESS) {
    const message =
      user === null
        ? about(
            request,
            `is locked, but no process is visible that uses it: probably a request of a process that has ended is still in flight${identityAt(path)?.kind === 'block' ? ', or it is mounted in a container' : ''}`,
          )
        : about(request, 'is in use by this process: a request to it is still in flight');
    return new MirrorError(locked, message, facts, 'try again when the device has answered');
  }
  const message = about(request, `is in use by ${user}`);
  return new MirrorError(locked, message, facts, [retry('stop that process')]);
}

/** `use`: as returned by `describeKernelUse`. */
function usedError(request: DeviceRequest, use: string): MirrorError {
  const { path, role } = request;
  const message = about(request, `is ${use}`);
  const hint = [retry('unmount or release it')];
  return new MirrorError(ERROR_CODES[role].locked, message, { path, holder: use }, hint);
}

function heldError(request: DeviceRequest, identity: DeviceIdentity): MirrorError {
  const use = describeKernelUse(identity);
  return use === null ? lockedError(request, describeHolder(identity)) : usedError(request, use);
}

function refuseOtherWay(request: DeviceRequest, identity: DeviceIdentity): void {
  const { path, role, offsetBytes, lengthBytes } = request;
  const isFile = identity.kind === 'file';
  // A file also has its label and its size in common with a loop device over other bytes of it.
  const extent = isFile ? undefined : { offsetBytes, lengthBytes: lengthBytes ?? Infinity };
  const way = findOtherWay(identity, extent);
  if (way === null) return;
  if (!isFile && way.use !== null) throw usedError(request, `used by ${way.path} (${way.use})`);
  const instead = isFile ? `, or use ${quoted(way.path)} instead of the file` : '';
  throw new MirrorError(
    ERROR_CODES[role].locked,
    about(request, `is in use: it is ${isFile ? 'the backing file of' : 'covered by'} ${way.path}`),
    { path, holder: way.path },
    `detach it (losetup -d ${quoted(way.path)})${instead}`,
  );
}

function lockError(request: DeviceRequest, errno: number): MirrorError {
  const missing = checkLocking();
  return new MirrorError(
    ERROR_CODES[request.role].unusable,
    `cannot lock ${name(request)}: ${missing?.reason ?? errnoText(errno)}`,
    { path: request.path, errno: errnoName(errno) },
    missing?.hint ?? 'use a file system that supports file locks',
  );
}

function sizeError(request: DeviceRequest, errno: number): MirrorError {
  return new MirrorError(
    ERROR_CODES[request.role].unusable,
    `cannot determine the size of ${name(request)}: ${errnoText(errno)}`,
    { path: request.path, errno: errnoName(errno) },
  );
}

function adviseOnLargerDevice(path: string, wantedBytes: number): Advice {
  if (isNameOfDevice(path)) return [step('use a larger device')];
  return [
    step('if it is a file, extend it: ', command`truncate -s ${wantedBytes} ${path}`),
    step('otherwise use a larger device'),
  ];
}

export function tooSmallError(request: DeviceRequest, sizeBytes: number): MirrorError {
  const { path, role, offsetBytes, lengthBytes } = request;
  const wanted = offsetBytes + (lengthBytes ?? 1);
  const hint = isNbdUri(path)
    ? `extend it on its host (truncate -s ${wanted} FILE) while it is served, then restart the server`
    : adviseOnLargerDevice(path, wanted);
  return new MirrorError(
    ERROR_CODES[role].tooSmall,
    about(request, `is too small: it has ${sizeBytes} bytes, ${wanted} are needed`),
    { path, sizeBytes, wantedBytes: wanted },
    hint,
  );
}

export function overlapError(one: DeviceRequest, other: DeviceRequest): MirrorError {
  const [first, second] = [name(one), name(other)];
  return new MirrorError(
    'LEG_GIVEN_TWICE',
    `${first} and ${second} overlap`,
    { path: one.path, otherPath: other.path },
    'use separate files, devices or ranges for the legs and the log',
  );
}

function about(request: DeviceRequest, detail: string): Statement {
  return { subject: request.role, text: `${name(request)} ${detail}`, detail };
}

/** As in a command: `leg /srv/a.img@1048576`. */
function name({ title, role, path, offsetBytes }: DeviceRequest): string {
  return title ?? `${role} ${path}${offsetBytes === 0 ? '' : `@${offsetBytes}`}`;
}

function kindOf(stat: BigIntStats): string {
  if (stat.isDirectory()) return 'a directory';
  if (stat.isFIFO()) return 'a named pipe';
  if (stat.isSocket()) return 'a socket';
  return 'a character device';
}
