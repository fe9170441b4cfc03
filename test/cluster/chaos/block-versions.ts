/**
 * Records when each version of a block was written, which versions a read may return, and whether an
 * image shows one moment.
 *
 * An acknowledged write replaces the versions before it. The only exception is that of docs/shared-log.md:
 * when the log records a loss, the writes that were not flushed until then may be gone.
 */

export interface Write {
  readonly beganAt: number;
  /** Infinity: not yet, or it has failed, and may or may not have reached the legs. */
  acknowledgedAt: number;
  isFlushed: boolean;
  /** The log has recorded a loss before it was flushed. */
  mayBeLost: boolean;
}

/** A flush that succeeds also covers a write that a loss has met, because it must have failed otherwise. */
const isPromised = ({ isFlushed, mayBeLost }: Write): boolean => isFlushed || !mayBeLost;

export class BlockVersions {
  /** For each block its writes: the first has version 1. */
  readonly #writes = new Map<number, Write[]>();

  begin(block: number, now: number): Write {
    const write = { beganAt: now, acknowledgedAt: Infinity, isFlushed: false, mayBeLost: false };
    const writes = this.#writes.get(block) ?? [];
    writes.push(write);
    this.#writes.set(block, writes);
    return write;
  }

  /** The log had recorded a loss at the time `at`. */
  noteLoss(at: number): void {
    for (const write of [...this.#writes.values()].flat()) write.mayBeLost ||= write.beganAt < at;
  }

  /** The legs have flushed all that they still had. */
  noteDeactivation(): void {
    for (const write of [...this.#writes.values()].flat()) write.isFlushed ||= !write.mayBeLost;
  }

  /** The oldest version that a read may return which has begun at the time `at`. */
  oldestAt(block: number, at: number): number {
    const writes = this.#writes.get(block) ?? [];
    return 1 + writes.findLastIndex((write) => write.acknowledgedAt <= at && isPromised(write));
  }

  /**
   * A version is visible from the start of its write until a later one is acknowledged. Returns why
   * `versions` were never visible together from `earliest` on; null: they were.
   */
  findFault(versions: readonly number[], earliest: number): string | null {
    let from = { at: earliest, what: 'the image was made' };
    let until = { at: Infinity, what: '' };
    for (const [block, version] of versions.entries()) {
      const writes = this.#writes.get(block) ?? [];
      const what = `version ${version} of block ${block}`;
      if (version > writes.length) return `${what} was never written`;
      const beganAt = writes[version - 1]?.beganAt ?? 0;
      const later = writes.slice(version).filter(isPromised);
      const endedAt = Math.min(...later.map((write) => write.acknowledgedAt));
      if (beganAt > from.at) from = { at: beganAt, what: `${what} was written` };
      if (endedAt < until.at) until = { at: endedAt, what };
    }
    return from.at <= until.at ? null : `${until.what} was replaced before ${from.what}`;
  }
}
