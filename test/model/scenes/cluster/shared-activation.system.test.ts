/** With a log in etcd, an activation acts on what etcd says now, and a dry run only reads. */

import { beforeEach, expect, test } from 'vitest';
import { commit, serveSharedLeg, twoMachines } from '../support/shared-log.ts';
import { bootNewMachine, ETCD, KIB } from '../support/stage.ts';

const serveLegs = (names) => Promise.all(names.map((name) => serveSharedLeg(name, 64 * KIB)));

async function createMirror(names) {
  const legs = await serveLegs(names);
  return { ...(await twoMachines(legs)), legs };
}

/** The revision of etcd, which every write increases. */
const revision = () => commit({}).revision;

beforeEach(bootNewMachine);

test('a dry run writes no key, also while the primary is missing', async () => {
  const { second, legs } = await createMirror(['a', 'b']);
  await legs[0].kill('SIGTERM');
  const before = revision();
  for (const flags of [[], ['--take-over'], ['--standby'], ['--shared'], ['--source', '1']]) {
    const { exitCode, stderr } = await second.run('activate', 'm', '--dry-run', ...flags);
    expect(revision()).toBe(before);
    expect([exitCode, stderr]).toEqual([
      0,
      expect.stringContaining(`degraded: leg ${legs[0].uri}`),
    ]);
  }
});

test('--source INDEX means the leg that another machine has moved there', async () => {
  const { first, second, legs } = await createMirror(['a', 'b', 'c']);
  await first.do('leg', 'remove', 'm', '0');
  await second.activate('--source', '1', '--yes');
  expect(await second.do('events', 'm', '--json')).toContain('--source was given');
  const primary = (await second.status()).legs.find((leg) => leg.primary);
  expect(primary).toMatchObject({ index: 1, path: legs[2].uri });
});

test('a leg that another machine has freed can be added to a second mirror', async () => {
  const { first, second, legs } = await createMirror(['a', 'b', 'c']);
  const uris = (await serveLegs(['d', 'e'])).map(({ uri }) => uri);
  await first.do('create', 'other', ...uris, '--log', ETCD, '--nosync');
  await second.do('leg', 'remove', 'm', '2');
  expect(await first.run('leg', 'add', 'other', legs[2].uri)).toMatchObject({ exitCode: 0 });
});

test('a dry run is refused like the command itself', async () => {
  const { first, second } = await createMirror(['a', 'b']);
  await first.activate();
  expect((await second.run('remove', 'm', '--dry-run')).stderr).toContain('[MIRROR_ACTIVE]');
});

test('an offline leg becomes the source when the other one is gone', async () => {
  const { first, second, legs } = await createMirror(['a', 'b']);
  const writer = await first.serve();
  await writer.write(0, new Uint8Array(4096).fill(1));
  await first.do('leg', 'fail', 'm', '1');
  await writer.write(0, new Uint8Array(4096).fill(2));
  writer.close();
  await first.do('deactivate', 'm');
  await legs[0].kill('SIGTERM');
  await second.do('activate', 'm', '--source', '1', '--dry-run');
  const reader = await second.serve([], '--source', '1', '--yes');
  expect((await reader.read(0, 4096))[0]).toBe(1);
  await reader.write(0, new Uint8Array(4096).fill(3));
  reader.close();
  expect((await first.status()).legs[1]).toMatchObject({ primary: true, state: 'alive' });
});

/** Leg 0 has missed a write, and the server of leg 1 is gone. */
async function withoutCompleteLeg() {
  const { first, legs } = await createMirror(['a', 'b']);
  const writer = await first.serve();
  await legs[0].kill('SIGTERM');
  await writer.write(0, new Uint8Array(4096).fill(2));
  writer.close();
  await first.do('deactivate', 'm');
  await legs[1].kill('SIGTERM');
  await legs[0].start();
  return { mirror: first, legs };
}

test('status does not advise to replace the only complete leg', async () => {
  const { mirror } = await withoutCompleteLeg();
  const { action } = (await mirror.status()).attention;
  expect(action).toContain('activate m --source LEG');
  expect(action).not.toContain('leg replace');
});

test('the question of --source says that the leg has missed writes, and only then', async () => {
  const { mirror, legs } = await withoutCompleteLeg();
  const ask = async (leg) => (await mirror.run('activate', 'm', '--source', leg)).stderr;
  expect(await ask('0')).toMatch(/ may have missed writes.* away .*CONFIRMATION_NEEDED/);
  await legs[1].start();
  expect(await ask('1')).toContain('CONFIRMATION_NEEDED');
  expect(await ask('1')).not.toContain('missed writes');
});

test('the refusal to remove a leg that is being replaced does not advise to replace it', async () => {
  const { mirror } = await withoutCompleteLeg();
  await mirror.activate('--source', '0', '--yes');
  const [fresh] = await serveLegs(['c']);
  const replaced = await mirror.do('leg', 'replace', 'm', '1', fresh.uri);
  await mirror.do('wait', 'm', '--until', 'idle');
  const { stderr } = await mirror.run('leg', 'remove', 'm', '1');
  expect(stderr).toMatch(/LEG_NEEDED.*add --yes$/m);
  expect(replaced).toContain('--until idle');
});
