/** What to do about a process that has locked a mirror and does not answer, or that is missing. */

import { type Advice, type Attention, command, step } from '../core/advice.ts';
import { commandTo, restartWith } from '../core/operation.ts';
import { RELEASE } from '../core/release.ts';
import { describeAdvice } from '../schema/status/advice-step.ts';
import type { MirrorStatus, ObservedStatus } from '../schema/status/mirror-status.ts';
import type { Verdict } from '../schema/status/verdict.ts';
import type { DaemonProcess } from '../state-dir/mirror-lock.ts';
import { admit } from './admit.ts';
import { firstStep, withNews } from './verdict/verdict-words.ts';

/** `lacksLegs`: the process may have the only copy, in files that were deleted. */
export function actionForSilentDaemon(
  { pid, isStopped, isZombie }: DaemonProcess,
  lacksLegs = false,
): Advice {
  if (isStopped)
    return [
      step('it was stopped by a signal, so continue it: ', command`kill -CONT ${String(pid)}`),
    ];
  if (isZombie)
    return [step('it ends when its last request does, so let the disk answer, or disconnect it')];
  const wait = step('if it is starting or stopping, wait');
  const save = lacksLegs
    ? [step(`if legs were deleted, first copy them from /proc/${pid ?? 'PID'}/fd`)]
    : [];
  const end =
    pid === null
      ? [step('otherwise kill it in the container or as the user that has started it')]
      : [
          step('to deactivate it: ', command`kill ${pid}`),
          step('if it hangs: ', command`kill -KILL ${pid}`),
        ];
  return [wait, ...save, ...end];
}

/** A daemon keeps running its own release after an upgrade. Null: it is the installed one, or on another machine. */
export function findOldDaemon(status: ObservedStatus): Attention | null {
  const { name, pid, daemonRelease, service, readOnly } = status;
  if (daemonRelease === undefined || pid === null) return null;
  const restart =
    service === null ? restartWith(name, { readOnly }) : [command`systemctl restart ${service}`];
  return {
    status: `the daemon still runs mirrorctl ${daemonRelease}, but ${RELEASE} is installed`,
    action: [
      mayEndDaemon(status)
        ? step('to restart it: ', ...restart)
        : step('do not restart it yet, because it may have the only copy of some data'),
    ],
  };
}

/** Asks the rule of `deactivate`. An older daemon may not know that a deleted leg is needed, so any counts. */
const mayEndDaemon = (status: MirrorStatus): boolean =>
  admit('deactivate', status).answer === 'allow' && !status.legs.some(({ usesOld }) => usesOld);

/** The store does not know that an activation waits on this machine, or that the mirror should be active. */
export function verdictWithoutDaemon(status: ObservedStatus): Verdict {
  const { name, active, waiting, shouldBeActive, service, verdict, legs } = status;
  if (active) return verdict;
  // Only a rollback holds a mirror for a machine that does not have it. No repair of a leg ends that.
  if (waiting?.kind === 'machine' && waiting.advice.length > 0)
    return { ...verdict, step: 'complete the interrupted rollback' };
  if (verdict.problem !== null) return verdict;
  if (waiting !== null) {
    const headline = waiting.standby ? 'This machine stands by' : 'The activation waits';
    const next = firstStep(waiting.advice, legs) ?? '';
    return withNews(status, { problem: null, headline, step: next });
  }
  if (!shouldBeActive) return verdict;
  const start = service === null ? commandTo.activate(name) : command`systemctl start ${service}`;
  const next = firstStep(describeAdvice([step('', start)]), legs) ?? 'activate the mirror';
  return withNews(status, { problem: null, headline: 'The daemon is not running', step: next });
}
