/** The words for the state of a mirror that the lists of the command line and the dashboard share. */
import { EXIT, type MirrorError } from '../core/errors.ts';
import { formatCount, formatPeriod } from '../core/sizes.ts';
import { formatLocalTime } from '../io/local-time.ts';
import { isUnknown, type LegStatus, type MirrorStatus } from '../schema/status/mirror-status.ts';
import { withTimesAs } from '../upgrade/stored-texts.ts';

export function formatActivity(status: MirrorStatus): string {
  if (!status.active) return formatInactive(status);
  return isUnknown(status, 'activity') ? 'unknown' : status.activity;
}

export function formatInactive(status: MirrorStatus): string {
  return isUnknown(status, 'active') ? 'not active here' : 'not active';
}

/** For a mirror whose status cannot be read. */
export function formatFaultState({ exitCode }: Pick<MirrorError, 'exitCode'>): string {
  return exitCode === EXIT.badConfig ? 'INVALID' : 'UNKNOWN';
}

/** `at`: RFC 3339. What is no time is shown as it is. */
export function localTimeOf(at: string): string {
  return Number.isNaN(Date.parse(at)) ? at : formatLocalTime(new Date(at));
}

/** Stored texts and JSON say in UTC when a leg was taken offline; screens say it in local time. */
export function withLocalTimes(text: string): string {
  return withTimesAs(text, localTimeOf);
}

/** The state of a leg for people. Scripts have `state`, whose values cannot change. */
export function nameLegState({ state, fault }: LegStatus): string {
  if (state === 'out' || (state === 'missing' && fault === 'returned')) return 'offline';
  if (state === 'unknown' && fault !== null) return 'unusable';
  return state === 'alive' && (fault === 'disconnected' || fault === 'stalled') ? fault : state;
}

/** The counts of errors say which operation has failed. */
export function formatLegState(leg: LegStatus): string {
  return leg.state.endsWith('-failed') ? 'failing' : nameLegState(leg);
}

export function countLegErrors(leg: LegStatus): number {
  const { readErrors, writeErrors, syncErrors, flushErrors, checksumErrors } = leg;
  const counts = [readErrors, writeErrors, syncErrors, flushErrors, checksumErrors];
  return counts.reduce((sum: number, count) => sum + (count ?? 0), 0);
}

/** Empty unless the disk has had more errors than the other counts show. */
export function formatLifetimeErrors(leg: LegStatus): string {
  const { lifetimeErrors = 0 } = leg;
  return lifetimeErrors > countLegErrors(leg)
    ? `lifetime errors: ${formatCount(lifetimeErrors)}`
    : '';
}

export function formatLastCheck(status: MirrorStatus): string {
  const ageSeconds = status.checkSchedule?.ageSeconds ?? null;
  if (ageSeconds !== null) return `last check ${formatAge(ageSeconds)}`;
  return isUnknown(status, 'checkSchedule.lastCompleteAt')
    ? 'last check unknown'
    : 'no complete check yet';
}

/** Below a minute it does not count, so that the screen stays calm. */
export function formatAge(seconds: number): string {
  return seconds < 60 ? 'just now' : `${formatSpan(seconds)} ago`;
}

export function formatSpan(seconds: number): string {
  const isInMinutes = seconds < 2 * 3600 && seconds !== 3600;
  return isInMinutes ? `${Math.max(1, Math.floor(seconds / 60))} min` : formatPeriod(seconds);
}
