/** Orders one check for each time that the mirror, or the server of a leg, has lost checksums. It computes them. */

import { SERVER_WATCH_EVERY_MS } from '../../core/time-limits.ts';
import { hasLapsed } from '../../schema/leg-sums.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { type Notice, notice } from '../events/event-text.ts';
import {
  findGoodLegs,
  mayBeginCheck,
  type PlainCheck,
  scheduledCheck,
} from './scheduled-checks.ts';

/** By then each server was asked again, and a copy that has just ended may have computed the checksums. */
const CONFIRMED_AFTER_MS = SERVER_WATCH_EVERY_MS + 1_000;

const LOST =
  'some blocks have lost their checksums, because the file of the checksums was damaged, full or unwritable; once it works, a check computes new ones';

export class LapsedSums {
  /** The lapses for which the latest check was begun. One that was stopped returns with the next activation. */
  #checked: readonly string[] = [];
  #neededSinceMs: number | null = null;
  #lostPages = 0;
  /** The mirror itself has lost checksums since the latest check began, or has had none. */
  #own: 'lost' | 'missing' | null = null;

  /** Returns the event for the first loss since the latest check. */
  look({ checksums }: MirrorStatus): Notice[] {
    const lostPages = checksums?.lostPages ?? 0;
    const [isLoss, isKnown] = [lostPages > this.#lostPages, this.#own === 'lost'];
    this.#lostPages = lostPages;
    if (isLoss) this.#own = 'lost';
    else if (checksums === null) this.#own = null;
    else if (checksums.problem !== null && checksums.coveredBytes === 0) this.#own ??= 'missing';
    return isLoss && !isKnown ? [notice('checksums-lost', 'bad', LOST)] : [];
  }

  /** A check is needed, and will be due soon. */
  get isPending(): boolean {
    return this.#neededSinceMs !== null;
  }

  /** Null: none is due, or possible now. `nowMs`: of a monotonic clock. */
  findCheck(status: MirrorStatus, nowMs: number): PlainCheck | null {
    const isOwn = this.#own !== null && status.checksums?.problem === null;
    const isNew = isOwn || findLapses(status).some((lapse) => !this.#checked.includes(lapse));
    // A check that a user has paused would lose its position.
    const isPaused = status.check?.state === 'paused' && !status.check.scheduled;
    const isNeeded = isNew && !isPaused && !status.readOnly && mayBeginCheck(status);
    this.#neededSinceMs = isNeeded ? (this.#neededSinceMs ?? nowMs) : null;
    if (this.#neededSinceMs === null || nowMs - this.#neededSinceMs < CONFIRMED_AFTER_MS)
      return null;
    return { ...scheduledCheck(status.regionCount), anew: true };
  }

  noteCheck(status: MirrorStatus): void {
    this.#checked = findLapses(status);
    if (status.checksums?.problem === null) this.#own = null;
    this.#neededSinceMs = null;
  }
}

function findLapses(status: MirrorStatus): string[] {
  const { sizeBytes, checksums, log } = status;
  if (checksums === null && log.type !== 'etcd') return [];
  return findGoodLegs(status).flatMap(({ path, sums }) =>
    sums?.problem === null && hasLapsed(sums, sizeBytes)
      ? `${path} ${sums.since} ${sizeBytes}`
      : [],
  );
}
