/** Records when each version of a block was written, and tells whether an image shows one moment. */

interface Write {
  readonly beganAt: number;
  /** Infinity: not yet, or it has failed, and may or may not have reached the legs. */
  acknowledgedAt: number;
}

export class BlockVersions {
  /** For each block its writes: the first has version 1. */
  readonly #writes = new Map<number, Write[]>();

  begin(block: number, now: number): Write {
    const write = { beganAt: now, acknowledgedAt: Infinity };
    const writes = this.#writes.get(block) ?? [];
    writes.push(write);
    this.#writes.set(block, writes);
    return write;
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
      const endedAt = Math.min(...writes.slice(version).map((write) => write.acknowledgedAt));
      if (beganAt > from.at) from = { at: beganAt, what: `${what} was written` };
      if (endedAt < until.at) until = { at: endedAt, what };
    }
    return from.at <= until.at ? null : `${until.what} was replaced before ${from.what}`;
  }
}
