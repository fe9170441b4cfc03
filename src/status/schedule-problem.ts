/** The texts for a schedule that cannot run: the clock is wrong, or the hours of the check never come. */

import { type Attention, command, step } from '../core/advice.ts';
import { formatLocalTime } from '../io/local-time.ts';
import { localTimeOf } from './format-activity.ts';
import type { ActiveObservation } from './observation.ts';

const localTime = (ms: number): string => formatLocalTime(new Date(ms));

export function clockAttention({ clockDoubt }: ActiveObservation): Attention | null {
  if (!clockDoubt) return null;
  const consequence = 'so no backup or check is started by schedule';
  const set = step('set the clock of this machine');
  if (clockDoubt.before === 'release') {
    const status = `the clock shows a time before the release of mirrorctl, ${consequence}`;
    return { status, action: [set] };
  }
  const { recordMs, untilMs } = clockDoubt;
  return {
    status: `the clock is behind a record of ${localTime(recordMs)}, ${consequence}`,
    action: [set, step(`if it is right, wait: the schedules go on at ${localTime(untilMs)}`)],
  };
}

export function overdueCheckAttention(seen: ActiveObservation): Attention {
  const { name } = seen.definition;
  const { dueAt, hours } = seen.checkSchedule ?? {};
  return {
    status: `the check is overdue since ${localTimeOf(dueAt ?? '')}, because it may run only within ${hours}`,
    action: [
      step('to check now: ', command`mirrorctl check ${name}`),
      step('to let it run at any time: ', command`mirrorctl set ${name} check-hours=any`),
    ],
  };
}
