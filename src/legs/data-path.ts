/**
 * Chooses how the worker accesses sockets, legs and log, once per activation:
 *
 *   uring   io_uring for all of them                              Linux 6.1 or later, if permitted
 *   fs      Node's sockets, synchronous system calls, libuv's thread pool   everywhere else
 *
 * Both implement the same interfaces with the same order of results and the same errors.
 */

import { MirrorError } from '../core/errors.ts';
import type { Backend } from '../io/backend.ts';
import { FsBackend } from '../io/files/fs-backend.ts';
import type { InjectedFault } from '../io/injected-faults.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import { errnoName } from '../io/syscalls/io-error.ts';
import { type RingCalls, ringCalls } from '../io/syscalls/io-uring-calls.ts';
import { NativeMemory } from '../io/syscalls/native-memory.ts';
import { IoUring } from '../io/uring/io-uring.ts';
import { RingBackend, type RingLeg } from '../io/uring/ring-backend.ts';
import { type ConnectionParts, SendMessage } from '../io/uring/ring-connection.ts';
import { RingLoop } from '../io/uring/ring-loop.ts';
import { ringStream } from '../nbd/client/ring-stream.ts';
import { socketStream } from '../nbd/client/socket-stream.ts';
import type { TransportFactory } from '../nbd/server/client-connection.ts';
import { HeapPayloadPool, type PayloadPool } from '../nbd/server/payload-buffers.ts';
import { ringTransports } from '../nbd/server/ring-transport.ts';
import { socketTransports } from '../nbd/server/socket-transport.ts';
import type { DirectLegs } from '../schema/settings/setting-kinds.ts';
import type { IoName } from '../schema/status/mirror-status.ts';
import type { RemoteIo } from './remote/leg-connections.ts';

/** The I/O options of `activate`. */
export interface IoOptions {
  readonly backend: 'auto' | IoName;
  /** Bypass the page cache of the legs (O_DIRECT) where possible. Only `true` requires io_uring. */
  readonly direct: DirectLegs;
  /** The time limit for an operation on a leg or the log. */
  readonly timeoutMs: number;
  /** The administrator has chosen that limit, so it also applies to a server that is silent. */
  readonly isTimeoutGiven?: boolean;
  /** Recovery also reads the targets and writes only what differs. */
  readonly comparesCopies: boolean;
  readonly faults: readonly InjectedFault[];
}

export interface DataPath extends RemoteIo {
  readonly name: IoName;
  /** Why this data path was chosen. */
  readonly reason: string;
  /** Called for each table. */
  openBackend(legs: readonly RingLeg[], log: OpenDevice | null): Backend;
  /** Memory that the backend can read into and write from. */
  readonly payloadPool: PayloadPool;
  readonly transports: TransportFactory;
  /** See `RingLoop.isResting`. */
  restWhile(isResting: () => boolean): void;
  /** Called when no requests are in flight. */
  close(): void;
}

/** Entries of the submission queue. More requests are submitted in several calls. */
const RING_ENTRIES = 1024;

/** Throws IO_UNAVAILABLE if the options require io_uring and it cannot be used. */
export function openDataPath(
  { backend, direct }: Pick<IoOptions, 'backend' | 'direct'>,
  calls: RingCalls | null = ringCalls(),
): DataPath {
  if (backend === 'fs') return createFsPath('--io fs');
  const ring = openRingPath(calls);
  if (typeof ring !== 'string') return ring;
  if (backend === 'auto' && direct !== true) return createFsPath(ring);
  throw new MirrorError(
    'IO_UNAVAILABLE',
    `io_uring cannot be used: ${ring}`,
    {},
    `omit ${backend === 'auto' ? '--direct' : '--io and --direct'}, or use Linux 6.1 or later with io_uring permitted`,
  );
}

function createFsPath(reason: string): DataPath {
  const payloadPool = new HeapPayloadPool();
  return {
    name: 'fs',
    reason,
    openBackend: (legs, log) => new FsBackend(legs, log),
    payloadPool,
    transports: socketTransports(payloadPool),
    openStream: socketStream,
    wakeWithin: () => {},
    restWhile: () => {},
    close: () => {},
  };
}

/** Returns the reason as a string if io_uring cannot be used. */
function openRingPath(calls: RingCalls | null): DataPath | string {
  if (calls === null) return 'koffi does not support this machine';
  const ring = IoUring.open(calls, RING_ENTRIES);
  if (typeof ring === 'number') return explainErrno(ring);
  const memory = new NativeMemory(calls);
  const loop = new RingLoop(ring, calls, memory);
  loop.start();
  const message = new SendMessage(calls, memory);
  const parts: ConnectionParts = { loop, calls, memory, message, withLargeBuffer: new Set() };
  return {
    name: 'uring',
    reason: 'io_uring',
    openBackend: (legs, log) => new RingBackend({ ring, calls, memory }, legs, log),
    payloadPool: memory,
    transports: ringTransports(parts),
    openStream: (socket) =>
      'encrypted' in socket ? socketStream(socket) : ringStream(parts, socket),
    wakeWithin: (delayMs) => loop.visitWithin(delayMs),
    restWhile: (isResting) => {
      loop.isResting = isResting;
    },
    close: () => {
      loop.stop();
      ring.close();
    },
  };
}

function explainErrno(errno: number): string {
  const name = errnoName(errno);
  if (name === 'EINVAL') return 'this kernel is older than Linux 6.1';
  if (name === 'EPERM') return 'not permitted (kernel.io_uring_disabled, or a sandbox)';
  return name === 'ENOSYS' ? 'not supported by this kernel' : `error ${name}`;
}
