/**
 * Locks regions and verifies blocks outside of checks and recovery:
 *
 * - A read has got data that fails its sum. That also happens while the block is written, so only a
 *   verification under the lock counts. If no leg has matched, the read waits for it, and is
 *   repeated before the region is unlocked.
 * - A write has changed a part of a block. The block gets its sum when the region has been swept.
 */
import type { ByteRange, ByteRanges } from '../../byte-ranges.ts';
import { commonBytes, joinRanges, NO_BYTES } from '../../byte-ranges.ts';
import type { RegionIndex } from '../../units.ts';
import type { LogPath } from '../log-path.ts';
import type { MirrorState } from '../mirror-state.ts';
import { RegionLocks } from '../region/region-locks.ts';
import type { VerifyPath } from './verify-path.ts';

const LOCKED_MAX = 4;
/** Beyond these numbers, blocks are left to the next read or check. */
const WAITING_MAX = 4096;
const PARTIAL_BLOCKS_MAX = 65_536;

/** The region stays locked until `unlock` is called. */
export type Reader = (unlock: () => void) => void;

interface Task {
  readonly ranges: ByteRanges;
  readonly readers: readonly Reader[];
}

const NO_TASK: Task = { ranges: NO_BYTES, readers: [] };

export class VerifyQueue {
  readonly #state: MirrorState;
  readonly #verify: VerifyPath;
  readonly #locks: RegionLocks;
  readonly #waiting = new Map<RegionIndex, Task>();
  /** The waiting regions that have readers. */
  readonly #urgent = new Set<RegionIndex>();
  /** For each region the offsets of blocks that were written in part. */
  readonly #partial = new Map<RegionIndex, Set<number>>();
  #partialCount = 0;
  /** More regions may be locked than at the last attempt. */
  #isLockingDue = false;
  /** Until the next tick: the log has refused a lock. */
  #isRefused = false;
  #isStopping = false;

  constructor(state: MirrorState, log: LogPath, verify: VerifyPath) {
    this.#state = state;
    this.#verify = verify;
    this.#locks = new RegionLocks(state, log, {
      granted: (region) => this.#run(region),
      refused: (region) => {
        this.#isRefused = true;
        this.#locks.unlock(region);
      },
    });
  }

  get lockedCount(): number {
    return this.#locks.locked.size;
  }

  /** `range`: whole blocks. `reader` is for its first region. */
  request(range: ByteRange, reader: Reader | null = null): void {
    for (const [index, region] of this.#state.regionsOf(range).entries()) {
      const readers = reader !== null && index === 0 ? [reader] : [];
      this.#add(region, { ranges: commonBytes([range], [this.#state.rangeOf(region)]), readers });
    }
  }

  recordPartialWrite(region: RegionIndex, blockOffset: number): void {
    const blocks = this.#partial.get(region) ?? new Set();
    if (blocks.has(blockOffset) || this.#partialCount === PARTIAL_BLOCKS_MAX) return;
    this.#partial.set(region, blocks.add(blockOffset));
    this.#partialCount += 1;
  }

  regionSwept(region: RegionIndex): void {
    const offsets = this.#partial.get(region);
    if (offsets === undefined) return;
    this.#partial.delete(region);
    this.#partialCount -= offsets.size;
    const blocks = [...offsets].map((offset) => ({ offset, length: this.#state.sectorBytes }));
    const ranges = commonBytes(joinRanges(blocks), [this.#state.rangeOf(region)]);
    this.#add(region, { ranges, readers: [] });
  }

  /** Only reads that wait are served from now on. */
  stop(): void {
    this.#isStopping = true;
  }

  tick(): void {
    this.#isLockingDue = true;
    this.#isRefused = false;
  }

  /** Runs in each step, before `RecoveryPath.startCopies`. */
  advance(): void {
    if (this.#waiting.size === 0) return;
    this.#locks.advance();
    if (this.#isRefused) return;
    this.#lockSome(this.#urgent);
    if (this.#isLockingDue && !this.#isStopping) this.#lockSome(this.#waiting.keys());
    this.#isLockingDue = false;
  }

  #lockSome(regions: Iterable<RegionIndex>): void {
    for (const region of regions) {
      if (this.lockedCount === LOCKED_MAX) return;
      if (!this.#state.regionHash.delaysWrites(region)) this.#locks.lock(region);
    }
  }

  #add(region: RegionIndex, task: Task): void {
    const before = this.#waiting.get(region) ?? NO_TASK;
    if (task.readers.length > 0) this.#urgent.add(region);
    else if (before === NO_TASK && this.#waiting.size >= WAITING_MAX) return;
    const ranges = joinRanges([...before.ranges, ...task.ranges]);
    this.#waiting.set(region, { ranges, readers: [...before.readers, ...task.readers] });
    this.#isLockingDue = true;
  }

  #run(region: RegionIndex): void {
    const { ranges, readers } = this.#waiting.get(region) ?? NO_TASK;
    this.#waiting.delete(region);
    this.#urgent.delete(region);
    let holders = readers.length + 1;
    const unlock = (): void => {
      holders -= 1;
      if (holders > 0) return;
      this.#isLockingDue = true;
      this.#locks.unlock(region);
    };
    const done = (): void => {
      for (const reader of readers) reader(unlock);
      unlock();
    };
    this.#verify.start({ region, ranges, purpose: 'read', repairs: false, trusted: null, done });
  }
}
