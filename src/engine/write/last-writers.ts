/**
 * Knows the last write to each byte, among writes that overlap. A new write need only wait for
 * those, because they wait for the earlier ones.
 *
 *   A ├──────────────┤
 *   B      ├────┤
 *     ├─A──┼─B──┼─A──┤        the segments
 *
 * A write adds at most two segments and replaces those that it covers, so their number and the
 * number of writes that `add` returns grow linearly.
 */

interface Segment<Write> {
  readonly start: number;
  readonly end: number;
  readonly write: Write;
}

export class LastWriters<Write> {
  /** Ascending and separate. Those of ended writes are dropped in batches. */
  #segments: Segment<Write>[] = [];
  readonly #writes = new Set<Write>();
  #endedCount = 0;

  get isEmpty(): boolean {
    return this.#writes.size === 0;
  }

  /** True if a write that has not ended has bytes from `start` to before `end`. */
  overlaps(start: number, end: number): boolean {
    for (let place = this.#firstEndingAfter(start); ; place += 1) {
      const segment = this.#segments[place];
      if (segment === undefined || segment.start >= end) return false;
      if (this.#writes.has(segment.write)) return true;
    }
  }

  /** Makes `write` the last one of its bytes. Returns those that were, unless they have ended. */
  add(write: Write, start: number, end: number): Set<Write> {
    const segments = this.#segments;
    const first = this.#firstEndingAfter(start);
    const earlier = new Set<Write>();
    const replacement: Segment<Write>[] = [{ start, end, write }];
    let place = first;
    for (; place < segments.length; place += 1) {
      const segment = segments[place] as Segment<Write>;
      if (segment.start >= end) break;
      if (!this.#writes.has(segment.write)) continue;
      earlier.add(segment.write);
      if (segment.start < start) replacement.unshift({ ...segment, end: start });
      if (segment.end > end) replacement.push({ ...segment, start: end });
    }
    segments.splice(first, place - first, ...replacement);
    this.#writes.add(write);
    return earlier;
  }

  /** Returns false if `write` was not added. */
  remove(write: Write): boolean {
    if (!this.#writes.delete(write)) return false;
    this.#endedCount += 1;
    if (this.#endedCount > this.#writes.size) {
      this.#segments = this.#segments.filter((segment) => this.#writes.has(segment.write));
      this.#endedCount = 0;
    }
    return true;
  }

  #firstEndingAfter(offset: number): number {
    let [low, high] = [0, this.#segments.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#segments[middle] as Segment<Write>).end > offset) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
