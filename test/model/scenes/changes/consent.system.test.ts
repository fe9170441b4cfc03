/** An answer covers only what the question has named, and a command without an effect says so. */

import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fs, MIB, scratchDirectory } from '../support/stage.ts';

beforeEach(bootNewMachine);

async function activeMirror(): Promise<ModelMirror> {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  await mirror.activate();
  return mirror;
}

async function write(mirror: ModelMirror): Promise<void> {
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4096, 7));
  await client.flush();
  await client.close();
}

const NAME_STALE_LEG = ['activate', 'm', '--source', '0', '--detach'];

test.each([
  ['appears during the question is not overwritten', true, 75],
  ['stays away lets the activation go on', false, 0],
])('a leg with the newest writes that %s', async (_, appears, exitCode) => {
  const mirror = await activeMirror();
  const [, newest] = mirror.legs;
  await mirror.do('leg', 'fail', 'm', '0');
  await write(mirror);
  await mirror.do('deactivate', 'm');
  fs.renameSync(newest, `${newest}.away`);
  const meanwhile = async () => appears && fs.renameSync(`${newest}.away`, newest);
  expect((await mirror.confirmAfter(meanwhile, ...NAME_STALE_LEG)).exitCode).toBe(exitCode);
  expect((await mirror.status()).active).toBe(!appears);
  expect(fs.readFileSync(appears ? newest : `${newest}.away`)[0]).toBe(7);
});

test('another disk that gets the name of a new leg during the question is not overwritten', async () => {
  const mirror = await activeMirror();
  const [named, other] = ['c', 'd'].map((name) =>
    makeFile(path.join(mirror.directory, name), 4 * MIB, 'random'),
  );
  const content = fs.readFileSync(other);
  const exchange = async () => fs.renameSync(other, named);
  const { stderr } = await mirror.confirmAfter(exchange, 'leg', 'add', 'm', named);
  expect(stderr).toContain('[MIRROR_BUSY]');
  expect(fs.readFileSync(named).equals(content)).toBe(true);
});

test('`leg clear` of the good leg changes nothing, and names the leg that is out', async () => {
  const mirror = await activeMirror();
  await mirror.do('deactivate', 'm');
  fs.rmSync(mirror.legs[1]);
  await mirror.activate();
  await write(mirror);
  expect(await mirror.do('leg', 'clear', 'm', '0.img')).toMatch(
    /nothing to change: .*0\.img is already online and in sync; did you mean 1\.img/,
  );
});

test.each(['leg set m 0 --primary', 'resize m 4M', 'leg clear m 1'])(
  '`%s` says that there is nothing to change',
  async (line) => {
    const mirror = await activeMirror();
    expect(await mirror.do(...line.split(' '))).toMatch(/^m: nothing to change: [^\n]*$/);
  },
);

test.each(['unrelated', 'a copy of that leg', 'a copy of the other leg'])(
  '`leg clear` finds a leg by its short name beside a file of that name that is %s',
  async (kind) => {
    const { legs, stateDir } = await activeMirror();
    const mirror = new ModelMirror(scratchDirectory(), legs, stateDir);
    await mirror.do('leg', 'fail', 'm', '1');
    const file = makeFile(path.join(mirror.directory, '1.img'), 4 * MIB, 'random');
    const original = legs[kind === 'a copy of that leg' ? 1 : 0];
    if (kind !== 'unrelated') fs.writeFileSync(file, fs.readFileSync(original));
    await mirror.do('leg', 'clear', 'm', '1.img');
    expect((await mirror.status()).legs[1]).toMatchObject({ path: legs[1], works: true });
  },
);

test.each([
  ['a client connects', (mirror: ModelMirror) => mirror.connect(), 75],
  ['the legs are deleted', async ({ legs }: ModelMirror) => legs.map((leg) => fs.rmSync(leg)), 75],
  ['nothing happens', async () => {}, 0],
])('`deactivate` loses no more than it asked about if %s meanwhile', async (_, act, exitCode) => {
  const mirror = await activeMirror();
  await mirror.connect();
  const ran = await mirror.confirmAfter(() => act(mirror), 'deactivate', 'm');
  expect(ran.exitCode).toBe(exitCode);
  expect(ran.stderr.includes('more would be lost than was confirmed')).toBe(exitCode !== 0);
  expect((await mirror.status()).active).toBe(exitCode !== 0);
});
