/** What the store of an active mirror adds to the status that its engine knows. */
import type { NodeStatus, Standby } from '../../control/protocol/mirror-status.ts';
import type { MirrorError } from '../../errors.ts';

export interface StoreStatus {
  /** Why the state file cannot be written; null: it can. */
  readonly stateError: MirrorError | null;
  /** Why a mirror that should have checksums has none. */
  readonly sumsError?: MirrorError | null;
  /** What all requests wait for; null: nothing. */
  readonly obstacle: Obstacle | null;
  /** The engine's table is being replaced, so what it knows is out of date. */
  readonly isReloading: boolean;
  readonly nodes: readonly NodeStatus[];
  readonly standbys: readonly Standby[];
  /** The number of regions that any machine has marked; null: the engine knows. */
  readonly markedRegions: number | null;
  /** Marked by a machine whose writes an offline leg has missed. The engine learns that later. */
  readonly indebted: ReadonlySet<number>;
  /** Marked by machines that are dead or have debts, so any leg may lack their writes. */
  readonly unconfirmed: { readonly regions: number; readonly hosts: readonly string[] };
}

export interface Obstacle extends Pick<MirrorError, 'message' | 'hint'> {
  /** The path of the leg, if that is the obstacle. */
  readonly leg: string | null;
}

/** Of a store that works, and that no other machine uses. */
export const NOTHING_TO_ADD: StoreStatus = {
  stateError: null,
  obstacle: null,
  isReloading: false,
  nodes: [],
  standbys: [],
  markedRegions: null,
  indebted: new Set(),
  unconfirmed: { regions: 0, hosts: [] },
};
