/** The first three rows: health and progress of the mirror, whether its data is safe, and what to do. */

import { Text } from 'ink';
import { formatPeriod } from '../../core/sizes.ts';
import { widthOf } from '../../core/text-width.ts';
import type { MirrorStatus, ShownStatus } from '../../schema/status/mirror-status.ts';
import { formatLastCheck, localTimeOf } from '../../status/format-activity.ts';
import { formatAttached, formatNodes } from '../../status/format-peers.ts';
import { isAlertHook } from '../../status/protections.ts';
import { firstStep, STEP_COLUMNS_MAX } from '../../status/verdict/verdict-words.ts';
import { advisedActions } from '../actions/advised-actions.ts';
import type { Dashboard } from '../dashboard.ts';
import {
  formatElapsed,
  formatEta,
  formatLastBackup,
  formatLatency,
  formatPercent,
  formatRate,
  truncateEnd,
  truncateStart,
} from '../format-values.ts';
import { type Meaning, textColour } from '../ink-colours.ts';
import { conditionOf, meaningOfVerdict, verdictOfFailure } from '../mirror-condition.ts';
import type { Snapshot } from '../watch/mirror-watch.ts';
import { checkedShare, doneShare, shownCheck, waitsForLeg } from '../watch/recovery-estimate.ts';
import type { StoredState } from '../watch/stored-state.ts';
import { ProgressBar } from './panel.tsx';

const PROGRAM = ' mirrorctl ';
const BAR_MIN = 4;
const BAR_MAX = 60;
const WIDE_COLUMNS = 100;

export function Header({ dashboard }: { readonly dashboard: Dashboard }) {
  const { snapshot, source } = dashboard.watch;
  const { columns } = dashboard.layout;
  const { status, stored } = snapshot;
  const mode = formatMode(dashboard);
  const program = columns < WIDE_COLUMNS ? '' : PROGRAM;
  const name = ` ${truncateStart(status?.name ?? source.name, Math.floor(columns / 4))}`;
  const unanswered = snapshot.connection === 'failed' ? NOT_KNOWN : CONNECTING;
  const condition = status === null ? unanswered : conditionOf(status, stored !== null);
  const otherWidth = program.length + name.length + condition.text.length + mode.length + 6;
  return (
    <Text wrap="truncate">
      <Text bold inverse>
        {program}
      </Text>
      <Text bold>{`${name}  `}</Text>
      <Text bold {...textColour(dashboard, condition.meaning)}>
        {condition.text}
      </Text>
      {stored === null ? null : (
        <LastAlive {...{ dashboard, stored }} width={columns - otherWidth} />
      )}
      {status === null || stored !== null ? null : (
        <Progress {...{ dashboard, status, snapshot }} width={columns - otherWidth} />
      )}
      <Text>{mode === '' ? '' : '  '}</Text>
      <Text bold inverse {...textColour(dashboard, 'warning')}>
        {mode}
      </Text>
    </Text>
  );
}

const NOT_KNOWN = { text: 'UNKNOWN', meaning: 'faint' } as const;
const CONNECTING = { text: 'connecting', meaning: 'faint' } as const;

interface LastAliveProps {
  readonly dashboard: Dashboard;
  readonly stored: StoredState;
  readonly width: number;
}

function LastAlive({ dashboard, stored: { outlook, readAtMs }, width }: LastAliveProps) {
  const { lastSession, lastAliveAt } = outlook;
  const badge = lastSession === 'crashed' ? ' CRASHED ' : '';
  const seconds = lastAliveAt === null ? 0 : (readAtMs - Date.parse(lastAliveAt)) / 1000;
  const age = seconds >= 1 ? `, ${formatPeriod(seconds)} ago` : '';
  const texts =
    lastAliveAt === null
      ? []
      : [
          ` last known alive ${localTimeOf(lastAliveAt)}${age}`,
          ` last known alive ${localTimeOf(lastAliveAt)}`,
          ` last alive ${localTimeOf(lastAliveAt)}`,
          ` ${localTimeOf(lastAliveAt)}`,
        ];
  return (
    <>
      <Text>{badge === '' ? ' ' : '  '}</Text>
      <Text bold inverse {...textColour(dashboard, 'bad')}>
        {badge}
      </Text>
      <Text>{texts.find((text) => badge.length + text.length <= width)}</Text>
    </>
  );
}

interface ProgressProps {
  readonly dashboard: Dashboard;
  readonly status: MirrorStatus;
  readonly snapshot: Snapshot;
  readonly width: number;
}

/** A bar, and as many of the values as fit beside it. */
function Progress({ dashboard, status, snapshot, width }: ProgressProps) {
  const check = shownCheck(status);
  const share = check === null ? doneShare(status.recovery) : checkedShare(check);
  // A bar would reassure beside a problem that recovery does not solve.
  if (check === null && ((share === 1 && status.health !== 'ok') || waitsForLeg(status)))
    return <Text>{`  ${formatClientLatency(snapshot)}`}</Text>;
  const isPaused = check?.state === 'paused';
  const job = check ?? (status.activity === 'recovering' ? status.recovery : null);
  const speed = describeSpeed(isPaused ? null : job);
  const inSync = share === 1 && check === null ? ' in sync' : '';
  const done = formatPercent(share) + (isPaused ? ' checked, paused' : inSync);
  const [text = ''] = [speed, speed.slice(1), []]
    .map((shown) => ['', done, ...shown, formatClientLatency(snapshot)])
    .map((values) => values.join('  '))
    .filter((values, index) => values.length + BAR_MIN <= width || index === 2);
  const barWidth = Math.max(BAR_MIN, Math.min(BAR_MAX, width - text.length));
  return (
    <>
      <Text>{'  '}</Text>
      <ProgressBar dashboard={dashboard} share={share} width={barWidth} />
      <Text>{text}</Text>
    </>
  );
}

function describeSpeed(
  job: Pick<MirrorStatus['recovery'], 'bytesPerSecond' | 'etaSeconds'> | null,
): string[] {
  if (job === null) return [];
  const timeLeft = job.etaSeconds === null ? [] : [`${formatEta(job.etaSeconds)} left`];
  return [formatRate(job.bytesPerSecond), ...timeLeft];
}

/** The latency that 99 % of the clients' reads, or of their writes, did not exceed. */
function formatClientLatency({ latest }: Snapshot): string {
  const { read, write } = latest?.latencyMicros ?? {};
  const worst = Math.max(read?.p99 ?? 0, write?.p99 ?? 0);
  return `latency ${formatLatency(worst === 0 ? null : worst)}`;
}

/** Reasons why the screen does not show everything, or does not accept all keys. */
function formatMode({ watch, map, settings, eventFilter }: Dashboard): string {
  // In a demonstration, a newcomer would take it for a state of the mirror.
  const showsReadOnly = settings.readOnly && watch.source.kind === 'live' && !settings.isDemo;
  const modes = [
    watch.snapshot.connection === 'failed' ? 'NO ANSWER' : null,
    watch.source.kind === 'live' ? null : watch.source.kind.toUpperCase(),
    watch.isFrozen ? 'FROZEN' : null,
    eventFilter === '' ? null : 'FILTER',
    showsReadOnly ? 'READ-ONLY' : null,
    map.isSlow ? `SLOW ${Math.ceil(map.bytes / 1024)} KiB` : null,
  ].filter((mode) => mode !== null);
  return modes.length === 0 ? '' : ` ${modes.join(', ')} `;
}

/** Always has two rows, so that the map keeps its place. Without a step it shows the clients. */
export function Alert({ dashboard }: { readonly dashboard: Dashboard }) {
  const { meaning, answer, notes, step, keys } = alertOf(dashboard);
  const { columns } = dashboard.layout;
  const arrow = step === '' ? ' ' : dashboard.settings.traits.ascii ? ' -> ' : ' → ';
  const width = columns - arrow.length;
  // The key is never cut off.
  const key = keys.find((one) => widthOf(step + one) <= width) ?? keys.at(-1) ?? '';
  const isQuiet = meaning === 'good' && keys.length === 0;
  return (
    <>
      <Text wrap="truncate">
        <Text bold {...textColour(dashboard, meaning)}>{` ${answer}`}</Text>
        <Text {...textColour(dashboard, 'faint')}>
          {fitNotes(notes, columns - 1 - widthOf(answer))}
        </Text>
      </Text>
      <Text wrap="truncate">
        <Text {...textColour(dashboard, 'faint')}>{arrow}</Text>
        <Text {...textColour(dashboard, isQuiet ? 'faint' : null)}>
          {truncateEnd(step, width - key.length)}
        </Text>
        <Text bold {...textColour(dashboard, 'accent')}>
          {key}
        </Text>
      </Text>
    </>
  );
}

interface AlertText {
  readonly meaning: Meaning;
  readonly answer: string;
  /** They follow the answer as far as they fit. */
  readonly notes: readonly string[];
  readonly step: string;
  /** The ways to name the keys after the step, the longest first. */
  readonly keys: readonly string[];
}

function fitNotes(notes: readonly string[], width: number): string {
  const text = notes.length === 0 ? '' : `  ${notes.join('; ')}`;
  return text === '' || widthOf(text) <= width ? text : fitNotes(notes.slice(0, -1), width);
}

const WHY = ['   Press w for details.', '   Press w', '  [w]'];
const DO_IT = ['   Press ! to do it, w for details.', '   Press !', '  [!]'];

/** The command that `!` opens. */
const advisedCommand = (dashboard: Dashboard): string | undefined =>
  dashboard.canChangeMirror ? advisedActions(dashboard)[0]?.command : undefined;

function alertOf(dashboard: Dashboard): AlertText {
  const { connectionError, status, at, alarmSince } = dashboard.watch.snapshot;
  if (connectionError !== null) {
    const { message, hint } = connectionError;
    const answer = verdictOfFailure(connectionError, dashboard.layout.columns - 1);
    const notes = status === null ? [] : ['this is its last known state'];
    const keys = advisedCommand(dashboard) ? DO_IT : WHY;
    return { meaning: 'bad', answer, notes, step: hint || message, keys };
  }
  if (status === null) return { meaning: 'faint', answer: '', notes: [], step: '', keys: [] };
  const { text, step } = status.verdict;
  const lasted = alarmSince === null ? [] : [`noticed ${formatElapsed(at - alarmSince)} ago`];
  const longStep = findLongStep(status, dashboard.layout.columns);
  const isStepShown = longStep !== null || step === firstStep(status.advice, status.legs);
  return {
    meaning: meaningOfVerdict(status),
    answer: text,
    notes: status.attention.status === '' ? describeCheckAndHooks(status) : lasted,
    step: longStep ?? (step || describeClients(status)),
    keys: keysFor(dashboard, status, isStepShown),
  };
}

/** The step of the verdict is made for so many columns. */
const VERDICT_COLUMNS = 80;

/** An advised command that is too long for the verdict, if it fits this terminal. */
function findLongStep({ advice, legs }: MirrorStatus, columns: number): string | null {
  if (!advice[0]?.commands.length || firstStep(advice, legs) !== null) return null;
  return firstStep(advice, legs, STEP_COLUMNS_MAX + columns - VERDICT_COLUMNS);
}

/** The most urgent comes first. */
function describeCheckAndHooks(status: MirrorStatus): string[] {
  const { checkSchedule, hooks, incidents, backup } = status;
  return [
    // The row of the protections has those for alerts.
    ...(hooks?.some((hook) => hook.failure && !isAlertHook(hook)) ? ['a hook has failed'] : []),
    ...(incidents.length === 0
      ? []
      : [`${incidents.length} ${incidents.length === 1 ? 'incident' : 'incidents'}: see status`]),
    ...(status.interruptedRanges.length === 0 ? [] : ['interrupted writes: see status']),
    ...(backup === null ? [] : [formatLastBackup(backup, status)]),
    ...(checkSchedule === null ? [] : [formatLastCheck(status)]),
  ];
}

function describeClients(status: ShownStatus): string {
  const { io, exports, nodes, attached } = status;
  if (!status.active) return 'it serves no clients until it is activated';
  if (nodes.length > 0) return formatNodes(status);
  const clients = io.connections ?? 0;
  const count = `${clients} ${clients === 1 ? 'client' : 'clients'}`;
  if (attached) return `attached as ${formatAttached(attached)}; ${count}`;
  return exports.length === 0 ? '' : `${count} connected to ${exports.join(' ')}`;
}

/**
 * `!` takes the first step of the advice that needs no other program. Without `isStepShown`, other
 * words stand in for the first step, and they may not say what its command does.
 */
function keysFor(
  dashboard: Dashboard,
  status: MirrorStatus,
  isStepShown: boolean,
): readonly string[] {
  const { advice, attention, activity } = status;
  const command = advisedCommand(dashboard);
  if (attention.status === '') return command ? ['   Press ! to activate it.', '  [!]'] : [];
  if (command && advice[0]?.command === null)
    return [`   Or press ! for ${command}, w for details.`, `   Or ! for ${command}`, ...WHY];
  if (command && isStepShown) return DO_IT;
  if (command) return [`   Press ! for ${command}, w for details.`, `   ! for ${command}`, ...WHY];
  const canPause = dashboard.canChangeMirror && activity === 'recovering';
  return canPause ? ['   Press p to pause, w for details.', ...WHY] : WHY;
}
