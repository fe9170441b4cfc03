/** The disk and the units of `run` follow a mirror between two machines, which are state directories. */

import fs from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import path from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished } from 'vitest';
import { noEtcd, sharedEtcd } from '../../cluster/etcd-cluster.ts';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { stopProcess } from '../../stop-process.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessLeg } from '../support/in-process-leg.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { noFuse } from '../support/no-fuse.ts';
import { MIB, MIRRORCTL, makeFile } from '../support/scratch-mirror.ts';

const test = testUnless(noEtcd ?? noFuse);
const etcd = await sharedEtcd();
const SYSTEMCTL = path.resolve(import.meta.dirname, '../../tools/systemctl-stand-in');

class Machine extends InProcessMirror {
  get disk() {
    return path.join(this.stateDir, 'run/m.disk');
  }

  /** Each unit notes in `journal` what it does, and needs the disk. */
  addUnits(name, journal) {
    fs.symlinkSync(SYSTEMCTL, path.join(this.directory, 'systemctl'));
    const script = `[ -s ${this.disk} ] && echo ${name} $verb $unit >>${journal}`;
    for (const unit of ['a.mount', 'b.service']) this.setUnit(unit, script);
  }

  setUnit(unit, script) {
    fs.writeFileSync(path.join(this.directory, unit), script);
  }

  spawn(line, launcher = []) {
    const env = {
      MIRRORCTL_STATE_DIR: this.stateDir,
      UNITS: this.directory,
      PATH: `${this.directory}:${process.env.PATH}`,
    };
    const [program, ...words] = [...launcher, MIRRORCTL, ...line.split(' ')];
    const child = execa(program, words, { env, reject: false });
    onTestFinished(async ({ task }) => {
      child.kill();
      const { stderr } = await child;
      if (task.result.state === 'fail') console.error(`${line} in ${this.stateDir}:\n${stderr}`);
    });
    return child;
  }

  async becomes(role) {
    const find = async () => {
      const { pid, waiting } = await this.status();
      return waiting?.standby ? 'standby' : pid && fs.existsSync(this.socket) && 'active';
    };
    await expect.poll(find, WAIT_LIMIT).toBe(role);
  }

  /** A standby enters itself in etcd a moment after its own status shows it. */
  async findsSuccessor() {
    const refusal = async () => (await this.run('move', 'm', '--dry-run')).stderr;
    await expect.poll(refusal, WAIT_LIMIT).not.toContain('NO_STANDBY');
  }

  get socket() {
    return path.join(this.stateDir, 'run/m.control');
  }
}

async function twoMachines() {
  const file = makeFile(path.join(scratchDirectory(), 'a'), 2 * MIB, 'zero');
  const words = [MIRRORCTL, 'leg', 'serve', file, '--log', etcd.uri];
  const leg = await new InProcessLeg(file, words).start();
  const [one, two] = [1, 2].map(() => new Machine(scratchDirectory(), [leg.uri]));
  await etcd.clear();
  await one.do('create', 'm', leg.uri, '--log', etcd.uri);
  await two.do('import', 'm', etcd.uri);
  return { one, two, leg };
}

/** The units run on the first machine, and the second is a standby. */
async function runningService() {
  const { one, two } = await twoMachines();
  const journal = makeFile(path.join(scratchDirectory(), 'journal'), 0, 'zero');
  const expectSteps = async (...steps) => {
    const read = () => fs.readFileSync(journal, 'utf8').split('\n').slice(0, -1);
    await expect.poll(read, WAIT_LIMIT).toEqual(steps.flat());
    fs.truncateSync(journal);
  };
  for (const [name, machine] of Object.entries({ one, two })) machine.addUnits(name, journal);
  const daemon = one.spawn('activate m --standby');
  await one.becomes('active');
  two.spawn('activate m --standby');
  for (const machine of [one, two]) machine.spawn('attach m --follow');
  await two.becomes('standby');
  for (const machine of [two, one]) await machine.do('set', 'm', 'run=a.mount,b.service');
  await expectSteps(starts('one'));
  return { one, two, daemon, expectSteps };
}

const starts = (name) => [`${name} start a.mount`, `${name} start b.service`];
const stops = (name) => [`${name} stop b.service`, `${name} stop a.mount`];

test('the service stays through a restart, moves in order unless its disk is busy, and leaves a machine where it fails', async () => {
  const { one, two, daemon, expectSteps } = await runningService();
  const disk = await open(one.disk, 'r+');
  onTestFinished(() => disk.close());
  daemon.kill();
  await daemon;
  one.spawn('activate m --standby');
  await disk.write('kept');
  await disk.sync();
  await expectSteps();

  await one.becomes('active');
  await one.findsSuccessor();
  expect((await two.run('move', 'm', 'nowhere')).stderr).toContain('[NO_STANDBY]');
  expect((await two.run('move', 'm')).stderr).toContain('its disk is in use there');
  await expectSteps(stops('one'), starts('one'));
  await disk.close();
  expect(await two.do('move', 'm')).toMatch(/^moved m from .* with a.mount, b.service$/);
  expect((await readFile(two.disk)).toString('latin1', 0, 4)).toBe('kept');
  await expectSteps(stops('one'), starts('two'));

  await one.becomes('standby');
  await two.findsSuccessor();
  one.setUnit('b.service', 'false');
  expect((await two.run('move', 'm')).stderr).toMatch(/b.service does not start.*UNIT_FAILED/);
  await expectSteps(stops('two'), 'one start a.mount', 'one stop a.mount', starts('two'));
  expect(await one.do('events', 'm')).toMatch(/stepped down for .*: b.service does not start/);
});

test('a wrong `run` stops no unit, and a standby that lacks one does not count', async () => {
  const { one, two, expectSteps } = await runningService();
  const run = 'run=a.mount,b.service,c.service';
  two.setUnit('c.service', 'true');
  expect((await two.run('set', 'm', run)).stderr).toMatch(/has no unit c.service.*USAGE/);

  fs.renameSync(path.join(two.directory, 'c.service'), path.join(one.directory, 'c.service'));
  one.setUnit('c.service', 'false');
  for (const machine of [two, one]) await machine.do('set', 'm', run);
  const attention = async () => (await one.status()).attention;
  await expect.poll(attention, WAIT_LIMIT).toEqual({
    status: expect.stringMatching(/previous units run.*c.service does not start/),
    action: expect.stringMatching(/mirrorctl set m run=a.mount,b.service$/),
  });
  expect((await one.status()).standbys).toMatchObject([{ lacks: ['c.service'] }]);
  expect((await one.run('move', 'm')).stderr).toMatch(/it lacks c.service.*NO_STANDBY/);

  for (const machine of [two, one]) await machine.do('set', 'm', 'run=a.mount,b.service');
  await one.do('wait', 'm', '--until', 'healthy');
  await one.findsSuccessor();
  await expectSteps();
});

test('a machine whose daemon hangs ends its disk and its units, and serves again later', async () => {
  const { one, two, daemon, expectSteps } = await runningService();
  for (const unit of ['a.mount', 'b.service']) two.setUnit(unit, 'true');
  const disk = await open(one.disk, 'r+');
  stopProcess(daemon.pid);
  const written = disk.write('late').then(() => disk.sync());
  await expect(written.finally(() => disk.close())).rejects.toThrow('EIO');
  await expectSteps(stops('one'));
  await daemon;
  one.spawn('activate m --standby');
  await one.becomes('standby');
  await two.becomes('active');
  await two.findsSuccessor();
  await one.do('move', 'm');
  await expectSteps(starts('one'));
  expect((await readFile(one.disk))[0]).toBe(0);
});

test('a waiting standby follows the lease, and `move` asks before it disconnects a client', async () => {
  const { one, two } = await twoMachines();
  await one.activate();
  two.spawn('activate m --standby');
  await two.becomes('standby');
  const read = async (...words) =>
    (await execa('etcdctl', ['--endpoints', etcd.members[0], 'get', '--prefix', ...words])).stdout;
  const listing = () => read('/mirrorctl/m/nodes/standby/');
  await expect.poll(listing, WAIT_LIMIT).toContain('waiting');
  const before = await listing();
  await one.do('set', 'm', 'lease=9');
  await expect.poll(async () => ['', before].includes(await listing()), WAIT_LIMIT).toBe(false);
  const client = await one.connect();
  onTestFinished(() => client.close());
  expect((await one.run('move', 'm')).stderr).toMatch(/would disconnect.*CONFIRMATION_NEEDED/);
  await one.do('move', 'm', '--yes');
  expect(await read('/mirrorctl/m/sess/')).toContain('lease=9');
  await one.becomes('standby');
});

testUnless(noEtcd ?? noFuse ?? missing('qemu-io'))(
  '`move` does not disconnect a client that connects during its question',
  async () => {
    const { one, two } = await twoMachines();
    await one.activate();
    two.spawn('activate m --standby');
    await one.findsSuccessor();
    const client = await one.connect();
    onTestFinished(() => client.close());
    const connectAnother = async () => {
      const uri = `nbd+unix:///m?socket=${path.join(one.stateDir, 'run/m.nbd')}`;
      const other = execa('qemu-io', ['-r', '-f', 'raw', uri], { reject: false });
      onTestFinished(async () => {
        other.kill();
        await other;
      });
      await expect.poll(async () => (await one.status()).clients.length, WAIT_LIMIT).toBe(2);
    };
    const { stderr } = await one.confirmAfter(connectAnother, 'move', 'm');
    expect(stderr).toMatch(/more would be lost.*qemu-io.*MIRROR_BUSY/s);
    expect((await one.confirmAfter(async () => {}, 'move', 'm')).exitCode).toBe(0);
    await one.becomes('standby');
  },
);

testUnless(
  noEtcd ?? noFuse ?? missing('unshare') ?? (process.geteuid() === 0 ? null : 'needs root'),
)('a standby that has taken the mirror but reaches no leg gives way to one that does', async () => {
  const { one, two, leg } = await twoMachines();
  const socket = new URL(leg.uri).searchParams.get('socket');
  const hide = 'mount --bind /dev/null "$0" && exec "$@"';
  one.spawn('activate m --standby', ['unshare', '--mount', 'sh', '-c', hide, socket]);
  const waitsFor = async () => (await one.status()).waiting?.kind;
  await expect.poll(waitsFor, WAIT_LIMIT).toBe('leg');
  await two.activate('--standby');
  await expect.poll(waitsFor, WAIT_LIMIT).toBe('machine');
});
