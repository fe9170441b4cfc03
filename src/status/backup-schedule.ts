/** Adds the reports of backup jobs to their record, and decides from it what is due or overdue. */

import type {
  BackupFailure,
  BackupRecord,
  BackupReport,
  BackupStatus,
} from '../schema/backup-record.ts';
import { checkDueMs } from '../schema/check-schedule.ts';
import type { Settings } from '../schema/settings/setting-table.ts';

/** A disk may be mounted a little late, so the pause after a failure begins short, and doubles. */
const RETRY_MS = { min: 60_000, max: 3_600_000 };
/** A job may take half a period, but at least this, before its backup is overdue. */
const GRACE_MS_MIN = 30_000;
const ENTRIES_MAX = 32;

const timeOf = (ms: number): string => new Date(ms).toISOString();

export function withReport(known: BackupRecord, report: BackupReport, nowMs: number): BackupRecord {
  const { directory, task, made } = report;
  const isReplaced = (one: BackupFailure): boolean =>
    one.directory === directory && (made === null ? one.task === task : one.task !== 'verify');
  const at = timeOf(nowMs);
  const same = known.failures.find((one) => isReplaced(one) && one.task === task);
  const inRow = { since: same?.since ?? at, count: (same?.count ?? 0) + 1 };
  const failed = report.failure && { directory, task, at, ...inRow, ...report.failure };
  const others = known.failures.filter((one) => !isReplaced(one));
  return {
    ...known,
    series: seriesAfter(known, report, nowMs).slice(-ENTRIES_MAX),
    failures: others.concat(failed ?? []).slice(-ENTRIES_MAX),
    lastFailure: failed ?? known.lastFailure,
    pending: made !== null && known.pending?.directory === directory ? null : known.pending,
  };
}

function seriesAfter(
  { series }: BackupRecord,
  { directory, task, made }: BackupReport,
  nowMs: number,
): BackupRecord['series'] {
  const here = series.filter((one) => one.directory === directory);
  if (task === 'verify') {
    return series.map((one) => (one === here.at(-1) ? { ...one, verifiedMs: nowMs } : one));
  }
  if (made === null) return series;
  const { name, previous, startedMs, history } = made;
  const continued = here.findLast((one) => one.name === previous);
  const verifiedMs = previous === null ? nowMs : (continued?.verifiedMs ?? 0);
  const newest = { directory, name, startedMs, endedMs: nowMs, verifiedMs, history };
  return [...series.filter((one) => one !== continued), newest];
}

/** `series`: as the last machine that has made a backup knew them. Its successes end earlier failures here. */
export function withSeries(known: BackupRecord, series: BackupRecord['series'] = []): BackupRecord {
  if ((series.at(-1)?.endedMs ?? -1) < (known.series.at(-1)?.endedMs ?? 0)) return known;
  const isMadeAfter = (directory: string, ms: number): boolean =>
    series.some((one) => one.directory === directory && one.endedMs > ms);
  const failures = known.failures.filter(
    ({ task, directory, at }) => task === 'verify' || !isMadeAfter(directory, Date.parse(at)),
  );
  const isDone = known.pending && isMadeAfter(known.pending.directory, known.pending.sinceMs);
  return { ...known, series, failures, pending: isDone ? null : known.pending };
}

export interface BackupFacts {
  readonly record: BackupRecord;
  readonly settings: Settings;
  readonly isReadOnly: boolean;
  readonly running: boolean;
  /** The activation, or the last change of the settings for backups; 0: there is no daemon. */
  readonly sinceMs: number;
}

/** Null: there was no job, and none is planned. */
export function describeBackups(facts: BackupFacts, nowMs: number): BackupStatus | null {
  const { record, settings, running } = facts;
  const { series, failures, lastFailure } = record;
  const directory = settings.backups && !facts.isReadOnly ? settings['backup-to'] : null;
  const last = series.at(-1) ?? null;
  if ((settings['backup-to'] ?? last ?? lastFailure) === null && !running) return null;
  const lastSuccess = last && {
    directory: last.directory,
    name: last.name,
    at: timeOf(last.endedMs),
    ageSeconds: Math.max(0, Math.floor((nowMs - last.endedMs) / 1000)),
  };
  const verifyDueAt = scheduleVerification(facts, directory, nowMs);
  const schedule = { ...scheduleJob(facts, directory, nowMs), verifyDueAt };
  return { directory, ...schedule, running, lastSuccess, lastFailure, failures };
}

function scheduleJob(
  { record, settings, sinceMs }: BackupFacts,
  directory: string | null,
  nowMs: number,
): Pick<BackupStatus, 'everySeconds' | 'dueAt' | 'overdue'> {
  const everyMs = directory === null ? null : settings['backup-every'];
  if (everyMs === null) return { everySeconds: null, dueAt: null, overdue: false };
  const last = record.series.findLast((one) => one.directory === directory);
  const failed = findFailure(record, directory, 'create');
  const regularMs = last === undefined ? nowMs : after(last.startedMs, everyMs, nowMs);
  let dueMs = regularMs;
  if (failed !== undefined) {
    const pauseMs = Math.min(RETRY_MS.min * 2 ** (failed.count - 1), RETRY_MS.max, everyMs);
    const failedMs = Date.parse(failed.at);
    dueMs = after(failedMs, failedMs < sinceMs ? 0 : pauseMs, nowMs);
  }
  // A job that is made up gets its time, but not anew with each restart.
  const pendingMs = record.pending?.directory === directory ? record.pending.sinceMs : sinceMs;
  const startMs = Math.max(pendingMs, last ? Math.max(regularMs, last.endedMs) : 0) || nowMs;
  const overdue = nowMs > startMs + Math.max(everyMs / 2, GRACE_MS_MIN);
  return { everySeconds: everyMs / 1000, dueAt: timeOf(dueMs), overdue };
}

/** A verification that has failed is repeated after the next job, which may have mended the cause. */
function scheduleVerification(
  { record, settings }: BackupFacts,
  directory: string | null,
  nowMs: number,
): string | null {
  const last = record.series.findLast((one) => one.directory === directory);
  const everyMs = settings['check-every'];
  if (last === undefined) return null;
  const failedMs = Date.parse(findFailure(record, directory, 'verify')?.at ?? '');
  if (failedMs < last.endedMs) return timeOf(last.endedMs);
  return everyMs === null ? null : timeOf(after(last.verifiedMs, everyMs, nowMs));
}

const findFailure = (
  { failures }: BackupRecord,
  directory: string | null,
  task: BackupReport['task'],
): BackupFailure | undefined =>
  failures.find((one) => one.directory === directory && one.task === task);

const after = (lastMs: number, everyMs: number, nowMs: number): number =>
  checkDueMs({ everyMs, firstActiveMs: lastMs, completeMs: [], brokenOffMs: null }, nowMs);
