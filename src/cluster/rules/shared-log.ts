/**
 * The dirty log that several nodes share, as the engine of one node sees it. It knows regions, not
 * keys: the log client (log-client.ts) turns its changes into transactions and reports what other
 * nodes have written.
 *
 *   engine ──mark, clear, claim, complete──▶ SharedLog ──changes──▶ LogClient ──▶ etcd
 *   engine ◀────────────news──────────────── SharedLog ◀──facts──── LogClient ◀──
 *
 * Invariants:
 * - a region that this node has marked is not recovered by another one, so facts about it can only
 *   add legs that are out of sync;
 * - while this node copies a region, and until the log knows of it, other facts about the region are
 *   out of date and ignored.
 */

import { invariant } from '../../core/invariant.ts';
import {
  byteCount,
  type RegionCount,
  type RegionIndex,
  regionCount,
  SECTOR_BYTES,
} from '../../core/units.ts';
import { valueRuns } from '../../core/value-runs.ts';
import { type LegMask, NO_LEGS } from '../../engine/leg-mask.ts';
import type {
  DirtyLog,
  LogEpoch,
  LogTraits,
  LogWrite,
  RecoveredRun,
  RegionNews,
  RunLegs,
  SharedChanges,
} from '../../engine/log/dirty-log.ts';
import { encodeLog } from '../../engine/log/disk-format.ts';
import { RegionBitset } from '../../engine/log/region-bitset.ts';
import { CHUNK_REGIONS, chunkOf } from './keys-and-chunks.ts';

/** What the log says about a region. */
export interface RegionFact extends Omit<RegionNews, 'isComplete'> {
  /** Another node is copying the region. */
  readonly isClaimed: boolean;
}

/**
 * How many chunks get their clears in one write of the log, besides those in which it marks or claims anyway.
 * The number is small if requests wait for the write (`marks`), and otherwise about fills one transaction.
 */
const CLEARED_CHUNKS = { marks: 2, clears: 48 } as const;

/**
 * How much longer the sweep pauses for each chunk to which it has added a missing region. That stores the
 * lists of the chunk again, about 10 KB. With `min`, sweeps use a quarter of the budget (history-budget.ts).
 */
const CHANGED_CHUNK_MS = { min: 20, max: 200 } as const;
/**
 * A sweep that adds fewer missing regions than this to a chunk pauses longer, in proportion. Waiting for more
 * regions would save nothing, because the growing lists of marks would cost more than the sweeps.
 */
const WORTHWHILE_REGIONS = 60;

/** See torn-regions.ts. */
interface TornLegs {
  legsWithVersions(region: RegionIndex): LegMask;
  noteCopy(region: RegionIndex): void;
}

export class SharedLog implements DirtyLog {
  readonly traits: LogTraits;
  readonly regionCount: RegionCount;
  durableEpoch: LogEpoch = 0;
  /** For each region: the legs that are out of sync according to the log. */
  readonly #outOfSync: Uint16Array;
  /** Regions that another node is copying. */
  readonly #claimedByOthers = new Set<RegionIndex>();
  /** For each region: 0 if this node has not marked it, otherwise the epoch of the mark plus 1. */
  readonly #marks: Float64Array;
  #cleanCount = 0;
  readonly #claims = new Map<RegionIndex, 'asked' | 'granted' | 'refused'>();
  /** Regions that this node copies, with the epoch of the grant, until the log knows the result. */
  readonly #copying = new Map<RegionIndex, LogEpoch>();
  /** Holes that recovery has passed without a claim or a mark, until the log has recorded that. */
  #passing: (RecoveredRun & { readonly epoch: LogEpoch })[] = [];
  /** Changes for the next write. */
  #newMarks = new Set<RegionIndex>();
  readonly #clears = new WaitingClears();
  /** By chunk: how many missing regions clears have added since `takeClearCostMs`. */
  readonly #changedChunks = new Map<number, number>();
  #newClaims = new Set<RegionIndex>();
  #releases = new Set<RegionIndex>();
  #completes: RecoveredRun[] = [];
  #inFlight: SharedChanges | null = null;
  #clearsInFlight = new WaitingClears();
  #nextEpoch: LogEpoch = 1;

  readonly #torn: TornLegs | null;

  constructor(outOfSync: Uint16Array, isUsedByOthers = true, torn: TornLegs | null = null) {
    this.#torn = torn;
    this.traits = {
      hasOtherWriters: true,
      isUsedByOthers,
      knowsMissedWrites: true,
      keepsMarks: true,
    };
    this.#marks = new Float64Array(outOfSync.length);
    for (const { count, value } of valueRuns(outOfSync)) if (value === 0) this.#cleanCount += count;
    this.#outOfSync = outOfSync;
    this.regionCount = regionCount(outOfSync.length);
  }

  tornLegs(region: RegionIndex): LegMask {
    return this.#torn?.legsWithVersions(region) ?? NO_LEGS;
  }

  isClean(region: RegionIndex): boolean {
    return this.#outOfSync[region] === 0 && this.#markOf(region) === null;
  }

  cleanCount(): RegionCount {
    return regionCount(this.#cleanCount);
  }

  mark(region: RegionIndex): LogEpoch {
    const marked = this.#markOf(region);
    if (marked !== null) return marked;
    const clear = this.#clears.remove(region);
    if (clear === undefined) this.#newMarks.add(region);
    const epoch = clear?.epoch ?? this.#nextEpoch;
    this.#set(region, epoch, this.#outOfSync[region] ?? 0);
    return epoch;
  }

  /** The `unconfirmed` legs are not stored as missing, because the log already lists the region as torn. */
  clear(region: RegionIndex, outOfSync: number, unconfirmed = 0): void {
    const epoch = this.#markOf(region);
    if (epoch === null) return;
    const known = this.#outOfSync[region] ?? 0;
    if ((outOfSync & ~known) !== 0) {
      const chunk = chunkOf(region);
      this.#changedChunks.set(chunk, (this.#changedChunks.get(chunk) ?? 0) + 1);
    }
    this.#set(region, null, known | outOfSync);
    if (!this.#newMarks.delete(region)) this.#clears.add(region, outOfSync & ~unconfirmed, epoch);
  }

  takeClearCostMs(): number {
    const { min, max } = CHANGED_CHUNK_MS;
    let costMs = 0;
    for (const regions of this.#changedChunks.values())
      costMs += Math.min(max, min * Math.max(1, WORTHWHILE_REGIONS / regions));
    this.#changedChunks.clear();
    return costMs;
  }

  admits(region: RegionIndex): boolean {
    return !this.#claimedByOthers.has(region) && !this.#isPassing(region);
  }

  claim(region: RegionIndex): 'yes' | 'no' | 'later' {
    const claim = this.#claims.get(region);
    if (claim === undefined) {
      this.#claims.set(region, 'asked');
      this.#newClaims.add(region);
    }
    if (claim === 'refused') this.#claims.delete(region);
    return claim === 'granted' ? 'yes' : claim === 'refused' ? 'no' : 'later';
  }

  /** A region that was copied stays marked by this node until the legs have been flushed. */
  complete(region: RegionIndex, outOfSync: number): void {
    if (this.#claims.get(region) !== 'granted') return;
    this.#claims.delete(region);
    const isCopied = ((this.#outOfSync[region] ?? 0) & ~outOfSync) !== 0;
    const since = this.#copying.get(region) ?? 0;
    if (isCopied) this.#recover({ region, end: region + 1, outOfSync, since });
    else this.#release(region);
  }

  pass(run: RecoveredRun): void {
    invariant(!this.traits.isUsedByOthers, 'only a claim keeps other nodes from writing');
    this.#passing.push({ ...run, epoch: this.#nextEpoch });
    for (let { region } = run; region < run.end; ) {
      const end = Math.min(run.end, (chunkOf(region) + 1) * CHUNK_REGIONS);
      this.#recover({ ...run, region, end });
      region = end as RegionIndex;
    }
  }

  owes(): 'nothing' | 'clears' | 'marks' {
    const urgent = [this.#newMarks, this.#newClaims, this.#releases];
    if (this.#completes.length > 0 || urgent.some(({ size }) => size > 0)) return 'marks';
    return this.#clears.isEmpty ? 'nothing' : 'clears';
  }

  takeWrite(): LogWrite | null {
    const owed = this.owes();
    if (this.#inFlight !== null || owed === 'nothing') return null;
    // Each passed run marks a chunk. Clear one more chunk for each, so that these marks do not pile up.
    const cleared = CLEARED_CHUNKS[owed] + this.#passing.length;
    this.#clearsInFlight = this.#clears.take([...this.#newMarks, ...this.#newClaims], cleared);
    const changes: SharedChanges = {
      marks: [...this.#newMarks],
      clears: this.#clearsInFlight.list(),
      claims: [...this.#newClaims],
      releases: [...this.#releases],
      completes: this.#completes,
    };
    this.#inFlight = changes;
    this.#newMarks = new Set();
    this.#newClaims = new Set();
    this.#releases = new Set();
    this.#completes = [];
    const epoch = this.#nextEpoch;
    this.#nextEpoch += 1;
    return { epoch, parts: [], durable: owed === 'marks', changes };
  }

  /** The log client repeats a transaction until it is committed. */
  writeEnded(ok: boolean): void {
    invariant(ok && this.#inFlight !== null, 'a write of a shared log ends when it is committed');
    this.#inFlight = null;
    this.durableEpoch = this.#nextEpoch - 1;
  }

  /**
   * The write in flight was committed, and `facts` are the facts about its regions since then. Call
   * it, and pass the news to the engine, before the engine learns that the write has ended.
   */
  committed(facts: readonly RegionFact[], granted: ReadonlySet<RegionIndex>): RegionNews[] {
    const { claims = [], completes = [] } = this.#inFlight ?? {};
    this.#clearsInFlight = new WaitingClears();
    for (const { region } of completes) this.#copying.delete(region);
    this.#passing = this.#passing.filter(({ epoch }) => epoch === this.#nextEpoch);
    const news = this.changed(facts);
    for (const region of claims) {
      const isGranted = granted.has(region);
      this.#claims.set(region, isGranted ? 'granted' : 'refused');
      if (isGranted) this.#copying.set(region, this.#nextEpoch - 1);
      else this.#release(region);
    }
    return news;
  }

  /** Other nodes may have changed these regions. */
  changed(facts: readonly RegionFact[]): RegionNews[] {
    const news: RegionNews[] = [];
    for (const { region, outOfSync, unconfirmed, isClaimed } of facts) {
      if (isClaimed) this.#claimedByOthers.add(region);
      else this.#claimedByOthers.delete(region);
      if (this.#copying.has(region) || this.#isPassing(region)) continue;
      const mark = this.#markOf(region);
      this.#set(region, mark, outOfSync);
      const isMarked =
        mark !== null || this.#clears.has(region) || this.#clearsInFlight.has(region);
      news.push({ region, outOfSync, unconfirmed, isComplete: !isMarked });
    }
    return news;
  }

  rewrite(): void {}

  copy(): Uint8Array {
    const cleanBits = new RegionBitset(this.regionCount);
    for (let region = 0; region < this.regionCount; region += 1) {
      if (this.isClean(region as RegionIndex)) cleanBits.set(region as RegionIndex);
    }
    return encodeLog(cleanBits, byteCount(SECTOR_BYTES));
  }

  #markOf(region: RegionIndex): LogEpoch | null {
    const stored = this.#marks[region] ?? 0;
    return stored === 0 ? null : stored - 1;
  }

  #set(region: RegionIndex, mark: LogEpoch | null, outOfSync: number): void {
    this.#cleanCount -= Number(this.isClean(region));
    this.#marks[region] = mark === null ? 0 : mark + 1;
    this.#outOfSync[region] = outOfSync;
    this.#cleanCount += Number(this.isClean(region));
  }

  #isPassing(region: RegionIndex): boolean {
    return this.#passing.some((run) => contains(run, region));
  }

  #recover(run: RecoveredRun): void {
    this.#completes.push(run);
    for (let { region } = run; region < run.end; region++) {
      this.#clears.remove(region);
      this.#newMarks.delete(region);
      this.#torn?.noteCopy(region);
      this.#set(region, 0, run.outOfSync);
    }
  }

  #release(region: RegionIndex): void {
    this.#copying.delete(region);
    this.#releases.add(region);
  }
}

const contains = (run: RunLegs, region: RegionIndex): boolean =>
  run.region <= region && region < run.end;

interface Clear extends RunLegs {
  end: number;
  /** The epoch of the mark. */
  readonly epoch: LogEpoch;
}

/**
 * The clears that a shared log has not written yet. A sweep clears regions in hundreds of chunks,
 * which takes many transactions; they are taken in portions, so that marks do not wait for all.
 */
class WaitingClears {
  /** The chunk that has waited longest is the first. None is empty. */
  readonly #chunks = new Map<number, Clear[]>();

  get isEmpty(): boolean {
    return this.#chunks.size === 0;
  }

  has(region: RegionIndex): boolean {
    return this.#chunks.get(chunkOf(region))?.some((run) => contains(run, region)) === true;
  }

  add(region: RegionIndex, outOfSync: number, epoch: LogEpoch): void {
    const runs = this.#chunks.get(chunkOf(region)) ?? [];
    const last = runs.at(-1);
    if (last === undefined) this.#chunks.set(chunkOf(region), runs);
    if (last?.end === region && last.outOfSync === outOfSync && last.epoch === epoch) last.end += 1;
    else runs.push({ region, end: region + 1, outOfSync, epoch });
  }

  remove(region: RegionIndex): Clear | undefined {
    const runs = this.#chunks.get(chunkOf(region));
    const run = runs?.find((one) => contains(one, region));
    if (runs === undefined || run === undefined) return undefined;
    const rests = [
      { ...run, end: region },
      { ...run, region: (region + 1) as RegionIndex },
    ];
    runs.splice(runs.indexOf(run), 1, ...rests.filter((rest) => rest.region < rest.end));
    if (runs.length === 0) this.#chunks.delete(chunkOf(region));
    return run;
  }

  /** Removes the clears in the chunks of `regions`, and in the `others` that have waited longest. */
  take(regions: readonly RegionIndex[], others: number): WaitingClears {
    const numbers = new Set(regions.map(chunkOf));
    const countMax = numbers.size + others;
    for (const number of this.#chunks.keys()) {
      if (numbers.size === countMax) break;
      numbers.add(number);
    }
    const taken = new WaitingClears();
    for (const number of numbers) {
      const clears = this.#chunks.get(number);
      if (clears !== undefined) taken.#chunks.set(number, clears);
      this.#chunks.delete(number);
    }
    return taken;
  }

  list(): Clear[] {
    return [...this.#chunks.values()].flat();
  }
}
