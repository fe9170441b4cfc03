/** A mirror without requests lets its machine sleep, and still notices what happens to its legs. */
import { beforeEach, expect, test, vi } from 'vitest';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import {
  bootNewMachine,
  fs,
  nowMs,
  pass,
  poll,
  scratchDirectory,
  stage,
} from '../support/stage.ts';
import { block, DiskMirror, FAR, WAYS } from './disk-mirror.ts';

const UNTIL_IDLE_MS = 120_000;

beforeEach(bootNewMachine);

/** For each thread: the moments a second at which it runs. Tasks within 2 ms count once. */
async function countWakeUps(durationMs: number): Promise<number[]> {
  const { scheduler } = stage.machine.kernel;
  const insert = scheduler.insert.bind(scheduler);
  const threads = new Map();
  const spy = vi.spyOn(scheduler, 'insert').mockImplementation((task, delayMs) => {
    const { run, thread } = task;
    task.run = () => {
      const { count, atMs } = threads.get(thread) ?? { count: 0, atMs: 0 };
      threads.set(thread, { count: count + Number(nowMs() - atMs > 2), atMs: nowMs() });
      run();
    };
    return insert(task, delayMs);
  });
  await pass(durationMs);
  spy.mockRestore();
  return [...threads.values()].map(({ count }) => (1000 * count) / durationMs);
}

/** The events, read from their file, because a status would look at the legs. */
const eventsOf = (mirror: ModelMirror): string =>
  fs.readFileSync(`${mirror.stateDir}/m.events`, 'utf8');

test.each(['SATA', 'leg serve'] as const)('%s: no thread wakes twice a second', async (setup) => {
  const { mirror, client } = await DiskMirror.on(setup);
  await mirror.do('set', 'm', 'checksums=on');
  await mirror.do('leg', 'add', 'm', 'spare.img', '--spare', '--yes');
  await client.write(FAR, block(1));
  await pass(UNTIL_IDLE_MS);
  const rates = await countWakeUps(60_000);
  expect(rates.length).toBeGreaterThanOrEqual(2);
  expect(Math.max(...rates)).toBeLessThan(2);
});

test.each(WAYS)('%s: a disk that leaves or returns is noticed in five seconds', async (setup) => {
  const { mirror, client } = await DiskMirror.on(setup);
  await client.write(FAR, block(1));
  await pass(UNTIL_IDLE_MS);
  const before = eventsOf(mirror).length;
  await mirror.disks[1].unplug();
  await pass(5_000);
  expect(eventsOf(mirror).slice(before)).toMatch(/is away|is offline/);

  await pass(UNTIL_IDLE_MS);
  mirror.disks[1].plug();
  await pass(5_000);
  expect((await mirror.status()).legs.map(({ works }) => works)).toEqual([true, true]);
});

test('an image that is deleted is noticed in five seconds', async () => {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  await mirror.activate();
  await pass(UNTIL_IDLE_MS);
  fs.rmSync(mirror.legs[1]);
  await pass(5_000);
  expect(eventsOf(mirror)).toContain('leg-gone');
});

test('a server that falls silent is given up in ten seconds', async () => {
  const newLeg = () => makeFile(`${scratchDirectory()}/leg.img`, 65_536, 'zero');
  const server = await new ModelLeg(newLeg()).start();
  const mirror = new ModelMirror(scratchDirectory(), [newLeg(), server.uri]);
  await mirror.do('create', 'm', ...mirror.legs, '--nosync', '--plain', '--yes');
  await mirror.activate();
  await pass(UNTIL_IDLE_MS);
  server.signal('SIGSTOP');
  await pass(10_000);
  expect(eventsOf(mirror)).toContain('the server does not answer');
});

test.each([0, 300, 600, 900])(
  'the first write after a pause has its whole time limit, %i ms into a second',
  async (offsetMs) => {
    const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
    const client = await mirror.serve(['1:write:delay=750'], '--io-timeout', '1');
    await pass(UNTIL_IDLE_MS + offsetMs);
    await client.write(0, block(1));
    await poll(async () => (await mirror.status()).dirtyRegions).toBe(0);
    expect((await mirror.status()).legs.map(({ letter }) => letter)).toEqual(['A', 'A']);
  },
);
