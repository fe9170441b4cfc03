/** Machines come and go, and the keys are changed, with the real etcd and leg servers. */
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { get } from 'node:https';
import { expect, test } from 'vitest';
import { legUriOf } from '../../src/cluster/setup/machine-files.ts';
import { examineRemoteLeg } from '../../src/legs/remote/remote-leg.ts';
import { readMachine } from '../../src/setup/this-machine.ts';
import { legPaths } from '../../src/state-dir/paths.ts';
import { readServedLeg } from '../../src/state-dir/served-leg-file.ts';
import { describeUnless, missing } from '../io/scratch-devices.ts';
import { joinMachines, LoopbackMachine, PORT } from './loopback-machine.ts';

const DATA = Buffer.alloc(2 ** 22, 'data');
const IN_SYNC = { state: 'in-sync' };

async function addMachine(one: LoopbackMachine): Promise<LoopbackMachine> {
  const four = new LoopbackMachine(4);
  await one.do('cluster', 'add', four.host);
  await one.do('cluster', 'add', four.host);
  await one.awaitCluster({ etcdSurvives: 1, machines: [{}, {}, {}] });
  await one.awaitProblem(`${four.host} was added, but has not joined`);
  four.fetchFile(one);
  await four.do('cluster', 'join', four.joinFile, '--leg', 'leg.img', '--size', '4M');
  await one.do('leg', 'add', 'm', four.host);
  await one.awaitCluster({
    machines: [{}, {}, {}, { etcd: expect.stringMatching(/follower|leader/) }],
    mirrors: [{ legs: [IN_SYNC, IN_SYNC, IN_SYNC] }],
  });
  return four;
}

async function removeStandby(one: LoopbackMachine, two: LoopbackMachine): Promise<void> {
  const standby = await two.standBy('m');
  await one.do('cluster', 'remove', two.host, '--yes');
  expect((await standby.ended).stderr).toContain('has been removed from its cluster');
  const mirrors = [{ legs: [IN_SYNC, IN_SYNC], standbys: [] }];
  await one.awaitCluster({ etcdSurvives: 1, machines: [{}, {}, {}], mirrors });
  await one.do('cluster', 'remove', two.host, '--yes');

  expect((await two.errorOf('activate', 'm', '--take-over', '--detach')).code).toBe(
    'SETUP_REFUSED',
  );
  await one.awaitProblem(`the former ${two.host} has returned`);
}

/** While these stay the same, the mirror copies to the leg only what it has missed. */
function servedDataOf({ paths }: LoopbackMachine): unknown[] {
  const served = readServedLeg(legPaths(paths), 'leg1');
  return [served?.id ?? expect.unreachable(), served?.life];
}

async function expectRefusedKeys(old: LoopbackMachine, machine: LoopbackMachine): Promise<void> {
  const cert = readFileSync(old.files.identity);
  // The client trusts the new authority, so it is the server that refuses.
  const ca = readFileSync(machine.files.authority);
  const { host } = machine;
  for (const port of [PORT, PORT + 1]) {
    const request = get({ host, port, path: '/version', ca, cert, key: cert });
    await expect(once(request, 'response')).rejects.toThrow(/alert|hang up|ECONNRESET|EPIPE/);
  }
  const ask = ({ files }: LoopbackMachine) =>
    examineRemoteLeg(legUriOf(files, readMachine({ files }).cluster, host, 1));
  await ask(machine);
  await expect(ask(old)).rejects.toThrow(/TLS|key/);
}

describeUnless(missing('etcd') ?? missing('openssl'))('the machines of a cluster', () => {
  test('are added and removed, and new keys lock a former one out', async () => {
    const [one, two, three] = await joinMachines(DATA);
    await one.do('create', 'm', one.host, two.host);
    await one.activate('m');
    await one.awaitCluster({ mirrors: [{ legs: [IN_SYNC, IN_SYNC] }] });
    const remove = ({ host }: LoopbackMachine) => three.errorOf('cluster', 'remove', host, '--yes');
    expect((await remove(one)).hint).toContain('mirrorctl move m');
    expect((await remove(two)).code).toBe('LEG_NEEDED');

    const four = await addMachine(one);
    await removeStandby(one, two);

    const served = [one, four].map(servedDataOf);
    await three.do('cluster', 'renew', '--all-keys');
    for (const machine of [four, one]) machine.fetchFile(three);
    for (const machine of [four, one, three]) await machine.do('cluster', 'join', machine.joinFile);
    const mirrors = [{ health: 'ok', legs: [IN_SYNC, IN_SYNC] }];
    await three.awaitCluster({ etcdSurvives: 1, mirrors });
    expect(readFileSync(four.at('leg.img')).equals(DATA)).toBe(true);
    expect([one, four].map(servedDataOf)).toEqual(served);
    for (const machine of [one, four]) await expectRefusedKeys(two, machine);

    await three.do('cluster', 'remove', three.host, '--yes');
    expect(existsSync(three.files.authorityKey)).toBe(false);
    await one.awaitProblem('etcd has only 2 members');
    // No member answers, and this machine has joined beside two that have left.
    for (const machine of [one, four]) await machine.kill('etcd.pid');
    const { machines } = (await one.json('cluster', 'status')).document;
    expect(machines.map(({ host }) => host)).toEqual([one.host, four.host]);
  }, 400_000);

  test('refuse one that was replaced under its own name', async () => {
    const [one, two] = await joinMachines(DATA);
    await one.do('create', 'm', one.host, two.host);
    await one.activate('m');
    const standby = await two.standBy('m');
    await two.kill();
    await one.do('cluster', 'replace', two.host, '--yes');
    expect((await standby.ended).exitCode).toBe(78);
    const same = new LoopbackMachine(2);
    same.fetchFile(one);
    await same.do('cluster', 'join', same.joinFile, '--leg', 'leg.img', '--size', '4M');
    expect((await two.errorOf('activate', 'm', '--standby', '--detach')).code).toBe(
      'SETUP_REFUSED',
    );
    await one.awaitProblem(`the former ${two.host} has returned`);
    await two.do('cluster', 'remove', two.host);
    await same.standBy('m');
    await one.awaitCluster({ etcdSurvives: 1, problems: [] });
  }, 400_000);
});
