/**
 * The sweep: flushes the legs and clears regions in the log that were not written for some seconds.
 *
 *   no writes for IDLE ─▶ flush the legs ─▶ still no writes? ─▶ clear, with one log write
 *
 * A region that is written again within IDLE keeps its mark and causes no log write. In return, a
 * crash leaves the regions of the last seconds to be copied.
 *
 * Flushes take at most a fifth of the time: after a slow one the next sweep is later. With more
 * than TRACKED_MAX tracked regions the sweep ignores IDLE, to limit memory and the copies after a
 * crash.
 *
 * While the log rejects marks, nothing is cleared, because marks may be missing on disk.
 */
import type { RegionIndex } from '../units.ts';
import type { FlushPath } from './flush-path.ts';
import type { LogPath } from './log-path.ts';
import type { MirrorState } from './mirror-state.ts';
import type { StateWriter } from './state-writer.ts';

const IDLE = 3_000;
const INTERVAL = 1_000;
const PAUSE_PER_FLUSH = 4;
/** Limits the pause after a process was suspended during a flush. */
const PAUSE_MAX = 60_000;
const TRACKED_MAX = 65_536;

export class SweepPath {
  readonly #state: MirrorState;
  readonly #flushes: FlushPath;
  readonly #stateWriter: StateWriter;
  readonly #log: LogPath;
  #isSweeping = false;
  #isFlushDue = false;
  #nextAt = 0;

  constructor(state: MirrorState, flushes: FlushPath, stateWriter: StateWriter, log: LogPath) {
    this.#state = state;
    this.#flushes = flushes;
    this.#stateWriter = stateWriter;
    this.#log = log;
  }

  tick(): void {
    const { now, regionHash } = this.#state;
    if (this.#isSweeping || now < this.#nextAt || this.#log.rejectsMarks) return;
    this.#nextAt = now + INTERVAL;
    const regions = regionHash.beginSweep(regionHash.trackedCount > TRACKED_MAX ? now : now - IDLE);
    if (regions.length > 0 || this.#isFlushDue) this.#sweep(regions, () => {});
  }

  /** The next sweep flushes the legs even if all regions are still being written. */
  flushSoon(): void {
    this.#isFlushDue = true;
  }

  /** Sweeps all regions without writes in flight. Flushes the legs even if there are none. */
  sweepAll(ended: () => void): void {
    this.#sweep(this.#state.regionHash.beginSweep(this.#state.now), ended);
  }

  #sweep(regions: readonly RegionIndex[], ended: () => void): void {
    this.#isSweeping = true;
    this.#isFlushDue = false;
    const began = this.#state.now;
    this.#flushes.flush((outcome) => {
      const { now } = this.#state;
      this.#isSweeping = false;
      const pause = Math.min((now - began) * PAUSE_PER_FLUSH, PAUSE_MAX);
      this.#nextAt = now + Math.max(INTERVAL, pause);
      if (outcome !== 'failed' && !this.#state.hasLostPrimary) this.#clear(regions);
      ended();
    });
  }

  #clear(regions: readonly RegionIndex[]): void {
    const { regionHash } = this.#state;
    for (const region of this.#log.rejectsMarks ? [] : regions) {
      if (regionHash.endSweep(region)) this.#state.clearInLog(region);
    }
    this.#stateWriter.writeSoon();
  }
}
