/** `activate --tui`: engine and dashboard in one process, on a real pseudo-terminal. */
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { scratchDirectory } from '../../scratch-directory.ts';
import { PtyScreen } from '../../tui/terminal/pty-screen.ts';
import { ScratchMirror } from '../support/scratch-mirror.ts';

const MIRRORCTL = path.resolve(import.meta.dirname, '../../../bin/mirrorctl');

async function newMirror(): Promise<ScratchMirror> {
  const directory = scratchDirectory();
  const legs = ['a.img', 'b.img'].map((name) => path.join(directory, name));
  const mirror = new ScratchMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--size', '8M', '--region-size', '4k', '--nosync');
  return mirror;
}

/** Once the dashboard shows the mirror. */
async function withDashboard(mirror: ScratchMirror, env = {}, ...flags: string[]) {
  const screen = new PtyScreen(MIRRORCTL, ['activate', 'm', ...flags], {
    env: { MIRRORCTL_STATE_DIR: mirror.stateDir, NO_COLOR: '1', ...env },
  });
  onTestFinished(() => screen.kill());
  await screen.until(/clean 2,048/);
  expect(screen.isAlternate).toBe(true);
  return screen;
}

const STOPPED = /^m: deactivated; all regions are in sync and clean$/m;

test('when the dashboard is left, the engine runs on, prints what happened meanwhile, and stops on Ctrl-C', async () => {
  const mirror = await newMirror();
  const screen = await withDashboard(mirror, {}, '--tui');
  const client = await mirror.connect();
  await mirror.do('leg', 'fail', 'm', '1');
  await screen.until(/DEGRADED/);
  screen.send('q');
  await screen.until(/l: leave/);
  screen.send('l');
  const text = await screen.until(
    /^m: .*b\.img.*$/m,
    /^serving nbd\+unix:/m,
    () => !screen.isAlternate,
  );
  expect(text).not.toMatch(/stopped/);
  expect((await mirror.status()).active).toBe(true);
  await client.write(0, new Uint8Array(4096).fill(7));
  client.close();
  screen.send('\x03');
  expect(await screen.exited).toMatchObject({ exitCode: 0 });
  expect(await screen.text()).toMatch(/m: deactivated; the next activation copies 1 region/m);
});

test('the key d deactivates the mirror and restores the terminal', async () => {
  const screen = await withDashboard(await newMirror(), {}, '--tui');
  screen.send('q');
  await screen.until(/d: deactivate/);
  screen.send('d');
  expect(await screen.exited).toMatchObject({ exitCode: 0 });
  expect(await screen.text()).toMatch(STOPPED);
  expect(screen.isAlternate).toBe(false);
  expect(screen.terminal.modes.mouseTrackingMode).toBe('none');
});

test.each(['SIGTERM', 'SIGINT', 'SIGHUP'])(
  '%s deactivates the mirror and leaves its log clean',
  async (signal) => {
    const mirror = await newMirror();
    const screen = await withDashboard(mirror, {}, '--tui');
    process.kill(screen.pid, signal);
    expect(await screen.exited).toMatchObject({ exitCode: 0 });
    expect(await screen.text()).toMatch(STOPPED);
    expect(screen.isAlternate).toBe(false);
    const { active, inSyncRegions } = await mirror.status();
    expect({ active, inSyncRegions }).toEqual({ active: false, inSyncRegions: 2048 });
  },
);

test('the dashboard closes when another process deactivates the mirror', async () => {
  const mirror = await newMirror();
  const screen = await withDashboard(mirror, { MIRRORCTL_TUI: '1' });
  await mirror.do('deactivate', 'm');
  expect(await screen.exited).toMatchObject({ exitCode: 0 });
  expect(await screen.text()).toMatch(STOPPED);
});

test.each([
  [['--tui', '--no-tui'], '--no-tui conflicts with --tui [USAGE]'],
  [['--tui', '--detach'], '--tui conflicts with --detach [USAGE]'],
  [['--tui'], 'not a terminal [NOT_A_TERMINAL]; use `mirrorctl activate`'],
])('activate %j is refused, and nothing is activated', async (flags, message) => {
  const mirror = await newMirror();
  const { exitCode, stderr } = await mirror.run('activate', 'm', ...flags);
  expect([exitCode, stderr]).toEqual([64, expect.stringContaining(message)]);
});

test('on a terminal, activate --detach points to the dashboard', async () => {
  const mirror = await newMirror();
  const env = { MIRRORCTL_STATE_DIR: mirror.stateDir, NO_COLOR: '1' };
  const screen = new PtyScreen(MIRRORCTL, ['activate', 'm', '--detach'], { env });
  onTestFinished(() => screen.kill());
  await screen.until(/mirrorctl tui m$/m);
  await mirror.do('deactivate', 'm');
});
