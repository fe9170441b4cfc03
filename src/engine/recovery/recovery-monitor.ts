/**
 * Emits an event when recovery starts, and one when no region was recovered for RECOVERY_STALLED_MS. The
 * end is reported as `inSync`.
 */
import { RECOVERY_STALLED_MS } from '../../core/time-limits.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { RecoveryPath } from './recovery-path.ts';

export class RecoveryMonitor {
  readonly #state: MirrorState;
  readonly #recovery: RecoveryPath;
  #hasStarted = false;
  #isStalled = false;
  #recoveredBytes = 0;
  #regionsLeft = 0;
  #lastProgress = 0;

  constructor(state: MirrorState, recovery: RecoveryPath) {
    this.#state = state;
    this.#recovery = recovery;
  }

  /** Runs at the end of each step. */
  update(): void {
    const { now } = this.#state;
    const { regionsLeft } = this.#recovery;
    if (regionsLeft === 0) {
      this.#hasStarted = false;
      return;
    }
    const { isPaused, claimedCount, progress } = this.#recovery;
    if (isPaused) {
      this.#lastProgress = now;
      return;
    }
    if (!this.#hasStarted && claimedCount > 0) {
      this.#hasStarted = true;
      this.#recordProgress(progress.doneBytes);
      this.#emit('recoveryStarted');
    }
    // Other nodes may copy instead of this one.
    const hasFewer = regionsLeft < this.#regionsLeft;
    this.#regionsLeft = regionsLeft;
    if (progress.doneBytes !== this.#recoveredBytes || hasFewer) {
      this.#recordProgress(progress.doneBytes);
    }
    if (!this.#hasStarted || this.#isStalled || now - this.#lastProgress < RECOVERY_STALLED_MS)
      return;
    this.#isStalled = true;
    this.#emit('recoveryStalled');
  }

  #recordProgress(recoveredBytes: number): void {
    this.#recoveredBytes = recoveredBytes;
    this.#lastProgress = this.#state.now;
    this.#isStalled = false;
  }

  #emit(event: 'recoveryStarted' | 'recoveryStalled'): void {
    const regions = this.#recovery.regionsLeft;
    this.#state.emit({ kind: 'event', event: { event, regions } });
  }
}
