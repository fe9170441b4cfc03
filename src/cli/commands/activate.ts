/**
 * `mirrorctl activate NAME`: runs the daemon of a mirror until a signal or `deactivate`.
 *
 *   plan on stderr ─▶ activation ─▶ "serving URI" on stdout ─▶ … ─▶ SIGTERM, SIGINT or deactivate ─▶ 0
 *
 * The loop is daemon/run-daemon.ts. With `--detach` the same command runs in a child process; see
 * daemon/process/.
 */

import { attempt, EXIT, type ExitCode, expected, MirrorError } from '../../core/errors.ts';
import { formatPeriod } from '../../core/sizes.ts';
import { RESERVATION_SECONDS } from '../../core/time-limits.ts';
import { legIndex } from '../../core/units.ts';
import {
  type ActivationRequest,
  forWriteBack,
  requestFromSettings,
} from '../../daemon/activation-request.ts';
import { HOOK_LIMITS } from '../../daemon/events/event-hooks.ts';
import { findCertificates, refuseClosed } from '../../daemon/listen-addresses.ts';
import { LiveSettings } from '../../daemon/live-settings.ts';
import { type DaemonParent, findParent } from '../../daemon/process/background-process.ts';
import type { DaemonHost } from '../../daemon/run-daemon.ts';
import { findLegIndex } from '../../engine/changes/change-rules.ts';
import { parseInjectedFault } from '../../io/injected-faults.ts';
import { findGroup } from '../../io/sockets/socket-access.ts';
import type { IoOptions } from '../../legs/data-path.ts';
import { findLeg, resolveLeg } from '../../legs/leg-address.ts';
import { readConsent } from '../../mirror/activation/activate-mirror.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import type { LegPlace } from '../../schema/definition.ts';
import { HOOK_EVENTS } from '../../schema/event.ts';
import { type Loss, refuseFurtherLoss } from '../../schema/loss.ts';
import { HOOK, type Hook } from '../../schema/settings/setting-table.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { logIntentOf, MIRROR } from '../args/common-arguments.ts';
import { valueKindOf } from '../args/declared-arguments.ts';
import { legWordFor } from '../args/find-leg.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { warnWithoutEffect } from '../args/flags-without-effect.ts';
import { type Flags, refuseTogether } from '../args/parse-arguments.ts';
import { parseHook, readSettingFlags, settingFlags, settingKeysOf } from '../args/setting-flags.ts';
import type { Command, CommandEntry } from '../command.ts';
import { Foreground, TUI_FLAGS, wantsDashboard } from '../dashboard/foreground.ts';
import type { Environment } from '../environment.ts';
import {
  announceDashboard,
  announceForeground,
  announceServing,
  announceStandby,
  extendStart,
  printExports,
  WITH_DETACH,
} from '../output/announce-serving.ts';
import { printNotes } from '../output/print-answer.ts';
import { PROGRESS_FLAG } from '../output/progress.ts';
import { reportError } from '../output/report-error.ts';
import { confirmLoss, foreseeLoss } from '../prompts/confirm-loss.ts';
import { findLossOfSource, prepareWithSource } from '../prompts/confirm-source.ts';
import { formatDeactivated, formatWaitEnded } from './deactivate.ts';

const SETTING_FLAGS = settingFlags(settingKeysOf('activate'), true);

/** At most one of them may be given. */
const JOIN_FLAGS: Command['flags'] = {
  'take-over': {
    help: 'with a log in etcd: cut off the machine that uses the mirror, even if it is alive',
  },
  standby: {
    help: 'with a log in etcd: wait while another machine uses the mirror, and activate it when that one ends or dies; --detach returns only then',
  },
  shared: {
    help: 'with a log in etcd: use the mirror together with other machines, for a cluster file system or live migration',
  },
};

export const command: Command = {
  args: [MIRROR],
  flags: {
    ...SETTING_FLAGS,
    detach: { help: 'run in the background' },
    'read-only': { help: 'serve reads only, and write to no leg or log' },
    'read-write': {
      help: 'allow writes from now on, for a mirror that was defined or imported read-only',
    },
    ...JOIN_FLAGS,
    source: {
      metavar: 'LEG',
      help: 'copy from this leg (path or index), whatever the state file says; with a log in etcd, copy all regions',
    },
    'accept-log': {
      help: 'use the log even if its number of regions is wrong, or if legs were written while the mirror was inactive: after a resize or a use by the kernel',
    },
    'init-log': {
      help: 'overwrite the log with a new one, and copy all regions; a log whose disk is gone moves to STATE_DIR/NAME.log',
    },
    'write-back': {
      help: 'used by `detach` to save cached writes: start even if legs are missing, serve only the default socket for at most five minutes, and make no backups; the next start still waits for those legs',
    },
    on: {
      metavar: 'EVENT=COMMAND',
      multiple: true,
      help: HOOK.help,
    },
    inject: {
      metavar: 'FAULT',
      multiple: true,
      help: 'inject a fault, for testing: LEG:OP:KIND[@FROM+LENGTH][xCOUNT]',
    },
    ...TUI_FLAGS,
    ...PROGRESS_FLAG,
  },
  changes: true,
  losesData: true,
  dashboard: {
    label: 'Activate the mirror',
    always: ['--detach'],
    never: ['--tui', '--no-tui', '--write-back'],
    offers: ({ name, pid }) => [pid === null && { label: `Activate ${name}`, rank: 'needed' }],
  },
  examples: [
    { words: 'mirrorctl activate m0 --detach', does: 'activate m0 in the background' },
    { words: 'mirrorctl activate m0', does: 'activate m0 until Ctrl-C' },
    {
      words: 'mirrorctl activate m0 --standby',
      does: 'activate m0 when the machine that uses it dies; its log must be in etcd',
    },
    { words: 'mirrorctl activate m0 --shared', does: 'use m0 together with other machines' },
    { words: 'mirrorctl activate m0 --tui', does: 'activate m0 and open the dashboard' },
    {
      words: 'mirrorctl activate m0 --listen tcp:127.0.0.1:10809 --tls-psk /etc/m0.psk',
      does: 'serve m0 on a local TCP port, to clients that have a key',
    },
    {
      words: 'mirrorctl activate home --read-write',
      does: 'allow writes to an imported mirror',
    },
    {
      words: `mirrorctl activate m0 --on health-changed='wall "$MIRRORCTL_TEXT"'`,
      does: 'notify all users when the health changes',
    },
    {
      words: 'mirrorctl activate m0 --inject 1:write:eio@1M+64kx3',
      does: 'let three writes to leg 1 fail, for testing',
    },
  ],
  notes: [
    'The activation uses the settings of the mirror (see `set`). A flag overrides its setting for this activation only.',
    'Before the first write, the command prints how many regions recovery will copy, from which leg and why.',
    'With --degraded yes and without the primary, regions that only the primary has in sync cannot be read, and writes fail unless another leg has missed no write.',
    'After a timeout, a leg gets no further requests until the old one has completed; the other legs stay in use.',
    'In a FAULT, LEG is a leg or log; OP is read, write, flush, zero or any; KIND is eio, enospc, hang or delay=MS. The first fault that matches a request applies. `status` lists injected faults.',
    `EVENT is any, or one of ${HOOK_EVENTS.join(', ')}. COMMAND can use the variables MIRRORCTL_EVENT, MIRRORCTL_MIRROR, MIRRORCTL_TIME, MIRRORCTL_TEXT and the fields of the event, such as MIRRORCTL_LEG, MIRRORCTL_PATH and MIRRORCTL_REGION. Commands run one at a time, for at most ${formatPeriod(HOOK_LIMITS.runMsMax / 1000)} each, and never delay the mirror. At most ${HOOK_LIMITS.waitingMax} wait; further ones are dropped, except for health-changed, whose own commands wait for no others. A command that fails or is dropped causes the event hook-failed.`,
    `SIGTERM and SIGINT deactivate the mirror as \`deactivate\` does. They also end an activation that still waits. If programs use a mirror in etcd, its standbys then wait ${RESERVATION_SECONDS} seconds for a restart.`,
  ],

  async run(environment, input, flags, table) {
    refuseConflicts(flags);
    if (!flags.has('detach') && !flags.has('dry-run')) environment.protectProcess?.();
    const dashboardTable = wantsDashboard(environment, flags) ? table : null;
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    const parent = findParent(mirror.paths, mirror.name, 'activate');
    let request: ActivationRequest | null = null;
    let hasServed = false;
    const onServing = (): void => {
      hasServed = true;
    };
    try {
      request = await requestFrom(environment, mirror, flags, parent);
      const definition = readDefinition(mirror.paths, mirror.name);
      warnWithoutEffect(environment, 'activate', flags, definition);
      if (request.listen.every((address) => 'unix' in address)) {
        warnWithoutEffect(environment, 'activate without TCP', flags, definition);
      }
      if (request.dryRun) return await dryRun(environment, mirror, request, flags);
      if (flags.has('detach')) return await detach(environment, mirror, request, flags);
      const { runDaemon } = await import('../../daemon/run-daemon.ts');
      const host = createHost(environment, mirror, flags, dashboardTable, onServing);
      return await runDaemon(host, request, parent);
    } catch (error) {
      parent?.reportFailure(error);
      if (parent === null && !hasServed)
        await reportFailure(environment, mirror, flags, request, error);
      if (!isUnknownToService(environment, error)) throw error;
      reportError(error, flags.has('json'), environment);
      return EXIT.badConfig;
    }
  },
};

/** The service tries again after exit code 66, because a leg may still appear. A mirror will not. */
function isUnknownToService({ env: { NOTIFY_SOCKET } }: Environment, error: unknown): boolean {
  const isUnknown = error instanceof MirrorError && error.code === 'MIRROR_UNKNOWN';
  return isUnknown && NOTIFY_SOCKET !== undefined;
}

function refuseConflicts(flags: Flags): void {
  refuseTogether(flags, 'accept-log', 'init-log');
  refuseTogether(flags, 'read-only', 'read-write');
  refuseTogether(flags, 'write-back', 'degraded');
  refuseTogether(flags, 'write-back', 'listen');
  refuseTogether(flags, 'take-over', 'standby', 'shared', 'join');
  refuseTogether(flags, 'standby', 'shared', 'join');
  refuseTogether(flags, 'shared', 'join');
}

/**
 * Sends the alert for a failed activation, unless a person sees the error or no file may be
 * written.
 */
async function reportFailure(
  environment: Environment,
  mirror: Mirror,
  flags: Flags,
  request: ActivationRequest | null,
  error: unknown,
): Promise<void> {
  if (environment.canAsk || flags.has('dry-run') || flags.has('read-only')) return;
  const { reportFailedActivation } = await import('../../mirror/status/alert-without-daemon.ts');
  await reportFailedActivation(mirror, error, request?.settings.current.hooks ?? null);
}

/** Starts the daemon in the background. It has no terminal, so this process asks before a loss. */
async function detach(
  environment: Environment,
  mirror: Mirror,
  request: ActivationRequest,
  flags: Flags,
): Promise<ExitCode> {
  const isConfirmed = flags.has('yes');
  let consent: Loss | null = null;
  // The daemon does not search for damage, and names only what is recorded.
  const found = isConfirmed ? await findLossOfSource(environment, flags, mirror, request) : null;
  const named = found?.loss ? [`${mirror.name}: ${found.loss}`] : [];
  printNotes(environment, named);
  if (
    !isConfirmed &&
    (environment.canAsk || request.source !== null || request.logIntent === 'init')
  ) {
    // Members of md must not be opened for writing before the daemon holds them (`isDryRun`).
    const ahead = { ...request, dryRun: flags.has('read-write') };
    const { notes, loss, losses, close } = await prepareWithSource(
      environment,
      flags,
      mirror,
      ahead,
    );
    close();
    if (loss !== null) printNotes(environment, notes);
    await confirmLoss(environment, flags, loss);
    if (loss !== null) consent = losses;
  }
  const onWaiting = (note: string): void => printNotes(environment, [note]);
  const { notes, exports } = await mirror.activate(childArguments(flags), onWaiting, consent);
  printNotes(
    environment,
    notes.filter((note) => !named.includes(note)),
  );
  printExports(environment, flags, exports);
  announceDashboard(environment, flags, mirror.name);
  return EXIT.ok;
}

/** Prepares the activation, and prints its plan. */
async function prepare(
  environment: Environment,
  mirror: Mirror,
  request: ActivationRequest,
  flags: Flags,
  parent: DaemonParent | null,
): ReturnType<typeof prepareWithSource> {
  const prepared = await prepareWithSource(environment, flags, mirror, request, parent);
  const faults = request.io.faults.map(({ text }) => `${mirror.name}: injecting fault: ${text}`);
  const notes = [...prepared.notes, ...faults];
  printNotes(environment, notes);
  return { ...prepared, notes };
}

/** `dashboardTable`: the commands of the dashboard; null: it is not opened. */
function createHost(
  environment: Environment,
  mirror: Mirror,
  flags: Flags,
  dashboardTable: readonly CommandEntry[] | null,
  handleListening: () => void,
): DaemonHost {
  const { paths, name } = mirror;
  const sayHowItEnds = (): void => {
    if (dashboardTable === null) announceForeground(environment, flags, name, WITH_DETACH);
  };
  return {
    env: environment.env,
    interruption: () => environment.interruption(),
    readRequest: () => requestFrom(environment, mirror, flags, null),
    async prepare(request, parent) {
      const prepared = await prepare(environment, mirror, request, flags, parent);
      const consent = parent && readConsent(environment.env);
      try {
        if (consent === null) await confirmLoss(environment, flags, prepared.loss);
        else refuseFurtherLoss(prepared.losses, consent, prepared.loss);
      } catch (error) {
        prepared.close();
        throw error;
      }
      return prepared;
    },
    printNotes: (notes) => printNotes(environment, notes),
    async alertAsStandby({ settings }, ended) {
      const { alertAsStandby } = await import('../../mirror/status/alert-without-daemon.ts');
      const readHooks = async (): Promise<readonly Hook[]> => {
        await settings.reload().catch(expected);
        return settings.current.hooks;
      };
      alertAsStandby(mirror, readHooks, ended).catch(expected);
    },
    openDisplay() {
      const foreground = new Foreground(environment, flags, name);
      return {
        say: (text) => foreground.say(text),
        begin: (active) => foreground.begin(active, dashboardTable),
        end: () => foreground.end(),
      };
    },
    handleListening,
    announceStandby() {
      announceStandby(environment);
      sayHowItEnds();
    },
    announceWaitEnded: () => printNotes(environment, [formatWaitEnded(name)]),
    announceServing(serving, parent) {
      announceServing(environment, flags, serving, parent);
      if (dashboardTable === null) announceDashboard(environment, flags, name);
      sayHowItEnds();
    },
    announceDeactivated: (report) =>
      environment.printError(`${name}: ${formatDeactivated({ paths, name }, report)}\n`),
  };
}

async function dryRun(
  environment: Environment,
  mirror: Mirror,
  request: ActivationRequest,
  flags: Flags,
): Promise<ExitCode> {
  const { loss, close } = await prepare(environment, mirror, request, flags, null);
  foreseeLoss(environment, loss);
  if (loss !== null) printNotes(environment, [loss], mirror.name);
  close();
  return EXIT.ok;
}

async function requestFrom(
  environment: Environment,
  mirror: Mirror,
  flags: Flags,
  parent: DaemonParent | null,
): Promise<ActivationRequest> {
  const { paths, name } = mirror;
  const { cwd, env, uid } = environment;
  const overrides = [
    ...readSettingFlags(SETTING_FLAGS, flags, cwd),
    ...['standby', 'shared']
      .filter((mode) => flags.has(mode))
      .map((mode) => ['join', mode] as const),
    ...flags.values('on').map(parseHook),
  ];
  const group = flags.value('socket-group');
  if (group !== null && group !== 'none') findGroup(group);
  const settings = new LiveSettings(paths, name, overrides);
  const stored = requestFromSettings(paths, name, settings, () => findCertificates(env, uid));
  const request = flags.has('write-back') ? forWriteBack(stored) : stored;
  // The options of a service were chosen earlier, like stored settings.
  const { NOTIFY_SOCKET } = env;
  if (flags.has('listen') && NOTIFY_SOCKET === undefined) refuseClosed(request.closedAddresses);
  const source = await sourceFrom(environment, mirror, flags);
  return {
    ...request,
    mode: flags.has('take-over') ? 'takeOver' : request.mode,
    readOnly: readOnlyFrom(flags),
    io: { ...request.io, faults: await faultsFrom(environment, mirror, flags) },
    source: source === null ? null : await presentPlaceOf(mirror, source, cwd),
    logIntent: logIntentOf(flags),
    // The plan then names its loss instead of refusing, and `prepare` compares that with the consent.
    confirmed: flags.has('yes') || (parent !== null && readConsent(env) !== null),
    dryRun: flags.has('dry-run'),
    comparison: {
      begin: (note) => {
        printNotes(environment, [note]);
        parent?.reportWaiting(note);
      },
      advance: () => extendStart(environment),
    },
  };
}

/** A disk may have another name than the definition says. Either one names its leg. */
async function presentPlaceOf(mirror: Mirror, word: string, cwd: string): Promise<LegPlace> {
  const store = await mirror.store();
  const defined = await store.readDefinition();
  const present = (await store.readPresentNames?.()) ?? defined;
  const named = attempt(() => resolveLeg(present, word, cwd));
  if (named.ok) return named.value;
  return resolveLeg(present, `${findLegIndex(defined, resolveLeg(defined, word, cwd))}`, cwd);
}

async function sourceFrom(
  environment: Environment,
  mirror: Mirror,
  flags: Flags,
): Promise<string | null> {
  const source = flags.value('source');
  if (source === null) return null;
  const options = ['read-only', 'detach'].filter((one) => flags.has(one)).map((one) => `--${one}`);
  return await legWordFor(environment, mirror, source, {
    commandFor: (name, leg) => ['mirrorctl', 'activate', name, '--source', leg, ...options],
  });
}

/** Null: the definition decides whether the mirror is read-only. */
function readOnlyFrom(flags: Flags): boolean | null {
  if (flags.has('read-only')) return true;
  return flags.has('read-write') ? false : null;
}

async function faultsFrom(
  environment: Environment,
  mirror: Mirror,
  flags: Flags,
): Promise<IoOptions['faults']> {
  const injected = flags.values('inject');
  if (injected.length === 0) return [];
  const definition = await mirror.definition();
  const legOf = (word: string) => legIndex(findLeg(definition, word, environment.cwd));
  return injected.map((words) => parseInjectedFault(words, legOf));
}

/** The command line of the child: all flags but `--detach`, `--state-dir` and the dashboard's. */
function childArguments(flags: Flags): string[] {
  const own = ['detach', 'progress', ...Object.keys(TUI_FLAGS)];
  const given = Object.entries(command.flags).filter(
    ([name]) => flags.has(name) && !own.includes(name),
  );
  const words = given.flatMap(([name, flag]) => {
    if (valueKindOf(flag) === 'none') return `--${name}`;
    const values = flag.multiple ? flags.values(name) : [flags.value(name)];
    return values.map((value) => `--${name}=${value}`);
  });
  return [
    ...words,
    ...(flags.has('no-color') ? ['--no-color'] : []),
    ...(flags.has('yes') ? ['--yes'] : []),
    ...['--progress', flags.value('progress') ?? 'none'],
  ];
}
