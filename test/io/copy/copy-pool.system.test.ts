import assert from 'node:assert';
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { byteCount, byteOffset, legIndex } from '../../../src/core/units.ts';
import type { CopyLeg } from '../../../src/io/copy/copy-access.ts';
import { CopyPool } from '../../../src/io/copy/copy-pool.ts';
import { CopyWatchdog } from '../../../src/io/copy/copy-watchdog.ts';
import type { CompareOutcome } from '../../../src/io/copy/leg-comparer.ts';
import type { CopyJob, CopyOutcome } from '../../../src/io/copy/leg-copier.ts';
import type { OpenDevice } from '../../../src/io/open/open-device.ts';
import { LOADER } from '../../loader/options.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import {
  atEnd,
  bytesAt,
  legAt,
  mountInside,
  noFreezing,
  openForTest,
  scratchFile,
  testUnless,
} from '../scratch-devices.ts';

const MIB = 2 ** 20;
const REGION = 65_536;
const directory = scratchDirectory();

let fileCount = 0;
const cachedLeg = (device: OpenDevice): CopyLeg => ({
  ...{ device, offsetBytes: byteCount(0), direct: null, end: null },
});

function legs(count: number, sizeBytes: number): { legs: CopyLeg[]; files: string[] } {
  const files = Array.from({ length: count }, (_, index) => {
    fileCount += 1;
    return scratchFile(directory, `${fileCount}.img`, sizeBytes, index);
  });
  const pattern = Uint8Array.from({ length: 251 }, (_, index) => index);
  fs.writeFileSync(files[0] ?? '', Buffer.alloc(sizeBytes, pattern), { flag: 'r+' });
  const devices = openForTest(...files.map((file) => legAt(file)));
  return { files, legs: devices.map(cachedLeg) };
}

function jobAt(offset: number, length = REGION, targets = [1]): CopyJob {
  return {
    source: legIndex(0),
    targets: targets.map(legIndex),
    offset: byteOffset(offset),
    length: byteCount(length),
  };
}

function startCopy(pool: CopyPool, job: CopyJob, done: (outcome: CopyOutcome) => void): void {
  pool.run({ kind: 'copy', job, done });
}

function copy(pool: CopyPool, job: CopyJob): Promise<CopyOutcome> {
  return new Promise((resolve, reject) => {
    let ends = 0;
    startCopy(pool, job, (outcome) => {
      ends += 1;
      if (ends > 1) reject(new Error('done was called twice'));
      resolve(outcome);
    });
  });
}

const regionsOf = (sizeBytes: number) =>
  Array.from({ length: sizeBytes / REGION }, (_, index) => index * REGION);

describe.each([1, 2])('with %d workers', (workers) => {
  test('copies requested in the callback of another copy are carried out', async () => {
    const { legs: copyLegs } = legs(2, 4 * MIB);
    const pool = new CopyPool(copyLegs, workers);
    const [first = 0, ...others] = regionsOf(4 * MIB);
    await new Promise<void>((resolve) => {
      const copyNext = () => {
        const next = others.shift();
        if (next === undefined) resolve();
        else startCopy(pool, jobAt(next), copyNext);
      };
      startCopy(pool, jobAt(first), copyNext);
    });
    expect(await copy(pool, jobAt(first))).toEqual({ readError: null, writeErrors: [null] });
    await pool.close();
  });

  test('each region is copied to each target and reported once', async () => {
    const { legs: copyLegs, files } = legs(3, 4 * MIB);
    const pool = new CopyPool(copyLegs, workers);
    const copies = regionsOf(4 * MIB).map((at) => copy(pool, jobAt(at, REGION, [2, 1])));
    const done = { readError: null, writeErrors: [null, null] };
    expect(await Promise.all(copies)).toEqual(copies.map(() => done));
    await pool.close();
    const [source, ...targets] = files.map((file) => fs.readFileSync(file));
    assert(source !== undefined);
    expect(targets.map((target) => target.equals(source))).toEqual([true, true]);
  });

  test('close waits for all requested copies', async () => {
    const { legs: copyLegs, files } = legs(2, 4 * MIB);
    const pool = new CopyPool(copyLegs, workers);
    let ended = 0;
    for (const at of regionsOf(4 * MIB)) startCopy(pool, jobAt(at), () => (ended += 1));
    expect(ended).toBe(0);
    const closed = pool.close();
    expect(() => startCopy(pool, jobAt(0), () => {})).toThrow('the copy pool is closed');
    expect(pool.close()).toBe(closed);
    await closed;
    expect(ended).toBe((4 * MIB) / REGION);
    const [source, target] = files.map((file) => fs.readFileSync(file));
    assert(source !== undefined && target !== undefined);
    expect(target.equals(source)).toBe(true);
  });

  test('the substitute carries out the jobs when all workers have failed', async () => {
    const { legs: copyLegs, files } = legs(3, MIB);
    const substitute = new CopyPool(copyLegs, 1);
    // Its workers throw an exception, because they do not know leg 2.
    const pool = new CopyPool(copyLegs.slice(0, 2), workers, undefined, null, substitute);
    const copies = regionsOf(MIB).map((at) => copy(pool, jobAt(at, REGION, [2])));
    const outcomes = [...(await Promise.all(copies)), await copy(pool, jobAt(0, REGION, [2]))];
    const errors = outcomes.flatMap(({ readError, writeErrors }) => [readError, ...writeErrors]);
    expect(new Set(errors)).toEqual(new Set([null]));
    const job = { ...jobAt(0, MIB), legs: [legIndex(0), legIndex(2)] };
    const compared = await new Promise((done) => pool.run({ kind: 'compare', job, done }));
    expect(compared).toEqual({ unreadable: [], difference: null });
    expect(bytesAt(files[2] as string, 0, MIB).equals(bytesAt(files[0] as string, 0, MIB))).toBe(
      true,
    );
    await Promise.all([pool.close(), substitute.close()]);
  });
});

testUnless(noFreezing)(
  'a hanging leg is fenced unless it is needed, and copies between the other legs continue',
  async () => {
    fileCount += 1;
    const mountPoint = mountInside(scratchFile(directory, `${fileCount}.img`, 16 * MIB, 0), 'ext4');
    const frozen = scratchFile(mountPoint, 'leg.img', MIB, 9);
    const { legs: copyLegs } = legs(2, MIB);
    const [device] = openForTest(legAt(frozen));
    assert(device);
    const fenced: number[] = [];
    let unfence = () => {};
    const unfenced = new Promise<void>((resolve) => {
      unfence = resolve;
    });
    let requestedByFence = Promise.resolve<CopyOutcome | null>(null);
    const fence = (leg: number) => {
      fenced.push(leg);
      requestedByFence = copy(pool, jobAt(2 * REGION));
      return unfence;
    };
    const all = [...copyLegs, cachedLeg(device)];
    const isNeeded = vi.fn(() => true);
    const pool = new CopyPool(all, 1, undefined, { limitMs: 1_000, fence, isNeeded });
    const thaw = () => spawnSync('fsfreeze', ['--unfreeze', mountPoint]);
    atEnd(thaw);
    execFileSync('fsfreeze', ['--freeze', mountPoint]);
    const firstHanging = copy(pool, jobAt(0, REGION, [2]));
    const secondHanging = copy(pool, jobAt(REGION, REGION, [2]));
    const between = copy(pool, jobAt(REGION));
    const toBoth = copy(pool, jobAt(3 * REGION, REGION, [2, 1]));
    const compared = new Promise<CompareOutcome>((resolve) =>
      pool.run({
        kind: 'compare',
        job: { ...jobAt(0), legs: [0, 1].map(legIndex) },
        done: resolve,
      }),
    );
    // Time passes only during a call on the frozen leg, because calls on others may be slow, too.
    const currentCall = vi.spyOn(CopyWatchdog.prototype, 'currentCall');
    let elapsed = 0;
    const tick = () => {
      pool.tick(elapsed);
      if (currentCall.mock.results.at(-1)?.value?.leg === 2) elapsed += 1_000;
    };
    await vi.waitFor(() => {
      tick();
      expect(elapsed).toBeGreaterThan(5_000);
    }, WAIT_LIMIT);
    expect([pool.isStalled(legIndex(2)), fenced]).toEqual([true, []]);
    isNeeded.mockReturnValue(false);
    await vi.waitFor(() => {
      tick();
      expect(fenced).toHaveLength(1);
    }, WAIT_LIMIT);
    currentCall.mockRestore();
    expect((await firstHanging).writeErrors[0]?.code).toBe('ETIMEDOUT');
    expect((await secondHanging).writeErrors[0]?.code).toBe('ETIMEDOUT');
    expect((await requestedByFence)?.writeErrors).toEqual([null]);
    expect((await between).writeErrors).toEqual([null]);
    expect(await toBoth).toMatchObject({ writeErrors: [{ code: 'ETIMEDOUT' }, null] });
    expect((await compared).unreadable).toEqual([]);
    await pool.close();
    expect(bytesAt(copyLegs[1]?.device.path ?? '', REGION, 1)[0]).toBe(REGION % 251);
    thaw();
    await unfenced;
    expect(fenced).toEqual([2]);
  },
);

/** Returns a function that counts the threads that were started since this call. */
function countThreads(): () => Promise<number> {
  let count = 0;
  const add = () => (count += 1);
  process.on('worker', add);
  onTestFinished(() => void process.off('worker', add));
  return () => setImmediate().then(() => count);
}

test('one worker starts with the first job, and the next one after many jobs', async () => {
  const started = countThreads();
  const pool = new CopyPool(legs(2, 8 * MIB).legs, 2);
  expect(await started()).toBe(0);
  await Promise.all(regionsOf(MIB).map((at) => copy(pool, jobAt(at))));
  expect(await started()).toBe(1);
  await Promise.all(regionsOf(8 * MIB).map((at) => copy(pool, jobAt(at))));
  expect(await started()).toBe(2);
  await pool.close();
});

test('all workers start without jobs after half a minute, unless the pool is closed', async () => {
  const started = countThreads();
  const pools = [1, 2].map((workers) => new CopyPool(legs(2, MIB).legs, workers));
  for (const elapsed of [90_000, 119_000]) for (const pool of pools) pool.tick(elapsed);
  expect(await started()).toBe(0);
  await pools[0].close();
  for (const elapsed of [120_000, 121_000]) for (const pool of pools) pool.tick(elapsed);
  expect(await started()).toBe(2);
  await pools[1].close();
});

test('close leaves the devices open', async () => {
  const { legs: copyLegs } = legs(2, MIB);
  const pool = new CopyPool(copyLegs, 1);
  await copy(pool, jobAt(0));
  await pool.close();
  for (const { device } of copyLegs) expect(fs.fstatSync(device.fd).size).toBe(MIB);
});

describe('a program', () => {
  const home = path.resolve(import.meta.dirname, '../../../src');
  const fileUrl = (name: string) => pathToFileURL(path.join(home, `${name}.ts`)).href;

  /**
   * Runs `body` in its own process, with a `pool` for two files and a `job` that copies the first.
   */
  function run(body: string, sizeBytes: number) {
    fileCount += 1;
    const files = ['from', 'to'].map((name, index) =>
      scratchFile(directory, `${fileCount}-${name}.img`, sizeBytes, 5 - index),
    );
    const script = path.join(directory, `${fileCount}.mjs`);
    const program = `
      const { CopyPool } = await import('${fileUrl('io/copy/copy-pool')}');
      const { openDevices } = await import('${fileUrl('io/open/open-device')}');
      const files = ${JSON.stringify(files)};
      const whole = { role: 'leg', access: 'write', offsetBytes: 0, lengthBytes: null };
      const devices = openDevices(files.map((path) => ({ ...whole, path })));
      // One worker: when the first copy ends, it has loaded all its modules.
      const pool = new CopyPool(devices.map((device) => ({ device, offsetBytes: 0, direct: null, end: null })), 1);
      const job = { source: 0, targets: [1], offset: 0, length: ${sizeBytes} };
      ${body}`;
    fs.writeFileSync(script, program);
    const options = { encoding: 'utf8', ...WAIT_LIMIT } as const;
    const { status, stdout, stderr } = spawnSync(process.execPath, [...LOADER, script], options);
    return { status, stdout, stderr, files };
  }

  test('copies, and exits after the pool is closed', () => {
    const { files, ...ended } = run(
      `pool.run({ kind: 'copy', job, done: ({ readError }) => console.log(readError) });
       await pool.close();`,
      MIB,
    );
    expect(ended).toEqual({ status: 0, stdout: 'null\n', stderr: '' });
    expect(fs.readFileSync(files[1] ?? '').every((byte) => byte === 5)).toBe(true);
  });

  test('ends with the error of a failed worker if it has no substitute', () => {
    const { status, stdout, stderr } = run(
      "pool.run({ kind: 'copy', job: { ...job, targets: [7] }, done: console.log });",
      MIB,
    );
    expect({ status, stdout }).toEqual({ status: 1, stdout: '' });
    expect(stderr).toContain('no leg 7');
  });

  test('can exit during a copy', () => {
    const { status, stderr } = run(
      `const exit = ({ readError }) => process.exit(readError === null ? 7 : 1);
       for (let copies = 0; copies < 200; copies += 1) pool.run({ kind: 'copy', job, done: exit });`,
      16 * MIB,
    );
    expect({ status, stderr }).toEqual({ status: 7, stderr: '' });
  });
});

/** The niceness of each thread of this process, by thread id. */
function nicenessOfThreads(): Map<string, number> {
  const threads = fs.readdirSync('/proc/self/task').flatMap((thread): [string, number][] => {
    try {
      const stat = fs.readFileSync(`/proc/self/task/${thread}/stat`, 'utf8');
      return [[thread, Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[16])]];
    } catch {
      // The thread has ended meanwhile.
      return [];
    }
  });
  return new Map(threads);
}

test('copy workers have a lower priority than the main thread', async () => {
  const { legs: copyLegs } = legs(2, REGION);
  // Workers of earlier tests may still be ending.
  const before = nicenessOfThreads();
  const pool = new CopyPool(copyLegs, 1);
  await copy(pool, jobAt(0));
  const started = [...nicenessOfThreads()].filter(([thread]) => !before.has(thread));
  await pool.close();
  const mine = os.getPriority();
  expect(started.filter(([, nice]) => nice > mine)).toHaveLength(1);
});
