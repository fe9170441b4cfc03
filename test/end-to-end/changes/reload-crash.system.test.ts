/**
 * The engine is killed while a leg is replaced: before each write to a slot of the record, which strace
 * counts. The next activation must find no stale leg and all acknowledged data.
 */

import fs, { readFileSync } from 'node:fs';
import path from 'node:path';
import { execa, execaSync } from 'execa';
import { expect, test, vi } from 'vitest';
import { IS_SAMPLE, timeLimitOf } from '../../sample.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { recordFile, storedRecord } from '../../stored-record.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { MIB, makeFile, type ScratchMirror } from '../support/scratch-mirror.ts';

// There are about 25 activations.
vi.setConfig({ testTimeout: timeLimitOf(600_000) });

const MIRRORCTL = path.resolve(import.meta.dirname, '../../../bin/mirrorctl');
const SIZE = 4 * MIB;
const STRACE = ['-f', '-o', '/dev/null', '-e', 'trace=pwrite64'];
/** More than any change needs. */
const WRITES_MAX = 64;
/**
 * Before it serves, the first activation commits the record five times
 * (engine/activation/record-order.ts). Each commit writes both slots.
 */
const FIRST_WRITE = 11;
/** Only the full run kills at each write. An odd step meets both slots. */
const SAMPLED_STEP = 5;

const missing = straceMissing();
if (missing !== null) console.log(`skipped: crashes between writes (${missing})`);

function straceMissing(): string | null {
  const { failed, shortMessage } = execaSync('strace', [...STRACE, 'true'], { reject: false });
  return failed ? (shortMessage ?? 'strace failed') : null;
}

const definitionOf = ({ mirror }: World) => storedRecord(fs, mirror.stateDir).definition;
const isChanging = (world: World) =>
  definitionOf(world).legs.some(({ stage }: { stage?: string }) => stage !== undefined);

interface World {
  readonly mirror: ScratchMirror;
  readonly data: Buffer;
  readonly at: (name: string) => string;
}

/** Legs a, b, c are in sync; n has the same size and other data. */
async function newWorld(): Promise<World> {
  const mirror = new InProcessMirror(scratchDirectory(), []);
  const at = (name: string) => path.join(mirror.directory, `${name}.img`);
  for (const name of 'abc') makeFile(at(name), SIZE, 'zero');
  makeFile(at('n'), SIZE, 'random');
  const flags = ['--region-size', '256k', '--nosync', '--no-checksums'];
  await mirror.do('create', 'm', at('a'), at('b'), at('c'), ...flags);
  return { mirror, data: Buffer.alloc(SIZE), at };
}

interface Doomed {
  readonly ended: Promise<unknown>;
  hasEnded: boolean;
}

/** Activates under strace; resolves once it serves. */
async function activateDoomed({ mirror }: World, write: number): Promise<Doomed> {
  const inject = `inject=pwrite64:signal=SIGKILL:when=${write}`;
  const record = ['-P', recordFile(mirror.stateDir)];
  const words = [...STRACE, ...record, '-e', inject, MIRRORCTL, 'activate', 'm'];
  const env = { MIRRORCTL_STATE_DIR: mirror.stateDir };
  const traced = execa('strace', words, { reject: false, env });
  const doomed = { hasEnded: false, ended: traced };
  void traced.then(() => {
    doomed.hasEnded = true;
  });
  await expect
    .poll(async () => doomed.hasEnded || (await mirror.status()).exports.length > 0, WAIT_LIMIT)
    .toBe(true);
  expect(doomed.hasEnded).toBe(false);
  return doomed;
}

async function writeSomething({ mirror, data }: World, value: number): Promise<void> {
  const client = await mirror.connect();
  for (let at = 0; at < SIZE; at += MIB) {
    const block = Buffer.alloc(4096, value + at / MIB);
    await client.write(at, block);
    data.set(block, at);
  }
  await client.flush();
  client.close();
}

/** Checks that every leg contains all acknowledged data; returns the names of the legs. */
async function survey(world: World): Promise<string> {
  const { mirror, data } = world;
  await mirror.activate();
  const client = await mirror.connect();
  expect(Buffer.from(await client.read(0, SIZE)).equals(data)).toBe(true);
  client.close();
  await mirror.inSync();
  // The old leg is detached shortly after the new one is complete.
  await expect.poll(() => isChanging(world), WAIT_LIMIT).toBe(false);
  expect(await mirror.do('deactivate', 'm')).toContain('all regions are in sync and clean');
  const { legs } = definitionOf(world);
  for (const leg of legs) {
    expect(readFileSync(leg.path).subarray(0, SIZE).equals(data), leg.path).toBe(true);
  }
  return legs.map((leg: { path: string }) => path.basename(leg.path, '.img')).join('');
}

/** Returns true if the change completed, so that there are no further writes to test. */
async function tryWith(write: number, outcomes: Set<string>): Promise<boolean> {
  const world = await newWorld();
  const { mirror } = world;
  const doomed = await activateDoomed(world, write);
  await writeSomething(world, write);
  await mirror.run('leg', 'replace', 'm', 'a.img', 'n.img', '--yes');
  // The engine may also be killed while the old leg is detached or the mirror is deactivated.
  await expect.poll(() => doomed.hasEnded || !isChanging(world), WAIT_LIMIT).toBe(true);
  const lives = (await mirror.run('deactivate', 'm')).exitCode === 0;
  await doomed.ended;
  outcomes.add(await survey(world));
  return lives;
}

test.skipIf(missing !== null)(
  'no leg is stale after the engine was killed at any write of a leg replacement',
  async () => {
    const outcomes = new Set<string>();
    let write = FIRST_WRITE;
    while (!(await tryWith(write, outcomes))) {
      write += IS_SAMPLE && write > FIRST_WRITE ? SAMPLED_STEP : 1;
      expect(write).toBeLessThan(WRITES_MAX);
    }
    // Both slots, before and after the log is written, at the start and at the end of the change.
    expect(write).toBeGreaterThanOrEqual(FIRST_WRITE + 8);
    expect([...outcomes].sort()).toEqual(['abc', 'nbc']);
  },
);
