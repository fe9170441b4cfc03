/**
 * Starts a check of an active mirror when one is due (schema/check-schedule.ts) and possible, and pauses
 * it outside its hours.
 */

import { type CheckReport, isComplete } from '../../schema/check-report.ts';
import { checkDueMs, type DailyHours } from '../../schema/check-schedule.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { EngineEvent } from '../../schema/event.ts';
import type { HealthRecord } from '../../schema/health-record.ts';
import { SETTINGS, type Settings } from '../../schema/settings/setting-table.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import type { CheckSchedule } from '../../schema/status/hooks-and-schedule.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import type { CheckRequest } from '../control/protocol/messages.ts';

/** A check is overdue if its hours have not let it begin or go on for this long. */
const OVERDUE_MS = 14 * 24 * 3_600_000;

type Corruption = Partial<Pick<HealthRecord, 'corruptionFoundMs' | 'corruptionCheckedMs'>>;

export interface ScheduleFacts extends Corruption {
  readonly report: CheckReport | null;
  /** Null: no checks are scheduled. */
  readonly everyMs: number | null;
  /** Null: any time. */
  readonly hours: DailyHours | null;
  readonly firstActiveMs: number | null;
  /** The ends of the complete checks of other machines. */
  readonly elsewhereMs: readonly number[];
  /** See `mayCheckEarly`. Without it, corruption does not bring the next check forward. */
  readonly mayBeEarly?: boolean;
}

/** Null if the mirror is not checked by itself: one leg can be compared only with checksums. */
export function checkEveryMs(
  settings: Settings,
  { legs }: MirrorDefinition,
  isReadOnly: boolean,
): number | null {
  return isReadOnly || (legs.length < 2 && !settings.checksums) ? null : settings['check-every'];
}

const timeOf = (ms: number | null): string | null =>
  ms === null ? null : new Date(ms).toISOString();

export function describeSchedule(facts: ScheduleFacts, nowMs: number): CheckSchedule {
  const { report, everyMs, hours, firstActiveMs, elsewhereMs } = facts;
  const hereMs = Date.parse(report?.completedAt ?? '');
  const completeMs = [hereMs, ...elsewhereMs].filter(Number.isFinite);
  const lastMs = completeMs.length === 0 ? null : Math.max(...completeMs);
  const startMs = firstActiveMs ?? lastMs;
  const brokenOffMs = report !== null && isBrokenOff(report) ? Date.parse(report.updatedAt) : null;
  const { corruptionFoundMs, corruptionCheckedMs } = { ...facts, ...settleCorruption(facts) };
  const early = facts.mayBeEarly && { corruptionFoundMs, corruptionCheckedMs };
  const times = { completeMs, brokenOffMs, ...early };
  const dueMs =
    everyMs === null || startMs === null
      ? null
      : checkDueMs({ ...times, everyMs, firstActiveMs: startMs }, nowMs);
  return {
    lastCompleteAt: timeOf(lastMs),
    ageSeconds: lastMs === null ? null : Math.max(0, Math.floor((nowMs - lastMs) / 1000)),
    everySeconds: everyMs === null ? null : everyMs / 1000,
    dueAt: timeOf(dueMs),
    hours: formatHours(hours),
    overdue: findOverdue(facts, dueMs, nowMs),
    corruptionFoundAt: timeOf(corruptionFoundMs ?? null) ?? undefined,
  };
}

/**
 * What to record if a complete check has followed the corruption; null: none has. A check that was under way
 * does not count, because more damage may lie behind its position.
 */
export function settleCorruption(facts: ScheduleFacts): Corruption | null {
  const { corruptionFoundMs: foundMs, report, elsewhereMs } = facts;
  if (foundMs === undefined) return null;
  if (report !== null && isComplete(report) && Date.parse(report.startedAt) >= foundMs) {
    const checked = report.scheduled && { corruptionCheckedMs: Date.parse(report.updatedAt) };
    return { corruptionFoundMs: undefined, ...checked };
  }
  return elsewhereMs.some((endMs) => endMs > foundMs) ? { corruptionFoundMs: undefined } : null;
}

/**
 * False while an early check would not help, or could do harm: it cannot heal without the other legs, and it
 * must not take a decision from the owner, such as whether a leg was changed on purpose.
 */
export function mayCheckEarly(status: MirrorStatus): boolean {
  const { legs, check, checksums } = status;
  const isOwnersTurn =
    checksums?.healingStopped === true ||
    (check?.state === 'paused' && check.scheduled !== true) ||
    hasProblem(status, ['leg-held'], { ifUnknown: true });
  return !isOwnersTurn && findGoodLegs(status).length === legs.length;
}

function findOverdue(
  { report, hours }: ScheduleFacts,
  dueMs: number | null,
  nowMs: number,
): true | undefined {
  if (hours === null || dueMs === null) return undefined;
  const workedMs = report === null ? 0 : Date.parse(report.updatedAt);
  return nowMs > Math.max(dueMs, workedMs) + OVERDUE_MS || undefined;
}

function formatHours(hours: DailyHours | null): string | undefined {
  return hours === null ? undefined : SETTINGS['check-hours'].format(hours);
}

function isBrokenOff(report: CheckReport): boolean {
  const { state, first, end, regionCount, scheduled } = report;
  if (state === 'finished') return end - first === regionCount && !isComplete(report);
  return state === 'stopped' || (state === 'paused' && !scheduled);
}

export function isCompleteCheck({ event, fields }: EngineEvent): boolean {
  const { complete } = fields;
  return event === 'check-finished' && complete === 'yes';
}

export function isIdle({ activity, health, inSyncRegions, check }: MirrorStatus): boolean {
  const isWaiting = check?.waitsFor !== undefined;
  return activity === 'idle' && !isWaiting && health !== 'failed' && inSyncRegions !== null;
}

/** The check that computes new checksums begins before one is due, and may be paused outside its hours. */
function isCheckDue({ check, checkSchedule }: MirrorStatus, nowMs: number): boolean {
  if (check?.state === 'paused' && check.scheduled === true) return true;
  return checkSchedule?.dueAt != null && Date.parse(checkSchedule.dueAt) <= nowMs;
}

export const findGoodLegs = ({ legs }: MirrorStatus): LegStatus[] =>
  legs.filter(({ letter, outOfSyncRegions }) => letter !== 'D' && !outOfSyncRegions);

/** True if this machine may begin a check now that no user has asked for. */
export function mayBeginCheck(status: MirrorStatus): boolean {
  const { nodes, standbys, log, checksums } = status;
  // All machines see the same list, so one of them checks.
  const users = nodes.filter(
    ({ alive, node }) => alive && standbys.every((one) => one.node !== node),
  );
  const isOurTurn =
    log.type !== 'etcd' ||
    (users[0]?.local === true && users.every(({ claimedRegions }) => claimedRegions === 0));
  return isIdle(status) && isOurTurn && findGoodLegs(status).length >= (checksums === null ? 2 : 1);
}

/** Continues a paused check of all regions, and never repairs. Null: none is due or possible. */
export function findDueCheck(status: MirrorStatus, nowMs: number): PlainCheck | null {
  const { checkSchedule, legs, regionCount } = status;
  if (!isCheckDue(status, nowMs) || !mayBeginCheck(status)) return null;
  // Without a leg no check is complete, so it would be repeated each day.
  const endedMs = status.check?.state === 'finished' ? Date.parse(status.check.updatedAt) : 0;
  const isRecent = Math.abs(nowMs - endedMs) < (checkSchedule?.everySeconds ?? 0) * 1000;
  if (isRecent && findGoodLegs(status).length < legs.length) return null;
  return scheduledCheck(regionCount);
}

export type PlainCheck = Extract<CheckRequest, { ask: 'startCheck' }> & {
  readonly repairFrom: null;
};

export function scheduledCheck(regionCount: number): PlainCheck {
  return {
    ask: 'startCheck',
    first: 0,
    end: regionCount,
    repairFrom: null,
    throttle: null,
    repairs: undefined,
    anew: false,
    scheduled: true,
  };
}

/** What the schedule asks for outside its hours. Null: no check of the schedule runs. */
export function findPause({ check }: MirrorStatus): CheckRequest | null {
  const isRunning = check?.state === 'running' && check.scheduled === true;
  return isRunning ? { ask: 'pauseCheck', scheduled: true } : null;
}
