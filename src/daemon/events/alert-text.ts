/** What the event `health-changed` says: its text alone is a complete message. */

import { hostname } from 'node:os';
import { type Advice, command, formatAdvice, step } from '../../core/advice.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes } from '../../core/sizes.ts';
import { startOf, widthOf } from '../../core/text-width.ts';
import { FAILED_CHECKSUM } from '../../io/syscalls/io-error.ts';
import type { Absence, AlertReason, HealthSample } from '../../schema/alert-rule.ts';
import type { EngineEvent } from '../../schema/event.ts';
import type { Alert, ReportedHealth } from '../../schema/health-record.ts';
import { withShortNames } from '../../schema/leg-names.ts';
import { isKeyOfRisk, keyOfRisk, risksAmong } from '../../schema/status/cluster-status.ts';
import {
  hasProblem,
  isWorse,
  PROBLEM_IDS,
  PROBLEMS,
  type ProblemId,
} from '../../schema/status/diagnosis.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import { formatTakeover } from '../../schema/status/spare-status.ts';
import type { Verdict } from '../../schema/status/verdict.ts';
import { formatIncident, type Incident, worstFirst } from '../../schema/trouble-record.ts';
import { backupProblems } from '../../status/backup-problem.ts';
import { adviseOnRisks, formatAllClear } from '../../status/cluster-risks.ts';
import { addressIn } from '../../status/machines.ts';
import { PROBLEM_WORDS } from '../../status/problem-words.ts';
import { formatCopies, unknownVerdict } from '../../status/verdict/verdict-words.ts';
import { partsOfAlert } from '../../upgrade/stored-alert.ts';
import { type Notice, notice } from './event-text.ts';

export interface Condition extends HealthSample {
  /** See `Verdict.text`. */
  readonly verdict?: string;
  /** Those of the verdict, for the subject of a mail. */
  readonly headline?: string;
  readonly copies?: number | null;
  readonly affectedBytes?: number | undefined;
  readonly safety?: Verdict['safety'];
  /** Corruption was found, and no complete check has followed. */
  readonly isUnchecked?: boolean;
  readonly legs?: readonly LegStatus[];
  /** The worst incident that the alert reports. */
  readonly incident?: string;
  readonly cause: string;
  readonly action: Advice;
}

const trouble = (path: string): string => `trouble with ${path}`;
/** A leg that is lost after bad sectors is a further problem; the reverse is not. */
const loss = (path: string): string[] => [trouble(path), `loss of ${path}`];

const rebuild = (path: string): string => `rebuild of ${path}`;
/** The advice for a lost leg would overwrite one that has returned with writes of its own. */
const versions = (path: string): string => `another version on ${path}`;
/** The first step for the leg is a command, so it does not return by itself. */
const stepFor = (path: string): string => `step for ${path}`;

/** The names of all problems that the leg at `path` can have. */
export const problemsAbout = (path: string): string[] => [
  ...loss(path),
  rebuild(path),
  versions(path),
  stepFor(path),
];

function problemsOfLeg({ path, state, cause, fault, joining, data }: LegStatus): string[] {
  if (cause === null) return joining && data === 'partial' ? [rebuild(path)] : [];
  if (fault === 'diverged') return [...loss(path), versions(path)];
  return state === 'alive' || state === 'read-failed' ? [trouble(path)] : loss(path);
}

/** Lost data was at risk before, so a return to that is no news. */
const PROBLEMS_OF_SAFETY: Readonly<Record<Verdict['safety'], readonly string[]>> = {
  safe: [],
  unknown: [],
  'at-risk': ['data at risk'],
  lost: ['data at risk', 'data lost'],
};

/** So a worse verdict is an alert, whatever has caused it, and also if the health stays the same. */
function problemsOfVerdict({ verdict, legs, advice }: MirrorStatus): string[] {
  const leg = legs[verdict.leg ?? -1];
  // For a leg that is back, the command only shortens a wait.
  const hasFault = leg !== undefined && leg.fault !== null && leg.fault !== 'returned';
  const needsStep = hasFault && (advice[0]?.commands.length ?? 0) > 0;
  return [...PROBLEMS_OF_SAFETY[verdict.safety], ...(needsStep ? [stepFor(leg.path)] : [])];
}

/** Such events count for the alert, because the leg may be in sync again before the status is read. */
export function isLossOfLeg({ event, fields: { error } }: EngineEvent): boolean {
  // The leg has one damaged block, which is an incident.
  if (error === FAILED_CHECKSUM) return false;
  return ['leg-failed', 'leg-repair', 'leg-timeout', 'leg-lost-data'].includes(event);
}

const MAY_PASS: readonly ProblemId[] = ['requests-wait', 'leg-disconnected'];

/** Something that an alert reports. */
interface Topic {
  /** The last alert stores it, so another name would cause an alert after an upgrade. */
  readonly name: string;
  readonly text: string;
  /** `attention` says it already. */
  readonly isShown: boolean;
}

/** These end by themselves, or the names of the legs and of the backups cover them. */
const WITHOUT_TOPIC: readonly ProblemId[] = [
  'requests-wait',
  'no-usable-copy',
  'device-stalled',
  'leg-failed',
  'leg-unusable',
  'leg-disconnected',
  'out-of-sync',
  'copy-planned',
  'legs-uncompared',
  'writes-unconfirmed',
  'backup-job-failed',
  'backup-overdue',
];

/** What is wrong besides the legs and the backups. A problem that is not listed here has its id as name. */
function findTopics(status: MirrorStatus): Topic[] {
  const { verdict, checksums, recordErrors } = status;
  const covered = new Set(WITHOUT_TOPIC);
  const topic = (name: string, text: string, ...ids: ProblemId[]): Topic[] => {
    for (const id of ids) covered.add(id);
    return hasProblem(status, ids, { ifUnknown: false })
      ? [{ name, text, isShown: ids.some((id) => id === verdict.problem) }]
      : [];
  };
  const listed = [
    ...topic('log', 'the dirty log cannot be written', 'log-failed', 'log-lost'),
    ...topic('mismatch', 'the legs differ', 'legs-differ', 'legs-may-differ'),
    ...topic('bytes', 'some bytes cannot be read', 'bytes-unreadable', 'bytes-lost'),
    ...(checksums?.healingStopped
      ? topic('healing', 'healing has stopped', 'leg-damaged', 'bytes-unreadable')
      : []),
    ...topic(
      'checksums',
      checksums?.problem ?? '',
      'checksums-unwritable',
      'checksums-unreadable',
      'checksums-missing',
    ),
    ...topic('writes', 'writes wait or fail', 'writes-blocked', 'legs-full'),
    // `attention` names them beside any other problem.
    ...topic('unverified', '', 'bytes-unverified'),
    ...topic('clock', 'the clock seems to be wrong', 'clock-wrong'),
    ...topic('check', 'the check is overdue', 'check-overdue'),
    ...topic('disk', 'its disk or service does not work', 'disk-dead'),
    ...topic(
      'records',
      recordErrors[0] ?? '',
      'state-file-unwritable',
      'state-file-unreadable',
      'file-unreadable',
      'file-unreadable-while-active',
    ),
  ];
  const others = PROBLEM_IDS.filter(
    (id) => !covered.has(id) && isWorse(PROBLEMS[id].health, 'unknown'),
  );
  return [...listed, ...others.flatMap((id) => topic(id, clauseOf(id), id))];
}

function clauseOf(id: ProblemId): string {
  const headline = PROBLEM_WORDS[id].headline.replace('LEG', 'a leg');
  return headline.charAt(0).toLowerCase() + headline.slice(1);
}

/** Whether `attention` has the cause of the leg. */
function isLegShown({ index, fault }: LegStatus, { problem, leg }: Verdict): boolean {
  if (problem === 'device-stalled') return fault === 'stalled';
  return (problem === 'leg-failed' || problem === 'leg-unusable') && leg === index;
}

/**
 * True while nothing has happened to a new mirror but its first resync, which is running. Ask only if the
 * mirror has never sent an alert.
 */
export function isFirstResync(status: MirrorStatus): boolean {
  const { problems, legs, advice, incidents } = status;
  const faults = PROBLEM_IDS.filter((id) => problems.includes(id) && PROBLEMS[id].health !== 'ok');
  const isOnlyResync = faults.length === 1 && faults[0] === 'out-of-sync';
  const areNew = legs.every(({ primary, joining }) => primary || joining);
  const isQuiet = incidents.every(({ kind }) => kind === 'protection') && status.risks.length === 0;
  return isOnlyResync && areNew && isQuiet && advice.length === 0;
}

/** `losses`: the texts of recent events for which `isLossOfLeg` holds, by the path of the leg. */
export function conditionOf(status: MirrorStatus, losses: ReadonlyMap<string, string>): Condition {
  const { name, risks, problems } = status;
  const condition = conditionOfData(status, losses);
  const texts = risks.map(({ text }) => text);
  const causes =
    condition.health === 'ok' ? [...texts, condition.cause] : [condition.cause, ...texts];
  const mayPass = MAY_PASS.some((id) => id === problems[0]);
  const ofVerdict = mayPass || condition.health === 'ok' ? [] : problemsOfVerdict(status);
  const { text: verdict, headline, copies, affectedBytes, safety } = status.verdict;
  return {
    ...condition,
    verdict,
    headline,
    copies,
    affectedBytes,
    safety,
    isUnchecked: isUnchecked(status),
    legs: status.legs,
    problems: [...condition.problems, ...ofVerdict, ...risks.map(keyOfRisk)],
    mayPass,
    absence: status.log.type === 'etcd' ? findAbsence(status) : undefined,
    cause: causes.join('; '),
    action: [...condition.action, ...adviseOnRisks(name, risks)],
  };
}

const isUnchecked = ({ checkSchedule, legs }: MirrorStatus): boolean =>
  checkSchedule?.corruptionFoundAt !== undefined || legs.some(({ failedBlocks }) => failedBlocks);

/** Nothing is known to be wrong with its disk: its server does not answer, or has shut down. */
export function isAway({ fault, connection }: LegStatus): boolean {
  const outage = connection?.outage ?? 'shutdown';
  return (fault === 'disconnected' || fault === 'unreachable') && outage === 'shutdown';
}

function findAbsence({ legs, risks, etcd }: MirrorStatus): Absence {
  const { members = [], rebooting = [] } = etcd ?? {};
  const away = legs.filter(isAway);
  const signs = risks.filter(
    ({ id, subject }) => id === 'etcd-member-dead' || (id === 'no-standby' && subject === ''),
  );
  const silent = members
    .filter(({ answers }) => !answers)
    .map(({ address }) => `etcd://${address}`);
  const urls = [...away.map(({ path }) => path), ...silent];
  return {
    problems: [...away.flatMap(({ path }) => loss(path)), ...signs.map(keyOfRisk)],
    isPlanned: rebooting.length > 0 && urls.every((url) => rebooting.includes(addressIn(url))),
  };
}

/** Adds which risks have ended. `alerted`: the problems of the previous alert. */
export function withAllClears(condition: Condition, alerted: readonly string[]): Condition {
  // Without a daemon the risks are unknown.
  if (condition.problems.includes('daemon')) return condition;
  const ended = risksAmong(alerted.filter((problem) => !condition.problems.includes(problem)));
  return { ...condition, cause: [...ended.map(formatAllClear), condition.cause].join('; ') };
}

/** A job that was started by hand is reported, although it does not count for the health. */
function conditionOfHealthy(
  status: MirrorStatus,
  backups: ReturnType<typeof backupProblems>,
): Condition {
  const { name, health, activity } = status;
  const isEqual = !hasProblem(status, ['free-space-differs'], { ifUnknown: false });
  const good = isEqual ? 'all legs are in sync' : 'all legs have all data';
  const state = isUnchecked(status)
    ? 'no known damage is left, but only a full check can show whether there is more'
    : good;
  const needsCheck = isUnchecked(status) && activity !== 'checking';
  const check = needsCheck ? [step('to check the rest: ', command`mirrorctl check ${name}`)] : [];
  return {
    health,
    problems: backups.map(({ key }) => key),
    healing: [],
    cause: [...backups.map((one) => one.status), state].join('; '),
    action: [...(backups[0]?.action ?? []), ...check],
  };
}

function conditionOfData(status: MirrorStatus, losses: ReadonlyMap<string, string>): Condition {
  const { health, legs, attention, takeover, verdict } = status;
  const backups = backupProblems(status.name, status);
  if (health === 'ok' && losses.size === 0) return conditionOfHealthy(status, backups);
  const shownBackup = backups.find(({ id }) => id === verdict.problem);
  const others = [
    ...findTopics(status),
    ...backups.map((one) => ({ name: one.key, text: one.status, isShown: one === shownBackup })),
  ];
  const problems = [
    ...legs.flatMap(problemsOfLeg),
    ...[...losses.keys()].flatMap(loss),
    ...others.map(({ name }) => name),
  ];
  // `attention` names only the most important problem.
  const further = [
    ...legs
      .filter((leg) => !isLegShown(leg, verdict))
      .map(({ path, cause }) =>
        cause === null ? (losses.get(path) ?? '') : `leg ${path} ${cause}`,
      ),
    ...others.filter(({ isShown }) => !isShown).map(({ text }) => text),
    takeover === null ? '' : `the spare ${formatTakeover(takeover)}`,
  ];
  // `conditionOf` adds all risks.
  const first = status.risks.some(({ id }) => id === verdict.problem) ? '' : attention.status;
  return {
    health: health === 'failed' || losses.size === 0 ? health : 'degraded',
    problems: [...new Set(problems)],
    healing: legs.flatMap(({ path, outOfSyncRegions }) => (outOfSyncRegions ? loss(path) : [])),
    cause: [first, ...further].filter((text) => text !== '').join('; '),
    action: status.advice.length > 0 ? status.advice : actionWithoutAdvice(status),
  };
}

function actionWithoutAdvice({ name, verdict }: MirrorStatus): Advice {
  const look = command`mirrorctl status ${name}`;
  return verdict.problem === 'out-of-sync'
    ? [step(verdict.step), step('to see its progress: ', look)]
    : [step('', look)];
}

/** `news`: incidents, which are reported whatever the health is. */
export function withNews(
  mirror: string,
  condition: Condition,
  news: readonly Incident[],
): Condition {
  if (news.length === 0) return condition;
  const needsSpare = news.some(({ kind }) => kind === 'spare-used' || kind === 'spare-unusable');
  const ways = [
    ...condition.action,
    ...(needsSpare
      ? [step('to have another spare: ', command`mirrorctl leg add ${mirror} NEW --spare`)]
      : []),
    step('to remove the incident from the status: ', command`mirrorctl acknowledge ${mirror}`),
  ];
  const texts = worstFirst(news).map(formatIncident);
  const cause = [...texts, condition.cause].join('; ');
  return { ...condition, incident: texts[0] ?? '', cause, action: ways };
}

/** No daemon serves the mirror, although one should. */
export function withoutDaemon(
  cause: string,
  action: Advice,
  { text: verdict } = unknownVerdict('The daemon is not running'),
): Condition {
  return { health: 'failed', problems: ['daemon'], healing: [], verdict, cause, action };
}

type AlertWords = Pick<Alert, 'health' | 'text' | 'fields'>;

type ToldCondition = Pick<Condition, 'health' | 'cause' | 'action'> & Partial<Condition>;

const stateOf = (health: ReportedHealth, problems: readonly string[]): string =>
  health === 'ok' && problems.some(isKeyOfRisk) ? 'AT RISK' : health.toUpperCase();

/** The text is one line. */
export function wordAlert(
  mirror: string,
  condition: ToldCondition,
  previous: ReportedHealth,
  reason: AlertReason | 'incident' | 'test',
  previousProblems: readonly string[] = [],
): AlertWords {
  const { health, cause, action: advice, problems = [], verdict = '', legs = [] } = condition;
  const host = hostname();
  const [now, before] = [stateOf(health, problems), stateOf(previous, previousProblems)];
  const state = before === now && reason !== 'incident' ? `still ${now}` : now;
  const unchanged = reason === 'incident' ? ' after an incident' : '';
  const news = ` is ${state}${before === now ? unchanged : `, was ${before}`}`;
  const head = `mirror ${mirror} on ${host}${reason === 'test' ? '' : news}`;
  const action = formatAdvice(advice);
  const isOver = health === 'ok' && !problems.some(isKeyOfRisk) && before !== now;
  const summary = reason === 'test' ? `: ${cause}` : summarize(condition, state, isOver, reason);
  const subject = fitSubject(mirror, host, withShortNames(summary, legs));
  const fields = {
    health,
    previous,
    reason,
    host,
    verdict,
    cause,
    action,
    mirror,
    head,
    state,
    subject,
  };
  return { health, text: printable(formatLine(head, cause, action)), fields };
}

/** Follows the name of the mirror in a subject, and names the worst news. */
function summarize(
  condition: ToldCondition,
  state: string,
  isOver: boolean,
  reason: AlertReason | 'incident',
): string {
  const { health, cause, safety = 'unknown', incident, headline = '' } = condition;
  const problem = headline === '' ? cause : headline;
  const danger = PROBLEMS_OF_SAFETY[safety].at(-1);
  if (health !== 'ok' && danger !== undefined) return ` is ${state}, ${danger}: ${problem}`;
  if (health === 'ok' && condition.isUnchecked)
    return ` is ${state}, a check is pending: ${incident ?? 'corruption was found'}`;
  const count = countCopies(condition);
  if (isOver && incident === undefined) return ` is OK again${count}`;
  const isIncidentFirst = health === 'ok' || reason === 'incident';
  return ` is ${state}${count}: ${(isIncidentFirst && incident) || problem}`;
}

/** `, 1 copy of 4 KiB`. Empty if the trouble has cost no copy, because their number would seem to be what is wrong. */
function countCopies({ health, copies = null, affectedBytes, legs = [] }: ToldCondition): string {
  if (copies === null || (health !== 'ok' && copies >= legs.length)) return '';
  const extent = affectedBytes === undefined ? '' : ` of ${formatBytes(affectedBytes)}`;
  return `, ${formatCopies(copies)}${extent}`;
}

const SUBJECT_COLUMNS_MAX = 80 - 'Subject: '.length;

/** The host gives way first, because the sender of the mail also names it. */
function fitSubject(mirror: string, host: string, summary: string): string {
  // A subject with other characters than ASCII is encoded, and then unreadable in a mailbox file.
  const rest = printable(summary).replaceAll('…', '...');
  const choices = [`${mirror} on ${host.split('.', 1)[0]}${rest}`, mirror + rest];
  const fitting = choices.find((one) => widthOf(one) <= SUBJECT_COLUMNS_MAX);
  return fitting ?? `${startOf(mirror + rest, SUBJECT_COLUMNS_MAX - 3)}...`;
}

function formatLine(head: string, cause: string, action = ''): string {
  const summary = head === '' ? cause : `${head}: ${cause}`;
  return action === '' ? summary : `${summary}. Next step: ${action}`;
}

/** The advice of an alert from before a rename would fail, or change another mirror of the old name. */
export function withCurrentName(mirror: string, alert: AlertWords): AlertWords {
  const { mirror: named } = partsOfAlert(alert);
  if (named === '' || named === mirror) return alert;
  return withoutOldAdvice(mirror, alert, `; the mirror is now named ${mirror}`);
}

/** Adds `note` to the cause, and leaves the advice to the present status. */
export function withoutOldAdvice(mirror: string, alert: AlertWords, note: string): AlertWords {
  const { health, fields } = alert;
  const action = `mirrorctl status ${mirror}`;
  const parts = partsOfAlert(alert);
  const { cause = parts.cause } = fields;
  return {
    health,
    text: formatLine(parts.head, parts.cause + note, action),
    fields: { ...fields, ...parts, cause: cause + note, action },
  };
}

/** So many of them fit into one mail that all undelivered alerts do. */
const SUMMARY_LENGTH_MAX = 240;

/** The text of an alert without its advice. */
export function summaryOf(alert: Pick<EngineEvent, 'text' | 'fields'>): string {
  const { head, cause } = partsOfAlert(alert);
  const summary = formatLine(head, cause);
  const points = [...summary.slice(0, 2 * SUMMARY_LENGTH_MAX + 1)];
  return points.length > SUMMARY_LENGTH_MAX
    ? `${points.slice(0, SUMMARY_LENGTH_MAX).join('')}...`
    : summary;
}

export function alertNotice({ health, text, fields }: AlertWords): Notice {
  return notice('health-changed', health === 'ok' ? 'good' : 'bad', text, fields);
}
