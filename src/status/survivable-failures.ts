/** Counts the further failures of machines that a mirror with a log in etcd survives. */

import type { Health } from '../schema/status/mirror-status.ts';

export interface Voter {
  /** `waiting`: it runs, and waits for a quorum. */
  readonly etcd: 'leader' | 'follower' | 'waiting' | 'silent' | 'not-joined';
}

export interface ServedMirror {
  /** As the active machine reports it. */
  readonly health: Health;
  /** The host names that these machines give themselves. */
  readonly active: readonly string[];
  readonly standbys: readonly string[];
  readonly legs: readonly { readonly host: string; readonly state: 'in-sync' | 'behind' | 'out' }[];
}

/** Negative without a quorum. */
export function sparesOfEtcd(machines: readonly Voter[]): number {
  const answering = machines.filter(({ etcd }) => etcd === 'leader' || etcd === 'follower');
  return answering.length - (Math.floor(machines.length / 2) + 1);
}

/** Negative if no complete leg answers. */
export function sparesOfData({ legs }: ServedMirror): number {
  return new Set(legs.filter(({ state }) => state === 'in-sync').map(({ host }) => host)).size - 1;
}

/** Negative if it is not served now. */
export function sparesOfService(mirror: ServedMirror, machines: readonly Voter[]): number {
  const { active, standbys } = mirror;
  if (active.length === 0 || mirror.health === 'failed') return -1;
  return Math.min(
    sparesOfEtcd(machines),
    sparesOfData(mirror),
    active.length + standbys.length - 1,
  );
}
