/** The `mirrorctl recovery` commands, which control the recovery of an active mirror. */

import { command, step } from '../../core/advice.ts';
import { type ByteRanges, commonBytes } from '../../core/byte-ranges.ts';
import { EXIT, type ExitCode, MirrorError } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import type { ControlRequest } from '../../daemon/control/protocol/messages.ts';
import { withAnswer } from '../../engine/changes/last-copy.ts';
import { pollUntil } from '../../io/timers.ts';
import { resolveLeg } from '../../legs/leg-address.ts';
import { findUntriedLegs } from '../../mirror/changes/find-last-copies.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { parseThrottle } from '../../schema/throttle.ts';
import {
  formatByteRanges,
  formatFailing,
  formatStale,
  formatUnreadable,
  refuseAcceptance,
} from '../../status/bytes-problem.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { legWordFor } from '../args/find-leg.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import type { Flags, Input } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { formatThrottle } from '../output/format-status.ts';
import { printAnswer } from '../output/print-answer.ts';
import { describeOwners, unreadableBytes } from '../output/print-owners.ts';
import { confirmLoss, foreseeLoss } from '../prompts/confirm-loss.ts';

const POLL_MS = 100;
/** A disk needs seconds for each bad sector. */
const LOSS_MS_MAX = 60_000;

export const recoveryPause: Command = {
  args: [MIRROR],
  flags: {},
  changes: true,
  dashboard: {
    offers: ({ recovery }) => [recovery.active && !recovery.paused && { rank: 'needed' }],
  },
  examples: [{ words: 'mirrorctl recovery pause m0', does: 'pause the recovery of m0' }],
  notes: ['Copies in progress are finished. Clients can still read and write.'],
  run: (environment, input, flags) => control(environment, input, flags, { ask: 'pauseRecovery' }),
};

export const recoveryResume: Command = {
  args: [MIRROR],
  flags: {},
  changes: true,
  dashboard: { offers: ({ recovery }) => [recovery.paused && { rank: 'needed' }] },
  examples: [{ words: 'mirrorctl recovery resume m0', does: 'resume the recovery of m0' }],
  notes: ['Regions whose copy failed are retried immediately.'],
  run: (environment, input, flags) => control(environment, input, flags, { ask: 'resumeRecovery' }),
};

export const recoveryThrottle: Command = {
  args: [
    MIRROR,
    {
      name: 'LIMIT',
      help: 'percentage of the time (50%) or rate (20MiB/s); default: no fixed limit',
      min: 0,
      max: 1,
      completes: 'nothing',
    },
  ],
  usage: 'NAME [PERCENT|RATE]',
  flags: {},
  changes: true,
  dashboard: {
    label: 'Throttle recovery',
    usual: ['LIMIT'],
    offers: ({ recovery }) => [recovery.active && { rank: 'needed' }],
  },
  examples: [
    { words: 'mirrorctl recovery throttle m0 25%', does: 'copy during a quarter of the time' },
    { words: 'mirrorctl recovery throttle m0 20MiB/s', does: 'copy at most 20 MiB per second' },
    { words: 'mirrorctl recovery throttle m0 100%', does: 'copy at full speed' },
    { words: 'mirrorctl recovery throttle m0', does: 'remove the limit' },
  ],
  notes: [
    'Without a limit, recovery runs at full speed unless clients keep the mirror busy for most of the time. Then it takes turns with them, so that they keep about 60 % of their rate.',
    'The limit applies until it is changed or the mirror is deactivated. `set NAME throttle=LIMIT` stores one.',
  ],

  run(environment, input, flags) {
    const word = input.optional('LIMIT');
    const throttle = word === null ? null : parseThrottle(word);
    return control(environment, input, flags, { ask: 'throttleRecovery', throttle });
  },
};

export const recoverySkip: Command = {
  args: [MIRROR],
  flags: {
    from: { metavar: 'LEG', help: 'take the bytes from this leg, although it has missed writes' },
  },
  changes: true,
  losesData: true,
  dashboard: { offers: ({ unreadableRanges }) => [Boolean(unreadableRanges?.length) && {}] },
  examples: [
    { words: 'mirrorctl recovery skip m0 -n', does: 'name the bytes that no leg can read' },
    { words: 'mirrorctl recovery skip m0', does: 'finish recovery without them' },
    { words: 'mirrorctl recovery skip m0 --from b.img', does: 'take what b.img has there' },
  ],
  notes: [
    'Each leg is asked for these bytes once more. If none can read them, all legs get zeroes there, and reads of them fail until they are written.',
    'Only the bytes that are named are given up. Recovery may find more later.',
    'With --from, all legs get what that leg has there instead of zeroes, and reads succeed. That may be outdated, so check the affected files. A block that fails its checksum is not taken.',
  ],
  exitCodes: { [EXIT.findings]: 'with --from: some of the bytes are still unreadable' },

  async run(environment, input, flags) {
    const name = input.one('NAME');
    const mirror = mirrorFor(environment, flags, name);
    const status = await mirror.activeStatus();
    const [ranges, dryRun] = [status.unreadableRanges ?? [], flags.has('dry-run')];
    const { keys, lines: owners } = await describeOwners(mirror, [unreadableBytes(ranges)]);
    const request = { ask: 'acceptLoss', ranges } as const;
    const document = { mirror: name, request, dryRun, ...keys };
    if (ranges.length === 0) {
      printAnswer(environment, flags, document, [`${name}: no unreadable bytes are known`]);
      return EXIT.ok;
    }
    const from = flags.value('from');
    if (from !== null) return await takeFromLeg(environment, flags, mirror, from, ranges);
    refuseAcceptance(status, ranges, status.lostRanges);
    const offline = status.legs.filter(({ state }) => state === 'out' || state === 'missing');
    const unreadable = formatUnreadable(
      ranges,
      offline.map(({ path }) => printable(path)),
    );
    const failing = status.legs.filter(({ state }) => state === 'flush-failed');
    const unasked = formatFailing(failing.map(({ path }) => printable(path)));
    const { paths: untried, answer } = await findUntriedLegs(mirror, ranges);
    const stale = untried
      .filter((path) => [...offline, ...failing].every((leg) => leg.path !== path))
      .map((path) => printable(path));
    const loss = `${name}: ${unreadable}${unasked}${formatStale(stale)}; these bytes will be lost`;
    await presentLoss(environment, flags, { document, loss, owners });
    if (dryRun) return EXIT.ok;
    await mirror.ask(withAnswer(request, answer), 'done');
    const result = formatAcceptance(await awaitLoss(environment, mirror, ranges), ranges);
    printAnswer(environment, flags, document, [`${name}: ${result}`]);
    return EXIT.ok;
  },
};

interface PlannedLoss {
  /** The answer with `--json`. */
  readonly document: object;
  readonly loss: string;
  /** The lines that name the affected files. */
  readonly owners: readonly string[];
}

/** Prints the answer of a dry run. Otherwise asks, and throws unless the loss is confirmed. */
async function presentLoss(
  environment: Environment,
  flags: Flags,
  { document, loss, owners }: PlannedLoss,
): Promise<void> {
  if (flags.has('dry-run')) {
    foreseeLoss(environment, loss);
    printAnswer(environment, flags, document, [loss, ...owners]);
    return;
  }
  if (owners.length > 0 && !flags.has('json')) environment.print(`${owners.join('\n')}\n`);
  await confirmLoss(environment, flags, loss);
}

/** `word` names a leg that is behind. Throws NOT_PERMITTED if it cannot have any of the bytes. */
async function takeFromLeg(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
  word: string,
  unreadable: ByteRanges,
): Promise<ExitCode> {
  const definition = await mirror.definition();
  const { name } = definition;
  const named = await legWordFor(environment, mirror, word, {
    commandFor: (_, one) => command`mirrorctl recovery skip ${name} --from ${one}`,
  });
  const leg = resolveLeg(definition, named, environment.cwd);
  const path = printable(leg.path);
  const query = { ask: 'takeStaleBytes', leg, ranges: unreadable, dryRun: true } as const;
  const findUntaken = async (): Promise<ByteRanges> =>
    (await mirror.ask(query, 'staleBytes')).staleBytes;
  const ranges = await findUntaken();
  if (ranges.length === 0) {
    const message = `${path} cannot supply the unreadable bytes of ${name}`;
    const hint = [step('to see which leg may have them: ', command`mirrorctl status ${name}`)];
    throw new MirrorError('NOT_PERMITTED', message, { mirror: name }, hint);
  }
  const dryRun = flags.has('dry-run');
  const request = { ...query, ranges, dryRun };
  const { keys, lines: owners } = await describeOwners(mirror, [unreadableBytes(ranges)]);
  const document = { mirror: name, request, dryRun, ...keys };
  const loss = `${name}: all legs get ${formatByteRanges(ranges)} from ${path}; if it has missed a write to these bytes or never had them, reads return outdated data without an error${await describeRivals(mirror, request)}`;
  await presentLoss(environment, flags, { document, loss, owners });
  if (dryRun) return EXIT.ok;
  await mirror.ask(request, 'staleBytes');
  const { recovery } = await mirror.activeStatus();
  await pollUntil(findUntaken, {
    until: (untaken) => untaken.length === 0 || recovery.paused,
    everyMs: POLL_MS,
    pausesMsMax: LOSS_MS_MAX,
    sleep: environment.sleep,
  });
  const left = commonBytes((await mirror.activeStatus()).unreadableRanges ?? [], ranges);
  const next = recovery.paused ? `mirrorctl recovery resume ${name}` : `mirrorctl status ${name}`;
  const result =
    left.length === 0
      ? `took ${formatByteRanges(ranges)} from ${path}`
      : `${formatByteRanges(left)} cannot be read yet; next: ${next}`;
  printAnswer(environment, flags, document, [`${name}: ${result}`]);
  return left.length === 0 ? EXIT.ok : EXIT.findings;
}

/** Names the other legs that may have the bytes, because their versions are overwritten. */
async function describeRivals(
  mirror: Mirror,
  request: Extract<ControlRequest, { ask: 'takeStaleBytes' }>,
): Promise<string> {
  const { legs } = await mirror.definition();
  let rivals = '';
  for (const { path, offsetBytes } of legs) {
    if (path === request.leg.path && offsetBytes === request.leg.offsetBytes) continue;
    const query = { ...request, leg: { path, offsetBytes }, dryRun: true };
    const { staleBytes } = await mirror.ask(query, 'staleBytes');
    if (staleBytes.length > 0)
      rivals += `; ${printable(path)} may have the only right version, which is overwritten`;
  }
  return rivals;
}

/**
 * Waits until the daemon has read the ranges once more from each leg and recorded the loss. A crash
 * before that would forget that the user has agreed.
 */
async function awaitLoss(
  environment: Environment,
  mirror: Mirror,
  ranges: ByteRanges,
): Promise<MirrorStatus> {
  return await pollUntil(() => mirror.activeStatus(), {
    until: ({ unreadableRanges, recovery }) =>
      commonBytes(unreadableRanges ?? [], ranges).length === 0 || recovery.paused,
    everyMs: POLL_MS,
    pausesMsMax: LOSS_MS_MAX,
    sleep: environment.sleep,
  });
}

function formatAcceptance(status: MirrorStatus, ranges: ByteRanges): string {
  const { name, unreadableRanges, lostRanges, recovery } = status;
  const left = commonBytes(unreadableRanges ?? [], ranges);
  if (left.length > 0) {
    const next = recovery.paused ? `mirrorctl recovery resume ${name}` : `mirrorctl status ${name}`;
    return `${formatByteRanges(left)} will be given up when each leg has failed again; next: ${next}`;
  }
  const lost = commonBytes(lostRanges, ranges);
  if (lost.length === 0) return 'a leg could read the bytes after all; nothing is lost';
  return `gave up ${formatByteRanges(lost)}; reads of them fail until they are written`;
}

async function control(
  environment: Environment,
  input: Input,
  flags: Flags,
  request: RecoveryRequest,
): Promise<ExitCode> {
  const name = input.one('NAME');
  const mirror = mirrorFor(environment, flags, name);
  const dryRun = flags.has('dry-run');
  // A dry run asks for the status, so it fails if the mirror is not active.
  if (dryRun) await mirror.activeStatus();
  else await mirror.askAll(request);
  const line = formatRecoveryControl(name, request, dryRun);
  printAnswer(environment, flags, { mirror: name, request, dryRun }, [line]);
  return EXIT.ok;
}

type RecoveryRequest = Extract<ControlRequest, { readonly ask: `${string}Recovery` }>;

/** Says that recovery is paused, resumed or limited. */
function formatRecoveryControl(name: string, request: RecoveryRequest, dryRun: boolean): string {
  const subject = `recovery of ${name} ${dryRun ? 'would be' : 'is'}`;
  if (request.ask !== 'throttleRecovery')
    return `${subject} ${request.ask === 'pauseRecovery' ? 'paused' : 'resumed'}`;
  const { throttle } = request;
  return `${subject} ${throttle === null ? 'not limited' : `limited to ${formatThrottle(throttle)}`}`;
}
