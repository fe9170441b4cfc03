/** `mirrorctl check NAME`: compares the legs region by region, and shows progress and result. */

import { formatStep, step } from '../../core/advice.ts';
import { EXIT, type ExitCode } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes, formatLegCount, formatRegions } from '../../core/sizes.ts';
import { isRepair } from '../../daemon/check/check-recorder.ts';
import { isRepairable } from '../../engine/checksums/judge-blocks.ts';
import { joinLosses } from '../../legs/examine-legs.ts';
import type { CheckProgress, MirrorCheck, StartCheck } from '../../mirror/check/check-legs.ts';
import { judgeCheck } from '../../mirror/check/judge-check.ts';
import { planPause, refuseRepairInUse } from '../../mirror/check/refuse-repair-in-use.ts';
import {
  type CheckDialogue,
  describeRepair,
  findLossOfRepair,
  planCheck,
  requestFor,
  startCheck,
} from '../../mirror/check/start-check.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { type CheckReport, outdatedIn, unrepairedIn } from '../../schema/check-report.ts';
import { shortNameOf } from '../../schema/leg-names.ts';
import { isOnline, type MirrorStatus } from '../../schema/status/mirror-status.ts';
import { actionsToGetSums } from '../../status/damage-problem.ts';
import { legWord } from '../../tui/actions/action.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { legWordFor } from '../args/find-leg.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { warnWithoutEffect } from '../args/flags-without-effect.ts';
import { type Flags, refuseTogether } from '../args/parse-arguments.ts';
import type { Command, Offer } from '../command.ts';
import type { Environment } from '../environment.ts';
import { formatCheck } from '../output/format-check.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';
import { checkedBytes, printWithOwners } from '../output/print-owners.ts';
import { ByteRate, PROGRESS_FLAG, Progress } from '../output/progress.ts';
import { confirmLoss, foreseeLoss } from '../prompts/confirm-loss.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {
    repair: {
      help: 'repair what differs, from the leg given with --from, or else as checksums say',
    },
    from: {
      metavar: 'LEG',
      help: 'with --repair: the correct leg, path or index; it becomes the primary',
    },
    list: { help: 'list the mismatches that are already known' },
    regions: {
      metavar: 'RANGE',
      help: 'check only this region or range: 17, 100-199',
    },
    throttle: {
      metavar: 'LIMIT',
      help: 'limit the speed: percentage of the time (50%) or rate (20MiB/s)',
    },
    pause: { help: 'pause the check' },
    resume: { help: 'resume a check that was paused or interrupted' },
    stop: { help: 'cancel the check, and keep its findings' },
    restart: { help: 'start from the first region instead of resuming a check' },
    'no-wait': { help: 'start the check and return immediately' },
    ...PROGRESS_FLAG,
  },
  changes: true,
  losesData: true,
  dashboard: {
    offers: (status, region) => [...repairOffers(status), ...checkOffers(status, region)],
  },
  examples: [
    { words: 'mirrorctl check m0', does: 'compare the legs of m0' },
    {
      words: 'mirrorctl check m0 --throttle 20MiB/s --no-wait',
      does: 'check m0 in the background at limited speed',
    },
    { words: 'mirrorctl check m0 --list --json', does: 'list mismatches with complete hashes' },
    {
      words: 'mirrorctl check m0 --repair --from b.img --regions 17',
      does: 'copy region 17 from b.img to the other legs',
    },
  ],
  notes: [
    'Clients can use the mirror during a check; only writes to the region that is being compared wait. Recovery and clients have priority. Regions that are out of sync are skipped.',
    'With checksums, a check of an active mirror heals damaged blocks, and computes the checksums that are missing. Without them, --repair alone only rewrites bad sectors.',
    'Otherwise a check cannot know which leg is correct, even if most legs agree, so it changes nothing unless you name that leg with --repair --from. That overrules checksums, so mirrorctl checks first, also with --yes, and warns you if good data would be overwritten. The leg becomes the primary, and recovery copies the regions that differ. Until then they are read only from the primary.',
    'A repair does not reach the caches of clients, so --from is refused while the attached device is mounted or in use. Restart other NBD clients before they write.',
    'The result names the partitions that hold mismatches, unreadable and lost bytes; on ext2 to ext4, XFS and btrfs also the files, if their tools are installed.',
    'Ctrl-C pauses a check, and --resume continues it. After a crash or a deactivation it continues at the next activation, and after a change of the legs or the size when the legs are in sync. With checksums, a crash makes it start again.',
    'The command itself checks and repairs an inactive mirror, which stays inactive and serves no clients.',
  ],
  exitCodes: {
    [EXIT.ok]: 'no differences',
    [EXIT.findings]:
      'the legs differ or have differed, a block is damaged, or a leg is missing, offline, out of sync or could not be read',
  },

  async run(environment, input, flags): Promise<ExitCode> {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    const check = await mirror.check();
    const { definition } = check;
    const action = actionFrom(flags);
    if (action !== null) return control(environment, mirror, check, flags, action);
    if (flags.has('list')) return list(environment, mirror, check, flags);
    const from = await sourceFrom(environment, mirror, flags);
    const choices = {
      repair: flags.has('repair'),
      from,
      regions: flags.value('regions'),
      throttle: flags.value('throttle'),
      restart: flags.has('restart'),
    };
    const request = requestFor(definition, choices, environment.cwd);
    if (flags.has('no-wait')) check.requireActive(`--no-wait: ${definition.name}`);
    const dialogue: CheckDialogue = {
      isConfirmed: flags.has('yes'),
      say: (notes, subject) => printNotes(environment, notes, subject),
      look: (find) => withCheckProgress(environment, flags, mirror.name, find),
      confirm: (loss) => confirmLoss(environment, flags, loss),
    };
    if (flags.has('dry-run')) {
      const loss = await planCheck(mirror, check, request, dialogue);
      return printPlan(environment, mirror, check, request, loss);
    }
    await startCheck(mirror, check, request, dialogue);
    return follow(environment, mirror, check, flags);
  },
};

function repairOffers({ mismatchedRegions, legs, checksums }: MirrorStatus): Offer[] {
  const isDamaged = legs.some(({ damagedRanges }) => damagedRanges.length > 0);
  if (!isDamaged && !mismatchedRegions) return [];
  const fromLegs = legs.filter(isOnline).map(
    (leg): Offer => ({
      label: `Repair from ${shortNameOf(leg, legs)}`,
      words: ['--repair', '--from', legWord(leg)],
      rank: 'needed',
    }),
  );
  const canJudge =
    checksums !== null && isRepairable(legs.map(({ damagedRanges }) => damagedRanges));
  const judged: Offer = { label: 'Repair damaged blocks', words: ['--repair'], rank: 'needed' };
  return canJudge ? [judged, ...fromLegs] : fromLegs;
}

function checkOffers({ check }: MirrorStatus, region: number | null): (Offer | false)[] {
  const stop: Offer = { label: 'Cancel the check', words: ['--stop'], rank: 'needed' };
  if (check?.state === 'running')
    return [{ label: 'Pause the check', words: ['--pause'], rank: 'needed' }, stop];
  if (check?.state === 'paused')
    return [{ label: 'Resume the check', words: ['--resume'], rank: 'needed' }, stop];
  return [
    { label: 'Check the legs', words: [], rank: 'often' },
    region !== null && {
      label: `Check region ${region}`,
      words: ['--regions', String(region)],
      rank: 'selected',
    },
  ];
}

async function printPlan(
  environment: Environment,
  mirror: Mirror,
  check: MirrorCheck,
  request: StartCheck,
  otherLoss: string | null,
): Promise<ExitCode> {
  // Throws if the legs need a daemon, and no machine has one.
  if (check.isActive) await check.currentReport();
  environment.print(`${formatCheckPlan(check, request)}\n`);
  const { loss } = await findLossOfRepair(mirror, check.definition, request, null);
  if (loss !== null) environment.print(`${mirror.name}: ${printable(loss)}\n`);
  const repairLoss = joinLosses(await describeRepair(check, request), loss);
  if (isRepair(request)) foreseeLoss(environment, joinLosses(repairLoss, otherLoss));
  return EXIT.ok;
}

/**
 * Runs `find`, which checks the legs before a question, and shows its progress. `--yes` only answers
 * that question. A check records what it finds, so with `--dry-run` `find` gets null and checks nothing.
 */
export async function withCheckProgress<Found>(
  environment: Environment,
  flags: Flags,
  name: string,
  find: (onLook: CheckProgress | null) => Promise<Found>,
): Promise<Found> {
  if (flags.has('dry-run')) return await find(null);
  const progress = new Progress(environment, flags, checkJob(name));
  return await find(checkProgressIn(progress, environment)).finally(() => progress.end());
}

async function list(
  environment: Environment,
  mirror: Mirror,
  check: MirrorCheck,
  flags: Flags,
): Promise<ExitCode> {
  // A script would take the list for the result of a repair.
  refuseTogether(flags, 'list', 'repair', 'from');
  warnWithoutEffect(environment, 'check --list', flags, check.definition);
  const report = await check.lastReport();
  await print(environment, mirror, check, report, flags);
  const isDamaged = unrepairedIn(report).length + outdatedIn(report).length > 0;
  return report.differing.length > 0 || isDamaged ? EXIT.findings : EXIT.ok;
}

const ACTIONS = { pause: 'pauseCheck', resume: 'resumeCheck', stop: 'stopCheck' } as const;
const RESULTS = { pauseCheck: 'paused', resumeCheck: 'resumed', stopCheck: 'canceled' } as const;
type Action = keyof typeof ACTIONS;

function actionFrom(flags: Flags): Action | null {
  const [action, ...others] = (Object.keys(ACTIONS) as Action[]).filter((one) => flags.has(one));
  if (action === undefined) return null;
  const options = ['repair', 'from', 'list', 'regions', 'throttle', 'restart'];
  refuseTogether(flags, action, ...others, ...options);
  return action;
}

async function control(
  environment: Environment,
  mirror: Mirror,
  check: MirrorCheck,
  flags: Flags,
  action: Action,
): Promise<ExitCode> {
  const { name } = check.definition;
  const ask = ACTIONS[action];
  const dryRun = flags.has('dry-run');
  const resumed = action === 'resume' ? await check.currentReport() : null;
  if (resumed?.state === 'paused' && resumed.repairFrom !== null) await refuseRepairInUse(mirror);
  if (dryRun) await check.requireUnfinished();
  else await check.control({ ask });
  const report = await check.currentReport();
  if (action === 'resume' && !dryRun) return follow(environment, mirror, check, flags);
  const line = formatCheckControl(name, ask, report, dryRun);
  printAnswer(environment, flags, { name, dryRun, ...report }, [line]);
  return EXIT.ok;
}

function formatCheckControl(
  name: string,
  ask: keyof typeof RESULTS,
  report: CheckReport | null,
  dryRun: boolean,
): string {
  const where = report === null ? '' : ` at region ${report.next} of ${report.end}`;
  return `check of ${name} ${dryRun ? 'would be' : 'is'} ${RESULTS[ask]}${where}`;
}

async function sourceFrom(
  environment: Environment,
  mirror: Mirror,
  flags: Flags,
): Promise<string | null> {
  const [from, regions] = [flags.value('from'), flags.value('regions')];
  if (from === null) return null;
  const options = regions === null ? ['--repair'] : ['--repair', '--regions', regions];
  return await legWordFor(environment, mirror, from, {
    commandFor: (name, leg) => ['mirrorctl', 'check', name, ...options, '--from', leg],
  });
}

function formatCheckPlan(
  { definition, isActive, hasChecksums: heals }: MirrorCheck,
  request: StartCheck,
): string {
  const { first, end, repairFrom } = request;
  const amount = `${formatRegions(end - first)} (${formatBytes((end - first) * definition.regionSizeBytes)})`;
  const how = isActive ? '' : ', while the mirror is inactive';
  const source =
    repairFrom === null ? 'the legs that are right' : definition.legs[repairFrom]?.path;
  const unasked = heals && isActive ? 'damaged blocks would be healed' : 'nothing would be changed';
  const then = isRepair(request) ? `differences would be repaired from ${source}` : unasked;
  return `${definition.name}: ${amount} of ${formatLegCount(definition.legs.length)} would be compared${how}; ${then}`;
}

/** Shows the check until its end, unless `--no-wait` is given. */
async function follow(
  environment: Environment,
  mirror: Mirror,
  check: MirrorCheck,
  flags: Flags,
): Promise<ExitCode> {
  const { name } = check.definition;
  if (flags.has('no-wait')) {
    const text = flags.has('json')
      ? JSON.stringify({ name, ...(await check.currentReport()) })
      : `check of ${name} is running; to see its progress: mirrorctl status ${name}`;
    environment.print(`${text}\n`);
    return EXIT.ok;
  }
  const progress = new Progress(environment, flags, checkJob(name));
  const show = checkProgressIn(progress, environment);
  const finished = await check.finish(show).finally(() => progress.end());
  await print(environment, mirror, check, finished.report, flags);
  const { passed, warnings } = await judgeCheck(mirror, finished);
  printNotes(environment, warnings, name);
  return passed ? EXIT.ok : EXIT.findings;
}

function checkProgressIn(progress: Progress, environment: Environment): CheckProgress {
  let rate: ByteRate | null = null;
  let shown = 0;
  return (report, speed) => {
    const { doneBytes, totalBytes } = bytesOf(report);
    if (speed !== null) return progress.show({ doneBytes, totalBytes, ...speed });
    const now = environment.now().getTime();
    rate ??= new ByteRate(totalBytes, doneBytes, now);
    progress.show(rate.advance(Math.max(0, doneBytes - (shown || doneBytes)), now));
    shown = doneBytes;
  };
}

function bytesOf({ first, next, end, regionSizeBytes }: CheckReport) {
  const bytes = (regions: number) => regions * regionSizeBytes;
  return { doneBytes: bytes(next - first), totalBytes: bytes(end - first) };
}

function checkJob(subject: string) {
  return { name: 'check', subject, doing: 'comparing legs' };
}

async function print(
  environment: Environment,
  mirror: Mirror,
  check: MirrorCheck,
  report: CheckReport,
  flags: Flags,
): Promise<void> {
  const { name } = mirror;
  const ifReadOnly = await check.adviceIfReadOnly();
  const lines = formatCheck(name, report, { hasSums: check.hasChecksums, ifReadOnly });
  if (report.repairs && report.differing.length > 0 && !check.hasChecksums)
    lines.push(...actionsToGetSums(check.definition).map(formatStep));
  const pause = report.differing.length > 0 && ifReadOnly === null ? planPause(mirror) : null;
  if (pause !== null) {
    lines.push(formatStep(step('before a repair with --from: ', ...pause.before)));
    lines.push(formatStep(step('afterwards: ', ...pause.after)));
  }
  const answer = { document: { name, ...report }, lines };
  const groups = await checkedBytes(mirror, report);
  const interruption = environment.interruption();
  const avoid = unrepairedIn(report).flatMap(({ legs }) => legs);
  await printWithOwners(environment, flags, mirror, answer, groups, { interruption, avoid });
}
