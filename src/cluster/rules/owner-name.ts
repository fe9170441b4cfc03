/** How nodes name themselves to the servers of legs, and how they recognize their refusals. */
import type { StoredTable } from './log-view.ts';

/** `MIRROR:UUID`; another one after the log was reset. */
export function mirrorOf({ definition, generation }: StoredTable): string {
  const { name, uuid } = JSON.parse(definition);
  return `${name}:${generation ?? uuid}`;
}

/** The name of a session on the servers of the legs. */
export const ownerOf = (table: StoredTable, session: string) => `${mirrorOf(table)}:${session}`;

/** `MIRROR:UUID` of an owner; null: it is not a node of a shared log. */
export const mirrorOfOwner = (owner: string): string | null =>
  /^([^:]+:[^:]+):[^:]+$/.exec(owner)?.[1] ?? null;

/** Begins the refusal of a server that cannot poll the sessions. */
export const NO_ETCD = 'the server cannot use etcd';

/** Why a leg is refused that has seen more than etcd has. `primary`: empty if it is unknown. */
export const describeSetBack = (revision: number, primary: string): string =>
  `etcd was set back: this leg has seen revision ${revision} with the primary ${primary}`;

/** Matches `describeSetBack`: the revision, and its primary. */
export const SET_BACK =
  /etcd was set back: this leg has seen revision (\d+) with the primary ([\w-]*)/;
