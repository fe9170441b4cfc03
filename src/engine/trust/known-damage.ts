/**
 * The records of damage of all legs (schema/damage-record.ts) while the mirror is active. Reads,
 * checks and recovery add to them, and avoid what they name. Also counts what was found and healed.
 */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import {
  bytesIn,
  commonBytes,
  NO_BYTES,
  overlaps,
  withBytes,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import {
  GRADES,
  type Grade,
  gradedBytes,
  type LegDamage,
  NO_DAMAGE,
  namesBytes,
  stopsHealing,
  withNote,
  withoutDamage,
  withoutNote,
  withoutUnreadable,
  withSuspect,
  withUnreadable,
  withWrong,
} from '../../schema/damage-record.ts';
import {
  allLegs,
  has,
  type LegMask,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
} from '../leg-mask.ts';

const HEALED_REGIONS_MAX = 4096;

interface ErrorCounts {
  /** Blocks that have failed their checksum since the activation. */
  errors: number;
  /** Those that have got their right data back. */
  healed: number;
  /** The value of `errors` when a repair from this leg last finished. */
  accepted: number;
  /** The wrong bytes that the leg's server has rejected. Only the record keeps reads from the other ones. */
  rejected: ByteRanges;
}

/** `KnownDamage` without `change`. Only `Trust` may replace records, because they also contain the holds. */
export type DamageView = Omit<KnownDamage, 'change'>;

export class KnownDamage {
  /** Blocks that were rewritten, counted for each leg. */
  healedBlocks = 0;
  #records: readonly LegDamage[] = [];
  #counts: readonly ErrorCounts[] = [];
  readonly #blockBytes: number;
  /** The regions in which blocks were healed most recently, the oldest first. */
  #healedRegions = new Set<RegionIndex>();
  #isEmpty = true;
  #heldLegs = NO_LEGS;
  #crashWitnesses = NO_LEGS;
  #graded: Record<Grade, ByteRanges> = { unverified: NO_BYTES, interrupted: NO_BYTES };

  /** `records`: one for each of `legs`; empty if nothing is known. */
  constructor(legs: LegMask, records: readonly LegDamage[], blockBytes: number) {
    this.#set(legsOf(legs).map((leg) => records[leg] ?? NO_DAMAGE));
    // A new leg gets the grades, too.
    for (const grade of GRADES) this.addGrade(grade, this.graded(grade));
    this.resetErrors();
    this.#blockBytes = blockBytes;
  }

  /** Leg i was leg `known[i]` in the previous table; null if it is new. */
  continueCounts(view: DamageView, known: readonly (LegIndex | null)[]): void {
    const before = view as KnownDamage;
    this.#counts = known.map((old, leg) => ({
      ...(old === null ? this.#countsOf(leg as LegIndex) : before.#countsOf(old)),
    }));
    this.healedBlocks = before.healedBlocks;
    this.#healedRegions = before.#healedRegions;
  }

  /** The record of each leg. A change replaces the list, so callers can compare it by identity. */
  get records(): readonly LegDamage[] {
    return this.#records;
  }

  /** True if no record names any byte. */
  get isEmpty(): boolean {
    return this.#isEmpty;
  }

  get isHealingStopped(): boolean {
    return this.#records.some(stopsHealing);
  }

  get healedRegions(): ReadonlySet<RegionIndex> {
    return this.#healedRegions;
  }

  of(leg: LegIndex): LegDamage {
    return this.#records[leg] as LegDamage;
  }

  errorsOf(leg: LegIndex): number {
    return this.#countsOf(leg).errors;
  }

  healedOf(leg: LegIndex): number {
    return this.#countsOf(leg).healed;
  }

  /** The errors since a repair from this leg last finished. Only these speak against the leg. */
  unacceptedErrorsOf(leg: LegIndex): number {
    return this.#countsOf(leg).errors - this.#countsOf(leg).accepted;
  }

  /** The administrator has seen the counts. */
  resetErrors(): void {
    this.#counts = this.#records.map(() => ({
      errors: 0,
      healed: 0,
      accepted: 0,
      rejected: NO_BYTES,
    }));
  }

  acceptErrors(leg: LegIndex): void {
    this.#countsOf(leg).accepted = this.#countsOf(leg).errors;
  }

  /** The legs that have wrong bytes in `range`. */
  wrongIn(range: ByteRange): LegMask {
    return this.#legsIn('wrong', range);
  }

  /** The legs that have wrong bytes in `range`, or may have. */
  doubtedIn(range: ByteRange): LegMask {
    return union(this.#legsIn('wrong', range), this.#legsIn('suspect', range));
  }

  unreadableIn(range: ByteRange): LegMask {
    return this.#legsIn('unreadable', range);
  }

  get heldLegs(): LegMask {
    return this.#heldLegs;
  }

  heldIn(range: ByteRange): LegMask {
    return this.#search('disputed', range);
  }

  get crashWitnesses(): LegMask {
    return this.#crashWitnesses;
  }

  graded(grade: Grade): ByteRanges {
    return this.#graded[grade];
  }

  addGrade(grade: Grade, ranges: ByteRanges): void {
    this.change(allLegs(this.#records.length), (damage) => withNote(damage, grade, ranges));
  }

  /** Without `ranges`, the grade ends everywhere. */
  endGrade(grade: Grade, ranges?: ByteRanges): void {
    this.change(allLegs(this.#records.length), (damage) => withoutNote(damage, grade, ranges));
  }

  /** Counts the blocks of `range` that are not yet recorded as wrong. Returns true if there are any. */
  countErrors(range: ByteRange, legs: LegMask): boolean {
    const before = this.#records;
    this.change(legs, (damage, leg) => {
      const blocks = this.#countNewBlocks(range, damage);
      this.#countsOf(leg).errors += blocks;
      return blocks === 0 ? damage : { ...damage, failedBlocks: damage.failedBlocks + blocks };
    });
    return this.#records !== before;
  }

  /** Like `countErrors`, for a block that the server of the leg has rejected. */
  countRejected(range: ByteRange, leg: LegIndex): void {
    const [counts, damage] = [this.#countsOf(leg), this.of(leg)];
    this.countErrors(range, maskOf(leg));
    counts.rejected = withBytes(commonBytes(counts.rejected, damage.wrong), [range]);
  }

  /** The wrong bytes of `range` that the servers of all these legs have rejected since the activation. */
  rejectedByAll(range: ByteRanges, legs: LegMask): ByteRanges {
    return legsOf(legs)
      .flatMap((leg) => [this.of(leg).wrong, this.#countsOf(leg).rejected])
      .reduce((common, ranges) => commonBytes(common, ranges), range);
  }

  #countNewBlocks(range: ByteRange, { wrong }: LegDamage): number {
    return Math.ceil(bytesIn(withoutBytes([range], wrong)) / this.#blockBytes);
  }

  addWrong(ranges: ByteRanges, legs: LegMask): void {
    this.change(legs, (damage) => withWrong(damage, ranges));
  }

  /** These bytes were wrong, but may have been rewritten. */
  onlySuspect(ranges: ByteRanges, legs: LegMask): void {
    this.change(legs, (damage) => withSuspect(ranges.reduce(withoutDamage, damage), ranges));
  }

  addUnreadable({ offset, length }: ByteRange, legs: LegMask): void {
    this.change(legs, (damage) => withUnreadable(damage, [{ offset, length }]));
  }

  /** These legs have read `range`. */
  removeUnreadable(range: ByteRange, legs: LegMask): void {
    if (!this.#isEmpty) this.change(legs, (damage) => withoutUnreadable(damage, range));
  }

  /** `range` is right on these legs. */
  remove(range: ByteRange, legs: LegMask): void {
    if (this.#isEmpty || range.length === 0) return;
    this.change(legs, (damage) => withoutDamage(damage, range));
    for (const counts of legsOf(legs).map((leg) => this.#countsOf(leg)))
      counts.rejected = withoutBytes(counts.rejected, [range]);
  }

  recordHealed(region: RegionIndex, range: ByteRange, legs: readonly number[]): void {
    invariant(legs.length > 0, 'a healed block was rewritten on some leg');
    const blocks = Math.ceil(range.length / this.#blockBytes);
    this.healedBlocks += blocks * legs.length;
    for (const leg of legs) this.#countsOf(leg as LegIndex).healed += blocks;
    this.#healedRegions.delete(region);
    this.#healedRegions.add(region);
    const [oldest = region] = this.#healedRegions;
    if (this.#healedRegions.size > HEALED_REGIONS_MAX) this.#healedRegions.delete(oldest);
  }

  /** Without checksums, a repair shows how much of a leg is corrupt: these legs are overwritten in `range`. */
  countOverwritten(range: ByteRange, legs: LegMask): void {
    const blocks = Math.ceil(range.length / this.#blockBytes);
    this.change(legs, (damage) => ({ ...damage, failedBlocks: damage.failedBlocks + blocks }));
  }

  /** A check has read all regions of `legs`. Those without wrong data count as copies, and are healed again. */
  restartCounts(legs: LegMask): void {
    this.change(legs, (damage) => {
      const isLeft = damage.wrong.length + damage.suspect.length > 0;
      const isCounted = damage.failedBlocks > 0 || damage.isRescued;
      return isLeft || !isCounted ? damage : { ...damage, failedBlocks: 0, isRescued: undefined };
    });
  }

  #legsIn(list: 'wrong' | 'suspect' | 'unreadable', range: ByteRange): LegMask {
    return this.#isEmpty ? NO_LEGS : this.#search(list, range);
  }

  #search(list: 'wrong' | 'suspect' | 'unreadable' | 'disputed', range: ByteRange): LegMask {
    return this.#records.reduce<LegMask>(
      (legs, damage, leg) =>
        overlaps(damage[list] ?? NO_BYTES, range) ? union(legs, maskOf(leg as LegIndex)) : legs,
      NO_LEGS,
    );
  }

  change(legs: LegMask, change: (damage: LegDamage, leg: LegIndex) => LegDamage): void {
    const next = this.#records.map((damage, leg) =>
      has(legs, leg as LegIndex) ? change(damage, leg as LegIndex) : damage,
    );
    if (next.some((damage, leg) => damage !== this.#records[leg])) this.#set(next);
  }

  #set(records: readonly LegDamage[]): void {
    this.#records = records;
    this.#isEmpty = !records.some(namesBytes);
    const legsWith = (key: keyof LegDamage): LegMask =>
      maskOfLegs(records.flatMap((one, leg) => (one[key] ? [leg as LegIndex] : [])));
    this.#heldLegs = legsWith('disputed');
    this.#graded = {
      unverified: gradedBytes(records, 'unverified'),
      interrupted: gradedBytes(records, 'interrupted'),
    };
    this.#crashWitnesses = legsWith('isCrashWitness');
  }

  #countsOf(leg: LegIndex): ErrorCounts {
    return this.#counts[leg] as ErrorCounts;
  }
}
