/**
 * Changes a mirror whose log is in etcd, from any machine and whether it is active or not:
 *
 *   read the log, ask the servers of the legs ─▶ plan ─▶ one transaction ─▶ wait for all nodes
 */

import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { LEASE_MS_MAX } from '../../cluster/etcd/etcd-access.ts';
import type { ChangePlan } from '../../control/protocol/change-plan.ts';
import { MirrorError } from '../../errors.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import { deadOwners } from '../../shared-log/dead-nodes.ts';
import type { LogSummary } from '../../shared-log/log-summary.ts';
import type { TableChange } from '../../shared-log/table-change.ts';
import { changeTable, resetLog } from '../../shared-log/table-change.ts';
import { find, findAll } from '../../shared-log/transaction.ts';
import type { LegSyncState, MirrorChange } from '../../state/schema/change-definition.ts';
import {
  changeDefinition,
  clearJoining,
  findLegIndex,
  findReplacedLeg,
  previousLegs,
} from '../../state/schema/change-definition.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { readRemoteLeg } from '../../storage/remote/remote-leg.ts';
import { byteCount, legIndex } from '../../units.ts';
import { findOfflineLegs } from '../activate/open-devices.ts';
import { formatChange } from '../events/event-text.ts';
import { estimateCopy } from '../reload/next-table.ts';
import { formatPlan, isCompleteCopy } from '../reload/plan-change.ts';
import { refuseTwice } from './shared-legs.ts';
import type { StoredMirror } from './stored-mirror.ts';

const POLL_MS = 100;

export interface SharedChange {
  readonly plan: ChangePlan;
  /** A machine uses the mirror. */
  readonly isActive: boolean;
  /** Returns the new definition. Throws MIRROR_BUSY if the plan is out of date. */
  apply(): Promise<MirrorDefinition>;
}

/** Changes nothing. Throws the errors of `changeDefinition` and of `StoredMirror`. */
export async function planSharedChange(
  stored: StoredMirror,
  asked: MirrorChange,
): Promise<SharedChange> {
  const { log, definition: before } = await stored.read();
  if (asked.change === 'reattachLog' || asked.change === 'setReads') {
    const effect =
      asked.change === 'setReads' ? 'only the primary is read' : 'it reconnects by itself';
    const message = `the log of ${before.name} is in etcd, so ${effect}`;
    throw new MirrorError('USAGE', message, {}, `mirrorctl status ${before.name}`);
  }
  const change = await completeChange(stored, log, before, asked);
  const syncState = await findSyncState(log, before);
  const definition = changeDefinition(before, change, syncState);
  const nodes = log.nodes().filter(({ isAlive }) => isAlive);
  const next = await nextTable(stored, log, before, definition);
  if (next.shrinks) refuseShrinking(log, before);
  const table = { ...next.table, change: formatChange(asked) };
  const copy = estimateCopy({ definition: before, view: { missing: log.outOfSync() } }, definition);
  // Several nodes do not stop writing to a leg at the same moment.
  const isCopy = isCompleteCopy(before, change, syncState) && (nodes.length <= 1 || null);
  return {
    plan: {
      ...formatPlan(before, { definition, fileGrowth: [] }, copy),
      readPolicy: 'primary',
      isCompleteCopy: isCopy,
    },
    isActive: nodes.length > 0,
    apply: async () => {
      const isSame = isDeepStrictEqual(definition, { ...before, source: syncState.primary });
      if (!isSame) await commit(stored, log, { ...next, table });
      return clearJoining(definition);
    },
  };
}

/** Removes a leg whose replacement is in sync, if there is one. */
export async function finishSharedReplacement(stored: StoredMirror): Promise<void> {
  const { log, definition } = await stored.read();
  const leg = findReplacedLeg(definition, (await findSyncState(log, definition)).inSync);
  if (leg !== null) await (await planSharedChange(stored, { change: 'removeLeg', leg })).apply();
}

/** Everything will be copied from `source`. Throws MIRROR_ACTIVE, or an error of that leg. */
export async function resetSharedLog(stored: StoredMirror, source: string): Promise<void> {
  const generation = randomUUID();
  // A restored etcd has the sessions of its snapshot, until their leases end.
  for (const end = performance.now() + LEASE_MS_MAX; performance.now() < end; ) {
    const { log, definition } = await stored.read();
    if (log.table.generation === generation) return;
    const leg = findLegIndex(definition, { path: source, offsetBytes: byteCount(0) });
    const offline = findOfflineLegs(definition).get(leg);
    if (offline !== undefined) throw offline;
    const id = await stored.identifyLeg(source, definition.sizeBytes);
    const legs = log.table.legs.with(leg, id);
    refuseTwice(definition, legs);
    if ((await stored.commit(resetLog(log, { ...log.table, legs, generation }, id))).isCommitted)
      return;
    await setTimeout(POLL_MS);
  }
  const message = 'the source cannot be named while another machine uses the mirror';
  throw new MirrorError('MIRROR_ACTIVE', message, {}, 'deactivate it on all machines');
}

/** A server that reports another identifier has other data. */
async function completeChange(
  stored: StoredMirror,
  { table }: LogSummary,
  definition: MirrorDefinition,
  change: MirrorChange,
): Promise<MirrorChange> {
  if (change.change !== 'clearLeg') return change;
  const known = table.legs[findLegIndex(definition, change.leg)];
  const id = await stored.identifyLeg(change.leg.path, definition.sizeBytes);
  return { ...change, isBlank: id !== known };
}

async function findSyncState(log: LogSummary, { legs }: MirrorDefinition): Promise<LegSyncState> {
  const ids = log.table.legs;
  const served = await Promise.all(
    legs.map(({ path, offline }) => (offline ? null : readRemoteLeg(path).catch(() => null))),
  );
  const online = ids.flatMap((id, leg) => (served[leg]?.report?.id === id ? [legIndex(leg)] : []));
  const primary = legIndex(ids.indexOf(log.primary));
  const inSync = online.filter((leg) => leg === primary || log.isComplete(ids[leg] ?? ''));
  return { primary, online, inSync };
}

async function nextTable(
  stored: StoredMirror,
  log: LogSummary,
  before: MirrorDefinition,
  next: MirrorDefinition,
): Promise<TableChange> {
  const { sizeBytes, regionSizeBytes } = next;
  const grows = sizeBytes > before.sizeBytes;
  const previous = previousLegs(before, next);
  const ids = next.legs.map(async ({ path }, leg) => {
    const known = log.table.legs[previous[leg] ?? -1];
    if (known === undefined) return await stored.identifyLeg(path, sizeBytes);
    if (grows) await stored.identifyLeg(path, sizeBytes);
    return known;
  });
  const legs = await Promise.all(ids);
  refuseTwice(next, legs);
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  return {
    table: { ...log.table, definition: JSON.stringify(clearJoining(next)), legs, regionCount },
    primary: legs[next.source] ?? '',
    offline: legs.filter((_, leg) => next.legs[leg]?.offline !== undefined),
    growsFrom: grows ? Math.floor(before.sizeBytes / regionSizeBytes) : null,
    shrinks: sizeBytes < before.sizeBytes,
  };
}

/** Clients on other machines know the current size. */
function refuseShrinking(log: LogSummary, { name }: MirrorDefinition): void {
  if (log.nodes().length === 0 && findAll(log.look, 'lacks/').length === 0) return;
  const message = `${name} can shrink only when it is in sync and deactivated on all machines`;
  const hint = `mirrorctl wait ${name} --until in-sync, then on each machine: mirrorctl deactivate ${name}`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}

async function commit(stored: StoredMirror, before: LogSummary, next: TableChange): Promise<void> {
  const table = find(await stored.commit(changeTable(before, next)), 'table');
  const revision = table?.modRevision ?? 0;
  // The comparisons are false, too, if an earlier attempt was successful.
  if (table?.value !== JSON.stringify(next.table) || revision <= before.look.revision) {
    const message = 'the mirror or the state of its legs has changed meanwhile';
    throw new MirrorError('MIRROR_BUSY', message, {}, 'try again');
  }
  for (const end = performance.now() + 2 * LEASE_MS_MAX; performance.now() < end; ) {
    const { look } = (await stored.read()).log;
    const sessions = findAll(look, 'sess/');
    const haveJoined = sessions.every(({ modRevision }) => modRevision > revision);
    if (sessions.length === 0 || (haveJoined && deadOwners(look).length === 0)) return;
    await setTimeout(POLL_MS);
  }
}
