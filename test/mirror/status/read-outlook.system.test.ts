/** `log dump NAME` and the dashboard say what `activate --dry-run` and `status` say. */

import fs from 'node:fs';
import { createServer } from 'node:net';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { daemonSource } from '../../../src/cli/args/find-mirror.ts';
import { Mirror } from '../../../src/mirror/mirror.ts';
import { withOwnSockets } from '../../../src/state-dir/paths.ts';
import { InProcessMirror, needDaemonProcess } from '../../end-to-end/support/in-process-mirror.ts';
import { MIB, makeFile } from '../../end-to-end/support/scratch-mirror.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { stopProcess } from '../../stop-process.ts';
import { splitRecord } from '../../stored-record.ts';
import { DashboardOnTerminal } from '../../tui/dashboard-on-terminal.tsx';
import { WAIT_LIMIT } from '../../wait-limit.ts';

const create = (...flags) =>
  InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync', ...flags);
const dumpOf = async (m) => JSON.parse(await m.do('log', 'dump', 'm', '--json'));

function sourceOf({ stateDir, directory }) {
  const interruption = () => new AbortController().signal;
  const caller = {
    env: {},
    cwd: directory,
    now: () => new Date(0),
    sleep: setTimeout,
    interruption,
  };
  return daemonSource(new Mirror(withOwnSockets({ stateDir }), 'm', caller));
}

/** Kills the daemon while region 2 is marked. Returns the time of that write. */
async function crash(m) {
  const [{ pid }, client] = [await m.status(), await m.connect()];
  await client.write(MIB, new Uint8Array(512).fill(1));
  const writtenMs = Math.min(...m.legs.map((leg) => Math.floor(fs.statSync(leg).mtimeMs)));
  process.kill(pid, 'SIGKILL');
  client.close();
  await expect.poll(() => fs.existsSync(`/proc/${pid}`), WAIT_LIMIT).toBe(false);
  return writtenMs;
}

async function expectForecast(m, wanted) {
  const { exitCode, stderr } = await m.run('activate', 'm', '--dry-run');
  const forecast = (await dumpOf(m)).mirrorctlOnResume;
  const planned =
    exitCode === 0 ? `copies ${/(\d+) of 8 regions/.exec(stderr)?.[1] ?? 'nothing'}` : 'is refused';
  expect.soft(forecast, stderr).toMatch(new RegExp(`^${planned}`));
  expect.soft(forecast).toMatch(wanted);
  expect.soft(JSON.parse(await m.do('log', 'explain', 'm', '--json')).mirrorctl).toBe(forecast);
}

test('after a crash, the forecast follows the dry run while legs go and come', async () => {
  needDaemonProcess();
  const m = await create();
  expect(await dumpOf(m)).toMatchObject({ lastSession: 'none', lastAliveAt: null });
  await m.activate();
  await expectForecast(m, /already active/);
  const writtenMs = await crash(m);
  const { lastAliveAt } = await dumpOf(m);
  expect(Date.parse(lastAliveAt)).toBeGreaterThanOrEqual(writtenMs);
  expect(await m.do('log', 'dump', 'm')).toMatch(/crashed.*last known alive.*being written/s);
  await m.run('check', 'm');
  expect(await dumpOf(m)).toMatchObject({ lastSession: 'crashed', lastAliveAt });
  await expectForecast(m, /^copies 1 region .*0\.img: .*crashed/);
  const [first] = m.legs;
  fs.renameSync(first, `${first}.away`);
  await expectForecast(m, /from .*1\.img.*starts degraded/);
  makeFile(first, 4 * MIB, 'random');
  await expectForecast(m, /starts degraded: .*it holds/);
  await m.do('set', 'm', 'degraded=no');
  await expectForecast(m, /asks first/);
  fs.rmSync(first);
  await expectForecast(m, /^is refused: .*does not exist/);
});

test('a new leg gets all regions whatever the log says, and a changed leg is refused', async () => {
  const m = await create();
  await m.activate();
  await m.do('deactivate', 'm');
  await expectForecast(m, /^copies nothing/);
  await m.do('leg', 'add', 'm', 'new.img');
  await expectForecast(m, /^copies 8 regions .*is new/);
  expect(await m.do('why', 'm', '3')).toContain('the next activation copies it');
  expect(await m.do('regions', 'm')).toMatch(/nosync/);
  fs.writeFileSync(m.legs[1], 'changed', { flag: 'r+' });
  await expectForecast(m, /^is refused unless .*was changed/);
});

test.each([
  ['disk', [], /1 region was being written/, /out of sync 1 /],
  ['core', ['--log', 'core'], /a core log ends with its daemon/, /copies 8 regions/],
])(
  '%s log: a dashboard that saw the crash equals one that is opened later',
  async (_, flags, ...wanted) => {
    needDaemonProcess();
    const m = await create(...flags);
    await m.activate();
    const witness = new DashboardOnTerminal(sourceOf(m), 160, 48);
    await witness.until(/ OK /);
    await crash(m);
    const lines = await witness.until(/not active +CRASHED +last known alive/, ...wanted);
    expect(await new DashboardOnTerminal(sourceOf(m), 160, 48).until(...wanted)).toEqual(lines);
    await m.activate();
    await witness.until(/ OK /, /clients? connected/);
  },
);

test('reading an inactive mirror changes no file, and lets no command fail', async () => {
  const m = await create();
  const source = sourceOf(m);
  const stamps = () =>
    fs
      .readdirSync(m.directory, { recursive: true })
      .map((file) => [file, fs.statSync(path.join(m.directory, String(file))).ctimeMs]);
  const before = stamps();
  expect((await source.readStored()).status).toMatchObject(await m.status());
  expect(stamps()).toEqual(before);
  let isWatching = true;
  const watching = (async () => {
    while (isWatching) await Promise.all([source.readStored(), setTimeout(1)]);
  })();
  try {
    await m.do('check', 'm');
    await m.do('leg', 'add', 'm', 'new.img');
    await m.activate();
  } finally {
    isWatching = false;
    await watching;
  }
  expect(await source.readStored()).toBe(null);
});

test('the map shows no region in sync when all legs are gone, although the log is clean', async () => {
  const m = await create();
  const isInSync = async () => (await sourceOf(m).readStored()).inSync.bytes.some(Boolean);
  const [first, second] = (await m.status()).legs;
  fs.rmSync(second.path);
  expect(await isInSync()).toBe(true);
  fs.rmSync(first.path);
  expect(await isInSync()).toBe(false);
});

test('formats without a forecast examine no leg, so they do not wait for one that hangs', async () => {
  const m = await create();
  const socket = path.join(m.directory, 'leg.nbd');
  const connected = vi.fn((connection) => connection.destroy());
  const server = createServer(connected).listen(socket);
  onTestFinished(() => void server.close());
  splitRecord(fs, m.stateDir);
  const file = path.join(m.stateDir, 'm.json');
  const definition = fs.readFileSync(file, 'utf8');
  fs.writeFileSync(file, definition.replace(m.legs[1], `nbd+unix:///?socket=${socket}`));
  for (const format of ['map', 'csv', 'ddrescue', 'hexdump', 'dm', 'pbm', 'svg', 'picture'])
    await m.do('log', 'dump', 'm', '--format', format);
  expect(connected).not.toHaveBeenCalled();
  await dumpOf(m);
  expect(connected).toHaveBeenCalled();
});

test('each event of the daemon shows that it was alive, but a later alert does not', async () => {
  needDaemonProcess();
  const m = await create();
  await m.do('set', 'm', 'on.health-changed=false');
  await m.activate();
  await m.do('recovery', 'pause', 'm');
  await m.kill();
  await m.run('status', '--alert');
  const lines = (await m.do('events', 'm', '--json')).trim().split('\n');
  const times = new Map(lines.map((line) => JSON.parse(line)).map(({ event, at }) => [event, at]));
  const aliveMs = Date.parse((await dumpOf(m)).lastAliveAt);
  expect(aliveMs).toBeGreaterThanOrEqual(Date.parse(times.get('recovery-paused')));
  expect(aliveMs).toBeLessThan(Date.parse(times.get('health-changed')));
});

test('the dashboard says how a stopped daemon is continued', async () => {
  needDaemonProcess();
  const m = await create();
  await m.activate();
  const { pid } = await m.status();
  stopProcess(pid);
  try {
    const connection = sourceOf(m).open();
    await expect(connection.ask({ ask: 'status' })).rejects.toMatchObject({
      hint: expect.stringContaining(`kill -CONT ${pid}`),
    });
  } finally {
    process.kill(pid, 'SIGCONT');
  }
});
