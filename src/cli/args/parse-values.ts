/** Parsers for the values of arguments and flags: times, limits, hooks. */

import type { Hook } from '../../daemon/events/event-hooks.ts';
import type { MirrorError } from '../../errors.ts';
import { parseSeconds, parseSize } from '../../sizes.ts';
import { HOOK_EVENTS } from '../../state/schema/event.ts';
import type { Throttle } from '../../state/schema/throttle.ts';
import type { Flag } from '../command.ts';
import { nearestWord } from './nearest-word.ts';
import { usageError } from './usage-errors.ts';

/** For the commands that add legs to a mirror. */
export const PLAIN_FLAG: Flag = {
  help: 'permit legs on other hosts without encryption (nbd:// instead of nbds://)',
};

/**
 * Parses a time in the past. Throws USAGE.
 *
 *   2026-11-22T16:00:00Z  2026-11-22 16:00  2026-11-22      local time unless a zone is given
 *   16:00  16:00:30  today  yesterday                       local time; a day starts at midnight
 *   -90s  2h  -1h30m  3d ago  -1w  now                      before now
 */
export function parseTime(word: string, now: Date): Date {
  const found = parseRelativeTime(word, now) ?? parseTimeOfDay(word, now) ?? parseDate(word);
  if (found !== null && !Number.isNaN(found.getTime())) return found;
  const hint = 'use for example 2026-11-22T16:00:00Z, 2026-11-22, 16:00, -2h, today or yesterday';
  throw usageError(`invalid time: ${word}`, hint);
}

function parseRelativeTime(word: string, now: Date): Date | null {
  if (word === 'now') return now;
  const duration = word.replace(/^-| ago$/, '');
  // A number without a unit is that of a record.
  if (!/[a-z]$/.test(duration)) return null;
  const seconds = parseSeconds(duration);
  return Number.isNaN(seconds) ? null : new Date(now.getTime() - 1000 * seconds);
}

function parseTimeOfDay(word: string, now: Date): Date | null {
  const [, hours, minutes, seconds = '0'] = /^(\d\d?):(\d\d)(?::(\d\d))?$/.exec(word) ?? [];
  const isTime = hours !== undefined && Number(hours) < 24;
  const daysBack = ['today', 'yesterday'].indexOf(word);
  if (!isTime && daysBack < 0) return null;
  const day = new Date(now);
  day.setDate(day.getDate() - Math.max(0, daysBack));
  day.setHours(Number(hours ?? 0), Number(minutes ?? 0), Number(isTime ? seconds : 0), 0);
  return day;
}

/** Accepts fewer forms than `new Date()`, which reads many strings in surprising ways. */
function parseDate(word: string): Date | null {
  const form = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/i;
  const [, date, time = '00:00', zone = ''] = form.exec(word) ?? [];
  // `Date` takes February 30 for a day in March.
  if (date === undefined || new Date(date).getUTCDate() !== Number(date.slice(-2))) return null;
  return new Date(`${date}T${time}${zone.toUpperCase()}`);
}

const PERCENT_MAX = 100;

/** Parses a speed limit: `50%`, `50`, `20MiB`, `20MiB/s`. Throws USAGE or SIZE_MALFORMED. */
export function parseThrottle(word: string): NonNullable<Throttle> {
  const [, digits, sign] = /^(\d+(?:\.\d+)?)(%?)$/.exec(word) ?? [];
  if (digits !== undefined) {
    const percent = Number(digits);
    if (percent > 0 && percent <= PERCENT_MAX) return { percent };
    // 200 could mean percent or bytes, so it is refused.
    const range = `a percentage is above 0 and at most ${PERCENT_MAX}`;
    throw invalidLimit(word, sign === '%' ? range : 'a rate needs a unit');
  }
  const bytesPerSecond = parseSize(word.replace(/\/s$/, ''), 'the rate');
  if (bytesPerSecond === 0) throw invalidLimit(word, 'a rate is above 0');
  return { bytesPerSecond };
}

function invalidLimit(word: string, reason: string): MirrorError {
  const hint = 'use for example 50% (of the time) or 20MiB/s';
  return usageError(`invalid limit: ${word}: ${reason}`, hint);
}

const HOOKED_EVENTS: readonly Hook['event'][] = ['any', ...HOOK_EVENTS];

/** Parses EVENT=COMMAND, a command to run when an event occurs. Throws USAGE. */
export function parseHook(text: string): Hook {
  const [, name = '', command = ''] = /^([^=]*)=(.*)$/s.exec(text) ?? [];
  if (command.trim() === '') {
    const hint = "use EVENT=COMMAND, for example leg-failed='mail -s mirror root'";
    throw usageError(`--on ${text}: missing command`, hint);
  }
  const event = HOOKED_EVENTS.find((known) => known === name);
  if (event !== undefined) return { event, command };
  const near = nearestWord(name, HOOKED_EVENTS);
  const hint = `${near === null ? '' : `did you mean ${near}? `}events: ${HOOKED_EVENTS.join(', ')}`;
  throw usageError(`--on: unknown event: ${name}`, hint);
}
