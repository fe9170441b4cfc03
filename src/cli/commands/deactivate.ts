/** `mirrorctl deactivate NAME`: stops the daemon of a mirror, and reports whether the log is clean. */

import { EXIT, type ExitCode, MirrorError } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { OLDEST_PEER_RELEASE } from '../../core/release.ts';
import { formatRegions } from '../../core/sizes.ts';
import type { AnswerWith } from '../../daemon/control/client.ts';
import type { DeactivationReport } from '../../daemon/worker/worker-messages.ts';
import { formatHold } from '../../engine/activation/activation-plan.ts';
import { ANSWER_MS_MAX, askWaiting, isTooOld } from '../../mirror/daemon-connection.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { namesBytes } from '../../schema/damage-record.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { findValidDefinition } from '../../state-dir/definition-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import { formatByteRanges } from '../../status/bytes-problem.ts';
import { actionForDamage } from '../../status/damage-problem.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { printAnswer } from '../output/print-answer.ts';
import { confirmLoss, foreseeLoss } from '../prompts/confirm-loss.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {},
  changes: true,
  losesData: true,
  dashboard: {
    label: 'Deactivate the mirror',
    offers: ({ name, pid }) => [pid !== null && { label: `Deactivate ${name}`, rank: 'sometimes' }],
  },
  examples: [
    { words: 'mirrorctl deactivate m0', does: 'deactivate m0' },
    { words: 'mirrorctl deactivate m0 --yes', does: 'deactivate m0 and disconnect its clients' },
  ],
  notes: [
    'While NBD clients are connected, the command names them and asks; without a terminal it fails unless --yes is given. SIGTERM deactivates the mirror without asking.',
    'Completes requests in flight, flushes the legs and records regions as clean in the log. The next activation copies the regions that are still out of sync.',
    'Also ends an activation on this machine that still waits, such as `activate --standby`.',
  ],
  exitCodes: {
    [EXIT.ok]: 'deactivated, and the log is clean',
    [EXIT.findings]: 'deactivated, but the log records regions as dirty that are in sync',
    [EXIT.engineUnavailable]: 'the mirror is not active',
  },

  async run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    if (flags.has('dry-run')) {
      return await printPlan(environment, flags, mirror).catch((error: unknown) => {
        if (!isTooOld(error)) throw error;
        return printPlanForOldDaemon(environment, flags, mirror);
      });
    }
    return printDeactivated(
      environment,
      flags,
      mirror,
      await deactivate(environment, mirror, flags),
    );
  },
};

export function printDeactivated(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
  report: DeactivationReport | null,
): ExitCode {
  const { name } = mirror;
  if (report === null) {
    const unknown = { outOfSyncRegions: null, logClean: null, badLegs: [] };
    const document = { mirror: name, ...unknown, dryRun: false, wasWaiting: true };
    printAnswer(environment, flags, document, [formatWaitEnded(name)]);
    return EXIT.ok;
  }
  const { outOfSync, logClean, badLegs } = report;
  const document = { mirror: name, outOfSyncRegions: outOfSync, logClean, badLegs, dryRun: false };
  printAnswer(environment, flags, document, [`${name} is ${formatDeactivated(mirror, report)}`]);
  return logClean ? EXIT.ok : EXIT.findings;
}

export function formatWaitEnded(name: string): string {
  return `${name} no longer waits to be activated on this machine`;
}

/** Asks before it disconnects clients or loses data. */
export async function deactivate(environment: Environment, mirror: Mirror, flags: Flags) {
  try {
    return await mirror.deactivate(flags.has('yes'));
  } catch (error) {
    const needsAnswer = error instanceof MirrorError && error.code === 'CONFIRMATION_NEEDED';
    if (!needsAnswer || !environment.canAsk) throw error;
    const now = await foresee(mirror).catch((failure: unknown) => {
      if (!isTooOld(failure)) throw failure;
      return null;
    });
    await confirmLoss(environment, flags, now?.loss ?? error.message);
    return await mirror.deactivate(true, now?.losses);
  }
}

const foresee = (mirror: Mirror): Promise<AnswerWith<'loss'>> =>
  mirror.ask({ ask: 'foreseeDeactivation' }, 'loss', ANSWER_MS_MAX, 'here');

async function printPlan(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
): Promise<ExitCode> {
  const { name } = mirror;
  const waiting = await askWaiting(mirror);
  if (waiting !== null) {
    const { pid, standby } = waiting;
    const unknown = { outOfSyncRegions: null, clients: [] };
    const document = { mirror: name, pid, ...unknown, dryRun: true, wasWaiting: true };
    const text = `would end the ${standby ? 'standby' : 'activation'} of ${name} (process ${pid})`;
    printAnswer(environment, flags, document, [text]);
    return EXIT.ok;
  }
  const { status } = await mirror.ask({ ask: 'status' }, 'status', ANSWER_MS_MAX, 'here');
  const { pid, clients } = status;
  const { loss } = await foresee(mirror);
  foreseeLoss(environment, loss && printable(loss));
  const outOfSyncRegions = countOutOfSync(status);
  const document = { mirror: name, pid, outOfSyncRegions, clients, dryRun: true };
  printAnswer(environment, flags, document, [
    `would deactivate ${name} (process ${pid}); ${formatOutOfSync(outOfSyncRegions)}`,
    ...(loss === null ? [] : [printable(loss)]),
  ]);
  return EXIT.ok;
}

/** It must succeed: packaging/systemd/detach-at-shutdown takes a failure to mean that no daemon serves. */
function printPlanForOldDaemon(
  environment: Environment,
  flags: Flags,
  { paths, name }: Mirror,
): ExitCode {
  const pid = findDaemon(paths, name)?.pid ?? null;
  const loss = `the daemon of ${name} is older than ${OLDEST_PEER_RELEASE}, so it is not known whether clients would be disconnected`;
  foreseeLoss(environment, loss);
  const document = { mirror: name, pid, outOfSyncRegions: null, clients: null, dryRun: true };
  const plan = `would deactivate ${name} (process ${pid ?? 'unknown'})`;
  printAnswer(environment, flags, document, [plan, loss]);
  return EXIT.ok;
}

function countOutOfSync({ inSyncRegions, regionCount }: MirrorStatus): number | null {
  return inSyncRegions === null ? null : regionCount - inSyncRegions;
}

function formatOutOfSync(regions: number | null): string {
  if (regions === null) return 'the number of regions out of sync is unknown';
  return `${formatRegions(regions)} out of sync`;
}

/** `deactivated; all regions are in sync and clean` */
export function formatDeactivated(
  mirror: Pick<Mirror, 'paths' | 'name'>,
  { outOfSync, logClean, badLegs, showedOneLeg, legsDiffer }: DeactivationReport,
): string {
  const damage = describeDamage(mirror);
  const notes = [...badLegs, ...damage.notes].map((note) => `; ${printable(note)}`).join('');
  if (showedOneLeg) return `deactivated; no leg was changed${notes}`;
  if (!logClean) {
    return `deactivated, but its log is not clean; the next activation copies more than necessary${notes}`;
  }
  if (outOfSync > 0) {
    if (damage.hasHeldLeg) return `deactivated; ${formatOutOfSync(outOfSync)}${notes}`;
    const isKept = findValidDefinition(mirror.paths, mirror.name)?.log.type !== 'core';
    const copied = isKept ? formatRegions(outOfSync) : 'all regions';
    return `deactivated; the next activation copies ${copied}${notes}`;
  }
  if (legsDiffer && notes === '')
    return `deactivated; the legs differ; ${actionForDamage(mirror.name, false)}`;
  return `deactivated${notes || '; all regions are in sync and clean'}`;
}

/** Reads only the state file: a status would open the legs again, and they may hang. */
function describeDamage({ paths, name }: Pick<Mirror, 'paths' | 'name'>): {
  notes: string[];
  hasHeldLeg: boolean;
} {
  const definition = findValidDefinition(paths, name);
  const state = definition && readStateFile(paths, definition);
  if (!state?.ok || state.value === null) return { notes: [], hasHeldLeg: false };
  const { legs, lost = [] } = state.value;
  const damaged = legs.flatMap(({ path, damage }) => (damage && namesBytes(damage) ? path : []));
  const held = legs.flatMap(({ path, damage }) => (damage?.disputed ? path : []));
  const notes = [
    ...held.map(formatHold),
    ...(damaged.length > 0 ? [`damage on ${damaged.join(' and ')} is not repaired`] : []),
    ...(lost.length > 0 ? [`the data of ${formatByteRanges(lost)} is lost`] : []),
  ];
  if (notes.length > 0) notes.push(actionForDamage(name, false));
  return { notes, hasHeldLeg: held.length > 0 };
}
