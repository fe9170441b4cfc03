/** Panel with the legs and spares: states and errors, as in `zpool status`, and their load. */

import { Text } from 'ink';
import { formatCount, formatDuration } from '../../core/sizes.ts';
import { padEnd, widthOf } from '../../core/text-width.ts';
import { shortLegNames } from '../../schema/leg-names.ts';
import { hasLapsed } from '../../schema/leg-sums.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import type { SpareStatus } from '../../schema/status/spare-status.ts';
import { countLegErrors, formatLastCheck, formatLegState } from '../../status/format-activity.ts';
import { countsFailedChecksums } from '../../status/protections.ts';
import type { Dashboard } from '../dashboard.ts';
import {
  formatLastBackup,
  formatLatency,
  formatPercent,
  formatRate,
  formatRegionBytes,
  formatShortCount,
  truncateStart,
  UNKNOWN,
} from '../format-values.ts';
import { type Meaning, textColour } from '../ink-colours.ts';
import { meaningOfLeg } from '../mirror-condition.ts';
import type { LegSample } from '../watch/rate-samples.ts';
import type { PanelProps } from './panel.tsx';

interface LegData {
  readonly leg: LegStatus;
  readonly sample: LegSample | undefined;
  readonly status: MirrorStatus;
}

interface Column {
  readonly title: string;
  readonly width: number;
  readonly text: (data: LegData) => string;
  readonly meaning?: (data: LegData) => Meaning | null;
}

/** A fourth digit would touch the column before it. */
const withFewDigits = (size: string): string => size.replace(/(?<=\d{3})\.\d/, '');

/** Both in bytes per second. */
const formatSpeed = (ofClients: number | undefined, ofJob: number): string =>
  ofClients === undefined
    ? UNKNOWN
    : withFewDigits(formatRate(ofClients + ofJob).replace('/s', ''));

/** The samples count only the requests of clients. A resync or a check adds its own speed. */
function jobSpeedOf({ leg, status }: LegData): { readonly read: number; readonly write: number } {
  const { activity, recovery, check } = status;
  const isStale = Boolean(leg.outOfSyncRegions);
  if (leg.works === false) return { read: 0, write: 0 };
  if (activity === 'checking')
    return { read: isStale ? 0 : (check?.bytesPerSecond ?? 0), write: 0 };
  const copied = activity === 'recovering' ? (recovery.bytesPerSecond ?? 0) : 0;
  return { read: leg.primary ? copied : 0, write: isStale ? copied : 0 };
}

const BRANCH_WIDTH = 5;
const PATH_WIDTH_MIN = 8;

/** From left to right. A column is shown only if `PRIORITIES` contains its title. */
const COLUMNS: readonly Column[] = [
  {
    title: 'STATE',
    /** As wide as the longest state. */
    width: 0,
    text: ({ leg }) => formatLegState(leg),
    meaning: ({ leg }) => meaningOfLeg(leg),
  },
  errorColumn('READ ERR', 'readErrors'),
  errorColumn('WRITE ERR', 'writeErrors'),
  errorColumn('COPY ERR', 'syncErrors'),
  errorColumn('FLUSH ERR', 'flushErrors'),
  {
    title: 'ERRORS',
    width: 7,
    text: ({ leg }) => (leg.readErrors === null ? UNKNOWN : formatShortCount(countLegErrors(leg))),
    meaning: ({ leg }) => (countLegErrors(leg) > 0 ? 'bad' : 'faint'),
  },
  {
    ...errorColumn('BAD BLOCKS', 'checksumErrors', (errors) => formatShortCount(errors, 10_000)),
    width: 11,
  },
  {
    title: 'LIFETIME',
    width: 9,
    text: ({ leg }) => formatShortCount(Math.max(leg.lifetimeErrors ?? 0, countLegErrors(leg))),
    meaning: ({ leg }) => (leg.lifetimeErrors ? 'warning' : 'faint'),
  },
  {
    title: 'TO SYNC',
    width: 9,
    text: ({ leg: { outOfSyncRegions: regions }, status }) =>
      regions === null ? UNKNOWN : withFewDigits(formatRegionBytes(regions, status)),
    meaning: ({ leg }) => (leg.outOfSyncRegions === 0 ? 'faint' : null),
  },
  {
    title: 'READ/S',
    width: 10,
    text: (data) => formatSpeed(data.sample?.readBytesPerSecond, jobSpeedOf(data).read),
  },
  {
    title: 'WRITE/S',
    width: 10,
    text: (data) => formatSpeed(data.sample?.writeBytesPerSecond, jobSpeedOf(data).write),
  },
  { title: 'MEDIAN', width: 8, text: ({ sample }) => formatLatency(sample?.p50Micros ?? null) },
  { title: 'LATENCY', width: 8, text: ({ sample }) => formatLatency(sample?.p99Micros ?? null) },
  {
    title: 'QUEUE',
    width: 6,
    text: ({ sample }) => (sample === undefined ? UNKNOWN : formatCount(sample.inFlight)),
  },
];

/** Shown if a leg is on another machine. */
const CONNECTION_COLUMNS: readonly Column[] = [
  {
    title: 'SUMS',
    width: 6,
    text: ({ leg: { sums }, status: { sizeBytes } }) =>
      sums === undefined ? UNKNOWN : formatPercent(Math.min(1, sums.coveredBytes / sizeBytes)),
    meaning: ({ leg: { sums }, status }) =>
      sums !== undefined && hasLapsed(sums, status.sizeBytes) ? 'warning' : 'faint',
  },
  {
    title: 'PING',
    width: 9,
    text: ({ leg: { connection } }) =>
      connection?.roundTripMs == null ? UNKNOWN : formatLatency(connection.roundTripMs * 1000),
  },
  {
    title: 'DROPS',
    width: 7,
    text: ({ leg: { connection } }) =>
      connection === null ? UNKNOWN : formatShortCount(connection.reconnects),
    meaning: ({ leg: { connection } }) => (connection?.connected === false ? 'bad' : 'faint'),
  },
];

/** Most important first. `ERRORS`, the sum of all errors, replaces the four columns of I/O errors. */
const PRIORITIES = [
  ...[
    'STATE',
    'ERRORS',
    'TO SYNC',
    'LIFETIME',
    'LATENCY',
    'WRITE/S',
    'READ/S',
    'SUMS',
    'BAD BLOCKS',
    'PING',
    'DROPS',
    'QUEUE',
    'MEDIAN',
  ],
  ...['READ ERR', 'WRITE ERR', 'COPY ERR', 'FLUSH ERR'],
];
const ERROR_COLUMNS = ['READ ERR', 'WRITE ERR', 'COPY ERR', 'FLUSH ERR'];
/** Only a daemon has values for the others. */
const STORED_COLUMNS = ['STATE', 'BAD BLOCKS', 'LIFETIME'];

export function LegsPanel(props: PanelProps) {
  const { dashboard, status, width, height } = props;
  const isInactive = dashboard.watch.snapshot.stored !== null;
  const fitting = columnsFor(width, status);
  const columns = fitting.filter(({ title }) => !isInactive || STORED_COLUMNS.includes(title));
  // With all columns, so that names and states stay where they are when the mirror is deactivated.
  const columnsWidth = fitting.reduce((sum, column) => sum + column.width, BRANCH_WIDTH + 1);
  const pathWidth = Math.max(PATH_WIDTH_MIN, width - columnsWidth);
  const names = namesOfRows(status, pathWidth);
  const titles = columns.map((column, index) => align(column.title, column.width, index)).join('');
  const first = firstLeg(dashboard, height - 1);
  const { selectedRow } = dashboard;
  const rows = [
    ...status.legs.map((leg) => (
      <LegRow
        key={leg.index}
        name={names[leg.index] ?? ''}
        {...{ panel: props, leg, pathWidth, columns }}
      />
    )),
    ...status.spares.map((spare, index) => (
      <SpareRow
        key={`${spare.path}@${spare.offsetBytes}`}
        name={names[status.legs.length + index] ?? ''}
        {...{ panel: props, spare, pathWidth }}
      />
    )),
  ].map((row, index) => (
    <Text key={row.key} wrap="truncate" inverse={index === selectedRow}>
      {index === selectedRow ? '>' : ' '}
      {row}
    </Text>
  ));
  return (
    <>
      <Text wrap="truncate" {...textColour(dashboard, 'faint')}>
        {`${' '.repeat(BRANCH_WIDTH)}${'LEG'.padEnd(pathWidth + 1)}${titles}`}
      </Text>
      {rows.slice(first, first + height - 1)}
    </>
  );
}

/** Of the legs, then the spares: their paths if all of them fit, otherwise their short names. */
function namesOfRows({ legs, spares }: MirrorStatus, width: number): string[] {
  const places = [...legs, ...spares];
  const paths = places.map(({ path }) => path);
  return paths.every((path) => widthOf(path) <= width) ? paths : shortLegNames(places);
}

/** The first of `count` rows that are shown. The selected one is among them. */
export function firstLeg({ scrolls, legWords, selectedRow }: Dashboard, count: number): number {
  const first = selectedRow < 0 ? scrolls.legs : selectedRow - count + 1;
  return Math.max(0, Math.min(first, legWords.length - count));
}

/** Describes which rows the panel shows; if it shows all, what is worth noting. */
export function formatVisibleLegs(props: PanelProps): string {
  const first = firstLeg(props.dashboard, props.height - 1);
  const { legs, takeover } = props.status;
  const length = props.dashboard.legWords.length;
  const rows = props.height - 1;
  if (rows < length) return `${first + 1} to ${first + rows} of ${length}`;
  if (takeover === null) return legs.length === 1 ? 'no redundancy' : '';
  const { inSeconds } = takeover;
  return inSeconds === null ? 'no takeover' : `spare in ${formatDuration(inSeconds)}`;
}

/** Names the last check and backup while a problem or a panel may hide them elsewhere. */
export function formatLegsFooter({ dashboard, status }: PanelProps): string {
  const { attention, checkSchedule, backup } = status;
  const parts = [
    backup && formatLastBackup(backup, status),
    checkSchedule && formatLastCheck(status),
  ];
  const isShownElsewhere = attention.status === '' && dashboard.layout.stripHeight > 0;
  return isShownElsewhere ? '' : parts.filter(Boolean).join('; ');
}

interface SpareRowProps {
  readonly panel: PanelProps;
  readonly spare: SpareStatus;
  readonly name: string;
  readonly pathWidth: number;
}

function SpareRow({ panel: { dashboard, width }, spare, name, pathWidth }: SpareRowProps) {
  const state = `spare, ${spare.state}`;
  // A spare has no further columns, so its name may take their room.
  const room = Math.max(pathWidth, width - BRANCH_WIDTH - 1 - state.length);
  const meaning = spare.state === 'ready' || spare.state === 'unknown' ? 'faint' : 'bad';
  return (
    <Text wrap="truncate">
      {`${' '.repeat(BRANCH_WIDTH - 1)}${padEnd(truncateStart(name, room), pathWidth)} `}
      <Text bold={meaning === 'bad'} {...textColour(dashboard, meaning)}>
        {state}
      </Text>
    </Text>
  );
}

interface LegRowProps {
  readonly panel: PanelProps;
  readonly leg: LegStatus;
  readonly name: string;
  readonly pathWidth: number;
  readonly columns: readonly Column[];
}

function LegRow({ panel, leg, name, pathWidth, columns }: LegRowProps) {
  const { dashboard, status } = panel;
  const data: LegData = { leg, status, sample: dashboard.watch.snapshot.latest?.legs[leg.index] };
  const isLast = leg.index === status.legs.length - 1;
  const [branch, corner, star] = dashboard.settings.traits.ascii
    ? ['|', '`', '*']
    : ['├', '└', '★'];
  return (
    <Text wrap="truncate">
      <Text {...textColour(dashboard, 'faint')}>{`${isLast ? corner : branch} `}</Text>
      <Text {...textColour(dashboard, 'accent')}>{leg.primary ? `${star} ` : '  '}</Text>
      <Text bold={leg.primary}>{`${padEnd(truncateStart(name, pathWidth), pathWidth)} `}</Text>
      {columns.map((column, index) => {
        const meaning = column.meaning?.(data) ?? null;
        return (
          <Text key={column.title} bold={meaning === 'bad'} {...textColour(dashboard, meaning)}>
            {align(column.text(data), column.width, index)}
          </Text>
        );
      })}
    </Text>
  );
}

/** The first column contains text, the others numbers. */
function align(text: string, width: number, column: number): string {
  return column === 0 ? text.padEnd(width) : text.padStart(width);
}

function columnsFor(panelWidth: number, status: MirrorStatus): readonly Column[] {
  const { legs } = status;
  const stateWidth = Math.max('STATE'.length, ...legs.map((leg) => formatLegState(leg).length)) + 1;
  const hasRemoteLeg = legs.some(({ connection }) => connection !== null);
  const columns = [...COLUMNS, ...(hasRemoteLeg ? CONNECTION_COLUMNS : [])]
    .filter(({ title }) => title !== 'BAD BLOCKS' || countsFailedChecksums(status))
    .filter(({ title }) => title !== 'LIFETIME' || legs.some((leg) => leg.lifetimeErrors))
    .filter(({ title }) => title !== 'SUMS' || legs.some(({ sums }) => sums !== undefined))
    .map((column) => (column.title === 'STATE' ? { ...column, width: stateWidth } : column));
  const fitting = new Set<string>();
  const nameWidth = Math.min(panelWidth / 2, Math.max(...shortLegNames(legs).map(widthOf)));
  let width = panelWidth - BRANCH_WIDTH - 1 - Math.max(PATH_WIDTH_MIN, nameWidth);
  for (const title of PRIORITIES) {
    width -= columns.find((column) => column.title === title)?.width ?? 0;
    if (width < 0) break;
    fitting.add(title);
  }
  if (ERROR_COLUMNS.every((title) => fitting.has(title))) fitting.delete('ERRORS');
  else for (const title of ERROR_COLUMNS) fitting.delete(title);
  return columns.filter(({ title }) => fitting.has(title));
}

type ErrorCount = 'readErrors' | 'writeErrors' | 'syncErrors' | 'flushErrors' | 'checksumErrors';

function errorColumn(
  title: string,
  count: ErrorCount,
  format: (errors: number) => string = formatCount,
): Column {
  return {
    title,
    width: 10,
    text: ({ leg }) => (leg[count] === null ? UNKNOWN : format(leg[count])),
    meaning: ({ leg }) => ((leg[count] ?? 0) > 0 ? 'bad' : 'faint'),
  };
}
