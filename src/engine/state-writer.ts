/**
 * Writes the engine's part of the state file: the primary, the legs that have missed writes, whether
 * the log can be trusted, lost bytes, and the records of damage. Calls back operations that must wait
 * until it is durable.
 *
 * A write that failed on a leg is acknowledged only when the next activation would know about that
 * leg. So the file may name more damage than there is, never less. Improvements, such as a
 * recovered leg, are written without anything waiting for them. So are the records of damage: wrong
 * bytes and bad sectors immediately, because after a crash the status would call a leg safe that the
 * file does not name; the rest at the next tick. A record with very many ranges waits for that tick, too,
 * because each write passes over all of it.
 *
 * One write is in flight at a time; callbacks that arrive meanwhile wait for the next one.
 */
import { type ByteRanges, joinRanges } from '../core/byte-ranges.ts';
import { invariant } from '../core/invariant.ts';
import type { LegDamage } from '../schema/damage-record.ts';
import type { PersistentState } from './effect.ts';
import { type LegMask, NO_LEGS, without } from './leg-mask.ts';
import { RESUMED_EPOCH } from './log/marks.ts';
import type { MirrorState } from './mirror-state.ts';

/** `isDurable` is false if the state file could not be written. */
export type StateCallback = (isDurable: boolean) => void;

/**
 * Further damage of a leg with more recorded ranges waits for the next tick. The file already shows that
 * the leg is not safe, and each write has the whole list.
 */
const URGENT_RANGES_MAX = 64;

const countRanges = ({ wrong, suspect, unreadable }: LegDamage): number =>
  wrong.length + suspect.length + unreadable.length;

export class StateWriter {
  readonly #state: MirrorState;
  #logTrusted = true;
  /** The durable state; null after a failed write, because the file's content is unknown then. */
  #written: PersistentState | null;
  #recordedLost: ByteRanges;
  /** The write in flight. */
  #writing: PersistentState | null = null;
  /** Called when the write in flight ends. */
  #callbacks: StateCallback[] = [];
  /** Called when the next write ends. */
  #nextCallbacks: StateCallback[] = [];
  #isWriteWanted = false;
  /** The records of damage in the last write that has begun, whatever its result. */
  #triedDamage: PersistentState['damage'];

  /** The caller makes `current` durable before the first request. */
  constructor(state: MirrorState) {
    this.#state = state;
    const { current } = this;
    // A shared log records stale legs as debts of one session, and a new session has none yet. So no leg
    // counts as recorded, and the first request that a leg misses waits until its debt is stored.
    this.#written = state.log.traits.hasOtherWriters ? { ...current, missing: NO_LEGS } : current;
    this.#triedDamage = current.damage;
    this.#recordedLost = current.lost;
    state.trust.foreignBytes.list.noteStored(current.foreign, false);
  }

  get current(): PersistentState {
    const state = this.#state;
    return {
      primary: state.legs.primary,
      hasLostPrimary: state.members.hasLostPrimary,
      logTrusted: this.#logTrusted,
      lost: state.badBytes.lost,
      isJournalVoid: state.sums?.journal.isVoid || undefined,
      ...state.trust.stored,
    };
  }

  /** The legs that the state file names as stale. */
  get recordedMissing(): LegMask {
    return this.#written?.missing ?? NO_LEGS;
  }

  /** The bytes that the state file may list as lost, now or after the write in flight. */
  get recordedLost(): ByteRanges {
    return this.#recordedLost;
  }

  get isIdle(): boolean {
    return this.#writing === null && this.#nextCallbacks.length === 0;
  }

  /** True if the state file names all current damage. */
  get isUpToDate(): boolean {
    return this.#writing === null && this.#written !== null && covers(this.#written, this.current);
  }

  /**
   * The state has taken over from the previous engine. The caller writes `current`, but goes on if it
   * cannot, and the intact ranges in the file may then be too large.
   */
  continueAfterReload(): void {
    const { current } = this;
    const intact = current.missing === NO_LEGS ? current.intact : [];
    this.#written = { ...current, intact };
    this.#triedDamage = current.damage;
  }

  /** Sets whether the next activation may trust the log. */
  setLogTrusted(trusted: boolean): void {
    this.#logTrusted = trusted;
  }

  /** Calls back as soon as the state file names all current damage, possibly immediately. */
  whenWritten(callback: StateCallback): void {
    if (this.isUpToDate) callback(true);
    else this.#nextCallbacks.push(callback);
  }

  /** Calls back when the present records of damage are durable, too. */
  whenDamageWritten(callback: StateCallback): void {
    this.#nextCallbacks.push(callback);
  }

  /** Requests a write after an improvement; without one, nothing is written. */
  writeSoon(): void {
    this.#isWriteWanted = true;
  }

  /** Starts a write if the file lacks some of the current damage. It does not repeat one that has failed. */
  catchUp(): void {
    if (this.#written === null || this.isUpToDate) return;
    this.writeSoon();
    this.startWrite();
  }

  tick(): void {
    if (this.#hasNews) this.writeSoon();
  }

  /** Runs at the end of each step: starts a write if one is needed and none is in flight. */
  startWrite(): void {
    if (this.#writing !== null) return;
    const hasImproved =
      (this.#isWriteWanted || this.#hasUrgentNews) && !isEqual(this.current, this.#written);
    this.#isWriteWanted = false;
    if (this.#nextCallbacks.length === 0 && !hasImproved) return;
    this.#writing = this.current;
    this.#triedDamage = this.#writing.damage;
    this.#recordedLost = joinRanges([...this.#recordedLost, ...this.#writing.lost]);
    this.#state.trust.foreignBytes.list.noteStored(this.#writing.foreign, false);
    this.#callbacks = this.#nextCallbacks;
    this.#nextCallbacks = [];
    const state = this.#writing;
    this.#afterSums(state, () => this.#state.emit({ kind: 'writeState', state }));
  }

  /**
   * A leg that differs in free space stays stale in the file until the sums that the discards have ended are
   * gone. After a crash it would fail them, and the other leg would seem to be right.
   */
  #afterSums(next: PersistentState, write: () => void): void {
    const journal = this.#state.sums?.journal;
    const mayClearLeg =
      this.#written === null || without(this.#written.missing, next.missing) !== NO_LEGS;
    if (journal === undefined || next.differsInFreeSpace !== true || !mayClearLeg) write();
    else journal.whenDurableOrFailed(write);
  }

  /**
   * True if the records of damage have changed. They wait until the resumed log is written, because
   * the state file would otherwise vouch for the previous log.
   */
  get #hasNews(): boolean {
    const { damage, log } = this.#state;
    return damage.records !== this.#triedDamage && log.durableEpoch >= RESUMED_EPOCH;
  }

  get #hasUrgentNews(): boolean {
    const isNew = ({ wrong, suspect, unreadable }: LegDamage, leg: number): boolean => {
      const tried = this.#triedDamage[leg];
      if (tried !== undefined && countRanges(tried) > URGENT_RANGES_MAX) return false;
      return wrong !== tried?.wrong || suspect !== tried.suspect || unreadable !== tried.unreadable;
    };
    return this.#hasNews && this.#state.damage.records.some(isNew);
  }

  writeEnded(isDurable: boolean): void {
    invariant(this.#writing !== null, 'no write of the state file is in flight');
    if (isDurable) this.#recordedLost = this.#writing.lost;
    this.#state.trust.foreignBytes.list.noteStored(this.#writing.foreign, isDurable);
    this.#written = isDurable ? this.#writing : null;
    this.#writing = null;
    const callbacks = this.#callbacks;
    this.#callbacks = [];
    // If there is more damage since the write began, the callbacks wait for the next write.
    if (isDurable && !this.isUpToDate) this.#nextCallbacks = callbacks.concat(this.#nextCallbacks);
    else for (const callback of callbacks) callback(isDurable);
  }
}

/** True if `written` names at least the damage of `current`. */
function covers(written: PersistentState, current: PersistentState): boolean {
  return (
    written.primary === current.primary &&
    (current.missing & ~written.missing) === 0 &&
    (!current.hasLostPrimary || written.hasLostPrimary) &&
    (current.logTrusted || !written.logTrusted) &&
    written.lost === current.lost &&
    written.intact === current.intact &&
    (!current.isJournalVoid || written.isJournalVoid === true) &&
    current.damage.every(({ disputed }, leg) => !disputed || written.damage[leg]?.disputed)
  );
}

function isEqual(one: PersistentState, other: PersistentState | null): boolean {
  return (
    one.primary === other?.primary &&
    one.missing === other.missing &&
    one.hasLostPrimary === other.hasLostPrimary &&
    one.logTrusted === other.logTrusted &&
    one.lost === other.lost &&
    one.damage === other.damage &&
    one.intact === other.intact &&
    one.hints === other.hints &&
    one.foreign === other.foreign &&
    one.isIncomplete === other.isIncomplete &&
    one.isJournalVoid === other.isJournalVoid &&
    one.differsInFreeSpace === other.differsInFreeSpace
  );
}
