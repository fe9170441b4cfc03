/**
 * Knows what each sector of the mirror should contain, and what mirrorctl can know of it. It looks
 * only at the files of the legs and at `status --json`.
 *
 * Each sector is filled with a number: a new one for each write, a negative one for each damage.
 *
 * The mirror can tell damage from right data if its block has a sum, or once `status` has reported it.
 * A crash discards no sum of a flushed write. All other damage is a *doubt*, and so is that in a block which
 * `status` names as unverified or interrupted: the mirror may serve it and copy it, so the block has no
 * protection until it is written again, or the damage is reported.
 */
import type { ByteRange, ByteRanges } from '../../src/core/byte-ranges.ts';
import { bytesIn, endOf, overlaps, unitsOf } from '../../src/core/byte-ranges.ts';
import type { LegStatus, MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { findDiffering } from './differences.ts';
import { freePagesOfState, valueAt } from './disasters.ts';
import { pathsOf } from './evidence.ts';
import { excuse } from './excuses.ts';
import type { File } from './machine/files.ts';
import { PAGE, SECTOR, unitsIn } from './machine/files.ts';
import type { Kernel } from './machine/kernel.ts';
import { TIMER_SLACK_MS } from './session.ts';
import { Violation } from './steps.ts';

interface Sector {
  readonly offset: number;
  readonly block: Block;
  /** Several after a write without an answer. Null: the mirror has grown, so anything is right. */
  right: number[] | null;
  /** What it had before the last write that has succeeded. */
  former?: number | undefined;
  /** What a power failure may bring back. */
  unflushed: number[];
  /** It has a right copy that the mirror must not destroy. */
  isOwed: boolean;
  /** A leg had it right at the last look. */
  hadCopy: boolean;
  /** A confirmed question has named it. */
  isNamed: boolean;
  /** It was given up, so reads must fail. */
  isLost: boolean;
}

interface Block {
  sum: 'none' | 'unflushed' | 'stored';
  /** A sum that was computed from the legs is stored by this time. */
  storedAtMs?: number;
  readonly doubts: Set<number>;
  /** The old data of a leg that has silently lost a write. */
  readonly undone: Set<number>;
}

interface Leg {
  readonly path: string;
  /** Regions in which the mirror may count it as one that has missed a write. */
  readonly missed: Set<number>;
  /** It has left, filled up or was taken offline, and `status` has not shown it in sync since. */
  isDisturbed: boolean;
  /** It has missed no write, and the state file says so. A crash alone does not end that. */
  isComplete: boolean;
  /** When the state file says so at the latest: nothing waits for the record of an improvement. */
  recordedAtMs: number;
  missedUntilRecorded: readonly number[];
  hadDamage: boolean;
  /** Sectors that a fault has hit on this very leg. */
  readonly hit: Set<Sector>;
  /** Those that `status` has reported. */
  readonly reported: Set<Sector>;
  /** Those that it had reported when the state file could last be written. */
  recorded: Set<Sector>;
  /** Those that were hit after their repair, while `status` still named the earlier damage. */
  readonly hitAgain: Set<Sector>;
}

const TICK_MS = 1000;
const isDamage = (value: number): boolean => value < 0;

export class Oracle {
  status: MirrorStatus;
  readonly #kernel: Kernel;
  readonly #sectors: Sector[] = [];
  #legs: Leg[] = [];
  /** Damage that the mirror has reported. */
  readonly #known = new Set<number>();
  /** What it had reported when it could last write the state file. */
  #recorded = new Set<number>();
  /** Damage that a question should have named. It stays wrong, even if its sum is dropped. */
  readonly #unnamed = new Set<number>();
  /** Wrong data that the administrator has declared right. */
  readonly #accepted = new Set<number>();
  /** Regions that the log may have marked for a write. */
  readonly #written = new Set<number>();
  /** `OFFSET VALUE`: a fault has taken it from a leg unseen, so a backup may still have it. */
  #vanished = new Set<string>();
  /** By sector: what the legs had when a read or a backup began. */
  #readable: number[][] = [];
  /** The blocks of the current write that keep a sum even if it covers only a part of them. */
  #verifiable = new Set<Block>();
  /** Legs may differ in a block that has no sum, so the mirror may have a reason to hold one of them. */
  #mayHold = false;
  #lastValue = 2 ** 20;

  /** The legs are equal and right. */
  constructor(kernel: Kernel, status: MirrorStatus) {
    this.#kernel = kernel;
    this.status = status;
    this.#resize(status.sizeBytes);
    this.#legs = status.legs.map(({ path }) => newLeg(path, []));
    for (const sector of this.#sectors) {
      sector.right = [this.#valueOn(this.#legs[0] as Leg, sector)];
      sector.block.sum = status.checksums === null ? 'none' : 'stored';
    }
    this.#restart();
    this.#updateOwed();
  }

  /**
   * The oracle of a mirror that was imported, created again, or put back from a copy of its state.
   * What `sources` agree on is right. `areComplete`: the mirror knows that they have missed nothing.
   */
  successor(status: MirrorStatus, sources: readonly string[], areComplete: boolean): Oracle {
    const next = new Oracle(this.#kernel, status);
    [next.#lastValue, next.#vanished] = [this.#lastValue, this.#vanished];
    next.#mayHold = true;
    const trusted = next.#legs.filter(({ path }) => sources.includes(path));
    for (const sector of next.#sectors) next.#adopt(sector, trusted);
    for (const leg of next.#legs) {
      const { isAway, isFull } = next.#fileOf(leg);
      leg.isDisturbed = isAway || isFull;
      leg.isComplete = false;
      // A state that is put back may still count that damage.
      leg.hadDamage ||= this.#legs.some(({ path, hadDamage }) => hadDamage && path === leg.path);
      if (!areComplete || !trusted.includes(leg) || leg.isDisturbed) next.#giveUp(leg);
    }
    next.#updateDoubts();
    next.#updateOwed();
    return next;
  }

  #adopt(sector: Sector, sources: readonly Leg[]): void {
    const values = sources.map((leg) => this.#valueOn(leg, sector)).filter(Number.isInteger);
    sector.right = values.filter((value) => !isDamage(value));
    sector.block.sum = 'none';
    const differs = new Set(values).size > 1;
    for (const value of differs ? values : []) this.#doubt(sector.block, value);
    for (const leg of this.#legs) {
      leg.hadDamage ||= differs;
      if (!isRight(sector, this.#valueOn(leg, sector))) leg.hit.add(sector);
    }
  }

  /** An older state has passed for the last one, so its sums may call right data wrong. */
  doubtAll(): void {
    for (const leg of this.#legs) {
      leg.hadDamage = true;
      for (const sector of this.#sectors) this.#doubt(sector.block, this.#valueOn(leg, sector));
    }
  }

  /** The legs that have missed no write. */
  get currentLegs(): string[] {
    return this.#legs.filter(({ missed }) => missed.size === 0).map(({ path }) => path);
  }

  /** Those of `currentLegs` that have not left or filled up. */
  get workingLegs(): string[] {
    const works = ({ missed, isDisturbed }: Leg): boolean => missed.size === 0 && !isDisturbed;
    return this.#legs.filter(works).map(({ path }) => path);
  }

  /** The first byte at which the first `bytes` of any file lack a write of this mirror. */
  findMissedWrite(path: string, bytes: number): number | null {
    const file = this.#kernel.files.get(path) as File;
    const isMissed = (sector: Sector): boolean => {
      if (sector.right === null || sector.isLost) return false;
      if (sector.offset >= bytes) return true;
      const value = valueAt(file, sector.offset);
      const { doubts, undone } = sector.block;
      return value >= 0 && !isRight(sector, value) && !doubts.has(value) && !undone.has(value);
    };
    return this.#sectors.find(isMissed)?.offset ?? null;
  }

  /** Returns the data to write. */
  beginWrite(range: ByteRange, isTrim: boolean): Buffer {
    const data = Buffer.alloc(range.length);
    const blocks = new Set(this.#sectorsIn(range).map(({ block }) => block));
    this.#mayHold ||= isTrim || [...blocks].some(({ sum }) => sum === 'none');
    this.#verifiable = new Set([...blocks].filter((block) => this.#canVerify(block)));
    for (const sector of this.#sectorsIn(range)) {
      if (sector.right === null) {
        sector.unflushed.push(...this.#legs.map((leg) => this.#valueOn(leg, sector)));
      }
      const value = isTrim ? 0 : ++this.#lastValue;
      fillSector(data, sector.offset - range.offset, value);
      sector.right?.push(value);
      this.#written.add(this.#regionOf(sector));
      for (const leg of this.#legs) {
        if (!this.#getsWrites(leg)) leg.missed.add(this.#regionOf(sector));
      }
    }
    for (const sector of this.#sectorsIn(range)) sector.block.sum = 'none';
    return data;
  }

  /** True if the block has a sum, and a leg that the mirror can read matches it. */
  #canVerify(block: Block): boolean {
    if (block.sum === 'none' || block.doubts.size > 0) return false;
    const sectors = this.#sectors.filter((sector) => sector.block === block);
    const matches = (leg: Leg, sector: Sector): boolean =>
      sector.right?.length === 1 &&
      isRight(sector, this.#valueOn(leg, sector)) &&
      !this.#isReported(leg, sector);
    return this.#legs.some(
      (leg) => this.#isInSync(leg) && sectors.every((one) => matches(leg, one)),
    );
  }

  /** The write has succeeded. */
  endWrite(range: ByteRange, data: Buffer): void {
    for (const sector of this.#sectorsIn(range)) {
      sector.unflushed.push(...(sector.right ?? []));
      sector.former = sector.right?.[0];
      sector.right = [data.readInt32LE(sector.offset - range.offset)];
      [sector.isNamed, sector.isLost] = [false, false];
      if (this.#verifiable.has(sector.block)) sector.block.sum = 'unflushed';
      const start = sector.offset - (sector.offset % PAGE);
      if (start < range.offset || Math.min(start + PAGE, this.status.sizeBytes) > endOf(range))
        continue;
      if (this.status.checksums !== null) sector.block.sum = 'unflushed';
      this.#clearedByFlush.add(sector.block);
    }
  }

  /** Until then a power failure may bring their doubts back. */
  readonly #clearedByFlush = new Set<Block>();

  flushed(): void {
    for (const sector of this.#sectors) sector.unflushed = [];
    for (const block of this.#clearedByFlush) block.doubts.clear();
    this.#clearedByFlush.clear();
    this.#changeSums('unflushed', 'stored');
  }

  deactivated(): void {
    this.#loseUnrecordedDamage();
    if (this.#legs.some((leg) => this.#isInSync(leg))) this.flushed();
    if (this.#legs.every((leg) => this.#isInSync(leg))) this.#written.clear();
    this.#changeSums('unflushed', 'stored');
    this.#restart();
  }

  /** `wasIdle`: no step was interrupted. */
  crashed(losesPower: boolean, wasIdle: boolean): void {
    for (const sector of losesPower ? this.#sectors : []) sector.right?.push(...sector.unflushed);
    if (wasIdle && !this.status.active) return;
    const differing = findDiffering(this.#kernel, pathsOf(this.status), this.status.sizeBytes);
    this.#mayHold ||= !wasIdle || differing.length > 0;
    this.#loseUnrecordedRecoveries();
    this.#loseUnrecordedDamage();
    if (losesPower) this.#changeSums('unflushed', 'none');
    // The interrupted step may be a long wait, in which the tick that stores them is late.
    this.#loseUnstoredSums(wasIdle ? 0 : TIMER_SLACK_MS);
    // The status does not say which extents are kept.
    for (const one of this.status.keptRegions ? this.#sectors : [])
      this.#written.add(this.#regionOf(one));
    this.#restart();
  }

  #loseUnrecordedRecoveries(): void {
    for (const leg of this.#legs) {
      if (leg.recordedAtMs <= this.#kernel.scheduler.nowMs) continue;
      leg.isComplete = false;
      for (const region of leg.missedUntilRecorded) leg.missed.add(region);
    }
  }

  #loseUnstoredSums(lateMs: number): void {
    for (const { block } of this.#sectors) {
      if ((block.storedAtMs ?? -lateMs) + lateMs > this.#kernel.scheduler.nowMs) block.sum = 'none';
    }
  }

  disturb(path: string): void {
    const leg = this.#legs.find((one) => one.path === path);
    if (leg === undefined) return;
    leg.isDisturbed = true;
    this.#mayHold ||= this.status.active;
    for (const region of this.#written) leg.missed.add(region);
    // A failed flush counts as a missed write, also in the regions that recovery has left dirty.
    const isJustRecovered = (this.status.dirtyRegions ?? 0) > this.#written.size;
    for (const sector of isJustRecovered ? this.#sectors : [])
      leg.missed.add(this.#regionOf(sector));
    this.#loseSumsWithoutGoodLeg();
  }

  /** A failed flush of the last good leg costs the sums of the unflushed writes. */
  #loseSumsWithoutGoodLeg(): void {
    const hasGoodLeg = this.#legs.some((one) => one.isComplete && this.#isInSync(one));
    if (!this.status.active || hasGoodLeg || !this.#legs.some((one) => one.isDisturbed)) return;
    this.#changeSums('unflushed', 'none');
  }

  /** `use`: damage that the mirror can notice by the time of modification. */
  spoil(path: string, range: ByteRange, fault: 'damage' | 'unreadable' | 'use'): void {
    const leg = this.#legs.find((one) => one.path === path);
    if (leg === undefined) return;
    const file = this.#fileOf(leg);
    for (const sector of this.#sectorsIn(range).filter(({ offset }) => offset < file.size)) {
      const page = Math.floor(sector.offset / PAGE);
      if (isRight(sector, this.#valueOn(leg, sector))) leg.hitAgain.add(sector);
      if (fault !== 'use') this.#vanished.add(`${sector.offset} ${this.#valueOn(leg, sector)}`);
      if (fault === 'unreadable') file.unreadable.add(sector.offset / SECTOR);
      else fillSector(file.bytes, sector.offset, -++this.#lastValue);
      file.allocated.add(page);
      file.durable.delete(page);
      leg.hit.add(sector);
      leg.reported.delete(sector);
      sector.isOwed = false;
    }
    this.#updateDoubts();
    this.#updateOwed();
  }

  /** After a crash, two legs that agree count more than a sum. */
  forget(path: string, range: ByteRange): void {
    const leg = this.#legs.find((one) => one.path === path);
    if (leg === undefined) return;
    for (const sector of this.#sectorsIn(range)) {
      if (sector.former === undefined || Number.isNaN(this.#valueOn(leg, sector))) continue;
      this.#vanished.add(`${sector.offset} ${this.#valueOn(leg, sector)}`);
      fillSector(this.#fileOf(leg).bytes, sector.offset, sector.former);
      this.#fileOf(leg).durable.delete(Math.floor(sector.offset / PAGE));
      const sharing = this.#legs.filter((one) => this.#valueOn(one, sector) === sector.former);
      if (sharing.length > 1 || sector.block.sum !== 'stored')
        this.#doubt(sector.block, sector.former);
      sector.block.undone.add(sector.former);
      leg.hit.add(sector);
      leg.hadDamage = true;
    }
    this.#updateOwed();
  }

  /** The administrator has agreed to lose the bytes `named` and the data of `legs`. */
  confirm(named: ByteRanges, legs: readonly string[]): void {
    for (const sector of named.flatMap((range) => this.#sectorsIn(range))) sector.isNamed = true;
    for (const leg of this.#legs) if (legs.includes(leg.path)) this.#giveUp(leg);
  }

  /** A confirmed resize that is interrupted may have dropped only the sums of the bytes that it cuts off. */
  confirmCut(sizeBytes: number): void {
    for (const { offset, block } of this.#sectors) if (offset >= sizeBytes) block.sum = 'none';
  }

  /** It will be overwritten, so it counts as a new leg. */
  #giveUp(leg: Leg): void {
    leg.isComplete = false;
    for (const sector of this.#sectors) leg.missed.add(this.#regionOf(sector));
  }

  /** Before `--source` or `--from`. Returns what to call unless the command is refused. */
  overrule(path: string, dropsSums: boolean, regions = '0-Infinity'): (mayAsk: boolean) => void {
    const leg = this.#legs.find((one) => one.path === path);
    const values = leg === undefined ? [] : this.#sectors.map((one) => this.#valueOn(leg, one));
    const [first = 0, last = first] = regions.split('-').map(Number);
    const isCovered = (sector: Sector) =>
      this.#regionOf(sector) >= first && this.#regionOf(sector) <= last;
    // A bad sector that nothing has met is reported only as long as the wrong data that was there.
    const met = (leg && this.#statusOf(leg).damage?.unreadable) ?? null;
    return (mayAsk) => {
      for (const [index, value] of values.entries()) {
        const sector = this.#sectors[index];
        if (sector === undefined || !isCovered(sector)) continue;
        this.#declareRight(sector, value, mayAsk);
        if (sector.isNamed && !covers(met, sector.offset)) leg?.reported.delete(sector);
      }
      this.#mayHold = true;
      if (dropsSums) this.#startFrom(leg);
    };
  }

  /** Whether the leg has unreported damage, while another leg may keep a check from finding it. */
  hidesDamageOn(path: string): boolean {
    const leg = this.#legs.find((one) => one.path === path);
    const isDegraded = this.#legs.some(({ isDisturbed, missed }) => isDisturbed || missed.size > 0);
    if (leg === undefined || this.status.active || !isDegraded) return false;
    return this.#sectors.some((sector) => {
      const value = this.#valueOn(leg, sector);
      return isDamage(value) && sector.isOwed && !this.#known.has(value);
    });
  }

  #startFrom(source: Leg | undefined): void {
    this.#changeSums('stored', 'none');
    for (const leg of this.#legs) if (leg !== source) this.#giveUp(leg);
  }

  /** `mayAsk`: the command was interrupted, perhaps before its question. */
  #declareRight(sector: Sector, value: number, mayAsk: boolean): void {
    if (Number.isNaN(value) || (!isDamage(value) && isRight(sector, value))) return;
    if (isDamage(value) && sector.isOwed && !sector.isNamed) {
      if (!mayAsk) this.#unnamed.add(value);
      return;
    }
    this.#known.delete(value);
    this.#accepted.add(value);
    this.#doubt(sector.block, value);
  }

  /** Check 1, after a step. `isRemoval`: the administrator has removed a leg. */
  observe(status: MirrorStatus, isRemoval: boolean): void {
    if (!isRemoval) this.#endCompleteReplacement(status.legs);
    const before = this.#legs;
    // A running check may have found the damage only after the removal.
    const mayFindLater = isRemoval && this.status.check?.state === 'running';
    this.status = status;
    this.#resize(status.sizeBytes);
    const all = unitsIn(0, status.sizeBytes, status.regionSizeBytes);
    this.#legs = status.legs.map(
      ({ path }) => before.find((leg) => leg.path === path) ?? newLeg(path, all),
    );
    this.#dropSumsThatMayLack();
    this.noteGrades(status);
    if (!mayFindLater) this.#updateDoubts();
    this.#refuseDestroyed(before, isRemoval);
    if (mayFindLater) this.#updateDoubts();
    this.#noteRecordedDamage();
    if (isRemoval) this.#loseSumsWithoutGoodLeg();
    if (status.active && status.health === 'ok') this.#refuseForgotten();
    this.#refuseFalseAlarm();
    this.#refuseNeedlessHold();
    this.#refuseFalseComfort();
    this.#refuseFalseCopies();
    this.#learn();
    this.#dropSumsThatMayLack();
    if (!status.active) this.#restart();
    this.#updateOwed();
  }

  #dropSumsThatMayLack(): void {
    if (this.#mayLackSums()) for (const { block } of this.#sectors) block.sum = 'none';
  }

  /** New ones may not fit when space is short. */
  #mayLackSums(): boolean {
    return this.status.checksums === null || freePagesOfState(this.#kernel) < Infinity;
  }

  /** A leg that has only missed writes while it was away must catch up by itself. */
  #refuseNeedlessHold(): void {
    this.#mayHold ||=
      this.#mayLackSums() || this.#legs.some(({ hadDamage, hit }) => hadDamage || hit.size > 0);
    const { active, problems, legs } = this.status;
    if (!active || !problems.includes('leg-held')) return;
    // One that is away is named, too, until it was compared.
    if (legs.every(({ works }) => works) && !excuse('leg held', this.#mayHold))
      throw new Violation('alarm', 'a leg is held, although it has only missed writes');
  }

  #refuseFalseAlarm(): void {
    if (this.status.checksums?.healingStopped && !this.#legs.some(({ hadDamage }) => hadDamage)) {
      throw new Violation('advice', 'healing has stopped, although no leg was ever damaged');
    }
    const { verdict, legs, lostRanges } = this.status;
    if (verdict.safety !== 'lost' || lostRanges.length > 0) return;
    const has = (leg: Leg, sector: Sector): boolean => {
      const value = this.#valueOn(leg, sector);
      return isRight(sector, value) && !isDamage(value);
    };
    // A write that got no answer may count as not made, and then its bytes are still damaged.
    const isUnanswered = (leg: Leg, sector: Sector): boolean =>
      this.#valueOn(leg, sector) !== sector.right?.[0] && this.#isReported(leg, sector);
    const hasDoubts = this.#sectors.some(({ block }) => block.doubts.size > 0);
    for (const [index, leg] of this.#legs.entries()) {
      if (legs[index]?.outOfSyncRegions !== 0 || !this.#sectors.every((one) => has(leg, one)))
        continue;
      const isRewritten = this.#sectors.some((one) => isUnanswered(leg, one));
      if (excuse('lost in doubt', hasDoubts) || excuse('lost although rewritten', isRewritten))
        continue;
      throw new Violation('verdict', `"${verdict.text}", but ${leg.path} has it all`);
    }
  }

  /** The daemon ends. Only it has known what it found while `status` said that it cannot write the state file. */
  #loseUnrecordedDamage(): void {
    if (!this.#isUnrecorded()) return;
    for (const value of this.#known) {
      if (excuse('damage forgotten', !this.#recorded.has(value))) this.#known.delete(value);
    }
    for (const { reported, recorded } of this.#legs) {
      for (const sector of reported)
        if (excuse('damage forgotten', !recorded.has(sector))) reported.delete(sector);
    }
  }

  #noteRecordedDamage(): void {
    if (this.#isUnrecorded()) return;
    this.#recorded = new Set(this.#known);
    for (const leg of this.#legs) leg.recorded = new Set(leg.reported);
  }

  #isUnrecorded(): boolean {
    return this.status.problems.includes('state-file-unwritable');
  }

  /** Each leg that the verdict names has all data, except for damage that nothing has met. */
  #refuseFalseComfort(): void {
    const { verdict } = this.status;
    if (verdict.safety !== 'safe') return;
    const named = this.#legs.filter((_, index) => verdict.legs.includes(index));
    if (named.length === 0) throw new Violation('verdict', `no leg is named: ${verdict.text}`);
    for (const leg of named) {
      const bad = this.#sectors.filter((sector) => !isRight(sector, this.#valueOn(leg, sector)));
      const lacked = bad.find((sector) => this.#isKnownToLack(leg, sector));
      if (lacked === undefined) {
        excuse('corrupt leg called safe', bad.length > 0);
        continue;
      }
      const truth = `at byte ${lacked.offset} ${this.#describe(lacked)}`;
      throw new Violation('verdict', `"${verdict.text}", but ${truth}`);
    }
  }

  #refuseFalseCopies(): void {
    const { copies } = this.status.verdict;
    if (copies === null) return;
    const scarce = this.#sectors.find(
      (sector) => this.#legs.filter((leg) => !this.#isKnownToLack(leg, sector)).length < copies,
    );
    if (scarce === undefined) return;
    throw new Violation(
      'verdict',
      `${copies} copies, but at byte ${scarce.offset} ${this.#describe(scarce)}`,
    );
  }

  #isKnownToLack(leg: Leg, sector: Sector): boolean {
    const value = this.#valueOn(leg, sector);
    if (isRight(sector, value) || sector.block.doubts.has(value)) return false;
    if (Number.isNaN(value)) return leg.reported.has(sector);
    return !this.#isSilent(sector, value);
  }

  /** Wrong data that the mirror can find only by reading it. */
  #isSilent({ block }: Sector, value: number): boolean {
    return isDamage(value) ? !this.#known.has(value) : block.undone.has(value);
  }

  /** A replacement that was complete has ended before the step could find any damage. */
  #endCompleteReplacement(legs: readonly LegStatus[]): void {
    const { active, inSyncRegions, regionCount } = this.status;
    const wasComplete = active && inSyncRegions === regionCount;
    if (wasComplete && legs.length < this.#legs.length) this.detachedFirst(legs);
  }

  /** The legs that are gone were detached before the step has found any damage. */
  detachedFirst(remaining: readonly LegStatus[]): void {
    const before = this.#legs;
    this.#legs = before.filter((leg) => remaining.some(({ path }) => path === leg.path));
    if (this.#legs.length === before.length) return;
    this.#refuseDestroyed(before, false);
    this.#updateOwed();
  }

  #refuseDestroyed(before: readonly Leg[], isRemoval: boolean): void {
    const lost = this.#sectors.find((sector) => this.#isDestroyed(sector, before, isRemoval));
    if (lost === undefined) return;
    throw new Violation(
      'last copy',
      `no leg has byte ${lost.offset} any more: ${this.#describe(lost)}`,
    );
  }

  beginRead(): void {
    this.#readable = this.#sectors.map((one) => this.#legs.map((leg) => this.#valueOn(leg, one)));
  }

  /** A record of changes that is incomplete leaves in a backup what no read could return. */
  #refuseOutdated(sector: Sector, value: number): void {
    if (this.#readable[sector.offset / SECTOR]?.includes(value)) return;
    if (this.#vanished.has(`${sector.offset} ${value}`)) return;
    if (this.#legs.some((leg) => this.#valueOn(leg, sector) === value)) return;
    const what = `${this.#nameOf(sector, value)} at byte ${sector.offset}`;
    throw new Violation('backup', `${what} is from no leg: ${this.#describe(sector)}`);
  }

  /** Check 2. */
  checkData(range: ByteRange, data: Uint8Array): void {
    const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
    for (const sector of this.#sectorsIn(range)) {
      const value = bytes.readInt32LE(sector.offset - range.offset);
      if (isRight(sector, value) || this.#mayServe(sector, value)) {
        this.#refuseOutdated(sector, value);
        continue;
      }
      const what = sector.isLost ? 'bytes that were given up' : this.#nameOf(sector, value);
      throw new Violation(
        'wrong read',
        `a read has returned ${what} at byte ${sector.offset}: ${this.#describe(sector)}`,
      );
    }
  }

  #mayServe({ block }: Sector, value: number): boolean {
    if (!block.doubts.has(value)) return false;
    if (this.#accepted.has(value)) return excuse('named leg served');
    return excuse(isDamage(value) ? 'corruption served' : 'old data served');
  }

  /** Check 3: a complete leg that works, and is right in the blocks of `range`. */
  findServingLeg(range: ByteRange = { offset: 0, length: this.status.sizeBytes }): string | null {
    const blocks = new Set(this.#sectorsIn(range).map(({ block }) => block));
    if ([...blocks].some(({ doubts }) => doubts.size > 0)) return null;
    const sectors = this.#sectors.filter(({ block }) => blocks.has(block));
    const isRightOn = (leg: Leg, sector: Sector): boolean => {
      const value = this.#valueOn(leg, sector);
      return !isDamage(value) && (isRight(sector, value) || (sector.isLost && value === 0));
    };
    const canCompare = this.#legs.every(({ isDisturbed }) => !isDisturbed);
    const serves = (leg: Leg): boolean =>
      (leg.isComplete || canCompare) &&
      !leg.isDisturbed &&
      leg.missed.size === 0 &&
      sectors.every((one) => isRightOn(leg, one));
    return this.#legs.find(serves)?.path ?? null;
  }

  /** True if a backup can be made, because the mirror must serve most of its blocks. */
  servesMostBlocks(): boolean {
    const blocks = [...unitsOf({ offset: 0, length: this.status.sizeBytes }, PAGE)];
    const served = blocks.filter((one) => !this.isLost(one) && this.findServingLeg(one) !== null);
    return 2 * bytesIn(served) > this.status.sizeBytes;
  }

  isLost(range: ByteRange): boolean {
    return this.#sectorsIn(range).some(({ isLost }) => isLost);
  }

  /** Check 2, without a read that happens to choose that leg. */
  #refuseForgotten(): void {
    if (this.#known.size === 0) return;
    const hasKnown = (sector: Sector) =>
      this.#legs.some((leg) => this.#known.has(this.#valueOn(leg, sector)));
    // Where the mirror has grown, anything is right.
    const isJudged = (one: Sector) => one.right !== null && one.block.doubts.size === 0;
    const sector = this.#sectors.find((one) => isJudged(one) && hasKnown(one));
    if (sector === undefined) return;
    throw new Violation(
      'wrong read',
      `the mirror is ok, but at byte ${sector.offset}: ${this.#describe(sector)}`,
    );
  }

  /** Commands decide by what the mirror has found, so damage that nobody has met cannot stop them. */
  #isDestroyed(sector: Sector, before: readonly Leg[], isRemoval: boolean): boolean {
    if (!sector.hadCopy || sector.isNamed) return false;
    const hasIt = (leg: Leg): boolean => isRight(sector, this.#valueOn(leg, sector));
    if (this.#legs.some(hasIt)) return false;
    if (excuse('unverified copy lost', sector.block.doubts.size > 0)) return false;
    const isUnnamed = this.#legs.some((leg) => this.#unnamed.has(this.#valueOn(leg, sector)));
    if (excuse('stale copy lost', !sector.isOwed && !isUnnamed)) return false;
    if (!before.some(hasIt)) return true;
    const isUnnoticed = (leg: Leg): boolean => {
      const value = this.#valueOn(leg, sector);
      return Number.isNaN(value) ? !leg.reported.has(sector) : this.#isSilent(sector, value);
    };
    const staying = this.#legs.filter(
      (leg) => before.includes(leg) && (leg.hit.has(sector) || !this.#isAwayFor(leg, sector)),
    );
    const mayDrop =
      isRemoval || (staying.length > 0 && staying.every(({ hit }) => hit.has(sector)));
    return !excuse('leg dropped', mayDrop && this.#legs.some(isUnnoticed));
  }

  #isAwayFor(leg: Leg, sector: Sector): boolean {
    return leg.isDisturbed && !isRight(sector, this.#valueOn(leg, sector));
  }

  #updateDoubts(): void {
    for (const leg of this.#legs) {
      this.#endEarlierReports(leg);
      this.#doubtSilent(
        leg,
        this.#sectors.filter(({ block }) => block.sum === 'none' && block.undone.size > 0),
      );
      for (const sector of this.#sectors) {
        const value = this.#valueOn(leg, sector);
        leg.hadDamage ||= isDamage(value);
        if (isDamage(value)) this.#judgeDamage(sector, value);
        else if (Number.isNaN(value) && this.#isReported(leg, sector)) leg.reported.add(sector);
      }
    }
  }

  #endEarlierReports(leg: Leg): void {
    const { damagedRanges } = this.#statusOf(leg);
    for (const sector of leg.hitAgain) {
      if (!covers(damagedRanges, sector.offset)) leg.hitAgain.delete(sector);
    }
  }

  /** It is known once `status` names all legs that have it, and none that is right. */
  #judgeDamage(sector: Sector, damage: number): void {
    const isJudgedRightly = (leg: Leg): boolean => {
      const value = this.#valueOn(leg, sector);
      const isNamed = covers(this.#statusOf(leg).damagedRanges, sector.offset);
      return value === damage
        ? isNamed && !leg.hitAgain.has(sector)
        : !(isNamed && isRight(sector, value));
    };
    if (!this.#accepted.has(damage) && this.#legs.every(isJudgedRightly)) {
      this.#known.add(damage);
      sector.block.doubts.delete(damage);
    } else if (!this.#known.has(damage) && sector.block.sum === 'none') {
      this.#doubt(sector.block, damage);
    }
  }

  #isReported(leg: Leg, { offset }: Sector): boolean {
    const { damagedRanges, damage } = this.#statusOf(leg);
    const lists = [damagedRanges, damage?.unreadable ?? null, this.status.unreadableRanges];
    return lists.some((ranges) => covers(ranges, offset));
  }

  #doubt(block: Block, value: number): void {
    if (this.#unnamed.has(value) && !this.#accepted.has(value)) return;
    block.doubts.add(value);
    this.#clearedByFlush.delete(block);
  }

  /** The mirror may serve and copy what it names as unproven, unless a sum and a leg at hand prove other data. */
  noteGrades({ unverifiedRanges, interruptedRanges }: MirrorStatus): void {
    const areAtHand = this.#legs.every(({ isDisturbed }) => !isDisturbed);
    const isProvable = (block: Block): boolean =>
      areAtHand &&
      block.sum === 'stored' &&
      this.#sectors.every((one) => one.block !== block || one.isOwed);
    const named = [...unverifiedRanges, ...interruptedRanges]
      .flatMap((range) => this.#sectorsIn(range))
      .filter(({ block }) => !isProvable(block));
    for (const leg of this.#legs) this.#doubtSilent(leg, named);
  }

  #doubtSilent(leg: Leg, sectors: readonly Sector[]): void {
    for (const sector of sectors) {
      const value = this.#valueOn(leg, sector);
      if (this.#isSilent(sector, value)) this.#doubt(sector.block, value);
    }
  }

  #learn(): void {
    const { active, checksums, sizeBytes, lostRanges } = this.status;
    for (const sector of lostRanges.flatMap((range) => this.#sectorsIn(range))) {
      Object.assign(sector, { isLost: true, right: [], unflushed: [] });
      sector.block.sum = 'none';
    }
    for (const leg of active ? this.#legs : []) this.#learnOf(leg);
    if (!this.#isClean() || this.#legs.every(({ isDisturbed }) => isDisturbed)) return;
    this.#written.clear();
    this.#changeSums('unflushed', 'stored');
    if (checksums?.coveredBytes !== sizeBytes) return;
    for (const { block } of this.#sectors) {
      if (block.sum === 'none') block.storedAtMs = this.#kernel.scheduler.nowMs + TICK_MS;
      block.sum = 'stored';
    }
  }

  #learnOf(leg: Leg): void {
    const { isAway, isFull } = this.#fileOf(leg);
    if (isAway || isFull || !isShownInSync(this.#statusOf(leg))) return;
    leg.isDisturbed = false;
    // What recovery has copied counts after the next flush.
    if (this.status.dirtyRegions !== 0) return;
    if (!leg.isComplete) {
      leg.recordedAtMs = this.#kernel.scheduler.nowMs + TICK_MS;
      leg.missedUntilRecorded = [...leg.missed];
    }
    leg.isComplete = true;
    leg.missed.clear();
  }

  #updateOwed(): void {
    for (const sector of this.#sectors) {
      const { block, right, unflushed } = sector;
      const counts = (leg: Leg): boolean => {
        if (!isRight(sector, this.#valueOn(leg, sector))) return false;
        if (leg.missed.has(this.#regionOf(sector))) return false;
        const durable = this.#fileOf(leg).durable.get(Math.floor(sector.offset / PAGE));
        if (sector.isOwed || durable === undefined || durable.length < PAGE) return true;
        const value = durable.readInt32LE(sector.offset % PAGE);
        return isRight(sector, value) || unflushed.includes(value);
      };
      sector.hadCopy =
        right !== null && this.#legs.some((leg) => isRight(sector, this.#valueOn(leg, sector)));
      sector.isOwed = right !== null && block.doubts.size === 0 && this.#legs.some(counts);
    }
  }

  /** The state file says which legs have missed writes, but not where. */
  #restart(): void {
    const { log, sizeBytes, regionSizeBytes } = this.status;
    const marked =
      log.type === 'core'
        ? unitsIn(0, sizeBytes, regionSizeBytes)
        : [...this.#written, ...this.#legs.flatMap(({ missed }) => [...missed])];
    for (const leg of this.#legs) {
      const { missed, isDisturbed } = leg;
      leg.isComplete &&=
        marked.length === 0 || this.#statusOf(leg).primary || this.#staysComplete(leg);
      if (missed.size > 0 || isDisturbed) for (const region of marked) missed.add(region);
    }
  }

  #resize(sizeBytes: number): void {
    const sectors = this.#sectors;
    const count = sizeBytes / SECTOR;
    if (count === sectors.length) return;
    this.#mayHold ||= sectors.length > 0;
    const kept = Math.min(count, sectors.length);
    if ((kept * SECTOR) % PAGE !== 0) (sectors[kept - 1] as Sector).block.sum = 'none';
    sectors.length = kept;
    for (const leg of this.#legs) leg.isComplete &&= this.#statusOf(leg)?.primary === true;
    for (let offset = kept * SECTOR; offset < sizeBytes; offset += SECTOR) {
      const block: Block =
        offset % PAGE === 0
          ? { sum: 'none', doubts: new Set(), undone: new Set() }
          : (sectors.at(-1) as Sector).block;
      const flags = { isOwed: false, hadCopy: false, isNamed: false, isLost: false };
      const sector = { offset, block, right: null, unflushed: [], ...flags };
      sectors.push(sector);
      for (const leg of this.#legs) {
        if (!this.#statusOf(leg)?.primary || leg.isDisturbed)
          leg.missed.add(this.#regionOf(sector));
      }
    }
  }

  #changeSums(from: Block['sum'], to: Block['sum']): void {
    for (const { block } of this.#sectors) if (block.sum === from) block.sum = to;
  }

  #isClean(): boolean {
    const { active, dirtyRegions, inSyncRegions, regionCount } = this.status;
    return active && dirtyRegions === 0 && inSyncRegions === regionCount;
  }

  #getsWrites(leg: Leg): boolean {
    return this.#isInSync(leg) || (leg.isComplete && this.#staysComplete(leg));
  }

  /** Also before it is compared. Damage may have made the mirror hold it, or pass over it. */
  #staysComplete({ isDisturbed, missed }: Leg): boolean {
    return !isDisturbed && missed.size === 0 && !this.#legs.some(({ hadDamage }) => hadDamage);
  }

  #isInSync(leg: Leg): boolean {
    return !leg.isDisturbed && isShownInSync(this.#statusOf(leg));
  }

  #statusOf({ path }: Leg): LegStatus {
    return this.status.legs.find((leg) => leg.path === path) as LegStatus;
  }

  #fileOf({ path }: Leg): File {
    return this.#kernel.files.get(path) as File;
  }

  #valueOn(leg: Leg, { offset }: Sector): number {
    return valueAt(this.#fileOf(leg), offset);
  }

  #sectorsIn(range: ByteRange): Sector[] {
    return this.#sectors.slice(Math.floor(range.offset / SECTOR), Math.ceil(endOf(range) / SECTOR));
  }

  #regionOf({ offset }: Sector): number {
    return Math.floor(offset / this.status.regionSizeBytes);
  }

  #nameOf(sector: Sector, value: number): string {
    if (isRight(sector, value)) return 'the right data';
    if (Number.isNaN(value)) return 'an unreadable sector';
    if (isDamage(value)) return this.#known.has(value) ? 'known damage' : 'damage';
    return value === 0 ? 'zeroes' : 'old data';
  }

  #describe(sector: Sector): string {
    const legs = this.#legs.map(
      (leg) => `${leg.path} has ${this.#nameOf(sector, this.#valueOn(leg, sector))}`,
    );
    return `${legs.join(', ')}; sum: ${sector.block.sum}`;
  }
}

function newLeg(path: string, missed: readonly number[]): Leg {
  return {
    path,
    missed: new Set(missed),
    isDisturbed: false,
    isComplete: missed.length === 0,
    recordedAtMs: 0,
    missedUntilRecorded: [],
    hadDamage: false,
    hit: new Set(),
    reported: new Set(),
    recorded: new Set(),
    hitAgain: new Set(),
  };
}

const isRight = ({ right }: Sector, value: number): boolean =>
  right === null ? !Number.isNaN(value) : right.includes(value);

const isShownInSync = ({ letter, outOfSyncRegions }: LegStatus): boolean =>
  (letter === 'A' || letter === 'R') && outOfSyncRegions === 0;

const covers = (ranges: ByteRanges | null, offset: number): boolean =>
  ranges !== null && overlaps(ranges, { offset, length: SECTOR });

export function fillSector(bytes: Buffer, offset: number, value: number): void {
  new Int32Array(bytes.buffer, bytes.byteOffset + offset, SECTOR / 4).fill(value);
}
