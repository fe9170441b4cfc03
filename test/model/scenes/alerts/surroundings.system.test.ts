/** The machine around the mirror is wrong: its clock, or the disk of its state directory. */

import { beforeEach, expect, test } from 'vitest';
import { BOOT_MS } from '../../machine/kernel.ts';
import { Inbox } from '../support/hooks.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import {
  bootNewMachine,
  fileAt,
  MIB,
  pass,
  poll,
  scratchDirectory,
  stage,
} from '../support/stage.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

let mirror: ModelMirror;
let inbox: Inbox;

function setClockError(ms: number): void {
  stage.machine.kernel.scheduler.clockErrorMs = ms;
}

const problems = async (): Promise<readonly string[]> => (await mirror.status()).problems;
const lastCheck = async (): Promise<string | undefined> => (await mirror.status()).check?.startedAt;

beforeEach(async () => {
  bootNewMachine();
  mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  inbox = await Inbox.of(mirror);
});

test('a clock that is right costs no writes', async () => {
  await mirror.activate();
  await pass(MINUTE_MS);
  const file = fileAt(`${mirror.stateDir}/m.health`);
  await pass(MINUTE_MS);
  expect(fileAt(`${mirror.stateDir}/m.health`).ino).toBe(file.ino);
});

test('a boot in 1970 starts no check, and is reported only if the clock stays wrong', async () => {
  setClockError(-BOOT_MS);
  await mirror.activate();
  await pass(MINUTE_MS);
  expect(await problems()).toEqual([]);
  await pass(5 * MINUTE_MS);
  expect(await inbox.until(1)).toMatch(/^degraded .*the clock shows a time before the release/);
  setClockError(0);
  expect(await inbox.until(2)).toMatch(/^ok /);
  expect(await lastCheck()).toBeUndefined();
});

test('after a clock was years ahead, the schedule goes on within a day, also across a restart', async () => {
  await mirror.activate();
  setClockError(3000 * DAY_MS);
  await poll(lastCheck).toMatch(/^2035/);
  setClockError(0);
  await pass(10_000);
  expect(await lastCheck()).toMatch(/^2035/);
  await mirror.do('deactivate', 'm');
  setClockError(DAY_MS);
  await mirror.activate();
  await poll(lastCheck).toMatch(/^2027/);
});

test('a clock that is set back and returns repeats no alert', async () => {
  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', '1');
  await inbox.until(1);
  for (const errorMs of [-BOOT_MS, 0, -9 * DAY_MS, 0]) {
    setClockError(errorMs);
    await pass(10_000);
  }
  expect(inbox.lines).toHaveLength(1);
});

test.each([['check m'], ['set m check-hours=any']])(
  'a check whose hours never come is reported, and `%s` ends that',
  async (line) => {
    const hour = (new Date(BOOT_MS).getHours() + 6) % 20;
    const hours = [hour, hour + 1].map((one) => `${String(one).padStart(2, '0')}:00`);
    await mirror.do('set', 'm', `check-hours=${hours.join('-')}`);
    await mirror.activate();
    setClockError(60 * DAY_MS);
    expect(await inbox.until(1)).toMatch(new RegExp(`the check is overdue.*mirrorctl ${line}`));
    await mirror.do(...line.split(' '));
    await poll(problems).toEqual([]);
  },
);

function setStateReadOnly(isReadOnly: boolean): void {
  stage.machine.kernel.readOnlyDirectory = isReadOnly ? mirror.stateDir : null;
}

test('with a read-only state directory, the status says that writes fail, and the data can be rescued', async () => {
  const data = Buffer.alloc(4096, 7);
  const client = await mirror.serve();
  await client.write(0, data);
  await client.flush();
  setStateReadOnly(true);
  await expect(client.write(3 * MIB, data)).rejects.toThrow('error 5');
  expect((await mirror.status()).verdict.headline).toBe('Writes fail: state disk read-only');
  await poll(() => inbox.lines.join('\n')).toMatch(/all writes fail.*--read-only --detach/);

  await mirror.run('deactivate', 'm', '--yes');
  expect((await mirror.run('activate', 'm', '--detach')).stderr).toContain('--read-only --detach');
  const rescuer = await mirror.serve([], '--read-only');
  expect(data.equals(await rescuer.read(0, data.length))).toBe(true);

  // The lock of the rescue also holds when the usual one can be taken again.
  setStateReadOnly(false);
  expect((await mirror.run('activate', 'm', '--detach')).stderr).toContain('[MIRROR_ACTIVE]');
});

test('with a read-only state directory, the timer alerts once a day, until the deactivation', async () => {
  await mirror.activate();
  await mirror.kill();
  setStateReadOnly(true);
  for (const days of [0, 0, 0, 1, 1]) {
    setClockError(days * DAY_MS);
    await mirror.run('status', '--alert');
  }
  await mirror.run('deactivate', 'm');
  setClockError(3 * DAY_MS);
  await mirror.run('status', '--alert');
  expect(inbox.lines).toEqual(Array(2).fill(expect.stringContaining('on a read-only file system')));
});
