/** A failover by hand, on the machine that has served the leg. */

import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { ANCESTORS_MAX } from '../../../../src/schema/leg-label.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fileAt, fs, KIB, pass, scratchDirectory } from '../support/stage.ts';

let first: ModelMirror;
let second: ModelMirror;
let server: ModelLeg;
let backups: string;

const on = (host: ModelMirror, line: string) => host.do(...line.split(' '));

async function loseFirstMachine(): Promise<void> {
  await first.kill();
  await server.kill('SIGTERM');
}

beforeEach(bootNewMachine);

beforeEach(async () => {
  const directory = scratchDirectory();
  backups = path.join(directory, 'backups');
  server = await new ModelLeg(path.join(directory, 'b'), ['--size', '256k']).start();
  first = new ModelMirror(directory, []);
  second = new ModelMirror(directory, [], path.join(directory, 'server'));
  await on(first, `create m a ${server.uri} --size 256k`);
  await first.activate();
  await first.inSync();
});

test('the import asks nothing, and says when the leg was last in sync', async () => {
  await pass(600_000);
  const client = await first.connect();
  await client.write(0, Buffer.alloc(4 * KIB, 1));
  client.close();
  await pass(61_000);
  await server.kill('SIGTERM');
  await first.kill();
  await pass(120_000);
  expect(await on(second, 'import m b')).toMatch(/b was last known to be in sync at 20\S+Z, 0:02:/);
});

test('a second failover asks nothing, although the label no longer names the first', async () => {
  await loseFirstMachine();
  await on(second, 'import m b');
  await second.activate();
  await on(second, 'deactivate m');
  await server.start();
  await on(first, `import m a ${server.uri} --yes`);
  for (let count = 0; count <= ANCESTORS_MAX; count += 1) {
    await first.activate();
    await first.inSync();
    await on(first, 'deactivate m');
  }
  await server.kill('SIGTERM');
  expect(await on(second, 'import m b')).toContain('brings the definition of m up to date');
});

test.each([
  ['a crash', 1],
  ['a deactivation whose event was lost', 0],
])('after %s and a failback, the number of crashes in the report is %i', async (_, count) => {
  if (count === 0) {
    const file = path.join(first.stateDir, 'm.events');
    const events = fs.readFileSync(file);
    await on(first, 'deactivate m');
    fs.writeFileSync(file, events);
    await server.kill('SIGTERM');
  } else await loseFirstMachine();
  await on(second, 'import m b');
  await second.activate();
  await on(second, 'deactivate m');
  await server.start();
  await on(first, `import m a ${server.uri} --yes`);
  await first.activate();
  await first.inSync();
  const { incidents } = JSON.parse(await on(first, 'report m --json'));
  const causes = incidents.flatMap((one) => one.causes);
  expect(causes.filter(({ kind }) => kind === 'crash')).toHaveLength(count);
});

test('the import asks about a leg that is incomplete', async () => {
  await loseFirstMachine();
  const { attributes } = fileAt(server.file);
  const marked = `${attributes.get('user.mirrorctl')}`.replace('"inSync":"11"', '"inSync":"10"');
  attributes.set('user.mirrorctl', Buffer.from(marked));
  await expect(on(second, 'import m b')).rejects.toThrow(/b is incomplete.*CONFIRMATION_NEEDED/);
});

test.each(['leg add m c', 'acknowledge m'])('the mirror is degraded until `%s`', async (line) => {
  await loseFirstMachine();
  await on(second, 'import m b');
  expect((await second.status()).problems).toEqual(['copy-missing']);
  await second.activate();
  expect((await second.run('status', 'm', '--check')).exitCode).toBe(1);
  await on(second, line);
  await second.inSync();
  expect(await second.status()).toMatchObject({ health: 'ok', incidents: [] });
});

test('mail and the schedule of backups are carried over with their last values', async () => {
  fs.mkdirSync(backups);
  await on(first, `set m mail=old backup-to=${backups} backup-every=6h`);
  await on(first, 'set m mail=ops@example.org');
  await loseFirstMachine();
  expect(await on(second, 'import m b')).not.toContain('could not restore');
  const settings = await on(second, 'set m');
  expect(settings).toMatch(/^mail +ops@example.org/m);
  expect(settings).toMatch(/^backup-every +6h/m);
  expect(settings).toContain(backups);
});

test('for a directory that is missing here, the import prints the command', async () => {
  await on(first, 'deactivate m');
  await on(first, `set m backup-to=${backups} backup-every=6h`);
  await server.kill('SIGTERM');
  fs.rmSync(backups, { recursive: true });
  const set = `mirrorctl set m backup-to=${backups} backup-every=6h`;
  expect(await on(second, 'import m b')).toContain(set);
  expect(await on(second, 'set m')).not.toContain(backups);
});

test('a machine that has not served the leg asks, and sets no value of its label', async () => {
  await on(first, 'set m mail=ops@example.org');
  await loseFirstMachine();
  const third = new ModelMirror(first.directory, [], path.join(first.directory, 'third'));
  await expect(on(third, 'import m b')).rejects.toThrow(/last known.*CONFIRMATION_NEEDED/);
  expect(await on(third, 'import m b --yes')).toContain('mirrorctl set m mail=ops@example.org');
  expect(await on(third, 'set m')).not.toContain('ops@');
});

test('on the way back, a block that the only current leg rejects is no reason to replace it', async () => {
  const client = await first.connect();
  await client.write(0, Buffer.alloc(8 * KIB, 1));
  await client.flush();
  await pass(30_000);
  fileAt(server.file).bytes[4 * KIB] ^= 1;
  await loseFirstMachine();
  await on(second, 'import m b');
  await (await second.serve()).write(64 * KIB, Buffer.alloc(4 * KIB, 2));
  await on(second, 'deactivate m --yes');
  await server.start();
  await on(first, `import m a ${server.uri} --yes`);
  await first.activate();
  for (let look = 0; look < 25; look += 1) {
    const { verdict } = await first.status();
    expect(`${verdict.text} ${verdict.step}`).not.toMatch(/has failed|\. mirrorctl leg replace/);
    await pass(look ** 3 / 4);
  }
  expect((await first.status()).verdict.text).toContain('b had damage, now repaired');
});
