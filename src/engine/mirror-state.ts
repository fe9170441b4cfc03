/**
 * The state that all parts of the engine share: regions, legs, the log, and this step's effects.
 *
 * Invariant: the primary is in sync in every region. Before regions go out of sync on the primary,
 * another leg becomes the primary. If there is no failover target, the other legs go out of sync
 * instead.
 *
 * An offline leg receives no operations, not even a flush. So the regions that it has not flushed
 * go out of sync on it, and so does every region that is written while it is offline; recovery
 * copies exactly those when it is online again. A primary without a failover target stays in sync
 * while it is offline: nothing is written or cleared until it is back or another leg can replace
 * it.
 *
 * The parts do not call each other in cycles. Work that one causes for another is queued here
 * (`releasedWrites`, `drainedRegions`); the engine processes it before the step ends.
 */

import type { ByteRange, ByteRanges } from '../core/byte-ranges.ts';
import { commonBytes, endOf, joinRanges, NO_BYTES, unitsOf } from '../core/byte-ranges.ts';
import type { RegionGeometry } from '../core/region-geometry.ts';
import { UNKNOWN_SUM } from '../core/sums.ts';
import { BLOCK_BYTES_MAX, byteOffset, type LegIndex, type RegionIndex } from '../core/units.ts';
import {
  type LegDamage,
  NO_DAMAGE,
  withDisputed,
  withoutDisputed,
  withUnheard,
} from '../schema/damage-record.ts';
import type { LogFailurePolicy, ReadPolicy } from '../schema/definition.ts';
import type { EraTable } from './backup/era-table.ts';
import { HintedRegions } from './checksums/hinted-regions.ts';
import { KnownDamage } from './checksums/known-damage.ts';
import type { SumTable } from './checksums/sum-table.ts';
import type { Effect } from './effect.ts';
import {
  has,
  hasSeveral,
  intersection,
  type LegMask,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from './leg-mask.ts';
import { type LegFault, LegSet } from './leg-set.ts';
import type { DirtyLog, LogEpoch, RegionNews } from './log/dirty-log.ts';
import { type KeepPolicy, KeptExtents } from './log/kept-extents.ts';
import { ClientLoad } from './recovery/client-load.ts';
import { RegionHash } from './region/region-hash.ts';
import { REGION_STATES } from './region/region-transitions.ts';
import { DesyncHistory, DifferingRegions, type SyncMap } from './region/sync-map.ts';
import { BadBytes } from './repair/bad-bytes.ts';
import { ReserveLegs } from './repair/reserve-legs.ts';
import type { WritePiece } from './write/write-request.ts';

export interface EngineOptions {
  readonly geometry: RegionGeometry;
  readonly log: DirtyLog;
  /** Which legs are in sync in each region, as the log and the state file say at activation. */
  readonly syncMap: SyncMap;
  readonly primary: LegIndex;
  /** One byte for each region, zeroed. The engine stores the index in `REGION_STATES` there. */
  readonly states: Uint8Array;
  /** One byte for each region, 1 for a known mismatch. The engine updates it. */
  readonly differing: Uint8Array;
  readonly readPolicy: ReadPolicy;
  /** Legs on other machines, from which reads take longer. */
  readonly remoteLegs?: LegMask;
  /** Legs that are being replaced. */
  readonly leavingLegs?: LegMask;
  readonly reserves?: ReserveLegs;
  /** The bytes that were given up because no leg could read them (bad-bytes.ts). */
  readonly lost?: ByteRanges;
  /** The record of damage of each leg. */
  readonly damage?: readonly LegDamage[] | undefined;
  /** Absent or null: the mirror has no checksums. */
  readonly sums?: SumTable | null | undefined;
  /** Absent or null: the mirror has no backups. */
  readonly eras?: EraTable | null | undefined;
  readonly hints?: HintedRegions;
  /** Nothing is written to the legs, so nothing is healed. */
  readonly isReadOnly?: boolean | undefined;
  /** The unit in which legs fail to be read, and that has a checksum. */
  readonly sectorBytes?: number;
  /** False: the primary never moves, and errors cause no event. */
  readonly handleErrors: boolean;
  readonly onLogFailure: LogFailurePolicy;
  /** True: a write that failed on a leg is blocked until the administrator accepts the failure. */
  readonly holdOnFailure: boolean;
  /** The number of regions that may be quiescing or recovering at the same time. */
  readonly recoveriesMax: number;
  /** The number of regions that one step may pass (shared-holes.ts). Absent: none. */
  readonly holeRegionsMax?: number | undefined;
  /** For simulations (kept-extents.ts). Absent: the usual policy, and nothing is kept before `keepMarked`. */
  readonly keeps?: (KeepPolicy & { readonly limitBytes: number }) | undefined;
}

/**
 * The epoch with which the resumed log is durable. Until then the log on disk may call a region
 * clean that is dirty in memory, if the previous process died while it wrote the log.
 */
export const RESUMED_EPOCH = 0;

const NOSYNC = REGION_STATES.indexOf('nosync');

export class MirrorState {
  readonly geometry: RegionGeometry;
  readonly syncMap: SyncMap;
  readonly log: DirtyLog;
  readonly kept: KeptExtents;
  readonly legs: LegSet;
  /** Remote legs first, so that their servers work while the local legs are written. */
  readonly legsInWriteOrder: readonly LegIndex[];
  readonly regionHash: RegionHash<WritePiece>;
  readonly differing: DifferingRegions;
  readonly desyncHistory = new DesyncHistory();
  readonly clientLoad = new ClientLoad();
  readonly badBytes: BadBytes;
  readonly reserves: ReserveLegs;
  readonly sectorBytes: number;
  readonly sums: SumTable | null;
  readonly eras: EraTable | null;
  readonly damage: KnownDamage;
  readonly isReadOnly: boolean;
  readonly hints: HintedRegions;
  readonly #leavingLegs: LegMask;
  readonly handleErrors: boolean;
  /** Legs on which a write or copy of the region failed since it was last cleared. */
  readonly #failedWrites = new Map<RegionIndex, LegMask>();
  /** False once the state file says that the next activation must not trust the log. */
  isLogTrusted = true;
  /** Legs that failed or went offline, and whose failure the administrator has not accepted. */
  undecidedLegs = NO_LEGS;
  /** Legs that have lost data and stay offline until they are restored (lost-data-path.ts). */
  lostLegs = NO_LEGS;
  /** See `CheckRequest`. */
  nonVoters = NO_LEGS;
  /** A failure or a rewrite was reported since the last event `inSync`. */
  isInSyncDue = false;
  /** Acknowledged writes may be lost, and no client has received an error yet. */
  hasUnreportedLoss = false;
  readonly #holdOnFailure: boolean;
  readonly #readPolicy: ReadPolicy;
  /** Whole ticks, from the last `tick` input. */
  now = 0;
  /** Client requests without a reply. */
  requestsInFlight = 0;
  /** The writes among them. */
  writesInFlight = 0;
  effects: Effect[] = [];
  /** Delayed writes whose region accepts writes again. */
  releasedWrites: WritePiece[] = [];
  /** Quiescing or locked regions whose last write has ended. */
  drainedRegions: RegionIndex[] = [];

  constructor(options: EngineOptions) {
    const { geometry, syncMap, log, primary, states, differing, handleErrors } = options;
    this.geometry = geometry;
    this.syncMap = syncMap;
    this.log = log;
    this.kept = new KeptExtents(this, options.keeps?.limitBytes, options.keeps);
    this.handleErrors = handleErrors;
    this.#holdOnFailure = options.holdOnFailure;
    this.#leavingLegs = options.leavingLegs ?? NO_LEGS;
    this.badBytes = new BadBytes(options.lost ?? NO_BYTES);
    this.reserves = options.reserves ?? new ReserveLegs(geometry);
    this.sectorBytes = options.sectorBytes ?? Math.min(BLOCK_BYTES_MAX, geometry.regionBytes);
    this.legs = new LegSet(legsOf(syncMap.allLegs).length, primary);
    this.sums = options.sums ?? null;
    this.eras = options.eras ?? null;
    this.#readPolicy = options.readPolicy;
    this.#adoptTables();
    const records = legsOf(syncMap.allLegs).map((leg) => options.damage?.[leg] ?? NO_DAMAGE);
    this.damage = new KnownDamage(records, this.sectorBytes);
    this.#holdLegs();
    this.isReadOnly = options.isReadOnly === true;
    this.hints = options.hints ?? new HintedRegions(geometry);
    this.differing = new DifferingRegions(differing);
    for (
      let region = 0 as RegionIndex;
      region < states.length;
      region = (region + 1) as RegionIndex
    ) {
      if (syncMap.isInSync(region)) continue;
      states[region] = NOSYNC;
      this.differing.setInSyncLegs(region, syncMap.inSyncLegs(region));
    }
    this.regionHash = new RegionHash(states);
    this.#trackMarkedMismatches();
    this.#recordReserves();
    const localLegs = without(this.syncMap.allLegs, options.remoteLegs ?? NO_LEGS);
    this.legsInWriteOrder = [
      ...legsOf(without(this.syncMap.allLegs, localLegs)),
      ...legsOf(localLegs),
    ];
  }

  #adoptTables(): void {
    for (const table of [this.sums?.cache, this.eras]) {
      if (table) table.emit = (effect) => this.emit(effect);
    }
    if (this.sums !== null) this.sums.cache.hasOnlyHints = (range) => this.#hasOnlyHints(range);
    this.#noteReaders();
  }

  /** The sum of a block that is recorded as wrong counts as certain (repair/settle-path.ts). */
  #hasOnlyHints(range: ByteRange): boolean {
    if (this.damage.doubtedIn(range) !== NO_LEGS) return false;
    return this.regionsOf(range).every((region) => this.hints.has(region));
  }

  #noteReaders(): void {
    const { allLegs, onlineLegs } = this.syncMap;
    this.eras?.setReaders(`${allLegs} ${onlineLegs} ${this.legs.primary} ${this.#readPolicy}`);
  }

  /**
   * Continues from the stopped engine of the previous table: leg i was leg `known[i]` there, null
   * if it is new. Regions that it could not flush count as just written, and are marked in the log.
   */
  continueFrom(before: MirrorState, known: readonly (LegIndex | null)[]): void {
    this.#continueErrors(before, known);
    if (known.includes(null)) this.eras?.forgetCheckpoints();
    this.hasUnreportedLoss = before.hasUnreportedLoss;
    this.isInSyncDue = before.isInSyncDue;
    this.kept.limitBytes = before.kept.limitBytes;
    this.reserves.continueFrom(before.reserves, known);
    this.badBytes.continueFrom(before.badBytes, this.geometry.sizeBytes);
    this.damage.continueFrom(before.damage, known, this.geometry.sizeBytes);
    this.#holdLegs();
    if (this.sums !== null) this.#continueHints(before.hints);
    for (const [leg, old] of known.entries()) {
      if (old === null) continue;
      if (has(before.undecidedLegs, old)) this.#awaitDecision(leg as LegIndex);
      if (has(before.lostLegs, old)) this.lostLegs = union(this.lostLegs, maskOf(leg as LegIndex));
    }
    for (const region of before.regionHash.trackedRegions()) {
      if (!this.geometry.contains(region)) continue;
      this.countAsWritten(region);
    }
  }

  /** No recovery ends if the change has removed the last leg that was out of sync. */
  #continueErrors(before: MirrorState, known: readonly (LegIndex | null)[]): void {
    this.legs.continueFrom(before.legs, known);
    const wasInSync = before.syncMap.incompleteLegs === NO_LEGS;
    if (!wasInSync && this.syncMap.incompleteLegs === NO_LEGS) this.legs.resetErrors();
  }

  #dropHints(region: RegionIndex): void {
    if (this.hints.has(region)) this.sums?.forget(this.rangeOf(region));
    this.confirmHints(region);
  }

  /** An activation keeps them in sync (engine-options.ts), so the sweep must clear them, and nothing settles their hints. */
  #trackMarkedMismatches(): void {
    const { differing, geometry, log, syncMap } = this;
    if (log.type === 'shared' || (differing.count === 0 && !differing.hasUncompared)) return;
    for (let region = 0 as RegionIndex; region < geometry.regionCount; region++) {
      if (!differing.has(region) || log.isClean(region)) continue;
      if (hasSeveral(syncMap.inSyncLegs(region))) this.#dropHints(region);
      if (syncMap.isInSync(region) && !this.isReadOnly) this.countAsWritten(region);
    }
  }

  /** A region that is in sync because its other legs were removed is never settled. */
  #continueHints(before: HintedRegions): void {
    for (const region of before) {
      if (!this.geometry.contains(region)) break;
      if (this.syncMap.isInSync(region)) {
        this.sums?.forget(this.rangeOf(region));
        this.countAsWritten(region);
      } else {
        this.hints.add(region);
      }
    }
    if (!this.hints.isEmpty) this.#recordReserves();
  }

  /** The sums of `region` are certain from now on. */
  confirmHints(region: RegionIndex): void {
    if (!this.hints.has(region)) return;
    this.hints.delete(region);
    // The sums may describe data that is in the primary's cache only.
    const isTracked = this.regionHash.stateOf(region) !== 'nosync';
    if (!isTracked && !this.isReadOnly) this.countAsWritten(region);
  }

  /** True if a reserve may have the only right copy of a block (repair/settle-path.ts). */
  isUnsettled(region: RegionIndex): boolean {
    if (this.hints.has(region)) return true;
    if (this.damage.isEmpty || this.reserveLegs(region) === NO_LEGS) return false;
    return has(this.damage.doubtedIn(this.rangeOf(region)), this.legs.primary);
  }

  /** As `isUnsettled`, but also for bad sectors, which a copy salvages but a write would not. */
  needsReserves(region: RegionIndex): boolean {
    if (this.isUnsettled(region)) return true;
    if (this.damage.isEmpty || this.reserves.of(region) === NO_LEGS) return false;
    const unreadable = this.damage.unreadableIn(this.rangeOf(region));
    return has(unreadable, this.legs.primary) && this.reserveLegs(region) !== NO_LEGS;
  }

  /** The data of the primary counts from now on, because it is about to be written or was chosen. */
  giveUpSettling(region: RegionIndex): void {
    this.#dropHints(region);
    this.missWrite(region, this.syncMap.outOfSyncLegs(region));
  }

  /** `legs` miss a write to `region`, or may have lost one. */
  missWrite(region: RegionIndex, legs: LegMask): void {
    const { coarseLegs } = this.reserves;
    this.reserves.miss(region, legs, this.#needsExactReserves);
    this.#noteUnheard(without(this.reserves.coarseLegs, coarseLegs));
  }

  #recordReserves(): void {
    const { log, reserves, syncMap } = this;
    if (log.type !== 'shared') reserves.recordIntact(syncMap, this.#needsExactReserves);
    this.#noteUnheard(union(reserves.coarseLegs, without(syncMap.allLegs, syncMap.onlineLegs)));
  }

  /** A crash now would leave hints in regions that were not written, and only a reserve shows rot there. */
  get #needsExactReserves(): boolean {
    return this.kept.leavesHints || (this.sums !== null && !this.hints.isEmpty);
  }

  emit(effect: Effect): void {
    this.effects.push(effect);
  }

  /**
   * True if the next activation will copy the regions that were marked in `epoch`, even after a
   * crash now.
   */
  isMarkSafe(epoch: LogEpoch): boolean {
    return epoch <= this.log.durableEpoch || !this.isLogTrusted;
  }

  /** `isMarkSafe` for the mark of `region`. */
  hasSafeMark(region: RegionIndex): boolean {
    return this.isMarkSafe(this.regionHash.markEpochOf(region));
  }

  regionsOf(range: ByteRange): RegionIndex[] {
    const units = [...unitsOf(range, this.geometry.regionBytes)];
    return units.map(({ offset }) => this.geometry.regionOf(byteOffset(offset)));
  }

  /** The first `limit` regions that have a byte of `ranges`. */
  firstRegionsOf(ranges: ByteRanges, limit: number): Set<RegionIndex> {
    const regions = new Set<RegionIndex>();
    for (const range of ranges) {
      for (const { offset } of unitsOf(range, this.geometry.regionBytes)) {
        if (regions.size === limit) return regions;
        regions.add(this.geometry.regionOf(byteOffset(offset)));
      }
    }
    return regions;
  }

  /** The whole blocks that have a byte of `ranges`. */
  blocksOf(ranges: ByteRanges): ByteRanges {
    const unit = this.sectorBytes;
    const blocks = ranges.map((range) => {
      const offset = range.offset - (range.offset % unit);
      return { offset, length: Math.ceil(endOf(range) / unit) * unit - offset };
    });
    return commonBytes(joinRanges(blocks), [{ offset: 0, length: this.geometry.sizeBytes }]);
  }

  rangeOf(region: RegionIndex): ByteRange {
    return { offset: this.geometry.startOf(region), length: this.geometry.lengthOf(region) };
  }

  /**
   * The legs from which `region` can be copied, the best first. Those with known damage come last,
   * after one that is being replaced. Where the legs differ, the primary comes first, because clients
   * read it.
   */
  sourcesOf(region: RegionIndex): LegIndex[] {
    const usable = this.syncMap.usableLegs(region);
    const trusted = this.differing.has(region) ? usable : this.legs.withoutErrors(usable);
    const damaged = this.damage.doubtedIn(this.rangeOf(region));
    const rank = (leg: LegIndex): number =>
      8 * Number(has(damaged, leg)) +
      4 * Number(has(this.#leavingLegs, leg)) +
      2 * Number(!has(trusted, leg)) +
      Number(leg !== this.legs.primary);
    return legsOf(usable).sort((one, other) => rank(one) - rank(other));
  }

  /**
   * The legs of reserve-legs.ts that can be used now. With several legs in sync there are none, because
   * data from a reserve might reach only some of them.
   */
  reserveLegs(region: RegionIndex): LegMask {
    const { syncMap } = this;
    const reserves = intersection(this.reserves.of(region), syncMap.outOfSyncLegs(region));
    const isNeeded = !hasSeveral(syncMap.inSyncLegs(region)) && syncMap.usableLegs(region) !== 0;
    return isNeeded ? intersection(reserves, syncMap.onlineLegs) : NO_LEGS;
  }

  /** The legs that may have the only right version of a block without a sum (recovery/absent-legs.ts). */
  unheardLegs(region: RegionIndex): LegMask {
    const lacking = this.syncMap.outOfSyncLegs(region);
    if (this.sums === null || lacking === NO_LEGS) return NO_LEGS;
    return intersection(lacking, this.damage.unheardIn(this.rangeOf(region)));
  }

  /** Takes sums that the legs `heard` have decided, in one region. New ones must wait for an unheard leg. */
  adoptSums(range: ByteRange, found: Int32Array, heard: LegMask): void {
    const unheard = this.unheardLegs(this.geometry.regionOf(byteOffset(range.offset)));
    const before = without(unheard, heard) === NO_LEGS ? null : this.expectedSums(range);
    const kept = before?.map((sum, block) => (sum === found[block] ? sum : UNKNOWN_SUM));
    this.sums?.put(range, kept ?? found);
    this.sums?.makeDue(range);
  }

  /** The remaining hints may be settled without these reserves. */
  #noteUnheard(legs: LegMask): void {
    for (const leg of legsOf(legs)) {
      const open = new HintedRegions(this.geometry);
      for (const region of this.hints) if (has(this.reserves.of(region), leg)) open.add(region);
      this.damage.replace(leg, withUnheard(this.damage.of(leg), open.ranges));
    }
  }

  /** `leg` may have lost the writes in its cache. */
  recordCacheLoss(leg: LegIndex): void {
    this.#noteUnheard(maskOf(leg));
    this.legs.recordCacheLoss(leg);
    this.reserves.loseCache(leg);
    this.eras?.forgetCheckpoints();
  }

  /** The checksums of whole blocks, which are loaded; null without any. Lost bytes have none. */
  expectedSums(range: ByteRange): Int32Array | null {
    return this.sums?.get(range, this.badBytes.lost) ?? null;
  }

  /** The primary may have lost the writes since the last flush, so their checksums may be wrong. */
  forgetUnflushedSums(): void {
    if (this.sums === null) return;
    for (const region of this.regionHash.trackedRegions()) {
      if (this.hasSafeMark(region)) this.sums.forget(this.rangeOf(region));
    }
  }

  /** The primary may have lost the writes since the last flush, which a backup may have. */
  noteLostWrites(): void {
    if (this.eras === null || this.regionHash.trackedCount === 0) return;
    this.eras.cacheLosses += 1;
    for (const region of this.regionHash.trackedRegions())
      this.eras.noteWrite(this.rangeOf(region));
  }

  /** `region` goes out of sync on `legs`; at least one other leg must be in sync there. */
  desync(region: RegionIndex, legs: LegMask): void {
    const added = without(legs, this.syncMap.outOfSyncLegs(region));
    if (added !== NO_LEGS) this.desyncHistory.record(region, added, this.now);
    if (this.differing.has(region)) this.#keepVersions(region, without(added, this.lostLegs));
    this.syncMap.setOutOfSync(region, legs);
    this.missWrite(region, legs);
    this.differing.setInSyncLegs(region, this.syncMap.inSyncLegs(region));
    if (this.syncMap.isInSync(region)) return;
    const { mark, released } = this.regionHash.desync(region);
    if (mark) this.regionHash.recordMark(region, this.log.mark(region));
    this.release(released);
  }

  /** Not if a record says which leg is wrong. Other nodes of a shared log would copy the region anyway. */
  #keepVersions(region: RegionIndex, legs: LegMask): void {
    const [{ damage, log }, range] = [this, this.rangeOf(region)];
    if (log.type === 'shared' || damage.doubtedIn(range) !== NO_LEGS) return;
    for (const leg of legsOf(legs)) damage.replace(leg, withDisputed(damage.of(leg), range));
    this.#holdLegs();
  }

  /** Only recovery finds all disputes of an unheard leg, so it holds that leg region by region. */
  #holdLegs(): void {
    const held = legsOf(this.syncMap.allLegs).filter((leg) => {
      const { disputed, unheard } = this.damage.of(leg);
      return disputed && !unheard;
    });
    this.syncMap.setHeld(maskOfLegs(held));
  }

  /**
   * Lets delayed writes continue. They are added one by one: there may be more than `push` can take
   * as arguments.
   */
  release(pieces: readonly WritePiece[]): void {
    for (const piece of pieces) this.releasedWrites.push(piece);
  }

  /** Applies what other nodes wrote to the shared log. The primary is in sync in all regions. */
  learn(news: readonly RegionNews[]): void {
    for (const { region, outOfSync, isComplete, reserves = NO_LEGS } of news) {
      const before = this.syncMap.outOfSyncLegs(region);
      this.#learnReserves(region, reserves as LegMask, isComplete);
      const others = outOfSync as LegMask;
      const after = isComplete ? others : union(before, others);
      if (after === before) continue;
      const recovered = without(before, after);
      // The node that has copied the region could read all of it.
      if (recovered !== NO_LEGS) this.badBytes.forgetUnreadable(this.rangeOf(region));
      this.syncMap.setInSync(region, recovered);
      this.syncMap.setOutOfSync(region, after);
      this.differing.setInSyncLegs(region, this.syncMap.inSyncLegs(region));
      this.regionHash.applyNews(region, after === NO_LEGS);
    }
  }

  /** The log knows neither of failed flushes, nor of own writes while the region is marked. */
  #learnReserves(region: RegionIndex, logged: LegMask, isComplete: boolean): void {
    const isWritten = this.regionHash.writesInFlightTo(region) > 0;
    const own = union(this.syncMap.inSyncLegs(region), this.reserves.of(region));
    const intact = isComplete ? logged : intersection(logged, isWritten ? NO_LEGS : own);
    this.reserves.set(region, without(intact, this.legs.legsWithCacheLossSince(0)));
  }

  /** Called when regions have been recovered. */
  reportIfInSync(): void {
    if (this.syncMap.inSyncCount !== this.syncMap.regionCount) return;
    this.legs.resetErrors();
    this.isInSyncDue = false;
    this.emit({ kind: 'event', event: { event: 'inSync' } });
  }

  /** Counts the region as written now, so that the next sweep flushes the legs and clears it. */
  countAsWritten(region: RegionIndex): void {
    this.regionHash.beginWrite(region);
    this.regionHash.recordMark(region, this.log.mark(region));
    this.regionHash.endWrite(region, this.now);
  }

  /** Writes to `legs` failed. If a leg is offline, they may still take effect. */
  recordFailedWrite(region: RegionIndex, legs: LegMask): void {
    this.#failedWrites.set(region, union(this.#failedWrites.get(region) ?? NO_LEGS, legs));
  }

  /** Clears a region in the log, unless a failed write may still change it, or its extent is kept. */
  clearInLog(region: RegionIndex): void {
    const failed = this.#failedWrites.get(region) ?? NO_LEGS;
    if (without(failed, this.syncMap.onlineLegs) !== NO_LEGS) return;
    this.#failedWrites.delete(region);
    if (!this.kept.has(region)) this.log.clear(region, this.syncMap.outOfSyncLegs(region));
  }

  /** Every region that was written since the last flush goes out of sync on `legs`. */
  desyncUnflushed(legs: LegMask): void {
    for (const region of this.regionHash.trackedRegions()) {
      // Without a safe mark no leg has been written yet.
      if (this.hasSafeMark(region)) this.desync(region, legs);
    }
  }

  /** Errors of an offline leg are ignored: its operations in flight are expected to fail. */
  recordLegError(leg: LegIndex, fault: LegFault): void {
    if (!has(this.syncMap.onlineLegs, leg)) return;
    if (fault !== 'read') this.#awaitDecision(leg);
    const isFirst = this.legs.recordError(leg, fault);
    // Reads avoid the leg from now on.
    if (isFirst) this.eras?.forgetCheckpoints();
    if (isFirst && this.handleErrors) {
      this.isInSyncDue = true;
      this.emit({ kind: 'event', event: { event: 'legFailed', leg, fault } });
    }
  }

  setLegOffline(leg: LegIndex, isLate: boolean): void {
    if (!has(this.syncMap.onlineLegs, leg)) return;
    this.emit({ kind: 'event', event: { event: 'legOffline', leg, isLate } });
    this.takeOffline(leg);
  }

  takeOffline(leg: LegIndex): void {
    this.syncMap.setOnline(without(this.syncMap.onlineLegs, maskOf(leg)));
    this.#noteReaders();
    this.#awaitDecision(leg);
    if (leg !== this.legs.primary) this.#desyncOffline(leg);
    else this.movePrimary(maskOf(leg));
  }

  setLegOnline(leg: LegIndex): void {
    const { syncMap } = this;
    if (has(syncMap.onlineLegs, leg) || has(this.lostLegs, leg)) return;
    syncMap.setOnline(union(syncMap.onlineLegs, maskOf(leg)));
    this.#noteReaders();
    for (const [region, legs] of this.#failedWrites) {
      if (has(legs, leg) && !this.regionHash.delaysWrites(region)) this.countAsWritten(region);
    }
    this.emit({ kind: 'event', event: { event: 'legOnline', leg } });
  }

  /** The administrator knows that `leg` failed. If it is online, recovery may overwrite it, unless `staysHeld`. */
  acceptLegFailure(leg: LegIndex, staysHeld = false): void {
    this.undecidedLegs = without(this.undecidedLegs, maskOf(leg));
    if (staysHeld || !has(this.syncMap.onlineLegs, leg)) return;
    this.damage.replace(leg, withoutDisputed(this.damage.of(leg)));
    this.#holdLegs();
  }

  /**
   * With `--hold-on-failure`, the administrator must decide about a failed leg, unless it is being
   * replaced anyway.
   */
  #awaitDecision(leg: LegIndex): void {
    if (!this.#holdOnFailure || has(this.#leavingLegs, leg)) return;
    this.undecidedLegs = union(this.undecidedLegs, maskOf(leg));
  }

  /** Runs at the end of each step: fails over from an offline primary as soon as possible. */
  replaceOfflinePrimary(): void {
    const { primary } = this.legs;
    if (has(this.syncMap.onlineLegs, primary)) return;
    this.movePrimary(maskOf(primary));
  }

  #desyncOffline(leg: LegIndex): void {
    this.recordCacheLoss(leg);
    this.desyncUnflushed(maskOf(leg));
  }

  /** No other leg is complete, so acknowledged writes are lost. */
  get hasLostPrimary(): boolean {
    return has(this.lostLegs, this.legs.primary);
  }

  /** Legs that are out of sync in at least one region, or would be after a power failure. */
  get staleLegs(): LegMask {
    return union(this.syncMap.incompleteLegs, this.legs.unflushedLegs);
  }

  /**
   * An online leg outside `excluded` that is in sync in every region, and would be after a power
   * failure. Prefers legs without errors, then the lowest index.
   */
  failoverTarget(excluded: LegMask): LegIndex | null {
    const targets = legsOf(without(this.syncMap.onlineLegs, union(excluded, this.staleLegs)));
    const alive = this.legs.withoutErrors(this.syncMap.allLegs);
    return targets.find((leg) => has(alive, leg)) ?? targets[0] ?? null;
  }

  /**
   * Makes the failover target the primary. Returns false if there is none or `handleErrors` is off:
   * the primary stays, and requests fail rather than return stale data.
   */
  movePrimary(failed: LegMask): boolean {
    const target = this.handleErrors ? this.failoverTarget(failed) : null;
    if (target !== null) this.setPrimary(target);
    return target !== null;
  }

  /** `leg` is in sync in every region. An offline predecessor loses what it has not flushed. */
  setPrimary(leg: LegIndex): void {
    const previous = this.legs.primary;
    this.legs.primary = leg;
    this.#noteReaders();
    this.emit({ kind: 'event', event: { event: 'primaryMoved', leg } });
    if (!has(this.syncMap.onlineLegs, previous)) this.#desyncOffline(previous);
  }
}
