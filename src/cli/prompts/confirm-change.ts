/**
 * Carries out the commands that change a mirror: shows the plan, asks if data would be lost, and
 * applies it.
 *
 *   plan ─▶ print ─▶ --dry-run? ─ no ─▶ loses data? ─ yes ─▶ confirm ─▶ apply
 */

import { type Advice, command, confirm, formatStep, type Step, step } from '../../core/advice.ts';
import {
  attempt,
  EXIT,
  type ExitCode,
  expected,
  MirrorError,
  tryOrNull,
} from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { printable, quoted } from '../../core/printable.ts';
import { formatBytes, formatDuration, formatRegions } from '../../core/sizes.ts';
import type { ChangePlan, PlannedLeg } from '../../daemon/control/protocol/change-plan.ts';
import {
  addedPlace,
  clearedPlace,
  findLegIndex,
  type MirrorChange,
} from '../../engine/changes/change-rules.ts';
import type { NamedChange } from '../../engine/changes/named-change.ts';
import type { DeviceGrowth } from '../../mirror/attach/grow-attached-device.ts';
import type { PlannedMirrorChange } from '../../mirror/changes/change-mirror.ts';
import { warnBeforeChange } from '../../mirror/check/client-caches.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { mayVerify } from '../../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { formatPlace, keepsOneLeg } from '../../schema/definition.ts';
import { typedName } from '../../schema/leg-names.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { textOf } from '../../schema/settings/setting-report.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import {
  commandsToFinishCopy,
  commandsToStartCopy,
  commandToActivate,
} from '../../schema/status/wait-advice.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readSettings, readStoredSettings } from '../../state-dir/settings-file.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { overrulesDegraded } from '../../status/start-alone.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { formatRemovedLeg } from '../output/format-removed-leg.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';
import { hideOrConfirm } from './confirm-exposed.ts';
import { confirmLoss, foreseeLoss } from './confirm-loss.ts';
import { describeNoChange } from './no-change.ts';

/** `stepAfterGrowth`: what grows the content of the mirror, for a device that is not known here. */
export async function changeMirror(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
  named: NamedChange,
  stepAfterGrowth?: string,
): Promise<ExitCode> {
  const dryRun = flags.has('dry-run');
  const planned = await mirror.prepareChange(named);
  try {
    const noChange = await describeNoChange(mirror, planned);
    if (noChange !== null) {
      // With a log in etcd, it still brings the servers of the legs up to date.
      if (!dryRun && planned.definition.log.type === 'etcd') await planned.apply();
      const plan = { ...planned.plan, copyRegions: 0, copyBytes: 0, reason: noChange };
      const document = documentOf({ ...planned, plan, seconds: null, dryRun });
      printAnswer(environment, flags, document, [`${mirror.name}: ${printable(noChange)}`]);
      return EXIT.ok;
    }
    if (planned.isActive)
      printNotes(environment, await warnBeforeChange(mirror, planned.change), mirror.name);
    await confirmPlan(environment, flags, mirror, planned);
    await hideOrConfirm(environment, flags, mirror.paths, findNewPlaces(planned));
    printNotes(environment, planned.missingProtection, planned.definition.name);
    const plan = dryRun ? planned.plan : await planned.apply();
    const nextStep = dryRun ? null : await adviseOnCopy(mirror, planned, plan);
    const outcome = { ...planned, plan, dryRun, paths: mirror.paths, nextStep };
    const document = documentOf(outcome);
    const lines = [...formatChange(outcome), ...formatRemoved(outcome)];
    if (dryRun || outcome.plan.sizeBytes <= planned.definition.sizeBytes) {
      printAnswer(environment, flags, document, lines);
      const advice = dryRun ? planned.ways : await planned.adviseOnUndoing();
      printNotes(environment, advice.map(formatStep), mirror.name);
      return EXIT.ok;
    }
    const { followGrowth } = await import('../../mirror/attach/grow-attached-device.ts');
    const attached = await followGrowth(mirror, outcome.plan.sizeBytes);
    const next = formatAfterGrowth(attached, stepAfterGrowth);
    printAnswer(environment, flags, { ...document, attached }, [
      ...lines,
      ...next.map((line) => `${mirror.name}: ${printable(line)}`),
    ]);
    return EXIT.ok;
  } finally {
    planned.close();
  }
}

/** Throws unless the administrator accepts what the change loses. A dry run only announces the question. */
async function confirmPlan(
  environment: Environment,
  flags: Flags,
  { paths }: Mirror,
  planned: PlannedMirrorChange,
): Promise<void> {
  const ofLabel = await adviseOnOldLeg(paths, flags, planned);
  const ways = [...ofLabel, ...planned.ways];
  if (flags.has('dry-run')) {
    foreseeLoss(environment, planned.plan.loss, ways);
    return;
  }
  if (!flags.has('json') && !keepsLegs(planned.change))
    printNotes(environment, formatPlan(planned, false));
  refuseOneLeg(environment, flags, planned);
  await confirmLoss(environment, flags, planned.plan.loss, ways);
}

/** A spare counts, because it becomes a leg without a question. */
function findNewPlaces({ change, plan }: PlannedMirrorChange): Pick<LegPlace, 'path'>[] {
  if (change.change === 'addSpare') return [change.spare];
  const taken = addedPlace(change) ?? clearedPlace(change);
  return plan.legs.filter(({ path, stage }) => stage === 'joining' && path === taken?.path);
}

async function adviseOnOldLeg(
  paths: StatePaths,
  flags: Flags,
  { change, plan }: PlannedMirrorChange,
): Promise<Advice> {
  const taken = addedPlace(change) ?? clearedPlace(change);
  if (plan.loss === null || taken === null || flags.has('yes')) return [];
  const { adviseImport } = await import('../../legs/sources/old-legs.ts');
  return await adviseImport(paths, [taken]);
}

/** Null if nothing is copied. */
async function adviseOnCopy(
  mirror: Mirror,
  { change, isActive }: PlannedMirrorChange,
  { copyRegions }: ChangePlan,
): Promise<Step | null> {
  if (copyRegions === 0 || keepsLegs(change)) return null;
  const definition = await mirror.definition();
  if (!isActive) return await adviseOnStart(mirror, definition);
  const status = await mirror.activeStatus().catch(expected);
  if (status instanceof MirrorError)
    return step('to see the copy: ', command`mirrorctl status ${mirror.name}`);
  const isRunning = commandsToStartCopy(definition, status).length === 0;
  const sentence = isRunning ? 'recovery is running: ' : 'to start the copy: ';
  const staying = findStayingLeg(mirror.paths, definition, status);
  if (staying === undefined) return step(sentence, ...commandsToFinishCopy(definition, status));
  return step(
    `${quoted(staying.path)} may have the only right version of some blocks, and then stays until you remove it; ${sentence}`,
    ...commandsToStartCopy(definition, status),
    command`mirrorctl wait ${mirror.name} --until idle`,
    command`mirrorctl status ${mirror.name}`,
  );
}

async function adviseOnStart(mirror: Mirror, definition: MirrorDefinition): Promise<Step> {
  const degraded = tryOrNull(() => readSettings(mirror.paths, definition).degraded);
  const hasRemoteLeg = definition.legs.some(({ path }) => isNbdUri(path));
  const mayWait = degraded === 'wait' && hasRemoteLeg && definition.log.type !== 'etcd';
  if ((degraded === 'no' || mayWait) && overrulesDegraded((await mirror.status()).advice)) {
    return step(
      `degraded=${degraded} forbids a start while a leg is out; to see the ways on: `,
      command`mirrorctl status ${mirror.name}`,
    );
  }
  return step('to start the copy: ', commandToActivate(definition));
}

/** A leg that is being replaced, but may outlast the copy. Then the mirror does not get in sync. */
function findStayingLeg(
  paths: StatePaths,
  definition: MirrorDefinition,
  status: MirrorStatus,
): LegStatus | undefined {
  const hasHeldLeg = hasProblem(status, ['leg-held'], { ifUnknown: false });
  return status.legs.find(({ works, data }, leg) => {
    if (definition.legs[leg]?.stage !== 'leaving') return false;
    if (hasHeldLeg && data !== 'complete') return true;
    return works === false && mayDecideBlocks(paths, definition, leg);
  });
}

/** The leg may have the right version of blocks that a crash has left in doubt. */
function mayDecideBlocks(paths: StatePaths, definition: MirrorDefinition, leg: number): boolean {
  return mayVerify(findStateFile(paths, definition)?.legs[leg]?.damage).length > 0;
}

function formatAfterGrowth(attached: DeviceGrowth | null, step: string | undefined): string[] {
  if (step === undefined || attached?.hasGrown) {
    return [attached?.text ?? 'reconnect its clients, then grow the file system'];
  }
  return [attached?.text ?? 'attach it, or reconnect its clients, to see the new size', step];
}

/** Scripts rely on LEG_NEEDED for a `leg remove` that would leave one complete leg. */
function refuseOneLeg({ canAsk }: Environment, flags: Flags, planned: PlannedMirrorChange): void {
  const { definition, change, plan } = planned;
  if (change.change !== 'removeLeg' || plan.loss === null || canAsk || flags.has('yes')) return;
  const leg = findLegIndex(definition, change.leg);
  const word = typedName(definition.legs, leg) ?? leg;
  const replace = commandTo.replace(definition.name, String(word));
  const canReplace = keepsOneLeg(plan.legs) && definition.legs[leg]?.stage !== 'leaving';
  const hint = [confirm(), ...(canReplace ? [step('to replace it: ', replace)] : [])];
  throw new MirrorError('LEG_NEEDED', plan.loss, { path: change.leg.path }, hint);
}

/** The lines that describe a change: its plan in a dry run, otherwise its result. */
function formatChange(outcome: Outcome): string[] {
  const { definition, change, plan, dryRun } = outcome;
  if (dryRun && !keepsLegs(change)) return formatPlan(outcome, true).map(printable);
  const loss = dryRun && plan.loss !== null ? `; ${plan.loss}` : '';
  return [`${definition.name}: ${printable(formatResult(outcome) + loss)}`];
}

/** Empty unless a leg is removed. */
function formatRemoved({ definition, removed, plan }: Outcome): string[] {
  if (removed === undefined) return [];
  const { offline } = definition.legs[removed.index] ?? {};
  const copy = formatRemovedLeg({ status: removed, offline, isCompleteCopy: plan.isCompleteCopy });
  return [printable(`${definition.name}: the removed leg ${removed.path} ${copy}`)];
}

/** Whether the change adds and removes no leg, so that one line replaces the plan. */
function keepsLegs({ change }: MirrorChange): boolean {
  return ['failLeg', 'clearLeg', 'moveLeg', 'addSpare', 'removeSpare'].includes(change);
}

interface Outcome extends PlannedMirrorChange {
  readonly dryRun: boolean;
  /** Where the settings are stored. */
  readonly paths: StatePaths;
  /** What starts the copy, or waits for it. */
  readonly nextStep: Step | null;
}

function documentOf({
  definition,
  change,
  plan,
  seconds,
  isActive,
  dryRun,
}: Omit<Outcome, 'paths' | 'nextStep'>) {
  const facts = { mirror: definition.name, change: change.change, active: isActive, dryRun };
  const document = { schema: 'mirrorctl.change/1', ...facts, plan, secondsAtLeast: seconds };
  if (change.change !== 'failLeg' && change.change !== 'clearLeg') return document;
  // `leg fail` and `leg clear` had this key before they were changes of the definition.
  const leg = findLegIndex(definition, change.leg);
  return { ...document, request: { ask: change.change, leg } };
}

function formatPlan(planned: PlannedMirrorChange, dryRun: boolean): string[] {
  const { definition, plan, seconds, makes } = planned;
  const { name } = definition;
  const { legs, primary, sizeBytes, lengthens } = plan;
  const size = `${formatBytes(sizeBytes)}, ${formatRegions(plan.regionCount)}`;
  return [
    `${name}: ${size}${formatReads(planned)}${dryRun ? ' (--dry-run: nothing is changed)' : ''}`,
    ...legs.map((leg, index) => `  leg ${index}: ${formatLeg(leg, index === primary)}`),
    ...makes.map((file) => `  ${file.path} is created with ${formatBytes(file.sizeBytes)}`),
    ...lengthens.map((file) => `  ${file.path} is extended to ${formatBytes(file.sizeBytes)}`),
    `${name}: ${formatCopy(plan, seconds)}`,
    ...(plan.loss === null ? [] : [`${name}: ${plan.loss}`]),
  ];
}

/** Empty unless the change sets the read policy or removes the preferred leg. */
function formatReads({ definition, change, plan: { readPolicy } }: PlannedMirrorChange): string {
  const [, preferred] = /^leg:(\d+)$/.exec(readPolicy) ?? [];
  const endsPreference = preferred === undefined && definition.readPolicy.startsWith('leg:');
  if (change.change !== 'setReads' && !endsPreference) return '';
  if (preferred !== undefined) return `, reads prefer leg ${preferred}`;
  return readPolicy === 'queue' ? ', reads prefer no leg' : `, read policy ${readPolicy}`;
}

const STAGE_TEXT = {
  joining: ', new',
  leaving: ', removed when its replacement is in sync',
} as const;

function formatLeg({ path, offsetBytes, stage }: PlannedLeg, isPrimary: boolean): string {
  const offset = offsetBytes === 0 ? '' : ` from byte ${offsetBytes}`;
  return `${path}${offset}${isPrimary ? ', primary' : ''}${stage === null ? '' : STAGE_TEXT[stage]}`;
}

function formatCopy(plan: ChangePlan, seconds: number | null): string {
  const { copyRegions, sourcePath, reason } = plan;
  if (copyRegions === 0) return `nothing to copy (${reason})`;
  const duration = seconds === null ? '' : `; at least ${formatDuration(seconds)}`;
  return `${formatAmount(plan)} will be copied from ${sourcePath}: ${reason}${duration}`;
}

/** `3 of 128 regions (1.5 MiB)` */
function formatAmount({ copyRegions, regionCount, copyBytes }: ChangePlan): string {
  return `${formatRegions(copyRegions, regionCount)} (${formatBytes(copyBytes)})`;
}

function formatResult(outcome: Outcome): string {
  const { change, plan, isActive, dryRun, nextStep } = outcome;
  const { copyRegions } = plan;
  const verb = dryRun ? 'would be' : 'is';
  if ('spare' in change)
    return `spare ${formatPlace(change.spare)} ${verb} ${formatSpareChange(outcome)}`;
  if (change.change === 'failLeg') {
    return `leg ${change.leg.path} ${verb} offline, and stays so until you run leg clear; it is ${formatOfflineCopy(plan)}`;
  }
  if (change.change === 'moveLeg') return formatMove(change, plan, isActive, dryRun);
  if (change.change === 'clearLeg') {
    const copy =
      copyRegions === 0 ? 'nothing to copy' : `recovery copies ${formatAmount(plan)} to it`;
    const when = isActive ? '' : ' at the next activation';
    return `leg ${change.leg.path} ${verb} online${when}; ${copy}`;
  }
  return nextStep === null ? 'changed' : `changed; ${formatStep(nextStep)}`;
}

function formatSpareChange({ change, makes, paths, definition }: Outcome): string {
  if (change.change === 'removeSpare') return 'removed';
  const done = makes.length === 0 ? 'added' : 'created and added';
  const stored = attempt(() => readStoredSettings(paths, definition));
  const spareAfter = stored.ok ? textOf(stored.value, 'spare-after') : null;
  if (spareAfter === 'off') return `${done}, but replaces no leg while spare-after is off`;
  const time = spareAfter ? `${spareAfter} (spare-after)` : 'the time of the setting spare-after';
  return `${done}; it replaces a leg that has been out for ${time}`;
}

function formatMove(
  { leg, to }: Extract<MirrorChange, { change: 'moveLeg' }>,
  plan: ChangePlan,
  isActive: boolean,
  dryRun: boolean,
): string {
  const { copyRegions, reason } = plan;
  const moved = `leg ${leg.path} ${dryRun ? 'would be' : 'is now'} ${to.path}`;
  if (copyRegions === 0) return `${moved}; nothing to copy`;
  const copy = `${isActive ? 'recovery' : 'the next activation'} repairs ${formatAmount(plan)}: ${reason}`;
  return `${moved}; ${copy}`;
}

function formatOfflineCopy({ isCompleteCopy }: ChangePlan): string {
  if (isCompleteCopy === null) return 'no copy of one moment, because several machines write';
  return isCompleteCopy ? 'a copy of this moment' : 'out of sync, so no usable copy';
}
