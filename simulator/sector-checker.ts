/**
 * Checks the handling of unreadable sectors:
 *
 * - a read fails only for a sector that it has failed to get from every leg in sync, or a lost one;
 * - a sector is lost only after the administrator has agreed, and every leg in sync has failed to read it;
 * - zeroes replace a sector only when no crash can forget that it is lost, and are never read.
 */
import { type ByteRange, overlaps } from '../src/core/byte-ranges.ts';
import type { LegIndex, RegionIndex } from '../src/core/units.ts';
import type { Effect, MirrorEvent } from '../src/engine/effect.ts';
import type { Engine } from '../src/engine/engine.ts';
import type { SectorRead } from '../src/engine/input.ts';
import type { LegMask } from '../src/engine/leg-mask.ts';
import { has, legsOf, maskOf, NO_LEGS, union, without } from '../src/engine/leg-mask.ts';
import type { Oracle } from './oracle.ts';
import type { RedundancyChecker } from './redundancy-checker.ts';
import type { SimulatedStorage } from './simulated-storage.ts';
import { LOST_CONTENT, type TransferOperation } from './transfer-operation.ts';
import { violate } from './violation.ts';

type ReadLeg = Extract<Effect, { kind: 'readLeg' }>;
/** For each sector the legs that could not read it. */
type Failures = Map<number, LegMask>;

export class SectorChecker {
  readonly #storage: SimulatedStorage;
  readonly #engine: Engine;
  readonly #oracle: Oracle;
  readonly #redundancy: RedundancyChecker;
  readonly #failuresOfReads = new Map<number, Failures>();
  readonly #failuresOfTransfers: Failures = new Map();
  /** The sectors that the administrator has given up. */
  readonly #accepted = new Set<number>();

  constructor(
    storage: SimulatedStorage,
    engine: Engine,
    oracle: Oracle,
    redundancy: RedundancyChecker,
  ) {
    this.#redundancy = redundancy;
    this.#storage = storage;
    this.#engine = engine;
    this.#oracle = oracle;
  }

  checkActivation(): void {
    const { legs, badBytes } = this.#engine.state;
    if (this.#storage.wasEverChanged) return;
    for (const [sector, content] of this.#storage.legs[legs.primary]?.contents.entries() ?? []) {
      const bytes = this.#storage.bytesOf(sector, 1);
      if (content !== LOST_CONTENT || overlaps(badBytes.lost, bytes)) continue;
      violate(`sector ${sector} has the zeroes of lost bytes, but can be read`);
    }
  }

  beforeEffect(effect: Effect): void {
    if (effect.kind === 'event') this.#checkEvent(effect.event);
    if (effect.kind === 'readLeg') this.#allowUnconfirmed(effect.leg, effect);
    if (effect.kind !== 'transferSectors') return;
    if (effect.source === null) this.#beforeZeroes(effect);
    else this.#allowUnconfirmed(effect.source, effect);
  }

  accept(ranges: readonly ByteRange[]): void {
    for (const sector of ranges.flatMap((range) => this.#storage.sectorsIn(range))) {
      this.#accepted.add(sector);
      // The record forgets them in the step in which they are lost.
      for (const leg of legsOf(this.#knownWrong(sector)))
        add(this.#failuresOfTransfers, sector, leg);
    }
  }

  /** The read has failed because of bad sectors. */
  readFailed(effect: ReadLeg): void {
    const failures = this.#failuresOfReads.get(effect.request) ?? new Map();
    this.#failuresOfReads.set(effect.request, failures);
    for (const sector of this.#storage.sectorsIn(effect)) {
      if (this.#storage.legs[effect.leg]?.isBad(sector)) add(failures, sector, effect.leg);
    }
  }

  transferEnded({ effect: { source }, sectors }: TransferOperation, read: SectorRead): void {
    const { blockBytes, scenario } = this.#storage;
    const isOneBlock = sectors.length * scenario.sectorBytes <= blockBytes;
    if (source === null || read === 'ok' || read === 'failed' || !isOneBlock) return;
    for (const sector of sectors) add(this.#failuresOfTransfers, sector, source);
  }

  /** True if bad sectors or known damage explain a failure of this read of `range`. */
  excusesRead(request: number, range: ByteRange): boolean {
    if (overlaps(this.#engine.state.badBytes.lost, range)) return true;
    const failures = this.#failuresOfReads.get(request);
    return this.#storage.sectorsIn(range).some((sector) => {
      const failed = failures?.get(sector) ?? NO_LEGS;
      const isExplained = union(failed, this.#knownWrong(sector)) !== NO_LEGS;
      return isExplained && this.#otherLegs(sector, failed) === NO_LEGS;
    });
  }

  checkAnswer(request: number, values: readonly number[]): void {
    if (this.#storage.wasEverChanged) return;
    if (values.includes(LOST_CONTENT)) violate(`request ${request} has read lost bytes`);
  }

  #checkEvent(event: MirrorEvent): void {
    if (event.event !== 'bytesLost') return;
    for (const sector of event.ranges.flatMap((range) => this.#storage.sectorsIn(range))) {
      if (!this.#accepted.has(sector)) violate(`sector ${sector} is lost without an agreement`);
      const failed = this.#failuresOfTransfers.get(sector) ?? NO_LEGS;
      const [leg] = legsOf(this.#otherLegs(sector, failed));
      if (leg !== undefined) violate(`sector ${sector} is lost, but leg ${leg} can read it`);
    }
  }

  #beforeZeroes(range: ByteRange): void {
    for (const sector of this.#storage.sectorsIn(range)) {
      const bytes = this.#storage.bytesOf(sector, 1);
      if (this.#storage.records.some(({ stateFile }) => !overlaps(stateFile?.lost ?? [], bytes))) {
        violate(`sector ${sector} gets zeroes, but the state file does not say that it is lost`);
      }
      this.#storage.allowDifference(sector);
      this.#oracle.corrupt(sector, LOST_CONTENT);
    }
  }

  /**
   * An unconfirmed leg may have another of the writes that a crash has interrupted. That excuses no vote
   * against a primary that works.
   */
  #allowUnconfirmed(leg: LegIndex, range: ByteRange): void {
    const { sums, legs } = this.#engine.state;
    if (sums === null && this.#redundancy.isSound(legs.primary)) return;
    for (const sector of this.#storage.sectorsIn(range)) {
      const region = this.#storage.regionOf(sector) as RegionIndex;
      if (has(this.#engine.state.trust.suppliers(region), leg)) this.#oracle.leaveUndecided(sector);
    }
  }

  /** The legs besides `legs` from which the sector could be taken. */
  #otherLegs(sector: number, legs: LegMask): LegMask {
    const { state } = this.#engine;
    const region = this.#storage.regionOf(sector) as RegionIndex;
    const sources = union(state.syncMap.usableLegs(region), state.trust.suppliers(region));
    return without(sources, union(legs, this.#knownWrong(sector)));
  }

  /** The legs that the record of damage names in the block of `sector`, if a fault has changed that. */
  #knownWrong(sector: number): LegMask {
    const { state } = this.#engine;
    const [block] = state.blocksOf([this.#storage.bytesOf(sector, 1)]) as [ByteRange];
    const wasDamaged = this.#storage
      .sectorsIn(block)
      .some((one) => this.#storage.wasCorrupted(one));
    return wasDamaged ? state.damage.wrongIn(block) : NO_LEGS;
  }
}

function add(failures: Failures, sector: number, leg: LegIndex): void {
  failures.set(sector, union(failures.get(sector) ?? NO_LEGS, maskOf(leg)));
}
