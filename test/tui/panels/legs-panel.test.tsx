import { expect, test } from 'vitest';
import type { LegStatus } from '../../../src/schema/status/mirror-status.ts';
import { formatVisibleLegs, LegsPanel } from '../../../src/tui/panels/legs-panel.tsx';
import type { Sample } from '../../../src/tui/watch/rate-samples.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { dashboardIn, textOfPanel } from '../render-dashboard.tsx';

const linesOf = (dashboard: ReturnType<typeof dashboardIn>, width: number, height = 6) =>
  textOfPanel(LegsPanel, dashboard, width, height).trimEnd().split('\n');

function withFailedLeg(): Partial<typeof RUNNING> {
  const [first, second] = RUNNING.legs as [LegStatus, LegStatus];
  const failed = { ...second, state: 'write-failed', letter: 'D' } as const;
  return { legs: [first, { ...failed, writeErrors: 3, outOfSyncRegions: 20 }] };
}

test('a row shows state, errors and out-of-sync regions of a leg; a star marks the primary', () => {
  const dashboard = dashboardIn({ status: withFailedLeg() });
  const [heading, first, second] = linesOf(dashboard, 60);
  expect(heading).toMatch(/^ {5}LEG +STATE +ERRORS +TO SYNC +WRITE\/S +LATENCY$/);
  expect(first).toMatch(/^ \| \* \/data\/a\.img +alive +0 +0 /);
  expect(second).toMatch(/^ ` {3}\/data\/b\.img +failing +3 +10 MiB /);
});

test('spares follow the legs, also in the narrow panel of a screen of 80 columns', () => {
  const spares = [
    { path: '/data/s.img', offsetBytes: 0, state: 'ready', cause: null },
    { path: '/data/t.img', offsetBytes: 0, state: 'too-small', cause: 'is too small' },
  ] as const;
  const takeover = { leg: 1, inSeconds: 425, obstacle: null };
  const dashboard = dashboardIn({ status: { ...withFailedLeg(), spares, takeover } });
  expect(linesOf(dashboard, 38, 5).slice(3)).toEqual([
    expect.stringMatching(/s\.img +spare, ready$/),
    expect.stringMatching(/t\.img +spare, too-small$/),
  ]);
  const status = { ...RUNNING, spares, takeover };
  expect(formatVisibleLegs({ dashboard, status, width: 38, height: 5 })).toBe('spare in 0:07:05');
});

test('a wide panel shows paths and each kind of error', () => {
  const [heading, , second] = linesOf(dashboardIn({ status: withFailedLeg() }), 150);
  expect(heading).toMatch(/STATE +READ ERR +WRITE ERR +COPY ERR +FLUSH ERR +TO SYNC +READ\/S/);
  expect(second).toMatch(/\/data\/b\.img +failing +0 +3 +0 +0 /);
});

test('for a leg on another machine, server, round-trip time and reconnects are shown', () => {
  const [first, second] = RUNNING.legs as [LegStatus, LegStatus];
  const connection = {
    ...{ server: 'host2:10809', connected: true, problem: null, roundTripMs: 0.4 },
    ...{ reconnects: 3, unanswered: 0, trusted: true },
  };
  const legs = [
    first,
    { ...second, path: 'nbds://mirror@host2/b?tls-psk-file=/etc/mirror.psk', connection },
  ];
  const [heading, local, remote] = linesOf(dashboardIn({ status: { legs } }), 88);
  expect(heading).toMatch(/TO SYNC .*PING +DROPS$/);
  expect(local).toMatch(/alive .* – +–$/);
  expect(remote).toMatch(/ host2 +alive .* 400 µs +3$/);
});

test('more legs than rows can be scrolled', () => {
  const legs = [0, 1, 2, 3].map((index) => {
    return { ...(RUNNING.legs[0] as LegStatus), index, path: `/data/${index}.img` };
  });
  const dashboard = dashboardIn({ status: { legs } });
  const props = { dashboard, status: { ...RUNNING, legs }, width: 60, height: 3 };
  expect(formatVisibleLegs(props)).toBe('1 to 2 of 4');
  expect(formatVisibleLegs({ ...props, height: 5 })).toBe('');
  expect(linesOf(dashboard, 60, 3).join()).toMatch(/0\.img.*1\.img/);
  dashboard.scroll('legs', 9);
  expect(linesOf(dashboard, 60, 3).join()).toMatch(/2\.img.*3\.img/);
});

test.each([60, 120])('wide characters in a path keep the columns at a width of %i', (width) => {
  const [first, second] = RUNNING.legs as [LegStatus, LegStatus];
  const legs = [first, { ...second, path: `/data/${'日本'.repeat(9)}.img` }];
  const [, ...rows] = linesOf(dashboardIn({ status: { legs } }), width);
  const [one, other] = rows.map((row) => row.replaceAll(/[日本]/g, '..').indexOf('alive'));
  expect(other).toBe(one);
});

test('a narrow panel drops a column rather than cut what tells the legs apart', () => {
  const legs = RUNNING.legs.map((leg) => ({ ...leg, path: `/mnt/d${leg.index}/disk.img` }));
  expect(linesOf(dashboardIn({ status: { legs } }), 38).join()).toMatch(/d0\/disk.*d1\/disk/);
});

test('the name of a spare is not cut while its row has room', () => {
  const spares = [{ path: '/data/spare.img', offsetBytes: 0, state: 'ready', cause: null }];
  expect(linesOf(dashboardIn({ status: { spares } }), 36)[3]).toMatch(/ spare\.img spare, ready$/);
});

test('one long path gives all legs their short names', () => {
  const legs = RUNNING.legs.with(1, { ...RUNNING.legs[1], path: `${'/long'.repeat(20)}/b.img` });
  expect(linesOf(dashboardIn({ status: { legs } }), 60).join('\n')).not.toMatch(/\/(?!S)/);
});

test('an inactive mirror has the names of the active one, and room for the state of a spare', () => {
  const spares = [{ path: '/data/s.img', offsetBytes: 0, state: 'too-small', cause: null }];
  const [, first, , spare] = linesOf(dashboardIn({ status: { spares }, stored: {} }), 36);
  expect([first, spare]).toEqual([
    expect.stringMatching(/ a\.img +alive/),
    expect.stringMatching(/ s\.img +spare, too-small$/),
  ]);
});

test('80 columns have room for speed and latency, and for the errors that were acknowledged', () => {
  const legs = RUNNING.legs.map((leg) => ({ ...leg, lifetimeErrors: 17 * leg.index }));
  const [heading, , second] = linesOf(dashboardIn({ status: { legs } }), 78);
  expect(heading).toMatch(/ERRORS +LIFETIME +TO SYNC +READ\/S +WRITE\/S +LATENCY/);
  expect(second).toMatch(/b\.img +alive +0 +17 /);
});

test('a resync counts as reads of the primary and writes of the stale leg', () => {
  const legs = RUNNING.legs.map((leg) => ({ ...leg, outOfSyncRegions: 2 * leg.index }));
  const recovery = { ...RUNNING.recovery, bytesPerSecond: 3 * 2 ** 20 };
  const ofClients = { readBytesPerSecond: 0, writeBytesPerSecond: 2 ** 20, inFlight: 0 };
  const samples = [{ at: 1, legs: [ofClients, ofClients] } as unknown as Sample];
  const status = { legs, recovery, activity: 'recovering' } as const;
  const [, primary, stale] = linesOf(dashboardIn({ status, samples }), 78);
  expect(primary).toMatch(/ 3 MiB +1 MiB /);
  expect(stale).toMatch(/ 0 bytes +4 MiB /);
});
