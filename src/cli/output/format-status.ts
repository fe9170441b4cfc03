/**
 * Formats the status of mirrors for pipes and `--verbose`: as labelled lines in the style of
 * `zpool status`, and in the style of /proc/mdstat. A terminal gets status-screen.ts.
 *
 *   b.img has failed. One copy is left, on a.img.
 *   Next: mirrorctl leg replace m0 1 NEW
 *     mirror: m0
 *      state: DEGRADED, recovering
 *     status: leg b.img failed a write; …
 *     action: if the disk works again, it returns by itself; …
 *   recovery: 30.0 % of 4.0 GiB, 212 MiB/s, 0:00:13 to go
 *      check: finished 2026-11-22 18:55:23, no differences
 *       legs: INDEX  LEG    STATE  ERRORS: READ  WRITE  SYNC  FLUSH
 *             0      a.img  alive             0      0     0      0  primary
 *     remote: leg 1 connected to host2:10809, 0.4 ms round trip, no reconnects
 *        log: disk m0.log, 128 regions of 512 KiB, 124 clean
 */

import { formatAdvice } from '../../core/advice.ts';
import { printable } from '../../core/printable.ts';
import {
  formatBytes,
  formatCount,
  formatPeriod,
  formatRate,
  formatRegions,
} from '../../core/sizes.ts';
import type { Listed } from '../../mirror/mirror.ts';
import { formatBackupFailure } from '../../schema/backup-record.ts';
import { countChecked } from '../../schema/check-report.ts';
import { formatOneLeg, formatPlace } from '../../schema/definition.ts';
import { formatDisk } from '../../schema/health-record.ts';
import { shortNameOf } from '../../schema/leg-names.ts';
import { mailSettingOf } from '../../schema/settings/setting-rules.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import type { CheckSchedule, HookStatus } from '../../schema/status/hooks-and-schedule.ts';
import {
  isUnknown,
  type LegStatus,
  type MirrorStatus,
  type ObservedStatus,
  type UnknownKey,
} from '../../schema/status/mirror-status.ts';
import { formatSpare, formatTakeover } from '../../schema/status/spare-status.ts';
import { formatIncident } from '../../schema/trouble-record.ts';
import { describeCopies } from '../../status/checksum-copies.ts';
import { findOldDaemon } from '../../status/daemon-problem.ts';
import {
  formatFaultState,
  formatLifetimeErrors,
  localTimeOf,
  nameLegState,
  withLocalTimes,
} from '../../status/format-activity.ts';
import {
  formatAttached,
  formatClients,
  formatConnection,
  formatNodes,
  formatWaitingClients,
} from '../../status/format-peers.ts';
import { formatInterrupted } from '../../status/graded-blocks.ts';
import { findMachines, isTrial, summarizeOutcomes } from '../../status/machines.ts';
import {
  adviseChecksums,
  countsFailedChecksums,
  formatProtection,
  protectionsOf,
} from '../../status/protections.ts';
import { needsOptionsToStart } from '../../status/start-alone.ts';
import { firstStep, unknownVerdict } from '../../status/verdict/verdict-words.ts';
import { formatCheckStatus } from './format-check.ts';
import { formatShare, speedParts } from './progress.ts';
import { tableLines } from './text-layout.ts';

const LABEL_WIDTH = 'recovery'.length;

/** The recovery of a read-only mirror counts as paused, but cannot be resumed. */
export const showsRecovery = ({ recovery, readOnly }: MirrorStatus): boolean =>
  recovery.active || (recovery.paused && !readOnly);

/** The next check is the one that follows corruption. */
export const awaitsAutomaticCheck = ({ active, activity, checkSchedule }: MirrorStatus): boolean =>
  active && activity !== 'checking' && checkSchedule?.corruptionFoundAt !== undefined;

function progressLines(status: ObservedStatus): string[] {
  return [
    ...(showsRecovery(status) ? [labelled('recovery', formatRecovery(status))] : []),
    ...(status.trimRegions ? [labelled('trim', formatTrim(status.trimRegions, status))] : []),
    ...(status.check === null
      ? []
      : [labelled('check', formatCheckStatus(status.check, mismatchesLeft(status)))]),
    ...(status.checkSchedule === null
      ? []
      : [labelled('checked', formatSchedule(status.checkSchedule, status))]),
  ];
}

export const formatTrim = (regions: number, { regionSizeBytes }: MirrorStatus): string =>
  `${formatBytes(regions * regionSizeBytes)} of free space left to trim`;

export function formatStatus(status: ObservedStatus): string[] {
  const nodes = formatNodes(status);
  const outlook = findOutlook(status);
  return [
    ...headLines(status),
    ...(status.readOnly ? [labelled('access', 'read-only')] : []),
    ...riskLines(status),
    ...waitingLines(status),
    ...deadDaemonLines(status),
    ...oldDaemonLines(status),
    ...incidentLines(status),
    ...unknownLines(status, 'incidents', 'incident'),
    ...progressLines(status),
    ...backupLines(status),
    labelled('size', formatBytes(status.sizeBytes)),
    ...(status.checksums === null
      ? unknownLines(status, 'checksums', 'sums')
      : [labelled('sums', formatChecksums(status.checksums, status))]),
    ...legSumsLines(status),
    ...describeCopies(status).map((line) => labelled('sums', printable(line))),
    ...bottleneckLines(status),
    ...legLines(status),
    ...diskLines(status),
    ...status.legs
      .filter((leg) => formatLifetimeErrors(leg) !== '')
      .map((leg) => labelled('disk', `leg ${leg.index} ${formatLifetimeErrors(leg)}`)),
    ...(status.legs.length === 1 ? [labelled('note', formatOneLeg(status.name))] : []),
    ...status.legs.flatMap(({ index, connection }) =>
      connection === null
        ? []
        : [labelled('remote', `leg ${index} ${formatConnection(connection)}`)],
    ),
    ...status.spares.map((spare) => labelled('spare', formatSpare(spare))),
    ...(status.takeover === null ? [] : [labelled('spare', formatTakeover(status.takeover))]),
    labelled('log', formatLog(status)),
    ...(nodes === '' ? unknownLines(status, 'nodes') : [labelled('nodes', nodes)]),
    ...(outlook === null ? [] : [labelled('outlook', outlook)]),
    ...status.exports.map((uri) => labelled('export', uri)),
    ...(status.attached === null ? [] : [labelled('device', formatAttached(status.attached))]),
    ...(status.clients === null || status.clients.length === 0
      ? unknownLines(status, 'clients')
      : [labelled('clients', formatClients(status.clients))]),
    ...(status.waitingClients ? [labelled('clients', formatWaitingClients(status))] : []),
    ...protectionLines(status),
    ...hookLines(status),
    ...unknownLines(status, 'hooks'),
  ];
}

function headLines(status: ObservedStatus): string[] {
  const { attention } = status;
  const { next, later } = splitSteps(status);
  return [
    printable(status.verdict.text),
    ...(next === '' ? [] : [printable(`Next: ${next}`)]),
    labelled('mirror', status.name),
    labelled('state', formatState(status)),
    ...(attention.status === '' ? [] : [labelled('status', withLocalTimes(attention.status))]),
    ...(later === '' ? [] : [labelled('action', later)]),
  ];
}

export function formatUnusedRoom(name: string, sizeBytes: number): string {
  const room = `all legs of ${name} have room for ${formatBytes(sizeBytes)}`;
  return `${room}; to use it: mirrorctl resize ${name} max`;
}

/** Formats the status of a mirror, or the error that prevents reading it. */
export function formatListed(listed: Listed): string[] {
  if ('status' in listed) return formatStatus(listed.status);
  const { name, fault } = listed;
  return [
    unknownVerdict('The status cannot be read').text,
    labelled('mirror', name),
    labelled('state', formatFaultState(fault)),
    labelled('status', `${fault.message} [${fault.code}]`),
    ...(fault.hint === '' ? [] : [labelled('action', fault.hint)]),
  ];
}

/** The first step, and the others. Unless it is the first, the start of a missing daemon has a line of its own. */
function splitSteps(status: ObservedStatus): { readonly next: string; readonly later: string } {
  const { verdict, advice, waiting, legs } = status;
  const start = startCommandOf(status);
  const all = [...advice, ...(waiting?.advice ?? [])];
  const later = all.filter((one) => one.text !== start && firstStep([one], legs) !== verdict.step);
  return {
    next: verdict.step || (start ?? ''),
    later: [...new Set(later.map(({ text }) => text))].join('; '),
  };
}

export function labelled(label: string, text: string): string {
  return `${label.padStart(LABEL_WIDTH)}: ${printable(text)}`;
}

/** For a line that is otherwise left out when there is nothing to report. */
function unknownLines(status: MirrorStatus, key: UnknownKey, label: string = key): string[] {
  return isUnknown(status, key) ? [labelled(label, 'unknown')] : [];
}

/** The sentence that the dashboard has above its machines. */
export function findOutlook(status: MirrorStatus): string | null {
  if (status.etcd === null || isTrial(status)) return null;
  return summarizeOutcomes(findMachines(status))?.text ?? null;
}

function riskLines({ risks, verdict }: MirrorStatus): string[] {
  const shown = risks.find(({ id }) => id === verdict.problem);
  const further = risks.filter((one) => one !== shown);
  return further.map(({ text }) => labelled('risk', text));
}

function waitingLines({ waiting }: ObservedStatus): string[] {
  if (waiting === null) return [];
  const { standby, pid, reason } = waiting;
  return [labelled(standby ? 'standby' : 'waiting', `process ${pid} waits ${reason}`)];
}

/** Null unless a daemon is missing, and the advice has no other way to start it. */
export function startCommandOf(status: ObservedStatus): string | null {
  const { name, service, advice } = status;
  if (!lacksDaemon(status) || needsOptionsToStart(advice)) return null;
  return service === null ? `mirrorctl activate ${name} --detach` : `systemctl start ${service}`;
}

const lacksDaemon = ({ active, waiting, shouldBeActive, service }: ObservedStatus): boolean =>
  !active && waiting === null && (shouldBeActive || service !== null);

function deadDaemonLines(status: ObservedStatus): string[] {
  if (!lacksDaemon(status)) return [];
  const start = startCommandOf(status);
  const cause = status.shouldBeActive ? 'has died or not started' : 'was stopped';
  const state = status.attached === null ? cause : 'is not running, so the device waits';
  const isLater = start !== null && start !== splitSteps(status).next;
  return [labelled('daemon', isLater ? `${state}; to start it: ${start}` : state)];
}

function oldDaemonLines(status: ObservedStatus): string[] {
  const old = findOldDaemon(status);
  return old === null ? [] : [labelled('daemon', `${old.status}; ${formatAdvice(old.action)}`)];
}

/** While something is wrong, the incidents are its evidence, and clearing them repairs nothing. */
function incidentLines({
  name,
  health,
  incidents,
  interruptedRanges,
  advice,
}: MirrorStatus): string[] {
  const lines = [
    ...(interruptedRanges.length > 0
      ? [labelled('note', formatInterrupted(interruptedRanges))]
      : []),
    ...incidents.map((one) =>
      labelled('incident', `${localTimeOf(one.at)} ${formatIncident(one)}`),
    ),
  ];
  const isAdvised = advice.some(({ commands }) =>
    commands.some(([, verb]) => verb === 'acknowledge'),
  );
  if (lines.length === 0 || health !== 'ok' || isAdvised) return lines;
  const notices = lines.length === 1 ? 'this notice' : 'these notices';
  return [
    ...lines,
    `${' '.repeat(LABEL_WIDTH)}  to clear ${notices}: mirrorctl acknowledge ${name}`,
  ];
}

function backupLines(status: MirrorStatus): string[] {
  const { backup } = status;
  const isLastUnknown = isUnknown(status, 'backup.lastSuccess');
  if (backup === null)
    return unknownLines(status, isLastUnknown ? 'backup.lastSuccess' : 'backup', 'backup');
  const none = isLastUnknown ? 'last one unknown' : 'none yet';
  const { lastSuccess: last, lastFailure, directory, everySeconds, dueAt, running } = backup;
  const elsewhere = directory === last?.directory ? '' : ` to ${directory}`;
  const parts = [
    last === null ? none : `${formatPeriod(last.ageSeconds)} ago to ${last.directory}`,
    everySeconds === null || dueAt === null
      ? 'not scheduled'
      : `every ${formatPeriod(everySeconds)}${elsewhere}, due ${localTimeOf(dueAt)}`,
    ...(running ? ['a job is running'] : []),
  ];
  const failure =
    lastFailure &&
    `last failure ${localTimeOf(lastFailure.at)}: ${formatBackupFailure(lastFailure)}`;
  return [parts.join('; ')].concat(failure ?? []).map((text) => labelled('backup', text));
}

function hookLines({ name, hooks, undeliveredAlerts }: MirrorStatus): string[] {
  const undelivered = `${undeliveredAlerts} not delivered yet; to see why: mirrorctl events ${name} --test`;
  return [
    ...(hooks?.length === 0 ? [labelled('hooks', 'none')] : []),
    ...(hooks ?? []).map((hook) => labelled('hook', formatHook(hook))),
    ...(undeliveredAlerts === 0 ? [] : [labelled('alerts', undelivered)]),
  ];
}

/** A hook that runs longer is shown as running. */
const HOOK_SECONDS_USUAL = 2;

/** `3 days ago; every 30 days, due 2027-01-22 08:00:00` */
function formatSchedule(
  { ageSeconds, everySeconds, dueAt, hours, corruptionFoundAt }: CheckSchedule,
  status: MirrorStatus,
): string {
  const isLastUnknown = isUnknown(status, 'checkSchedule.lastCompleteAt');
  const none = isLastUnknown ? 'last full check unknown' : 'no full check yet';
  const found = corruptionFoundAt ? `; corruption found ${localTimeOf(corruptionFoundAt)}` : '';
  const last = (ageSeconds === null ? none : `${formatPeriod(ageSeconds)} ago`) + found;
  if (isUnknown(status, 'checkSchedule.everySeconds')) return `${last}; schedule unknown`;
  if (everySeconds === null) return `${last}; not scheduled`;
  const due = dueAt === null ? '' : `, due ${localTimeOf(dueAt)}`;
  const within = hours === undefined ? '' : ` within ${hours}`;
  const regular = `every ${formatPeriod(everySeconds)}${within}`;
  return dueAt !== null && awaitsAutomaticCheck(status)
    ? `${last}; an automatic check is due ${localTimeOf(dueAt)}, then ${regular}`
    : `${last}; ${regular}${due}`;
}

function formatHook({ event, command, runningSeconds, failure }: HookStatus): string {
  const isSlow = runningSeconds !== null && runningSeconds >= HOOK_SECONDS_USUAL;
  const states = [
    ...(failure === null ? [] : [`FAILED ${localTimeOf(failure.at)}, ${failure.reason}`]),
    ...(isSlow ? [`running for ${runningSeconds} s`] : []),
  ];
  return `${event}${states.length === 0 ? '' : ` (${states.join('; ')})`}: ${mailSettingOf(command) ?? command}`;
}

function formatState({ active, health, activity, pid, nodes, log, risks }: MirrorStatus): string {
  const atRisk = health === 'ok' && risks.length > 0 ? ', at risk' : '';
  const doing = activity === 'idle' ? '' : `, ${activity}`;
  const elsewhere = nodes.length === 0 ? '' : ', active on other machines';
  const here = log.type === 'etcd' && log.letter === 'U' ? ' on this machine' : '';
  const where = active ? (pid === null ? elsewhere : ` (process ${pid})`) : `, not active${here}`;
  return `${health.toUpperCase()}${atRisk}${doing}${where}`;
}

export function formatRecovery({ recovery, sizeBytes }: MirrorStatus): string {
  const { doneRegions, totalRegions, paused, throttle } = recovery;
  return [
    `${doneRegions === null ? 'unknown' : formatShare(doneRegions, totalRegions)} of ${formatBytes(sizeBytes)}`,
    ...speedParts(recovery),
    ...(paused ? ['paused'] : []),
    ...(throttle === null ? [] : [`limited to ${formatThrottle(throttle)}`]),
  ].join(', ');
}

export function formatThrottle(
  throttle: NonNullable<MirrorStatus['recovery']['throttle']>,
): string {
  return 'percent' in throttle
    ? `${throttle.percent} % of the time`
    : formatRate(throttle.bytesPerSecond);
}

function protectionLines(status: MirrorStatus): string[] {
  const advice = adviseChecksums(status);
  const line = labelled('protect', protectionsOf(status).map(formatProtection).join('; '));
  return advice === null ? [line] : [line, labelled('note', advice)];
}

function formatChecksums(
  checksums: NonNullable<MirrorStatus['checksums']>,
  status: MirrorStatus,
): string {
  if (isUnknown(status, 'checksums.coveredBytes')) return 'on; what they cover is unknown';
  const { sizeBytes } = status;
  const { coveredBytes, healedBlocks, healingStopped } = checksums;
  return [
    `checksums cover ${formatShare(coveredBytes, sizeBytes)}`,
    ...(healedBlocks ? [`healed blocks: ${formatCount(healedBlocks)}`] : []),
    ...(healingStopped ? ['healing has stopped'] : []),
  ].join(', ');
}

function bottleneckLines({ io, log }: MirrorStatus): string[] {
  if (io.bottleneck === undefined) return [];
  const file =
    io.bottleneck === 'log'
      ? `the log ${printable(log.path ?? '')}`
      : 'the checksums, in the state directory';
  return [labelled('slow', `writes wait for the disk with ${file}, and not for the legs`)];
}

function legSumsLines({ legs, sizeBytes }: MirrorStatus): string[] {
  return legs.flatMap(({ index, sums }) => {
    if (sums === undefined) return [];
    const share = formatShare(Math.min(sums.coveredBytes, sizeBytes), sizeBytes);
    const problem = sums.problem === null ? '' : `; ${printable(sums.problem)}`;
    return labelled('sums', `leg ${index} is ${share} covered by its server${problem}`);
  });
}

/** A leg that works may still lack most of the data. */
export function formatRole(leg: LegStatus, status: MirrorStatus): string {
  const { regionCount, activity, readOnly } = status;
  const missing = leg.state === 'alive' ? (leg.outOfSyncRegions ?? 0) : 0;
  // While one leg is looked at, the engine counts the others as empty.
  if (readOnly && leg.data === 'unknown' && missing === regionCount) return 'not read';
  const share = formatShare(regionCount - missing, regionCount);
  const state = leg.joining ? 'incomplete' : 'out of sync';
  const standing = leg.joining ? 'incomplete' : 'partly in sync';
  const lack = activity === 'recovering' ? 'being filled' : standing;
  const filling = `${missing === leg.unconfirmedRegions ? 'has all writes, compared' : lack}: ${share}`;
  const roles = [
    leg.primary && 'primary',
    leg.slow && 'slow',
    missing > 0 ? filling : leg.works && leg.data === 'partial' && state,
  ];
  return roles.filter(Boolean).join(', ');
}

function legLines(status: MirrorStatus): string[] {
  const [{ legs }, hasChecksums] = [status, countsFailedChecksums(status)];
  const count = (errors: number | null) => (errors === null ? '-' : String(errors));
  const rows = legs.map((leg) => [
    String(leg.index),
    printable(formatPlace(leg)),
    nameLegState(leg),
    ...[leg.readErrors, leg.writeErrors, leg.syncErrors, leg.flushErrors].map(count),
    ...(hasChecksums ? [count(leg.checksumErrors)] : []),
    formatRole(leg, status),
  ]);
  const errors = ['ERRORS: READ', 'WRITE', 'SYNC', 'FLUSH', ...(hasChecksums ? ['CKSUM'] : [])];
  const head = ['INDEX', 'LEG', 'STATE', ...errors, ''];
  const numbers = errors.map(() => 'right' as const);
  const lines = tableLines([head, ...rows], ['left', 'left', 'left', ...numbers, 'left']);
  return lines.map((line, index) =>
    index === 0
      ? `${'legs'.padStart(LABEL_WIDTH)}: ${line}`
      : `${' '.repeat(LABEL_WIDTH + 2)}${line}`,
  );
}

function diskLines({ legs }: MirrorStatus): string[] {
  return legs.flatMap((leg) =>
    leg.disk
      ? labelled('disk', `${shortNameOf(leg, legs)} is on ${formatDisk(leg.disk, leg.path)}`)
      : [],
  );
}

function formatLog(status: MirrorStatus): string {
  const { log, regionCount, regionSizeBytes, inSyncRegions, dirtyRegions } = status;
  const where = log.path === null ? 'core' : log.type === 'disk' ? `disk ${log.path}` : log.path;
  const state = log.letter === 'A' ? '' : ` (${log.state})`;
  const kept = status.keptRegions ?? 0;
  const marked = kept === 0 ? '' : `, ${formatCount(kept)} kept marked`;
  const clean =
    inSyncRegions === null
      ? ''
      : `, ${formatCount(Math.max(0, inSyncRegions - (dirtyRegions ?? 0) - kept))} clean${marked}`;
  return `${where}${state}, ${formatRegions(regionCount)} of ${formatBytes(regionSizeBytes)}${clean}`;
}

const MDSTAT_BAR_WIDTH = 20;

/**
 * Sizes are in blocks of 1 KiB; `_` stands for a leg that does not work or lacks writes.
 *
 *   m0 : active raid1 a.img[0] b.img[1](F)
 *         65536 blocks [2/1] [U_]
 *         [======>..............]  recovery = 30.0% (19660/65536) finish=0.2min speed=217088K/sec
 */
export function formatMdstat(mirrors: readonly MirrorStatus[]): string[] {
  return [
    'Personalities : [raid1]',
    ...mirrors.flatMap((status) => [...mdstatLines(status), '']),
    'unused devices: <none>',
  ];
}

function mdstatLines(status: MirrorStatus): string[] {
  const { name, active, legs, sizeBytes } = status;
  const members = legs.map(
    ({ path, index, works }) => `${printable(path)}[${index}]${works === false ? '(F)' : ''}`,
  );
  const spares = status.spares.map(({ path }, at) => `${printable(path)}[${legs.length + at}](S)`);
  const isUp = ({ works, data }: LegStatus): boolean => works !== false && data !== 'partial';
  const alive = legs.filter(isUp).length;
  const marks = legs.map((leg) => (isUp(leg) ? 'U' : '_')).join('');
  return [
    `${name} : ${active ? 'active' : 'inactive'} raid1 ${[...members, ...spares].join(' ')}`,
    `      ${sizeBytes / 1024} blocks [${legs.length}/${alive}] [${marks}]`,
    ...mdstatRecovery(status),
    ...mdstatCheck(status),
  ];
}

function mdstatRecovery({ recovery, sizeBytes, regionSizeBytes, activity }: MirrorStatus) {
  const { doneRegions, totalRegions, bytesPerSecond, etaSeconds } = recovery;
  if (activity === 'paused') return ['      resync=PENDING'];
  if (activity !== 'recovering' || doneRegions === null) return [];
  const done = Math.min(doneRegions * regionSizeBytes, sizeBytes);
  const share = totalRegions === 0 ? 1 : doneRegions / totalRegions;
  return [mdstatBar('recovery', share, done, sizeBytes, bytesPerSecond, etaSeconds)];
}

function mdstatCheck({ activity, check, sizeBytes, regionSizeBytes }: MirrorStatus): string[] {
  if (activity !== 'checking' || check === null) return [];
  const { firstRegion, endRegion, bytesPerSecond, etaSeconds } = check;
  const total = Math.min((endRegion - firstRegion) * regionSizeBytes, sizeBytes);
  const done = Math.min(countChecked(check) * regionSizeBytes, total);
  return [mdstatBar('check', done / total, done, total, bytesPerSecond, etaSeconds)];
}

function mdstatBar(
  job: string,
  share: number,
  doneBytes: number,
  totalBytes: number,
  bytesPerSecond: number | null,
  etaSeconds: number | null,
): string {
  const clamped = Math.min(Math.max(share, 0), 1);
  const full = Math.floor(clamped * MDSTAT_BAR_WIDTH);
  const bar = `${'='.repeat(full)}>${'.'.repeat(MDSTAT_BAR_WIDTH - full)}`;
  const blocks = `(${Math.floor(doneBytes / 1024)}/${totalBytes / 1024})`;
  const finish = etaSeconds === null ? '' : ` finish=${(etaSeconds / 60).toFixed(1)}min`;
  const speed = bytesPerSecond === null ? '' : ` speed=${Math.round(bytesPerSecond / 1024)}K/sec`;
  return `      [${bar}]  ${job} = ${(clamped * 100).toFixed(1)}% ${blocks}${finish}${speed}`;
}

/** Null: unknown, because a region that is out of sync does not count as mismatched, but is not repaired either. */
function mismatchesLeft(status: MirrorStatus): number | null {
  const ids = ['out-of-sync', 'copy-planned', 'leg-held'] as const;
  const isInSync = !hasProblem(status, ids, { ifUnknown: true });
  return status.mismatchedRegions === 0 && !isInSync ? null : status.mismatchedRegions;
}
