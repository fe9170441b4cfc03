/**
 * Owns what each leg is worth in each region: its standing (standing-transitions.ts), and whether it
 * may have a version of a block that nothing must overwrite. The other parts report events and ask
 * questions; they cannot change this state.
 *
 * Two records protect a version. They are stored with the damage of the leg:
 *
 *   held         The leg differs from the primary, and nothing says which is right. Recovery leaves it
 *                alone, and it cannot take over, until the administrator clears it.
 *   unexplained  The leg may have data that no missed write explains, so recovery saves what it overwrites.
 */
import {
  type ByteRange,
  type ByteRanges,
  commonBytes,
  endOf,
  NO_BYTES,
  overlaps,
  withBytes,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import type { RegionGeometry, RegionRange } from '../../core/region-geometry.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { LegDamage } from '../../schema/damage-record.ts';
import {
  afterRelease,
  coarser,
  GRADES,
  isDecided,
  withHeld,
  withNote,
  withoutHeld,
  withoutNote,
} from '../../schema/damage-record.ts';
import type { PersistentState } from '../effect.ts';
import { ForeignBytes } from '../free-space/foreign-bytes.ts';
import type { LegMask } from '../leg-mask.ts';
import {
  has,
  hasSeveral,
  intersection,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { LogTraits, RegionNews } from '../log/dirty-log.ts';
import { IntactRanges } from './intact-ranges.ts';
import { type DamageView, KnownDamage } from './known-damage.ts';
import { RewrittenMismatches } from './rewritten-mismatches.ts';
import { type StandingEvent, standingAfter } from './standing-transitions.ts';
import { Mismatches, type SyncMap, type SyncView } from './sync-map.ts';
import { UnflushedBlocks } from './unflushed-blocks.ts';
import type { UnsettledRegions } from './unsettled-regions.ts';

/** Fewer legs that differ after a crash have no majority. */
export const VOTERS_MIN = 3;

/** What an engine starts from: after an activation, a change of the table, or joining a shared log. */
export interface TrustStart {
  readonly geometry: RegionGeometry;
  readonly syncMap: SyncMap;
  /** One byte for each region, 1 for a known mismatch. The engine updates it. */
  readonly differing: Uint8Array;
  /** The record of damage of each leg. */
  readonly damage: readonly LegDamage[];
  readonly unsettled: UnsettledRegions;
  /** The legs whose caches may have writes that an earlier process has acknowledged. */
  readonly oldCaches: LegMask;
  /** The legs that have lost their vote by an absence. The constructor adds those that are offline. */
  readonly absentLegs: LegMask;
  /** See `Trust.overruledLegs`. */
  readonly overruledLegs: LegMask;
  /** No vote takes place at or beyond this byte: blank legs would agree in what a resize has added. */
  readonly votesBelow: number;
  /** See `Trust.differsInFreeSpace`. */
  readonly differsInFreeSpace: boolean;
  /** Those of the engine of the previous table, or of the state file. */
  readonly foreignBytes?: ForeignBytes | undefined;
  /** See `Trust.isIncomplete`. */
  readonly isIncomplete: boolean;
  readonly isOutdated?: boolean | undefined;
  /** A resize has added the bytes from here on, and no crash has followed. What legs have there is no version. */
  readonly addedFrom: number;
}

interface Conditions extends LogTraits {
  readonly hasSums: boolean;
  readonly blockBytes: number;
}

/** Other parts may report written blocks, because that changes no standing. */
type UnsettledView = Omit<UnsettledRegions, 'add' | 'addRun' | 'continueFrom' | 'delete'>;

type OwnedElsewhere = 'primary' | 'hasLostPrimary' | 'logTrusted' | 'lost' | 'isJournalVoid';

export class Trust {
  readonly rewritten: RewrittenMismatches;
  readonly unflushedBlocks: UnflushedBlocks;
  readonly foreignBytes: ForeignBytes;
  readonly addedFrom: number;
  readonly #geometry: RegionGeometry;
  readonly #conditions: Conditions;
  readonly #map: SyncMap;
  readonly #damage: KnownDamage;
  readonly #mismatches: Mismatches;
  readonly #unsettled: UnsettledRegions;
  /** Null with a shared log, which itself records where each leg is behind. */
  readonly #intact: IntactRanges | null;
  /** See `expectMiss`. */
  readonly #expectedMisses = new Map<RegionIndex, LegMask>();
  #oldCaches: LegMask;
  /** Legs that recovery has copied to: before the flush in flight began, and since then. */
  #copiedBeforeFlush = NO_LEGS;
  #copiedSinceFlush = NO_LEGS;
  /** The same for legs without which the flush of a client was answered. */
  #passedBeforeFlush = NO_LEGS;
  #passedSinceFlush = NO_LEGS;
  /** Legs that have been away or have missed a write while regions were unsettled. */
  #absentLegs: LegMask;
  #overruledLegs: LegMask;
  #takeovers = 0;
  #votesBelow: number;
  #differsInFreeSpace: boolean;
  #isIncomplete: boolean;
  readonly #wasOutdated: boolean;
  /** See `listUndecided`. */
  #listed: ByteRanges;
  #doubts = 0;

  constructor(start: TrustStart, conditions: Conditions) {
    const { geometry, syncMap } = start;
    this.#votesBelow = start.votesBelow;
    this.#differsInFreeSpace = start.differsInFreeSpace && syncMap.incompleteLegs !== NO_LEGS;
    this.addedFrom = start.addedFrom;
    this.#geometry = geometry;
    this.#conditions = conditions;
    this.#map = syncMap;
    this.#damage = new KnownDamage(syncMap.allLegs, start.damage, conditions.blockBytes);
    this.#isIncomplete = start.isIncomplete && !start.unsettled.isEmpty;
    this.#wasOutdated = start.isOutdated === true;
    this.#listed = start.unsettled.ranges;
    this.#mismatches = new Mismatches(start.differing, syncMap);
    this.#unsettled = start.unsettled;
    this.rewritten = new RewrittenMismatches(geometry, this.#mismatches, conditions);
    this.unflushedBlocks = new UnflushedBlocks(conditions.blockBytes);
    this.foreignBytes = new ForeignBytes(geometry, start.foreignBytes?.list);
    const isUnconfirmed = (region: RegionIndex): boolean =>
      syncMap.unconfirmedLegs(region) !== NO_LEGS;
    if (start.foreignBytes) this.foreignBytes.continueFrom(start.foreignBytes, isUnconfirmed);
    const holders = this.foreignBytes.exposedCount > 0 ? syncMap.allLegs : syncMap.incompleteLegs;
    this.foreignBytes.list.continueWith(geometry.sizeBytes, holders);
    this.#intact = conditions.knowsMissedWrites ? null : new IntactRanges(geometry, syncMap);
    this.#oldCaches = start.oldCaches;
    this.#absentLegs = start.absentLegs;
    this.#overruledLegs = start.overruledLegs;
    this.#noteAbsent(without(syncMap.allLegs, syncMap.onlineLegs));
    this.#map.setHeld(this.#wholeHolds());
  }

  get syncMap(): SyncView {
    return this.#map;
  }

  /** Any part of the engine may report wrong or unreadable bytes, because that changes no standing. */
  get damage(): DamageView {
    return this.#damage;
  }

  get mismatches(): Mismatches {
    return this.#mismatches;
  }

  get unsettled(): UnsettledView {
    return this.#unsettled;
  }

  get oldCaches(): LegMask {
    return this.#oldCaches;
  }

  get absentLegs(): LegMask {
    return this.#absentLegs;
  }

  /**
   * The unconfirmed legs whose version was rejected when a region was settled. If such a leg took over, the
   * rejected version would count again, so another successor is preferred.
   */
  get overruledLegs(): LegMask {
    return intersection(this.#overruledLegs, this.#map.incompleteLegs);
  }

  get votesBelow(): number {
    return this.#votesBelow;
  }

  /** A discard has made a leg unconfirmed, and recovery has not ended since. */
  get differsInFreeSpace(): boolean {
    return this.#differsInFreeSpace;
  }

  /** The journal may lack flushed writes of the undecided blocks. */
  get isIncomplete(): boolean {
    return this.#isIncomplete;
  }

  /** See `Doubt.isOutdated`. */
  get isOutdated(): boolean {
    return this.#isIncomplete && this.#wasOutdated;
  }

  /** The undecided bytes for the state file. They include those whose decision is not flushed yet. */
  get listed(): ByteRanges {
    return this.#listed;
  }

  /** Counts the calls of `doubt`. */
  get doubts(): number {
    return this.#doubts;
  }

  /** Counts the takeovers by unconfirmed legs. A copy or comparison that began before one is void. */
  get takeovers(): number {
    return this.#takeovers;
  }

  /** Legs that would be behind after a power failure: recovery has copied to them, or they have missed a flush. */
  get unflushedLegs(): LegMask {
    const passed = union(this.#passedBeforeFlush, this.#passedSinceFlush);
    return union(union(this.#copiedBeforeFlush, this.#copiedSinceFlush), passed);
  }

  /** Legs that are behind, or have not flushed their copies. A missed flush alone does not count. */
  get unfilledLegs(): LegMask {
    return union(this.#map.legsBehind, union(this.#copiedBeforeFlush, this.#copiedSinceFlush));
  }

  /** The legs that cannot take over: they are behind or held somewhere, or would be after a power failure. */
  get staleLegs(): LegMask {
    const held = intersection(this.#damage.heldLegs, this.#map.incompleteLegs);
    let stale = union(union(this.#map.legsBehind, this.unflushedLegs), held);
    for (const legs of this.#expectedMisses.values()) stale = union(stale, legs);
    return stale;
  }

  /** What the state file or the shared log must say before a write that a leg has missed is acknowledged. */
  get stored(): Omit<PersistentState, OwnedElsewhere> {
    const intact = this.#intact?.ranges ?? NO_RANGES;
    // Without sums, `hints` only serves the vote of the next activation. If no vote is possible now, clients
    // read the primary's version, and a later vote could undo what they have read. The list is then left empty.
    const present = legsOf(without(this.#map.allLegs, this.#absentLegs));
    const canVote = present.length >= VOTERS_MIN && this.#votesBelow > 0;
    const hints = canVote || this.#conditions.hasSums ? this.#listed : NO_BYTES;
    const differsInFreeSpace = this.#differsInFreeSpace || undefined;
    const damage = this.#damage.records;
    const journal = {
      isIncomplete: this.#isIncomplete || undefined,
      isOutdated: this.isOutdated || undefined,
    };
    const [missing, foreign] = [this.staleLegs, this.foreignBytes.list.stored];
    return { missing, damage, intact, hints, differsInFreeSpace, foreign, ...journal };
  }

  /**
   * The unconfirmed legs that may supply a block which the primary cannot read, or has wrong. There are none
   * if several legs are in sync, because the block might be written to only some of those legs.
   */
  suppliers(region: RegionIndex): LegMask {
    const map = this.#map;
    const isNeeded = !hasSeveral(map.inSyncLegs(region)) && map.usableLegs(region) !== NO_LEGS;
    return isNeeded ? intersection(map.unconfirmedLegs(region), map.onlineLegs) : NO_LEGS;
  }

  /** Call it before data of `legs` is used that neither a checksum nor the administrator vouches for. */
  assertCurrent(region: RegionIndex, legs: LegMask): void {
    const stale = intersection(legs, this.#map.behindLegs(region));
    invariant(stale === NO_LEGS, 'a leg that has missed a write supplies no unverified data');
  }

  /**
   * The legs whose majority chooses each block of an unsettled region; none if there are too few. A leg that
   * was away has no vote, because it could overturn data that clients have read meanwhile.
   */
  voters(region: RegionIndex): LegMask {
    if (!this.#unsettled.has(region)) return NO_LEGS;
    if (endOf(this.#geometry.rangeOf(region)) > this.#votesBelow) return NO_LEGS;
    const legs = union(this.#map.usableLegs(region), this.suppliers(region));
    const voters = without(legs, this.#absentLegs);
    return legsOf(voters).length >= VOTERS_MIN ? voters : NO_LEGS;
  }

  /** True if another leg may have the right version of a block, and checksums, a vote or a record can show that. */
  needsSettling(region: RegionIndex): boolean {
    if (this.#unsettled.has(region) && this.#conditions.hasSums) return true;
    if (this.voters(region) !== NO_LEGS) return true;
    if (this.#damage.isEmpty || this.suppliers(region) === NO_LEGS) return false;
    const doubted = this.#damage.doubtedIn(this.#geometry.rangeOf(region));
    return intersection(doubted, this.#map.inSyncLegs(region)) !== NO_LEGS;
  }

  /** True if a mismatch in `region` is left to the administrator. */
  isUndecided(region: RegionIndex): boolean {
    const { hasSums } = this.#conditions;
    return !isDecided(this.#damage.records, this.#geometry.rangeOf(region), hasSums);
  }

  /** The unconfirmed legs, unless the region is free or added space, in which a leg has no version of the data. */
  legsWithVersions(region: RegionIndex): LegMask {
    const isFree = this.#differsInFreeSpace && !this.#unsettled.has(region);
    const isAdded = endOf(this.#geometry.rangeOf(region)) > this.addedFrom;
    return isFree || isAdded ? NO_LEGS : this.#map.unconfirmedLegs(region);
  }

  /** True if an earlier process may have left writes in the caches of the legs that are in sync. */
  hasOldCache(region: RegionIndex): boolean {
    return intersection(this.#oldCaches, this.#map.usableLegs(region)) !== NO_LEGS;
  }

  /** Returns those of `legs` that are held in `region`, and keeps recovery from selecting it for them again. */
  spareHeld(region: RegionIndex, legs: LegMask): LegMask {
    const held = this.#damage.heldIn(this.#geometry.rangeOf(region));
    if (held !== NO_LEGS) this.#map.holdIn(region, held);
    return intersection(legs, held);
  }

  setOnline(legs: LegMask): void {
    this.#map.setOnline(legs);
    this.#noteAbsent(without(this.#map.allLegs, legs));
  }

  /** `lost`: the legs that have lost their data, and so have no version to keep. */
  missWrite(region: RegionIndex, legs: LegMask, lost: LegMask = NO_LEGS): void {
    const falling = without(legs, this.#map.behindLegs(region));
    if (falling === NO_LEGS) return;
    this.#mismatches.dropVersions(region, intersection(falling, lost));
    this.#keepVersions(region, without(falling, lost));
    const own = intersection(without(falling, lost), this.legsWithVersions(region));
    if (own !== NO_LEGS) this.keepDifferences([this.#geometry.rangeOf(region)], own);
    this.#noteAbsent(falling);
    this.#apply(region, falling, 'missesWrite');
    this.#intact?.miss(region, falling);
    this.#mismatches.follow(region);
  }

  /**
   * A repair is about to overwrite `legs` with the primary's data in `region`. The state file must call them
   * stale before the log marks the region. Otherwise a crash would leave them unconfirmed there, and they
   * could outvote the leg that the administrator has chosen. A call with `NO_LEGS` ends this.
   */
  expectMiss(region: RegionIndex, legs: LegMask): void {
    if (legs === NO_LEGS) this.#expectedMisses.delete(region);
    else this.#expectedMisses.set(region, legs);
    this.#intact?.miss(region, legs);
  }

  /**
   * `leg` may have lost its cache. This handles the unflushed writes of earlier processes. The caller reports
   * the regions that this process has written since the last flush with `missWrite`.
   */
  loseCache(leg: LegIndex): void {
    this.#noteAbsent(maskOf(leg));
    if (!has(this.#oldCaches, leg)) return;
    this.#oldCaches = without(this.#oldCaches, maskOf(leg));
    const runs = [...this.#map.unconfirmedRuns(leg)];
    const ranges = runs.map(({ first, count }) => this.#geometry.bytesOf(first, first + count));
    if (!this.#differsInFreeSpace) this.keepDifferences(ranges, maskOf(leg));
    for (const { first, count } of runs) this.#apply(first, maskOf(leg), 'losesOldCache', count);
    this.#intact?.followMap(leg);
  }

  recover(region: RegionIndex, legs: LegMask): void {
    this.expectFlush(intersection(legs, this.#map.behindLegs(region)));
    this.#apply(region, legs, 'recovers');
    const range = this.#geometry.rangeOf(region);
    this.#damage.remove(range, legs);
    // A copy of an unverified block confirms nothing.
    if (overlaps(this.#damage.graded('unverified'), range)) this.#dismissWitnesses(legs);
    this.#differsInFreeSpace &&= this.#map.incompleteLegs !== NO_LEGS;
  }

  /** All of `region` was discarded, so `legs` no longer need the writes that they have missed there. */
  excuse(region: RegionIndex, legs: LegMask): void {
    if (legs === NO_LEGS) return;
    this.#apply(region, legs, 'isDiscarded');
    this.#differsInFreeSpace = true;
    this.foreignBytes.add(region, legs);
    // As after a copy, the leg must answer a flush before it counts.
    this.expectFlush(legs);
  }

  /** Makes `leg` the primary. Where it was unconfirmed, its data counts from now on. */
  takeOver(leg: LegIndex): void {
    invariant(!has(this.staleLegs, leg), `leg ${leg} lacks writes, and cannot take over`);
    if (!has(this.#map.incompleteLegs, leg)) return;
    this.#takeovers += 1;
    const others = without(this.#map.allLegs, maskOf(leg));
    for (const { first, count } of this.#map.unconfirmedRuns(leg)) {
      const end = first + count;
      for (const region of this.#mismatches.within(first, end)) this.#keepVersions(region, others);
      this.foreignBytes.expose(first, end);
      this.#apply(first, maskOf(leg), 'takesOver', count);
      this.#apply(first, others, 'isTakenOver', count);
      for (const region of this.#mismatches.within(first, end)) this.#mismatches.follow(region);
    }
    // Recovery may copy exposed bytes to the others.
    if (this.foreignBytes.exposedCount > 0) this.foreignBytes.list.addLegs(others);
    invariant(!has(this.#map.incompleteLegs, leg), 'a new primary is in sync in every region');
    const absent = union(this.#absentLegs, without(others, this.#map.onlineLegs));
    this.#absentLegs = NO_LEGS;
    this.#noteAbsent(absent);
  }

  /**
   * The blocks `decided` of `region` have one version now. An unconfirmed leg outside `equal` could fail their
   * checksums if it took over, so it falls behind. Without checksums, it is only a worse successor.
   */
  settle(region: RegionIndex, equal: LegMask, decided: ByteRanges): void {
    const differing = without(this.#map.unconfirmedLegs(region), equal);
    if (this.#conditions.hasSums) this.missWrite(region, differing);
    else this.#overruledLegs = union(this.#overruledLegs, differing);
    for (const range of decided) this.#unsettled.decide(range);
  }

  /** The primary may have any version of these bytes, because a write has failed or a cache was lost. */
  doubt(range: ByteRange, primary: LegIndex): void {
    this.#doubts += 1;
    this.#unsettled.add(range);
    this.#noteAbsent(without(this.#map.allLegs, this.#map.onlineLegs));
    this.#listed = coarser(withBytes(this.#listed, [range]));
    this.#dismissWitnesses(this.#map.allLegs);
    this.keepDifferences([range], without(this.#map.allLegs, maskOf(primary)));
  }

  /** Recovery saves what it overwrites on `legs` in `ranges`. */
  keepDifferences(ranges: ByteRanges, legs: LegMask): void {
    this.#damage.change(legs, (record) => withNote(record, 'unexplained', ranges));
  }

  /** `ranges`: the undecided bytes before a flush of the legs and the journal, with no `doubt` since. */
  listUndecided(ranges: ByteRanges): void {
    this.#listed = ranges;
    this.#isIncomplete &&= ranges.length > 0;
  }

  /** Ends all votes. A client reads a region whose vote has failed, and a later vote could undo that data. */
  endVotes(): void {
    this.#votesBelow = 0;
  }

  hold(range: ByteRange, legs: LegMask): void {
    const { offset, length } = range;
    this.#damage.change(legs, (record) => withHeld(record, { offset, length }));
    if (this.#wholeHolds() !== this.#map.heldLegs) this.#map.setHeld(this.#wholeHolds());
  }

  /** A client has replaced `range` durably, so no leg needs to keep the version before an unverified block. */
  endGrades(range: ByteRange): void {
    const ended = commonBytes(this.#damage.graded('unverified'), [range]);
    for (const grade of GRADES) this.#damage.endGrade(grade, [range]);
    if (ended.length === 0 || this.#damage.heldLegs === NO_LEGS) return;
    this.#damage.change(this.#damage.heldLegs, (record) => {
      const left = withoutBytes(record.disputed ?? NO_BYTES, ended);
      return left.length === 0 ? withoutHeld(record) : { ...record, disputed: left };
    });
    this.#map.setHeld(this.#wholeHolds());
  }

  /** The administrator allows recovery to overwrite `leg`. */
  release(leg: LegIndex): void {
    const { records } = this.#damage;
    this.#damage.change(this.#map.allLegs, (_, one) => afterRelease(records, one, leg));
    this.#map.setHeld(this.#wholeHolds());
    invariant(!has(this.#map.heldLegs, leg), 'a released leg is a target of recovery');
  }

  /** `legs` cannot take over until they are flushed: a power failure would cost them flushed writes. */
  expectFlush(legs: LegMask): void {
    this.#copiedSinceFlush = union(this.#copiedSinceFlush, legs);
  }

  /**
   * The flush of a client is answered without `legs`. They keep their standing, because they have the writes
   * in their caches. But after a power failure they may lack flushed writes in the regions `unflushed`, and
   * in those that an earlier process has left in their caches.
   */
  missFlush(legs: LegMask, unflushed: () => Iterable<RegionIndex>): void {
    this.#passedSinceFlush = union(this.#passedSinceFlush, legs);
    for (const leg of legsOf(legs)) {
      this.#intact?.missAll(leg, asRuns(unflushed()));
      if (has(this.#oldCaches, leg)) this.#intact?.missAll(leg, this.#map.unconfirmedRuns(leg));
    }
  }

  /** A flush of all online legs begins. */
  beginFlush(): void {
    this.#copiedBeforeFlush = union(this.#copiedBeforeFlush, this.#copiedSinceFlush);
    this.#copiedSinceFlush = NO_LEGS;
    this.#passedBeforeFlush = union(this.#passedBeforeFlush, this.#passedSinceFlush);
    this.#passedSinceFlush = NO_LEGS;
    this.unflushedBlocks.beginFlush();
  }

  flushed(leg: LegIndex): void {
    this.#copiedBeforeFlush = without(this.#copiedBeforeFlush, maskOf(leg));
    this.#passedBeforeFlush = without(this.#passedBeforeFlush, maskOf(leg));
    this.#oldCaches = without(this.#oldCaches, maskOf(leg));
  }

  /** True if a crash would leave no leg behind in `range`, whatever the log has marked there. */
  isIntact(range: ByteRange): boolean {
    return this.#intact?.covers(range, this.#map.allLegs) ?? true;
  }

  /** Before the flush of a sweep: lets stale legs regain the zones that are resynced. */
  noteResynced(): void {
    this.#intact?.noteResynced(this.#resyncingLegs);
  }

  get #resyncingLegs(): LegMask {
    const legs = intersection(this.#map.legsBehind, this.#map.onlineLegs);
    return this.#expectedMisses.size > 0 ? NO_LEGS : without(legs, this.#damage.heldLegs);
  }

  /**
   * Call it after that flush. Legs that are not stale are intact everywhere again, and those that are also in
   * sync have no data of their own any more, unless an old log may only call them so.
   */
  sweep(): void {
    const current = without(this.#map.allLegs, this.staleLegs);
    this.#intact?.regain(this.#resyncingLegs);
    this.#intact?.renew(current);
    const equal = without(current, this.#map.incompleteLegs);
    if (!this.#isIncomplete)
      this.#damage.change(equal, (record) => withoutNote(record, 'unexplained'));
    this.#dismissWitnesses(equal);
  }

  #dismissWitnesses(legs: LegMask): void {
    const witnesses = intersection(legs, this.#damage.crashWitnesses);
    if (witnesses !== NO_LEGS)
      this.#damage.change(witnesses, (record) => ({ ...record, isCrashWitness: undefined }));
  }

  /**
   * Applies what other nodes have written to the shared log. Two facts may be missing from the news, and are
   * added here: the writes that a leg has missed under a mark of this node, and that the legs in `lossy` may
   * have lost their caches.
   */
  learn({ region, isComplete, ...news }: RegionNews, lossy: LegMask): void {
    const map = this.#map;
    const logged = news.outOfSync as LegMask;
    const outOfSync = isComplete ? logged : union(logged, map.outOfSyncLegs(region));
    const loggedBehind = without(logged, (news.unconfirmed ?? NO_LEGS) as LegMask);
    const ownBehind = isComplete ? NO_LEGS : map.behindLegs(region);
    const lost = without(lossy, map.unconfirmedLegs(region));
    const unconfirmed = without(outOfSync, union(union(loggedBehind, ownBehind), lost));
    // A leg has become unconfirmed, so a node has died here. It may not have flushed its writes.
    if (without(unconfirmed, map.unconfirmedLegs(region)) !== NO_LEGS) {
      this.#oldCaches = map.allLegs;
      // A flush that is already in flight clears `oldCaches` when it ends, although it may have begun before
      // the last writes of the dead node. So the blocks of the region also count as unflushed.
      this.unflushedBlocks.add(this.#geometry.rangeOf(region));
    }
    this.#keepVersions(region, outOfSync);
    map.set(region, outOfSync, unconfirmed);
    this.#mismatches.follow(region);
  }

  /**
   * Holds the legs whose version of a mismatch is at risk according to `news` from a shared log. This is
   * separate from `learn`, which gets no news about a region while that is being copied.
   *
   * Returns true if the region has an undecided mismatch. Its unconfirmed legs must then count as in sync,
   * because recovery would otherwise decide the mismatch by overwriting them.
   */
  protectVersions(news: Omit<RegionNews, 'isComplete'>, primary: LegIndex): boolean {
    const { region } = news;
    const outOfSync = news.outOfSync as LegMask;
    const behind = without(outOfSync, (news.unconfirmed ?? NO_LEGS) as LegMask);
    if (this.#mismatches.isKnown(region)) {
      const lacking = union(behind, this.#map.behindLegs(region));
      this.#keepVersions(region, lacking);
      // A leg that recovery has filled has a version again, and may become the last one with it.
      const held = this.#damage.heldIn(this.#geometry.rangeOf(region));
      const filled = without(this.#map.allLegs, union(lacking, held));
      this.#mismatches.setVersions(region, union(this.#mismatches.versionsIn(region), filled));
    }
    const staysInSync = this.#mismatches.isKnown(region) && this.isUndecided(region);
    this.#extendHold(region, primary, staysInSync ? behind : outOfSync);
    return staysInSync;
  }

  /** A shared log has another record of damage for `leg`. */
  learnDamage(leg: number, record: LegDamage): void {
    const wasHeld = this.#damage.of(leg as LegIndex).disputed;
    this.#damage.change(maskOf(leg as LegIndex), () => record);
    if (wasHeld !== record.disputed) this.#map.setHeld(this.#wholeHolds());
  }

  /** `count`: as for `SyncMap.set`. */
  #apply(region: RegionIndex, legs: LegMask, event: StandingEvent, count = 1): void {
    const map = this.#map;
    invariant(region + count <= map.regionCount, 'only a region of the mirror has a standing');
    for (const leg of legsOf(legs))
      map.setStanding(region, leg, standingAfter(map.standingOf(region, leg), event), count);
    if (map.unconfirmedLegs(region) === NO_LEGS)
      this.foreignBytes.forgetHidden(region, region + count);
  }

  /**
   * Call it before `legs` go out of sync. If the region has a mismatch, they may have the only right version
   * of a block, so they are held, unless the mismatch is decided.
   */
  #keepVersions(region: RegionIndex, legs: LegMask): void {
    if (!this.#mismatches.has(region)) return;
    const atRisk = intersection(legs, this.#mismatches.versionsIn(region));
    if (this.isUndecided(region)) this.hold(this.#geometry.rangeOf(region), atRisk);
    this.#mismatches.dropVersions(region, legs);
  }

  /**
   * Another node can make a leg the primary before the hold on that leg is stored. Nothing overwrites the
   * primary, so the versions at risk are then those of the legs that are out of sync. These are held, too.
   */
  #extendHold(region: RegionIndex, primary: LegIndex, outOfSync: LegMask): void {
    const { disputed } = this.#damage.of(primary);
    if (disputed === undefined || !overlaps(disputed, this.#geometry.rangeOf(region))) return;
    const targets = union(outOfSync, this.#map.outOfSyncLegs(region));
    for (const range of disputed) this.hold(range, targets);
  }

  /** Takes the vote from `legs`. */
  #noteAbsent(legs: LegMask): void {
    if (!this.#unsettled.isEmpty) this.#absentLegs = union(this.#absentLegs, legs);
  }

  /**
   * The legs that are held in all regions. One that is held for unverified blocks is held only in their
   * regions, because recovery must go on to find all such blocks, and to give the others a second copy.
   */
  #wholeHolds(): LegMask {
    const unverified = this.#damage.graded('unverified');
    const isWhole = (leg: LegIndex): boolean =>
      withoutBytes(this.#damage.of(leg).disputed ?? NO_BYTES, unverified).length > 0;
    return maskOfLegs(legsOf(this.#damage.heldLegs).filter(isWhole));
  }
}

const NO_RANGES: readonly ByteRanges[] = [];

function* asRuns(regions: Iterable<RegionIndex>): Generator<RegionRange> {
  for (const first of regions) yield { first, count: 1 };
}
