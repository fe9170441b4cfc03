/**
 * Checks or repairs a mirror that is not active, with an engine in this process.
 *
 * A check locks the mirror, opens its legs for reading, and decides which of them are compared:
 *
 *   the next activation              compared                                 damage is recorded
 *   ──────────────────────────────── ──────────────────────────────────────── ──────────────────
 *   goes by its log                  the regions that it will not copy        yes
 *   has a core log, or touched legs  also all legs that have missed no write  yes
 *   is refused, or copies to a leg   everything, because that helps to        no
 *   that an import has kept          find the right leg
 *
 * A repair acquires the store as an activation does, because labels and state file must record the
 * writes. Recovery must not decide what the check is asked to decide. So with a core log the legs
 * that have missed no write start as in sync, and a leg that is named starts as the primary, and
 * wins against the checksums in the regions that recovery copies.
 */

import { NO_BYTES } from '../../core/byte-ranges.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { type LegIndex, legIndex } from '../../core/units.ts';
import { type ActivationRequest, requestFromSettings } from '../../daemon/activation-request.ts';
import type { ActiveStore } from '../../daemon/active-store.ts';
import { createTable } from '../../daemon/active-table.ts';
import {
  type CheckedMirror,
  type CheckResult,
  type CheckWatcher,
  checkInProcess,
} from '../../daemon/check/check-in-process.ts';
import type { CheckOptions } from '../../daemon/check/check-recorder.ts';
import { ActivationWait } from '../../daemon/control-sockets.ts';
import { EventHooks } from '../../daemon/events/event-hooks.ts';
import { EventLog } from '../../daemon/events/event-log.ts';
import { type Notice, notice } from '../../daemon/events/event-text.ts';
import { Incidents } from '../../daemon/events/incidents.ts';
import { LiveSettings } from '../../daemon/live-settings.ts';
import { followLegs } from '../../daemon/renamed-legs.ts';
import { describePlan, findIntactLegs } from '../../engine/activation/activation-plan.ts';
import type { ResumedSums } from '../../engine/checksums/resume-sums.ts';
import { closeDevices } from '../../io/open/open-device.ts';
import { examineLegs, findOnlineLegs } from '../../legs/examine-legs.ts';
import { noAnswerError } from '../../legs/local-leg.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import { deviceRequests, openAvailable } from '../../legs/open-legs.ts';
import type { CheckReport } from '../../schema/check-report.ts';
import { withoutUnreadable } from '../../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { readCheckFile } from '../../state-dir/check-file.ts';
import { addDiskErrors } from '../../state-dir/disk-errors.ts';
import { HealthFile, TroubleFile } from '../../state-dir/health-file.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { wantsChecksums } from '../../state-dir/settings-file.ts';
import { viewWith } from '../../status/mirror-view.ts';
import { findRefusal } from '../../status/planner.ts';
import { readFacts } from '../../store/files/read-facts.ts';
import { checkReadOnly, type ReadOnlyCheck } from '../../store/files/read-only-check.ts';
import { acceptCheckedLegs, missingBeside } from '../../store/files/touched-legs.ts';
import type { MirrorFacts, PreparedActivation } from '../../store/mirror-store.ts';
import type { MirrorAccess } from '../mirror-access.ts';

interface InactiveResult {
  readonly report: CheckReport;
  /** Why each leg is no good copy; null: it is one. */
  readonly faults: readonly (string | null)[];
  /** Why the checksums were not used; continues "because …". */
  readonly withoutSums?: string | undefined;
}

/** Throws MIRROR_ACTIVE, MIRROR_BUSY, STATE_WRITE_FAILED, or the error of opening a leg. */
export async function checkInactive(
  mirror: MirrorAccess,
  request: CheckOptions,
  watcher: CheckWatcher,
): Promise<InactiveResult> {
  const { paths, name } = mirror;
  const lock = lockMirror(paths, name, 'change');
  try {
    const facts = await (await mirror.store()).read();
    const { definition } = facts;
    const absent = [...findAbsentLegs(definition), ...missingBeside(facts.touched)];
    const plan = planCheck(facts, absent, await findUnfilledLegs(facts));
    const sums = findSums(paths, facts);
    const unopened = errorsFor(definition, absent);
    const usable = typeof sums === 'string' ? null : sums;
    const events = new EventLog(paths, name, false, () => {});
    // Only its findings, for the account of the incident.
    const record = (what: Notice): void => {
      if ('ranges' in what.fields) events.record(what);
    };
    const { report, offline } = await checkWithout(
      definition,
      unopened,
      { paths, plan, sums: usable, keepsReport: true, report: record },
      // A check that was interrupted may have passed its regions before the legs were touched.
      facts.touched ? { ...request, anew: true } : request,
      watcher,
    );
    if (facts.touched) acceptCheckedLegs(paths, definition, facts.touched, { report, offline });
    const faults = definition.legs.map((_, leg) => {
      if (unopened.has(legIndex(leg))) return 'does not exist';
      return offline.includes(leg) ? 'is offline' : null;
    });
    return { report, faults, withoutSums: typeof sums === 'string' ? sums : undefined };
  } finally {
    lock.release();
  }
}

/**
 * Verifies `leg` by itself, where only what the other legs have forbids an activation, as after a split
 * brain. The checksums still describe this leg, but would call the writes to the others damage. Records
 * nothing. Null: that is not the case.
 */
export async function verifyAlone(
  mirror: MirrorAccess,
  leg: number,
  request: CheckOptions,
  watcher: CheckWatcher,
): Promise<CheckReport | null> {
  const { paths, name } = mirror;
  const lock = lockMirror(paths, name, 'change');
  try {
    const { definition, plan, touched } = await (await mirror.store()).read();
    if (plan.ok || touched) return null;
    const all = definition.legs.map((_, index) => legIndex(index));
    const others = all.filter((index) => index !== leg);
    const unopened = errorsFor(definition, others);
    const facts = await readFacts(paths, await mirror.definition(), async (defined) =>
      (await examineLegs(defined)).map((one, index) => unopened.get(legIndex(index)) ?? one),
    );
    const sums = facts.plan.ok && facts.plan.value.primary === leg ? findSums(paths, facts) : null;
    if (sums === null || typeof sums === 'string') return null;
    const check = { paths, plan: everything(all, others), sums, keepsReport: false };
    return (await checkWithout(definition, unopened, check, request, watcher)).report;
  } finally {
    lock.release();
  }
}

const errorsFor = (
  { legs }: MirrorDefinition,
  absent: readonly LegIndex[],
): Map<LegIndex, MirrorError> =>
  new Map(absent.map((leg) => [leg, noAnswerError(legs[leg]?.path ?? '')]));

async function checkWithout(
  definition: MirrorDefinition,
  unopened: Map<LegIndex, MirrorError>,
  check: Omit<ReadOnlyCheck, 'table'>,
  request: CheckOptions,
  watcher: CheckWatcher,
): Promise<CheckResult> {
  const requests = deviceRequests(definition, 'read').filter(({ role }) => role === 'leg');
  const available = await openAvailable(requests, (leg) => unopened.has(legIndex(leg)), unopened);
  const table = createTable({ definition, ...available });
  return await checkReadOnly({ ...check, table }, request, watcher).finally(() =>
    closeDevices(available.devices),
  );
}

/** An import keeps the place of a leg that was not given. */
function findAbsentLegs({ legs, readOnly }: MirrorDefinition): LegIndex[] {
  return legs.flatMap((leg, index) =>
    readOnly && leg.stage === 'joining' && openLeg({ ...leg, lengthBytes: 0 }).isToBeCreated()
      ? [legIndex(index)]
      : [],
  );
}

/** Legs that wait for their first copy. Before the first activation, others may have filled them. */
async function findUnfilledLegs({ definition, plan }: MirrorFacts): Promise<LegIndex[]> {
  const joining = definition.legs
    .flatMap(({ stage }, leg) => (stage === 'joining' ? [legIndex(leg)] : []))
    .filter((leg) => !plan.ok || plan.value.blank.includes(leg));
  if (definition.hasRun || joining.length === 0) return joining;
  const found = await findOnlineLegs(definition);
  return joining.filter((leg) => found[leg]?.isEmpty);
}

function planCheck(
  { definition, plan, touched }: MirrorFacts,
  absent: readonly LegIndex[],
  unfilled: readonly LegIndex[],
): ReadOnlyCheck['plan'] {
  const { log, readOnly, legs } = definition;
  const all = legs.map((_, leg) => legIndex(leg));
  if (readOnly && legs.some(({ stage }) => stage === 'joining')) return everything(all, absent);
  const isCore = log.type === 'core';
  if (!plan.ok && !isCore && plan.error.code !== 'LEG_CHANGED') throw plan.error;
  const next = plan.ok ? plan.value : touched?.plan;
  if (next === undefined || (isCore && next.stateFile === null)) return everything(all, unfilled);
  const unproved = next.blank.filter((leg) => !unfilled.includes(leg));
  const equalLegs = isCore || touched ? [...findIntactLegs(next), ...unproved] : [];
  // What a leg shows that is not proved must not enter the records.
  const stateFile = unproved.length === 0 ? next.stateFile : null;
  return { ...next, blank: unfilled, equalLegs, stateFile };
}

/** Compares all legs but `blank` in all regions. */
function everything(all: readonly LegIndex[], blank: readonly LegIndex[]): ReadOnlyCheck['plan'] {
  const equalLegs = all.filter((leg) => !blank.includes(leg));
  const unknown = { stateFile: null, area: null, syncIntent: null, intact: [], damage: [] };
  return { ...unknown, primary: equalLegs[0] ?? legIndex(0), blank, equalLegs, lost: NO_BYTES };
}

/** Null for a mirror without checksums; a string says why they cannot be used. */
function findSums(paths: StatePaths, facts: MirrorFacts): ResumedSums | string | null {
  if (!wantsChecksums(paths, facts.definition)) return null;
  const read = attempt(() => facts.readSums?.() ?? null);
  return read.ok ? read.value : read.error.message;
}

/** Changes nothing. Throws the error with which `repairInactive` would be refused. */
export async function planRepair(
  mirror: MirrorAccess,
  check: CheckOptions,
): Promise<Pick<PreparedActivation, 'notes' | 'loss'>> {
  const { prepared, facts } = await prepareRepair(mirror, check, true);
  prepared.close();
  return { notes: describeRepair(facts, check, prepared.notes), loss: prepared.loss };
}

/** `notes`: those of an activation, from which the repair differs as `planStart` says. */
function describeRepair(
  facts: MirrorFacts,
  { repairFrom }: CheckOptions,
  notes: readonly string[],
): readonly string[] {
  const { definition, plan } = facts;
  if (definition.log.type === 'core') return [];
  const sourcePath = definition.legs[repairFrom ?? -1]?.path;
  if (!plan.ok || sourcePath === undefined) return notes;
  const ofActivation = [true, false].map((hasSums) =>
    describePlan(facts, plan.value, undefined, hasSums),
  );
  const ofRepair = describePlan(facts, { ...plan.value, sourcePath, crash: undefined });
  return notes.map((note) => (ofActivation.includes(note) ? ofRepair : note));
}

/** The caller has accepted the `loss` of `planRepair`. */
export async function repairInactive(
  mirror: MirrorAccess,
  check: CheckOptions,
  watcher: CheckWatcher,
): Promise<InactiveResult> {
  const { request, prepared } = await prepareRepair(mirror, check, false);
  let activeStore: ActiveStore;
  try {
    const wait = new ActivationWait(request, mirror.caller.interruption(), () => {});
    activeStore = await prepared.acquire(wait);
  } catch (error) {
    prepared.close();
    throw error;
  }
  try {
    return await repair(activeStore, check, watcher);
  } finally {
    await activeStore.release();
  }
}

async function prepareRepair(
  mirror: MirrorAccess,
  check: CheckOptions,
  dryRun: boolean,
): Promise<{
  readonly facts: MirrorFacts;
  readonly request: ActivationRequest;
  readonly prepared: PreparedActivation;
}> {
  const { paths, name } = mirror;
  const facts = await (await mirror.store()).read();
  refuseRepair(facts, check);
  const { repairFrom } = check;
  const source = repairFrom === null ? null : chooseSource(facts, legIndex(repairFrom), check);
  // Nothing listens, so the stored addresses and their certificates do not matter.
  const settings = new LiveSettings(paths, name, [
    ['listen', `unix:${filePath(paths, name, 'nbdSocket')}`],
  ]);
  const stored = requestFromSettings(paths, name, settings, () => null);
  const request = { ...stored, source, dryRun, trustsSums: true };
  const prepared = await mirror.prepareActivation(request, lockMirror(paths, name, 'change'));
  return { facts, request, prepared };
}

function isWhole({ definition }: MirrorFacts, { first, end }: CheckOptions): boolean {
  const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  return end - first === regionCount;
}

function refuseRepair(facts: MirrorFacts, check: CheckOptions): void {
  const { definition, plan, touched } = facts;
  const { name } = definition;
  const refusal = findRefusal(viewWith(definition), { verb: 'check', repair: true });
  if (refusal !== null) {
    const message = `cannot repair ${name}: it is not active, and read-only`;
    throw new MirrorError('ENGINE_UNREACHABLE', message, { mirror: name }, refusal.advice);
  }
  if (plan.ok || (check.repairFrom === null && touched)) return;
  const isOverruled = check.repairFrom !== null && isWhole(facts, check);
  if (plan.error.code !== 'LEG_CHANGED' || !isOverruled) throw plan.error;
}

/**
 * The named leg, if nothing says that the others have the mirror's data: then they get a complete
 * copy, as with `activate --source`. Throws LEG_NEEDED if it is missing, or has missed writes.
 */
function chooseSource(facts: MirrorFacts, leg: LegIndex, check: CheckOptions): LegPlace | null {
  const { definition, plan, stateFile, faults } = facts;
  const { name, legs } = definition;
  const place = legs[leg] as LegPlace;
  const records = stateFile.ok ? stateFile.value?.legs : undefined;
  const isInSync =
    plan.ok &&
    (plan.value.copyRegions === 0 ||
      [plan.value.primary, ...findIntactLegs(plan.value)].includes(leg));
  const isUnproved = records === undefined || (!plan.ok && records[leg]?.missesSince === null);
  if (faults[leg] === null && isInSync) return null;
  if (faults[leg] === null && isUnproved && isWhole(facts, check)) return place;
  const message = `leg ${place.path} ${faults[leg]?.text ?? 'is out of sync'}, so nothing can be repaired from it`;
  const hint = `to see what the legs need: mirrorctl status ${name}`;
  throw new MirrorError('LEG_NEEDED', message, { leg, path: place.path }, hint);
}

async function repair(
  activeStore: ActiveStore,
  check: CheckOptions,
  watcher: CheckWatcher,
): Promise<InactiveResult> {
  const { table, missingAtStart } = activeStore;
  const { paths, name, io, settings } = activeStore.request;
  const hooks = new EventHooks(name, settings.current.hooks, process.env, (message) =>
    events.record(notice('hook-failed', 'warning', message)),
  );
  const files = { file: new HealthFile(paths, name), trouble: new TroubleFile(paths, name) };
  followLegs(files, table.definition, activeStore.stateFile);
  const incidents = new Incidents(files.trouble, (path, count) =>
    addDiskErrors(files.file, path, count),
  );
  const events: EventLog = new EventLog(paths, name, false, (event) => {
    incidents.noteEvent(event);
    hooks.run(event);
  });
  const sums = activeStore.takeSums();
  const mirror: CheckedMirror = {
    ...{ paths, table, sums, io, readOnly: false, keepsReport: true },
    changes: activeStore.takeChanges?.() ?? null,
    plan: planStart(activeStore, check),
    begin: (state) => activeStore.begin(state),
    writeState: (state) => activeStore.writeState(state),
    markPartial: async (legs) => await activeStore.markPartial?.(legs),
    recordEnd: (online) => activeStore.recordEnd(online),
    report: (what) => events.record(what),
  };
  const previous = readCheckFile(paths, table.definition).report;
  const result = await checkInProcess(mirror, check, watcher).finally(() => hooks.close());
  incidents.noteRepair(result.report, previous);
  const faults = table.definition.legs.map((_, leg) => {
    const error = missingAtStart.get(leg);
    if (error !== undefined) return error.detailAbout('leg');
    return result.offline.includes(leg) ? 'is offline' : null;
  });
  return { report: result.report, faults };
}

function planStart(
  { plan, table }: ActiveStore,
  { repairFrom, first, end }: CheckOptions,
): CheckedMirror['plan'] {
  const intact = findIntactLegs(plan).filter((leg) => !table.missing.has(leg));
  const primary = intact.find((leg) => leg === repairFrom) ?? plan.primary;
  const areEqual = table.definition.log.type === 'core';
  // No majority overrules the leg that was named.
  const crash = repairFrom === null ? plan.crash : plan.crash && { ...plan.crash, ranges: [] };
  // Blocks that its server has rejected look like bad sectors, and would be rewritten before the check,
  // which finds the real ones again.
  const checked = plan.geometry.bytesOf(first, end);
  const damage = plan.damage.map((one, leg) =>
    leg === repairFrom ? withoutUnreadable(one, checked) : one,
  );
  const named = primary === repairFrom ? { ...checked, leg: primary } : undefined;
  return { ...plan, primary, named, crash, damage, equalLegs: areEqual ? intact : [] };
}
