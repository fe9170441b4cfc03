/** The two rows above the map: its legend, and a title with regions, checksums and cursor. */

import { Text } from 'ink';
import { formatBytes, formatCount, formatRegions } from '../../core/sizes.ts';
import { crashResyncBytes } from '../../schema/status/crash-resync.ts';
import { isUnknown, type MirrorStatus } from '../../schema/status/mirror-status.ts';
import type { Dashboard } from '../dashboard.ts';
import { formatPercent } from '../format-values.ts';
import { legendColour, textColour } from '../ink-colours.ts';
import { APPEARANCE_LABELS, appearanceOf } from '../panels/region-detail.ts';
import type { TerminalTraits } from '../terminal/terminal-traits.ts';
import { glyphOf } from './cell-styles.ts';
import {
  fitItems,
  formatItem,
  machineItems,
  missingItems,
  shadeItems,
  stateItems,
  widthOfItems,
} from './legend.ts';

/** Least width of the terminal for a legend with states that do not occur. */
const WIDE_COLUMNS = 110;

export function Legend({ dashboard }: { readonly dashboard: Dashboard }) {
  const { settings, layout, map, watch } = dashboard;
  const { depth, ascii } = settings.traits;
  const { status } = watch.snapshot;
  const isWide = layout.columns >= WIDE_COLUMNS;
  const itemsFor = (mirror: MirrorStatus) => {
    if (map.content === 'machines') return machineItems(mirror, watch.machines);
    if (map.content === 'missing') return missingItems(mirror);
    const states = stateItems(mirror, map.canvas.head !== null, isWide);
    return [...states, ...shadeItems(mirror, watch.regionMap?.shades)];
  };
  const gap = isWide ? 6 : 4;
  const shown = status === null ? [] : fitItems(itemsFor(status), layout.columns, gap);
  const hasCounts = status !== null && shown.some(({ count }) => count !== undefined);
  const unit = hasCounts ? ` (regions of ${formatBytes(status.regionSizeBytes)})` : '';
  const hasRoom = widthOfItems(shown, gap) + unit.length <= layout.columns;
  return (
    <Text wrap="truncate">
      {/* ink omits rows without text. */}
      {shown.length === 0 ? ' ' : ''}
      {shown.map((item) => (
        <Text key={item.colour}>
          <Text {...legendColour(dashboard, item.colour)}>
            {` ${depth === 0 || ascii ? glyphOf(item.colour, ascii) : '■'}`}
          </Text>
          <Text {...textColour(dashboard, item.count === 0 ? 'faint' : null)}>
            {` ${formatItem(item)} ${isWide ? '  ' : ''}`}
          </Text>
        </Text>
      ))}
      <Text {...textColour(dashboard, 'faint')}>{hasRoom ? unit : ''}</Text>
    </Text>
  );
}

export function MapTitle({ dashboard }: { readonly dashboard: Dashboard }) {
  const { layout, map, settings } = dashboard;
  const dash = settings.traits.ascii ? '-' : '─';
  const right = map.cursor === null ? '' : ` ${formatCursor(dashboard, map.cursor)} `;
  const left = ` ${fitWindow(dashboard)} `;
  const free = layout.columns - left.length - right.length - 3;
  const coverage = formatCoverage(dashboard, right === '' ? '' : dash, free - 1);
  const line = Math.max(1, free - coverage.length);
  return (
    <Text wrap="truncate">
      <Text {...textColour(dashboard, 'accent')}>{dash.repeat(2)}</Text>
      <Text bold {...textColour(dashboard, 'accent')}>
        {left}
      </Text>
      <Text {...textColour(dashboard, 'accent')}>{dash.repeat(line)}</Text>
      <Text {...textColour(dashboard, 'accent')}>{coverage}</Text>
      <Text bold>{right}</Text>
      <Text {...textColour(dashboard, 'accent')}>{dash}</Text>
    </Text>
  );
}

function coveredShare(status: MirrorStatus): number | null {
  const { checksums, sizeBytes } = status;
  if (checksums === null || isUnknown(status, 'checksums.coveredBytes')) return null;
  return checksums.coveredBytes / sizeBytes;
}

/** What a crash would cost and the share that has checksums, as far as they fit into `width`. */
function formatCoverage({ watch }: Dashboard, end: string, width: number): string {
  const { status } = watch.snapshot;
  if (status === null) return '';
  const resyncBytes = crashResyncBytes(status);
  const resync = resyncBytes ? formatBytes(resyncBytes) : null;
  const share = status.checksums && formatPercent(coveredShare(status));
  const texts = [
    [resync && `a crash would resync ${resync}`, share && `checksums cover ${share}`],
    [resync && `a crash resyncs ${resync}`, share && `checksums ${share}`],
    [resync && `a crash resyncs ${resync}`, share && `sums ${share}`],
    [resync && `a crash resyncs ${resync}`],
    [share && `sums ${share}`],
  ]
    .map((parts) => parts.filter(Boolean).join(', '))
    .map((text) => text && ` ${text} ${end}`);
  return texts.find((text) => text !== '' && text.length <= width) ?? '';
}

/** ` a crash resyncs 1023.9 MiB `, and the dashes and blanks of the title. */
const CRASH_COLUMNS = 34;

/** The size, and then the hint, give way to what a crash would resync. */
function fitWindow(dashboard: Dashboard): string {
  const { watch, layout, map } = dashboard;
  const { status } = watch.snapshot;
  const full = formatWindow(dashboard, 'all');
  if (status === null || map.cursor !== null || !crashResyncBytes(status)) return full;
  const fitting = [full, formatWindow(dashboard, 'hint')].find(
    (text) => text.length + CRASH_COLUMNS <= layout.columns,
  );
  return fitting ?? formatWindow(dashboard, 'none');
}

function formatWindow(
  { map, settings, watch, layout }: Dashboard,
  extras: 'all' | 'hint' | 'none',
): string {
  if (watch.regionMap === null) return '';
  const { window, regionCount, canvas, order, content } = map;
  const perCell = canvas.regionsPerCell;
  const to = settings.traits.ascii ? '-' : '–';
  const last = window.first + window.count - 1;
  const { status } = watch.snapshot;
  const hasRoom = content === 'states' && (map.cursor === null || layout.columns >= WIDE_COLUMNS);
  const size =
    status !== null && hasRoom && extras === 'all' ? `${formatBytes(status.sizeBytes)}, ` : '';
  const regions =
    window.count === regionCount
      ? `${size}${regionCount === 1 ? '' : 'all '}${formatRegions(regionCount)}`
      : `regions ${formatCount(window.first)} ${to} ${formatCount(last)} of ${formatCount(regionCount)}`;
  const use = watch.machines.isUnknown ? 'marks and claims are UNKNOWN' : 'marks and claims';
  const subject = { states: '', missing: 'legs out of sync: ', machines: `${use}: ` }[content];
  return [
    `${subject}${regions}`,
    ...formatCell(perCell, extras === 'none' ? null : fewHint(settings.traits)),
    ...(order === 'hilbert' ? ['Hilbert curve'] : []),
  ].join(', ');
}

function formatCell(regions: number, hint: string | null): string[] {
  if (regions <= 1) return [];
  return [`${formatCount(regions)} per cell${hint === null ? '' : ` (${hint})`}`];
}

/** Explains how the map shows a state that only a few regions of a cell have. */
function fewHint({ depth, ascii }: TerminalTraits): string {
  return depth === 0 || ascii ? 'lower case: a few' : '● •: a few';
}

function formatCursor({ watch, layout }: Dashboard, region: number): string {
  if (watch.regionMap === null) return '';
  const regionSize = watch.snapshot.status?.regionSizeBytes ?? 0;
  const label = APPEARANCE_LABELS[appearanceOf(watch.regionMap, region)];
  return layout.columns < WIDE_COLUMNS
    ? `#${formatCount(region)} ${label}`
    : `region ${formatCount(region)}: ${label}, offset ${formatCount(region * regionSize)}`;
}
