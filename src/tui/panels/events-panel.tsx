/** Panel with the events that match the filter, newest last. */
import { Text } from 'ink';
import type { EngineEvent } from '../../schema/event.ts';
import type { Dashboard } from '../dashboard.ts';
import { formatEventTime, shortenLegPaths } from '../format-values.ts';
import { type Meaning, textColour } from '../ink-colours.ts';
import type { PanelProps } from './panel.tsx';

const MEANING_OF: Readonly<Record<EngineEvent['kind'], Meaning | null>> = {
  good: 'good',
  plain: null,
  warning: 'warning',
  bad: 'bad',
};

export function EventsPanel({ dashboard, status, height }: PanelProps) {
  const { eventFilter, scrolls } = dashboard;
  const matching = findEvents(dashboard);
  const end = matching.length - Math.min(scrolls.events, Math.max(0, matching.length - height));
  const events = matching.slice(Math.max(0, end - height), end);
  if (events.length === 0) {
    const text = eventFilter === '' ? 'No events.' : `No event contains "${eventFilter}".`;
    return <Text {...textColour(dashboard, 'faint')}>{text}</Text>;
  }
  return events.map(({ number, at, kind, text }) => (
    <Text key={number} wrap="truncate">
      <Text {...textColour(dashboard, 'faint')}>{`${formatEventTime(at)} `}</Text>
      <Text {...textColour(dashboard, MEANING_OF[kind])}>{shortenLegPaths(text, status)}</Text>
    </Text>
  ));
}

function findEvents({ watch, eventFilter }: Dashboard): readonly EngineEvent[] {
  const wanted = eventFilter.toLowerCase();
  return watch.snapshot.events.filter(({ text }) => text.toLowerCase().includes(wanted));
}

/** Describes the active filter; empty without one. */
export function formatFilter({ dashboard }: PanelProps): string {
  const { eventFilter, watch } = dashboard;
  if (eventFilter === '') return '';
  const count = `${findEvents(dashboard).length} of ${watch.snapshot.events.length}`;
  return `${count} with "${eventFilter}"`;
}
