/** The panels for traffic, log, region and events, and the key bar. */
import { expect, test } from 'vitest';
import type { EngineEvent } from '../../../src/schema/event.ts';
import { EventsPanel, formatFilter } from '../../../src/tui/panels/events-panel.tsx';
import { KeyBar, keyLabels } from '../../../src/tui/panels/key-bar.tsx';
import { LogPanel } from '../../../src/tui/panels/log-panel.tsx';
import { PanelFrame } from '../../../src/tui/panels/panel.tsx';
import { RegionPanel } from '../../../src/tui/panels/region-panel.tsx';
import { TrafficPanel } from '../../../src/tui/panels/traffic-panel.tsx';
import type { Sample } from '../../../src/tui/watch/rate-samples.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { dashboardIn, textOf, textOfPanel } from '../render-dashboard.tsx';
import { ScriptedDirectory } from '../scripted-directory.ts';

const SAMPLE: Sample = {
  ...{ at: 10, seconds: 1, readBytesPerSecond: 2 ** 20, writeBytesPerSecond: 2 ** 21 },
  readsPerSecond: 12,
  ...{ writesPerSecond: 3400, logFlushesPerSecond: 5, logBytesPerSecond: 512 },
  ...{ logBusyShare: 0.25, recoveredBytesPerSecond: 0 },
  latencyMicros: {
    read: { p50: 100, p99: 380 },
    write: { p50: 200, p99: 2100 },
    flush: { p50: null, p99: null },
  },
  ...{ legs: [], dirtyRegions: 3 },
};

test('the traffic panel shows throughput, latencies and charts with their scales', () => {
  const dashboard = dashboardIn({ samples: [SAMPLE] });
  expect(textOfPanel(TrafficPanel, dashboard, 61, 5).split('\n')).toEqual([
    'read 1 MiB/s, 12/s             write 2 MiB/s, 3.4k/s',
    'p50 100 µs, p99 380 µs         p50 200 µs, p99 2.1 ms',
    '  1M                         :   2M                         :',
    '                             :                              :',
    '   0                         :    0                         :',
  ]);
});

test('a narrow traffic panel shows latencies, too', () => {
  const dashboard = dashboardIn({ samples: [SAMPLE] });
  expect(textOfPanel(TrafficPanel, dashboard, 30, 3).split('\n').slice(0, 2)).toEqual([
    'r 1 MiB/s      w 2 MiB/s',
    'p99 380 µs     p99 2.1 ms',
  ]);
});

test('the log panel shows place, state and the share of time with a write in flight', () => {
  const dashboard = dashboardIn({ samples: [SAMPLE], status: { dirtyRegions: 3 } });
  const lines = textOfPanel(LogPanel, dashboard, 60, 4).split('\n');
  expect(lines[0]).toBe('disk /data/m0.log alive');
  expect(lines[1]).toBe('busy 25.0 % writes 512 bytes/s');
  expect(lines[2]).toMatch(/^dirty 1\.5 MiB +flushes 5\/s$/);
});

test('the region panel describes the region under the cursor', () => {
  const dashboard = dashboardIn({ states: [7, 1, 2], missing: [7, 1, 2] });
  expect(textOfPanel(RegionPanel, dashboard, 60, 8)).toMatch(/^No region is selected\./);
  dashboard.map.setCursor(7);
  const lines = textOfPanel(RegionPanel, dashboard, 78, 8).trimEnd().split('\n');
  expect(lines.map((line) => line.replace(/ +/g, ' '))).toEqual([
    'region: 7 of 128: out of sync, a leg lacks its current data',
    'out of sync on: b.img',
    'next: will be copied',
    'bytes: 3,670,016 to 4,194,303',
  ]);
});

const event = (number: number, text: string): EngineEvent => {
  const at = new Date(new Date().setHours(10, 11, number)).toISOString();
  return { number, at, kind: 'plain', event: 'leg-failed', text, fields: {} };
};

test('the events panel shows the newest events and can be scrolled back', () => {
  const events = [1, 2, 3, 4].map((number) => event(number, `/data/a.img: event ${number}`));
  const dashboard = dashboardIn({ events });
  expect(textOfPanel(EventsPanel, dashboard, 60, 2)).toBe(
    '10:11:03 a.img: event 3\n10:11:04 a.img: event 4',
  );
  dashboard.scroll('events', -1);
  expect(textOfPanel(EventsPanel, dashboard, 60, 2)).toMatch(/event 2\n.*event 3$/);
});

test('the events panel shows only events that match the filter', () => {
  const dashboard = dashboardIn({ events: [event(1, 'leg failed'), event(2, 'paused')] });
  dashboard.eventFilter = 'LEG';
  expect(textOfPanel(EventsPanel, dashboard, 60, 2).trimEnd()).toBe('10:11:01 leg failed');
  const props = { dashboard, status: RUNNING, width: 60, height: 2 };
  expect(formatFilter(props)).toBe('1 of 2 with "LEG"');
  dashboard.eventFilter = 'resize';
  expect(textOfPanel(EventsPanel, dashboard, 60, 2)).toMatch(/^No event contains "resize"\./);
  const empty = dashboardIn({ events: [] });
  expect(textOfPanel(EventsPanel, empty, 60, 2)).toMatch(/^No events\./);
});

test('the key bar shows keys that change the mirror only where they are available', () => {
  const directory = new ScriptedDirectory([]);
  const keysOf = (...state: Parameters<typeof dashboardIn>) =>
    textOf(<KeyBar dashboard={dashboardIn(...state)} />);
  expect(keysOf({}, { directory })).toMatch(/^ \?: help {2}q: quit {2}a: actions /);
  expect(keysOf({}, { directory, readOnly: true })).not.toMatch(/actions|pause/);
});

test('the key bar shows a message instead of keys', () => {
  const dashboard = dashboardIn();
  dashboard.showMessage('m0: recovery paused');
  expect(textOf(<KeyBar dashboard={dashboard} />)).toBe(' m0: recovery paused');
  expect(keyLabels(dashboard)).toEqual([]);
});

test('the key bar ends where the row is full', () => {
  const dashboard = dashboardIn();
  dashboard.resize(60, 18);
  const last = keyLabels(dashboard).at(-1);
  expect((last?.x ?? 0) + (last?.width ?? 0)).toBeLessThanOrEqual(60);
});

test('without colours, a star marks the frame of the focused panel', () => {
  const frame = (isFocused: boolean, note = '') =>
    textOf(
      <PanelFrame
        {...{ dashboard: dashboardIn(), title: 'Legs', note, isFocused, width: 20, height: 3 }}
      >
        {null}
      </PanelFrame>,
    );
  expect(frame(true)).toBe(`+- * Legs ---------+\n|${' '.repeat(18)}|\n+${'-'.repeat(18)}+`);
  expect(frame(false)).toMatch(/^\+- Legs -+\+\n/);
  expect(frame(false, 'last 9')).toMatch(/^\+- Legs -- last 9 -\+\n/);
});

test('an event has local times, and leaves the advice to the present status', () => {
  const at = new Date(2027, 0, 26, 3).toISOString();
  const text = `/data/b.img was taken offline at ${at}. Next step: truncate -s 1G /data/b.img`;
  const dashboard = dashboardIn({ events: [{ ...event(1, text), event: 'health-changed' }] });
  expect(textOfPanel(EventsPanel, dashboard, 99, 1)).toBe(
    '10:11:01 b.img was taken offline at 2027-01-26 03:00:00',
  );
});

test.each([
  ['is DEGRADED, was OK', 'DEGRADED'],
  ['is AT RISK, was OK', 'AT RISK'],
  ['is still FAILED', 'still FAILED'],
  ['is OK after an incident', 'OK'],
])('an alert that the mirror %s shows its cause in a narrow panel', (state, shown) => {
  const text = `mirror home on vm ${state}: /data/b.img is gone`;
  const dashboard = dashboardIn({ events: [{ ...event(1, text), event: 'health-changed' }] });
  expect(textOfPanel(EventsPanel, dashboard, 36, 1)).toBe(`10:11:01 ${shown}: b.img is gone`);
});
