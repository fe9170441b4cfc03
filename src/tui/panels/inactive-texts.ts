/** Describes an inactive mirror, for its panels and for the screen reader. */

import { formatRegions } from '../../core/sizes.ts';
import type { RegionBitset } from '../../engine/log/region-bitset.ts';
import { describeSession, MARKED_AT_CRASH } from '../../forensics/log/outlook.ts';
import { formatRange, spansOf } from '../../forensics/log/region-ranges.ts';
import { formatIncident } from '../../schema/trouble-record.ts';
import { localTimeOf } from '../../status/format-activity.ts';
import { formatRegionBytes, truncateStart } from '../format-values.ts';
import type { Meaning } from '../ink-colours.ts';
import type { StoredState } from '../watch/stored-state.ts';

export type Paragraph = readonly [text: string, meaning: Meaning | null];

const RANGES_LISTED_MAX = 100;

export function describeStored(stored: StoredState): string[] {
  const paragraphs = [...describeEnd(stored), describeMarks(stored)];
  return [...paragraphs.map(([text]) => text), `the next activation ${stored.outlook.next}`];
}

export function describeNext({ outlook, inSync }: StoredState): Paragraph[] {
  if (outlook.isRefused) return [[outlook.next, 'bad']];
  const regions = inSync.nextSet(0) === null ? '' : listMarks(inSync);
  return [
    [outlook.next, null],
    [regions && `regions ${regions}`, 'faint'],
  ];
}

export function describeEnd({ outlook, status }: StoredState): Paragraph[] {
  const { lastSession, lastAliveAt } = outlook;
  const [ending = 'it is not known how it has ended'] = describeSession({
    lastSession,
    lastAliveAt: null,
  });
  const alive = lastAliveAt === null ? [] : [`last known alive ${localTimeOf(lastAliveAt)}`];
  return [
    [ending, lastSession === 'crashed' ? 'bad' : null],
    ...alive.map((text): Paragraph => [text, null]),
    ...status.incidents.map((one): Paragraph => [`incident: ${formatIncident(one)}`, 'warning']),
  ];
}

export function describeLog(stored: StoredState, width: number): Paragraph[] {
  const { type, path } = stored.status.log;
  return [
    [`${type} ${truncateStart(path ?? '', width - type.length - 1)}`, 'faint'],
    describeMarks(stored),
    [stored.logBits === null ? '' : listMarks(stored.logBits), null],
  ];
}

function describeMarks({ logBits, status, outlook }: StoredState): Paragraph {
  if (status.log.type === 'core') return ['a core log ends with its daemon', null];
  if (logBits === null) {
    const isNew = outlook.lastSession === 'none';
    return isNew ? ['the log is not written yet', null] : ['the log cannot be read', 'bad'];
  }
  const marked = logBits.regionCount - logBits.count();
  if (marked === 0) return ['no region is marked', 'good'];
  const meaning = outlook.lastSession === 'crashed' ? MARKED_AT_CRASH : 'not in sync';
  return [
    `${formatRegionBytes(marked, status)} in ${formatRegions(marked)} ${marked === 1 ? 'was' : 'were'} ${meaning}`,
    'warning',
  ];
}

function listMarks(cleanBits: RegionBitset): string {
  const ranges: string[] = [];
  for (const span of spansOf(cleanBits, false)) {
    if (ranges.length === RANGES_LISTED_MAX) return `${ranges.join(', ')}, …`;
    ranges.push(formatRange(span));
  }
  return ranges.join(', ');
}
