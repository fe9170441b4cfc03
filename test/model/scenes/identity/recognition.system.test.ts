/**
 * Legs, log and state directory that are exchanged, restored from a backup or written while the
 * mirror is inactive. The next activation recognizes that, or refuses to guess.
 */
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { copy } from '../support/file-tools.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, MIB, scratchDirectory } from '../support/stage.ts';

const SIZE = 4 * MIB;
const NEW = 0xaa;

async function newMirror(legs: readonly string[], directory: string): Promise<ModelMirror> {
  const mirror = new ModelMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  return mirror;
}

function newFiles(): Promise<ModelMirror> {
  const directory = scratchDirectory();
  const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
  return newMirror(legs, directory);
}

/** Writes to the first region, which leg 1 misses. */
async function writeWithoutLeg1(mirror: ModelMirror): Promise<void> {
  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', '1');
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4 * KIB, NEW));
  client.close();
  await mirror.do('deactivate', 'm');
}

async function firstByte(mirror: ModelMirror): Promise<number | undefined> {
  const client = await mirror.connect();
  const [byte] = await client.read(0, 4 * KIB);
  client.close();
  return byte;
}

const plan = async (mirror: ModelMirror, ...words: string[]) =>
  (await mirror.run('activate', 'm', '-n', ...words)).stderr;

beforeEach(bootNewMachine);

test('a dry run of leg clear says that an offline leg was written', async () => {
  const mirror = await newFiles();
  await mirror.do('leg', 'fail', 'm', '1');
  fs.writeFileSync(mirror.legs[1] ?? '', Buffer.alloc(SIZE, 1));
  const { stdout } = await mirror.run('leg', 'clear', 'm', '1', '-n');
  expect(stdout).toContain('because it was changed after the mirror last used it');
});

test('if all legs have other names, activate says how to follow them', async () => {
  const mirror = await newFiles();
  for (const leg of mirror.legs) fs.renameSync(leg, `${leg}.moved`);
  expect(await plan(mirror)).toMatch(/\[LEG_NOT_FOUND\].*: mirrorctl leg clear m PLACE$/m);
});

test('create says that the leg it would overwrite is newer than the source', async () => {
  const mirror = await newFiles();
  await writeWithoutLeg1(mirror);
  fs.rmSync(mirror.stateDir, { recursive: true });
  const [newer = '', older = ''] = mirror.legs;
  const { stderr } = await mirror.run('create', 'm', older, newer);
  expect(stderr).toContain(`its label is newer than that of ${older}`);
  expect((await mirror.run('create', 'm', newer, older)).stderr).not.toContain('is newer');
});

describe('activation is refused until the source is named', () => {
  test('if the state directory was restored from a backup', async () => {
    const mirror = await newFiles();
    const backup = path.join(mirror.directory, 'backup');
    copy(mirror.stateDir, backup, '-r');
    await writeWithoutLeg1(mirror);
    fs.rmSync(mirror.stateDir, { recursive: true });
    copy(backup, mirror.stateDir, '-r');
    const [first = '', second = ''] = mirror.legs;
    const refusal = await plan(mirror);
    expect(refusal).toContain('[LEG_CHANGED]');
    expect(refusal).toContain(`${first} has the newest data; to copy it, add --source`);
    expect(await plan(mirror, '--source', '0', '--yes')).toContain(`copied from ${first}`);
    expect(fs.readFileSync(second)[0]).toBe(0);
  });

  test('if a leg was written while the mirror was inactive', async () => {
    const mirror = await newFiles();
    fs.writeFileSync(mirror.legs[1] ?? '', Buffer.alloc(SIZE, 1));
    expect(await plan(mirror)).toContain(`${mirror.legs[1]} was changed after`);
    expect(await plan(mirror, '--source', '1', '--yes')).toContain('8 of 8 regions');
  });

  test('if the log is another one, and a leg had missed writes', async () => {
    const mirror = await newFiles();
    const old = `${mirror.logFile}.old`;
    fs.copyFileSync(mirror.logFile, old);
    await writeWithoutLeg1(mirror);
    fs.copyFileSync(old, mirror.logFile);
    expect(await plan(mirror)).toContain('[LEG_CHANGED]');
    expect(await plan(mirror, '--accept-log')).toContain('all 8 regions are in sync');
    expect(await plan(mirror, '--source', '0', '--yes')).toContain('8 of 8 regions');
  });
});

async function writeAndStop(mirror: ModelMirror, byte: number, ...flags: string[]) {
  await mirror.activate(...flags);
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4 * KIB, byte));
  client.close();
  await mirror.do('deactivate', 'm', '--yes');
}

test('a half that has run alone can be looked at, and is overwritten only after a question', async () => {
  const mirror = await newFiles();
  const [first, second] = mirror.legs;
  copy(mirror.stateDir, `${mirror.stateDir}.snapshot`, '-r');
  fs.renameSync(first, `${first}.away`);
  await writeAndStop(mirror, NEW);
  fs.rmSync(mirror.stateDir, { recursive: true });
  fs.renameSync(`${mirror.stateDir}.snapshot`, mirror.stateDir);
  fs.renameSync(second, `${second}.away`);
  fs.renameSync(`${first}.away`, first);
  await writeAndStop(mirror, 0xbb);
  fs.renameSync(`${second}.away`, second);
  const question =
    /used apart from the other legs.*--read-only --source 1 --detach \[CONFIRMATION_NEEDED/;
  expect((await mirror.run('activate', 'm', '--detach')).stderr).toMatch(question);
  await mirror.activate('--read-only', '--source', '1');
  expect(await firstByte(mirror)).toBe(NEW);
  await mirror.do('deactivate', 'm', '--yes');
  fs.rmSync(mirror.stateDir, { recursive: true });
  expect((await mirror.run('import', 'm', first, second)).stderr).toMatch(
    /used apart from each other.*LEG_CHANGED.*losetup --find --show --read-only \S+1\.img/,
  );
  await mirror.do('import', 'm', first, '--yes');
  await mirror.activate();
  await mirror.do('leg', 'add', 'm', second, '--yes');
  await mirror.inSync();
  expect(fs.readFileSync(second)[0]).toBe(0xbb);
});
