/**
 * Carries out the commands that change a mirror: shows the plan, asks if data would be lost, and
 * applies it.
 *
 *   plan ─▶ print ─▶ --dry-run? ─ no ─▶ loses data? ─ yes ─▶ confirm ─▶ apply
 */

import type { ChangePlan, ChangeRequest, PlannedLeg } from '../../control/protocol/change-plan.ts';
import type { ExitCode } from '../../errors.ts';
import { EXIT } from '../../errors.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { printable } from '../../printable.ts';
import { formatBytes, formatDuration, formatRegions } from '../../sizes.ts';
import type { MirrorChange } from '../../state/schema/change-definition.ts';
import { findLegIndex } from '../../state/schema/change-definition.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { confirmLoss } from '../environment.ts';

export async function changeMirror(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
  request: ChangeRequest,
): Promise<ExitCode> {
  const { name } = mirror;
  const dryRun = flags.has('dry-run');
  const prepared = await mirror.prepareChange(request);
  const { definition, plan, seconds, isActive } = prepared;
  try {
    const text = formatPlan(name, plan, seconds, dryRun).map(printable).join('\n');
    const isSwitch = request.change.change === 'failLeg' || request.change.change === 'clearLeg';
    if (!flags.has('json') && !dryRun && !isSwitch) environment.printError(`${text}\n`);
    if (!dryRun) await confirmLoss(environment, flags, plan.loss);
    const done = dryRun ? plan : await prepared.apply();
    const outcome = { plan: done, seconds, isActive, dryRun };
    if (flags.has('json')) {
      environment.print(`${JSON.stringify(documentOf(definition, request.change, outcome))}\n`);
    } else if (dryRun && !isSwitch) {
      environment.print(`${text}\n`);
    } else {
      const result = formatResult(name, request.change, outcome);
      environment.print(`${name}: ${printable(result)}\n`);
    }
    return EXIT.ok;
  } finally {
    prepared.close();
  }
}

interface Outcome {
  readonly plan: ChangePlan;
  readonly seconds: number | null;
  readonly isActive: boolean;
  readonly dryRun: boolean;
}

function documentOf(
  definition: MirrorDefinition,
  change: MirrorChange,
  { plan, seconds, isActive, dryRun }: Outcome,
) {
  const facts = { mirror: definition.name, change: change.change, active: isActive, dryRun };
  const document = { schema: 'mirrorctl.change/1', ...facts, plan, secondsAtLeast: seconds };
  if (change.change !== 'failLeg' && change.change !== 'clearLeg') return document;
  // `leg fail` and `leg clear` had this key before they were changes of the definition.
  const leg = findLegIndex(definition, change.leg);
  return { ...document, request: { ask: change.change, leg } };
}

function formatPlan(
  name: string,
  plan: ChangePlan,
  seconds: number | null,
  dryRun: boolean,
): string[] {
  const { legs, primary, sizeBytes, readPolicy, lengthens } = plan;
  const size = `${formatBytes(sizeBytes)}, ${formatRegions(plan.regionCount)}`;
  return [
    `${name}: ${size}, read policy ${readPolicy}${dryRun ? ' (--dry-run: nothing is changed)' : ''}`,
    ...legs.map((leg, index) => `  leg ${index}: ${formatLeg(leg, index === primary)}`),
    ...lengthens.map((file) => `  ${file.path} is extended to ${formatBytes(file.sizeBytes)}`),
    `${name}: ${formatCopy(plan, seconds)}`,
    ...(plan.loss === null ? [] : [`${name}: ${plan.loss}`]),
  ];
}

const STAGE_TEXT = {
  joining: ', new',
  leaving: ', removed when the next leg is in sync',
} as const;

function formatLeg({ path, offsetBytes, stage }: PlannedLeg, isPrimary: boolean): string {
  const offset = offsetBytes === 0 ? '' : ` from byte ${offsetBytes}`;
  return `${path}${offset}${isPrimary ? ', primary' : ''}${stage === null ? '' : STAGE_TEXT[stage]}`;
}

function formatCopy(plan: ChangePlan, seconds: number | null): string {
  const { copyRegions, regionCount, copyBytes, sourcePath, reason } = plan;
  if (copyRegions === 0) return `nothing to copy (${reason})`;
  const amount = `${formatRegions(copyRegions, regionCount)} (${formatBytes(copyBytes)})`;
  const duration = seconds === null ? '' : `; at least ${formatDuration(seconds)}`;
  return `${amount} will be copied from ${sourcePath}: ${reason}${duration}`;
}

function formatResult(
  name: string,
  change: MirrorChange,
  { plan, isActive, dryRun }: Outcome,
): string {
  const { copyRegions, regionCount, copyBytes } = plan;
  const verb = dryRun ? 'would be' : 'is';
  if (change.change === 'failLeg') {
    return `leg ${change.leg.path} ${verb} offline until leg clear; it is ${formatOfflineCopy(plan)}`;
  }
  if (change.change === 'clearLeg') {
    const amount = `${formatRegions(copyRegions, regionCount)} (${formatBytes(copyBytes)})`;
    const copy = copyRegions === 0 ? 'nothing to copy' : `recovery copies ${amount} to it`;
    const when = isActive ? '' : ' at the next activation';
    return `leg ${change.leg.path} ${verb} online${when}; ${copy}`;
  }
  if (copyRegions === 0) return 'changed';
  return isActive
    ? `changed; recovery is running: mirrorctl wait ${name} --until in-sync`
    : `changed; the next activation copies: mirrorctl activate ${name}`;
}

function formatOfflineCopy({ isCompleteCopy }: ChangePlan): string {
  if (isCompleteCopy === null) return 'no copy of one moment, because several machines write';
  return isCompleteCopy ? 'a copy of this moment' : 'out of sync, so no usable copy';
}
