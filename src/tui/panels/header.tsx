/** The first three rows: health and progress of the mirror, what is wrong, and what to do. */

import { Text } from 'ink';
import { formatPeriod } from '../../core/sizes.ts';
import { widthOf } from '../../core/text-width.ts';
import { formatLastAlive } from '../../forensics/log/outlook.ts';
import type { MirrorStatus, ShownStatus } from '../../schema/status/mirror-status.ts';
import { formatAttached, formatNodes } from '../../status/format-peers.ts';
import type { Dashboard } from '../dashboard.ts';
import {
  formatElapsed,
  formatEta,
  formatLastBackup,
  formatLastCheck,
  formatLatency,
  formatPercent,
  formatRate,
  shortenLegPaths,
  truncateEnd,
  truncateStart,
} from '../format-values.ts';
import { type Meaning, textColour } from '../ink-colours.ts';
import { conditionOf } from '../mirror-condition.ts';
import { needsAction, type Snapshot } from '../watch/mirror-watch.ts';
import { doneShare } from '../watch/recovery-estimate.ts';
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
  const condition = status === null ? CONNECTING : conditionOf(status, stored !== null);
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

const CONNECTING = { text: 'connecting to the engine', meaning: 'faint' } as const;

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
          ` last known alive ${formatLastAlive(lastAliveAt)}${age}`,
          ` last known alive ${formatLastAlive(lastAliveAt)}`,
          ` last alive ${formatLastAlive(lastAliveAt)}`,
          ` ${formatLastAlive(lastAliveAt)}`,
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
  const share = doneShare(status.recovery);
  const speed =
    status.activity === 'recovering'
      ? [
          formatRate(status.recovery.bytesPerSecond),
          `${formatEta(status.recovery.etaSeconds)} left`,
        ]
      : [];
  const [text = ''] = [speed, speed.slice(1), []]
    .map((shown) => ['', formatPercent(share), ...shown, formatClientLatency(snapshot)])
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

/** The latency that 99 % of the clients' reads, or of their writes, did not exceed. */
function formatClientLatency({ latest }: Snapshot): string {
  const { read, write } = latest?.latencyMicros ?? {};
  const worst = Math.max(read?.p99 ?? 0, write?.p99 ?? 0);
  return `latency ${formatLatency(worst === 0 ? null : worst)}`;
}

/** Reasons why the screen does not show everything, or does not accept all keys. */
function formatMode({ watch, map, settings, eventFilter }: Dashboard): string {
  const modes = [
    watch.snapshot.connection === 'failed' ? 'NO ENGINE' : null,
    watch.source.kind === 'live' ? null : watch.source.kind.toUpperCase(),
    watch.isFrozen ? 'FROZEN' : null,
    eventFilter === '' ? null : 'FILTER',
    settings.readOnly && watch.source.kind === 'live' ? 'READ-ONLY' : null,
    map.isSlow ? `SLOW ${Math.ceil(map.bytes / 1024)} KiB` : null,
  ].filter((mode) => mode !== null);
  return modes.length === 0 ? '' : ` ${modes.join(', ')} `;
}

/** Always has two rows, so that the map keeps its place. Without a problem it shows the clients. */
export function Alert({ dashboard }: { readonly dashboard: Dashboard }) {
  const { meaning, problem, advice } = fitAlert(alertOf(dashboard), dashboard);
  const arrow = dashboard.settings.traits.ascii ? '->' : '→';
  return (
    <>
      <Text wrap="truncate">
        <Text {...textColour(dashboard, 'faint')}>{formatAlarmTime(dashboard)}</Text>
        <Text {...textColour(dashboard, meaning)}>{problem}</Text>
      </Text>
      <Text wrap="truncate">
        <Text {...textColour(dashboard, 'faint')}>{advice === '' ? ' ' : ` ${arrow} `}</Text>
        <Text
          bold={meaning !== 'faint'}
          {...textColour(dashboard, meaning === 'faint' ? 'faint' : null)}
        >
          {advice}
        </Text>
      </Text>
    </>
  );
}

interface AlertText {
  readonly meaning: Meaning;
  readonly problem: string;
  readonly advice: string;
}

const ARROW_WIDTH = 4;
const KEY_FOR_MORE = ' (w: more)';

/** Names the key that shows the whole text of a problem, if a row is too short for it. */
function fitAlert(alert: AlertText, dashboard: Dashboard): AlertText {
  const { meaning, problem, advice } = alert;
  const { columns } = dashboard.layout;
  const fits =
    widthOf(formatAlarmTime(dashboard) + problem) <= columns &&
    ARROW_WIDTH + widthOf(advice) <= columns;
  if (fits || meaning === 'faint') return alert;
  const width = columns - ARROW_WIDTH - KEY_FOR_MORE.length;
  return { ...alert, advice: `${truncateEnd(advice, width)}${KEY_FOR_MORE}`.trimStart() };
}

function alertOf(dashboard: Dashboard): AlertText {
  const { connectionError, status } = dashboard.watch.snapshot;
  if (connectionError !== null) {
    const { message, hint } = connectionError;
    const shown = status === null ? '' : '; this is its last known state';
    return { meaning: 'bad', problem: `${message}${shown}`, advice: hint };
  }
  if (status === null) return { meaning: 'faint', problem: '', advice: '' };
  const { attention, health } = status;
  if (attention.status === '') {
    return {
      meaning: 'faint',
      problem: `every region is in sync${describeCheckAndHooks(status)}`,
      advice: describeClients(status),
    };
  }
  return {
    meaning: health === 'failed' ? 'bad' : needsAction(status) ? 'warning' : 'accent',
    problem: shortenLegPaths(attention.status, status),
    advice: (attention.action === '' && formatNodes(status)) || addKeys(dashboard, status),
  };
}

function describeCheckAndHooks(status: MirrorStatus): string {
  const { checkSchedule, hooks, incidents, backup } = status;
  const parts = [
    ...(incidents.length === 0 ? [] : ['`status` lists incidents']),
    ...(backup === null ? [] : [formatLastBackup(backup, status)]),
    ...(checkSchedule === null ? [] : [formatLastCheck(checkSchedule, status)]),
    ...(hooks?.some(({ failure }) => failure !== null) ? ['a hook has failed'] : []),
  ];
  return parts.map((part) => `; ${part}`).join('');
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

/** Adds the keys for what the engine advises. */
function addKeys({ canChangeMirror }: Dashboard, status: MirrorStatus): string {
  const advice = status.attention.action;
  if (!canChangeMirror) return advice;
  if (advice !== '') return `${advice}   (a: actions)`;
  return status.activity === 'recovering' ? 'p pauses recovery, < and > limit it' : '';
}

/** How long the problem has lasted. It stands left of the problem, where it is never cut off. */
function formatAlarmTime({ watch }: Dashboard): string {
  const { at, alarmSince, connection } = watch.snapshot;
  if (alarmSince === null || connection === 'failed') return ' ';
  return ` ${formatElapsed(at - alarmSince).padStart(6)}  `;
}
