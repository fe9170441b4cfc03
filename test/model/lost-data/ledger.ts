/**
 * Knows which data a mirror has lost, and which backups have it. Each write fills its block with a new
 * number, so a number stands for the data of one write.
 */
import { Violation } from '../steps.ts';

export const BLOCK = 4096;
/** A job stores this many blocks if one of them has changed. It is also the size of a region. */
export const CLUSTER_BLOCKS = 16;
export const CLUSTERS = [0, 1, 2, 3];
export const BLOCKS = CLUSTERS.length * CLUSTER_BLOCKS;
/** After so long without a write, a region is no longer marked in the log. */
const MARKED_MS = 15_000;

/** The number in each block. */
export type Content = readonly number[];

const clusterOf = (block: number): number => Math.floor(block / CLUSTER_BLOCKS);

class Directory {
  /** By name. */
  backups: ReadonlyMap<string, Content> = new Map();
  /** The clusters that count as written since the newest backup. */
  readonly changed = new Set<number>();
  /** Lost data that a job may remove. */
  readonly excused = new Set<number>();
}

export class Ledger {
  /** What clients have last written on the machine that runs. */
  #written: number[] = Array(BLOCKS).fill(0);
  /** The same of its clone. It shares the numbers up to `#clonedAt`. */
  #writtenOnClone: number[] = [];
  #clonedAt = 0;
  #lastNumber = 0;
  readonly #directories: ReadonlyMap<string, Directory>;
  /** Data that was lost without a trace, and data that has a checksum. */
  readonly #rotten = new Set<number>();
  readonly #summed = new Set<number>();
  readonly #writtenAtMs = new Map<number, number>();
  /** How often a backup was the last one with lost data after a job. */
  rescues = 0;

  constructor(directories: readonly string[]) {
    this.#directories = new Map(directories.map((name) => [name, new Directory()]));
  }

  /** Returns the number to write. */
  write(block: number, hasSum: boolean, nowMs: number): number {
    this.#lastNumber += 1;
    this.overwrite(block, this.#lastNumber, nowMs);
    if (hasSum) this.#summed.add(this.#lastNumber);
    return this.#lastNumber;
  }

  overwrite(block: number, number: number, nowMs: number): void {
    this.#written[block] = number;
    this.#writtenAtMs.set(clusterOf(block), nowMs);
    for (const { changed } of this.#directories.values()) changed.add(clusterOf(block));
  }

  rot(number: number): void {
    this.#rotten.add(number);
  }

  get hasRot(): boolean {
    return this.#rotten.size > 0;
  }

  dropSums(): void {
    this.#summed.clear();
  }

  /** The mirror no longer knows what was written since a backup, so it may have been everything. */
  forgetChanges(): void {
    for (const { changed } of this.#directories.values()) {
      for (const cluster of CLUSTERS) changed.add(cluster);
    }
  }

  /** The clusters that may be marked in the log. */
  marked(nowMs: number): number[] {
    return [...this.#writtenAtMs].flatMap(([one, atMs]) => (nowMs - atMs > MARKED_MS ? [] : one));
  }

  deactivate(): void {
    this.#writtenAtMs.clear();
  }

  /** In a marked region, damage looks like a write that was under way, and has not got its sum yet. */
  crash(marked: readonly number[]): void {
    for (const [block, number] of this.#written.entries()) {
      if (!marked.includes(clusterOf(block))) continue;
      this.#summed.delete(number);
      for (const { changed } of this.#directories.values()) changed.add(clusterOf(block));
    }
  }

  clone(): void {
    [this.#writtenOnClone, this.#clonedAt] = [[...this.#written], this.#lastNumber];
  }

  switchToClone(): void {
    [this.#written, this.#writtenOnClone] = [this.#writtenOnClone, this.#written];
  }

  /** A person has agreed to give up what the mirror has lost so far. */
  confirm(name: string, legs: readonly Content[]): void {
    for (const [, number] of this.#lost(legs)) this.#directories.get(name)?.excused.add(number);
  }

  /** Takes note of the backups after a step. Throws `Violation`. */
  check(name: string, backups: ReadonlyMap<string, Content>, legs: readonly Content[]): void {
    const directory = this.#directories.get(name) as Directory;
    const { backups: before, excused } = directory;
    const isAdded = [...backups.keys()].some((backup) => !before.has(backup));
    if (isAdded) this.#excuseHiddenDamage(directory, legs);
    for (const [block, number] of this.#lost(legs)) {
      const [had, has] = [before, backups].map((all) =>
        [...all.keys()].findLast((backup) => all.get(backup)?.[block] === number),
      );
      if (had === undefined || excused.has(number)) continue;
      if (has === undefined)
        throw new Violation('last copy', `${name}/${had} was the last backup with block ${block}`);
      if (isAdded && [...backups.values()].at(-1)?.[block] !== number) this.rescues += 1;
    }
    directory.backups = backups;
  }

  /** Without a checksum, the job cannot tell silent damage from the write beside it. */
  #excuseHiddenDamage({ changed, excused }: Directory, legs: readonly Content[]): void {
    for (const [block, number] of this.#lost(legs)) {
      const isHidden = this.#rotten.has(number) && !this.#summed.has(number);
      if (isHidden && changed.has(clusterOf(block))) excused.add(number);
    }
    changed.clear();
  }

  /** What no client has overwritten, and no leg of the running machine has. */
  #lost(legs: readonly Content[]): (readonly [block: number, number: number])[] {
    const onClone = [...this.#writtenOnClone.entries()].filter(([, one]) => one > this.#clonedAt);
    return [...this.#written.entries(), ...onClone].filter(
      ([block, number]) => number > 0 && legs.every((leg) => leg[block] !== number),
    );
  }
}
