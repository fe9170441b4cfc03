/**
 * Uses the discards of a file system, which promise no zeroes, to learn where a leg may be late.
 *
 *   discards ─▶ joined ─▶ whole regions ─┬─▶ a leg that is behind there becomes unconfirmed
 *                                        └─▶ queued for a trim (trim-path.ts)
 *
 * An unconfirmed leg gets all writes and may take over, so recovery needs to copy only the regions with
 * data before there are two copies. The regions stay marked until it has made them equal, too.
 * DECISIONS.md has the reasons. foreign-bytes.ts hides what the leg had there before.
 */

import {
  type ByteRange,
  between,
  endOf,
  overlaps,
  unitsOf,
  wholeUnits,
} from '../../core/byte-ranges.ts';
import type { RegionIndex } from '../../core/units.ts';
import type { FreeInput } from '../input.ts';
import { has, intersection, type LegMask, NO_LEGS, union, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { StateWriter } from '../state-writer.ts';
import type { FlushPath } from '../write/flush-path.ts';
import type { TrimPath } from './trim-path.ts';

const LIST_EVERY_MS = 1000;

interface Parts {
  readonly trims: TrimPath;
  readonly flushes: FlushPath;
  readonly stateWriter: StateWriter;
}

export class FreeSpace {
  readonly #state: MirrorState;
  readonly #trims: TrimPath;
  readonly #flushes: FlushPath;
  readonly #stateWriter: StateWriter;
  #nextListAt = 0;
  /** The part of the mirror in which a leg may keep its old content for a while. */
  readonly #inner: ByteRange;
  /** The whole regions and the pages of checksums of a discard are multiples of this size. */
  readonly #unitBytes: number;
  /** The end of the last discard, from the start of its last unit on. The next one may complete that unit. */
  #tail: ByteRange | null = null;

  /** `marginBytes`: see `EngineTuning.freeMarginBytes`. */
  constructor(state: MirrorState, { trims, flushes, stateWriter }: Parts, marginBytes: number) {
    const { geometry, sums } = state;
    this.#state = state;
    this.#trims = trims;
    this.#flushes = flushes;
    this.#stateWriter = stateWriter;
    this.#inner = between(marginBytes, Math.max(marginBytes, geometry.sizeBytes - marginBytes));
    this.#unitBytes = Math.max(geometry.regionBytes, sums?.layout.pageBytes ?? 0);
  }

  free(input: FreeInput): void {
    const { log, geometry } = this.#state;
    // Other machines would not learn of it.
    if (log.traits.knowsMissedWrites) return;
    const tail = this.#tail;
    const start = tail !== null && endOf(tail) === input.offset ? tail.offset : input.offset;
    const freed = between(start, endOf(input));
    const tailStart = Math.max(start, endOf(freed) - (endOf(freed) % this.#unitBytes));
    this.#tail = between(tailStart, endOf(freed));
    if (this.#lateLegs !== NO_LEGS) {
      const whole = wholeUnits(freed, this.#unitBytes, geometry.sizeBytes);
      for (const unit of unitsOf(whole, this.#unitBytes)) this.#excuseLegs(unit);
    }
    if (input.trims) this.#trims.add(wholeUnits(freed, geometry.regionBytes, geometry.sizeBytes));
  }

  /** Runs in each step. While the last leg is away, another program may write to its free space. */
  followPrimary(): void {
    const { trust, syncMap, legs } = this.#state;
    if (trust.foreignBytes.exposedCount === 0 || has(syncMap.onlineLegs, legs.primary)) return;
    trust.foreignBytes.forgetExposed();
    this.#stateWriter.writeSoon();
  }

  /** Keeps the stored list of foreign bytes up to date. */
  tick(): void {
    const { trust, now, isReadOnly } = this.#state;
    if (now < this.#nextListAt || isReadOnly) return;
    this.#nextListAt = now + LIST_EVERY_MS;
    if (trust.foreignBytes.list.followStreams()) this.#stateWriter.writeSoon();
    const unlist = trust.foreignBytes.takeGone();
    if (unlist === null) return;
    this.#flushes.flush((outcome) => {
      unlist(outcome === 'ok');
      this.#stateWriter.writeSoon();
    });
  }

  /** The legs are flushed, and no client writes any more. */
  finish(): void {
    const { foreignBytes } = this.#state.trust;
    foreignBytes.list.restore();
    foreignBytes.takeGone()?.(true);
  }

  /** A later client must not complete the discard of an earlier one, whose bytes it may have read and kept. */
  noteFlush(): void {
    this.#tail = null;
  }

  /**
   * The bytes of a write are no longer free. That includes the zeroes which follow a discard where the
   * legs can punch holes. Such discards must not be joined: the late leg has not got the earlier zeroes.
   */
  noteWrite(write: ByteRange): void {
    if (this.#tail !== null && overlaps([this.#tail], write)) this.#tail = null;
    this.#trims.remove(write);
    this.#state.trust.foreignBytes.remove(write);
  }

  /** The legs that are behind somewhere. One that has failed must first prove by copies that it works. */
  get #lateLegs(): LegMask {
    const { syncMap, legs, filling } = this.#state;
    const doubtful = union(legs.trials.legs, filling.stalledLegs);
    const late = intersection(syncMap.legsBehind, syncMap.targetLegs);
    return legs.withoutErrors(without(late, doubtful));
  }

  #excuseLegs(unit: ByteRange): void {
    const state = this.#state;
    const { syncMap, trust, sums, eras } = state;
    const isInner = unit.offset >= this.#inner.offset && endOf(unit) <= endOf(this.#inner);
    const regions = isInner ? state.regionsOf(unit) : [];
    const lateLegs = this.#lateLegs;
    const lateIn = (region: RegionIndex): LegMask =>
      intersection(syncMap.behindLegs(region), lateLegs);
    if (regions.every((region) => lateIn(region) === NO_LEGS)) return;
    if (this.#hasDamage(unit) || !regions.every((region) => this.#isAtRest(region))) return;
    // Any leg may take over now, with other bytes than the primary has.
    sums?.forget(unit);
    eras?.noteWrite(unit);
    for (const region of regions) trust.excuse(region, lateIn(region));
  }

  #hasDamage(range: ByteRange): boolean {
    const { damage, badBytes } = this.#state;
    if (overlaps(badBytes.lost, range) || overlaps(badBytes.unreadable, range)) return true;
    const bad = union(damage.doubtedIn(range), damage.unreadableIn(range));
    return union(bad, damage.heldIn(range)) !== NO_LEGS;
  }

  /** Nothing is in flight or undecided there, and a crash would find the region marked. */
  #isAtRest(region: RegionIndex): boolean {
    const { regionHash, marks, trust } = this.#state;
    if (regionHash.delaysWrites(region) || regionHash.writesInFlightTo(region) > 0) return false;
    if (trust.mismatches.has(region) || trust.unsettled.has(region)) return false;
    return marks.hasSafeMark(region);
  }
}
