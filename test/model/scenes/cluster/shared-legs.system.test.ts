/** The legs of a mirror in etcd are recognized by their labels, whatever happens to their servers. */
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { copy } from '../support/file-tools.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { clearEtcd, serveSharedLeg } from '../support/shared-log.ts';
import { bootNewMachine, ETCD, fileAt, fs, KIB, pass, scratchDirectory } from '../support/stage.ts';

const serveLeg = (name: string) => serveSharedLeg(name, 64 * KIB);

async function createMirror() {
  const [a, b] = await Promise.all([serveLeg('a'), serveLeg('b')]);
  const mirror = new ModelMirror(scratchDirectory(), [a.file, b.file]);
  await mirror.do('create', 'm', a.uri, b.uri, '--log', ETCD, '--region-size', '8k', '--nosync');
  return { a, b, mirror };
}

/** Activates the mirror, reads a byte and writes another one. */
async function use(mirror: ModelMirror, value: number) {
  const notes = (await mirror.run('activate', 'm', '--detach')).stderr;
  return { notes, read: await replaceByte(mirror, value, notes.includes('degraded')) };
}

async function writeFirstByte(mirror: ModelMirror): Promise<void> {
  await mirror.activate();
  await replaceByte(mirror, 1, false);
}

/** Returns the old byte, and deactivates the mirror. */
async function replaceByte(mirror: ModelMirror, value: number, isDegraded: boolean) {
  const client = await mirror.connect();
  const [read] = await client.read(0, 1);
  await client.write(0, Buffer.of(value));
  await client.flush();
  client.close();
  if (!isDegraded) await mirror.inSync();
  await mirror.do('deactivate', 'm');
  return read;
}

function replaceByCopy(from: string, to: string): void {
  copy(from, `${to}.new`);
  fs.renameSync(`${to}.new`, to);
}

beforeEach(bootNewMachine);

test('legs that move to other hosts and exchange their addresses cost no copy', async () => {
  const { a, b, mirror } = await createMirror();
  await writeFirstByte(mirror);
  await Promise.all([a.kill('SIGTERM'), b.kill('SIGTERM')]);
  replaceByCopy(a.file, `${a.file}.moved`);
  replaceByCopy(b.file, a.file);
  replaceByCopy(`${a.file}.moved`, b.file);
  fs.rmSync(path.join(path.dirname(a.file), 'server'), { recursive: true });
  await Promise.all([a.start(), b.start()]);
  expect((await mirror.status()).health).toBe('ok');
  const { notes, read } = await use(mirror, 2);
  expect([notes, read]).toEqual([expect.stringContaining('nothing to copy'), 1]);
  expect((await mirror.status()).legs.map((leg) => leg.path)).toEqual([b.uri, a.uri]);
});

test('a copy of one leg in the place of the other harms neither, and asks', async () => {
  const { a, b, mirror } = await createMirror();
  await writeFirstByte(mirror);
  await a.kill();
  replaceByCopy(b.file, a.file);
  await a.start();
  const { notes, read } = await use(mirror, 2);
  expect([notes, read]).toEqual([expect.stringContaining('is leg 1 or a copy of it'), 1]);
  expect((await mirror.run('leg', 'clear', 'm', '0')).stderr).toContain('CONFIRMATION_NEEDED');
  await mirror.do('leg', 'clear', 'm', '0', '--yes');
  expect((await use(mirror, 3)).read).toBe(2);
  expect(mirror.legsAreEqual()).toBe(true);
});

test('a leg of a mirror that was never activated is refused to another one', async () => {
  const { b } = await createMirror();
  const other = new ModelMirror(scratchDirectory(), []);
  const c = await serveLeg('c');
  const { stderr } = await other.run('create', 'n', c.uri, b.uri, '--log', ETCD, '--yes');
  expect(stderr).toContain('belongs to mirror m [LEG_FOREIGN]');
});

test('the advice to free a leg keeps the log of the other machines', async () => {
  const { a, b, mirror } = await createMirror();
  const { stderr } = await mirror.run('create', 'other', a.uri, b.uri, '--log', ETCD);
  expect(stderr).toContain('mirrorctl remove m --keep-log');
});

test('after etcd has lost its data, the advice leads back to the mirror', async () => {
  const { a, b, mirror } = await createMirror();
  await writeFirstByte(mirror);
  clearEtcd();
  const { stderr } = await mirror.run('activate', 'm', '--dry-run');
  const advised = /mirrorctl (create .*--log [^\s;]+)/.exec(stderr)?.[1] ?? stderr;
  await mirror.do('remove', 'm', '--keep-log');
  expect(await mirror.do('scan', a.uri, b.uri)).toContain('--log URI');
  expect((await mirror.run('import', 'm', a.uri, b.uri)).stderr).toContain('--log URI');
  await mirror.do(...`${advised} --yes`.replaceAll("'", '').split(' '));
  await mirror.activate();
  expect(await replaceByte(mirror, 2, false)).toBe(1);
});

/** The second leg has become the primary, and has the byte 2. Then all machines and etcd have failed. */
async function loseEtcdAfterFailover() {
  const { a, b, mirror } = await createMirror();
  await writeFirstByte(mirror);
  await a.kill();
  await use(mirror, 2);
  // The server learns of the new primary at its next poll.
  await pass(5000);
  await b.kill();
  clearEtcd();
  await Promise.all([a.start(), b.start()]);
  await mirror.do('remove', 'm', '--keep-log');
  return { a, b, mirror, create: ['create', 'm', a.uri, b.uri, '--log', ETCD] };
}

test('after etcd has lost its data, `create` names the last primary that the servers know', async () => {
  const { b, mirror, create } = await loseEtcdAfterFailover();
  const asked = await mirror.run(...create, '--source', '0');
  expect(asked.stderr).toContain(`${b.uri} was the last primary`);
  expect(asked.stderr).toContain('--source 1');
  expect((await mirror.run(...create, '--yes')).stderr).toMatch(/USAGE.*--source 1/);
  expect((await mirror.run(...create, '--source', '1')).stderr).not.toContain('missed writes');
  await mirror.do(...create, '--source', '1', '--yes');
  expect((await use(mirror, 3)).read).toBe(2);
});

test('`create` warns if a server that may know a later primary is not given', async () => {
  const { a, mirror } = await loseEtcdAfterFailover();
  const { stderr } = await mirror.run('create', 'm', a.uri, '--log', ETCD, '--dry-run');
  expect(stderr).toContain('another leg may be newer');
});

test('`create` prompts if the last primary is not among the legs', async () => {
  const { b, mirror } = await createMirror();
  await writeFirstByte(mirror);
  clearEtcd();
  await mirror.do('remove', 'm', '--keep-log');
  const { stderr } = await mirror.run('create', 'm', b.uri, '--log', ETCD);
  expect(stderr).toMatch(/the last primary of m is not among these legs.*CONFIRMATION_NEEDED/);
});

test('`create` also names the last primary of legs without labels', async () => {
  const { a, b, mirror, create } = await loseEtcdAfterFailover();
  for (const { file } of [a, b]) fileAt(file).attributes.clear();
  expect((await mirror.run(...create)).stderr).toContain(`${b.uri} was the last primary`);
});
