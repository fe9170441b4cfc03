/**
 * Answers which bytes are holes. A client takes a hole for zeroes without reading it, so this is a
 * read of the primary: it is repeated after a failover, and its result is checked. Whatever is in
 * doubt is reported as data, which the client then gets from read-path.ts.
 */
import { overlaps } from '../../core/byte-ranges.ts';
import { SlotTable } from '../../core/slot-table.ts';
import type { LegIndex } from '../../core/units.ts';
import type { HoleRuns, OperationId, StatusInput } from '../input.ts';
import { has, type LegMask, NO_LEGS, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { RecoveryPath } from '../recovery/recovery-path.ts';

interface LegQuery {
  readonly asked: StatusInput;
  readonly leg: LegIndex;
  /** `LegSet.cacheLosses` when it started. */
  readonly cacheLosses: number;
}

export class BlockStatus {
  readonly #state: MirrorState;
  readonly #recovery: RecoveryPath;
  /**
   * They are not asked, because another server may call lost data a hole. A shared log has only our own
   * servers, which report no holes to a node that may not read. Others must not be writing, though.
   */
  readonly #remoteLegs: LegMask;
  readonly #queries = new SlotTable<LegQuery>();

  constructor(state: MirrorState, recovery: RecoveryPath, remoteLegs = NO_LEGS) {
    this.#state = state;
    this.#recovery = recovery;
    const { hasOtherWriters, isUsedByOthers } = state.log.traits;
    this.#remoteLegs = hasOtherWriters && !isUsedByOthers ? NO_LEGS : remoteLegs;
  }

  begin(asked: StatusInput): void {
    const { primary: leg, cacheLosses } = this.#state.legs;
    if (this.#isInDoubt(asked)) {
      this.#reply(asked, []);
      return;
    }
    this.#state.requestsInFlight += 1;
    const operation = this.#queries.put({ asked, leg, cacheLosses });
    this.#state.emit({ ...asked, kind: 'mapLeg', operation, leg });
  }

  legMapped(operation: OperationId, runs: HoleRuns): void {
    const { asked, leg, cacheLosses } = this.#queries.take(operation);
    const { legs } = this.#state;
    this.#state.requestsInFlight -= 1;
    if (leg !== legs.primary || cacheLosses !== legs.cacheLosses) this.begin(asked);
    else this.#reply(asked, this.#isInDoubt(asked) ? [] : this.#verify(asked.offset, runs));
  }

  /** True if a read might fail, or return other data than the primary has. */
  #isInDoubt(range: StatusInput): boolean {
    const { syncMap, legs, badBytes, damage } = this.#state;
    return (
      !has(without(syncMap.onlineLegs, this.#remoteLegs), legs.primary) ||
      overlaps(badBytes.lost, range) ||
      this.#state.regionsAwaitingVote(range).length > 0 ||
      this.#recovery.mayChangePrimary(range) ||
      damage.doubtedIn(range) !== NO_LEGS ||
      has(damage.unreadableIn(range), legs.primary)
    );
  }

  /** `runs` begin at `offset`. A hole whose checksums are not those of zeroes is reported as data. */
  #verify(offset: number, runs: HoleRuns): HoleRuns {
    let at = offset;
    for (const [index, { length, hole }] of runs.entries()) {
      const data = hole && this.#state.sums?.findPossibleData({ offset: at, length });
      if (data) {
        // The answer may end anywhere; the client asks again for the rest.
        const before = data.offset - at;
        return [...runs.slice(0, index), { length: before || data.length, hole: before > 0 }];
      }
      at += length;
    }
    return runs;
  }

  #reply({ request }: StatusInput, runs: HoleRuns): void {
    this.#state.emit({ kind: 'statusReply', request, runs });
  }
}
