/** Changes of active mirrors: legs, primary, size, log. */

import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { blockRecord } from '../../../stored-record.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, poll, scratchDirectory } from '../support/stage.ts';
import { WriteLoad } from '../support/write-load.ts';

const SIZE = 512 * KIB;
const block = (value: number) => Buffer.alloc(4 * KIB, value);

let mirror: ModelMirror;

const at = (name: string) => path.join(mirror.directory, `${name}.img`);
const fresh = (name: string, bytes = SIZE) => makeFile(at(name), bytes, 'random');
const content = (name: string, bytes = SIZE) =>
  createHash('sha256')
    .update(fs.readFileSync(at(name)).subarray(0, bytes))
    .digest('hex');

async function newMirror(names: string, ...flags: string[]): Promise<void> {
  mirror = new ModelMirror(scratchDirectory(), []);
  for (const name of names) makeFile(at(name), SIZE, 'zero');
  const legs = [...names].map(at);
  await mirror.do('create', 'm', ...legs, '--region-size', '16k', '--nosync', ...flags);
}

/** `a b*`: the legs in order, a star at the primary. */
async function legs(): Promise<string> {
  const { legs: found } = await mirror.status();
  const words = found.map((leg) => `${path.basename(leg.path, '.img')}${leg.primary ? '*' : ''}`);
  return words.join(' ');
}

function defined(): string {
  const { legs: found } = JSON.parse(fs.readFileSync(path.join(mirror.stateDir, 'm.json'), 'utf8'));
  return found
    .map(
      (leg: { path: string; stage?: string }) =>
        `${leg.stage ?? ''}${path.basename(leg.path, '.img')}`,
    )
    .join(' ');
}

const refused = (code: string, exitCode: number) => ({
  exitCode,
  stderr: expect.stringContaining(`[${code}]`),
});

beforeEach(bootNewMachine);

describe('under a load of writes', () => {
  beforeEach(() => newMirror('ab'));

  test('a leg is added, made the primary and removed, the log is reattached, and the legs have all data', async () => {
    await mirror.activate();
    const load = await WriteLoad.begin(await mirror.connect());
    fresh('c');
    await mirror.do('leg', 'add', 'm', at('c'), '--yes');
    await mirror.inSync();
    await mirror.do('leg', 'set', 'm', '2', '--primary');
    await mirror.do('log', 'reattach', 'm');
    expect(await legs()).toBe('a b c*');
    await mirror.do('leg', 'remove', 'm', '2');
    expect(await legs()).toBe('a* b');
    await load.round();
    await load.end();
    await mirror.do('deactivate', 'm');
    expect(Buffer.from(fs.readFileSync(at('a'))).equals(load.expected)).toBe(true);
    expect(content('a')).toBe(content('b'));
  });
});

describe('changes that would lose data', () => {
  beforeEach(() => newMirror('abc'));

  test('a removed leg is added again without a confirmation, unless it was written meanwhile', async () => {
    await mirror.activate();
    const client = await mirror.connect();
    await client.write(0, block(1));
    client.close();
    const isAdded = async () => (await mirror.run('leg', 'add', 'm', at('c'))).exitCode === 0;
    await mirror.do('leg', 'remove', 'm', at('c'));
    await poll(isAdded).toBe(true);
    await mirror.inSync();
    await mirror.do('leg', 'remove', 'm', at('c'));
    fresh('c');
    expect(await mirror.run('leg', 'add', 'm', at('c'))).toMatchObject(
      refused('CONFIRMATION_NEEDED', 64),
    );
  });

  test('the only leg in sync in a region can neither be removed nor replaced as the primary', async () => {
    await mirror.activate();
    await mirror.do('recovery', 'pause', 'm');
    await mirror.do('leg', 'fail', 'm', 'b.img');
    await mirror.do('leg', 'fail', 'm', 'c.img');
    const client = await mirror.connect();
    await client.write(0, block(1));
    for (const words of [
      ['leg', 'remove', 'm', 'a.img'],
      ['leg', 'remove', 'm', 'a.img', '-n'],
      ['leg', 'set', 'm', 'b.img', '--primary'],
    ]) {
      expect(await mirror.run(...words)).toMatchObject(refused('LEG_NEEDED', 75));
    }
    expect([await legs(), (await client.read(0, 1))[0]]).toEqual(['a* b c', 1]);
    client.close();
  });
});

describe('an unavailable leg', () => {
  test('an offline leg is detached when the new leg has received all data', async () => {
    await newMirror('abc');
    await mirror.activate();
    await mirror.do('leg', 'fail', 'm', 'b.img');
    fresh('n');
    await mirror.do('leg', 'replace', 'm', 'b.img', 'n.img', '--yes');
    await mirror.inSync();
    expect(await legs()).toBe('a* n c');
    await mirror.do('deactivate', 'm');
    expect([content('n'), content('c')]).toEqual([content('a'), content('a')]);
  });

  test('a leg that hangs is replaced without waiting for it', async () => {
    await newMirror('abc');
    await mirror.activate('--io-timeout', '2', '--inject', '1:write:hang');
    const client = await mirror.connect();
    await client.write(0, block(1));
    fresh('n');
    await mirror.do('leg', 'replace', 'm', 'b.img', 'n.img', '--yes');
    await client.write(64 * KIB, block(2));
    await mirror.inSync();
    expect([await legs(), (await mirror.status()).health]).toEqual(['a* n c', 'ok']);
    client.close();
    await mirror.do('deactivate', 'm');
    expect([content('n'), content('c')]).toEqual([content('a'), content('a')]);
  });

  test('leg add refuses a leg that is too small, no device or a leg already, and changes nothing', async () => {
    await newMirror('abc');
    await mirror.activate();
    fresh('small', SIZE - 512);
    expect(await mirror.run('leg', 'add', 'm', 'small.img', '--yes')).toMatchObject(
      refused('LEG_TOO_SMALL', 73),
    );
    expect(await mirror.run('leg', 'add', 'm', 'a.img', '--yes')).toMatchObject(
      refused('LEG_GIVEN_TWICE', 73),
    );
    expect(await mirror.run('leg', 'add', 'm', 'a.img@4096', '--yes')).toMatchObject(
      refused('LEG_GIVEN_TWICE', 73),
    );
    expect(await mirror.run('leg', 'add', 'm', '/dev/none', '--yes')).toMatchObject(
      refused('LEG_NOT_FOUND', 66),
    );
    fresh('n');
    const { stdout } = await mirror.run('leg', 'add', 'm', 'n.img', '-n', '--yes');
    expect(stdout).toContain('32 of 32 regions (512 KiB) will be copied');
    expect([await legs(), defined()]).toEqual(['a* b c', 'a b c']);
    await mirror.do('leg', 'add', 'm', 'n.img', '--yes');
  });
});

describe('a leg with blocked writes', () => {
  test.each([
    ['removed', ['leg', 'remove', 'm', 'b.img'], 'a* c'],
    ['replaced', ['leg', 'replace', 'm', 'b.img', 'n.img', '--yes'], 'a* b n c'],
  ] as const)('is %s, and the write that waited for that is answered', async (_, words, after) => {
    await newMirror('abc', '--hold-on-failure');
    fresh('n');
    await mirror.activate('--inject', '1:write:eio');
    const client = await mirror.connect();
    const held = client.write(0, block(1));
    const writeErrors = async () => (await mirror.status()).legs[1]?.writeErrors;
    await poll(writeErrors).toBe(1);
    await mirror.do('recovery', 'pause', 'm');
    await mirror.do(...words);
    await held;
    expect(await legs()).toBe(after);
    client.close();
    await mirror.do('recovery', 'resume', 'm');
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect(content('c')).toBe(content('a'));
  });
});

describe('the number of legs', () => {
  test('is at most nine', async () => {
    await newMirror('abc');
    await mirror.activate();
    for (const name of 'defghi') {
      fresh(name);
      await mirror.do('leg', 'add', 'm', `${name}.img`, '--yes');
    }
    fresh('j');
    expect(await mirror.run('leg', 'add', 'm', 'j.img', '--yes')).toMatchObject(
      refused('USAGE', 64),
    );
    await mirror.inSync();
    expect(await legs()).toBe('a* b c d e f g h i');
    const client = await mirror.connect();
    await client.write(64 * KIB, block(7));
    client.close();
    await mirror.do('deactivate', 'm');
    expect(new Set([...'abcdefghi'].map((name) => content(name))).size).toBe(1);
  });
});

const noExt4 = ['mkfs.ext4', 'e2fsck', 'resize2fs'].find(
  (tool) => spawnSync(tool, ['-V']).error !== undefined,
);
if (noExt4 !== undefined) console.log(`skipped: a file system that grows (no ${noExt4} here)`);

describe('resize', () => {
  beforeEach(() => newMirror('ab'));

  test('a mirror shrinks only with --yes, and only while no client is connected', async () => {
    await mirror.activate();
    expect(await mirror.run('resize', 'm', '256k')).toMatchObject(
      refused('CONFIRMATION_NEEDED', 64),
    );
    const client = await mirror.connect();
    await client.write(192 * KIB, block(5));
    expect(await mirror.run('resize', 'm', '256k', '--yes')).toMatchObject(
      refused('MIRROR_BUSY', 75),
    );
    client.close();
    const connections = async () => (await mirror.status()).io.connections;
    await poll(connections).toBe(0);
    await mirror.do('resize', 'm', '256k', '--yes');
    const again = await mirror.connect();
    expect([again.sizeBytes, (await again.read(192 * KIB, 1))[0]]).toEqual([256 * KIB, 5]);
    again.close();
    const { regionCount, inSyncRegions } = await mirror.status();
    expect([regionCount, inSyncRegions, fs.statSync(at('a')).size]).toEqual([16, 16, SIZE]);
  });
});

describe('a log that failed', () => {
  beforeEach(() => newMirror('ab'));

  // The two log writes of the activation succeed.
  const activateWith = (fault: string) =>
    mirror.activate('--inject', 'log:write:delay=0x2', '--inject', fault);

  test('is rewritten by log reattach, and used by the next activation', async () => {
    await activateWith('log:write:eiox1');
    const client = await mirror.connect();
    await client.write(0, block(1));
    expect((await mirror.status()).log.letter).toBe('D');
    await mirror.do('log', 'reattach', 'm');
    const { log, health } = await mirror.status();
    expect([log.letter, health]).toEqual(['A', 'ok']);
    await client.write(64 * KIB, block(2));
    client.close();
    await mirror.do('deactivate', 'm');
    expect((await mirror.run('activate', 'm', '-n')).stderr).toContain('nothing to copy');
  });

  test('and still cannot be written: log reattach fails, and the mirror is served', async () => {
    await activateWith('log:write:eiox2');
    const client = await mirror.connect();
    await client.write(0, block(1));
    expect(await mirror.run('log', 'reattach', 'm')).toMatchObject(refused('LOG_WRITE_FAILED', 74));
    await client.write(64 * KIB, block(2));
    expect((await mirror.status()).log.letter).toBe('D');
    await mirror.do('log', 'reattach', 'm');
    expect((await mirror.status()).log.letter).toBe('A');
    client.close();
  });

  test('and whose file was replaced: log reattach uses the new file', async () => {
    await mirror.activate();
    const log = path.join(mirror.stateDir, 'm.log');
    fs.renameSync(log, `${log}.old`);
    fs.writeFileSync(log, Buffer.alloc(fs.statSync(`${log}.old`).size));
    await mirror.do('log', 'reattach', 'm');
    const client = await mirror.connect();
    // Regions without writes become clean after some seconds.
    const bitsAfterWrite = async () => {
      await client.write(0, block(1));
      return mirror.logBits(4);
    };
    await poll(bitsAfterWrite).toBe('feffffff');
    client.close();
    await mirror.do('deactivate', 'm');
    expect([mirror.logBits(4), fs.existsSync(`${log}.old`)]).toEqual(['ffffffff', true]);
  });
});

test('changes of a mirror that is not active take effect at the next activation', async () => {
  await newMirror('ab');
  await mirror.activate();
  const client = await mirror.connect();
  await client.write(64 * KIB, block(3));
  client.close();
  await mirror.do('deactivate', 'm');
  fresh('c');
  await mirror.do('leg', 'add', 'm', 'c.img', '--yes');
  await mirror.do('leg', 'set', 'm', 'b.img', '--primary');
  await mirror.do('resize', 'm', '640k', '--grow-legs');
  expect(defined()).toBe('a b joiningc');
  await mirror.activate();
  await mirror.inSync();
  expect([await legs(), defined()]).toEqual(['a b* c', 'a b c']);
  await mirror.do('deactivate', 'm');
  const [a, b, c] = ['a', 'b', 'c'].map((name) => content(name, 640 * KIB));
  expect([b, c, fs.readFileSync(at('c'))[64 * KIB]]).toEqual([a, a, 3]);
  await mirror.do('leg', 'remove', 'm', 'b.img');
  await mirror.activate();
  expect([await legs(), (await mirror.status()).health]).toEqual(['a* c', 'ok']);
});

test('a change is refused when the record cannot be written, and the mirror is served as before', async () => {
  await newMirror('ab');
  fresh('n');
  await mirror.activate();
  const load = await WriteLoad.begin(await mirror.connect());
  const unblock = blockRecord(fs, mirror.stateDir);
  expect(await mirror.run('leg', 'add', 'm', 'n.img', '--yes')).toMatchObject(
    refused('STATE_WRITE_FAILED', 74),
  );
  expect([await legs(), defined()]).toEqual(['a* b', 'a b']);
  await load.round();
  unblock();
  await mirror.do('leg', 'add', 'm', 'n.img', '--yes');
  await load.end();
  await mirror.inSync();
  await mirror.do('deactivate', 'm');
  expect(Buffer.from(fs.readFileSync(at('n'))).equals(load.expected)).toBe(true);
});
