/**
 * What commands do about alerts: they report an activation that has failed and a daemon that has died or
 * hangs, and test the hooks.
 */

import os from 'node:os';
import { type Advice, type CommandWords, command, step, withRetriesAs } from '../../core/advice.ts';
import { attempt, EXIT, expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { type Condition, conditionOf, withoutDaemon } from '../../daemon/events/alert-text.ts';
import { Alerts } from '../../daemon/events/alerts.ts';
import { EventHooks, HOOK_LIMITS } from '../../daemon/events/event-hooks.ts';
import { EventLog } from '../../daemon/events/event-log.ts';
import { crashNotice, type Notice, notice } from '../../daemon/events/event-text.ts';
import { Incidents } from '../../daemon/events/incidents.ts';
import { followLegs } from '../../daemon/renamed-legs.ts';
import { sleep } from '../../io/timers.ts';
import { findAlertReason, REMIND_EVERY_MS } from '../../schema/alert-rule.ts';
import { isBeforeRelease } from '../../schema/clock.ts';
import { recipientsOf } from '../../schema/settings/setting-rules.ts';
import type { Hook } from '../../schema/settings/setting-table.ts';
import type { HookTest, SentAlert } from '../../schema/status/hooks-and-schedule.ts';
import type { ObservedStatus, WaitingActivation } from '../../schema/status/mirror-status.ts';
import type { Verdict } from '../../schema/status/verdict.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { HealthFile, openHealthFiles } from '../../state-dir/health-file.ts';
import { readLastAlive } from '../../state-dir/history-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { refuseForeignState } from '../../state-dir/paths.ts';
import { isStateReadOnly, readOnlyStateError } from '../../state-dir/read-only-state.ts';
import { findEnabledService, startWith } from '../../state-dir/service-unit.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { findRejection, REMEDY_FOR_REJECTION } from '../../status/check-recipients.ts';
import { formatWaitingClients } from '../../status/format-peers.ts';
import { needsOptionsToStart, overrulesDegraded } from '../../status/start-alone.ts';
import { unknownVerdict } from '../../status/verdict/verdict-words.ts';
import { ANSWER_MS_MAX, askWaiting, isServedHere, isTooOld } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { refuseOldDaemon } from '../refuse-old-daemon.ts';
import { readStatus } from './read-status.ts';

const ASK_EVERY_MS = 500;
/** The pause doubles, because a standby asks for the status through etcd. The first must not slow a restart. */
const STANDBY_PAUSE_MS = { first: 2_000, max: 16_000 } as const;
/** An election, or the restart of the servers, keeps a standby waiting for less. */
const BLOCKED_MS_MAX = 15_000;
/** A daemon may try many alerts, but a hook that hangs is tried with only two of them. */
const DELIVERY_MS_MAX = 3 * HOOK_LIMITS.runMsMax;

/** `given`: the hooks of an activation, with those of its flags. */
function openAlerts(mirror: MirrorAccess, given: readonly Hook[] | null = null): Alerts {
  const { paths, name, caller } = mirror;
  refuseForeignState(paths);
  const files = openHealthFiles(paths, name);
  const stored = attempt(() => readSettings(paths, readDefinition(paths, name)).hooks);
  const last = files.file
    .read()
    .alertCommands.map((command): Hook => ({ event: 'health-changed', command }));
  const report = (what: Notice): void =>
    new EventLog(paths, name, mirror.isActiveHere(), (event) => hooks.run(event)).record(what);
  const hooks = new EventHooks(
    name,
    given ?? (stored.ok ? stored.value : last),
    caller.env,
    (message) => report(notice('hook-failed', 'warning', message)),
  );
  return new Alerts(files, hooks, report);
}

const ROUTING_MS_MAX = 10_000;

/** sendmail also accepts a mail that it is going to bounce. */
function withCheckedRecipients(test: HookTest): HookTest {
  const recipients = test.failure === null ? recipientsOf(test.command) : null;
  const rejection = recipients && findRejection(recipients, ROUTING_MS_MAX);
  if (rejection === null) return test;
  const failure = `sendmail cannot deliver to ${rejection.address}; ${REMEDY_FOR_REJECTION}`;
  return { ...test, failure, output: test.output + rejection.output };
}

/** Runs the hooks of an alert: in the daemon of this machine, if there is one. Throws HOOK_UNKNOWN. */
export async function testAlert(mirror: MirrorAccess): Promise<readonly HookTest[]> {
  const { paths, name } = mirror;
  const hasDaemon = await isServedHere(mirror);
  if (hasDaemon) await refuseOldDaemon(mirror);
  const limitMs = HOOK_LIMITS.runMsMax + DELIVERY_MS_MAX;
  const tested = hasDaemon
    ? (await mirror.ask({ ask: 'testAlert' }, 'tested', limitMs, 'here')).tested
    : await openAlerts(mirror, readSettings(paths, readDefinition(paths, name)).hooks).test();
  if (tested.length > 0) return tested.map(withCheckedRecipients);
  const hint = `add one: mirrorctl set ${name} mail=root; or: mirrorctl set ${name} on.health-changed=COMMAND`;
  throw new MirrorError('HOOK_UNKNOWN', `${name} has no hook for alerts`, { mirror: name }, hint);
}

/** Records an event that no daemon has taken. A bad one is also sent as an alert. */
export async function alertWithoutDaemon(mirror: MirrorAccess, what: Notice): Promise<void> {
  // Even a daemon that is silent owns the events and the alerts.
  if (mirror.isActiveHere()) return;
  const alerts = openAlerts(mirror);
  new EventLog(mirror.paths, mirror.name, false, (event) => alerts.hooks.run(event)).record(what);
  const status = what.kind === 'bad' ? await readStatus(mirror).catch(expected) : null;
  // `status --alert` reports a mirror that should be active, and this alert must not call it healthy.
  const isReported = alerts.file.shouldBeActive(
    findEnabledService(mirror.paths, mirror.name) !== null,
  );
  if (status !== null && !(status instanceof MirrorError) && !isReported) {
    await sendIfDue(mirror, alerts, conditionOf(status, new Map()));
  }
  await alerts.close();
}

/** For the subject of a mail, which the URI in the message of an error would fill. */
const FAILED_STARTS: Partial<Record<MirrorError['code'], string>> = {
  LEG_UNREACHABLE: 'No start: a leg cannot be reached',
  LEG_NOT_FOUND: 'No start: a leg is missing',
  LEG_LOCKED: 'No start: a leg is in use',
  LEG_CHANGED: 'No start: a leg was changed',
  CONFIRMATION_NEEDED: 'No start: it needs your decision',
};

const headlineOfFailure = ({ code }: MirrorError): string =>
  FAILED_STARTS[code] ?? 'The mirror cannot be activated';

const isMistyped = ({ code, facts }: MirrorError): boolean =>
  code === 'USAGE' || (code === 'LEG_NOT_FOUND' && !('path' in facts));

/**
 * For an activation that no person watches. `hooks`: null if the error came before they were known.
 * A service that tries again each second causes one alert.
 */
export async function reportFailedActivation(
  mirror: MirrorAccess,
  error: unknown,
  hooks: readonly Hook[] | null,
): Promise<void> {
  const { pid = process.pid } = findDaemon(mirror.paths, mirror.name) ?? {};
  if (!(error instanceof MirrorError) || pid !== process.pid) return;
  const { NOTIFY_SOCKET } = mirror.caller.env;
  const isService = NOTIFY_SOCKET !== undefined;
  const isNoFailure = ['MIRROR_ACTIVE', 'MIRROR_BUSY', 'MIRROR_UNKNOWN', 'INTERRUPTED'];
  if (isNoFailure.includes(error.code) || (isMistyped(error) && !isService)) return;
  if (!attempt(() => refuseForeignState(mirror.paths)).ok) return;
  const alerts = openAlerts(mirror, hooks);
  if (alerts.hooks.alertCommands.length === 0 && !isService) return;
  alerts.file.update({ shouldBeActive: true });
  const action = adviseOnFailure(mirror, error);
  const condition: Condition = {
    ...withoutDaemon(`it cannot be activated: ${error.message}`, action),
    headline: headlineOfFailure(error),
  };
  await Promise.all([sendIfDue(mirror, alerts, condition), alerts.close()]);
}

/** For a reader who has not typed the command, and so could not answer its question. */
function adviseOnFailure({ paths, name }: MirrorAccess, error: MirrorError): Advice {
  const unit = findEnabledService(paths, name);
  if (unit !== null && error.code === 'CONFIRMATION_NEEDED')
    return [step('to decide on a terminal: ', ...startWith(name, unit))];
  const needsTerminal = error.exitCode === EXIT.usage || error.advice.length === 0;
  const activate = (options: CommandWords): CommandWords =>
    command`mirrorctl activate ${name} ${options} --detach`;
  return needsTerminal ? [step('', activate([]))] : withRetriesAs(error.advice, activate);
}

/**
 * The next activation would report the crash of the previous daemon, perhaps months later. It needs
 * no alert, because the machine that has taken over has sent one.
 */
async function recordCrash(
  mirror: MirrorAccess,
  hooks: readonly Hook[],
  signal: AbortSignal,
): Promise<void> {
  const status = await readStatus(mirror).catch(expected);
  if (status instanceof MirrorError || signal.aborted) return;
  if (status.waiting === null || !status.active) return;
  const alerts = openAlerts(mirror, hooks);
  const incidents = new Incidents(alerts.trouble);
  const lastAliveAt = readLastAlive(mirror.paths, readDefinition(mirror.paths, mirror.name));
  new EventLog(mirror.paths, mirror.name, false, (event) => {
    alerts.hooks.run(event);
    incidents.noteEvent(event);
  }).record(crashNotice(lastAliveAt));
  incidents.recordAlert(mirror.caller.now().getTime());
  alerts.file.update({ isOpen: false });
}

/** Loads the client of etcd only for a standby. */
async function lookAsStandby(mirror: MirrorAccess, file: HealthFile): Promise<Condition | null> {
  if ((await askWaiting(mirror))?.standby !== true) return null;
  const { findStandbyCondition } = await import('./standby-condition.ts');
  return await findStandbyCondition(mirror, file.read().alert);
}

/** Sends the alerts of a standby until `signal` aborts: that it cannot serve, and those of standby-condition.ts. */
export async function alertAsStandby(
  mirror: MirrorAccess,
  readHooks: () => Promise<readonly Hook[]>,
  signal: AbortSignal,
): Promise<void> {
  const file = new HealthFile(mirror.paths, mirror.name);
  let blockedSinceMs: number | null = null;
  const look = async (): Promise<Condition | null> => {
    const blocked = explainWait(await askWaiting(mirror));
    blockedSinceMs = blocked && (blockedSinceMs ?? performance.now());
    if (blockedSinceMs === null) return await lookAsStandby(mirror, file);
    return performance.now() - blockedSinceMs >= BLOCKED_MS_MAX ? blocked : null;
  };
  for (let pauseMs: number = STANDBY_PAUSE_MS.first; !signal.aborted; pauseMs *= 2) {
    pauseMs = Math.min(pauseMs, STANDBY_PAUSE_MS.max);
    await sleep(pauseMs, { ref: false, signal });
    if (file.read().isOpen && !signal.aborted) await recordCrash(mirror, await readHooks(), signal);
    const found = signal.aborted ? null : await look();
    if (found === null || signal.aborted) continue;
    await sendIfDue(mirror, openAlerts(mirror, await readHooks()), found);
  }
}

/**
 * Alerts if the mirror should be active and no daemon answers, and tries the alerts that were not
 * delivered. `isExpected`: the mirror starts at boot, although it has no enabled service.
 */
export async function sendDueAlerts(
  mirror: MirrorAccess,
  isExpected: boolean,
): Promise<readonly SentAlert[]> {
  const alerts = openAlerts(mirror);
  const { file } = alerts;
  if (await daemonAnswers(mirror)) return await deliverInDaemon(mirror, alerts);
  await followWaitingAlerts(mirror, alerts);
  const startsAtBoot = isExpected || findEnabledService(mirror.paths, mirror.name) !== null;
  if (file.shouldBeActive(startsAtBoot)) file.update({ shouldBeActive: true });
  const status = file.read().shouldBeActive ? await readStatus(mirror).catch(expected) : null;
  // Read again, because a deactivation may have been in progress.
  const [{ shouldBeActive }, isOpen] = [file.read(), file.isLeftOpen()];
  const missing = status && shouldBeActive ? explainMissingDaemon(mirror, status, isOpen) : null;
  const condition = missing ?? (await lookAsStandby(mirror, file));
  return (condition && (await sendIfDue(mirror, alerts, condition))) ?? (await alerts.retry());
}

/** The advice of an alert from before a boot may name a path that another disk has now. */
async function followWaitingAlerts(mirror: MirrorAccess, alerts: Alerts): Promise<void> {
  const hasPaths = Object.keys(alerts.file.read().legPaths).length > 0;
  if (!hasPaths || alerts.trouble.read().undelivered.length === 0) return;
  const facts = await mirror
    .store()
    .then((store) => store.observe())
    .catch(expected);
  if (facts instanceof MirrorError || mirror.isActiveHere()) return;
  followLegs(alerts, facts.definition, facts.recognized);
}

/** So that only one process delivers, and changes the list. */
async function deliverInDaemon(
  mirror: MirrorAccess,
  alerts: Alerts,
): Promise<readonly SentAlert[]> {
  const answer = await mirror
    .ask({ ask: 'sendAlerts' }, 'sent', DELIVERY_MS_MAX, 'here')
    .catch(expected);
  if (!(answer instanceof MirrorError)) return answer.sent;
  return alerts.trouble.read().undelivered.map(({ text }) => ({ text, delivered: false }));
}

/** A daemon has no socket while it starts and stops. */
async function daemonAnswers(mirror: MirrorAccess): Promise<boolean> {
  const { now, sleep } = mirror.caller;
  const endMs = now().getTime() + ANSWER_MS_MAX;
  while (now().getTime() < endMs && (await isServedHere(mirror))) {
    const answer = await mirror
      .ask({ ask: 'status' }, 'status', ANSWER_MS_MAX, 'here')
      .catch(expected);
    if (!(answer instanceof MirrorError)) return true;
    if (isTooOld(answer)) throw answer;
    await sleep(ASK_EVERY_MS);
  }
  return false;
}

/** Null: another machine has the mirror, so nothing is to be done. Without etcd, this machine cannot tell whether one does. */
function explainWait(waiting: WaitingActivation | null, verdict?: Verdict): Condition | null {
  if (waiting === null || (waiting.kind === 'machine' && waiting.advice.length === 0)) return null;
  const { kind, reason, advice } = waiting;
  const head = kind === 'etcd' ? 'perhaps no machine serves it' : 'no machine serves it';
  const known = verdict ?? unknownVerdict('This machine cannot serve the mirror');
  return withoutDaemon(`${head}: its activation waits ${reason}`, advice, known);
}

/** Null: all is as it should be. */
function explainMissingDaemon(
  { paths, name }: MirrorAccess,
  status: ObservedStatus | MirrorError,
  hasCrashed: boolean,
): Condition | null {
  if (status instanceof MirrorError) return withoutDaemon(status.message, status.advice);
  const { waiting, active, pid, health, attention, verdict } = status;
  if (waiting !== null) return explainWait(withWayToStart(waiting, status), verdict);
  if (pid !== null) {
    return health === 'unknown' ? withoutDaemon(attention.status, status.advice, verdict) : null;
  }
  if (active && !hasCrashed) return null;
  const obstacle = isStateReadOnly(paths, name) ? readOnlyStateError(paths, name) : null;
  const cause = [
    hasCrashed ? 'its daemon has ended without a deactivation' : 'it is not active',
    active ? 'another machine uses the mirror' : attention.status,
    obstacle?.message ?? '',
    formatWaitingClients(status),
  ];
  const action = [
    ...(obstacle?.advice ?? adviseOnStart(status)),
    step('to end these alerts: ', commandTo.deactivate(name)),
  ];
  return withoutDaemon(cause.filter((text) => text !== '').join('; '), action, verdict);
}

/** An activation that waits for all legs does not know whether it could start alone. */
function withWayToStart(waiting: WaitingActivation, { advice }: ObservedStatus): WaitingActivation {
  return overrulesDegraded(advice) ? { ...waiting, advice } : waiting;
}

function adviseOnStart({ name, advice }: ObservedStatus): Advice {
  if (needsOptionsToStart(advice)) return advice;
  return [step('', commandTo.activate(name))];
}

async function sendIfDue(
  { caller }: MirrorAccess,
  alerts: Alerts,
  condition: Condition,
): Promise<SentAlert[] | null> {
  const nowMs = caller.now().getTime();
  const reason = findAlertReason(alerts.file.read().alert, condition, nowMs);
  const awaitsClock = isBeforeRelease(nowMs) && os.uptime() * 1000 < REMIND_EVERY_MS;
  if (reason === 'reminder' && awaitsClock) return null;
  return reason && (await alerts.send(condition, reason, nowMs));
}
