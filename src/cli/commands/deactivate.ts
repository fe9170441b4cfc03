/**
 * `mirrorctl deactivate NAME`: stops the daemon of a mirror, and reports whether the log is clean.
 *
 *   request ─▶ the daemon flushes legs, cleans the log, answers ─▶ it releases its locks ─▶ exit code 0
 */

import { formatClients } from '../../control/format-clients.ts';
import type { DeactivationReport } from '../../daemon/activate/active-mirror.ts';
import { EXIT, MirrorError } from '../../errors.ts';
import { printable } from '../../printable.ts';
import { formatRegions } from '../../sizes.ts';
import { findDaemon } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { confirmLoss } from '../environment.ts';
import { isEngineMissing } from '../status/daemon-connection.ts';
import { ANSWER_MS_MAX, ask } from '../status/observe-mirror.ts';

/** The last flush may wait for the timeout of a device that hangs. */
const DEACTIVATE_MS_MAX = 10 * 60 * 1000;
/** After its answer the daemon only closes files. */
const RELEASE_MS_MAX = 10_000;
const CHECK_EVERY_MS = 20;

export const command: Command = {
  args: [MIRROR],
  flags: {},
  changes: true,
  losesData: true,
  examples: [
    { words: 'mirrorctl deactivate m0', does: 'deactivate m0' },
    { words: 'mirrorctl deactivate m0 --yes', does: 'deactivate m0 and disconnect its clients' },
  ],
  notes: [
    'While NBD clients are connected, the command names them and asks; without a terminal it fails unless --yes is given. SIGTERM deactivates the mirror without asking.',
    'Completes requests in flight, flushes the legs and records regions as clean in the log. The next activation copies the regions that are still out of sync.',
  ],
  exitCodes: {
    [EXIT.ok]: 'deactivated, and the log is clean',
    [EXIT.findings]: 'deactivated, but the log records regions as dirty that are in sync',
    [EXIT.engineUnavailable]: 'the mirror is not active',
  },

  async run(environment, input, flags) {
    const paths = statePathsFor(environment, flags);
    const name = input.one('NAME');
    if (flags.has('dry-run')) return plan(environment, paths, name, flags.has('json'));
    const answer = await deactivate(environment, paths, name, flags);
    await waitForRelease(environment, paths, name);
    const { outOfSyncRegions: outOfSync, logClean, badLegs } = answer;
    if (flags.has('json')) {
      environment.print(
        `${JSON.stringify({ mirror: name, outOfSyncRegions: outOfSync, logClean, badLegs, dryRun: false })}\n`,
      );
    } else {
      environment.print(`${name} is ${formatDeactivated({ outOfSync, logClean, badLegs })}\n`);
    }
    return logClean ? EXIT.ok : EXIT.findings;
  },
};

/** Asks before it disconnects clients or loses data. */
async function deactivate(environment: Environment, paths: StatePaths, name: string, flags: Flags) {
  const request = (confirmed: boolean) =>
    ask(paths, name, { ask: 'deactivate', confirmed }, 'deactivated', DEACTIVATE_MS_MAX, 'here');
  try {
    return await request(flags.has('yes'));
  } catch (error) {
    if (isEngineMissing(error)) refuseMissing(paths, name);
    const needsAnswer = error instanceof MirrorError && error.code === 'CONFIRMATION_NEEDED';
    if (!needsAnswer || !environment.canAsk) throw error;
    await confirmLoss(environment, flags, error.message);
    return await request(true);
  }
}

/** Throws MIRROR_BUSY if there is a daemon, which has no control socket at its start and end. */
function refuseMissing(paths: StatePaths, name: string): never {
  const daemon = findDaemon(paths, name);
  if (daemon === null) {
    throw new MirrorError('ENGINE_UNREACHABLE', `${name} is not active`, { mirror: name });
  }
  const message = `${name} is being activated or deactivated by process ${daemon.pid ?? 'unknown'}`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
}

async function plan(environment: Environment, paths: StatePaths, name: string, asJson: boolean) {
  const { status } = await ask(paths, name, { ask: 'status' }, 'status', ANSWER_MS_MAX, 'here');
  const { pid, inSyncRegions, regionCount, clients } = status;
  const outOfSyncRegions = inSyncRegions === null ? null : regionCount - inSyncRegions;
  if (asJson) {
    const document = { mirror: name, pid, outOfSyncRegions, clients, dryRun: true };
    environment.print(`${JSON.stringify(document)}\n`);
  } else {
    const disconnected =
      clients === null || clients.length === 0
        ? ''
        : `; this would disconnect ${formatClients(clients)}`;
    const outOfSync = formatOutOfSync(outOfSyncRegions);
    environment.print(
      `would deactivate ${name} (process ${pid}); ${outOfSync}${printable(disconnected)}\n`,
    );
  }
  return EXIT.ok;
}

/** Waits until the daemon has released its lock, so that the next activation does not fail. */
async function waitForRelease(
  environment: Environment,
  paths: StatePaths,
  name: string,
): Promise<void> {
  for (let waited = 0; waited < RELEASE_MS_MAX; waited += CHECK_EVERY_MS) {
    if (findDaemon(paths, name) === null) return;
    await environment.sleep(CHECK_EVERY_MS);
  }
  const holder = findDaemon(paths, name);
  if (holder === null) return;
  const message = `${name} is deactivated, but its daemon still runs as process ${holder.pid}`;
  const hint = `examine process ${holder.pid}`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}

function formatOutOfSync(regions: number | null): string {
  if (regions === null) return 'the number of regions out of sync is unknown';
  return `${formatRegions(regions)} out of sync`;
}

/** `deactivated; all regions are in sync and clean` */
export function formatDeactivated({
  outOfSync,
  logClean,
  badLegs,
}: Pick<DeactivationReport, 'outOfSync' | 'logClean' | 'badLegs'>): string {
  const legs = badLegs.map((leg) => `; ${printable(leg)}`).join('');
  if (!logClean) {
    return `deactivated, but its log is not clean; the next activation copies more than necessary${legs}`;
  }
  if (outOfSync > 0) {
    return `deactivated; the next activation copies ${formatRegions(outOfSync)}${legs}`;
  }
  return badLegs.length > 0
    ? `deactivated${legs}`
    : 'deactivated; all regions are in sync and clean';
}
