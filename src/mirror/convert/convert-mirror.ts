/**
 * Moves the log of an inactive mirror into etcd, or out of it:
 *
 *   NAME.json becomes a conversion ─▶ one transaction in etcd ─▶ labels, files ─▶ new NAME.json
 *
 * After an interruption, etcd says whether the transaction was committed. If so, the remaining steps are
 * repeated. If not, the old log is whole, so the old definition returns, and all is checked again.
 */

import { isDeepStrictEqual } from 'node:util';
import { retry } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { createFiles } from '../../io/open/create-files.ts';
import { isSameLeg, logPlaceOf, type MirrorDefinition } from '../../schema/definition.ts';
import { readCheckFile, writeCheckReport } from '../../state-dir/check-file.ts';
import {
  type Conversion,
  commitConverted,
  conversionRecord,
  findConversion,
  unfinishedError,
} from '../../state-dir/conversion-file.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { lockMirror, type MirrorLock } from '../../state-dir/mirror-lock.ts';
import { checkMirrorName, filePath, type StatePaths } from '../../state-dir/paths.ts';
import { publishDefinition } from '../../state-dir/record-file.ts';
import { writeSettings } from '../../state-dir/settings-file.ts';
import { removeSums } from '../../state-dir/sums-place.ts';
import { removeFile } from '../../state-dir/write-file.ts';
import { admitByFiles } from '../../status/admit.ts';
import type { ConversionSteps } from '../../store/mirror-store.ts';
import { withConversion } from '../../store/open-store.ts';
import { refuseAttached } from '../changes/remove-mirror.ts';
import { refuseClients } from '../changes/rename-mirror.ts';
import { logDefinitionOf, newLogFile } from '../create/plan-mirror.ts';
import { refuseWaiting } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { lockSettings } from '../settings/change-settings.ts';
import {
  type ConversionPlan,
  type ConversionRequest,
  carrySettings,
  planConversion,
} from './plan-conversion.ts';

export interface ConvertOptions extends ConversionRequest {
  readonly dryRun: boolean;
  /** Throws unless the administrator accepts the loss. */
  confirm(loss: string): Promise<void>;
}

export interface ConversionReport extends Pick<ConversionPlan, 'loss' | 'notes'> {
  readonly definition: MirrorDefinition;
  /** False: the mirror had this log and these legs before. */
  readonly changed: boolean;
}

export async function convertMirror(
  mirror: MirrorAccess,
  options: ConvertOptions,
): Promise<ConversionReport> {
  const { paths, name } = mirror;
  checkMirrorName(name);
  // A lock would create the state directory for a mirror that does not exist.
  if (findConversion(paths, name) === null) readDefinition(paths, name);
  await refuseWaiting(mirror);
  const locks: MirrorLock[] = [];
  try {
    locks.push(await lockSettings(mirror));
    locks.push(lockMirror(paths, name, 'change'));
    return await convertLocked(mirror, options);
  } finally {
    for (const lock of locks) lock.release();
  }
}

async function convertLocked(
  { paths, name }: MirrorAccess,
  options: ConvertOptions,
): Promise<ConversionReport> {
  const begun = findConversion(paths, name);
  if (begun !== null && (await resume(paths, begun, options))) {
    return { definition: begun.to, changed: true, loss: null, notes: [] };
  }
  const from = begun?.from ?? readDefinition(paths, name);
  if (isAsRequested(paths, from, options))
    return { definition: from, changed: false, loss: null, notes: [] };
  refuseAttached(paths, name);
  refuseClients(paths, name);
  admitByFiles('convert', paths, name);
  const plan = await planConversion(paths, from, options);
  // The interrupted attempt has asked already.
  const isAccepted = isDeepStrictEqual([plan.from, plan.to], [begun?.from, begun?.to]);
  if (!options.dryRun)
    await carryOut(paths, isAccepted ? plan : await confirmPlan(paths, plan, options));
  return { definition: plan.to, changed: true, loss: plan.loss, notes: plan.notes };
}

/** Completes an interrupted conversion. False: it was not committed, and is undone. */
async function resume(
  paths: StatePaths,
  begun: Conversion,
  options: ConvertOptions,
): Promise<boolean> {
  if (!(await withConversion(paths, begun, (steps) => steps.isCommitted()))) {
    if (!options.dryRun) undo(paths, begun);
    return false;
  }
  if (!isAsRequested(paths, begun.to, options)) throw unfinishedError(begun);
  if (!options.dryRun) await withConversion(paths, begun, (steps) => finish(paths, steps, begun));
  return true;
}

/** Plans again after a question, because the legs are not locked, and the answer may take long. */
async function confirmPlan(
  paths: StatePaths,
  plan: ConversionPlan,
  options: ConvertOptions,
): Promise<ConversionPlan> {
  if (plan.loss === null) return plan;
  await options.confirm(plan.loss);
  const fresh = await planConversion(paths, plan.from, options);
  if (fresh.loss !== plan.loss) throw changedError(plan.from.name);
  return fresh;
}

function isAsRequested(
  paths: StatePaths,
  { name, legs, log }: MirrorDefinition,
  request: ConversionRequest,
): boolean {
  const hasLegs = request.legs.every((given) => legs.some((leg) => isSameLeg(leg, given)));
  return hasLegs && logPlaceOf(log) === logPlaceOf(logDefinitionOf(paths, { name, ...request }));
}

async function carryOut(paths: StatePaths, plan: ConversionPlan): Promise<void> {
  const { id, from, to } = plan;
  // First, because files without a record can be read only with their definition.
  commitConverted(paths, from);
  conversionRecord(to.name).write(paths, to.name, { id, from, to });
  const isDone = await withConversion(paths, plan, async (steps) => {
    await steps.commit(plan.mirror);
    if (!(await steps.isCommitted())) return false;
    await finish(paths, steps, plan);
    return true;
  });
  if (isDone) return;
  undo(paths, plan);
  throw changedError(to.name);
}

function changedError(name: string): MirrorError {
  const message = `${name} was used or changed meanwhile, and is not converted`;
  return new MirrorError('MIRROR_BUSY', message, { mirror: name }, [retry('look at its status')]);
}

function undo(paths: StatePaths, { from }: Conversion): void {
  commitConverted(paths, from);
  publishDefinition(paths, from);
}

/** Each step can be repeated. */
async function finish(
  paths: StatePaths,
  steps: ConversionSteps,
  conversion: Conversion,
): Promise<void> {
  const { from, to } = conversion;
  const { name } = to;
  const { pairs } = carrySettings(paths, conversion);
  await steps.finish(pairs);
  for (const { log } of [from, to]) if (log.type === 'disk' && log.ours) removeFile(log.path);
  removeSums(paths, name);
  removeFile(filePath(paths, name, 'changes'));
  // The schedule of checks goes on from the report. What it has found was repaired since.
  commitConverted(paths, to);
  const { report } = readCheckFile(paths, to);
  if (report !== null)
    writeCheckReport(paths, to, { ...report, differing: [], findings: [], damage: [] });
  writeSettings(paths, to, pairs);
  const logs = to.log.type === 'disk' && to.log.ours ? [newLogFile(to.log.path, to)] : [];
  createFiles(logs, () => publishDefinition(paths, to));
}
