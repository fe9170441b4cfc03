/**
 * The connections to the remote legs of a mirror, which outlive its tables. Tells the engine when a
 * leg may have lost writes, and when it cannot be reached for longer than the time limit:
 *
 *   attached ─▶ detached: requests wait ──time limit──▶ fenced: the other legs continue ─▶ attached
 *                                          └─ the leg is needed ─▶ stalled: requests go on waiting
 *
 * Requests that wait have the same time limit (timed-backend.ts); this one is for a mirror that is
 * not used meanwhile. A leg whose server is silent (silence-rules.ts) is fenced sooner, if another
 * leg could have served the clients during all that time. Sooner still if the server says that its
 * disk is unusable, or that it shuts down.
 */

import {
  OUTAGE_MS_MAX,
  SERVER_ASK_EVERY_MS,
  SERVER_SILENCE_MS_MAX,
  SERVER_TICK_MS_MAX,
} from '../../core/time-limits.ts';
import type { LegIndex } from '../../core/units.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import type { TimedBackend } from '../../io/timed-backend.ts';
import {
  type Admitted,
  LegConnections,
  type RemoteIo,
  type RemoteLegStatus,
} from './leg-connections.ts';

interface Entry {
  readonly leg: LegConnections;
  /** Its index in the current table; null: it was removed. */
  index: LegIndex | null;
  detachedSince: number | null;
  /** How long it has been silent while another leg was complete and answered. */
  dispensableMs: number;
  /** The same for an outage that its server has named. */
  outageMs: number;
  /** When it was last found to be needed beyond the time limit; null: not in this interruption. */
  neededAt: number | null;
  unfence: (() => void) | null;
}

/** Shorter interruptions are counted, but not reported. */
const REPORTED_MS_MIN = 1_000;

export interface SilencePolicy {
  /** The legs that are online and have all data. */
  readonly completeLegs: readonly LegIndex[];
  /** Requests wait for the whole time limit, so silence only fences a leg that has none. */
  readonly isPatient: boolean;
}

interface RemoteLegsHost {
  /** Called before requests are repeated: the leg has lost writes, or may have (see `ReconnectRules`). */
  cacheLost(leg: LegIndex, isCertain: boolean): void;
  /** Not called for a leg that was offline. */
  reconnected(leg: LegIndex, afterMs: number, connection: RemoteLegStatus): void;
}

export class RemoteLegs {
  readonly #timed: TimedBackend;
  readonly #io: RemoteIo;
  readonly #host: RemoteLegsHost;
  /** By the descriptor of their device. */
  readonly #entries = new Map<number, Entry>();

  #lastAttachment = 0;
  #watchedAt = 0;

  constructor(timed: TimedBackend, io: RemoteIo, host: RemoteLegsHost) {
    this.#timed = timed;
    this.#io = io;
    this.#host = host;
  }

  /** Connects the remote legs among `devices`, the legs of the next table. Null: a local leg. */
  use(devices: readonly OpenDevice[]): (LegConnections | null)[] {
    for (const entry of this.#entries.values()) entry.index = null;
    const legs = devices.map((device, index) => {
      if (device.kind !== 'remote') return null;
      const entry = this.#entries.get(device.fd) ?? this.#open(device);
      entry.index = index as LegIndex;
      return entry.leg;
    });
    this.#closeLostLegs();
    return legs;
  }

  /**
   * Closes removed legs that are not attached. Their operations would never end, and they would
   * compete with a new connection to the leg.
   */
  #closeLostLegs(): void {
    for (const entry of this.#entries.values()) {
      const { index, leg, unfence } = entry;
      if (index !== null || leg.isAttached) continue;
      entry.unfence = null;
      // The leg may continue under another address.
      void leg.close().then(unfence);
    }
  }

  /** `elapsed`: milliseconds of any monotonic clock. */
  tick(elapsed: number): void {
    this.#closeLostLegs();
    for (const entry of this.#entries.values()) {
      const { index, leg } = entry;
      if (!leg.isAttached) this.#continueInterruption(entry, elapsed);
      else if (!leg.silence.isSilent || index === null) this.#endInterruption(entry, elapsed);
      else if (leg.silence.silentMs >= this.#timed.limitMs) this.#noteNeed(entry, elapsed);
    }
  }

  #continueInterruption(entry: Entry, elapsed: number): void {
    entry.detachedSince ??= elapsed;
    // Waiting would not help.
    const isChanged = entry.leg.refusal === 'changed';
    const { limitMs } = this.#timed;
    const isLate = elapsed - entry.detachedSince >= limitMs;
    if (isLate) this.#noteNeed(entry, elapsed);
    // Legs that went away together do not return in the same instant. So, like its operations, the leg
    // gets half a limit after it is no longer needed.
    const isSpared = entry.neededAt !== null && elapsed - entry.neededAt < limitMs / 2;
    if (isChanged || (isLate && !isSpared)) this.#fence(entry);
  }

  #noteNeed(entry: Entry, elapsed: number): void {
    if (entry.index !== null && this.#timed.isNeeded(entry.index)) entry.neededAt = elapsed;
  }

  #fence(entry: Entry): void {
    if (entry.index !== null) entry.unfence ??= this.#timed.fence(entry.index);
  }

  /** True if the leg has been unreachable for longer than the time limit, but was needed. */
  isStalled(leg: LegIndex): boolean {
    const entry = this.#entryOf(leg);
    return entry !== undefined && entry.neededAt !== null && entry.unfence === null;
  }

  /** False if the leg is not attached, or its server has not answered a question by the next tick. */
  isPrompt(leg: LegIndex): boolean {
    const connections = this.#entryOf(leg)?.leg;
    if (connections === undefined) return true;
    const askedMs = SERVER_ASK_EVERY_MS + SERVER_TICK_MS_MAX;
    return connections.isAttached && connections.silence.silentMs < askedMs;
  }

  /** True if the server answers, but no longer has the data of the leg. */
  isLost(leg: LegIndex): boolean {
    const refusal = this.#entryOf(leg)?.leg.refusal;
    return refusal === 'changed' || refusal === 'shortened';
  }

  /** For how long the leg has been unreachable, if its server says that its disk is away; else null. */
  diskAwayMs(leg: LegIndex): number | null {
    const entry = this.#entryOf(leg);
    if (entry?.leg.status.outage !== 'away' || entry.detachedSince === null) return null;
    return this.#timed.elapsed - entry.detachedSince;
  }

  /** Fences the leg until its server answers again. */
  giveUp(leg: LegIndex): void {
    const entry = this.#entryOf(leg);
    if (entry !== undefined) this.#fence(entry);
  }

  /** Asks the servers whether they are there, and fences the legs of those that cannot serve. */
  watchSilence(elapsed: number, { completeLegs, isPatient }: SilencePolicy): void {
    const stepMs = Math.min(elapsed - this.#watchedAt, SERVER_TICK_MS_MAX);
    this.#watchedAt = elapsed;
    for (const { leg } of this.#entries.values()) leg.tick(stepMs);
    const limitMs = Math.max(SERVER_SILENCE_MS_MAX, isPatient ? this.#timed.limitMs : 0);
    const answering = completeLegs.filter((leg) => this.statusOf(leg)?.connected !== false);
    for (const entry of this.#entries.values()) {
      const { index, leg, dispensableMs } = entry;
      const isDispensable = answering.some((other) => other !== index);
      entry.dispensableMs = isDispensable
        ? Math.min(dispensableMs + stepMs, leg.silence.silentMs)
        : 0;
      this.#watchOutage(entry, stepMs, isDispensable, isPatient);
      if (index === null || entry.dispensableMs < limitMs) continue;
      if (!isPatient || leg.status.unanswered === 0) this.#fence(entry);
    }
  }

  #watchOutage(entry: Entry, stepMs: number, isDispensable: boolean, isPatient: boolean): void {
    const { outage, unanswered } = entry.leg.status;
    entry.outageMs = isDispensable && outage !== null ? entry.outageMs + stepMs : 0;
    // A server that is only restarted keeps its leg in the mirror, as long as that delays nobody.
    const awaitsRestart = outage === 'shutdown' && (isPatient || unanswered === 0);
    if (entry.outageMs >= OUTAGE_MS_MAX && !awaitsRestart) this.#fence(entry);
  }

  #endInterruption(entry: Entry, elapsed: number): void {
    const { index, detachedSince, unfence } = entry;
    entry.detachedSince = null;
    entry.neededAt = null;
    entry.unfence = null;
    const afterMs = elapsed - (detachedSince ?? elapsed);
    const isReported = afterMs >= REPORTED_MS_MIN && entry.leg.status.reconnects > 0;
    if (unfence !== null) unfence();
    else if (index !== null && isReported) this.#host.reconnected(index, afterMs, entry.leg.status);
  }

  /** The state of the connection to a leg; null: the leg is local. */
  statusOf(leg: LegIndex): RemoteLegStatus | null {
    return this.#entryOf(leg)?.leg.status ?? null;
  }

  /** See `LegConnections.data`; null also for a local leg. */
  dataOf(leg: LegIndex): string | null {
    return this.#entryOf(leg)?.leg.data ?? null;
  }

  /** See `LegConnections.unadmitted`; null also for a local leg. */
  unadmittedOf(leg: LegIndex): Admitted | null {
    return this.#entryOf(leg)?.leg.unadmitted ?? null;
  }

  /** See `LegConnections.admit`. */
  admit(fd: number, admitted: Admitted | null): void {
    this.#entries.get(fd)?.leg.admit(admitted);
  }

  /**
   * The leg is missing. A local one stays offline; requests need not wait for the time limit of a
   * remote one, which returns when it is attached.
   */
  setMissing(leg: LegIndex): void {
    const entry = this.#entryOf(leg);
    if (entry === undefined) {
      this.#timed.setOffline(leg);
      return;
    }
    entry.detachedSince = this.#timed.elapsed;
    entry.unfence ??= this.#timed.fence(leg);
  }

  /** Resolves when the operations in flight have failed. */
  async close(fd: number): Promise<void> {
    const leg = this.#entries.get(fd)?.leg;
    this.#lastAttachment = Math.max(this.#lastAttachment, leg?.attachment ?? 0);
    this.#entries.delete(fd);
    await leg?.close();
  }

  async closeAll(): Promise<void> {
    await Promise.all([...this.#entries.keys()].map((fd) => this.close(fd)));
  }

  #entryOf(leg: LegIndex): Entry | undefined {
    return [...this.#entries.values()].find(({ index }) => index === leg);
  }

  #open(device: OpenDevice): Entry {
    // The server knows this process from a leg that was removed and is added again.
    const attachments = [...this.#entries.values()].map((entry) => entry.leg.attachment);
    this.#lastAttachment = Math.max(this.#lastAttachment, ...attachments);
    const leg = new LegConnections(device, this.#lastAttachment + 1, this.#io, {
      cacheLost: (isCertain) => {
        if (entry.index !== null) this.#host.cacheLost(entry.index, isCertain);
      },
    });
    const entry: Entry = {
      leg,
      index: null,
      detachedSince: null,
      dispensableMs: 0,
      outageMs: 0,
      neededAt: null,
      unfence: null,
    };
    this.#entries.set(device.fd, entry);
    return entry;
  }
}
