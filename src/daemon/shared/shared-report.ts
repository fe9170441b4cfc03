/** Adds what etcd knows about all machines to the status and the events of one. */
import type { MirrorStatus, NodeStatus } from '../../control/protocol/mirror-status.ts';
import type { RegionFacts } from '../../control/protocol/region-facts.ts';
import type { MirrorError } from '../../errors.ts';
import type { NodeSummary } from '../../shared-log/log-summary.ts';
import type { RegionIndex } from '../../units.ts';
import type { Notice } from '../events/event-text.ts';
import { notice } from '../events/event-text.ts';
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
export async function withNodes(
  status: MirrorStatus,
  { others, obstacle, client }: SharedSession,
  isRejoining: boolean,
): Promise<MirrorStatus> {
  const { problem } = client.port;
  const all = problem === null ? await others.read() : [];
  const nodes = reportNodes(all, others.node);
  const waiting = problem ?? obstacle ?? (isRejoining ? REJOINING : null);
  if (waiting === null) return { ...withMarks(status, all), nodes };
  return {
    ...{ ...status, nodes, inSyncRegions: null },
    health: waiting === REJOINING ? 'unknown' : 'failed',
    attention: { status: `${waiting.message}; requests wait meanwhile`, action: waiting.hint },
  };
}

/** The engine learns that a leg has missed a write of another node only when that node clears it. */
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

export function findUsers(
  nodes: readonly NodeSummary[],
  region: number,
): Pick<RegionFacts, 'markedBy' | 'claimedBy'> {
  const hostsWith = (list: 'marks' | 'claims') =>
    nodes
      .filter((one) => one[list].includes(region as RegionIndex))
      .map(({ node }) => hostOf(node));
  return { markedBy: hostsWith('marks'), claimedBy: hostsWith('claims') };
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
