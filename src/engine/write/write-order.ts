/**
 * Orders writes that share a block: each starts only after the earlier ones have ended on all legs.
 *
 *   A ├────────┤              in flight
 *   B      ├────────┤         waits for A
 *   C            ├──────┤     waits for B, not for A
 *   D   ├─┤                   waits for A
 *
 * Two overlapping writes in flight could reach one leg as A, B and another as B, A, so the legs
 * would differ in a region that counts as in sync. Writes that only share a block are ordered too:
 * for a partial block a leg reads, modifies and writes the whole block, so one of two concurrent
 * writes could be undone.
 *
 * Each piece counts the earlier pieces that it waits for (`blockers`), and each of those refers to
 * it (`followers`). Pieces are stored by region in a fixed number of buckets, so the search for
 * overlaps inspects few of them, whatever the size of the mirror.
 */
import { failInvariant } from '../../invariant.ts';
import type { RegionIndex } from '../../units.ts';

const BUCKETS = 1024;

/** A write, or a piece of one. */
export interface OrderedWrite<Write> {
  readonly first: RegionIndex;
  readonly last: RegionIndex;
  readonly offset: number;
  readonly length: number;
  /** The number of earlier writes that must end first. */
  blockers: number;
  /** Later writes that wait for this one. */
  followers: Write[] | null;
}

export class WriteOrder<Write extends OrderedWrite<Write>> {
  readonly #buckets: readonly Write[][] = new Array(BUCKETS).fill(null).map(() => []);
  readonly #blockBytes: number;

  /**
   * Pieces in different regions never share a block: no device has blocks larger than its regions.
   */
  constructor(blockBytes: number) {
    this.#blockBytes = blockBytes;
  }

  /** Adds `piece`. Returns true if it can start, because it shares no block with an earlier one. */
  enter(piece: Write): boolean {
    const blockBytes = this.#blockBytes;
    const start = Math.floor(piece.offset / blockBytes) * blockBytes;
    const end = Math.ceil((piece.offset + piece.length) / blockBytes) * blockBytes;
    for (let region = piece.first; region <= piece.last; region = (region + 1) as RegionIndex) {
      const bucket = this.#bucketOf(region);
      for (let place = 0; place < bucket.length; place += 1) {
        const earlier = bucket[place] as Write;
        // An overlap is counted in the first region that both pieces share.
        if (region > piece.first && region > earlier.first) continue;
        const overlaps = earlier.offset < end && start < earlier.offset + earlier.length;
        if (overlaps) follow(earlier, piece);
      }
      // V8 does not inline `push` for so many arrays that start empty.
      bucket[bucket.length] = piece;
    }
    return piece.blockers === 0;
  }

  /** Removes `piece`. Returns the pieces that can start now, in order of arrival. */
  leave(piece: Write): readonly Write[] {
    for (let region = piece.first; region <= piece.last; region = (region + 1) as RegionIndex) {
      this.#remove(region, piece);
    }
    if (piece.followers === null) return [];
    const { followers } = piece;
    piece.followers = null;
    return followers.filter((follower) => {
      follower.blockers -= 1;
      return follower.blockers === 0;
    });
  }

  #remove(region: RegionIndex, piece: Write): void {
    const bucket = this.#bucketOf(region);
    const place = bucket.indexOf(piece);
    if (place < 0) failInvariant(`the write at ${piece.offset} was never entered`);
    // The order within a bucket has no meaning: `enter` has recorded all blockers.
    const last = bucket.pop() as Write;
    if (place < bucket.length) bucket[place] = last;
  }

  #bucketOf(region: RegionIndex): Write[] {
    return this.#buckets[region % BUCKETS] as Write[];
  }
}

function follow<Write extends OrderedWrite<Write>>(earlier: Write, later: Write): void {
  later.blockers += 1;
  if (earlier.followers === null) earlier.followers = [later];
  else earlier.followers.push(later);
}
