/**
 * Adds a time limit to the operations of another backend, and refuses operations on unavailable
 * legs.
 *
 *   in flight ──completed──▶ ended
 *       └──time limit──▶ abandoned (fails with ABANDONED) ──completed──▶ ended, its result ignored
 *
 * The limit is for a leg that makes no progress, because a healthy disk may need minutes for a long
 * range of zeroes, a deep queue or a large cache. So a long range is zeroed in pieces, and the time of
 * an operation starts again when it may have waited for other work that has advanced:
 *
 * - An operation that was submitted before it, or in the same tick, has succeeded. Later ones do not
 *   count, because they would hide an operation that hangs.
 * - It may keep the disk busy (`keepsDiskBusy`) or follows one that may, and the disk has completed
 *   writes, by the kernel's count. `leg serve` reports that count for its disk.
 *
 * A leg with abandoned operations is fenced: an abandoned write may still change the leg at any
 * time, so new operations fail until all abandoned ones have ended. When the first operation of a
 * leg exceeds the limit, all others in flight on that leg are abandoned with it.
 *
 * A leg or log that the mirror cannot do without (`isNeeded`) is not fenced but stalled: its
 * operations wait, as they would for a plain image.
 *
 * A leg can also be set offline, because it is missing or the administrator failed it. Its
 * operations in flight then end normally. A leg is available while it is neither fenced nor
 * offline; `LegListener` is called when that changes.
 *
 * The backend may still use the buffers of an abandoned operation, so the caller must not reuse
 * them.
 *
 * Time advances only with `tick`, by at most `IO_TICK_MS_MAX` per call: after this process was stopped
 * or suspended, operations are not abandoned because of the pause.
 */

import { SlotTable } from '../core/slot-table.ts';
import {
  BUSY_DISK_TIMEOUT_FACTOR,
  FLUSH_TIMEOUT_FACTOR,
  IO_TICK_MS_MAX,
} from '../core/time-limits.ts';
import type { ByteCount, ByteOffset, LegIndex } from '../core/units.ts';
import { byteCount, byteOffset } from '../core/units.ts';
import type { Backend, Done, IoError, Operation, ZeroOperation } from './backend.ts';
import type { DiskProgress } from './open/device-properties.ts';
import { ioError } from './syscalls/io-error.ts';

/** The error code of an abandoned operation. */
export const ABANDONED = 'ETIMEDOUT';
/** The error code of an operation that was refused, because the leg is fenced or offline. */
export const REFUSED = 'ECANCELED';

const LARGE_WRITE_BYTES_MIN = 1024 * 1024;
/** A leg that writes this fast zeroes a piece within the time limit. */
const ZEROED_BYTES_PER_MS = 2 * 1024;
const ZEROED_PIECE_BYTES_MIN = 1024 * 1024;
/** For long time limits: other operations on the leg wait for the piece. */
const ZEROED_PIECE_BYTES_MAX = 32 * 1024 * 1024;
/** A hole is punched in up to so many pieces at a time. The last may meet data, and take much longer. */
const PUNCHED_PIECES_MAX = 32;

/** An operation that was submitted to the backend, and has not ended within that call. */
interface Pending {
  readonly target: Target;
  readonly operation: Operation;
  readonly submittedAt: number;
  /** Increases with each operation. */
  readonly number: number;
  /** In `target.pending`; null: it is not there. */
  slot: number | null;
  /** The time limit of the operation counts from here. Progress of its device moves this time. */
  waitsSince: number;
  /** The operation has exceeded the limit, but goes on waiting, because the mirror needs its device. */
  isOverdue: boolean;
  /** The callback of the caller; null: it was called, because the operation ended or was abandoned. */
  done: Done | null;
}

/** The operations and the availability of one leg, or of the log. */
interface Target {
  name: string;
  /** Null: the log, or a leg that was removed from the mirror. */
  leg: LegIndex | null;
  /** Not a Set: its outdated tables keep ended operations alive until a full garbage collection. */
  readonly pending: SlotTable<Pending>;
  /** The earliest `submittedAt` of the operations that have succeeded since the last tick. */
  advancedFrom: number;
  /** Counts the writes that the disk below the leg completes; null: there is no such count. */
  disk: DiskProgress | null;
  /** What `disk` has returned at the last tick; 0: it was not read, or does not count. */
  diskCount: number;
  /** The number of abandoned operations that have not ended. Above 0, the target is fenced. */
  abandoned: number;
  isOffline: boolean;
  /** Called when the last abandoned operation has ended. */
  idle: (() => void) | null;
}

type LegListener = (leg: LegIndex, isAvailable: boolean) => void;

export type LegOrLog = LegIndex | 'log';

export class TimedBackend implements Backend {
  /** True if the mirror cannot continue without this leg or log. Asked when it exceeds the limit. */
  isNeeded: (place: LegOrLog) => boolean = () => false;
  #backend: Backend | null = null;
  readonly limitMs: number;
  readonly #pieceBytes: number;
  #legs: readonly Target[] = [];
  #log: Target = newTarget('the log', null);
  readonly #notify: LegListener;
  #lastTick: number | null = null;
  #elapsed = 0;
  #submitted = 0;

  /** Has no legs until the first call of `replaceBackend`. */
  constructor(limitMs: number, notify: LegListener) {
    this.limitMs = limitMs;
    const pieceBytes = 2 ** Math.floor(Math.log2(limitMs * ZEROED_BYTES_PER_MS));
    this.#pieceBytes = Math.min(
      Math.max(pieceBytes, ZEROED_PIECE_BYTES_MIN),
      ZEROED_PIECE_BYTES_MAX,
    );
    this.#notify = notify;
  }

  /** The clock of the time limits: milliseconds since the first tick, without pauses of this process. */
  get elapsed(): number {
    return this.#elapsed;
  }

  /** `now`: milliseconds of any monotonic clock. `isPaused`: no time limit advances. */
  tick(now: number, isPaused = false): void {
    if (!isPaused) this.#elapsed += Math.min(now - (this.#lastTick ?? now), IO_TICK_MS_MAX);
    this.#lastTick = now;
    for (const target of [...this.#legs, this.#log]) {
      const advancedFrom = Math.min(target.advancedFrom, this.#checkDiskProgress(target));
      target.advancedFrom = Infinity;
      for (const pending of pendingOf(target)) {
        if (pending.submittedAt >= advancedFrom) pending.waitsSince = this.#elapsed;
      }
    }
    for (const [leg, target] of this.#legs.entries()) this.#enforceLimit(leg as LegIndex, target);
    this.#enforceLimit('log', this.#log);
  }

  #enforceLimit(place: LegOrLog, target: Target): void {
    const overdue = find(target, (pending) => pending.isOverdue || this.#exceedsLimit(pending));
    if (overdue === null) return;
    if (this.isNeeded(place)) {
      overdue.isOverdue = true;
      // Legs that have stopped together do not continue in the same instant. So the operations get half
      // a limit after their device is no longer needed.
      const since = this.#elapsed - this.limitMs / 2;
      for (const one of pendingOf(target)) one.waitsSince = Math.max(one.waitsSince, since);
      return;
    }
    const late = find(target, (pending) => this.#exceedsLimit(pending));
    if (late !== null) this.#fence(target, () => abandon(late));
  }

  /** True if an operation there has exceeded the time limit, but waits because of `isNeeded`. */
  isStalled(place: LegOrLog): boolean {
    return find(this.#targetAt(place), ({ isOverdue }) => isOverdue) !== null;
  }

  /** True if an operation on the leg has seen no progress for half of the time limit. */
  isWaiting(leg: LegIndex): boolean {
    const since = this.#elapsed - this.limitMs / 2;
    return find(this.#targetAt(leg), ({ waitsSince }) => waitsSince <= since) !== null;
  }

  /** The age of the oldest operation in flight there; 0: there is none, or no tick has seen it. */
  oldestMs(place: LegOrLog): number {
    const [oldest] = pendingOf(this.#targetAt(place));
    return this.#elapsed - (oldest?.submittedAt ?? this.#elapsed);
  }

  get hasPending(): boolean {
    return [...this.#legs, this.#log].some(({ pending }) => pending.count > 0);
  }

  #targetAt(place: LegOrLog): Target {
    return place === 'log' ? this.#log : (this.#legs[place] as Target);
  }

  /**
   * If the disk has completed writes since the last tick, returns `submittedAt` of the oldest operation
   * that may keep it busy; else Infinity.
   */
  #checkDiskProgress(target: Target): number {
    const before = target.diskCount;
    target.diskCount = 0;
    if (target.disk === null) return Infinity;
    for (const { operation, submittedAt } of pendingOf(target)) {
      const ageMs = this.#elapsed - submittedAt;
      if (ageMs < this.limitMs / 4 || ageMs > this.limitMs * BUSY_DISK_TIMEOUT_FACTOR) break;
      if (!keepsDiskBusy(operation)) continue;
      target.diskCount = target.disk.read();
      return before === 0 || before === target.diskCount ? Infinity : submittedAt;
    }
    return Infinity;
  }

  #exceedsLimit({ target, operation, waitsSince }: Pending): boolean {
    if (this.#elapsed - waitsSince < this.limitMs) return false;
    if (!isFlushOrZero(operation) || this.#hangsAlone(target)) return true;
    return this.#elapsed - waitsSince >= this.limitMs * FLUSH_TIMEOUT_FACTOR;
  }

  /**
   * True if a flush or zeroing on `target` does not deserve its longer limit: the kernel shows that the
   * disk completes no writes, and another leg is available that does not wait for such an operation.
   */
  #hangsAlone(target: Target): boolean {
    if (target.diskCount === 0 || target.disk?.showsAllWork !== true) return false;
    const waits = ({ operation, waitsSince }: Pending): boolean =>
      isFlushOrZero(operation) && this.#elapsed - waitsSince >= this.limitMs / 2;
    return this.#legs.some((leg) => refusalOf(leg) === null && !pendingOf(leg).some(waits));
  }

  /**
   * Continues with other legs through `backend`. Leg i was leg `known[i]` before; null: it is new.
   * Legs stay fenced until their abandoned operations have ended. `isOtherLog`: the log is on
   * another device.
   */
  replaceBackend(backend: Backend, known: readonly (LegIndex | null)[], isOtherLog = false): void {
    const before = this.#legs;
    this.#backend = backend;
    if (isOtherLog) this.#log = newTarget('the log', null);
    for (const target of before) target.leg = null;
    this.#legs = known.map((old, leg) => {
      const target = old === null ? newTarget('', leg) : (before[old] as Target);
      target.leg = leg as LegIndex;
      target.name = `leg ${leg}`;
      return target;
    });
  }

  /** `disks`: for each leg of the current backend; null: its progress is unknown. */
  watchDisks(disks: readonly (DiskProgress | null)[]): void {
    for (const [leg, target] of this.#legs.entries()) target.disk = disks[leg] ?? null;
  }

  isFenced(leg: LegIndex): boolean {
    return (this.#legs[leg] as Target).abandoned > 0;
  }

  /**
   * Calls `idle` as soon as no abandoned operation uses the device of a leg or of the log, also after
   * `replaceBackend` has removed it.
   */
  whenIdle(place: LegOrLog, idle: () => void): void {
    const target = this.#targetAt(place);
    if (target.abandoned === 0) idle();
    else target.idle = idle;
  }

  /**
   * Fences `leg` because a call that bypasses this backend exceeded the time limit; the caller
   * calls the returned function when that call has ended.
   */
  fence(leg: LegIndex): () => void {
    const target = this.#legs[leg] as Target;
    this.#fence(target, () => {
      target.abandoned += 1;
    });
    return () => this.#endAbandoned(target);
  }

  /** Refuses new operations on the leg; those in flight end normally. */
  setOffline(leg: LegIndex): void {
    const target = this.#legs[leg] as Target;
    const wasAvailable = refusalOf(target) === null;
    target.isOffline = true;
    if (wasAvailable) this.#notify(leg, false);
  }

  setOnline(leg: LegIndex): void {
    const target = this.#legs[leg] as Target;
    const wasOffline = target.isOffline;
    target.isOffline = false;
    if (wasOffline && target.abandoned === 0) this.#notify(leg, true);
  }

  /** The error with which operations on `leg` fail now; null: it is available. */
  refusal(leg: LegIndex): IoError | null {
    return refusalOf(this.#legs[leg] as Target);
  }

  submit(operation: Operation, done: Done): void {
    if (operation.kind === 'zero') this.#zero(operation, done);
    else this.#submit(operation, done);
  }

  /**
   * Zeroes a range in pieces, each with its own time limit. They end at multiples of their size, so that
   * no block is cut in two. While holes are punched within a tick, `count` pieces are joined, and twice as
   * many the next time: `mkfs` discards terabytes that are holes already.
   */
  #zero(operation: ZeroOperation, done: Done, count = 1): void {
    const { leg, offset, length, mayPunch } = operation;
    const pieceBytes = count * this.#pieceBytes - (offset % this.#pieceBytes);
    if (length <= pieceBytes) {
      this.#submit(operation, done);
      return;
    }
    const [backend, began] = [this.#backend, this.#elapsed];
    const rest = {
      offset: byteOffset(offset + pieceBytes),
      length: byteCount(length - pieceBytes),
    };
    this.#submit({ ...operation, length: byteCount(pieceBytes) }, (error) => {
      const isQuick = mayPunch && this.#elapsed === began;
      const next = isQuick ? Math.min(2 * count, PUNCHED_PIECES_MAX) : 1;
      if (error !== null) done(error);
      else if (this.#backend === backend) this.#zero({ ...operation, ...rest }, done, next);
      else done(ioError(REFUSED, `leg ${leg}: the table was replaced while it was zeroed`));
    });
  }

  #submit(operation: Operation, done: Done): void {
    const { kind } = operation;
    const target = kind === 'writeLog' ? this.#log : (this.#legs[operation.leg] as Target);
    const refusal = refusalOf(target);
    if (refusal !== null) {
      done(refusal);
      return;
    }
    const now = this.#elapsed;
    this.#submitted += 1;
    const pending: Pending = {
      target,
      operation,
      submittedAt: now,
      number: this.#submitted,
      slot: null,
      waitsSince: now,
      isOverdue: false,
      done,
    };
    (this.#backend as Backend).submit(operation, (error) => this.#end(pending, error));
    // Most operations end before `submit` returns and are never added.
    if (pending.done !== null) pending.slot = target.pending.put(pending);
  }

  prefetch(leg: LegIndex, offset: ByteOffset, length: ByteCount): void {
    if (this.refusal(leg) === null) this.#backend?.prefetch(leg, offset, length);
  }

  /**
   * Abandons all operations of `target`, and tells the listener. `abandonFirst` runs before that, so
   * the operation that exceeded the limit fails first.
   */
  #fence(target: Target, abandonFirst: () => void): void {
    const wasAvailable = refusalOf(target) === null;
    abandonFirst();
    if (target.leg !== null && wasAvailable) this.#notify(target.leg, false);
    for (const pending of pendingOf(target)) abandon(pending);
  }

  #end(pending: Pending, error: IoError | null): void {
    const { target, done } = pending;
    if (done === null) {
      this.#endAbandoned(target);
      return;
    }
    pending.done = null;
    // An operation that has ended within `submit` has not used the device.
    if (remove(pending) && error === null) {
      target.advancedFrom = Math.min(target.advancedFrom, pending.submittedAt);
    }
    done(error);
  }

  #endAbandoned(target: Target): void {
    target.abandoned -= 1;
    if (target.abandoned > 0) return;
    target.idle?.();
    target.idle = null;
    if (target.leg !== null && !target.isOffline) this.#notify(target.leg, true);
  }
}

function newTarget(name: string, leg: number | null): Target {
  return {
    name,
    leg: leg as LegIndex | null,
    pending: new SlotTable(),
    advancedFrom: Infinity,
    disk: null,
    diskCount: 0,
    abandoned: 0,
    isOffline: false,
    idle: null,
  };
}

/** The oldest first. */
function pendingOf({ pending }: Target): Pending[] {
  return pending.values().sort((one, other) => one.number - other.number);
}

function find(target: Target, matches: (one: Pending) => boolean): Pending | null {
  return pendingOf(target).find(matches) ?? null;
}

/** Returns false if its target did not have it. */
function remove(pending: Pending): boolean {
  if (pending.slot === null) return false;
  pending.target.pending.take(pending.slot);
  pending.slot = null;
  return true;
}

/** These operations may wait for a whole cache, so their limit is `FLUSH_TIMEOUT_FACTOR` times longer. */
function isFlushOrZero({ kind }: Operation): boolean {
  return kind === 'flush' || kind === 'zero';
}

/**
 * True if a disk may work on the operation for longer than the limit. That includes large writes: they
 * share the disk, so none of many may end for a long time.
 */
function keepsDiskBusy(operation: Operation): boolean {
  if (operation.kind === 'write') return operation.from.length >= LARGE_WRITE_BYTES_MIN;
  return isFlushOrZero(operation);
}

function abandon(pending: Pending): void {
  const { target, done } = pending;
  remove(pending);
  target.abandoned += 1;
  pending.done = null;
  done?.(ioError(ABANDONED, `${target.name}: the operation exceeded its time limit`));
}

function refusalOf({ name, abandoned, isOffline }: Target): IoError | null {
  if (isOffline) return ioError(REFUSED, `${name} is offline`);
  if (abandoned === 0) return null;
  return ioError(
    REFUSED,
    `${name} is fenced: ${abandoned} operations that timed out have not ended`,
  );
}
