/**
 * Prepares the activation of a mirror whose log is in etcd. That only reads: the session begins with
 * `acquire`, which may cut off other machines and replace the primary.
 */

import type { LogSummary, NodeSummary } from '../../cluster/rules/log-summary.ts';
import { find } from '../../cluster/rules/transaction.ts';
import { GAP_KEYS, type Gap, judgeGap } from '../../cluster/rules/writes-in-gap.ts';
import { confirm } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import type { ActiveStore } from '../../daemon/active-store.ts';
import type { ActivationWait } from '../../daemon/control-sockets.ts';
import { KnownClients } from '../../daemon/known-clients.ts';
import { findLegIndex } from '../../engine/changes/change-rules.ts';
import { LINE_AFTER_SOURCE } from '../../engine/changes/last-backup.ts';
import { wholeOf } from '../../engine/changes/last-copy.ts';
import { closeDevices } from '../../io/open/open-device.ts';
import { joinLosses } from '../../legs/examine-legs.ts';
import { rememberAddresses } from '../../legs/remote/own-address.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import { type Loss, lossOf, refuseFurtherLoss } from '../../schema/loss.ts';
import { describePartial, isPartial } from '../../schema/partial-leg.ts';
import { BackupFile, TroubleFile } from '../../state-dir/health-file.ts';
import type { MirrorLock } from '../../state-dir/mirror-lock.ts';
import { describeActivation } from '../describe-activation.ts';
import type { PreparedActivation } from '../mirror-store.ts';
import { degradedError } from '../refuse-degraded.ts';
import { ActiveEtcdStore } from './active-etcd-store.ts';
import { allowWrites, resetSharedLog } from './change-shared-mirror.ts';
import { examineSharedLegs, findServed } from './examine-shared-legs.ts';
import { MembershipCheck } from './membership.ts';
import { hostOf, nodeName, nodeOrigin, ownNodeIn } from './node-name.ts';
import { predictActivation } from './plan-from-log.ts';
import { refuseOldNodes } from './refuse-old-nodes.ts';
import { activeOn } from './report-wait.ts';
import { RollbackHold } from './rollback-hold.ts';
import { activeError } from './shared-session.ts';
import { shareLine, takeBackups } from './shared-settings.ts';
import { openSession } from './stand-by.ts';
import { StoredMirror } from './stored-mirror.ts';
import { upgradeKeys } from './upgrade-keys.ts';

export async function prepareJoin(
  known: MirrorDefinition,
  request: ActivationRequest,
  lock: MirrorLock,
): Promise<PreparedActivation> {
  const [{ log, definition }, gapKeys] = await StoredMirror.with(known, (stored) =>
    Promise.all([stored.read(), stored.commit({ reads: GAP_KEYS })]),
  );
  const { paths, source, readOnly, dryRun } = request;
  const loss =
    source &&
    `all other legs will be overwritten with ${source.path}, whatever the log in etcd says`;
  if (loss !== null && readOnly === true) {
    throw new MirrorError('USAGE', `with --source, ${loss}`, {}, 'omit --read-only or --source');
  }
  const gap =
    source === null ? judgeGap(gapKeys, nodeName(paths), log.table, nodeOrigin(paths)) : 'written';
  const clientsAfter = (after: Gap): KnownClients =>
    new KnownClients(paths, definition, readOnly ?? definition.readOnly, after);
  // Nobody can be asked when a standby takes over, and until then the other machine may write.
  const isWaiting = request.mode === 'standby' && findOtherNodes(request, log).length > 0;
  const { question } = clientsAfter(isWaiting ? 'written' : gap);
  const isConfirmed = request.confirmed || question !== null;
  const rollback =
    source &&
    (await StoredMirror.with(known, (one) => new RollbackHold(paths, one).findObstacle()));
  const partial = await findPartialSource(definition, source);
  const missed = source && describeMissedWrites(log, definition, source);
  const overwritten = await findOverwritten(log, definition, source);
  const doubts = [rollback, partial, missed].some((one) => one !== null);
  return {
    // Otherwise the store says what it has found, and the servers are asked only once.
    notes: dryRun ? [...(await predict(request, log, definition)), ...clientsAfter(gap).notes] : [],
    loss: joinLosses(rollback, partial && describePartial(partial), loss, missed, question),
    losses: [...overwritten, ...findOtherLosses(doubts, question !== null)],
    acquire: async (wait) => {
      // Nothing locks the legs while the question is asked.
      refuseFurtherLoss(await findOverwritten(log, definition, source), overwritten, loss);
      const confirmed = { ...request, confirmed: isConfirmed };
      return await acquire(known, confirmed, lock, wait, rollback !== null, partial);
    },
    close: () => lock.release(),
  };
}

const findOtherLosses = (isSourceInDoubt: boolean, dropsClients: boolean): Loss => [
  ...(isSourceInDoubt ? [lossOf('newer-writes')] : []),
  ...(dropsClients ? [lossOf('clients')] : []),
];

/** A leg that is away keeps its version, so only the others are overwritten. */
async function findOverwritten(
  log: LogSummary,
  definition: MirrorDefinition,
  source: LegPlace | null,
): Promise<Loss> {
  if (source === null) return [];
  const { verdicts } = await examineSharedLegs(log, definition);
  return definition.legs
    .filter((leg, index) => verdicts[index] !== null && !isSameLeg(leg, source))
    .map(({ path }) => lossOf('content', path, wholeOf(definition)));
}

/** Null: the log knows of no write that the source lacks. */
function describeMissedWrites(
  log: LogSummary,
  definition: MirrorDefinition,
  source: LegPlace,
): string | null {
  const id = log.table.legs[definition.legs.findIndex((leg) => isSameLeg(leg, source))];
  if (id === undefined || id === log.primary || log.isComplete(id)) return null;
  return `leg ${source.path} may have missed writes, and copying from it would undo them; a leg that is away keeps its version until you choose one`;
}

/** The path of a named source whose label calls it partial. */
async function findPartialSource(
  definition: MirrorDefinition,
  source: ActivationRequest['source'],
): Promise<string | null> {
  if (source === null) return null;
  const label = (await findServed(definition, source))?.found.label;
  return label && isPartial(label) ? source.path : null;
}

/** `abandonsRollback`: the question about `--source` has named one. `partial`: the source, if it is partial. */
async function acquire(
  known: MirrorDefinition,
  request: ActivationRequest,
  lock: MirrorLock,
  wait: ActivationWait,
  abandonsRollback: boolean,
  partial: string | null,
): Promise<ActiveStore> {
  const { source, degraded } = request;
  const backupsOf = ({ readOnly }: MirrorDefinition): BackupFile =>
    new BackupFile(request.paths, request.name, request.readOnly ?? readOnly);
  await StoredMirror.with(known, async (stored) => {
    await new MembershipCheck(known).atStart(stored, request.paths);
    if ((request.mode !== 'standby' || source !== null) && !abandonsRollback)
      await new RollbackHold(request.paths, stored).refuseActivation();
    await refuseOldNodes(stored, wait.signal);
    if (request.readOnly === false) await allowWrites(stored);
    await upgradeKeys(request.paths, stored);
    if (source === null) return;
    // First, because another machine may be the one that takes the mirror.
    await shareLine(backupsOf(known), stored, LINE_AFTER_SOURCE);
    await resetSharedLog(stored, source, wait);
    if (partial !== null) new TroubleFile(request.paths, request.name).recordPartialSource(partial);
    if (abandonsRollback) await new RollbackHold(request.paths, stored).abandon();
  });
  await rememberAddresses(known.legs.map(({ path }) => path));
  const session = await openSession(known, request, wait);
  try {
    refuseOldServers(request, session.table.missing);
    const [missingLeg] = session.table.missing.values();
    if (degraded === 'no' && missingLeg !== undefined)
      throw degradedError(request, known, missingLeg, 'starts');
    await new RollbackHold(request.paths, session.stored).admitSession();
    const backups = backupsOf(session.table.definition);
    await takeBackups(backups, session.stored);
    const activeStore = new ActiveEtcdStore(request, session, lock, backups);
    // Another machine may have written since the activation was prepared.
    const { question } = activeStore.clients;
    if (question !== null && !request.confirmed) {
      throw new MirrorError('CONFIRMATION_NEEDED', question, {}, [confirm()]);
    }
    activeStore.clients.commit();
    return activeStore;
  } catch (error) {
    closeDevices(session.table.devices);
    await session.close();
    throw error;
  }
}

/** A standby goes on without such a leg, because nobody is there when it takes over. */
function refuseOldServers(
  { mode }: ActivationRequest,
  missing: ReadonlyMap<number, MirrorError>,
): void {
  const refusal = [...missing.values()].find(({ code }) => code === 'RELEASE_TOO_OLD');
  if (refusal !== undefined && mode !== 'standby') throw refusal;
}

/** What `acquire` would find, or throw, if nothing changes until then. */
async function predict(
  request: ActivationRequest,
  log: LogSummary,
  definition: MirrorDefinition,
): Promise<string[]> {
  refuseOtherNodes(request, log);
  const legs = await examineSharedLegs(log, definition);
  const named = request.source && findLegIndex(definition, request.source);
  // The source is taken as it is.
  const isTaken = (leg: number): boolean => leg === named && legs.verdicts[leg] !== null;
  const missing = new Map([...legs.missing].filter(([leg]) => !isTaken(leg)));
  refuseOldServers(request, missing);
  const [missingLeg] = missing.values();
  if (request.degraded === 'no' && missingLeg !== undefined)
    throw degradedError(request, definition, missingLeg, 'starts');
  if (named !== null && missing.has(named)) throw missing.get(named);
  const predicted = predictActivation(log, definition, legs, named);
  const plan = request.mode === 'shared' ? { ...predicted, voters: 0 } : predicted;
  const isReadOnly = request.readOnly ?? definition.readOnly;
  return [
    ...predictOtherNodes(request, log),
    ...describeActivation(definition, plan, isReadOnly, missing),
  ];
}

function predictOtherNodes(request: ActivationRequest, log: LogSummary): string[] {
  const { name, mode } = request;
  const others = findOtherNodes(request, log);
  const [first] = others;
  if (first === undefined) return [];
  if (mode === 'standby') return [`${name}: would wait ${activeOn(first.node).reason}`];
  if (mode !== 'takeOver') return [];
  return others.map(({ node }) => `${name}: would cut off ${hostOf(node)}; its clients get errors`);
}

function findOtherNodes({ paths }: ActivationRequest, log: LogSummary): NodeSummary[] {
  return log
    .nodes()
    .filter(({ node, isAlive }) => isAlive && node !== ownNodeIn(log.snapshot, paths));
}

function refuseOtherNodes(request: ActivationRequest, log: LogSummary): void {
  const { name, mode, source } = request;
  const [other] = findOtherNodes(request, log);
  const isExclusive = find(log.snapshot, 'alone') !== undefined;
  const isRefused = source !== null || mode === 'exclusive' || (mode === 'shared' && isExclusive);
  if (other !== undefined && isRefused) throw activeError(name, other.node);
}
