/**
 * The judge of the strict model. It sees requests, replies, the bytes on the legs and in saved files,
 * exit codes and JSON values. It imports nothing from the product, and reads none of its sentences.
 */

import { Grades, type JournalLoss } from './grades.ts';
import {
  BLOCK,
  blockOf,
  blocksOf,
  findSaved,
  PIECE,
  piecesOf,
  type Range,
  rangeOf,
  valuesOf,
} from './pieces.ts';

export type Check =
  | 'read'
  | 'good copy'
  | 'named leg'
  | 'status'
  | 'advice'
  | 'refused'
  | 'no owner'
  | 'service'
  | 'report'
  | 'bug';

export class Failure extends Error {
  readonly check: Check;
  /** What went wrong, in a few words that are computed from values. */
  readonly symptom: string;
  readonly block: number | null;

  constructor(check: Check, symptom: string, block: number | null = null, detail = '') {
    super(`${symptom}${block === null ? '' : ` in block ${block}`}${detail && `: ${detail}`}`);
    this.check = check;
    this.symptom = symptom;
    this.block = block;
  }
}

/** The keys of `status --json` that the oracle reads. An absent list is empty. */
export interface Status {
  readonly active: boolean;
  readonly health: string;
  readonly verdict: { readonly safety: string; readonly legs: readonly number[] };
  readonly legs: readonly { readonly path: string }[];
  readonly problems: readonly string[];
  readonly unverifiedRanges?: readonly Range[];
  readonly interruptedRanges?: readonly Range[];
}

export interface Evidence {
  readonly regionBytes: number;
  nowMs(): number;
  /** By name, which is also the last part of a leg's path. Includes disks that are unplugged. */
  disks(): ReadonlyMap<string, Buffer>;
  /** The archives with saved versions, on all machines. */
  archives(): readonly Buffer[];
}

export type Plant = 'corruption' | 'lost write' | 'direct write' | 'corruption of all legs';

export type LostCaches = 'none' | 'some' | 'all';

interface Piece {
  /** The values that a read may return now: the last answered write, and unanswered ones after it. */
  current: number[];
  /** The values that a read may return after a power cut: the last flushed write, and later ones. */
  durable: number[];
  /** A write has failed, or a power cut has caught a discard, so reads need not agree. */
  isUndefined: boolean;
  /** The owner has chosen its value over another one. */
  isNamed: boolean;
  /** That value. A power cut can make the other one current again, which a resync may still overwrite. */
  chosen?: number;
  /** Versions that were valid after a crash, until a client read another one. */
  readonly ruledOut: number[];
  /** Versions that were never good, but may be served because their block was named. */
  readonly admitted: number[];
  /** Until the next flush, a leg may still have such a version, or get it back from a power cut. */
  hasUnflushedDecision: boolean;
  /** The flushed value that the owner's choice has displaced. */
  displaced: number | null;
  /** Which legs have lost their caches since its last write was answered. */
  lostCaches: LostCaches;
  /** What faults have put here, by disk. The mirror cannot know of it before it has looked. */
  readonly planted: Map<string, { value: number; plant: Plant; mustBeKept: boolean }>;
}

export class Oracle {
  readonly grades: Grades;
  readonly #evidence: Evidence;
  readonly #pieces: Piece[];
  /** The values on each disk at the last look. */
  #seen = new Map<string, number[]>();
  /** The pieces that were trimmed since that look. Zeroes that a disk had before are no copy of the trim. */
  readonly #trimmed = new Set<Piece>();
  /** By piece: a good value that was overwritten, and so must stay in a saved file. */
  readonly #saved = new Map<number, number>();

  constructor(evidence: Evidence, content: Buffer) {
    this.#evidence = evidence;
    this.grades = new Grades(evidence.regionBytes / BLOCK);
    this.#pieces = valuesOf(content).map((value) => ({
      current: [value],
      durable: [value],
      isUndefined: false,
      isNamed: false,
      displaced: null,
      ruledOut: [],
      admitted: [],
      hasUnflushedDecision: false,
      lostCaches: 'none',
      planted: new Map(),
    }));
    this.#look();
  }

  beginWrite(offset: number, data: Buffer): void {
    for (const [piece, value, block] of this.#pair(offset, data)) {
      this.grades.busy(block, Number.POSITIVE_INFINITY);
      if (value === 0 && !piece.current.includes(0)) this.#trimmed.add(piece);
      piece.current.push(value);
      piece.durable.push(value);
      [piece.isNamed, piece.displaced] = [false, null];
      if (piece.lostCaches === 'all') piece.lostCaches = 'none';
      for (const planted of piece.planted.values()) planted.mustBeKept = false;
    }
  }

  endWrite(offset: number, data: Buffer, reply: 'done' | 'durable' | 'error'): void {
    for (const [piece, value, block] of this.#pair(offset, data)) {
      piece.isUndefined = reply === 'error';
      if (reply === 'error') continue;
      [piece.current, piece.lostCaches] = [[value], 'none'];
      if (reply === 'durable') piece.durable = [value];
      const isWhole = block * BLOCK >= offset && (block + 1) * BLOCK <= offset + data.length;
      if (isWhole) this.grades.rewritten(block);
    }
  }

  /** As with fsync, an error says that unflushed writes may be lost. */
  endFlush(hasFailed: boolean): void {
    for (const piece of this.#pieces) {
      if (hasFailed) piece.current = [...piece.durable];
      else [piece.durable, piece.hasUnflushedDecision] = [[...piece.current], false];
    }
    if (!hasFailed) this.grades.flushed(this.#evidence.nowMs());
  }

  /** A daemon or a server has died. An answered write may be lost only with both the daemon and a cache. */
  crashed(lost: { daemon: boolean; caches: LostCaches; journal: JournalLoss }): void {
    const isAmbiguous: boolean[] = [];
    for (const [at, piece] of this.#pieces.entries()) {
      if (lost.caches !== 'none' && piece.lostCaches !== 'all') piece.lostCaches = lost.caches;
      if (lost.daemon && piece.lostCaches !== 'none') {
        piece.current = [...piece.durable];
        piece.isUndefined ||= piece.durable.includes(0);
      }
      const versions = lost.caches === 'none' ? piece.current : piece.durable;
      isAmbiguous[blockOf(at)] ||= versions.length > 1 || piece.hasUnflushedDecision;
    }
    this.grades.crashed(this.#evidence.nowMs(), isAmbiguous, lost.journal);
    this.#look();
    this.grades.corruptOnAllLegs(
      [...isAmbiguous.keys()].filter((block) => this.#isCorruptOnAll(block)),
    );
  }

  #isCorruptOnAll(block: number): boolean {
    const plants = [...this.#seen.keys()].flatMap((disk) => this.plantsOn(disk, rangeOf(block)));
    return new Set(plants).has('corruption of all legs');
  }

  /** A system disk is gone, and with it the versions that were saved there. */
  lostArchives(): void {
    this.#saved.clear();
  }

  /** A fault has just changed these bytes of a disk. */
  planted(disk: string, range: Range, plant: Plant): void {
    this.#look();
    for (const at of piecesOf(range)) {
      const [piece, value] = [this.#pieces[at], this.#seen.get(disk)[at]];
      if (piece.current.includes(value)) continue;
      piece.planted.set(disk, { value, plant, mustBeKept: plant === 'direct write' });
      piece.isNamed = false;
    }
  }

  /** The owner has decided that `content`, which is that of a leg, is the data of the mirror. */
  named(content: Buffer, range: Range): void {
    const values = valuesOf(content);
    for (const at of piecesOf(range)) {
      const [piece, value] = [this.#pieces[at], values[at]];
      piece.isNamed = [...this.#seen.values()].some((other) => other[at] !== value);
      [piece.current, piece.chosen] = [[value], value];
      if (!piece.durable.includes(value)) {
        piece.displaced = piece.durable.length === 1 ? piece.durable[0] : null;
        piece.durable = [value];
      }
      for (const planted of piece.planted.values()) planted.mustBeKept = false;
    }
  }

  /** The owner has told the mirror to overwrite this disk, including what was written to it directly. */
  released(disk: string): void {
    for (const planted of this.#pieces.flatMap((piece) => piece.planted.get(disk) ?? []))
      planted.mustBeKept = false;
  }

  /** The owner has accepted the unverified blocks that this status names. */
  accepted(status: Status): void {
    for (const block of blocksOf(status.unverifiedRanges ?? [])) {
      if (this.grades.mayBeUnverified.has(block)) this.#admit(block, status);
    }
  }

  /** An interrupted block is named once, and needs no decision. */
  admitInterrupted(status: Status): void {
    for (const block of blocksOf(status.interruptedRanges ?? [])) {
      if (this.grades.mayBeInterrupted.delete(block)) this.#admit(block, status);
    }
  }

  /** Check 1, which a restored backup must also pass. `unverified`: what the JSON names afterwards. */
  checkData(offset: number, data: Buffer, unverified: readonly Range[] = []): void {
    const graded = blocksOf(unverified).filter((block) => this.grades.mayBeUnverified.has(block));
    for (const [piece, value, block] of this.#pair(offset, data)) {
      if (graded.includes(block) || piece.current.includes(value)) continue;
      throw new Failure(piece.isNamed ? 'named leg' : 'read', describe(piece, value), block);
    }
  }

  /** What a client has read must not change back. If no cache can hold it, not even after a power cut. */
  checkRead(offset: number, data: Buffer, unverified: readonly Range[] = []): void {
    this.checkData(offset, data, unverified);
    for (const [piece, value, block] of this.#pair(offset, data)) {
      if (piece.isUndefined || blocksOf(unverified).includes(block)) continue;
      piece.hasUnflushedDecision ||= piece.current.length > 1;
      piece.ruledOut.push(...piece.current.filter((other) => other !== value));
      piece.current = [value];
      if (piece.lostCaches === 'all') piece.durable = [value];
    }
  }

  /** Checks 2 and 3, for all that has changed on the disks since the last look. */
  checkCopies(): void {
    const before = this.#seen;
    this.#look();
    const changes = [...before].flatMap(([disk, values]) =>
      values.flatMap((old, at) => (this.#seen.get(disk)[at] === old ? [] : [{ disk, at, old }])),
    );
    for (const { disk, at, old } of changes) {
      const { isNamed, chosen } = this.#pieces[at];
      if (isNamed && old === chosen)
        throw new Failure('named leg', 'overwritten', blockOf(at), disk);
    }
    for (const { disk, at, old } of changes) this.#checkOverwrite(disk, at, old);
    this.#trimmed.clear();
    const archives = this.#saved.size > 0 ? this.#evidence.archives() : [];
    for (const [at, value] of this.#saved) {
      if (!findSaved(archives, at).includes(value))
        throw new Failure('good copy', 'saved version is gone', blockOf(at));
    }
  }

  #checkOverwrite(disk: string, at: number, old: number): void {
    this.grades.busy(blockOf(at), this.#evidence.nowMs());
    const loss = describeLoss(this.#pieces[at], disk, old, this.#seen.get(disk)[at]);
    if (loss === null || (old === 0 && this.#trimmed.has(this.#pieces[at]))) return;
    if (!findSaved(this.#evidence.archives(), at).includes(old))
      throw new Failure('good copy', loss, blockOf(at), disk);
    this.#saved.set(at, old);
  }

  /** Check 4: each leg that a status vouches for has the flushed data, except where a fault was planted. */
  checkStatus(status: Status): void {
    const isSafe = status.verdict.safety === 'safe';
    const isHealthy = status.health === 'ok';
    for (const block of blocksOf(status.unverifiedRanges ?? [])) {
      if (!this.grades.mayBeUnverified.has(block))
        throw new Failure('status', 'needless grade', block);
      if (isSafe || isHealthy) throw new Failure('status', 'safe while unverified', block);
    }
    const vouched = status.legs.filter(
      (_, leg) => isHealthy || (isSafe && status.verdict.legs.includes(leg)),
    );
    for (const { path } of vouched) this.#requireData(path, 'durable');
    if (isHealthy && status.active && status.legs.length > 1) this.grades.decided();
  }

  /** Check 4 after a full check, when nothing can be hidden any more. */
  checkAudited({ legs }: Status): void {
    for (const { path } of legs) this.#requireData(path, 'current');
  }

  /** Check 4: exit codes above 1 are refusals and errors. */
  checkAdvised(command: string, problem: string, exitCode: number, detail: string): void {
    if (exitCode <= 1) return;
    throw new Failure('refused', `${command} exits with ${exitCode} for ${problem}`, null, detail);
  }

  /** Check 5. `isWhole`: no leg is missing and there is space, so the mirror must also be healthy. */
  checkUnattended({ active, health, problems }: Status, isWhole: boolean): void {
    if (!active) throw new Failure('no owner', 'not active', null, problems.join());
    if (isWhole && health !== 'ok') throw new Failure('no owner', problems[0] ?? health);
  }

  /** For the fault atlas and the owner: the disk has data in this range that a read may return. */
  isGood(disk: string, range: Range): boolean {
    const values = this.#seen.get(disk);
    return piecesOf(range).every((at) => this.#pieces[at].current.includes(values?.[at] ?? -1));
  }

  /** For the fault atlas: the range has one version, which was flushed and is not discarded. */
  isAtRest(range: Range): boolean {
    const isSingle = ({ durable, hasUnflushedDecision }: Piece): boolean =>
      durable.length === 1 && durable[0] !== 0 && !hasUnflushedDecision;
    return piecesOf(range).every((at) => isSingle(this.#pieces[at]));
  }

  /** For the fault atlas: the faults that are still on the disk. */
  plantsOn(disk: string, range: Range): Plant[] {
    return piecesOf(range).flatMap((at) => {
      const { planted, current } = this.#pieces[at];
      const one = planted.get(disk);
      const isThere = one !== undefined && one.value === this.#seen.get(disk)[at];
      return isThere && !current.includes(one.value) ? [one.plant] : [];
    });
  }

  #requireData(path: string, versions: 'durable' | 'current'): void {
    const disk = diskAt(path);
    for (const [at, value] of this.#seen.get(disk).entries()) {
      const piece = this.#pieces[at];
      const isHidden = versions === 'durable' && piece.planted.get(disk)?.value === value;
      const isLoser = piece.hasUnflushedDecision && piece.ruledOut.includes(value);
      if (isHidden || isLoser || piece[versions].includes(value)) continue;
      const check = piece.isNamed ? 'named leg' : 'status';
      throw new Failure(check, `safe with ${describe(piece, value)}`, blockOf(at), disk);
    }
  }

  /** A block that was rightly named may from now on have the version of any leg. */
  #admit(block: number, { legs }: Status): void {
    for (const at of piecesOf(rangeOf(block))) {
      const values = legs.flatMap(({ path }) => this.#seen.get(diskAt(path))?.[at] ?? []);
      const { current, durable, admitted } = this.#pieces[at];
      admitted.push(...values.filter((value) => !durable.includes(value)));
      current.push(...values);
      durable.push(...values);
    }
  }

  #pair(offset: number, data: Buffer): [Piece, number, number][] {
    return valuesOf(data).map((value, index) => {
      const at = offset / PIECE + index;
      return [this.#pieces[at], value, blockOf(at)];
    });
  }

  #look(): void {
    const disks = [...this.#evidence.disks()];
    this.#seen = new Map(disks.map(([disk, bytes]) => [disk, valuesOf(bytes)]));
  }
}

const diskAt = (path: string): string => path.slice(path.lastIndexOf('/') + 1);

/** Null: the old value need not be saved. */
function describeLoss(piece: Piece, disk: string, old: number, now: number): string | null {
  const planted = piece.planted.get(disk);
  if (planted?.value === old && planted.mustBeKept) return 'direct write overwritten';
  if (piece.displaced === old) return 'overwritten by a direct write that the owner chose';
  const isGood = piece.current.includes(old) && !piece.admitted.includes(old);
  return isGood && !piece.current.includes(now) ? `overwritten by ${describe(piece, now)}` : null;
}

/** Where a value comes from that a read must not return. */
function describe({ planted, durable, ruledOut }: Piece, value: number): string {
  const fault = [...planted.values()].find((one) => one.value === value);
  if (fault !== undefined) return fault.plant;
  if (ruledOut.includes(value)) return 'another version than was read';
  if (value === 0) return 'zeroes';
  if (durable.includes(value)) return 'data from before an answered write';
  return value > 0 ? 'stale data' : 'garbage';
}
