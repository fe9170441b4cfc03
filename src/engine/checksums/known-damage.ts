/**
 * Records where legs have wrong data although they are in sync: blocks that fail their checksum or
 * were outvoted, and are not repaired. Reads and recovery avoid them. Also counts what was found.
 */
import type { ByteRange, ByteRanges } from '../../byte-ranges.ts';
import {
  bytesIn,
  commonBytes,
  joinRanges,
  NO_BYTES,
  overlaps,
  withoutBytes,
} from '../../byte-ranges.ts';
import type { Damage } from '../../state/schema/check-report.ts';
import type { LegIndex, RegionIndex } from '../../units.ts';
import type { LegMask } from '../leg-mask.ts';
import { legsOf, maskOf, maskOfLegs, NO_LEGS, union } from '../leg-mask.ts';

/** For each leg. Further damage is found again when it is read. */
const RANGES_MAX = 4096;
const HEALED_REGIONS_MAX = 4096;
/**
 * More damaged blocks on one leg may be a deliberate change that no label or stamp has shown, so
 * they are healed only on request.
 */
export const HEALED_BLOCKS_MAX = 2048;

interface LegDamage {
  ranges: ByteRanges;
  /** Blocks that have failed their checksum since the activation. */
  errors: number;
  /** Those of them since a complete check has left no damage. */
  recent: number;
  /** Those of them before the administrator named the leg as the right one. */
  accepted: number;
}

export class KnownDamage {
  /** False while only the primary may be read. */
  isAvoided = true;
  /** Blocks that were rewritten, counted for each leg. */
  healedBlocks = 0;
  /** Blocks whose sum was given up, because legs agreed against it. */
  outdatedBlocks = 0;
  readonly #legs: LegDamage[];
  readonly #blockBytes: number;
  /** The latest ones. */
  #healedRegions = new Set<RegionIndex>();
  #isEmpty = true;

  constructor(legCount: number, blockBytes: number) {
    this.#legs = Array.from({ length: legCount }, () => ({
      ranges: NO_BYTES,
      errors: 0,
      recent: 0,
      accepted: 0,
    }));
    this.#blockBytes = blockBytes;
  }

  /** Leg i was leg `known[i]` in the previous table; null if it is new. */
  continueFrom(before: KnownDamage, known: readonly (LegIndex | null)[], sizeBytes: number): void {
    for (const [leg, old] of known.entries()) {
      if (old === null) continue;
      const ranges = commonBytes(before.rangesOf(old), [{ offset: 0, length: sizeBytes }]);
      this.#legs[leg] = { ...before.#of(old), ranges };
    }
    this.healedBlocks = before.healedBlocks;
    this.outdatedBlocks = before.outdatedBlocks;
    this.#healedRegions = before.#healedRegions;
    this.#update();
  }

  get isEmpty(): boolean {
    return this.#isEmpty;
  }

  get isHealingStopped(): boolean {
    return this.#legs.some(({ recent }) => recent > HEALED_BLOCKS_MAX);
  }

  get healedRegions(): ReadonlySet<RegionIndex> {
    return this.#healedRegions;
  }

  rangesOf(leg: LegIndex): ByteRanges {
    return this.#of(leg).ranges;
  }

  errorsOf(leg: LegIndex): number {
    return this.#of(leg).errors;
  }

  /** The errors that speak against the leg. */
  unacceptedErrorsOf(leg: LegIndex): number {
    return this.#of(leg).errors - this.#of(leg).accepted;
  }

  acceptErrors(leg: LegIndex): void {
    this.#of(leg).accepted = this.#of(leg).errors;
  }

  /** The legs that have damage in `range`. */
  legsIn(range: ByteRange): LegMask {
    if (this.#isEmpty) return NO_LEGS;
    return this.#legs.reduce<LegMask>(
      (legs, { ranges }, leg) =>
        overlaps(ranges, range) ? union(legs, maskOf(leg as LegIndex)) : legs,
      NO_LEGS,
    );
  }

  /** Counts the blocks that are not recorded yet. Returns true if there are any. */
  countErrors(range: ByteRange, legs: LegMask): boolean {
    const counts = legsOf(legs).map((leg) => {
      const damage = this.#of(leg);
      const blocks = Math.ceil(bytesIn(withoutBytes([range], damage.ranges)) / this.#blockBytes);
      damage.errors += blocks;
      damage.recent += blocks;
      return blocks;
    });
    return counts.some((blocks) => blocks > 0);
  }

  add(range: ByteRange, legs: LegMask): void {
    for (const damage of legsOf(legs).map((leg) => this.#of(leg))) {
      damage.ranges = joinRanges([...damage.ranges, range]).slice(0, RANGES_MAX);
    }
    this.#update();
  }

  /** What an earlier check has left. It counts towards the limit, because it is not counted again. */
  remember(found: readonly Damage[]): void {
    for (const { offset, length, legs } of found) {
      this.add({ offset, length }, maskOfLegs(legs as readonly LegIndex[]));
    }
    for (const [leg, damage] of this.#legs.entries()) {
      const failed = found.filter(({ basis, legs }) => basis !== 'vote' && legs.includes(leg));
      damage.recent = Math.max(damage.recent, Math.ceil(bytesIn(failed) / this.#blockBytes));
    }
  }

  resumeHealing(): void {
    for (const damage of this.#legs) damage.recent = 0;
  }

  stopHealing(): void {
    for (const damage of this.#legs) damage.recent = HEALED_BLOCKS_MAX + 1;
  }

  /** `range` is right on these legs. */
  remove(range: ByteRange, legs: LegMask): void {
    if (this.#isEmpty || range.length === 0) return;
    for (const damage of legsOf(legs).map((leg) => this.#of(leg))) {
      damage.ranges = withoutBytes(damage.ranges, [range]).slice(0, RANGES_MAX);
    }
    this.#update();
  }

  recordHealed(region: RegionIndex, range: ByteRange, legs: LegMask): void {
    this.healedBlocks += Math.ceil(range.length / this.#blockBytes) * legsOf(legs).length;
    this.#healedRegions.delete(region);
    this.#healedRegions.add(region);
    const [oldest = region] = this.#healedRegions;
    if (this.#healedRegions.size > HEALED_REGIONS_MAX) this.#healedRegions.delete(oldest);
  }

  /** A check of all regions has finished. Legs without damage may be healed again. */
  restartCounts(): void {
    for (const damage of this.#legs) if (damage.ranges.length === 0) damage.recent = 0;
  }

  #update(): void {
    this.#isEmpty = this.#legs.every(({ ranges }) => ranges.length === 0);
  }

  #of(leg: LegIndex): LegDamage {
    return this.#legs[leg] as LegDamage;
  }
}
