/**
 * Formats the status of a mirror for a terminal, where each fact and each step stands once:
 *
 *   m0  DEGRADED  b.img is gone. One copy is left, on a.img.
 *   Next: 1. restore b.img
 *         2. to replace it: mirrorctl leg replace m0 b.img NEW
 *
 *     LEG    STATE    ERRORS
 *     a.img  alive         0  primary
 *     b.img  missing       1
 *
 *     checksums on   alerts off   backups off
 *     1 GiB   last check 3 days ago   next in 27 days
 *     nbd+unix:///m0?socket=/run/mirrorctl/m0.nbd
 *
 * If that is higher than the terminal, the least important parts give way to a line that names
 * `--verbose`. The labelled lines of format-status.ts have everything.
 */

import { stripVTControlCharacters } from 'node:util';
import { formatAdvice, formatStep, step } from '../../core/advice.ts';
import { commandsToAllowWrites } from '../../core/operation.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes, formatCount } from '../../core/sizes.ts';
import { widthOf } from '../../core/text-width.ts';
import type { Listed } from '../../mirror/mirror.ts';
import { formatDisk } from '../../schema/health-record.ts';
import { shortLegNames } from '../../schema/leg-names.ts';
import {
  isUnknown,
  type LegStatus,
  type ObservedStatus,
} from '../../schema/status/mirror-status.ts';
import { formatTakeover } from '../../schema/status/spare-status.ts';
import { formatIncident } from '../../schema/trouble-record.ts';
import { findOldDaemon } from '../../status/daemon-problem.ts';
import {
  countLegErrors,
  formatAge,
  formatFaultState,
  formatInactive,
  formatLastCheck,
  formatLegState,
  formatLifetimeErrors,
  formatSpan,
  localTimeOf,
} from '../../status/format-activity.ts';
import {
  formatAttached,
  formatClients,
  formatNodes,
  formatWaitingClients,
} from '../../status/format-peers.ts';
import { formatInterrupted } from '../../status/graded-blocks.ts';
import { adviseChecksums, formatProtection, protectionsOf } from '../../status/protections.ts';
import { unknownVerdict } from '../../status/verdict/verdict-words.ts';
import { fitLine } from './fit-line.ts';
import { formatCheckStatus } from './format-check.ts';
import {
  awaitsAutomaticCheck,
  findOutlook,
  formatRecovery,
  formatRole,
  formatTrim,
  showsRecovery,
  startCommandOf,
} from './format-status.ts';
import { forReader, type Paint, type Tone } from './terminal-text.ts';
import { tableLines } from './text-layout.ts';

export interface Screen {
  readonly columns: number;
  /** The rows that the status may take. */
  readonly rows: number;
  readonly paint: Paint;
  readonly now: Date;
}

/** What gives way first on a screen that is too small. */
const RANKS = ['blank', 'address', 'fact', 'later step', 'news', 'detail', 'always'] as const;

interface Part {
  readonly rank: (typeof RANKS)[number];
  readonly lines: readonly string[];
  /** Words to paint in its lines. */
  readonly tones?: readonly (readonly [text: string, tone: Tone | null])[];
}

interface ShownStep {
  readonly sentence: string;
  /** As they are pasted; empty: there are none. */
  readonly commands: string;
}

const BLANK: Part = { rank: 'blank', lines: [''] };
const INDENT = '  ';
const GAP = '   ';
const NEXT = 'Next: ';
const TONE_OF_HEALTH = {
  ok: 'good',
  degraded: 'warning',
  failed: 'bad',
  unknown: 'warning',
} as const;

export function formatScreen(listed: Listed, screen: Screen): string[] {
  const parts = 'status' in listed ? partsOf(listed.status, screen) : partsOfFault(listed, screen);
  return fitParts(parts, listed.name, screen).flatMap(({ lines, tones = [] }) =>
    lines.map((line) =>
      tones.reduce(
        (painted, [text, tone]) => paintLast(painted, text, screen.paint(tone, text)),
        line,
      ),
    ),
  );
}

/** The last occurrence, because the name of a mirror or leg comes first, and may be any word. */
function paintLast(line: string, text: string, painted: string): string {
  const at = line.lastIndexOf(text);
  return at < 0 ? line : line.slice(0, at) + painted + line.slice(at + text.length);
}

/** The terminal itself breaks a command or an address that is wider than it. */
export const countRows = (lines: readonly string[], columns: number): number =>
  lines.reduce(
    (sum, line) => sum + Math.max(1, Math.ceil(widthOf(stripVTControlCharacters(line)) / columns)),
    0,
  );

function fitParts(all: readonly Part[], name: string, { columns, rows }: Screen): Part[] {
  const more: Part = {
    rank: 'always',
    lines: fitLine(`There is more: mirrorctl status ${name} --verbose`, columns),
  };
  const parts = [...all];
  for (const rank of RANKS.slice(0, -1)) {
    while (
      countRows(
        parts.flatMap(({ lines }) => lines),
        columns,
      ) > rows
    ) {
      const last = parts.findLastIndex((part) => part.rank === rank);
      if (last < 0) break;
      parts.splice(last, 1);
      if (rank !== 'blank' && !parts.includes(more)) parts.push(more);
    }
  }
  return parts;
}

function partsOfFault(
  { name, fault }: Exclude<Listed, { status: unknown }>,
  screen: Screen,
): Part[] {
  const state = formatFaultState(fault);
  const verdict = unknownVerdict('The status cannot be read').text;
  const next = fault.hint === '' ? [] : [`${NEXT}${fault.hint}`];
  const lines = [`${fault.message} [${fault.code}]`, ...next].map(printable);
  return [
    {
      rank: 'always',
      lines: headLines(`${name}  ${state}`, verdict, screen),
      tones: [[state, 'bad']],
    },
    { rank: 'always', lines: lines.flatMap((line) => fitLine(line, screen.columns)) },
  ];
}

function partsOf(status: ObservedStatus, screen: Screen): Part[] {
  const { name, health, verdict, legs } = status;
  const prose =
    (rank: Part['rank'], indent: string) =>
    (text: string): Part => {
      const line = printable(forReader(text, legs));
      return { rank, lines: fitLine(indent + line, screen.columns, indent === '' ? 0 : undefined) };
    };
  const word = health.toUpperCase();
  const access = status.readOnly ? ', read-only' : '';
  const steps = stepsOf(status);
  const news = newsOf(status);
  const ofChecksums = adviseChecksums(status);
  return [
    {
      rank: 'always',
      lines: headLines(
        `${name}  ${word}${qualify(status)}${access}`,
        printable(verdict.text),
        screen,
      ),
      tones: [[word, TONE_OF_HEALTH[health]]],
    },
    ...detailsOf(status).map(prose('detail', '')),
    ...stepParts(steps, screen),
    BLANK,
    ...legParts(status, steps, screen),
    BLANK,
    ...news.map(prose('news', INDENT)),
    protectionPart(status, screen),
    ...(ofChecksums === null ? [] : [ofChecksums]).map(prose('fact', INDENT)),
    { rank: 'fact', lines: fillLines(factsOf(status, screen.now), screen) },
    ...peersOf(status).map(prose('fact', INDENT)),
    ...status.exports.map((uri): Part => ({ rank: 'address', lines: [INDENT + printable(uri)] })),
  ];
}

function qualify(status: ObservedStatus): string {
  const { active, health, risks, pid, nodes } = status;
  const atRisk = health === 'ok' && risks.length > 0 ? ', at risk' : '';
  // Without a problem, the verdict says that it is not active.
  if (!active)
    return status.verdict.problem === null ? atRisk : `${atRisk}, ${formatInactive(status)}`;
  return pid === null && nodes.length > 0 ? `${atRisk}, active on other machines` : atRisk;
}

function headLines(head: string, verdict: string, { columns }: Screen): string[] {
  const line = `${head}  ${verdict}`;
  return widthOf(line) <= columns ? [line] : [head, ...fitLine(verdict, columns, 0)];
}

/** The line on recovery tells all about these problems, and nothing is to be done. */
const onlyRecovers = ({ verdict, recovery, advice }: ObservedStatus): boolean =>
  ['out-of-sync', 'free-space-differs'].includes(verdict.problem ?? '') &&
  recovery.active &&
  advice.length === 0;

/** The details that the verdict leaves out. */
function detailsOf(status: ObservedStatus): string[] {
  const { attention, verdict, legs, waiting } = status;
  const faults = legs.flatMap(({ fault }) => fault ?? []);
  const isOnlyGone = verdict.problem === 'leg-unusable' && faults.join() === 'gone';
  const hasDisk = Boolean(legs[verdict.leg ?? -1]?.disk);
  const isTold = onlyRecovers(status) || (isOnlyGone && !hasDisk);
  return [
    ...(attention.status === '' || isTold ? [] : [attention.status]),
    ...(waiting === null ? [] : [`process ${waiting.pid} waits ${waiting.reason}`]),
  ];
}

/** The advice, and then what further facts call for. A step whose commands were given is left out. */
function stepsOf(status: ObservedStatus): ShownStep[] {
  const { name, advice, waiting, verdict, legs, undeliveredAlerts } = status;
  // While something is wrong, the incidents are its evidence, and clearing them repairs nothing.
  const mayClear =
    status.health === 'ok' && pastIncidents(status).length + status.interruptedRanges.length > 0;
  const advised = [...advice, ...(waiting?.advice ?? [])].map(({ text, sentence }) => ({
    sentence: forReader(sentence, legs),
    commands: text.slice(sentence.length),
  }));
  const isIdle = status.health === 'ok' && status.active && status.activity === 'idle';
  const needsCheck = isIdle && status.checkSchedule?.corruptionFoundAt !== undefined;
  const start = startCommandOf(status);
  const isStartAdvised = start !== null && advised.some(({ commands }) => commands.includes(start));
  const standsIn = advised.length === 0 && verdict.step !== '' && verdict.step !== start;
  const offer = (isDue: boolean, sentence: string, commands: string): ShownStep[] =>
    isDue ? [{ sentence, commands }] : [];
  const allowWrites = formatStep(step('', ...commandsToAllowWrites(name, status.active)));
  const steps = [
    ...advised,
    ...offer(standsIn && !onlyRecovers(status), verdict.step, ''),
    ...offer(start !== null && !isStartAdvised, 'to start the daemon: ', start ?? ''),
    ...offer(isOnlyReadOnly(status), 'to allow writes: ', allowWrites),
    ...offer(undeliveredAlerts > 0, 'to see why alerts wait: ', `mirrorctl events ${name} --test`),
    ...offer(needsCheck, 'to check the rest: ', `mirrorctl check ${name}`),
    ...offer(mayClear, 'to clear the incidents: ', `mirrorctl acknowledge ${name}`),
  ];
  const keyOf = ({ sentence, commands }: ShownStep): string => commands || sentence;
  return steps.filter((one, at) => steps.findIndex((other) => keyOf(other) === keyOf(one)) === at);
}

/** A problem has its own advice, which may have to come before any write. */
const isOnlyReadOnly = ({ readOnly, verdict, advice, waiting }: ObservedStatus): boolean =>
  readOnly && verdict.problem === null && advice.length === 0 && waiting === null;

function stepParts(steps: readonly ShownStep[], { columns }: Screen): Part[] {
  return steps.map(({ sentence, commands }, index): Part => {
    const label = index === 0 ? NEXT : ' '.repeat(NEXT.length);
    const start = steps.length === 1 ? label : `${label}${index + 1}. `;
    const pasted = printable(commands);
    const lines = fitLine(printable(start + sentence).trimEnd(), columns, start.length);
    const joined = `${lines.at(-1)} ${pasted}`.trimEnd();
    const indent =
      [start.length, INDENT.length].find((one) => one + widthOf(pasted) <= columns) ?? 0;
    const fits = pasted === '' || widthOf(joined) <= columns;
    return {
      rank: index === 0 ? 'always' : 'later step',
      lines: fits ? lines.with(-1, joined) : [...lines, ' '.repeat(indent) + pasted],
      tones: [[pasted, 'strong']],
    };
  });
}

/** Legs have their numbers only if a command uses one, which works in any directory. */
function legParts(status: ObservedStatus, steps: readonly ShownStep[], screen: Screen): Part[] {
  const { legs, spares } = status;
  const names = shortLegNames([...legs, ...spares]).map(printable);
  const words = steps.flatMap(({ commands }) => commands.split(' '));
  const isNumbered = legs.some(({ index }) => words.includes(String(index)));
  const hasCounts = legs.some((leg) => leg.readErrors !== null || countLegErrors(leg) > 0);
  const row = (number: string, name = '', state = '', errors = '', notes = ''): string[] => [
    isNumbered ? `${number.padEnd(2)} ${name}` : name,
    state,
    ...(hasCounts ? [errors] : []),
    notes,
  ];
  const rows = [
    row('#', 'LEG', 'STATE', 'ERRORS'),
    ...legs.map((leg) => {
      const errors = formatCount(countLegErrors(leg));
      return row(
        String(leg.index),
        names[leg.index],
        formatLegState(leg),
        errors,
        notesOn(leg, status),
      );
    }),
    ...spares.map(({ state }, index) => row('', names[legs.length + index], 'spare', '', state)),
  ];
  const lines = tableLines(rows, ['left', 'left', hasCounts ? 'right' : 'left', 'left']);
  return lines.map((line, index): Part => {
    const leg = legs[index - 1];
    return {
      rank: index > legs.length ? 'fact' : 'always',
      lines: fitLine(INDENT + line, screen.columns),
      tones: leg === undefined ? [] : [[` ${formatLegState(leg)}`, toneOfLeg(leg)]],
    };
  });
}

function toneOfLeg({ fault, state }: LegStatus): Tone | null {
  if (fault === null) return null;
  return state === 'alive' ? 'warning' : 'bad';
}

/** The text of the problem already names the disk of its leg. */
function notesOn(leg: LegStatus, status: ObservedStatus): string {
  const { disk, fault, index, path, connection } = leg;
  const needsDisk = disk !== null && fault !== null && index !== status.verdict.leg;
  const notes = [
    formatRole(leg, status),
    formatLifetimeErrors(leg),
    connection?.reconnects ? `reconnects: ${formatCount(connection.reconnects)}` : '',
    needsDisk ? printable(formatDisk(disk, path)) : '',
  ];
  return notes.filter((note) => note !== '').join(', ');
}

/** Those of a leg that still has a fault would tell its problem a second time. */
function pastIncidents({ incidents, legs }: ObservedStatus): ObservedStatus['incidents'] {
  return incidents.filter(
    (one) => !legs.some((leg) => leg.path === one.path && leg.fault !== null),
  );
}

/** What runs or has happened. */
function newsOf(status: ObservedStatus): string[] {
  const { check, trimRegions, takeover, risks, verdict, hooks } = status;
  const incidents = pastIncidents(status);
  const latest = incidents.at(-1);
  const count = incidents.length === 1 ? 'incident' : `${incidents.length} incidents, the last`;
  const isCauseKnown = status.obstacles?.some(({ protection }) => protection === 'alerts');
  const failed = isCauseKnown ? undefined : hooks?.find(({ failure }) => failure !== null);
  const shownRisk = risks.find(({ id }) => id === verdict.problem);
  const old = findOldDaemon(status);
  const texts = [
    old !== null && `${old.status}; ${formatAdvice(old.action)}`,
    showsRecovery(status) && `recovery: ${formatRecovery(status)}`,
    check !== null && check.state !== 'finished' && `check: ${formatCheckStatus(check, null)}`,
    takeover !== null && formatTakeover(takeover),
    ...risks.filter((risk) => risk !== shownRisk).map(({ text }) => `risk: ${text}`),
    latest !== undefined && `${count} at ${localTimeOf(latest.at)}: ${formatIncident(latest)}`,
    status.interruptedRanges.length > 0 && formatInterrupted(status.interruptedRanges),
    failed !== undefined && `hook on.${failed.event}: ${failed.failure?.reason}`,
    trimRegions !== null && trimRegions > 0 && formatTrim(trimRegions, status),
  ];
  return texts.filter((text) => text !== false);
}

function protectionPart(status: ObservedStatus, screen: Screen): Part {
  const protections = protectionsOf(status);
  const textOf = (one: (typeof protections)[number]): string => printable(formatProtection(one));
  return {
    rank: 'always',
    lines: fillLines(protections.map(textOf), screen),
    tones: protections.map((one) => [textOf(one), one.flaw === null ? null : 'warning']),
  };
}

function factsOf(status: ObservedStatus, now: Date): string[] {
  const { sizeBytes, checkSchedule, backup, legs } = status;
  const last = backup?.lastSuccess;
  const facts = [
    formatBytes(sizeBytes),
    legs.length === 1 && 'no redundancy',
    ...(checkSchedule === null ? [] : [formatLastCheck(status), formatNextCheck(status, now)]),
    backup?.running ? 'a backup is running' : last && `last backup ${formatAge(last.ageSeconds)}`,
  ];
  return facts.filter((fact) => typeof fact === 'string');
}

function formatNextCheck(status: ObservedStatus, now: Date): string | null {
  const { everySeconds = null, dueAt = null, hours } = status.checkSchedule ?? {};
  if (isUnknown(status, 'checkSchedule.everySeconds') || status.activity === 'checking')
    return null;
  if (everySeconds === null) return 'checks off';
  if (dueAt === null) return null;
  const seconds = (Date.parse(dueAt) - now.getTime()) / 1000;
  if (awaitsAutomaticCheck(status) && seconds > 0 && seconds < 60 && hours === undefined)
    return 'an automatic check is about to start';
  // A period is rounded down, so one of 30 days would begin with 29.
  return seconds < 1
    ? 'a check is due'
    : `next check in ${formatSpan(Math.min(seconds * 1.01, everySeconds))}`;
}

function peersOf(status: ObservedStatus): string[] {
  const { attached, clients } = status;
  return [
    formatNodes(status),
    findOutlook(status) ?? '',
    attached === null ? '' : formatAttached(attached),
    attached === null && clients?.length ? `used by ${formatClients(clients)}` : '',
    formatWaitingClients(status),
  ].filter((text) => text !== '');
}

/** Puts as many phrases on each line as fit. */
function fillLines(phrases: readonly string[], { columns }: Screen): string[] {
  const lines: string[] = [];
  for (const phrase of phrases) {
    const joined = `${lines.at(-1)}${GAP}${phrase}`;
    if (lines.length > 0 && widthOf(joined) <= columns) lines[lines.length - 1] = joined;
    else lines.push(...fitLine(INDENT + phrase, columns));
  }
  return lines;
}
