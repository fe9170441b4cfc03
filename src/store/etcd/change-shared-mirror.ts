/**
 * Changes a mirror whose log is in etcd, from any machine and whether it is active or not:
 *
 *   read the log, ask the servers of the legs ─▶ plan ─▶ one transaction ─▶ wait for all nodes
 */

import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { changeTable, resetLog, type TableChange } from '../../cluster/rules/create-and-change.ts';
import { deadOwners } from '../../cluster/rules/dead-nodes.ts';
import { judgeServedLeg, legOf } from '../../cluster/rules/leg-proof.ts';
import { type LogSummary, unfilledKey } from '../../cluster/rules/log-summary.ts';
import { putChosen } from '../../cluster/rules/near-primary.ts';
import { recordIn } from '../../cluster/rules/shared-damage.ts';
import { find, findAll, type Put } from '../../cluster/rules/transaction.ts';
import { adviseLargerLeg } from '../../cluster/setup/leg-advice.ts';
import { step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { legIndex } from '../../core/units.ts';
import type { ChangePlan, ChangeRequest } from '../../daemon/control/protocol/change-plan.ts';
import type { ActivationWait } from '../../daemon/control-sockets.ts';
import { formatChange } from '../../daemon/events/event-text.ts';
import type { MirrorChange } from '../../engine/changes/change-rules.ts';
import {
  addedPlace,
  clearJoining,
  findLegIndex,
  findReplacedLeg,
  previousLegs,
} from '../../engine/changes/change-rules.ts';
import { LINE_AFTER_SHRINKING } from '../../engine/changes/last-backup.ts';
import { rangesInSync } from '../../engine/changes/last-copy.ts';
import { hasDataOfLeg } from '../../engine/identity/former-copy.ts';
import { isProved, type LegJudgement } from '../../engine/identity/judge-leg.ts';
import { pollUntil } from '../../io/timers.ts';
import type { ExaminedLegs } from '../../legs/examine-legs.ts';
import { forgetRemoteSums } from '../../legs/remote/ask-server.ts';
import {
  heldEverywhere,
  type LegDamage,
  NO_DAMAGE,
  unexplainedEverywhere,
  withReceived,
} from '../../schema/damage-record.ts';
import {
  type LegPlace,
  type MirrorDefinition,
  type Policies,
  withLegOnline,
} from '../../schema/definition.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { findUnprovedLeg, unprovedNewLegError } from '../etcd-trust.ts';
import { estimateFromMap, planChange } from '../plan-change.ts';
import type { SharedLegs } from './examine-shared-legs.ts';
import { examineSharedLegs, findServed, refuseTwice, servedIn } from './examine-shared-legs.ts';
import { adoptLeg, followExchange } from './open-shared-legs.ts';
import { activeOn } from './report-wait.ts';
import { shareLine } from './shared-settings.ts';
import { readDamage, readMismatches, storeHolds } from './stored-damage.ts';
import type { StoredMirror } from './stored-mirror.ts';

const POLL_MS = 100;

export interface PreparedTableChange {
  readonly plan: ChangePlan;
  /** A machine uses the mirror. */
  readonly isActive: boolean;
  /** Returns the new definition. Throws MIRROR_BUSY if the plan is out of date. */
  apply(): Promise<MirrorDefinition>;
}

/** What a change is planned from. */
interface Before {
  readonly log: LogSummary;
  readonly definition: MirrorDefinition;
  readonly legs: SharedLegs;
  readonly paths: StatePaths;
}

/** Changes nothing. Throws the errors of `planChange` and of `StoredMirror`. */
export async function prepareTableChange(
  paths: StatePaths,
  stored: StoredMirror,
  request: ChangeRequest,
): Promise<PreparedTableChange> {
  const { log, definition } = await stored.read();
  const { change } = request;
  if (change.change === 'reattachLog' || change.change === 'setReads') {
    const effect =
      change.change === 'setReads' ? 'only the primary is read' : 'it reconnects by itself';
    const message = `the log of ${definition.name} is in etcd, so ${effect}`;
    throw new MirrorError('USAGE', message, {}, `mirrorctl status ${definition.name}`);
  }
  if (change.change === 'addSpare')
    await stored.identifyLeg(change.spare.path, definition.sizeBytes);
  const legs = await examineSharedLegs(log, definition);
  return await prepareFrom(stored, { log, definition, legs, paths }, change);
}

/** Removes a leg whose replacement is in sync, if there is one. */
export async function finishReplacement(paths: StatePaths, stored: StoredMirror): Promise<void> {
  const { log, definition } = await stored.read();
  const legs = await examineSharedLegs(log, definition);
  const leg = findReplacedLeg(definition, legs.syncState.inSync);
  if (leg === null) return;
  const change = { change: 'removeLeg', leg } as const;
  await (await prepareFrom(stored, { log, definition, legs, paths }, change, true)).apply();
}

async function prepareFrom(
  stored: StoredMirror,
  { log, definition: before, legs, paths }: Before,
  change: Exclude<MirrorChange, { readonly change: 'reattachLog' }>,
  isAutomatic = false,
): Promise<PreparedTableChange> {
  const { syncState } = legs;
  let isFormerCopy = false;
  const planned = await planChange(
    {
      definition: before,
      stateFile: null,
      // The copies of other definitions may be out of date; `identifyLeg` asks etcd.
      refuseLegsInUse: () => {},
      syncState,
      damage: readDamage(paths, log, before),
      disputed: () => readMismatches(paths, log, before),
      outOfSync: log.outOfSync(),
      isAutomatic,
      isBlank: async (leg, place) => {
        await stored.identifyLeg(place.path, before.sizeBytes);
        const movedTo = change.change === 'moveLeg' ? place : null;
        const verdict = await judgeCleared({ log, definition: before, legs }, leg, movedTo);
        isFormerCopy = verdict !== null && hasDataOfLeg(verdict);
        return verdict === null || !isProved(verdict);
      },
      // Each node attaches the legs when it has loaded the table.
      openDevices: async () => [],
      estimateCopy: (next) => estimateFromMap(next.before, expectedOutOfSync(log), next.definition),
    },
    // No leg is a file of this machine.
    { change, growLegs: false },
  );
  const { definition, plan } = planned;
  const changed = await nextTable(stored, log, planned.before, definition);
  const unproved = stored.isOpen ? findUnprovedLeg(before, definition) : null;
  if (unproved !== null) throw unprovedNewLegError(unproved);
  isFormerCopy ||= await addsFormerLeg(before, change);
  const next = { ...changed, formerCopies: isFormerCopy ? changed.added : [] };
  if (next.shrinks) refuseShrinking(log, before);
  const table = { ...next.table, change: formatChange(change) };
  const nodes = log.nodes().filter(({ isAlive }) => isAlive);
  // Several nodes do not stop writing to a leg at the same moment.
  const isCompleteCopy = plan.isCompleteCopy && (nodes.length <= 1 || null);
  return {
    plan: { ...plan, readPolicy: 'primary', isCompleteCopy },
    isActive: nodes.length > 0,
    apply: async () => {
      const isSame = isDeepStrictEqual(definition, { ...before, source: syncState.primary });
      const latest = (await stored.read()).log;
      // Otherwise the commit fails.
      if (isDeepStrictEqual(latest.table, log.table))
        planned.refuseFurtherLoss(readDamage(paths, latest, before));
      const released = change.change === 'clearLeg' ? findLegIndex(before, change.leg) : null;
      await storeHolds(stored, { planned: log, log: latest }, before, released);
      await stored.claimLegs(table, next.added);
      await noteShrinking(paths, stored, next);
      const puts = change.change === 'setPrimary' ? [putChosen] : [];
      if (!isSame || puts.length > 0) await commit(stored, log, { ...next, table }, puts);
      else if (change.change === 'clearLeg') await refreshServers(stored, log, legs);
      return clearJoining(definition);
    },
  };
}

/** True if the leg that `change` adds has a label of this mirror. */
async function addsFormerLeg(definition: MirrorDefinition, change: MirrorChange): Promise<boolean> {
  const place = addedPlace(change);
  const served = place && (await findServed(definition, place));
  return served?.found.label?.mirror === definition.uuid && !served.found.isEmpty;
}

/** Judges the leg of `clearLeg` or `moveLeg`. Null: its server does not say what it has. */
async function judgeCleared(
  { log, definition, legs }: Pick<Before, 'log' | 'definition' | 'legs'>,
  leg: number,
  movedTo: LegPlace | null,
): Promise<LegJudgement | null> {
  const served =
    movedTo === null
      ? servedIn(legs.examined[leg] as ExaminedLegs[number])
      : await findServed(definition, movedTo);
  return served && judgeServedLeg(log.snapshot, log.table, leg, served);
}

/** Most marks of a node that runs are only kept, and it takes them back when it joins again. */
function expectedOutOfSync(log: LogSummary): Uint16Array {
  return log.outOfSync(log.nodes().filter(({ isAlive, hasDebts }) => !isAlive || hasDebts));
}

/** Does what a daemon does when it loads a table, because without a change it keeps its table. */
async function refreshServers(
  stored: StoredMirror,
  { table }: LogSummary,
  { places, examined }: SharedLegs,
): Promise<void> {
  const { legs } = stored.definitionIn(table);
  const adoptions = examined.map(servedIn).map(async (served, leg) => {
    if (served === null || legOf(table, served) !== leg) return;
    await adoptLeg(legs[places[leg] ?? leg]?.path ?? '', served, table.legs[leg] ?? '');
  });
  await Promise.all(adoptions);
  await followExchange(stored, table, places);
}

/** Makes a mirror writable that was created read-only, for all later activations. */
export async function allowWrites(stored: StoredMirror): Promise<void> {
  await changePolicies(stored, { readOnly: false }, 'writes are allowed');
}

/** For all machines. Returns the new definition. Throws MIRROR_BUSY like a change. */
export async function changePolicies(
  stored: StoredMirror,
  policies: Partial<Policies>,
  change = formatChange({ change: 'setPolicies', policies }),
): Promise<MirrorDefinition> {
  const { log, definition } = await stored.read();
  if (isDeepStrictEqual(definition, { ...definition, ...policies })) return definition;
  const source = legIndex(log.table.legs.indexOf(log.primary));
  const changed = { ...definition, source, ...policies };
  const next = await nextTable(stored, log, definition, changed);
  await commit(stored, log, { ...next, table: { ...next.table, change } });
  return changed;
}

/** Everything will be copied from `source`. Throws MIRROR_ACTIVE, or an error of that leg. */
export async function resetSharedLog(
  stored: StoredMirror,
  source: LegPlace,
  wait: ActivationWait,
): Promise<void> {
  const generation = randomUUID();
  const tryReset = async (): Promise<boolean> => {
    const { log, definition } = await stored.read();
    if (log.table.generation === generation) return true;
    const leg = findLegIndex(definition, source);
    const id = await stored.identifyLeg(source.path, definition.sizeBytes);
    const legs = log.table.legs.with(leg, id);
    refuseTwice(definition, legs);
    const active = log.nodes().find(({ isAlive }) => isAlive);
    if (active !== undefined) await wait.report(activeOn(active.node));
    wait.signal.throwIfAborted();
    const online = JSON.stringify(withLegOnline(definition, leg));
    const isOffline = definition.legs[leg]?.offline !== undefined;
    const table = { ...log.table, legs, generation, ...(isOffline ? { definition: online } : {}) };
    if (active === undefined) {
      await stored.claimLegs(table, [id]);
      await forgetRemoteSums(source.path, { offset: 0, length: definition.sizeBytes });
    }
    const holds = active === undefined ? await protectOtherLegs(log, definition, leg) : undefined;
    return (await stored.commit(resetLog(log, table, id, holds))).isCommitted;
  };
  // A restored etcd has the sessions of its snapshot, until their leases end.
  if (await pollUntil(tryReset, { everyMs: POLL_MS, limitMs: await stored.leaseMsMax() })) return;
  const message = 'the source cannot be named while another machine uses the mirror';
  throw new MirrorError('MIRROR_ACTIVE', message, {}, 'deactivate it on all machines');
}

/**
 * The records of the other legs, by their identifiers: what is overwritten there is saved. Those that are away,
 * changed or offline are held. They may have writes which `source` lacks even if the log calls it complete,
 * because etcd may have been restored.
 */
async function protectOtherLegs(
  log: LogSummary,
  definition: MirrorDefinition,
  source: number,
): Promise<Map<string, LegDamage>> {
  const { examined } = await examineSharedLegs(log, definition);
  const { sizeBytes } = definition;
  const records = log.table.legs.map((id, leg) => {
    const facts = examined[leg];
    // A server whose leg was changed has another identifier, and admits the mirror only after `leg clear`.
    const isServed = facts !== undefined && servedIn(facts)?.id === id;
    const isHeld = !isServed || definition.legs[leg]?.offline !== undefined;
    const record = isHeld ? heldEverywhere(sizeBytes) : NO_DAMAGE;
    if (find(log.snapshot, unfilledKey(id).key) === undefined)
      return [id, unexplainedEverywhere(record, sizeBytes)] as const;
    const noted = withReceived(record, recordIn(log.snapshot, id).unexplained ?? []);
    return [id, withReceived(noted, rangesInSync(definition, log.outOfSync(), leg))] as const;
  });
  return new Map(records.filter((_, leg) => leg !== source));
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
    if (grows) await requireRoom(stored, path, sizeBytes);
    return known;
  });
  const legs = await Promise.all(ids);
  refuseTwice(next, legs);
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  return {
    table: { ...log.table, definition: JSON.stringify(clearJoining(next)), legs, regionCount },
    primary: legs[next.source] ?? '',
    added: legs.filter((_, leg) => previous[leg] === null),
    offline: legs.filter((_, leg) => next.legs[leg]?.offline !== undefined),
    growsFrom: grows ? Math.floor(before.sizeBytes / regionSizeBytes) : null,
    shrinks: sizeBytes < before.sizeBytes,
  };
}

async function requireRoom(stored: StoredMirror, path: string, sizeBytes: number): Promise<void> {
  const error = await stored.identifyLeg(path, sizeBytes).catch(expected);
  if (!(error instanceof MirrorError)) return;
  const advice = error.code === 'LEG_TOO_SMALL' && adviseLargerLeg(path, stored.name, sizeBytes);
  throw advice ? new MirrorError(error.code, error.message, error.facts, advice) : error;
}

/** Clients on other machines know the current size. */
function refuseShrinking(log: LogSummary, { name }: MirrorDefinition): void {
  if (log.nodes().length === 0 && findAll(log.snapshot, 'lacks/').length === 0) return;
  const message = `${name} can shrink only when it is in sync and deactivated on all machines`;
  const hint = [
    step('while it is active with all legs: ', commandTo.wait(name, 'in-sync')),
    step('then on each machine: ', commandTo.deactivate(name)),
  ];
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}

async function noteShrinking(
  paths: StatePaths,
  stored: StoredMirror,
  { shrinks }: TableChange,
): Promise<void> {
  if (shrinks) await shareLine(new BackupFile(paths, stored.name), stored, LINE_AFTER_SHRINKING);
}

async function commit(
  stored: StoredMirror,
  before: LogSummary,
  next: TableChange,
  puts: readonly Put[] = [],
): Promise<void> {
  const change = changeTable(before, next);
  const table = find(await stored.commit({ ...change, puts: [...change.puts, ...puts] }), 'table');
  const revision = table?.modRevision ?? 0;
  // The comparisons are false, too, if an earlier attempt was successful.
  if (table?.value !== JSON.stringify(next.table) || revision <= before.snapshot.revision) {
    const message = 'the mirror or the state of its legs has changed meanwhile';
    throw new MirrorError('MIRROR_BUSY', message, {}, 'try again');
  }
  const isInEffect = async (): Promise<boolean> => {
    const { snapshot } = (await stored.read()).log;
    const sessions = findAll(snapshot, 'sess/');
    const haveJoined = sessions.every(({ modRevision }) => modRevision > revision);
    return sessions.length === 0 || (haveJoined && deadOwners(snapshot).length === 0);
  };
  await pollUntil(isInEffect, { everyMs: POLL_MS, limitMs: 2 * (await stored.leaseMsMax()) });
}
