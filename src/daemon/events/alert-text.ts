/** What the event `health-changed` says: its text alone is a complete message. */

import { hostname } from 'node:os';
import { type Advice, command, formatAdvice, step } from '../../core/advice.ts';
import { printable } from '../../core/printable.ts';
import type { AlertReason, HealthSample } from '../../schema/alert-rule.ts';
import { type EngineEvent, NEXT_STEP, withoutNextStep } from '../../schema/event.ts';
import type { Alert, ReportedHealth } from '../../schema/health-record.ts';
import { isKeyOfRisk, keyOfRisk, risksAmong } from '../../schema/status/cluster-status.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import { formatTakeover } from '../../schema/status/spare-status.ts';
import { unknownVerdict } from '../../schema/status/verdict.ts';
import { formatIncident, type Incident } from '../../schema/trouble-record.ts';
import { backupProblems } from '../../status/backup-problem.ts';
import { adviseOnRisks, formatAllClear } from '../../status/cluster-risks.ts';
import { type Notice, notice } from './event-text.ts';

export interface Condition extends HealthSample {
  /** See `Verdict.text`. */
  readonly verdict?: string;
  readonly cause: string;
  readonly action: Advice;
}

const trouble = (path: string): string => `trouble with ${path}`;
/** A leg that is lost after bad sectors is a further problem; the reverse is not. */
const loss = (path: string): string[] => [trouble(path), `loss of ${path}`];

function problemsOfLeg({ path, letter, cause }: LegStatus): string[] {
  if (cause === null) return [];
  return letter === 'A' || letter === 'R' ? [trouble(path)] : loss(path);
}

/** Such events count for the alert, because the leg may be in sync again before the status is read. */
export function isLossOfLeg({ event }: EngineEvent): boolean {
  return ['leg-failed', 'leg-repair', 'leg-timeout', 'leg-lost-data'].includes(event);
}

const FAILS_WRITES = ['legs-full', 'writes-blocked'];
const MAY_PASS = ['requests-wait', 'leg-disconnected'];

/** What is wrong besides the legs: by the name of the problem, its description. */
function otherProblems(status: MirrorStatus): (readonly [string, string])[] {
  const { log, mismatchedRegions, unreadableRanges, lostRanges, recordErrors, checksums } = status;
  const found = [
    ['log', log.letter === 'A' && log.cause === null ? null : 'the dirty log cannot be written'],
    ['mismatch', (mismatchedRegions ?? 0) > 0 ? 'the legs differ' : null],
    [
      'bytes',
      (unreadableRanges ?? []).length + lostRanges.length > 0 ? 'some bytes cannot be read' : null,
    ],
    ['healing', checksums?.healingStopped ? 'healing has stopped' : null],
    ['checksums', checksums?.problem ?? null],
    [
      'writes',
      status.problems.some((id) => FAILS_WRITES.includes(id)) ? status.attention.status : null,
    ],
    ['disk', status.problems.includes('disk-dead') ? status.attention.status : null],
    ['records', recordErrors[0] ?? null],
  ] as const;
  return found.flatMap(([name, text]) => (text === null ? [] : [[name, text] as const]));
}

/** `losses`: the texts of recent events for which `isLossOfLeg` holds, by the path of the leg. */
export function conditionOf(status: MirrorStatus, losses: ReadonlyMap<string, string>): Condition {
  const { name, risks, problems } = status;
  const condition = conditionOfData(status, losses);
  const texts = risks.map(({ text }) => text).filter((text) => !condition.cause.includes(text));
  const causes =
    condition.health === 'ok' ? [...texts, condition.cause] : [condition.cause, ...texts];
  return {
    ...condition,
    verdict: status.verdict.text,
    problems: [...condition.problems, ...risks.map(keyOfRisk)],
    mayPass: MAY_PASS.includes(problems[0] ?? ''),
    cause: causes.join('; '),
    action: [...condition.action, ...adviseOnRisks(name, risks)],
  };
}

/** Adds which risks have ended. `alerted`: the problems of the previous alert. */
export function withAllClears(condition: Condition, alerted: readonly string[]): Condition {
  // Without a daemon the risks are unknown.
  if (condition.problems.includes('daemon')) return condition;
  const ended = risksAmong(alerted.filter((problem) => !condition.problems.includes(problem)));
  return { ...condition, cause: [...ended.map(formatAllClear), condition.cause].join('; ') };
}

function conditionOfData(status: MirrorStatus, losses: ReadonlyMap<string, string>): Condition {
  const { health, legs, attention, takeover } = status;
  const backups = backupProblems(status.name, status);
  if (health === 'ok' && losses.size === 0) {
    // A job that was started by hand is reported, although it does not count for the health.
    const cause = [...backups.map((one) => one.status), 'all legs are in sync'].join('; ');
    const [problems, action] = [backups.map(({ key }) => key), backups[0]?.action ?? []];
    return { health, problems, healing: [], cause, action };
  }
  const others = [
    ...otherProblems(status),
    ...backups.map((one) => [one.key, one.status] as const),
  ];
  const problems = [
    ...legs.flatMap(problemsOfLeg),
    ...[...losses.keys()].flatMap(loss),
    ...others.map(([name]) => name),
  ];
  // `attention` names only the most important problem.
  const further = [
    ...legs.map(({ path, cause }) => (cause === null ? losses.get(path) : `leg ${path} ${cause}`)),
    ...others.map(([, text]) => text),
    takeover === null ? '' : `the spare ${formatTakeover(takeover)}`,
  ].filter((text = '') => !attention.status.includes(text));
  return {
    health: health === 'failed' || losses.size === 0 ? health : 'degraded',
    problems: [...new Set(problems)],
    healing: legs.flatMap(({ path, outOfSyncRegions }) => (outOfSyncRegions ? loss(path) : [])),
    cause: [attention.status, ...further].filter((text) => text !== '').join('; '),
    action:
      status.advice.length > 0
        ? status.advice
        : [step('', command`mirrorctl status ${status.name}`)],
  };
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
  const cause = [...news.map(formatIncident), condition.cause].join('; ');
  return { ...condition, cause, action: ways };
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

const stateOf = (health: ReportedHealth, problems: readonly string[]): string =>
  health === 'ok' && problems.some(isKeyOfRisk) ? 'AT RISK' : health.toUpperCase();

/** One line, so that it can be the subject of a mail. */
export function wordAlert(
  mirror: string,
  {
    health,
    cause,
    action: advice,
    problems = [],
    verdict = '',
  }: Pick<Condition, 'health' | 'cause' | 'action'> & Partial<Condition>,
  previous: ReportedHealth,
  reason: AlertReason | 'incident' | 'test',
  previousProblems: readonly string[] = [],
): AlertWords {
  const host = hostname();
  const [now, before] = [stateOf(health, problems), stateOf(previous, previousProblems)];
  const same = reason === 'incident' ? `is ${now} after an incident` : `is still ${now}`;
  const state = before === now ? same : `is ${now}, was ${before}`;
  const head = `mirror ${mirror} on ${host}${reason === 'test' ? '' : ` ${state}`}`;
  const action = formatAdvice(advice);
  const text = `${head}: ${cause}${action === '' ? '' : NEXT_STEP + action}`;
  const fields = { health, previous, reason, host, verdict, cause, action };
  return { health, text: printable(text), fields };
}

/** The advice of an alert from before a rename would fail, or change another mirror of the old name. */
export function withCurrentName(mirror: string, alert: AlertWords): AlertWords {
  const { text } = alert;
  const [, named = mirror] = /^mirror (\S+) on /.exec(text) ?? [];
  if (named === mirror) return alert;
  return withoutOldAdvice(mirror, alert, `; the mirror is now named ${mirror}`);
}

/** Adds `note` to the cause, and leaves the advice to the present status. */
export function withoutOldAdvice(mirror: string, alert: AlertWords, note: string): AlertWords {
  const { health, text, fields } = alert;
  const action = `mirrorctl status ${mirror}`;
  const head = withoutNextStep(text);
  const { cause = '' } = fields;
  return {
    health,
    text: head + note + NEXT_STEP + action,
    fields: { ...fields, cause: cause + note, action },
  };
}

/** So many of them fit into one mail that all undelivered alerts do. */
const SUMMARY_LENGTH_MAX = 240;

/** The text of an alert without its advice. */
export function summaryOf(text: string): string {
  const head = withoutNextStep(text);
  const points = [...head.slice(0, 2 * SUMMARY_LENGTH_MAX + 1)];
  return points.length > SUMMARY_LENGTH_MAX
    ? `${points.slice(0, SUMMARY_LENGTH_MAX).join('')}...`
    : head;
}

export function alertNotice({ health, text, fields }: AlertWords): Notice {
  return notice('health-changed', health === 'ok' ? 'good' : 'bad', text, fields);
}
