/** Kills `set` at flushes of files and directories; strace injects the signal. */
import { execa, execaSync } from 'execa';
import { expect, vi } from 'vitest';
import { testUnless } from '../../io/scratch-devices.ts';
import { IS_SAMPLE, timeLimitOf } from '../../sample.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { MIRRORCTL, type ScratchMirror } from '../support/scratch-mirror.ts';

vi.setConfig({ testTimeout: timeLimitOf(600_000) });

const STRACE = ['-o', '/dev/null', '-e', 'trace=fsync'];
const noStrace = execaSync('strace', [...STRACE, 'true'], { reject: false }).failed;
const test = testUnless(noStrace ? 'needs strace' : null);

/** A rename treats a dozen files alike. The step is odd, because a file and its directory take turns. */
const RENAME_STEP = IS_SAMPLE ? 7 : 1;

/** False if the command has ended before its flush number `flush`. */
async function isKilled(mirror: ScratchMirror, flush: number, words: string[]): Promise<boolean> {
  const inject = ['-e', `inject=fsync:signal=SIGKILL:when=${flush}`];
  const env = { MIRRORCTL_STATE_DIR: mirror.stateDir };
  const ran = await execa('strace', [...STRACE, ...inject, MIRRORCTL, ...words], {
    env,
    reject: false,
  });
  expect(ran.stderr).toBe('');
  return ran.failed;
}

test('settings in two files are all old or all new, also after a later change', async () => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero');
  await mirror.do('set', 'm', 'direct=off');
  const read = async (): Promise<string> =>
    `${(await mirror.do('set', 'm')).match(/(?<=^(direct|read-policy) +)\S+/gm)}`;
  const seen = new Set<string>();
  for (
    let flush = 1;
    await isKilled(mirror, flush, ['set', 'm', 'direct=on', 'read-policy=leg:1']);
    flush += 1
  ) {
    const found = await read();
    seen.add(found);
    const isNew = found === 'on,leg:1';
    await mirror.do('leg', 'set', 'm', isNew ? '0' : '1', '--prefer');
    expect(await read()).toBe(isNew ? 'on,leg:0' : 'off,leg:1');
    await mirror.do('set', 'm', 'direct=off', 'read-policy=');
  }
  expect([...seen]).toEqual(['off,queue', 'on,leg:1']);
});

test('a mirror that is renamed has exactly one name, and all its files', async () => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'random');
  await mirror.do('set', 'm', 'compare=on');
  await mirror.activate();
  await mirror.inSync();
  await mirror.do('deactivate', 'm');
  const events = await mirror.do('events', 'm');
  const seen = new Set<string>();
  const killAt = async (flush: number): Promise<boolean> => {
    if (!(await isKilled(mirror, flush, ['set', 'm', `name=n${flush}`]))) return false;
    const { mirrors } = JSON.parse(await mirror.do('status', '--json'));
    expect(mirrors).toMatchObject([{ health: 'ok', inSyncRegions: 8 }]);
    const [{ name }] = mirrors;
    seen.add(name[0]);
    expect(await mirror.do('events', name)).toBe(events);
    expect(await mirror.do('set', name)).toMatch(/^compare +on/m);
    if (name === 'm') await mirror.do('set', 'm', `name=n${flush}`);
    await mirror.do('set', `n${flush}`, `name=back${flush}`);
    // Leftovers of the old name, as after `remove --keep-log`.
    await execa('sh', ['-c', 'rm -f m.*'], { cwd: mirror.stateDir });
    await mirror.do('set', `back${flush}`, 'name=m');
    return true;
  };
  let flush = 1;
  while ((await killAt(flush)) && !seen.has('n')) flush += RENAME_STEP;
  // The name has changed within the last step, and each flush from there leaves another kind of state.
  for (let back = 1; back < RENAME_STEP; back += 1) await killAt(flush - back);
  flush += 1;
  while (await killAt(flush)) flush += RENAME_STEP;
  expect([...seen]).toEqual(['m', 'n']);
});
