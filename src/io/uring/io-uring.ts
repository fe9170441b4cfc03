/**
 * An io_uring: prepares submission entries, submits them and reaps completions.
 *
 *   prepare ─▶ │ submission entries │ ──enter──▶ kernel ─▶ │ completion entries │ ─▶ reap
 *              64 bytes each, i32 words              16 bytes each: token, result, flags
 *
 *   word of a submission entry   0 opcode, flags   1 fd   2-3 offset   4-5 address   6 length
 *                                7 flags of the operation   8-9 token (user_data)   10-15 zero
 *
 * A token is the index of the entry's `Completion`, which is called exactly once.
 *
 * The ring belongs to the thread that opened it, and the kernel handles completions only during
 * `enter` (SINGLE_ISSUER, DEFER_TASKRUN: Linux 6.1), so nothing interrupts JavaScript. The memory
 * of an entry must stay valid until its completion; native-memory.ts never unmaps memory.
 *
 * Source: io_uring_setup(2), io_uring_enter(2), Linux UAPI io_uring.h.
 */
import fs from 'node:fs';
import os from 'node:os';
import { invariant } from '../../core/invariant.ts';
import { SlotTable } from '../../core/slot-table.ts';
import type { RingCalls } from '../syscalls/io-uring-calls.ts';

export const OPERATION = {
  NOP: 0,
  FSYNC: 3,
  POLL_ADD: 6,
  TIMEOUT: 11,
  READ: 22,
  WRITE: 23,
  RECV: 27,
} as const;

/** Added to an operation to run it on a worker thread of the kernel. */
export const IOSQE_ASYNC = 1 << 12; // bit 4 of the flags, which are the second byte of the entry

/** `result`: a count or a negative errno. */
export type Completion = (result: number) => void;

const SETUP_CQSIZE = 1 << 3;
const SETUP_SUBMIT_ALL = 1 << 7;
const SETUP_SINGLE_ISSUER = 1 << 12;
const SETUP_DEFER_TASKRUN = 1 << 13;
const ENTER_GETEVENTS = 1 << 0;
const ENTER_REGISTERED_RING = 1 << 4;
const ENTER_NO_IOWAIT = 1 << 7;
const REGISTER_IOWQ_MAX_WORKERS = 19;
const REGISTER_RING_FDS = 20;
const FEATURE_SINGLE_MMAP = 1 << 0;
const FEATURE_NODROP = 1 << 1;
/** Since Linux 6.15, a wait in the ring need not count as iowait. */
const FEATURE_NO_IOWAIT = 1 << 17;
const OFFSET_OF_SUBMISSIONS = 0x10000000;

const PARAMETER_BYTES = 120;
const SUBMISSION_WORDS = 16;
const COMPLETION_WORDS = 4;
const { EINTR, EAGAIN, EBUSY } = os.constants.errno;

export class IoUring {
  /**
   * Reads, writes and flushes in flight. While there are none, the thread waits only for clients and
   * timers, which Linux would otherwise show as iowait.
   */
  transfers = 0;
  readonly #calls: RingCalls;
  readonly #fd: number;
  #enterFd: number;
  #enterFlags = ENTER_GETEVENTS;
  #idleFlags = 0;
  /** Heads and tails of both queues, and the completion entries. */
  readonly #words: Int32Array;
  readonly #submissions: Int32Array;
  readonly #submissionMask: number;
  readonly #submissionTailAt: number;
  readonly #completionMask: number;
  readonly #completionHeadAt: number;
  readonly #completionTailAt: number;
  readonly #completionsAt: number;
  #tail: number;
  #prepared = 0;
  readonly #completions = new SlotTable<Completion>();

  private constructor(calls: RingCalls, fd: number, parameters: DataView) {
    this.#calls = calls;
    this.#fd = fd;
    this.#enterFd = fd;
    const word = (byte: number) => parameters.getUint32(byte, true);
    const submissionCount = word(0);
    const completionCount = word(4);
    // struct io_sqring_offsets at byte 40, struct io_cqring_offsets at byte 80.
    const arrayAt = word(40 + 24);
    const completionsAt = word(80 + 20);
    const bytes = Math.max(arrayAt + submissionCount * 4, completionsAt + completionCount * 16);
    this.#words = new Int32Array(mapped(calls, bytes, fd, 0));
    const submissionBytes = submissionCount * SUBMISSION_WORDS * 4;
    this.#submissions = new Int32Array(mapped(calls, submissionBytes, fd, OFFSET_OF_SUBMISSIONS));
    this.#submissionMask = submissionCount - 1;
    this.#submissionTailAt = word(40 + 4) >> 2;
    this.#completionMask = completionCount - 1;
    this.#completionHeadAt = word(80) >> 2;
    this.#completionTailAt = word(80 + 4) >> 2;
    this.#completionsAt = completionsAt >> 2;
    // The kernel finds entries through an index array; here index i always refers to entry i.
    for (let index = 0; index < submissionCount; index += 1) {
      this.#words[(arrayAt >> 2) + index] = index;
    }
    this.#tail = this.#words[this.#submissionTailAt] ?? 0;
  }

  /** Returns the negative errno if the kernel does not allow a ring. */
  static open(calls: RingCalls, entries: number): IoUring | number {
    const parameters = new Uint8Array(PARAMETER_BYTES);
    const view = new DataView(parameters.buffer);
    const flags = SETUP_CQSIZE | SETUP_SUBMIT_ALL | SETUP_SINGLE_ISSUER | SETUP_DEFER_TASKRUN;
    view.setUint32(4, entries * 4, true);
    view.setUint32(8, flags, true);
    const fd = calls.setup(entries, parameters);
    if (fd < 0) return fd;
    const features = view.getUint32(20, true);
    const needed = FEATURE_SINGLE_MMAP | FEATURE_NODROP;
    invariant((features & needed) === needed, 'a kernel with DEFER_TASKRUN has these features');
    const ring = new IoUring(calls, fd, view);
    if ((features & FEATURE_NO_IOWAIT) !== 0) ring.#idleFlags = ENTER_NO_IOWAIT;
    ring.#registerDescriptor();
    return ring;
  }

  /** Adds an entry, which the next `enter` submits. */
  prepare(
    operation: number,
    fd: number,
    offset: number,
    address: number,
    length: number,
    flags: number,
    completion: Completion,
  ): void {
    if (this.#prepared > this.#submissionMask) this.#submitAll();
    const words = this.#submissions;
    const at = (this.#tail & this.#submissionMask) * SUBMISSION_WORDS;
    words[at] = operation;
    words[at + 1] = fd;
    words[at + 2] = offset | 0;
    words[at + 3] = (offset / 2 ** 32) | 0;
    words[at + 4] = address | 0;
    words[at + 5] = (address / 2 ** 32) | 0;
    words[at + 6] = length;
    words[at + 7] = flags;
    words[at + 8] = this.#completions.put(completion);
    this.#tail = (this.#tail + 1) | 0;
    this.#prepared += 1;
  }

  /** Submits the prepared entries, and returns when there are at least `waitFor` completions. */
  enter(waitFor: number): void {
    Atomics.store(this.#words, this.#submissionTailAt, this.#tail);
    const flags = this.#enterFlags | (this.transfers === 0 ? this.#idleFlags : 0);
    const taken = this.#calls.enter(this.#enterFd, this.#prepared, waitFor, flags);
    if (taken >= 0) this.#prepared -= taken;
    // Interrupted by a signal, or completions must be reaped first: the next call submits the rest.
    else invariant(TRANSIENT_ERRORS.includes(-taken), `io_uring_enter failed with errno ${-taken}`);
  }

  /** The number of entries not submitted yet. */
  get prepared(): number {
    return this.#prepared;
  }

  get hasCompletions(): boolean {
    const words = this.#words;
    return Atomics.load(words, this.#completionTailAt) !== words[this.#completionHeadAt];
  }

  /** Calls the completions of all entries that have ended; returns their number. */
  reap(): number {
    const words = this.#words;
    const tail = Atomics.load(words, this.#completionTailAt);
    let head = words[this.#completionHeadAt] ?? 0;
    let count = 0;
    for (; head !== tail; count += 1) {
      const at = this.#completionsAt + (head & this.#completionMask) * COMPLETION_WORDS;
      const token = words[at] ?? 0;
      const result = words[at + 2] ?? 0;
      head = (head + 1) | 0;
      Atomics.store(words, this.#completionHeadAt, head);
      this.#completions.take(token)(result);
    }
    return count;
  }

  /** The submission queue is full; its entries must not be overwritten. */
  #submitAll(): void {
    this.enter(0);
    invariant(this.#prepared <= this.#submissionMask, 'the kernel accepts all submissions');
  }

  /** Limits the worker threads of the kernel that run blocking operations. */
  limitWorkers(workersMax: number): void {
    const counts = new Uint32Array([workersMax, workersMax]);
    const address = this.#calls.addressOf(new Uint8Array(counts.buffer));
    this.#calls.register(this.#fd, REGISTER_IOWQ_MAX_WORKERS, address, 2);
  }

  /** Must not be called while operations are in flight. */
  close(): void {
    fs.closeSync(this.#fd);
  }

  /** Registers the ring's own descriptor, which makes each `enter` cheaper. */
  #registerDescriptor(): void {
    const update = new DataView(new ArrayBuffer(16)); // struct io_uring_rsrc_update
    update.setUint32(0, 0xffffffff, true);
    update.setBigUint64(8, BigInt(this.#fd), true);
    const address = this.#calls.addressOf(new Uint8Array(update.buffer));
    if (this.#calls.register(this.#fd, REGISTER_RING_FDS, address, 1) !== 1) return;
    this.#enterFd = update.getUint32(0, true);
    this.#enterFlags |= ENTER_REGISTERED_RING;
  }
}

const TRANSIENT_ERRORS: readonly number[] = [EINTR, EAGAIN, EBUSY];

function mapped(calls: RingCalls, bytes: number, fd: number, offset: number): ArrayBuffer {
  const address = calls.map(bytes, fd, offset);
  invariant(address > 0, `cannot map the ring: errno ${-address}`);
  return calls.view(address, bytes);
}
