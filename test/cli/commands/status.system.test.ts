import {
  readdirSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import type { Socket } from 'node:net';
import { createServer } from 'node:net';
import path from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { formatMdstat, formatStatus } from '../../../src/cli/output/format-status.ts';
import { MirrorError } from '../../../src/core/errors.ts';
import { byteCount } from '../../../src/core/units.ts';
import type { MirrorStatus, ObservedStatus } from '../../../src/schema/status/mirror-status.ts';
import { lockMirror } from '../../../src/state-dir/mirror-lock.ts';
import { attachLoop, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { OBSERVED, WITHOUT_SETTINGS } from '../../schema/status/mirror-status-example.ts';
import { HOME } from '../../state-dir/example-definition.ts';
import { MemoryTerminal } from '../../tui/terminal/memory-terminal.ts';
import { Bench } from '../run-command.ts';

const MIB = 1024 * 1024;
const [A, B] = OBSERVED.legs as [MirrorStatus['legs'][0], MirrorStatus['legs'][0]];

const RECOVERING: ObservedStatus = {
  ...OBSERVED,
  health: 'degraded',
  activity: 'recovering',
  inSyncRegions: 38,
  dirtyRegions: 4,
  recoveringRegions: 2,
  legs: [
    A,
    { ...B, state: 'write-failed', letter: 'D', works: false, fault: 'failed', writeErrors: 1 },
  ],
  recovery: {
    ...{ active: true, paused: false, doneRegions: 38, totalRegions: 128 },
    ...{ bytesPerSecond: 212 * MIB, etaSeconds: 12.2, throttle: null },
  },
  verdict: {
    safety: 'safe',
    leg: 1,
    copies: 1,
    headline: 'b.img has failed',
    legs: [0],
    problem: 'leg-failed',
    text: 'b.img has failed. All data is safe on a.img.',
    step: 'check b.img',
  },
  attention: { status: 'leg b.img failed a write', action: 'check b.img' },
  advice: [{ text: 'check b.img', sentence: 'check b.img', command: null, commands: [] }],
};

/** A mirror of two legs of 8 MiB, 16 regions, with the bits of its log. */
async function benchWithMirror(...flags: string[]): Promise<Bench> {
  const bench = new Bench();
  bench.legs(8 * MIB);
  expect((await bench.run('create', 'm0', 'a.img', 'b.img', ...flags)).code).toBe(0);
  return bench;
}

const statusOf = async (bench: Bench, ...words: string[]): Promise<MirrorStatus> =>
  (await bench.json('status', 'm0', ...words)).document.mirrors[0];

test('formatStatus shows a recovery', () => {
  expect(formatStatus(RECOVERING)).toEqual([
    'b.img has failed. All data is safe on a.img.',
    'Next: check b.img',
    '  mirror: m0',
    '   state: DEGRADED, recovering (process 4711)',
    '  status: leg b.img failed a write',
    'recovery: 29.6 % of 64 MiB, 212 MiB/s, 0:00:13 to go',
    '    size: 64 MiB',
    '    slow: writes wait for the disk with the log /data/m0.log, and not for the legs',
    '    legs: INDEX  LEG          STATE         ERRORS: READ  WRITE  SYNC  FLUSH',
    '          0      /data/a.img  alive                    0      0     0      0  primary',
    '          1      /data/b.img  write-failed             0      1     0      0',
    '     log: disk /data/m0.log, 128 regions of 512 KiB, 34 clean',
    '  export: nbd+unix:///m0?socket=/run/m0.nbd',
    ' clients: qemu-nbd (process 4712)',
    ' protect: checksums off; alerts unknown; backups off',
    '    note: to detect and heal damaged blocks: mirrorctl set m0 checksums=on',
  ]);
});

test.each([
  ['offline', { state: 'out' }],
  ['unusable', { state: 'unknown', fault: 'gone' }],
])('formatStatus calls a leg %s, as the dashboard does', (word, leg) => {
  const lines = formatStatus({ ...OBSERVED, legs: [A, { ...B, ...leg }] });
  expect(lines).toContainEqual(expect.stringMatching(`b.img +${word} `));
});

test('formatStatus prints an action once, if a standby waits for the same', () => {
  const waiting = { standby: true, pid: 7, reason: 'for etcd', advice: RECOVERING.advice };
  const lines = formatStatus({ ...RECOVERING, waiting });
  expect(lines.filter((line) => line.includes('check b.img'))).toHaveLength(1);
});

test('formatStatus shows the connection to a leg on another machine', () => {
  const connection = {
    ...{ server: 'host2:10809', connected: false, problem: null, roundTripMs: 0.42 },
    ...{ reconnects: 1, unanswered: 12, trusted: false },
  };
  expect(formatStatus({ ...OBSERVED, legs: [A, { ...B, connection }] })).toContain(
    '  remote: leg 1 not connected to host2:10809, 0.4 ms round trip, 1 reconnect, 12 waiting for a reply, not served by mirrorctl: copies more after interruptions',
  );
});

test('formatStatus shows the block device and where it is mounted', () => {
  const attached = { device: '/dev/mirrorctl/m0', mountPoint: '/srv' };
  expect(formatStatus({ ...OBSERVED, attached })).toContain(
    '  device: /dev/mirrorctl/m0, mounted on /srv',
  );
});

test('formatStatus leaves out empty lines for a healthy mirror', () => {
  const io = { ...OBSERVED.io, bottleneck: undefined };
  expect(formatStatus({ ...OBSERVED, exports: [], io }).slice(0, 5)).toEqual([
    'All data is safe on a.img and b.img.',
    '  mirror: m0',
    '   state: OK (process 4711)',
    '    size: 64 MiB',
    '    legs: INDEX  LEG          STATE  ERRORS: READ  WRITE  SYNC  FLUSH',
  ]);
});

test.each<[string, Partial<MirrorStatus['recovery']>, string]>([
  [
    'paused',
    { active: false, paused: true, bytesPerSecond: null, etaSeconds: null },
    '29.6 % of 64 MiB, paused',
  ],
  [
    'throttled',
    { etaSeconds: null, throttle: { percent: 25 } },
    '29.6 % of 64 MiB, 212 MiB/s, limited to 25 % of the time',
  ],
  [
    'throttled',
    { etaSeconds: null, throttle: { bytesPerSecond: MIB } },
    '29.6 % of 64 MiB, 212 MiB/s, limited to 1 MiB/s',
  ],
  [
    'almost done',
    { doneRegions: 999_999, totalRegions: 1_000_000, bytesPerSecond: null, etaSeconds: null },
    '99.9 % of 64 MiB',
  ],
  ['done', { doneRegions: 128, bytesPerSecond: null, etaSeconds: null }, '100.0 % of 64 MiB'],
  [
    'past its end',
    { doneRegions: 130, bytesPerSecond: null, etaSeconds: null },
    '100.0 % of 64 MiB',
  ],
  ['unknown', { doneRegions: null, bytesPerSecond: null, etaSeconds: null }, 'unknown of 64 MiB'],
])('formatStatus shows a recovery that is %s', (_, recovery, text) => {
  const status = { ...RECOVERING, recovery: { ...RECOVERING.recovery, ...recovery } };
  expect(formatStatus(status)).toContain(`recovery: ${text}`);
});

test('control characters in a path are escaped', () => {
  const legs = [
    { ...A, path: '/x\u001b[2J' },
    { ...B, offsetBytes: 512 },
  ];
  const attention = { status: 'leg /x\u001b[2K failed', action: '' };
  const text = formatStatus({ ...OBSERVED, legs, attention }).join('\n');
  expect(text).toContain('/x\\u001b[2J');
  expect(text).toContain('leg /x\\u001b[2K failed');
  expect(text).toContain('/data/b.img@512');
});

test('formatMdstat has the format of /proc/mdstat', () => {
  const paused = { ...RECOVERING, activity: 'paused' as const };
  expect(formatMdstat([OBSERVED, RECOVERING, { ...paused, active: false }])).toEqual([
    'Personalities : [raid1]',
    'm0 : active raid1 /data/a.img[0] /data/b.img[1]',
    '      65536 blocks [2/2] [UU]',
    '',
    'm0 : active raid1 /data/a.img[0] /data/b.img[1](F)',
    '      65536 blocks [2/1] [U_]',
    '      [=====>...............]  recovery = 29.7% (19456/65536) finish=0.2min speed=217088K/sec',
    '',
    'm0 : inactive raid1 /data/a.img[0] /data/b.img[1](F)',
    '      65536 blocks [2/1] [U_]',
    '      resync=PENDING',
    '',
    'unused devices: <none>',
  ]);
});

test('the status of an active mirror comes from its daemon, in all formats', async () => {
  const bench = await benchWithMirror();
  await bench.engine('m0', async () => ({ status: RECOVERING }));
  const { code, document } = await bench.json('status');
  expect(code).toBe(0);
  expect(document).toEqual({
    schema: 'mirrorctl.status/1',
    observedAt: '2026-01-02T03:04:05.678Z',
    invalid: [],
    mirrors: [{ ...RECOVERING, ...WITHOUT_SETTINGS }],
  });
  expect((await bench.run('status', '--format', 'json')).out).toBe(`${JSON.stringify(document)}\n`);
  expect((await bench.run('status')).out).toBe(
    `${formatStatus({ ...RECOVERING, ...WITHOUT_SETTINGS }).join('\n')}\n`,
  );
  expect((await bench.run('status', '--format', 'dm')).out).toBe(
    'm0: 0 131072 mirror 2 /data/a.img /data/b.img 38/128 1 AD 3 disk /data/m0.log A\n',
  );
  expect((await bench.run('status', '--format', 'mdstat')).out).toContain('recovery = 29.7%');
});

test('--check returns 1 if the state directory has nothing to check', async () => {
  const bench = new Bench();
  const { code, aside } = await bench.run('status', '--check');
  expect([code, aside]).toEqual([1, expect.stringContaining(bench.paths.stateDir)]);
  expect(await bench.json('status', '--check')).toMatchObject({
    code: 1,
    document: { mirrors: [] },
  });
  expect((await bench.run('status')).code).toBe(0);
});

test('--check returns 1 unless all mirrors are healthy', async () => {
  const bench = await benchWithMirror();
  expect((await bench.run('status', '--check')).code).toBe(1);
  const { stop } = await bench.engine('m0', async () => ({ status: OBSERVED }));
  expect((await bench.run('status', '--check')).code).toBe(0);
  await stop();
  await bench.engine('m0', async () => ({ status: RECOVERING }));
  expect((await bench.run('status', '--check')).code).toBe(1);
  expect((await bench.run('status')).code).toBe(0);
});

test('the regions in sync of an inactive mirror come from its log', async () => {
  const bench = await benchWithMirror();
  bench.setLog(16, 0x0f, 0xff);
  expect(await statusOf(bench)).toMatchObject({
    ...{ active: false, pid: null, health: 'degraded', activity: 'idle' },
    ...{ inSyncRegions: 12, dirtyRegions: null, regionCount: 16 },
    legs: [
      { path: bench.at('a.img'), primary: true, letter: 'A', readErrors: null },
      { path: bench.at('b.img'), primary: false, letter: 'A', flushErrors: null },
    ],
    log: { type: 'disk', letter: 'A' },
    recovery: { active: false, doneRegions: 12, totalRegions: 16 },
    attention: {
      status: `the next activation copies 2 MiB (4 regions) from ${bench.at('a.img')}: the log says so`,
      action: 'mirrorctl activate m0 --detach',
    },
  });
});

/** Of a descriptor of this process; null: it was closed meanwhile. */
function fileBehind(fd: string): string | null {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch {
    return null;
  }
}

test('status closes all files of the mirror', async () => {
  const bench = await benchWithMirror();
  await bench.run('status');
  const open = readdirSync('/proc/self/fd').map((fd) => fileBehind(fd));
  expect(open.filter((file) => file?.startsWith(bench.directory))).toEqual([]);
});

test('an inactive mirror with a clean log is healthy', async () => {
  const bench = await benchWithMirror();
  bench.setLog(16, 0xff, 0xff);
  expect(await statusOf(bench)).toMatchObject({
    ...{ health: 'ok', inSyncRegions: 16, attention: { status: '', action: '' } },
  });
  expect((await bench.run('status', '--check')).code).toBe(0);
});

test('the health of an inactive mirror with a core log is unknown', async () => {
  const bench = await benchWithMirror('--log', 'core');
  expect(await statusOf(bench)).toMatchObject({
    ...{ health: 'unknown', inSyncRegions: null, recovery: { doneRegions: null } },
    log: { type: 'core', path: null },
  });
  expect((await bench.run('status', '--format', 'dm')).out).toContain(' -/16 1 AA 1 core');
});

test('a missing leg makes the mirror degraded, a missing primary makes it failed', async () => {
  const bench = await benchWithMirror();
  bench.setLog(16, 0xff, 0xff);
  rmSync(bench.at('b.img'));
  expect(await statusOf(bench)).toMatchObject({
    health: 'degraded',
    legs: [{ letter: 'A' }, { letter: 'U', state: 'unknown' }],
    attention: { status: `leg ${bench.at('b.img')} does not exist` },
  });
  rmSync(bench.at('a.img'));
  expect((await statusOf(bench)).health).toBe('failed');
});

test('a leg that is too small is reported', async () => {
  const bench = await benchWithMirror();
  truncateSync(bench.at('b.img'), 4096);
  expect((await statusOf(bench)).attention.status).toBe(
    `leg ${bench.at('b.img')} is too small: 4096 bytes, ${8 * MIB} required`,
  );
});

test('the servers of remote legs are asked once, and at the same time', async () => {
  const bench = new Bench();
  const clients: Socket[] = [];
  const server = createServer((client) => {
    clients.push(client);
    if (clients.length === 2) for (const waiting of clients) waiting.end();
  }).listen(bench.at('socket'));
  onTestFinished(() => void server.close());
  const legs = ['a', 'b'].map((name) => ({
    ...{ path: `nbd+unix:///${name}?socket=${bench.at('socket')}`, offsetBytes: byteCount(0) },
  }));
  bench.define({ ...HOME, name: 'm0', legs, log: { type: 'core' } });
  expect((await statusOf(bench)).legs.map(({ cause }) => cause)).toEqual(
    legs.map(() => 'cannot be reached: the server closed the connection'),
  );
  expect(clients).toHaveLength(2);
});

testUnless(noLoopDevices)('a device that is too small is reported', async () => {
  const bench = await benchWithMirror();
  const device = attachLoop(bench.file('small.img', MIB));
  rmSync(bench.at('b.img'));
  symlinkSync(device, bench.at('b.img'));
  expect((await statusOf(bench)).attention.status).toBe(
    `leg ${bench.at('b.img')} is too small: ${MIB} bytes, ${8 * MIB} required`,
  );
});

test('an invalid log is reported with an action', async () => {
  const bench = await benchWithMirror();
  writeFileSync(bench.at('state/m0.log'), 'x'.repeat(1536));
  expect(await statusOf(bench)).toMatchObject({
    ...{ health: 'unknown', inSyncRegions: null, log: { letter: 'U', state: 'unknown' } },
    attention: {
      status: expect.stringContaining('is not a dirty log'),
      action: expect.stringContaining('--init-log'),
    },
  });
});

test('a damaged state file is reported', async () => {
  const bench = await benchWithMirror();
  bench.setLog(16, 0xff, 0xff);
  writeFileSync(bench.at('state/m0.state.json'), '{');
  expect((await statusOf(bench)).attention.status).toContain('m0.state.json is not JSON');
});

test('a daemon that does not answer is reported', async () => {
  const bench = await benchWithMirror();
  const lock = lockMirror(bench.paths, 'm0', 'activate');
  expect(await statusOf(bench)).toMatchObject({
    ...{ active: true, pid: process.pid, health: 'unknown', inSyncRegions: null },
    attention: { status: `process ${process.pid} has activated m0, but does not answer` },
  });
  lock.release();
});

test('an invalid answer of the daemon is an error', async () => {
  const bench = await benchWithMirror();
  await bench.engine('m0', async () => ({ done: true }));
  expect(await bench.run('status')).toMatchObject({
    code: 65,
    out: expect.stringMatching(/state: UNKNOWN\n +status: .* \[ENGINE_REPLY_MALFORMED\]$/m),
  });
});

test('status shows the named mirrors once, without names all', async () => {
  const bench = await benchWithMirror();
  bench.file('c.img', MIB);
  bench.file('d.img', MIB);
  await bench.run('create', 'a0', 'c.img', 'd.img');
  const names = async (...words: string[]) =>
    (await bench.json('status', ...words)).document.mirrors.map(({ name }: MirrorStatus) => name);
  expect(await names()).toEqual(['a0', 'm0']);
  expect(await names('m0')).toEqual(['m0']);
  expect(await names('m0', 'a0', 'm0')).toEqual(['m0', 'a0']);
  expect((await bench.run('status', 'm1')).code).toBe(66);
});

test('without mirrors all formats are valid', async () => {
  const bench = new Bench();
  expect((await bench.run('status')).out).toBe('there are no mirrors\n');
  expect((await bench.json('status')).document.mirrors).toEqual([]);
  expect((await bench.run('status', '--format', 'dm')).out).toBe('');
});

describe('a damaged definition', () => {
  let bench: Bench;
  beforeEach(async () => {
    bench = await benchWithMirror();
    writeFileSync(bench.at('state/broken.json'), '{');
  });

  test('does not hide other mirrors', async () => {
    const { code, out, aside } = await bench.run('status');
    expect([code, aside]).toEqual([78, '']);
    const [broken, m0] = out.split('\n\n');
    expect(broken?.split('\n').slice(0, 3)).toEqual([
      'The status cannot be read. It is not known whether the data is safe.',
      '  mirror: broken',
      '   state: INVALID',
    ]);
    expect(broken).toMatch(
      /^ {2}status: .*state\/broken\.json is not JSON.* \[REGISTRY_INVALID\]$/m,
    );
    expect(m0).toBe((await bench.run('status', 'm0')).out);
  });

  test('is listed separately in JSON', async () => {
    const { code, document } = await bench.json('status', '--check');
    expect(code).toBe(78);
    expect(document.mirrors.map(({ name }: MirrorStatus) => name)).toEqual(['m0']);
    expect(document.invalid).toEqual([
      { name: 'broken', error: expect.objectContaining({ code: 'REGISTRY_INVALID' }) },
    ]);
  });

  test('is reported on stderr in the formats dm and mdstat', async () => {
    const { code, out, aside } = await bench.run('status', '--format', 'dm');
    expect([code, out]).toEqual([78, (await bench.run('status', 'm0', '--format', 'dm')).out]);
    expect(aside).toContain('state/broken.json is not JSON');
  });

  test('fails the command if the mirror is named', async () => {
    const { code, out, aside } = await bench.run('status', 'm0', 'broken');
    expect([code, out]).toEqual([78, '']);
    expect(aside).toContain('[REGISTRY_INVALID]');
  });
});

test.each([
  [['--json', '--format', 'dm'], '--json conflicts with --format dm'],
  [['--format', 'xml'], 'invalid --format: xml'],
  [['--watch', '0'], 'invalid --watch: 0'],
  [['--watch', '0.01'], 'invalid --watch: 0.01'],
  [['--watch=nan'], 'invalid --watch: nan'],
  [['--watch', '86401'], 'invalid --watch: 86401'],
  [['--watch', '--check'], '--watch conflicts with --check'],
])('%j is a usage error', async (words, message) => {
  const { code, out, aside } = await new Bench().run('status', ...words);
  expect(code).toBe(64);
  expect(`${out}${aside}`).toContain(message);
});

test('--json can be combined with --format json', async () => {
  expect((await new Bench().run('status', '--json', '--format', 'json')).code).toBe(0);
});

async function watched(bench: Bench, ...words: string[]) {
  let left = 2;
  bench.onSleep = () => {
    left -= 1;
    if (left === 0) bench.interruption.abort(new MirrorError('INTERRUPTED', 'interrupted'));
  };
  return await bench.run('status', '--watch', ...words);
}

test('--watch repeats until interrupted', async () => {
  const bench = new Bench();
  expect(await watched(bench, '1.5')).toEqual({
    code: 130,
    out: 'there are no mirrors\n\nthere are no mirrors\n',
    aside: 'mirrorctl: interrupted [INTERRUPTED]\n',
  });
  expect(bench.slept).toEqual([1500, 1500]);
});

test('--watch without a value refreshes every two seconds', async () => {
  const bench = new Bench();
  await watched(bench);
  expect(bench.slept).toEqual([2000, 2000]);
});

/** What a terminal of this size shows after `output`, and how far it scrolled. */
async function shownOn(columns: number, rows: number, output: string) {
  const screen = new MemoryTerminal(columns, rows);
  screen.write('$ mirrorctl status\r\n');
  screen.write(output.replaceAll(/\r?\n/g, '\r\n'));
  await screen.cells();
  const { active } = screen.terminal.buffer;
  const lines = Array.from({ length: rows }, (_, row) => active.getLine(active.baseY + row));
  return { lines: lines.map((line) => line?.translateToString(true)), scrolled: active.baseY };
}

test('on a terminal --watch updates in place', async () => {
  const bench = await benchWithMirror();
  bench.stdoutIsTerminal = true;
  // The legs' paths make their lines longer than this terminal is wide.
  bench.columns = 40;
  const { out } = await watched(bench, '1');
  const once = (await bench.run('status')).out;
  expect(await shownOn(40, 60, out)).toEqual(await shownOn(40, 60, once));
  // Nothing is erased before the write that also fills it again.
  const [before, ...drawn] = out.split('\u001b[?2026h');
  expect(before).toBe('');
  expect(drawn.map((text) => text.indexOf('\u001b[?2026l') - text.length)).toEqual([-8, -8]);
});

test('text longer than the terminal is truncated', async () => {
  const bench = await benchWithMirror();
  bench.stdoutIsTerminal = true;
  bench.columns = 60;
  bench.rows = 7;
  const { out } = await watched(bench, '1');
  const { lines, scrolled } = await shownOn(60, 8, out);
  expect(scrolled).toBe(0);
  expect(lines[2]).toBe('The legs are not in sync. There is one copy, on a.img.');
  expect(lines[6]).toMatch(/^\.{3} and \d+ more rows$/);
});

test('a shorter text replaces a longer one completely', async () => {
  const bench = new Bench();
  bench.define(HOME);
  bench.stdoutIsTerminal = true;
  let left = 2;
  bench.onSleep = () => {
    rmSync(path.join(bench.paths.stateDir, 'home.json'), { force: true });
    left -= 1;
    if (left === 0) bench.interruption.abort(new MirrorError('INTERRUPTED', 'interrupted'));
  };
  const { out } = await bench.run('status', '--watch');
  const { lines } = await shownOn(80, 24, out);
  expect(lines.filter((line) => line !== '')).toEqual([
    '$ mirrorctl status',
    'there are no mirrors',
  ]);
});

test.each([
  ['a dumb terminal', { TERM: 'dumb' }],
  ['a screen reader', { MIRRORCTL_SCREEN_READER: '1' }],
])('%s gets one copy after another', async (_, env) => {
  const bench = new Bench();
  bench.stdoutIsTerminal = true;
  bench.env = env;
  const { out } = await watched(bench);
  expect(out).toBe('there are no mirrors\n\nthere are no mirrors\n');
});

test('--watch --json prints one document per line, on a terminal, too', async () => {
  const bench = new Bench();
  bench.stdoutIsTerminal = true;
  const { out } = await watched(bench, '--format', 'json');
  const times = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line).observedAt);
  expect(times).toEqual(['2026-01-02T03:04:05.678Z', '2026-01-02T03:04:07.678Z']);
});
