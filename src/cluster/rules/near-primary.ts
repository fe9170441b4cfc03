/**
 * Decides when a node that uses the mirror alone makes a leg on its own machine the primary, so that
 * no read crosses the network: at the activation, and later as soon as that leg is complete again.
 *
 * The log moves the primary first, and the engine follows, because a node may read only the leg that the log
 * names (cluster/DECISIONS.md). Clients read the primary's version of a block, and recovery copies it. So the
 * primary never moves for speed while the legs are known to differ, or to a leg with damage.
 */

import type { Engine } from '../../engine/engine.ts';
import type { Input } from '../../engine/input.ts';
import type { LegMask } from '../../engine/leg-mask.ts';
import { has, intersection, legsOf, maskOfLegs, NO_LEGS } from '../../engine/leg-mask.ts';
import { CHOSEN, type NodeSession } from './node-session.ts';
import type { StateRecord } from './primary-and-debts.ts';
import { hasReported } from './shared-mismatches.ts';
import { type Answer, find, findAll, type Progress, type Put, partOf } from './transaction.ts';

/** The administrator has chosen the primary that the log has after this transaction. */
export const putChosen: Put = { ...CHOSEN, value: '' };

/** Each `snapshot` is the result of `NodeSession.readLog`. */
export class NearPrimary {
  /** The legs on the machine of this node. */
  legs: LegMask;
  /** A move is in flight, which the watch may report before its answer. */
  isMoving = false;
  readonly #session: NodeSession;
  readonly #state: StateRecord;

  constructor(session: NodeSession, state: StateRecord, legs: LegMask = NO_LEGS) {
    this.#session = session;
    this.#state = state;
    this.legs = legs;
  }

  /**
   * Tries once, before there is an engine. Returns true if the log must be read again. `newlyTorn`: the
   * number of regions that have become torn in this session.
   */
  *moveAtStart(
    snapshot: Answer,
    unusable: readonly string[],
    newlyTorn: number,
  ): Progress<boolean> {
    const { legs } = this.#session;
    const usable = legsOf(this.#nearerLegs(snapshot)).filter(
      (leg) => !unusable.includes(legs[leg] ?? ''),
    );
    if (usable.length === 0 || !this.#mayChooseVersions(snapshot, newlyTorn)) return false;
    this.legs = NO_LEGS;
    yield* this.#state.preferPrimary(maskOfLegs(usable));
    return true;
  }

  /** Moves the primary while `engine` runs. An input given to `tell` must reach it before the next step. */
  *moveWith(
    engine: Pick<Engine, 'persistentState' | 'equalLegs'>,
    snapshot: Answer,
    tell: (input: Input) => void,
  ): Progress<void> {
    const session = this.#session;
    const nearer = this.#nearerLegs(snapshot);
    if (nearer === NO_LEGS || engine.persistentState.primary !== session.primary) return;
    this.isMoving = true;
    const isMoved = yield* this.#state.preferPrimary(intersection(nearer, engine.equalLegs));
    this.isMoving = false;
    if (!isMoved) return;
    tell({ kind: 'logMovedPrimary', leg: session.primary });
    yield null;
    if (engine.persistentState.primary === session.primary) return;
    // The engine has refused, because the leg has failed during the transaction. So the log follows the engine,
    // as after any failure of its primary. A new session would have to wait for the server of that leg.
    if (!(yield* this.#state.moveBack(engine.persistentState))) yield* session.stop('primaryMoved');
  }

  #nearerLegs(snapshot: Answer): LegMask {
    const { mode, primary } = this.#session;
    if (mode === 'shared' || this.legs === NO_LEGS || has(this.legs, primary)) return NO_LEGS;
    return this.#isPrimaryChosen(snapshot) ? NO_LEGS : this.legs;
  }

  /** The choice of the administrator lasts until the primary fails, or the mirror goes to another machine. */
  #isPrimaryChosen(snapshot: Answer): boolean {
    const { node, primaryRevision } = this.#session;
    const chosenAt = find(snapshot, CHOSEN.key)?.modRevision ?? 0;
    const others = findAll(snapshot, 'present/').filter((entry) => partOf(entry) !== node);
    return primaryRevision <= chosenAt && others.every(({ modRevision }) => modRevision < chosenAt);
  }

  /**
   * True if a move cannot change data that clients have read. In a torn region, the new primary may have
   * another version, so every torn region must have become torn in this session, before any read. All nodes
   * must also have stored the mismatches of their own reports in the log.
   */
  #mayChooseVersions(snapshot: Answer, newlyTorn: number): boolean {
    const { view } = this.#session;
    const chunks = findAll(snapshot, 'chunk/').map((entry) => view.chunk(Number(partOf(entry))));
    const torn = chunks.reduce((sum, chunk) => sum + chunk.countTorn(), 0);
    const nodes = findAll(snapshot, 'present/').map(partOf);
    return torn === newlyTorn && nodes.every((node) => hasReported(snapshot, node));
  }
}
