/** The list of mirrors in the state directory. */

import { printable } from '../../core/printable.ts';
import { formatBytes, formatLegCount } from '../../core/sizes.ts';
import { isUnknown } from '../../schema/status/mirror-status.ts';
import { formatActivity, formatFaultState } from '../../status/format-activity.ts';
import type { Dashboard } from '../dashboard.ts';
import { formatEta, formatPercent, shortenLegPaths } from '../format-values.ts';
import { onlyRecovers } from '../mirror-condition.ts';
import type { ListedMirror } from '../state-directory.ts';
import { doneShare } from '../watch/recovery-estimate.ts';
import type { OverlayLine, OverlayOf } from './overlay.ts';

export function visibleMirrors(
  { mirrors, watch }: Dashboard,
  { onlyProblems }: OverlayOf<'mirrors'>,
): readonly ListedMirror[] {
  // The list is read less often than the open mirror, whose row must agree with the other panels.
  const { status, connection } = watch.snapshot;
  const open = watch.source.kind === 'live' && connection !== 'failed' ? status : null;
  const current = mirrors.map((one) => {
    if (one.name !== open?.name) return one;
    // No daemon reports an activation that waits.
    const waiting = ('status' in one && one.status.waiting) || null;
    return { name: one.name, status: { ...open, waiting } };
  });
  return onlyProblems ? current.filter(hasProblem) : current;
}

function hasProblem(mirror: ListedMirror): boolean {
  if ('fault' in mirror) return true;
  return mirror.status.active && mirror.status.health !== 'ok';
}

export function selectedMirror(dashboard: Dashboard, overlay: OverlayOf<'mirrors'>): number {
  const mirrors = visibleMirrors(dashboard, overlay);
  const shown = mirrors.findIndex(({ name }) => name === dashboard.watch.source.name);
  return Math.min(overlay.selected ?? Math.max(0, shown), mirrors.length - 1);
}

export function mirrorLines(
  dashboard: Dashboard,
  overlay: OverlayOf<'mirrors'>,
  size: { readonly width: number; readonly height: number },
): OverlayLine[] {
  const mirrors = visibleMirrors(dashboard, overlay);
  const nameWidth = Math.max(8, ...mirrors.map(({ name }) => name.length));
  const formatRow = (cells: readonly string[]) =>
    alignColumns(cells, nameWidth).slice(0, size.width).padEnd(size.width);
  const selected = selectedMirror(dashboard, overlay);
  const height = Math.max(1, size.height - 2);
  const first = Math.max(0, Math.min(selected - height + 1, mirrors.length - height));
  const rows = mirrors.slice(first, first + height).map(
    (mirror, index): OverlayLine => ({
      text: formatRow(cellsOf(mirror)),
      style: first + index === selected ? 'selected' : styleOf(mirror),
    }),
  );
  return [
    { text: formatRow(HEADINGS), style: 'faint' },
    ...(rows.length === 0 ? [emptyLine(dashboard, overlay)] : rows),
    { text: keyHints(dashboard, overlay), style: 'faint' },
  ];
}

const HEADINGS = ['NAME', 'HEALTH', 'ACTIVITY', 'IN SYNC', 'LEFT', 'SIZE', 'DETAILS'] as const;

function alignColumns(cells: readonly string[], nameWidth: number): string {
  const [name = '', health = '', activity = '', inSync = '', eta = '', size = '', details = ''] =
    cells;
  const texts = [name.padEnd(nameWidth), health.padEnd(10), activity.padEnd(10)];
  const numbers = [inSync.padStart(7), eta.padStart(8), size.padStart(10)];
  return [...texts, ...numbers, ` ${details}`].join(' ');
}

function emptyLine({ mirrors }: Dashboard, { onlyProblems }: OverlayOf<'mirrors'>): OverlayLine {
  return onlyProblems && mirrors.length > 0
    ? { text: `None of ${mirrors.length} mirrors has a problem.`, style: 'good' }
    : { text: 'No mirror has been found yet.', style: 'faint' };
}

function keyHints({ canChangeMirror }: Dashboard, { onlyProblems }: OverlayOf<'mirrors'>): string {
  return [
    'arrows: select',
    'enter: open',
    onlyProblems ? '!: all' : '!: problems',
    ...(canChangeMirror ? ['c: create'] : []),
    'esc: close',
  ].join('   ');
}

function cellsOf(mirror: ListedMirror): readonly string[] {
  if ('fault' in mirror)
    return [mirror.name, formatFaultState(mirror.fault), '', '', '', '', mirror.fault.message];
  const { name, health, activity, active, sizeBytes, recovery, attention, legs } = mirror.status;
  const { waiting } = mirror.status;
  // The column is too narrow for `not active here`.
  const doing = isUnknown(mirror.status, 'activity') ? 'unknown' : formatActivity(mirror.status);
  const details = [
    ...(waiting ? [`waits for ${printable(waiting.name)}`] : []),
    attention.status === '' ? formatLegCount(legs.length) : attention.status,
  ];
  return [
    name,
    onlyRecovers(mirror.status) ? 'RECOVERING' : health.toUpperCase(),
    waiting ? (waiting.standby ? 'standby' : 'waiting') : doing,
    formatPercent(doneShare(recovery)),
    active && activity === 'recovering' ? formatEta(recovery.etaSeconds) : '',
    formatBytes(sizeBytes),
    shortenLegPaths(details.join('; '), mirror.status),
  ];
}

function styleOf(mirror: ListedMirror): OverlayLine['style'] {
  if ('fault' in mirror) return 'bad';
  const { active, health } = mirror.status;
  if (!active) return 'faint';
  if (onlyRecovers(mirror.status)) return 'plain';
  return ({ ok: 'plain', degraded: 'warning', failed: 'bad', unknown: 'plain' } as const)[health];
}
