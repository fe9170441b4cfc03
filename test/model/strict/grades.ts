/**
 * The part of the oracle that says which blocks a crash may leave without proof. A block is *interrupted*
 * if the crash caught a write to it. It is *unverified* if it fails its checksum in a zone that was being
 * written, and only one leg is up to date. Neither is needed if a leg has the flushed data and can prove it.
 */

/** A zone closes about a second after its last write was flushed. This leaves a wide margin. */
const ZONE_OPEN_MS = 10_000;
/** A server's flush does not wait for its checksums, so a crash can cost those of this last moment. */
export const SERVER_JOURNAL_MS = 1_000;

/** The journal learns this late that a flush has succeeded. Until then, the older data is a candidate, too. */
const FLUSH_NOTED_MS = 100;

/** Which checksums of flushed writes a crash can have cost: none, a server's newest, or any. */
export type JournalLoss = 'none' | 'newest' | 'any';

export class Grades {
  readonly mayBeInterrupted = new Set<number>();
  readonly mayBeUnverified = new Set<number>();
  /** A zone is at most a region. */
  readonly #zoneOf: (block: number) => number;
  /** When each block last changed on a leg, or had a write that was not flushed yet. */
  readonly #busyAtMs = new Map<number, number>();
  /** The blocks that a crash has left in open zones, and whether the mirror still knows their checksums. */
  readonly #undecided = new Map<number, boolean>();
  /** The blocks whose flush was so recent at a crash that the journal may not know of it. */
  readonly #justFlushed = new Set<number>();
  /** Blocks that were written as a whole since the last flush or crash. */
  readonly #rewritten = new Set<number>();

  constructor(blocksPerRegion: number) {
    this.#zoneOf = (block) => Math.floor(block / blocksPerRegion);
  }

  /** For a client's write, `untilMs` is infinite: its zone stays open until the next flush. */
  busy(block: number, untilMs: number): void {
    this.#busyAtMs.set(block, Math.max(this.#busyAtMs.get(block) ?? 0, untilMs));
  }

  rewritten(block: number): void {
    this.#rewritten.add(block);
  }

  /** A flushed write of the whole block ends its grade. */
  flushed(nowMs: number): void {
    for (const [block, atMs] of this.#busyAtMs) this.#busyAtMs.set(block, Math.min(atMs, nowMs));
    for (const block of this.#rewritten) {
      for (const all of [this.#undecided, this.mayBeInterrupted, this.mayBeUnverified])
        all.delete(block);
      this.#justFlushed.delete(block);
    }
    this.#rewritten.clear();
  }

  /** `isAmbiguous`: by block, whether the crash has left it more than one valid version. */
  crashed(nowMs: number, isAmbiguous: readonly boolean[], loss: JournalLoss): void {
    const busyWithin = (spanMs: number): number[] =>
      [...this.#busyAtMs].filter(([, atMs]) => atMs > nowMs - spanMs).map(([block]) => block);
    const openZones = busyWithin(ZONE_OPEN_MS).map(this.#zoneOf);
    const unknown = { none: [], newest: busyWithin(SERVER_JOURNAL_MS), any: busyWithin(nowMs) }[
      loss
    ];
    for (const [block, isCaught] of isAmbiguous.entries()) {
      if (isCaught || unknown.includes(block)) this.mayBeInterrupted.add(block);
      const isKnown = !isCaught && loss === 'none' && this.#undecided.get(block) !== false;
      if (loss === 'any' || openZones.includes(this.#zoneOf(block)))
        this.#undecided.set(block, isKnown);
    }
    for (const block of busyWithin(FLUSH_NOTED_MS)) this.#justFlushed.add(block);
    this.#rewritten.clear();
  }

  /** The same corruption on all legs looks like a write that the journal has missed, but must be named. */
  corruptOnAllLegs(blocks: readonly number[]): void {
    for (const block of blocks) if (this.#undecided.has(block)) this.mayBeInterrupted.add(block);
  }

  /** The mirror runs with only one up-to-date leg. `isAtHand`: a leg that it can read has the block. */
  runsOnOneLeg(isAtHand: (block: number) => boolean): void {
    for (const [block, isKnown] of this.#undecided) {
      if (!(isKnown && isAtHand(block))) this.mayBeUnverified.add(block);
      if (this.#justFlushed.has(block) && !isAtHand(block)) this.mayBeInterrupted.add(block);
    }
  }

  /** The mirror is healthy, so it has compared its legs. */
  decided(): void {
    this.#undecided.clear();
    this.#justFlushed.clear();
  }
}
