/**
 * Prepares the activation of a mirror whose facts are in files. Writes nothing, except to the state
 * file if a leg has lost data or was touched, the new names of disks, and to move or restore the checksums:
 *
 *   read definition and state file ─▶ open legs and log ─▶ recognize the legs ─▶ plan
 */

import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { formatAdvice, step } from '../../core/advice.ts';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import type { LegIndex } from '../../core/units.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import { type ActiveTable, createTable } from '../../daemon/active-table.ts';
import { KnownClients } from '../../daemon/known-clients.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import {
  actionIfMoved,
  hasOwnLabel,
  planActivation,
} from '../../engine/activation/activation-plan.ts';
import { createStateFile } from '../../engine/activation/record-order.ts';
import { findLegIndex } from '../../engine/changes/change-rules.ts';
import { lineAtActivation } from '../../engine/changes/last-backup.ts';
import { type Answer, findLastCopies, recordedCopies } from '../../engine/changes/last-copy.ts';
import { withDoubt } from '../../engine/checksums/resume-sums.ts';
import { findCacheLoss } from '../../engine/identity/cache-loss.ts';
import type { FoundLeg } from '../../engine/identity/judge-leg.ts';
import { recordLostData } from '../../engine/identity/recognize-legs.ts';
import { UNCOMPARED } from '../../engine/trust/sync-map.ts';
import { isSilent } from '../../io/identity/device-identity.ts';
import { CHECK_PATH, closeDevices, type OpenDevice } from '../../io/open/open-device.ts';
import {
  type ContentLoss,
  examineLegs,
  faultOf,
  findOnlineLegs,
  findPlannedLosses,
  formatLosses,
  joinLosses,
  type LegFault,
  offlineLegsIn,
  probeLegs,
} from '../../legs/examine-legs.ts';
import { heldLeg } from '../../legs/local-or-remote.ts';
import type { OpenedDevices } from '../../legs/open-legs.ts';
import { closeLeg, deviceRequests, findOfflineLegs, openAvailable } from '../../legs/open-legs.ts';
import { forgetRemoteSums } from '../../legs/remote/ask-server.ts';
import { withServedUses } from '../../legs/server/served-records.ts';
import { prepareTakeOver } from '../../legs/sources/take-over.ts';
import {
  isSameLeg,
  type LegPlace,
  type MirrorDefinition,
  withLegOnline,
} from '../../schema/definition.ts';
import { nameActivation } from '../../schema/lineage.ts';
import { describePartial } from '../../schema/partial-leg.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { readClients } from '../../state-dir/clients-file.ts';
import { readDefinition, writeDefinition } from '../../state-dir/definition-file.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import { isOfLaterVersion } from '../../state-dir/json-file.ts';
import { withWayToRestore } from '../../state-dir/last-log.ts';
import type { MirrorLock } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { formatLossOfSums } from '../../status/damage-advice.ts';
import { waitsForLegs } from '../../status/start-alone.ts';
import { lossOfActivation } from '../activation-loss.ts';
import { describeActivation } from '../describe-activation.ts';
import type { PreparedActivation } from '../mirror-store.ts';
import { degradedError } from '../refuse-degraded.ts';
import { ActiveFileStore } from './active-file-store.ts';
import { findNeededLegs, withAwaitedLegs } from './awaited-legs.ts';
import { CHANGES_FILE } from './changes-file.ts';
import { withoutListIfMounted, withoutOutdatedList } from './foreign-evidence.ts';
import { KeptFile } from './kept-file.ts';
import { KeptSums } from './kept-sums.ts';
import {
  distrustLeftOut,
  findForeignLegs,
  isAbsence,
  refuseNewerLegs,
  refuseWithoutSource,
} from './leave-out-legs.ts';
import { openNewLog, type PlacedLog, placeLog } from './move-log.ts';
import { type FollowedDisks, followDisks, refuseNewExchange } from './moved-legs.ts';
import { orderSumsCheck } from './order-sums-check.ts';
import { planComparison } from './plan-comparison.ts';
import { readLogArea } from './read-log-device.ts';
import { withRescuedLegs } from './rescued-legs.ts';
import { StateAndLabels } from './state-and-labels.ts';
import { admitTouchedLegs } from './touched-legs.ts';
import { isPrimaryBlank, withWayOn } from './without-primary.ts';

type StoredInput = Pick<
  PlanInput,
  'definition' | 'stateFile' | 'isStateDamaged' | 'source' | 'offline'
> &
  Pick<PlacedLog, 'newLog'>;

/** After an error, the caller releases `lock`. */
export async function prepareActivation(
  request: ActivationRequest,
  lock: MirrorLock,
): Promise<PreparedActivation> {
  const defined = readDefinition(request.paths, request.name);
  const isReadOnly = request.readOnly ?? defined.readOnly;
  const { sums, changes } = createSideFiles(request, defined, isReadOnly);
  const { stored, notes } = await readStored(request, defined);
  const { definition, newLog } = stored;
  const mayWrite = !isReadOnly && !request.dryRun;
  const available = await openDevices(stored, isReadOnly, request.dryRun);
  const { devices, missing } = available;
  try {
    const takeOver = prepareTakeOver(request.paths, definition, isReadOnly);
    const completed = await completeInput(request, sums.restore(stored, missing), available);
    const found = await admitTouchedLegs(request, completed, available, mayWrite);
    const { input, losses, ...usable } = await planUsable(request, found, available, isReadOnly);
    refuseWithoutSource(input, usable.plan, missing, request.degraded);
    const plan = planSums(request.paths, input, usable.plan, sums);
    const clients = new KnownClients(request.paths, definition, isReadOnly, gapOf(input, plan));
    const { answer, loss } = askLastCopies(request, definition, plan, sums);
    const checks = isReadOnly ? null : planChecks(request.paths, input, plan, sums);
    const hasSums = sums.resumed !== null;
    const described = describeActivation(definition, plan, isReadOnly, missing, hasSums);
    return {
      notes: [...notes, ...described, ...(checks?.notes ?? []), ...sums.notes, ...clients.notes],
      loss: joinLosses(loss, formatLosses(losses), clients.question),
      losses: lossOfActivation(definition, plan, answer, losses, clients.question !== null),
      isSourceAmbiguous: plan.isSourceAmbiguous,
      acquire: async () => {
        if (newLog !== null) devices.push(...openNewLog(definition, newLog, isReadOnly));
        if (mayWrite && !sums.isCurrent) await overruleServer(input, devices);
        takeOver(plan);
        clients.commit();
        checks?.store();
        const backups = carryLine(new BackupFile(request.paths, request.name, isReadOnly), input);
        const table = createFirstTable({ definition, devices, missing }, plan, isReadOnly);
        const activation = nameActivation(new Date().toISOString(), randomUUID());
        const first = createFirstState(request, input, plan, activation, missing);
        const stateFile = withDoubt(first, sums.resumed?.doubt);
        const kept = { sums, changes };
        const files = new StateAndLabels(request.paths, isReadOnly, table, stateFile, kept);
        sums.open(input, activation);
        // Another program may have changed all touched legs alike.
        if (found === completed) changes.plan(input, plan);
        changes.open(input, activation);
        await files.open(plan, answer);
        const compared = withComparison(request, plan, input);
        return new ActiveFileStore(compared, plan, files, clients, lock, backups);
      },
      close: () => {
        closeDevices(devices);
        for (const held of [sums, changes, lock]) held.release();
      },
    };
  } catch (error) {
    closeDevices(devices);
    throw withMoveHint(error, definition);
  }
}

/** The checksums may show that a leg was written after a crash. */
function planSums(
  paths: StatePaths,
  input: PlanInput,
  plan: ActivationPlan,
  sums: KeptSums,
): ActivationPlan {
  sums.plan(input, plan);
  const { resumed } = sums;
  if (resumed?.doubt === undefined) return plan;
  const checked = withoutListIfMounted(input, plan, resumed);
  return withRescuedLegs(paths, input, checked, { ...resumed, doubt: resumed.doubt });
}

/** The server of a named source would go on rejecting the blocks that were changed behind it. */
async function overruleServer(
  { definition, source }: PlanInput,
  devices: OpenedDevices['devices'],
): Promise<void> {
  const device = devices[source ?? -1];
  // Another program may accept only the connection that is open.
  if (device?.kind !== 'remote' || device.identity.owner === null) return;
  await forgetRemoteSums(device.path, { offset: 0, length: definition.sizeBytes });
}

/** Call `store` before the log or the checksums are written. */
function planChecks(
  paths: StatePaths,
  input: PlanInput,
  plan: ActivationPlan,
  sums: KeptSums,
): NonNullable<ReturnType<typeof planComparison>> {
  const comparison = planComparison(paths, input, plan, sums.isLost);
  return {
    notes: comparison?.notes ?? [],
    store: () => {
      comparison?.store();
      orderSumsCheck(paths, input, plan, sums);
    },
  };
}

function createFirstState(
  { isWriteBack }: ActivationRequest,
  input: PlanInput,
  plan: ActivationPlan,
  activation: string,
  missing: OpenedDevices['missing'],
): StateFile {
  const stateFile = createStateFile(input.definition, plan, input.found, randomUUID, activation);
  const awaited = isWriteBack ? findNeededLegs('wait', input, faultsOf(input, missing)) : [];
  return withAwaitedLegs(distrustLeftOut(stateFile, missing), awaited);
}

function createFirstTable(
  parts: Parameters<typeof createTable>[0],
  { inDoubt }: ActivationPlan,
  isReadOnly: boolean,
): ActiveTable {
  const table = createTable(parts);
  // Nothing is stored or compared, but reads must not alternate between legs that may differ.
  if (isReadOnly && inDoubt) table.view.differing.fill(UNCOMPARED);
  return table;
}

/** A break is stored before the state file forgets its cause. */
function carryLine(file: BackupFile, { source, definition }: PlanInput): BackupFile {
  const options = { hasSource: source !== null, acceptsLog: definition.logIntent === 'accept' };
  file.storeLine(lineAtActivation(file.line, options));
  return file;
}

/** Whether the data differs from what clients that have waited for this activation have written. */
function gapOf(input: PlanInput, plan: ActivationPlan): 'written' | 'unwritten' {
  const { source, definition, found } = input;
  // Legs that were written while the mirror was inactive are refused without one of these options.
  if (source !== null || definition.logIntent === 'accept') return 'written';
  const record = plan.stateFile?.legs[plan.primary];
  const loss = record ? findCacheLoss(record, found[plan.primary]) : null;
  // The last daemon has ended before it could repeat the writes that its last disk had lost.
  if (loss === 'seen') return 'written';
  // An unflushed write leaves its region marked, but a mirror with one leg ignores marks.
  const mayHaveWrites = plan.copyRegions > 0 || definition.legs.length === 1;
  return loss === 'replugged' && mayHaveWrites ? 'written' : 'unwritten';
}

function askLastCopies(
  { logIntent, settings, readOnly }: ActivationRequest,
  definition: MirrorDefinition,
  plan: ActivationPlan,
  sums: KeptSums,
): { readonly answer: Answer<'activate'>; readonly loss: string | null } {
  // With an incomplete journal, no stale leg wins by matching.
  const dropsSums = logIntent !== null && settings.current.checksums && !sums.isCurrent;
  const copies = recordedCopies(definition, plan.stateFile);
  const answer = findLastCopies(copies, { change: 'activate', plan, dropsSums });
  const mixture = plan.isSourcePartial ? describePartial(plan.sourcePath) : null;
  const guess = plan.isSourceAmbiguous
    ? describeAmbiguousSource(definition.name, plan.sourcePath)
    : null;
  const loss = joinLosses(
    guess,
    mixture,
    ...(plan.overruled ?? []),
    formatLossOfSums(definition, answer),
  );
  return { answer, loss: (readOnly ?? definition.readOnly) ? null : loss };
}

function describeAmbiguousSource(name: string, path: string): string {
  const look = commandTo.activate(name, { readOnly: true, source: ANY_LEG });
  const danger = `leg ${path} has no label, so it may be the disk that has missed writes, and copying from it would undo them`;
  return formatAdvice([step(danger), step('to look at each disk first: ', look)]);
}

function createSideFiles(
  request: ActivationRequest,
  definition: MirrorDefinition,
  isReadOnly: boolean,
): Pick<StateAndLabels, 'sums' | 'changes'> {
  const { paths, name, settings } = request;
  return {
    sums: new KeptSums(request, definition, isReadOnly),
    changes: new KeptFile(CHANGES_FILE, paths, name, isReadOnly, () => settings.current.backups),
  };
}

async function openDevices(
  stored: StoredInput,
  isReadOnly: boolean,
  isDryRun: boolean,
): Promise<OpenedDevices> {
  const { definition, stateFile, source } = stored;
  const access = isReadOnly ? 'read' : 'write';
  const requests = deviceRequests(definition, access)
    .filter(({ role }) => role === 'leg' || stored.newLog === null)
    .map((one) => ({ ...one, isDryRun }));
  const mayBeMissing = (_: number, error: MirrorError) =>
    error.code !== 'RELEASE_TOO_OLD' && (stateFile !== null || isAbsence(error));
  const missing = findOfflineLegs(definition);
  const opened = await openAvailable(requests, mayBeMissing, missing).catch(expected);
  if (!(opened instanceof MirrorError)) return opened;
  const isNoLegLeft = missing.size === definition.legs.length && isAbsence(opened);
  const error =
    isNoLegLeft && source === null ? withWayOn(opened, { ...stored, found: [] }) : opened;
  throw withMoveHint(error, definition);
}

/** Closes the legs that are left out, and adds them to the missing ones. */
async function planUsable(
  request: ActivationRequest,
  input: PlanInput,
  available: OpenedDevices,
  isReadOnly: boolean,
): Promise<{ input: PlanInput; plan: ActivationPlan; losses: readonly ContentLoss[] }> {
  await refuseNewerLegs(input, available.missing);
  const planned = attempt(() => planActivation(input));
  if (!planned.ok) {
    const { error } = planned;
    if (input.source === null && isPrimaryBlank(error)) throw withWayOn(error, input);
    throw withWayToRestore(error, request.paths, input.definition);
  }
  const plan = planned.value;
  const losses = isReadOnly ? [] : await findPlannedLosses(input.definition, plan, input.found);
  const foreign = findForeignLegs(input, plan, losses);
  if (foreign.size === 0 || request.degraded === 'no') return { input, plan, losses };
  for (const [leg, error] of foreign) closeLeg(available, leg, error);
  const found = input.found.map((one, leg) => (foreign.has(leg) ? null : one));
  return await planUsable(request, { ...input, found }, available, isReadOnly);
}

/** A leg that does not exist may have moved, and a new file in its place would not have its data. */
function withMoveHint(error: unknown, { name, legs, hasRun }: MirrorDefinition): unknown {
  if (!(error instanceof MirrorError) || error.code !== 'LEG_NOT_FOUND') return error;
  const { path } = error.facts;
  const restore = step(`restore ${quoted(String(path))}, or mount its file system`);
  const paths = legs.map((leg) => leg.path);
  if (hasRun && paths.every((one) => one.startsWith('/') && !isSilent(one) && !existsSync(one))) {
    const message = `${error.message}; all legs are missing: ${paths.join(', ')}`;
    return new MirrorError(
      error.code,
      message,
      error.facts,
      [restore, ...actionIfMoved(name)],
      error.cause,
    );
  }
  const hint = [
    ...error.advice.map((way) => (way === CHECK_PATH ? restore : way)),
    ...actionIfMoved(name),
  ];
  return error.withHint(hint);
}

/**
 * Throws REGISTRY_INVALID or NOT_PERMITTED for an unreadable state file, unless the administrator
 * has named the source. That does not replace a file of a later version.
 */
async function readStored(
  request: ActivationRequest,
  defined: MirrorDefinition,
): Promise<{ readonly stored: StoredInput; readonly notes: readonly string[] }> {
  const { paths, source, logIntent } = request;
  const read = readStateFile(paths, defined);
  if (!read.ok && (source === null || isOfLaterVersion(read.error))) throw read.error;
  const recorded = read.ok ? read.value : null;
  const { disks, offline } = await findDisks(paths, defined, recorded);
  const { definition: followed, stateFile, notes } = disks;
  if (read.ok) storeNewNames(request, disks);
  const named = source && findSource(source, followed, defined);
  const intended: MirrorDefinition = {
    // The session stores this after the state file has made the leg the primary. If the activation
    // ends earlier, the leg is still offline, and no recovery overwrites it.
    ...(named === null ? followed : withLegOnline(followed, named)),
    logIntent: logIntent ?? defined.logIntent,
    // An unreadable state file may have said that the log is not trusted.
    syncIntent: read.ok ? defined.syncIntent : 'sync',
  };
  const isStateDamaged = !read.ok;
  const placed = placeLog(paths, intended, stateFile, logIntent === 'init' || named !== null);
  const { definition, newLog } = placed;
  return {
    stored: { definition, stateFile, isStateDamaged, source: named, offline, newLog },
    notes: [...notes, ...placed.notes],
  };
}

function storeNewNames(
  { paths, dryRun, readOnly }: ActivationRequest,
  { definition, hasMoved }: FollowedDisks,
): void {
  if (hasMoved && !dryRun && !(readOnly ?? definition.readOnly)) writeDefinition(paths, definition);
}

/** Legs that are offline are not opened, so their labels are read here. */
async function findDisks(
  paths: StatePaths,
  defined: MirrorDefinition,
  recorded: StateFile | null,
): Promise<{ readonly disks: FollowedDisks; readonly offline: (FoundLeg | null)[] }> {
  await probeLegs(defined);
  if (defined.legs.every(({ offline }) => offline === undefined)) {
    return { disks: await followDisks(paths, defined, recorded), offline: [] };
  }
  const atOldNames = await examineLegs(defined);
  const disks = await followDisks(paths, defined, recorded, atOldNames);
  const examined = disks.hasMoved ? await examineLegs(disks.definition) : atOldNames;
  return { disks, offline: offlineLegsIn(disks.definition, examined) };
}

/** A disk may have another name than the definition says. Either one names its leg. */
function findSource(
  source: LegPlace,
  present: MirrorDefinition,
  defined: MirrorDefinition,
): LegIndex {
  const isPresentName = present.legs.some((leg) => isSameLeg(leg, source));
  return findLegIndex(isPresentName ? present : defined, source);
}

/** Adds what the legs and the log say. */
async function completeInput(
  request: ActivationRequest,
  stored: StoredInput,
  available: OpenedDevices,
): Promise<PlanInput> {
  const { paths, name, confirmed, readOnly } = request;
  const { definition } = stored;
  const mayWrite = !(readOnly ?? definition.readOnly) && !request.dryRun;
  const found = withServedUses(paths, definition, await recognizeOpenLegs(definition, available));
  if (stored.stateFile !== null) refuseNewExchange(definition, stored.stateFile, found);
  const known = stored.stateFile && withoutOutdatedList(definition, stored.stateFile, found);
  const stateFile = known && recordLostData(known, found);
  if (mayWrite && stateFile !== null && stateFile !== stored.stateFile) {
    writeStateFile(paths, definition, stateFile);
  }
  const logDevice = available.devices[definition.legs.length];
  const log = logDevice === undefined ? stored.newLog : readLogArea(definition, logDevice);
  const hasNoClients = readClients(paths, name) === null;
  const isConfirmed = confirmed || readOnly === true;
  const input = { ...stored, stateFile, log, found, confirmed: isConfirmed, hasNoClients };
  refuseMissingLegs(request, input, available.missing);
  return input;
}

/** Its advice depends on what an activation without these legs would do. */
function refuseMissingLegs(
  request: ActivationRequest,
  input: PlanInput,
  missing: OpenedDevices['missing'],
): void {
  const first = findNeededLeg(request, input, missing);
  if (first === undefined) return;
  const plan = attempt(() => planActivation(input));
  if (!plan.ok) throw degradedError(request, input.definition, first, 'refused');
  const source = attempt(() => refuseWithoutSource(input, plan.value, missing, 'auto'));
  if (source.ok) throw degradedError(request, input.definition, first, 'starts');
  // The way on is `--source`.
  if (!waitsForLegs(request.degraded, true)) return;
  throw degradedError(request, input.definition, source.error, 'lacks-source');
}

/** The error of the first missing leg without which the setting `degraded` allows no start. */
function findNeededLeg(
  { degraded }: ActivationRequest,
  input: PlanInput,
  missing: OpenedDevices['missing'],
): MirrorError | undefined {
  if (!waitsForLegs(degraded, input.source !== null)) return undefined;
  return missing.get(findNeededLegs(degraded, input, faultsOf(input, missing))[0] ?? -1);
}

function faultsOf(
  { definition }: PlanInput,
  missing: OpenedDevices['missing'],
): (LegFault | null)[] {
  const errors = definition.legs.map((_, leg) => missing.get(leg));
  return errors.map((error) => (error === undefined ? null : faultOf(error)));
}

function recognizeOpenLegs(
  { legs, sizeBytes }: MirrorDefinition,
  available: OpenedDevices,
): Promise<(FoundLeg | null)[]> {
  const { devices, missing } = available;
  const found = legs.map(async (place, leg) => {
    const error = missing.get(leg);
    const range = { ...place, lengthBytes: sizeBytes };
    if (error === undefined) {
      const one = await heldLeg(devices[leg] as OpenDevice, range)
        .recognize()
        .catch(expected);
      if (!(one instanceof MirrorError)) return one;
      closeLeg(available, leg, one);
      return null;
    }
    if (error.code !== 'LEG_TOO_SMALL') return null;
    const [short = null] = await findOnlineLegs({ legs: [place], sizeBytes });
    return short && { ...short, isShort: true };
  });
  return Promise.all(found);
}

/** Most blocks of a copy are right, so recovery writes only those that differ. */
function withComparison(
  request: ActivationRequest,
  { blank }: ActivationPlan,
  input: PlanInput,
): ActivationRequest {
  const hasCopy = blank.some((leg) => hasOwnLabel(input, leg));
  return hasCopy ? { ...request, io: { ...request.io, comparesCopies: true } } : request;
}
