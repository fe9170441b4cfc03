/**
 * Blocks the reply to a write that failed on a leg until the administrator accepts the failure, if
 * the mirror has `holdOnFailure`. Linux does the same with handle_errors.
 *
 *   a write fails on a leg ─▶ blocked ─▶ answered when the administrator fails, clears, replaces
 *                                        or removes the leg, or recovery has copied the regions
 *                                     ─▶ fails when the mirror is stopped; NBD clients get no reply
 *                                     ─▶ submitted again when another table is loaded
 *
 * A blocked write is in the log and on the remaining legs, so reads may return its data, as for any
 * write in flight. It counts towards the requests in flight of its connection; at that limit the
 * server stops reading from the socket. There is no other limit.
 */
import type { RegionIndex } from '../../core/units.ts';
import { intersection, NO_LEGS } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { WriteRequest } from './write-request.ts';

export class BlockedWrites {
  readonly #state: MirrorState;
  #blocked: WriteRequest[] = [];
  #isClosed = false;

  constructor(state: MirrorState) {
    this.#state = state;
  }

  get count(): number {
    return this.#blocked.length;
  }

  /** Decides how to answer `request`; with `block`, it has been added. */
  judge(request: WriteRequest): 'answer' | 'block' | 'fail' {
    if (!this.#awaitsDecision(request)) return 'answer';
    if (this.#isClosed) return 'fail';
    this.#blocked.push(request);
    return 'block';
  }

  /** Removes and returns the writes that need no decision any more, in order of arrival. */
  takeUnblocked(): readonly WriteRequest[] {
    if (this.#blocked.length === 0) return [];
    const blocked = this.#blocked;
    this.#blocked = blocked.filter((request) => this.#awaitsDecision(request));
    return blocked.filter((request) => !this.#awaitsDecision(request));
  }

  takeAll(): readonly WriteRequest[] {
    const blocked = this.#blocked;
    this.#blocked = [];
    return blocked;
  }

  /** Removes and returns all writes. From now on `judge` fails writes instead of blocking them. */
  close(): readonly WriteRequest[] {
    this.#isClosed = true;
    return this.takeAll();
  }

  /** True if a leg whose failure is not accepted is behind in a region of the write. */
  #awaitsDecision({ first, last }: WriteRequest): boolean {
    const { syncMap, members } = this.#state;
    const { undecidedLegs } = members;
    if (undecidedLegs === NO_LEGS) return false;
    for (let region = first; region <= last; region = (region + 1) as RegionIndex) {
      if (intersection(syncMap.behindLegs(region), undecidedLegs) !== NO_LEGS) return true;
    }
    return false;
  }
}
