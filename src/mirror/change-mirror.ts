/** Prepares a change of a mirror's legs or size, and adds what it would overwrite and take. */

import fs from 'node:fs';
import type { ChangePlan } from '../control/protocol/change-plan.ts';
import type { ContentLoss } from '../legs/examine-legs.ts';
import { findLosses, findOnlineLegs, formatLosses } from '../legs/examine-legs.ts';
import { parseLeg, refusePlainLegs, resolveLeg } from '../legs/leg-address.ts';
import { formatRegions } from '../sizes.ts';
import type { MirrorChange } from '../state/schema/change-rules.ts';
import type { LegPlace, MirrorDefinition } from '../state/schema/definition.ts';
import { isSameLeg } from '../state/schema/definition.ts';
import type { LegName, NamedChange } from '../state/schema/named-change.ts';
import { byteCount, legIndex } from '../units.ts';
import type { MirrorAccess } from './mirror-access.ts';
import { readStatus } from './read-status.ts';

/** An inactive mirror stays locked until `close`. */
export interface PlannedMirrorChange {
  /** Before the change. */
  readonly definition: MirrorDefinition;
  /** With the places of the legs that were named. */
  readonly change: MirrorChange;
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
  named: NamedChange,
): Promise<PlannedMirrorChange> {
  const store = await mirror.store();
  const definition = await store.readDefinition();
  const change = resolveChange(mirror, definition, named);
  const request = { change, growLegs: named.change === 'resize' && named.growLegs === true };
  const { plan, isActive, throttledSeconds, apply, close } = await store.prepareChange(request);
  try {
    const losses = await findLossesOf(change, plan);
    const reason =
      change.change === 'setPrimary' ? await withMismatches(mirror, plan) : plan.reason;
    return {
      definition,
      change,
      plan: { ...plan, reason, loss: plan.loss ?? formatLosses(losses) },
      isActive,
      seconds: longer(estimateSeconds(plan.sourcePath, plan.copyBytes), throttledSeconds),
      apply: async () => {
        const done = await apply(losses);
        return done.reason === plan.reason ? { ...done, reason } : done;
      },
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** Regions in which the legs differ count as in sync, but another primary has other data there. */
async function withMismatches(mirror: MirrorAccess, plan: ChangePlan): Promise<string> {
  const { mismatchedRegions } = await readStatus(mirror);
  if (!mismatchedRegions) return plan.reason;
  const differ = `the legs differ in ${formatRegions(mismatchedRegions)}, read from ${plan.sourcePath} from now on`;
  return plan.copyRegions === 0 ? differ : `${plan.reason}; ${differ}`;
}

/** Throws LEG_NOT_FOUND, NOT_PERMITTED, SIZE_MALFORMED or USAGE. */
function resolveChange(
  { surroundings: { cwd, now } }: MirrorAccess,
  definition: MirrorDefinition,
  named: NamedChange,
): MirrorChange {
  const known = (leg: LegName): LegPlace => resolveLeg(definition, String(leg), cwd);
  const added = (word: string, isPlainAllowed = false): LegPlace => {
    const leg = parseLeg(word, cwd);
    refusePlainLegs([leg], isPlainAllowed);
    return leg;
  };
  switch (named.change) {
    case 'addLeg':
      return { change: 'addLeg', leg: added(named.leg, named.plain) };
    case 'replaceLeg': {
      const [leg, by] = [known(named.leg), added(named.by, named.plain)];
      // Another disk under the same name replaces the leg as `leg clear` takes it in.
      return isSameLeg(leg, by)
        ? { change: 'clearLeg', leg, isBlank: false }
        : { change: 'replaceLeg', leg, by };
    }
    case 'failLeg':
      return { change: 'failLeg', leg: known(named.leg), at: now().toISOString(), uuid: null };
    case 'clearLeg':
      return { change: 'clearLeg', leg: known(named.leg), isBlank: false };
    case 'removeLeg':
    case 'setPrimary':
      return { change: named.change, leg: known(named.leg) };
    case 'setReads':
      if (named.readPolicy.startsWith('leg:')) known(named.readPolicy.slice('leg:'.length));
      return named;
    case 'resize':
      return { change: 'resize', sizeBytes: byteCount(named.sizeBytes) };
    case 'reattachLog':
      return named;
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
