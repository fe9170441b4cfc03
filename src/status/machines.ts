/** Sorts what the status of a mirror in etcd says by machine, and foresees the failure of each. */

import {
  isOnline,
  isUnknown,
  type LegStatus,
  type MirrorStatus,
} from '../schema/status/mirror-status.ts';
import {
  type ServedMirror,
  sparesOfData,
  sparesOfEtcd,
  type Voter,
} from './survivable-failures.ts';

export interface Machine {
  /** Empty if it has only legs or members of etcd. */
  readonly node: string;
  /** The host; the node if several have the same host. */
  readonly name: string;
  readonly isLocal: boolean;
  /** `ended`: its session has ended, and its marks have not. */
  readonly role: 'serves' | 'standby' | 'ended' | 'unknown' | null;
  readonly markedRegions: number;
  readonly claimedRegions: number;
  readonly legs: readonly LegCondition[];
  readonly members: readonly ('answers' | 'silent' | 'learner')[];
  /** Null: the mirror is not served now, or that is not known. */
  readonly ifItFails: Outcome | null;
}

type LegCondition = ServedMirror['legs'][number]['state'] | 'unknown';

export interface Outcome {
  /** Null: the members of etcd are not known, and nothing else would stop the mirror. */
  readonly survives: boolean | null;
  readonly text: string;
}

/** An active daemon is a node itself, so it reports none only while etcd does not answer. */
export function areNodesKnown(status: MirrorStatus): boolean {
  const isGuess = isUnknown(status, 'nodes') || isUnknown(status, 'active');
  return !isGuess && !(status.active && status.nodes.length === 0);
}

/** By name, so that a move does not change the order. */
export function findMachines(status: MirrorStatus): Machine[] {
  const users = findUsers(status);
  const hostAt = (address: string): string => findHost(address, users);
  const legs = status.legs.map((leg) => ({
    host: hostAt(leg.path),
    state: conditionOf(leg, status),
  }));
  const members = (areNodesKnown(status) ? (status.etcd?.members ?? []) : []).map(
    (member) =>
      ({
        host: hostAt(`etcd://${member.address}`),
        state: member.learner ? 'learner' : member.answers ? 'answers' : 'silent',
      }) as const,
  );
  const others = [...new Set([...legs, ...members].map(({ host }) => host))]
    .filter((host) => users.every((user) => user.host !== host))
    .map((host) => ({ ...NO_USE, host, role: areNodesKnown(status) ? null : 'unknown' }) as const);
  const keyOf = ({ host, node }: User): string => `${host} ${node}`;
  const all = [...users, ...others].sort((one, other) => keyOf(one).localeCompare(keyOf(other)));
  return all.map((machine) => {
    const { host, node, local } = machine;
    const sameHost = all.filter((one) => one.host === host);
    const statesOf = <State>(parts: readonly Part<State>[]): State[] =>
      parts.filter((one) => one.host === host && machine === sameHost[0]).map(({ state }) => state);
    return {
      ...machine,
      name: sameHost.length > 1 ? node : shorten(host, all),
      isLocal: local,
      legs: statesOf(legs),
      members: statesOf(members),
      ifItFails: foresee(status, host, { users, legs, members }),
    };
  });
}

/** Without the domain, unless that tells two hosts apart. */
function shorten(host: string, all: readonly User[]): string {
  const shortOf = (name: string): string => name.replace(/^([^.]*[a-z][^.]*)\..*/i, '$1');
  return all.some((one) => one.host !== host && shortOf(one.host) === shortOf(host))
    ? host
    : shortOf(host);
}

interface Part<State> {
  readonly host: string;
  readonly state: State;
}

interface User extends Pick<Machine, 'node' | 'role' | 'markedRegions' | 'claimedRegions'> {
  readonly host: string;
  readonly local: boolean;
}

const NO_USE = { node: '', local: false, markedRegions: 0, claimedRegions: 0 } as const;

/** The machines that use the mirror, have used it, or wait for it. */
export function findUsers(status: MirrorStatus): User[] {
  if (!areNodesKnown(status)) return [];
  const { nodes, standbys, active } = status;
  const waits = (node: string): boolean => standbys.some((one) => one.node === node);
  // A standby that waits for a leg has a session, and one that has just taken over is still listed.
  const hasTakenOver = active && nodes.every(({ node, alive }) => !alive || waits(node));
  const users = nodes.map((one): User => {
    if (waits(one.node) && !(one.alive && hasTakenOver)) return { ...one, role: 'standby' };
    return { ...one, role: one.alive ? 'serves' : 'ended' };
  });
  const waiting = standbys
    .filter(({ node }) => nodes.every((one) => one.node !== node))
    .map((one): User => ({ ...NO_USE, ...one, role: 'standby' }));
  return [...users, ...waiting];
}

/**
 * The name that the machine at `url` gives itself, if it can be told; else the host in `url`. A unix
 * socket and the loopback interface are on the machine that serves.
 */
function findHost(url: string, users: readonly User[]): string {
  const [, address = ''] = /:\/\/(\[.*\]|[^:/?]*)/.exec(url) ?? [];
  if (/^(|localhost|127\.[\d.]+|\[::1\])$/.test(address)) {
    return users.find(({ role }) => role === 'serves')?.host ?? 'localhost';
  }
  const isSame = (short: string, long: string): boolean =>
    `${long}.`.toLowerCase().startsWith(`${short}.`.toLowerCase());
  return users.find(({ host }) => isSame(host, address) || isSame(address, host))?.host ?? address;
}

function conditionOf(leg: LegStatus, status: MirrorStatus): LegCondition {
  if (leg.state === 'unknown' || !areNodesKnown(status)) return 'unknown';
  if (!isOnline(leg) || leg.connection?.connected === false) return 'out';
  const { legs, verdict, etcd, regionCount, inSyncRegions } = status;
  const filled = legs
    .filter(isOnline)
    .filter(({ outOfSyncRegions, primary }) =>
      outOfSyncRegions === null ? primary || inSyncRegions === regionCount : outOfSyncRegions === 0,
    );
  // Only a leg that the shared log calls complete takes over, and the log may lag behind the engine.
  const mayTakeOver = leg.primary || (etcd?.completeLegs ?? Infinity) >= filled.length;
  const isIntact =
    verdict.safety === 'safe' ? verdict.legs.includes(leg.index) : leg.damagedRanges.length === 0;
  return filled.includes(leg) && mayTakeOver && isIntact ? 'in-sync' : 'behind';
}

interface Parts {
  readonly users: readonly User[];
  readonly legs: readonly Part<LegCondition>[];
  readonly members: readonly Part<Machine['members'][number]>[];
}

/** Judges the mirror as `cluster status` would after the failure of `host`. */
function foresee(status: MirrorStatus, host: string, parts: Parts): Outcome | null {
  if (!status.active || status.health === 'failed' || !areNodesKnown(status)) return null;
  const stops = (cause: string): Outcome => ({ survives: false, text: cause });
  const remains = (part: { readonly host: string }): boolean => part.host !== host;
  const hostsThat = (role: User['role']): string[] =>
    parts.users.filter((one) => one.role === role && remains(one)).map((one) => one.host);
  const [serving, standbys] = [hostsThat('serves'), hostsThat('standby')];
  const legs = parts.legs.flatMap((leg) =>
    remains(leg) && leg.state === 'in-sync' ? [{ host: leg.host, state: leg.state }] : [],
  );
  const voters = parts.members
    .filter(({ state }) => state !== 'learner')
    .map(
      (one): Voter => ({ etcd: remains(one) && one.state === 'answers' ? 'follower' : 'silent' }),
    );
  const after = { health: status.health, active: [...serving, ...standbys], standbys: [], legs };
  if (sparesOfData(after) < 0) return stops('no leg is in sync');
  if (voters.length > 0 && sparesOfEtcd(voters) < 0) return stops('etcd has no quorum');
  if (after.active.length === 0) return stops('nobody takes over');
  if (voters.length === 0) return { survives: null, text: 'unknown' };
  if (serving.length > 0) return { survives: true, text: 'the service goes on' };
  return { survives: true, text: `${standbys.length > 1 ? 'a standby' : standbys[0]} takes over` };
}
