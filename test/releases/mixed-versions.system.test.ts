/**
 * Machines are upgraded one at a time, and a daemon keeps running while its machine is. Real
 * processes of the current build and of the last release, built from the history, work together here.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RELEASE } from '../../src/core/release.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { EtcdCluster, noEtcd } from '../cluster/etcd-cluster.ts';
import { MIRRORCTL, type Ran, ScratchMirror } from '../end-to-end/support/scratch-mirror.ts';
import { describeUnless, missing, noMounts, testUnless } from '../io/scratch-devices.ts';
import { IS_SAMPLE, timeLimitOf } from '../sample.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { buildRelease } from './built-release.ts';
import { Machine } from './machine.ts';
import { LAST_RELEASE } from './releases.ts';
import { LAST_WRITE, NEW_DATA, OLD_DATA, REGION_BYTES, SIZE_BYTES } from './stored-case.ts';
import { parseLines } from './stored-mirror.ts';

const GEOMETRY = ['--size', `${SIZE_BYTES}`, '--region-size', `${REGION_BYTES}`, '--nosync'];

// Each test starts up to forty processes, one after the other.
vi.setConfig({ testTimeout: timeLimitOf(360_000) });

const release = await buildRelease(LAST_RELEASE);
const etcd = noEtcd === null && release.reason === null ? await EtcdCluster.start(1) : null;

/** Runs the commands of the current build in this process. Daemons and servers are still processes. */
class QuickMachine extends Machine {
  protected override runOnce(words: readonly string[]): Promise<Ran> {
    if (this.program !== MIRRORCTL) return super.runOnce(words);
    return new ScratchMirror(this.directory, []).run(...words);
  }
}

/** With the empty files a.img to d.img. */
function newMachine(program: string): Machine {
  const machine = new QuickMachine(program, scratchDirectory());
  for (const leg of 'abcd') writeFileSync(fileOf(machine, leg), Buffer.alloc(SIZE_BYTES));
  onTestFinished(() => machine.end());
  return machine;
}

const fileOf = ({ directory }: Machine, leg: string): string => path.join(directory, `${leg}.img`);

const hasNewData = (machine: Machine, leg: string): boolean =>
  readFileSync(fileOf(machine, leg)).subarray(0, SIZE_BYTES).equals(NEW_DATA);

async function statusOf(machine: Machine): Promise<MirrorStatus> {
  return JSON.parse(await machine.do('status', 'm', '--json')).mirrors[0];
}

async function eventsOf(machine: Machine): Promise<Record<string, unknown>[]> {
  return parseLines(await machine.do('events', 'm', '--json'));
}

async function runLines(machine: Machine, ...lines: string[]): Promise<void> {
  for (const line of lines) await machine.do(...line.split(' '));
}

async function startMirror(machine: Machine, ...words: string[]): Promise<void> {
  await machine.do('create', 'm', ...words, ...GEOMETRY);
  await machine.activate();
  await machine.write(0, OLD_DATA);
}

/** With the current build: a release may not be able to read the state file that it has written. */
async function expectCleanActivation(before: Machine): Promise<void> {
  const machine = before.with(MIRRORCTL);
  await machine.activate();
  const activation = (await eventsOf(machine)).findLast(({ event }) => event === 'activated');
  expect(activation).toMatchObject({ fields: { copyRegions: 0 } });
  expect(NEW_DATA.equals(await machine.read(0, SIZE_BYTES))).toBe(true);
}

const QUESTIONS = [
  'status m',
  'show m',
  'list',
  'regions m',
  'why m 2',
  'events m',
  'log dump --live m',
  'log history m',
  'tui m --export screen.txt',
];
const RECOVERY = ['recovery pause m', 'recovery throttle m 50%', 'recovery resume m'];

const OLD = { name: 'the last release', program: release.program };
const NEW = { name: 'the current build', program: MIRRORCTL };

testUnless(release.reason)(
  'current commands observe, change and end a daemon of the last release',
  () => controlDaemon(OLD.program, NEW.program),
);

// Machines are upgraded one by one, so either side may be a release behind.
for (const [one, other] of [
  [OLD, NEW],
  [NEW, OLD],
] as const) {
  describeUnless(release.reason)(`${one.name} and ${other.name}`, () => {
    test('a daemon of the first uses leg servers of the second, one of which changes its version', () =>
      useLegServers(one.program, other.program));
    testUnless(noEtcd)('both use and change a mirror that the first has created in etcd', () =>
      shareMirror(one.program, other.program),
    );
    // In the usual run, versions take over from each other in rolling-upgrade.system.test.ts and `upgrade`.
    if (!IS_SAMPLE)
      testUnless(noEtcd)('the second takes over from the first, and recovers its stale leg', () =>
        takeOver(one.program, other.program),
      );
  });
}

async function controlDaemon(daemon: string, commands: string): Promise<void> {
  const before = newMachine(daemon);
  await startMirror(before, 'a.img', 'b.img');
  const machine = before.with(commands);
  const [running] = /\d+\.\d+\.\d+/.exec(await before.do('--version')) ?? [];
  const notice = `the daemon still runs mirrorctl ${running}, but ${RELEASE} is installed`;
  expect((await machine.do('status', 'm')).includes(notice)).toBe(running !== RELEASE);
  await machine.do('leg', 'fail', 'm', '0');
  await machine.write(LAST_WRITE.offset, LAST_WRITE.data);
  await expect
    .poll(async () => (await statusOf(machine)).legs, WAIT_LIMIT)
    .toMatchObject([{ state: 'out', outOfSyncRegions: 2 }, { primary: true }]);
  await runLines(machine, ...QUESTIONS, ...RECOVERY, 'leg clear m 0', 'leg add m c.img');
  await machine.inSync();
  await machine.do('check', 'm', '--repair', '--yes');
  await runLines(machine, 'leg set m 2 --primary', 'leg remove m 0', 'leg replace m 0 d.img');
  await expect.poll(async () => (await statusOf(machine)).legs, WAIT_LIMIT).toHaveLength(2);
  await runLines(machine, `resize m ${2 * SIZE_BYTES} --grow-legs`);
  await machine.inSync();
  await runLines(machine, 'set m throttle=50%', 'check m', 'deactivate m -n', 'deactivate m');
  expect(await eventsOf(machine)).toEqual(await eventsOf(before));
  await expectCleanActivation(machine);
  expect([...'acd'].map((leg) => hasNewData(machine, leg))).toEqual([true, true, true]);
}

async function useLegServers(daemon: string, servers: string): Promise<void> {
  const [machine, host] = [newMachine(daemon), newMachine(servers)];
  const [a, b] = await Promise.all([host.serve('a.img'), host.serve('b.img')]);
  await startMirror(machine, a.uri, b.uri);
  await a.stop();
  await host.with(daemon).serve('a.img');
  await machine.write(LAST_WRITE.offset, LAST_WRITE.data);
  await machine.inSync();
  const names = (await eventsOf(machine)).map(({ event }) => event);
  expect(names.filter((name) => /^leg-lost/.test(`${name}`))).toEqual([]);
  await runLines(machine, 'check m', 'deactivate m');
  await expectCleanActivation(machine);
  expect([hasNewData(host, 'a'), hasNewData(host, 'b')]).toEqual([true, true]);
}

interface Cluster {
  readonly creator: Machine;
  readonly importer: Machine;
}

/** The creator serves leg a, the importer leg b. */
async function createCluster(one: string, other: string): Promise<Cluster> {
  const uri = etcd?.uri ?? '';
  await etcd?.clear();
  const [creator, importer] = [newMachine(one), newMachine(other)];
  const legs = await Promise.all([
    creator.serve('a.img', '--log', uri),
    importer.serve('b.img', '--log', uri),
  ]);
  await creator.do('create', 'm', ...legs.map((leg) => leg.uri), '--log', uri, ...GEOMETRY);
  await importer.do('import', 'm', uri);
  return { creator, importer };
}

async function shareMirror(one: string, other: string): Promise<void> {
  const { creator, importer } = await createCluster(one, other);
  const nodes = [creator, importer];
  for (const node of nodes) await node.activate('--shared');
  await creator.write(0, OLD_DATA);
  expect(OLD_DATA.equals(await importer.read(0, SIZE_BYTES))).toBe(true);

  await creator.do('leg', 'fail', 'm', '0');
  await importer.write(LAST_WRITE.offset, LAST_WRITE.data);
  expect(NEW_DATA.equals(await creator.read(0, SIZE_BYTES))).toBe(true);
  expect(hasNewData(creator, 'a')).toBe(false);
  await importer.do('leg', 'clear', 'm', '0');
  const { uri } = await importer.serve('c.img', '--log', etcd?.uri ?? '');
  await importer.do('leg', 'add', 'm', uri);
  for (const node of nodes) {
    await expect.poll(async () => (await statusOf(node)).legs, WAIT_LIMIT).toHaveLength(3);
    await node.inSync();
    expect((await statusOf(node)).nodes).toMatchObject([{ alive: true }, { alive: true }]);
  }
  await importer.do('check', 'm');
  const legs = [hasNewData(creator, 'a'), hasNewData(importer, 'b'), hasNewData(importer, 'c')];
  expect(legs).toEqual([true, true, true]);

  // A machine without a daemon reaches those of the others through etcd.
  const observer = newMachine(other);
  await observer.do('import', 'm', etcd?.uri ?? '');
  await runLines(observer, 'why m 2', 'recovery pause m');
  for (const node of nodes) {
    expect((await statusOf(node)).recovery.paused).toBe(true);
    const activations = (await eventsOf(node)).filter(({ event }) => event === 'activated');
    expect(activations).toHaveLength(2);
  }
}

async function takeOver(one: string, other: string): Promise<void> {
  const { creator, importer } = await createCluster(one, other);
  await creator.activate('--inject', `0:write:eio@${LAST_WRITE.offset}+4096`);
  await creator.write(0, OLD_DATA);
  await creator.write(LAST_WRITE.offset, LAST_WRITE.data);
  expect(hasNewData(creator, 'a')).toBe(false);

  await importer.activate('--take-over');
  await expect(creator.write(0, OLD_DATA)).rejects.toThrow(/^NBD: /);
  await importer.inSync();
  expect((await statusOf(importer)).legs).toMatchObject([{ primary: false }, { primary: true }]);
  expect([hasNewData(creator, 'a'), hasNewData(importer, 'b')]).toEqual([true, true]);
}

const noFuse =
  noMounts ??
  missing('nbdfuse') ??
  missing('nbdkit') ??
  (existsSync('/dev/fuse') ? null : 'needs /dev/fuse');

testUnless(release.reason ?? noFuse)('what the last release has attached is detached', async () => {
  const before = newMachine(OLD.program);
  await before.do('create', 'm', 'a.img', 'b.img', ...GEOMETRY);
  onTestFinished(async () => void (await before.run('detach', 'm')));
  await before.do('attach', 'm');
  const machine = before.with(MIRRORCTL);
  expect(await statusOf(machine)).toMatchObject({ attached: { mountPoint: null } });
  await machine.do('detach', 'm');
  expect(await statusOf(machine)).toMatchObject({ active: false, attached: null });
});
