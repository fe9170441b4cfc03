/** A leg is replaced by another file, with the built program. test/model/scenes/failures/ has more. */
import { unlinkSync } from 'node:fs';
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { scratchDirectory } from '../../scratch-directory.ts';
import { InProcessMirror, needOneDaemonProcess } from '../support/in-process-mirror.ts';
import { KIB, MIB, makeFile, type ScratchMirror } from '../support/scratch-mirror.ts';

const SIZE = 4 * MIB;
const REGION = 512 * KIB;

let mirror: ScratchMirror;
let legs: readonly [string, string, string];

async function newMirror(legCount: number): Promise<void> {
  const directory = scratchDirectory();
  const paths = Array.from({ length: legCount }, (_, leg) =>
    makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'),
  );
  legs = [paths[0] ?? '', paths[1] ?? '', paths[2] ?? ''];
  mirror = new InProcessMirror(directory, paths);
  await mirror.do('create', 'm', ...paths, '--region-size', '512k', '--nosync');
}

/** Activated once, so that the state file identifies the legs. */
async function mirrorThatRan(legCount: number): Promise<void> {
  await newMirror(legCount);
  await mirror.activate();
  await mirror.do('deactivate', 'm');
}

async function firstByte(region: number): Promise<number | undefined> {
  const client = await mirror.connect();
  const [byte] = await client.read(region * REGION, 4 * KIB);
  client.close();
  return byte;
}

const plan = async (...words: string[]) =>
  (await mirror.run('activate', 'm', '-n', ...words)).stderr;

describe('a leg whose file was replaced', () => {
  beforeEach(() => mirrorThatRan(3));

  test('receives all regions, while the other legs stay in sync', async () => {
    needOneDaemonProcess();
    unlinkSync(legs[1]);
    makeFile(legs[1], SIZE, 'random');
    expect(await plan('--yes')).toContain(`degraded: leg ${legs[1]} is another file`);
    await mirror.do('leg', 'clear', 'm', '1', '--yes');
    expect(await plan()).toContain(`8 of 8 regions (4 MiB) will be copied from ${legs[0]}`);
    await mirror.activate('--inject', '0:any:eio', '--inject', '1:write:eio');
    // Only leg 2 is in sync there: replacing leg 1 did not affect it.
    expect(await firstByte(3)).toBe(0);
    await mirror.kill();
    await mirror.activate();
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect([mirror.legsAreEqual(), mirror.logBits(1)]).toEqual([true, 'ff']);
    expect(await plan()).toContain('all 8 regions are in sync');
  });
});
