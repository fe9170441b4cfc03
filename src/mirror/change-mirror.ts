/** Prepares a change of a mirror's legs or size, and adds what it would overwrite and take. */
import fs from 'node:fs';
import type { ChangePlan, ChangeRequest } from '../control/protocol/change-plan.ts';
import type { ContentLoss } from '../legs/examine-legs.ts';
import { findLosses, findOnlineLegs, formatLosses } from '../legs/examine-legs.ts';
import type { MirrorChange } from '../state/schema/change-definition.ts';
import type { MirrorDefinition } from '../state/schema/definition.ts';
import { byteCount, legIndex } from '../units.ts';
import type { MirrorAccess } from './mirror-access.ts';

/** An inactive mirror stays locked until `close`. */
export interface PlannedMirrorChange {
  /** Before the change. */
  readonly definition: MirrorDefinition;
  readonly plan: ChangePlan;
  readonly isActive: boolean;
  /** A lower bound for the duration of the copy; null: unknown. */
  readonly seconds: number | null;
  /** The caller has accepted `plan.loss`. Returns the plan as carried out. */
  apply(): Promise<ChangePlan>;
  close(): void;
}

export async function prepareChange(
  mirror: MirrorAccess,
  request: ChangeRequest,
): Promise<PlannedMirrorChange> {
  const store = await mirror.store();
  const definition = await store.readDefinition();
  const { plan, isActive, throttledSeconds, apply, close } = await store.prepareChange(request);
  try {
    const losses = await findLossesOf(request.change, plan);
    return {
      definition,
      plan: { ...plan, loss: plan.loss ?? formatLosses(losses) },
      isActive,
      seconds: longer(estimateSeconds(plan.sourcePath, plan.copyBytes), throttledSeconds),
      apply: () => apply(losses),
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** The content of the leg that the change adds. */
async function findLossesOf(change: MirrorChange, plan: ChangePlan): Promise<ContentLoss[]> {
  if (!('leg' in change) || plan.isFormerLeg) return [];
  const leg = change.change === 'replaceLeg' ? change.by : change.leg;
  const isAdded = plan.legs.some(({ path, offsetBytes, stage }) => {
    return stage === 'joining' && path === leg.path && offsetBytes === leg.offsetBytes;
  });
  if (!isAdded) return [];
  const next = { legs: [leg], sizeBytes: byteCount(plan.sizeBytes) };
  return await findLosses(next, [legIndex(0)], await findOnlineLegs(next));
}

function longer(one: number | null, other: number | null): number | null {
  return one === null || other === null ? (one ?? other) : Math.max(one, other);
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
