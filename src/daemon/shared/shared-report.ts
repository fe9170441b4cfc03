/** Adds what etcd knows about all machines to the status and the events of one. */
import type { MirrorStatus, NodeStatus } from '../../control/protocol/mirror-status.ts';
import type { RegionFacts } from '../../control/protocol/region-facts.ts';
import type { MirrorError } from '../../errors.ts';
import type { NodeSummary } from '../../shared-log/log-summary.ts';
import type { RegionIndex } from '../../units.ts';
import type { Notice } from '../events/event-text.ts';
import { notice } from '../events/event-text.ts';
import type { EngineSnapshot } from '../worker/worker-messages.ts';
import { hostOf } from './node-name.ts';
import type { SharedSession, SharedTable } from './shared-session.ts';

/** `local`: the node of this machine. */
export function reportNodes(nodes: readonly NodeSummary[], local: string): NodeStatus[] {
  return nodes.map(({ node, isAlive, marks, claims }) => ({
    ...{ node, host: hostOf(node), alive: isAlive, local: node === local },
    ...{ markedRegions: marks.length, claimedRegions: claims.length },
  }));
}

/** `isRejoining`: `status` is that of an engine whose session has ended. */
export function withNodes(
  status: MirrorStatus,
  all: readonly NodeSummary[],
  { others, obstacle, client }: SharedSession,
  isRejoining: boolean,
): MirrorStatus {
  const { problem } = client.port;
  const nodes = reportNodes(all, others.node);
  const waiting = problem ?? obstacle ?? (isRejoining ? REJOINING : null);
  if (waiting === null) return { ...withMarks(status, all), nodes };
  const { path } = obstacle?.facts ?? {};
  const legs = status.legs.map((leg) => (leg.path === path ? { ...leg, ...AWAITED_LEG } : leg));
  return {
    ...{ ...status, legs, nodes, inSyncRegions: null },
    health: waiting === REJOINING ? 'unknown' : 'failed',
    attention: { status: `${waiting.message}; requests wait meanwhile`, action: waiting.hint },
  };
}

const AWAITED_LEG = { state: 'out', letter: 'D', cause: 'is offline' } as const;

/** The engine learns that a leg has missed a write of another node only when that node clears it. */
function findIndebtedRegions(nodes: readonly NodeSummary[]): Set<number> {
  return new Set(nodes.flatMap(({ hasDebts, marks }) => (hasDebts ? marks : [])));
}

/** Counts those regions as out of sync on offline legs. `missing`: what the engine knows. */
export function withMissedWrites(
  snapshot: EngineSnapshot,
  missing: Uint16Array,
  nodes: readonly NodeSummary[],
): EngineSnapshot {
  if (!snapshot.legs.some(({ isOffline }) => isOffline)) return snapshot;
  const known = [...findIndebtedRegions(nodes)].map((region) => missing[region] ?? 0);
  const legs = snapshot.legs.map((leg, index) => {
    const missed = known.filter((mask) => leg.isOffline && (mask & (2 ** index)) === 0);
    return { ...leg, missedRegions: leg.missedRegions + missed.length };
  });
  const missed = known.filter((mask) => mask === 0);
  return { ...snapshot, legs, inSyncRegions: Math.max(0, snapshot.inSyncRegions - missed.length) };
}

/** A leg that is online here may have missed writes of another node, too. */
function withMarks(status: MirrorStatus, nodes: readonly NodeSummary[]): MirrorStatus {
  const countMarks = (some: readonly NodeSummary[]) =>
    new Set(some.flatMap(({ marks }) => marks)).size;
  const doubtful = nodes.filter(
    ({ hasDebts, isAlive, marks }) => marks.length > 0 && (hasDebts || !isAlive),
  );
  if (status.health !== 'ok') return status;
  if (doubtful.length === 0) return { ...status, dirtyRegions: countMarks(nodes) };
  const count = countMarks(doubtful);
  const hosts = doubtful.map(({ node }) => hostOf(node)).join(', ');
  return {
    ...status,
    health: 'degraded',
    inSyncRegions: Math.max(0, status.regionCount - count),
    dirtyRegions: countMarks(nodes) - count,
    attention: { status: `not all legs have confirmed the latest writes of ${hosts}`, action: '' },
  };
}

const REJOINING: Pick<MirrorError, 'message' | 'hint'> = {
  message: 'the definition or the primary has changed, and the log is loaded again',
  hint: '',
};

export function withUsers(
  facts: RegionFacts,
  nodes: readonly NodeSummary[],
  region: number,
): RegionFacts {
  const hostsWith = (list: 'marks' | 'claims') =>
    nodes
      .filter((one) => one[list].includes(region as RegionIndex))
      .map(({ node }) => hostOf(node));
  const markedBy = hostsWith('marks');
  const offline = findIndebtedRegions(nodes).has(region) ? facts.outOfService : [];
  const missed = facts.holders.filter((leg) => offline.includes(leg));
  return {
    ...{ ...facts, markedBy, claimedBy: hostsWith('claims') },
    logClean: facts.logClean && markedBy.length === 0,
    state: missed.length > 0 ? 'nosync' : facts.state,
    holders: facts.holders.filter((leg) => !missed.includes(leg)),
    missing: [...facts.missing, ...missed],
  };
}

export function problemNotice(problem: Pick<MirrorError, 'message'> | null): Notice {
  return problem === null
    ? notice('log-reattached', 'good', 'dirty log: etcd can be written again')
    : notice('log-failed', 'bad', `dirty log: ${problem.message}`);
}

/** What distinguishes the table of a new session from that of the previous one. */
export function rejoinNotices(before: SharedTable, next: SharedTable): Notice[] {
  const { stored, definition, contents, missing } = next;
  const fieldsOf = (leg: number) => ({ leg, path: definition.legs[leg]?.path ?? '' });
  const primary = fieldsOf(contents.primary);
  const notices: Notice[] = [];
  if (stored.definition !== before.stored.definition) {
    notices.push(notice('changed', 'plain', stored.change ?? 'definition changed'));
  }
  for (const [leg, { code, message }] of missing) {
    if (code !== 'LEG_OFFLINE') notices.push(notice('leg-out', 'bad', message, fieldsOf(leg)));
  }
  if (stored.legs[contents.primary] !== before.stored.legs[before.contents.primary]) {
    notices.push(
      notice('primary-moved', 'warning', `leg ${primary.path}: now the primary`, primary),
    );
  }
  if (contents.lossRevision !== before.contents.lossRevision) {
    const text = `leg ${primary.path}: has lost unflushed writes that no other leg had`;
    notices.push(notice('leg-lost-cache', 'bad', text, primary));
  }
  return notices;
}
