/**
 * Carries out the commands that change a mirror: shows the plan, asks if data would be lost,
 * applies it. An active mirror is changed by its daemon, an inactive one by this process,
 * and so is one whose log is in etcd.
 *
 *   plan ─▶ print ─▶ --dry-run? ─ no ─▶ loses data? ─ yes ─▶ confirm ─▶ apply
 */

import fs from 'node:fs';
import type { ChangePlan, PlannedLeg } from '../../control/protocol/change-plan.ts';
import type { ControlRequest } from '../../control/protocol/messages.ts';
import type { ContentLoss } from '../../daemon/activate/find-legs.ts';
import { findInactiveLegs, findLosses, formatLosses } from '../../daemon/activate/find-legs.ts';
import { OfflineChange } from '../../daemon/reload/offline-change.ts';
import type { ChangeRequest } from '../../daemon/reload/plan-change.ts';
import { planSharedChange } from '../../daemon/shared/shared-change.ts';
import type { ExitCode } from '../../errors.ts';
import { EXIT } from '../../errors.ts';
import { printable } from '../../printable.ts';
import { formatBytes, formatDuration, formatRegions } from '../../sizes.ts';
import { writeDefinition } from '../../state/definition-file.ts';
import { findDaemon } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { MirrorChange } from '../../state/schema/change-definition.ts';
import { findLegIndex } from '../../state/schema/change-definition.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { byteCount, legIndex } from '../../units.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { confirmLoss } from '../environment.ts';
import { ask } from '../status/observe-mirror.ts';

/** The daemon finishes requests in flight and flushes the legs before it changes the mirror. */
const CHANGE_MS_MAX = 600_000;

interface PreparedChange {
  readonly plan: ChangePlan;
  readonly isActive: boolean;
  /** The duration of the copy at the speed limit of recovery; null without a limit. */
  readonly throttledSeconds: number | null;
  /**
   * `losses`: what the administrator agreed to lose on the new leg. Returns the plan as carried out.
   */
  apply(losses: readonly ContentLoss[]): Promise<ChangePlan>;
  close(): void;
}

export async function changeMirror(
  environment: Environment,
  flags: Flags,
  paths: StatePaths,
  definition: MirrorDefinition,
  request: ChangeRequest,
): Promise<ExitCode> {
  const { name } = definition;
  const dryRun = flags.has('dry-run');
  const prepared = await prepare(paths, definition, request);
  const { isActive } = prepared;
  try {
    const losses = findLossesOf(request.change, prepared.plan);
    const plan = { ...prepared.plan, loss: prepared.plan.loss ?? formatLosses(losses) };
    const seconds = longer(
      estimateSeconds(plan.sourcePath, plan.copyBytes),
      prepared.throttledSeconds,
    );
    const text = formatPlan(name, plan, seconds, dryRun).map(printable).join('\n');
    const isSwitch = request.change.change === 'failLeg' || request.change.change === 'clearLeg';
    if (!flags.has('json') && !dryRun && !isSwitch) environment.printError(`${text}\n`);
    if (!dryRun) await confirmLoss(environment, flags, plan.loss);
    const done = dryRun ? plan : await prepared.apply(losses);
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

/** The content of the leg that the change adds. */
function findLossesOf(change: MirrorChange, plan: ChangePlan): readonly ContentLoss[] {
  if (!('leg' in change) || plan.isFormerLeg) return [];
  const leg = change.change === 'replaceLeg' ? change.by : change.leg;
  const isAdded = plan.legs.some(({ path, offsetBytes, stage }) => {
    return stage === 'joining' && path === leg.path && offsetBytes === leg.offsetBytes;
  });
  if (!isAdded) return [];
  const next = { legs: [leg], sizeBytes: byteCount(plan.sizeBytes) };
  return findLosses(next, [legIndex(0)], findInactiveLegs(next));
}

async function prepare(
  paths: StatePaths,
  definition: MirrorDefinition,
  request: ChangeRequest,
): Promise<PreparedChange> {
  const { name, log } = definition;
  if (log.type === 'etcd') return await prepareShared(paths, definition, request);
  if (findDaemon(paths, name) === null) return prepareOffline(paths, name, request);
  return await prepareOnline(paths, definition, request);
}

async function prepareShared(
  paths: StatePaths,
  definition: MirrorDefinition,
  { change }: ChangeRequest,
): Promise<PreparedChange> {
  const { StoredMirror } = await import('../../daemon/shared/stored-mirror.ts');
  const stored = new StoredMirror(definition);
  try {
    const { plan, isActive, apply } = await planSharedChange(stored, change);
    return {
      ...{ plan, isActive, throttledSeconds: null },
      apply: async () => {
        const next = await apply();
        if (findDaemon(paths, next.name) === null) writeDefinition(paths, next);
        return plan;
      },
      close: () => stored.close(),
    };
  } catch (error) {
    stored.close();
    throw error;
  }
}

function prepareOffline(paths: StatePaths, name: string, request: ChangeRequest): PreparedChange {
  const change = new OfflineChange(paths, name, request);
  return {
    plan: change.plan,
    isActive: false,
    throttledSeconds: null,
    apply: async (losses) => {
      change.apply(losses);
      return change.plan;
    },
    close: () => change.close(),
  };
}

async function prepareOnline(
  paths: StatePaths,
  { name }: MirrorDefinition,
  change: ChangeRequest,
): Promise<PreparedChange> {
  const request = (dryRun: boolean): ControlRequest => ({ ask: 'change', ...change, dryRun });
  const { plan } = await ask(paths, name, request(true), 'plan', CHANGE_MS_MAX);
  const { status } = await ask(paths, name, { ask: 'status' }, 'status');
  const { throttle } = status.recovery;
  const limit = throttle !== null && 'bytesPerSecond' in throttle ? throttle.bytesPerSecond : null;
  return {
    plan,
    isActive: true,
    throttledSeconds: limit === null ? null : plan.copyBytes / limit,
    apply: async () => (await ask(paths, name, request(false), 'plan', CHANGE_MS_MAX)).plan,
    close: () => {},
  };
}

function longer(one: number | null, other: number | null): number | null {
  return one === null || other === null ? (one ?? other) : Math.max(one, other);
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

const SAMPLE_BYTES = 1024 * 1024;
const SAMPLES = 24;
const SAMPLING_MS_MAX = 250;

/**
 * A lower bound for the duration of the copy, from the speed of a few reads spread over the source.
 * Null if the source cannot be read, or if too little is copied for an estimate.
 */
function estimateSeconds(path: string, copyBytes: number): number | null {
  if (copyBytes < SAMPLE_BYTES) return null;
  let fd: number;
  try {
    fd = fs.openSync(path, fs.constants.O_RDONLY);
  } catch {
    return null;
  }
  try {
    const bytesPerSecond = measureReadSpeed(fd, copyBytes);
    return bytesPerSecond === null ? null : copyBytes / bytesPerSecond;
  } finally {
    fs.closeSync(fd);
  }
}

function measureReadSpeed(fd: number, rangeBytes: number): number | null {
  const sample = Buffer.allocUnsafe(SAMPLE_BYTES);
  const startedAt = performance.now();
  const elapsedMs = () => performance.now() - startedAt;
  let bytes = 0;
  for (let number = 0; number < SAMPLES && elapsedMs() < SAMPLING_MS_MAX; number += 1) {
    const offset = Math.floor((rangeBytes / SAMPLES) * number);
    try {
      bytes += fs.readSync(fd, sample, 0, SAMPLE_BYTES, offset);
    } catch {
      return null;
    }
  }
  const seconds = elapsedMs() / 1000;
  return bytes === 0 || seconds === 0 ? null : bytes / seconds;
}
