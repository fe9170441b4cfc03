/**
 * `leg fail` and `leg clear`: the leg keeps the data of one moment, the decision lasts, and whatever
 * is at the path of a leg is recognized before it is used again.
 */
import { readFileSync, renameSync } from 'node:fs';
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { scratchDirectory } from '../../scratch-directory.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { byteAt, KIB, MIB, makeFile, type ScratchMirror } from '../support/scratch-mirror.ts';

const SIZE = 4 * MIB;
const REGION = 512 * KIB;
const BLOCK = 4 * KIB;

let mirror: ScratchMirror;
let legs: readonly [string, string];

beforeEach(async () => {
  const directory = scratchDirectory();
  const files = ['a.img', 'b.img'].map((name) =>
    makeFile(path.join(directory, name), SIZE, 'zero'),
  );
  legs = [files[0] ?? '', files[1] ?? ''];
  mirror = new InProcessMirror(directory, files);
  await mirror.do('create', 'm', ...files, '--region-size', '512k', '--nosync');
});

const stateOfLeg = async (leg: number) => (await mirror.status()).legs[leg]?.state;

async function write(region: number, value: number): Promise<void> {
  const client = await mirror.connect();
  await client.write(region * REGION, Buffer.alloc(BLOCK, value));
  client.close();
}

/** Writes 1, 2, 3, … to `count` blocks in turn, until the returned function is called. */
async function writeInTurn(count: number): Promise<() => Promise<void>> {
  const client = await mirror.connect();
  let isEnding = false;
  const written = Promise.withResolvers<void>();
  const ended = (async () => {
    for (let value = 1; !isEnding; value += 1) {
      const block = Buffer.alloc(BLOCK);
      block.writeUInt32LE(value);
      await client.write((value % count) * REGION, block);
      if (value === 3 * count) written.resolve();
    }
    client.close();
  })();
  await written.promise;
  return () => {
    isEnding = true;
    return ended;
  };
}

describe('a leg that is taken offline', () => {
  test('is a copy of one moment, although clients write all the time', async () => {
    await mirror.activate();
    const end = await writeInTurn(8);
    expect(await mirror.do('leg', 'fail', 'm', '1')).toMatch(
      /is offline, .* a copy of this moment$/,
    );
    await end();
    const copy = readFileSync(legs[1]);
    const values = Array.from({ length: 8 }, (_, block) => copy.readUInt32LE(block * REGION));
    const last = Math.max(...values);
    expect(last).toBeGreaterThanOrEqual(24);
    // The last eight values, each in its block, and nothing else.
    expect(values.sort((one, other) => one - other)).toEqual(
      Array.from({ length: 8 }, (_, index) => last - 7 + index),
    );
  });
});

describe('while the mirror is active, leg clear', () => {
  test('takes in a leg that was missing at the activation, with what it missed', async () => {
    await mirror.activate();
    await mirror.do('deactivate', 'm');
    renameSync(legs[1], `${legs[1]}.away`);
    await mirror.activate();
    await write(5, 9);
    expect((await mirror.run('leg', 'clear', 'm', '1')).stderr).toContain('[LEG_NOT_FOUND]');
    renameSync(`${legs[1]}.away`, legs[1]);
    // It may just have returned by itself.
    expect(await mirror.do('leg', 'clear', 'm', '1')).not.toMatch(/copies [2-8] of 8 regions/);
    await mirror.inSync();
    expect([await stateOfLeg(1), byteAt(legs[1], 5 * REGION)]).toEqual(['alive', 9]);
  });
});
