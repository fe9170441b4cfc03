/**
 * Passes discards on to disks that cannot discard to zeroes, such as SATA SSDs, long after the client
 * has had its answer.
 *
 *   discarded region ─▶ queue, in memory ─▶ an ordinary write of zeroes, in turns with the clients
 *                         └ any write removes it
 *
 * So the legs stay equal, and a crash only loses the queue. A trim enters the order of writes in the
 * step in which it leaves the queue, so each later write of a client comes after it.
 *
 * Exposed bytes (foreign-bytes.ts) are zeroed in the same way, on any kind of disk, and also without a second leg.
 */

import { type ByteRange, joinRanges } from '../../core/byte-ranges.ts';
import { byteCount, byteOffset, type RegionIndex } from '../../core/units.ts';
import { has, intersection, NO_LEGS } from '../leg-mask.ts';
import { RegionBitset } from '../log/region-bitset.ts';
import type { MirrorState } from '../mirror-state.ts';
import { RecoverySpeed } from '../recovery/recovery-speed.ts';
import type { WritePath } from '../write/write-path.ts';

/** A write of a client that overlaps a trim waits for it, and so does the disk's queue. */
const TRIM_BYTES_MAX = { idle: 32 * 2 ** 20, busy: 2 * 2 ** 20 };

export class TrimPath {
  readonly #state: MirrorState;
  readonly #writes: WritePath;
  readonly #speed: RecoverySpeed;
  /** Null while it is empty. */
  #queue: RegionBitset | null = null;
  #count = 0;
  #cursor = 0;
  #inFlight: ByteRange | null = null;
  #exposedCursor = 0;
  /** Exposed bytes could not be zeroed. Reads still get zeroes. */
  #hasFailed = false;

  constructor(state: MirrorState, writes: WritePath) {
    this.#state = state;
    this.#writes = writes;
    this.#speed = new RecoverySpeed('trim', state.clientLoad, 1);
  }

  /** The bytes that are being trimmed. */
  get inFlight(): ByteRange | null {
    return this.#inFlight;
  }

  get regionsLeft(): number {
    const waiting = Math.max(this.#count, this.#state.trust.foreignBytes.exposedCount);
    return waiting + (this.#inFlight ? this.#state.regionsOf(this.#inFlight).length : 0);
  }

  /** True if the time decides when the next trim begins, so that ticks should be frequent. */
  get isRateLimited(): boolean {
    const hasWork =
      this.#count > 0 || (this.#state.trust.foreignBytes.exposedCount > 0 && this.#mayZeroExposed);
    return hasWork && this.#speed.isRateLimited;
  }

  /** `range` consists of whole regions. */
  add(range: ByteRange): void {
    if (range.length === 0) return;
    this.#queue ??= new RegionBitset(this.#state.geometry.regionCount);
    for (const region of this.#state.regionsOf(range)) {
      this.#count += Number(!this.#queue.has(region));
      this.#queue.set(region);
    }
  }

  /** Removes the regions that have a byte of `range`. */
  remove(range: ByteRange): void {
    const queue = this.#queue;
    if (queue === null) return;
    for (const region of this.#state.regionsOf(range)) {
      this.#count -= Number(queue.has(region));
      queue.clear(region);
    }
    if (this.#count === 0) this.#queue = null;
  }

  clear(): void {
    this.#queue = null;
    this.#count = 0;
  }

  /** Runs at the end of each step. */
  advance(): void {
    const { trust, isViewed, now } = this.#state;
    if (this.#queue === null && trust.foreignBytes.exposedCount === 0) return;
    if (this.#inFlight !== null || isViewed || !this.#speed.allows(now, 0)) return;
    const range = this.#nextExposed() ?? this.#nextQueued();
    if (range === null) return;
    this.#inFlight = range;
    this.#speed.recordStart(range.length, now);
    this.#writes.trim(byteOffset(range.offset), byteCount(range.length), (isDone) => {
      if (isDone) trust.foreignBytes.removeZeroed(range);
      else this.#hasFailed ||= trust.foreignBytes.exposedIn(range).length > 0;
      this.#inFlight = null;
      this.#speed.recordIdle(this.#state.now);
    });
  }

  /** Copies come first. A primary that has errors is spared, and no write must wait for the administrator. */
  get #mayZeroExposed(): boolean {
    const { syncMap, legs, members, isReadOnly } = this.#state;
    if (isReadOnly || this.#hasFailed || members.undecidedLegs !== NO_LEGS) return false;
    const working = legs.withoutErrors(syncMap.targetLegs);
    return has(working, legs.primary) && intersection(syncMap.legsBehind, working) === NO_LEGS;
  }

  #nextExposed(): ByteRange | null {
    const { trust, geometry } = this.#state;
    const { foreignBytes } = trust;
    if (foreignBytes.exposedCount === 0 || !this.#mayZeroExposed) return null;
    const first =
      foreignBytes.nextExposed(this.#exposedCursor) ?? (foreignBytes.nextExposed(0) as RegionIndex);
    const end = this.#endOfRun(first, (region) => !trust.unsettled.has(region));
    this.#exposedCursor = end === first ? first + 1 : first;
    if (end === first) return null;
    return joinRanges(foreignBytes.exposedIn(geometry.bytesOf(first, end)))[0] ?? null;
  }

  /** Copies come first, and a trim must not make a leg fall behind. */
  #nextQueued(): ByteRange | null {
    const { syncMap } = this.#state;
    if (this.#queue === null) return null;
    if (syncMap.legsBehind !== NO_LEGS || syncMap.onlineLegs !== syncMap.allLegs) return null;
    const range = this.#nextRange(this.#queue);
    if (range !== null) this.remove(range);
    return range;
  }

  #nextRange(queue: RegionBitset): ByteRange | null {
    const first = queue.nextSet(this.#cursor) ?? (queue.nextSet(0) as RegionIndex);
    const end = this.#endOfRun(first, (region) => queue.has(region));
    this.#cursor = Math.max(end, first + 1);
    return end === first ? null : this.#state.geometry.bytesOf(first, end);
  }

  /** A trim that waited could overwrite a later write, so a region that delays writes is left for the next round. */
  #endOfRun(first: RegionIndex, isWanted: (region: RegionIndex) => boolean): RegionIndex {
    const { geometry, regionHash, clientLoad } = this.#state;
    const bytesMax = TRIM_BYTES_MAX[clientLoad.isActive ? 'busy' : 'idle'];
    const limit = Math.min(
      geometry.regionCount,
      first + Math.ceil(bytesMax / geometry.regionBytes),
    );
    let end = first;
    while (end < limit && isWanted(end) && !regionHash.delaysWrites(end))
      end = (end + 1) as RegionIndex;
    return end;
  }
}
