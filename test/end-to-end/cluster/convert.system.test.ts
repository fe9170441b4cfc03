/** `convert` with a real etcd and real servers of legs, and the other ways to change a log. */

import fs, { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { afterEach, expect, vi } from 'vitest';
import { noEtcd, sharedEtcd } from '../../cluster/etcd-cluster.ts';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { permitPlainEtcd } from '../../plain-etcd.ts';
import { IS_SAMPLE, timeLimitOf } from '../../sample.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { storedState } from '../../stored-record.ts';
import { InProcessLeg } from '../support/in-process-leg.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { KIB, MIRRORCTL } from '../support/scratch-mirror.ts';
import type { ServedLeg } from '../support/served-leg.ts';

vi.setConfig({ testTimeout: timeLimitOf(600_000) });

const test = testUnless(noEtcd);
const cluster = await sharedEtcd();
const ETCD = cluster?.uri ?? '';
afterEach(() => cluster?.clear());

class Machine extends InProcessMirror {
  #servers: ServedLeg[] = [];

  /** A mirror on the files a and b that was written, with b as its primary. */
  static async local(flags = '--no-checksums') {
    const m = new Machine(scratchDirectory(), []);
    await m.type(`create m a b --size 1M --region-size 64k --source b ${flags}`);
    await m.use(0, 1);
    return m;
  }

  static async shared() {
    const m = await Machine.local();
    await m.type(`convert m ${await m.serveLegs(ETCD)} --log ${ETCD}`);
    return m;
  }

  at(name: string) {
    return path.join(this.directory, name);
  }

  other(name = 'other') {
    return new Machine(this.directory, [], this.at(name));
  }

  type(line: string) {
    return this.do(...line.trim().split(/ +/));
  }

  /** Returns the URIs of b and a. */
  async serveLegs(log?: string) {
    await this.stopLegs();
    const flags = log ? ['--log', log] : [];
    const files = [this.at('b'), this.at('a')];
    this.#servers = await Promise.all(
      files.map((file) =>
        new InProcessLeg(file, [MIRRORCTL, 'leg', 'serve', file, ...flags]).start(),
      ),
    );
    return this.#servers.map(({ uri }) => uri).join(' ');
  }

  async stopLegs() {
    await Promise.all(this.#servers.map((server) => server.kill('SIGTERM')));
  }

  /** Activates without a copy, expects the byte `before`, and replaces it. */
  async use(before: number, after: number, meanwhile?: () => Promise<unknown>) {
    expect((await this.run('activate', 'm', '-n')).stderr).toContain('nothing to copy');
    await this.activate();
    await meanwhile?.();
    const client = await this.connect();
    expect((await client.read(0, 512))[0]).toBe(before);
    await client.write(0, Buffer.alloc(4 * KIB, after));
    await client.flush();
    await client.close();
    await this.type('deactivate m --yes');
  }

  /** The command and its dry run fail alike, and leave the definition. */
  async refuses(line: string, message: string) {
    const before = readFileSync(path.join(this.stateDir, 'm.json'), 'utf8');
    for (const flag of ['-n', '--yes'])
      await expect(this.type(`${line} ${flag}`)).rejects.toThrow(message);
    expect(readFileSync(path.join(this.stateDir, 'm.json'), 'utf8')).toBe(before);
  }
}

test('a mirror moves into etcd and back with its identity, primary and settings', async () => {
  const m = await Machine.local('--checksums');
  const { uuid } = JSON.parse(readFileSync(m.at('state/m.json'), 'utf8'));
  writeFileSync(m.at('spare'), Buffer.alloc(1024 * KIB));
  for (const line of ['leg add m spare --spare --yes', 'set m compare=on', 'check m'])
    await m.type(line);
  cpSync(m.stateDir, m.at('copy'), { recursive: true });
  await m.refuses(`convert m --log ${ETCD}`, 'mirrorctl leg serve PATH --log');
  const into = `convert m ${await m.serveLegs(ETCD)} --log ${ETCD}`;
  const loss = /checksums=on is not kept.*spare is not kept/;
  expect(await m.type(`${into} -n`)).toMatch(loss);
  await expect(m.type(into)).rejects.toThrow(loss);
  expect(JSON.parse(await m.type(`${into} --yes --json`)).definition).toMatchObject({
    uuid,
    source: 1,
  });
  expect(await m.type(into)).toContain('has this log already');
  expect(storedState(fs, m.at('state'))).toBeNull();
  expect(['log', 'sums'].filter((end) => existsSync(m.at(`state/m.${end}`)))).toEqual([]);
  expect(await m.status()).toMatchObject({ health: 'ok', check: { state: 'finished' } });
  expect((await m.other('copy').status()).health).not.toBe('ok');

  const other = m.other();
  await other.type(`import m ${ETCD}`);
  await other.use(1, 2, () => m.refuses('convert m --log disk', 'is active or stands by on'));
  await m.type('set m join=standby');
  await m.refuses('convert m --log disk', 'is still served with --log');
  await m.refuses('convert m a b --log disk', 'in use');
  const source = (await m.status()).legs.findIndex(({ primary }) => primary);
  await m.stopLegs();
  await m.refuses('convert m a b --log a', 'overlap');
  await expect(m.type('convert m a b --log spare')).rejects.toThrow('spare will be overwritten');
  const back = JSON.parse(await m.type('convert m b a --log disk --yes --json'));
  expect(back).toMatchObject({
    definition: { uuid, source },
    loss: expect.stringContaining('join=standby'),
  });
  expect(await m.type('set m')).toMatch(/^compare +on/m);
  await expect(other.type('activate m -n')).rejects.toThrow(/was converted.*mirrorctl remove m/);
  expect((await other.run('status', 'm')).stdout).toMatch(/was\s+converted/);
  await expect(other.type(`import m ${ETCD}`)).rejects.toThrow('mirrorctl remove m --keep-log');
  await other.type('remove m --keep-log');
  await m.use(2, 3);
  await m.type('check m');
  expect((await m.status()).health).toBe('ok');
});

/** False if the command has ended before its flush number `flush`. */
async function isKilled(m: Machine, flush: number, line: string) {
  const strace = [
    '-o',
    '/dev/null',
    '-e',
    'trace=fsync',
    '-e',
    `inject=fsync:signal=SIGKILL:when=${flush}`,
  ];
  const options = { env: { MIRRORCTL_STATE_DIR: m.stateDir }, cwd: m.directory, reject: false };
  const ran = await execa(
    'strace',
    [...strace, MIRRORCTL, ...permitPlainEtcd(line.split(' '))],
    options,
  );
  expect(ran.stderr).toBe('');
  return ran.failed;
}

testUnless(noEtcd ?? missing('strace'))(
  'a conversion that is killed at any flush is completed as advised',
  async () => {
    const m = await Machine.local();
    const seen = new Set<string>();
    const interrupt = async (flush: number, line: string, direction: string) => {
      const wasKilled = await isKilled(m, flush, line);
      const isInEtcd = (await m.other().run('import', 'm', ETCD, '-n')).exitCode === 0;
      const { log } = JSON.parse(readFileSync(m.at('state/m.json'), 'utf8'));
      if (log === undefined) {
        seen.add(`${direction} ${isInEtcd}`);
        await expect(m.type('activate m --detach')).rejects.toThrow('is not complete');
        const [, advised] =
          /to complete it: mirrorctl (.*)/.exec((await m.run('status', 'm')).stderr) ?? [];
        await m.type(advised.replaceAll("'", ''));
      } else {
        expect(log.type === 'etcd').toBe(isInEtcd);
        await m.type(line);
      }
      expect(await m.status()).toMatchObject({ health: 'ok', inSyncRegions: 16 });
      return wasKilled;
    };
    for (let flush = IS_SAMPLE ? 4 : 1, goesOn = true; goesOn; flush += IS_SAMPLE ? 6 : 1) {
      await m.type('set m checksums=on');
      goesOn = await interrupt(
        flush,
        `convert m ${await m.serveLegs(ETCD)} --log ${ETCD} --yes`,
        'in',
      );
      await m.stopLegs();
      if (await interrupt(flush, 'convert m a b --log disk', 'out')) goesOn = true;
    }
    expect([...seen].sort()).toEqual(['in false', 'in true', 'out false', 'out true']);
    await m.use(1, 2);
  },
);

testUnless(noEtcd ?? missing('strace'))(
  'of two machines that convert a mirror back, one gets it',
  async () => {
    const m = await Machine.shared();
    const other = m.other();
    await other.type(`import m ${ETCD}`);
    await m.stopLegs();
    const back = 'convert m a b --log disk';
    await isKilled(m, 4, back);
    await expect(m.type('status m')).rejects.toThrow('is not complete');
    await other.type(back);
    await expect(m.type(back)).rejects.toThrow('it was converted');
    await m.type('remove m');
    await other.use(1, 2);
  },
);
