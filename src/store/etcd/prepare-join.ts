/**
 * Prepares the activation of a mirror whose log is in etcd. That only reads: the session begins with
 * `acquire`, which may cut off other machines and replace the primary.
 */
import type { LogSummary } from '../../cluster/rules/log-summary.ts';
import { find } from '../../cluster/rules/transaction.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import type { Tenure } from '../../daemon/tenure.ts';
import { MirrorError } from '../../errors.ts';
import { examineLegs } from '../../legs/examine-legs.ts';
import { findOfflineLegs } from '../../legs/open-legs.ts';
import type { MirrorLock } from '../../state/mirror-lock.ts';
import { findLegIndex } from '../../state/schema/change-definition.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { closeDevices } from '../../storage/open/open-device.ts';
import { legIndex } from '../../units.ts';
import { describeActivation } from '../describe-activation.ts';
import type { PreparedActivation } from '../mirror-store.ts';
import { resetSharedLog } from './change-table.ts';
import { EtcdTenure } from './etcd-tenure.ts';
import { activeError, noPrimaryError, SharedSession } from './join-mirror.ts';
import { nodeName } from './node-name.ts';
import { planFromLog } from './plan-from-log.ts';
import { StoredMirror } from './stored-mirror.ts';

export async function prepareJoin(
  known: MirrorDefinition,
  request: ActivationRequest,
  lock: MirrorLock,
): Promise<PreparedActivation> {
  const { log, definition } = await StoredMirror.with(known, (stored) => stored.read());
  const { source, readOnly, dryRun } = request;
  const offline = source && findOfflineLegs(definition).get(findLegIndex(definition, source));
  if (offline) throw offline;
  const loss =
    source &&
    `all other legs will be overwritten with ${source.path}, whatever the log in etcd says`;
  if (loss !== null && readOnly === true) {
    throw new MirrorError('USAGE', `with --source, ${loss}`, {}, 'omit --read-only or --source');
  }
  return {
    // Otherwise the tenure says what it has found, and the servers are asked only once.
    notes: dryRun ? await predict(request, log, definition) : [],
    loss,
    acquire: () => acquire(known, request, lock),
    close: () => lock.release(),
  };
}

async function acquire(
  known: MirrorDefinition,
  request: ActivationRequest,
  lock: MirrorLock,
): Promise<Tenure> {
  const { paths, source, mode, degraded } = request;
  if (source !== null) await StoredMirror.with(known, (stored) => resetSharedLog(stored, source));
  const session = await SharedSession.open(paths, known, mode);
  const [missingLeg] = session.table.missing.values();
  if (degraded !== 'no' || missingLeg === undefined) return new EtcdTenure(request, session, lock);
  closeDevices(session.table.devices);
  await session.close();
  throw missingLeg;
}

/** What `acquire` would find, or throw, if nothing changes until then. */
async function predict(
  request: ActivationRequest,
  log: LogSummary,
  definition: MirrorDefinition,
): Promise<string[]> {
  refuseOtherNodes(request, log);
  const missing = await findMissingLegs(definition);
  const [missingLeg] = missing.values();
  if (request.degraded === 'no' && missingLeg !== undefined) throw missingLeg;
  const named = request.source && findLegIndex(definition, request.source);
  if (named !== null && missing.has(named)) throw missing.get(named);
  const primary = named ?? predictPrimary(request.name, log, missing);
  const copied =
    named === null ? log.outOfSync().filter((mask) => mask !== 0).length : log.table.regionCount;
  const plan = planFromLog(definition, legIndex(primary), copied);
  const reason = named === null ? plan.reason : 'the source was named';
  const isReadOnly = request.readOnly ?? definition.readOnly;
  return describeActivation(definition, { ...plan, reason }, isReadOnly, missing);
}

async function findMissingLegs(definition: MirrorDefinition): Promise<Map<number, MirrorError>> {
  const missing = findOfflineLegs(definition);
  for (const [leg, facts] of (await examineLegs(definition)).entries()) {
    if (facts instanceof MirrorError && !missing.has(leg)) missing.set(leg, facts);
  }
  return missing;
}

/** A leg that has all acknowledged writes replaces a missing primary. */
function predictPrimary(
  name: string,
  log: LogSummary,
  missing: ReadonlyMap<number, MirrorError>,
): number {
  const { legs } = log.table;
  const primary = legs.indexOf(log.primary);
  const cause = missing.get(primary);
  if (cause === undefined) return primary;
  const other = legs.findIndex((id, leg) => log.isComplete(id) && !missing.has(leg));
  if (other >= 0) return other;
  const { code, message, facts, hint } = noPrimaryError(name, cause, {});
  throw new MirrorError(code, `${name} cannot be activated: ${message}`, facts, hint);
}

function refuseOtherNodes({ paths, name, mode, source }: ActivationRequest, log: LogSummary): void {
  const other = log.nodes().find(({ node, isAlive }) => isAlive && node !== nodeName(paths));
  const isExclusive = find(log.look, 'alone') !== undefined;
  const isRefused = source !== null || mode === 'exclusive' || (mode === 'shared' && isExclusive);
  if (other !== undefined && isRefused) throw activeError(name, other.node);
}
