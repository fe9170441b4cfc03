/**
 * `mirrorctl wait NAME --until STATE`: returns when an active mirror has reached a state. Meanwhile
 * it shows how much is left, and prints once what prevents the state and which command helps.
 */

import { EXIT, MirrorError } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { parseSeconds } from '../../core/sizes.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { WAIT_STATES, type WaitState } from '../../mirror/status/wait-until.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { findWeakness } from '../../status/redundancy.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { type Flags, invalidFlag, usageError } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { formatCheckStatus } from '../output/format-check.ts';
import { formatRecovery } from '../output/format-status.ts';
import { PROGRESS_FLAG, Progress, recoveryJob, showRecovery } from '../output/progress.ts';

export const command: Command = {
  args: [MIRROR],
  usage: `NAME --until ${WAIT_STATES.join('|')}`,
  flags: {
    until: {
      choices: WAIT_STATES,
      help: 'state to wait for: in-sync (all regions), idle (no recovery or check), healthy (the health is ok, although free space may still differ), or redundant (healthy, and it would survive the next failure)',
    },
    timeout: { metavar: 'SECS', help: 'fail after SECS seconds' },
    ...PROGRESS_FLAG,
  },
  changes: false,
  dashboard: { label: 'Wait for a state', usual: ['--until'] },
  examples: [
    { words: 'mirrorctl wait m0 --until in-sync', does: 'wait for the end of recovery' },
    {
      words: 'mirrorctl wait m0 --until healthy --timeout 60',
      does: 'wait at most a minute',
    },
  ],
  notes: [
    'With a log in etcd, redundant also needs a standby or shared use, and at least three members of etcd, all of which answer. That wait continues while no machine serves the mirror.',
  ],
  exitCodes: { [EXIT.ok]: 'the mirror has reached the state', [EXIT.tryAgain]: 'timeout' },

  async run(environment, input, flags) {
    const name = input.one('NAME');
    const progress = new Progress(environment, flags, recoveryJob(name));
    try {
      await waitUntil(environment, mirrorFor(environment, flags, name), flags, progress);
    } finally {
      progress.end();
    }
    if (flags.has('json'))
      environment.print(`${JSON.stringify({ mirror: name, reached: true })}\n`);
    return EXIT.ok;
  },
};

async function waitUntil(
  environment: Environment,
  mirror: Mirror,
  flags: Flags,
  progress: Progress,
): Promise<void> {
  const { name } = mirror;
  const until = conditionFrom(flags);
  const timeoutMs = timeoutFrom(flags);
  const begun = environment.now().getTime();
  // On a terminal, a bar shows the recovery that needs no command.
  let explained = environment.stderrIsTerminal ? '' : null;
  await mirror.wait(until, (status) => {
    const isOnlyWeak = until === 'redundant' && status.health === 'ok';
    const { reason, action } = isOnlyWeak ? explainWeakness(status) : findObstacle(status, until);
    if (action !== explained)
      progress.explain(`${name}: waiting until it is ${until}; ${printable(reason)}\n`);
    explained = action;
    if (status.recovery.active || !environment.stderrIsTerminal) showRecovery(progress, status);
    else showWaiting(progress, status);
    if (environment.now().getTime() - begun >= timeoutMs) {
      const message = `${name} is not ${until} after ${Math.round(timeoutMs) / 1000} s`;
      throw new MirrorError('WAIT_TIMED_OUT', message, { mirror: name }, reason);
    }
  });
}

/** What prevents the state, and the command that helps; empty if none is needed. */
function findObstacle(
  status: MirrorStatus,
  until: string,
): { readonly reason: string; readonly action: string } {
  const { name, activity, check, attention, mismatchedRegions } = status;
  // A mirror can be idle although a leg is offline, but not while recovery meets unreadable bytes.
  const isStalled = activity === 'recovering' && (status.unreadableRanges?.length ?? 0) > 0;
  if ((until !== 'idle' || isStalled) && attention.action !== '') {
    return { reason: `${attention.status}: ${attention.action}`, action: attention.action };
  }
  const isDisconnected = hasProblem(status, ['leg-disconnected'], { ifUnknown: false });
  if (status.inSyncRegions === null || isDisconnected) {
    return { reason: attention.status, action: '' };
  }
  if (activity === 'paused') {
    const action = `mirrorctl recovery resume ${name}`;
    return { reason: `recovery is paused: ${action}`, action };
  }
  const isChecking = activity === 'checking' && check !== null;
  return {
    reason: isChecking
      ? `check: ${formatCheckStatus(check, mismatchedRegions)}`
      : `recovery: ${formatRecovery(status)}`,
    action: '',
  };
}

/** Each new reason is printed, like a new action. */
function explainWeakness(status: MirrorStatus): ReturnType<typeof findObstacle> {
  const reason = findWeakness(status) ?? 'the members of etcd are being asked';
  return { reason, action: reason };
}

/** Shows how much is in sync while nothing is copied. */
function showWaiting(progress: Progress, status: MirrorStatus): void {
  const { inSyncRegions, regionSizeBytes, sizeBytes } = status;
  if (inSyncRegions === null) return;
  const doneBytes = Math.min(inSyncRegions * regionSizeBytes, sizeBytes);
  const unknown = { bytesPerSecond: null, etaSeconds: null };
  progress.show({ doing: 'waiting', doneBytes, totalBytes: sizeBytes, ...unknown });
}

function conditionFrom(flags: Flags): WaitState {
  const until = WAIT_STATES.find((state) => state === flags.value('until'));
  if (until !== undefined) return until;
  throw usageError('missing --until', `add --until ${WAIT_STATES.join('|')}`);
}

/** The time limit in milliseconds; Infinity without `--timeout`. */
function timeoutFrom(flags: Flags): number {
  const given = flags.value('timeout');
  if (given === null) return Infinity;
  const seconds = parseSeconds(given);
  if (!Number.isNaN(seconds)) return seconds * 1000;
  throw invalidFlag('timeout', given, 'use a number of seconds, or a unit: 30s, 5m, 2h');
}
