/**
 * Decides when the copies of the checksums on the legs are updated, for a daemon or a leg server: at the start,
 * when writes pause, every five minutes under load, and at a clean stop.
 *
 * Only a change of the checksums or of the legs causes an update, so an idle mirror wakes no disk.
 */
import { attempt } from '../../core/errors.ts';
import { DISK_FILLED } from '../../io/identity/label-storage.ts';
import type { Idleness } from '../../io/idleness.ts';
import { formatCause } from '../../io/syscalls/io-error.ts';
import { sleep, within } from '../../io/timers.ts';
import {
  type ChecksumCopy,
  noRoomForCopy,
  PENDING_COPY,
  STORED_COPY,
} from '../../schema/sums-copy.ts';
import { type CopyTarget, openCopy, ROOM_IN_USE } from './open-copy.ts';
import { type CopySource, fitsRoom, updateCopy } from './update-copy.ts';

const LOOK_EVERY_MS = 1_000;
const UPDATE_EVERY_MS = 300_000;
/** After an update, the copier rests so many times as long as that took. */
const REST_FACTOR = 100;
/** A longer pause of the writes ends the rest, well before a disk would spin down. */
const LONG_PAUSE_MS = 15_000;
/** Legs take turns, so that a power cut tears only one copy. A leg that takes longer continues beside the next. */
const TURN_MS = 10_000;
/** A stop waits so long. A copy that is not finished by then stays without a seal. */
const LAST_UPDATE_MS = 5_000;
const ABORT_MS = 1_000;

export interface Snapshot extends CopySource {
  /** The same as long as the positions of the journal continue. */
  readonly table: unknown;
  /** It has the checksums of all writes. */
  readonly isSettled: boolean;
}

export interface CopierHost {
  /** Changes with the checksums. Null: there are none. */
  findVersion(): Promise<string | null> | string | null;
  /** The legs that are present and in sync. */
  findTargets(): readonly CopyTarget[];
  /** Null: the checksums cannot be read at present. May throw a `MirrorError`. */
  takeSnapshot(): Snapshot | null;
  /** Calls `update`, which writes to the leg. */
  around?(update: () => Promise<void>): Promise<void>;
  /** For the first of several failures. */
  warn(leg: string, problem: string): void;
}

interface LegCopy {
  status: ChecksumCopy;
  /** What the copy has of which table; see `UpdateOptions`. */
  copied: { readonly table: unknown; readonly end: number } | null;
  update: Promise<void> | null;
}

export class SumCopier {
  readonly #host: CopierHost;
  readonly #legs = new Map<string, LegCopy>();
  #abort = new AbortController();
  #pauses = 0;
  #isStopped = false;
  /** The checksums and the legs as the last look found them, and since when. */
  #seen = { version: '', sinceMs: 0 };
  /** The same for the last update, with its start and its duration. */
  #updated = { version: '', atMs: Number.NEGATIVE_INFINITY, tookMs: 0 };

  constructor(host: CopierHost) {
    this.#host = host;
  }

  statusOf(leg: string): ChecksumCopy {
    return this.#legs.get(leg)?.status ?? PENDING_COPY;
  }

  /** Resolves after `stop`. */
  async run(idleness: Pick<Idleness, 'untilBusy'>): Promise<void> {
    while (!this.#isStopped) {
      if (await this.#look()) await idleness.untilBusy();
      await sleep(LOOK_EVERY_MS, { ref: false });
    }
  }

  /** The next look updates the copies, although the checksums may be the same. */
  renew(): void {
    for (const copy of this.#legs.values())
      if (copy.status.problem === ROOM_IN_USE) copy.status = PENDING_COPY;
    this.#updated = { version: '', atMs: Number.NEGATIVE_INFINITY, tookMs: 0 };
  }

  /** No write to a copy begins during `change`. One that hangs may still land (io/identity/label-steps.ts). */
  async without<Result>(change: () => Promise<Result>): Promise<Result> {
    this.#pauses += 1;
    try {
      await this.#interrupt();
      return await change();
    } finally {
      this.#pauses -= 1;
      this.renew();
    }
  }

  /** Updates the copies of `targets` a last time. For `seals`, see `UpdateOptions`. */
  async finish(targets: readonly CopyTarget[], seals: boolean): Promise<void> {
    this.#isStopped = true;
    await this.#interrupt();
    const snapshot = this.#takeSnapshot(targets);
    const updates = snapshot ? targets.map((one) => this.#update(one, snapshot, seals)) : [];
    await within(LAST_UPDATE_MS, () => Promise.all(updates));
    this.stop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#abort.abort();
  }

  async #interrupt(): Promise<void> {
    this.#abort.abort();
    this.#abort = new AbortController();
    const updates = [...this.#legs.values()].flatMap(({ update }) => update ?? []);
    if (updates.length > 0) await within(ABORT_MS, () => Promise.all(updates));
  }

  /** Resolves with true if nothing is left to do. */
  async #look(): Promise<boolean> {
    const sums = await this.#host.findVersion();
    if (sums === null || this.#isStopped) return true;
    if (this.#pauses > 0) return false;
    const [targets, now] = [this.#host.findTargets(), performance.now()];
    const version = [sums, ...targets.map(({ leg }) => leg)].join();
    if (version === this.#updated.version) return true;
    if (version !== this.#seen.version) this.#seen = { version, sinceMs: now };
    if (!this.#isDue(now) || targets.length === 0) return targets.length === 0;
    if (targets.some(({ leg }) => this.#legs.get(leg)?.update)) return false;
    await this.#updateAll(targets, version);
    return false;
  }

  #isDue(now: number): boolean {
    const [pausedMs, restedMs] = [now - this.#seen.sinceMs, now - this.#updated.atMs];
    if (restedMs >= UPDATE_EVERY_MS || pausedMs >= LONG_PAUSE_MS) return true;
    return pausedMs > 0 && restedMs >= REST_FACTOR * this.#updated.tookMs;
  }

  async #updateAll(targets: readonly CopyTarget[], version: string): Promise<void> {
    const [{ signal }, atMs] = [this.#abort, performance.now()];
    const snapshot = this.#takeSnapshot(targets);
    const updated = { version, atMs, tookMs: 0 };
    this.#updated = updated;
    for (const target of targets) {
      if (snapshot === null || signal.aborted) break;
      await within(TURN_MS, () => this.#update(target, snapshot, false), { ref: false });
    }
    updated.tookMs = performance.now() - atMs;
  }

  #takeSnapshot(targets: readonly CopyTarget[]): Snapshot | null {
    if (targets.length === 0) return null;
    const snapshot = attempt(() => this.#host.takeSnapshot());
    if (!snapshot.ok) for (const { leg } of targets) this.#fail(leg, snapshot.error.message);
    return snapshot.ok ? snapshot.value : null;
  }

  #copyOf(leg: string): LegCopy {
    const copy = this.#legs.get(leg) ?? { status: PENDING_COPY, copied: null, update: null };
    this.#legs.set(leg, copy);
    return copy;
  }

  async #update(target: CopyTarget, snapshot: Snapshot, seals: boolean): Promise<void> {
    const [copy, { signal }] = [this.#copyOf(target.leg), this.#abort];
    // To find other data in a room may take long, so that is not repeated.
    if (copy.update !== null || copy.status.problem === ROOM_IN_USE) return;
    const write = (): Promise<void> =>
      this.#write(target, snapshot, seals, signal).catch((cause) => {
        if (signal.aborted) return;
        if ((cause as NodeJS.ErrnoException).code === undefined) throw cause;
        this.#fail(target.leg, formatCause(cause));
      });
    copy.update = this.#host.around?.(write) ?? write();
    await copy.update;
    copy.update = null;
  }

  async #write(
    target: CopyTarget,
    snapshot: Snapshot,
    seals: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const copy = this.#copyOf(target.leg);
    const { table, content } = snapshot;
    const [{ copied }, { end }] = [copy, content.ring];
    // An update that ends early may leave a page unknown.
    copy.copied = null;
    const open = await openCopy(target, signal);
    if (typeof open === 'string') {
      copy.status = noRoomForCopy(open);
      return;
    }
    if (!fitsRoom(open, snapshot)) {
      copy.status = noRoomForCopy(DISK_FILLED);
      await open.close();
      return;
    }
    const copiedEnd = copied !== null && copied.table === table ? copied.end : 0;
    const options = { copiedEnd, seals: seals && snapshot.isSettled, signal };
    await updateCopy(open, snapshot, options).finally(() => open.close());
    [copy.status, copy.copied] = [STORED_COPY, { table, end }];
  }

  #fail(leg: string, problem: string): void {
    const copy = this.#copyOf(leg);
    if (copy.status.state !== 'failed') this.#host.warn(leg, problem);
    copy.status = { state: 'failed', problem };
  }
}
