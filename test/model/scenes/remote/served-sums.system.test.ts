/** The server of a leg keeps checksums, so the machine that survives can tell whether its leg is right. */
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import type { NbdClient } from '../../../../src/nbd/client/nbd-client.ts';
import { HEALED_BLOCKS_MAX } from '../../../../src/schema/damage-record.ts';
import { readSavedMembers } from '../../saved-files.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { twoMachines } from '../support/shared-log.ts';
import {
  bootNewMachine,
  ETCD,
  fileAt,
  fs,
  KIB,
  MIB,
  overwrite,
  pass,
  poll,
  scratchDirectory,
} from '../support/stage.ts';

const SIZE = 2 * MIB;
const BLOCK = 4 * KIB;
/** Two blocks of one region, behind the first bytes that a server compares at its start. */
const [AT, OTHER] = [1536 * KIB, 1536 * KIB + 2 * BLOCK];
const NEARBY = AT + 4 * BLOCK;
const [RIGHT, ROTTEN, NEW] = [1, 2, 3];

const blockOf = (value: number): Buffer => Buffer.alloc(BLOCK, value);
const valueIn = (file: string, at = AT): number => fs.readFileSync(file)[at];
const valueFor = async (client: NbdClient, at = AT) => (await client.read(at, BLOCK))[0];
const coverage = async (machine: ModelMirror) =>
  (await machine.status()).legs.map(({ sums }) => sums?.coveredBytes);

/** Unlike a write of another program, this leaves the time of the file. */
function rot(file: string, at = AT): void {
  fileAt(file).bytes[at] = ROTTEN;
}

const sumsFileOf = ({ file }: ModelLeg): string =>
  path.join(path.dirname(file), 'server/legs/leg.sums');

function serveLeg(...flags: string[]): Promise<ModelLeg> {
  const file = path.join(scratchDirectory(), 'leg.img');
  return new ModelLeg(file, ['--size', `${SIZE}`, ...flags]).start();
}

async function fill(machine: ModelMirror, ...flags: string[]): Promise<NbdClient> {
  const client = await machine.serve([], ...flags);
  await machine.inSync();
  await client.write(0, Buffer.alloc(SIZE, RIGHT));
  await client.flush();
  return client;
}

async function createCluster(...flags: string[]) {
  const legs = [await serveLeg('--log', ETCD), await serveLeg('--log', ETCD)];
  const machines = await twoMachines(legs, '--region-size', '64k');
  return { legs, ...machines, client: await fill(machines.first, ...flags) };
}

/** Those of the server, and their copy beside the leg. */
function loseSums(leg: ModelLeg): void {
  fs.rmSync(sumsFileOf(leg));
  fs.rmSync(`${leg.file}.sums`, { force: true });
}

beforeEach(bootNewMachine);

describe('with a log in etcd', () => {
  test.each([[[]], [['--shared']]])('a read heals a damaged block: %j', async (flags) => {
    const { legs, first, client } = await createCluster(...flags);
    rot(legs[0].file, AT);
    rot(legs[1].file, OTHER);
    const data = await client.read(AT - 100, 4 * BLOCK);
    expect(data.every((byte) => byte === RIGHT)).toBe(true);
    await poll(() => valueIn(legs[0].file)).toBe(RIGHT);
    expect(await first.do('events', 'm')).toContain(`the first is at byte ${AT}`);
  });

  test('a check heals each leg from the other one, and names the blocks', async () => {
    const { legs, first } = await createCluster();
    rot(legs[0].file, AT);
    rot(legs[1].file, OTHER);
    const { damage } = JSON.parse((await first.run('check', 'm', '--json')).stdout);
    expect(damage).toMatchObject([
      { offset: AT, length: BLOCK, legs: [0], repaired: true },
      { offset: OTHER, length: BLOCK, legs: [1], repaired: true },
    ]);
    expect([valueIn(legs[0].file), valueIn(legs[1].file, OTHER)]).toEqual([RIGHT, RIGHT]);
    const status = await first.status();
    expect(status.legs.map(({ checksumErrors }) => checksumErrors)).toEqual([1, 1]);
    expect(await first.do('status', 'm')).toContain('checksums on;');
  });

  test('healing does not stop after many blocks', async () => {
    const { legs, first } = await createCluster();
    for (let healed = 0; healed <= HEALED_BLOCKS_MAX + SIZE / BLOCK; healed += SIZE / BLOCK) {
      for (let at = 0; at < SIZE; at += BLOCK) rot(legs[0].file, at);
      // A check of all regions would begin the count anew.
      await first.run('check', 'm', '--regions', '0-30');
      expect(valueIn(legs[0].file)).toBe(RIGHT);
    }
  });

  test('a takeover copies no damaged block', async () => {
    const { legs, first, second, client } = await createCluster();
    rot(legs[0].file, AT);
    rot(legs[1].file, OTHER);
    await client.write(NEARBY, blockOf(NEW));
    await first.kill();
    await second.activate('--take-over', '--yes');
    await second.inSync();
    for (const { file } of legs) {
      expect([AT, OTHER, NEARBY].map((at) => valueIn(file, at))).toEqual([RIGHT, RIGHT, NEW]);
    }
  });

  test('a takeover saves the version of a leg that was catching up elsewhere', async () => {
    const { legs, first, second, client } = await createCluster();
    await first.do('recovery', 'pause', 'm');
    await legs[1].kill('SIGTERM');
    await Promise.all([client.write(0, blockOf(NEW)), pass(10_000)]);
    await legs[1].start();
    await pass(10_000);
    await client.write(NEARBY, blockOf(NEW));
    await first.kill();
    for (const leg of legs) await leg.kill();
    rot(legs[0].file);
    loseSums(legs[0]);
    for (const leg of legs) await leg.start();
    await second.activate('--take-over', '--yes');
    await second.inSync();
    const saved = path.join(second.stateDir, 'saved');
    const [file] = fs.readdirSync(saved);
    expect(fs.readFileSync(path.join(saved, file)).includes(blockOf(RIGHT))).toBe(true);
  });

  test('a server keeps its checksums when it is stopped or killed, and a check restores lost ones', async () => {
    const { legs, first } = await createCluster();
    await first.do('deactivate', 'm', '--yes');
    await legs[0].kill('SIGTERM');
    await legs[1].kill('SIGKILL');
    for (const leg of legs) await leg.start();
    expect(await coverage(first)).toEqual([SIZE, SIZE]);
    await legs[1].kill('SIGKILL');
    loseSums(legs[1]);
    await legs[1].start();
    expect(await coverage(first)).toEqual([SIZE, 0]);
    await first.activate();
    await poll(async () => await first.do('status', 'm')).toContain('checksums on, but incomplete');
    await pass(20_000);
    await poll(() => coverage(first)).toEqual([SIZE, SIZE]);
    await pass(60_000);
    expect((await first.do('events', 'm')).match(/check started/g)).toHaveLength(1);
  });

  test.each([0, 1])(
    'a crash of its server does not let rot on leg %i pass for right',
    async (leg) => {
      const { legs, first, client } = await createCluster();
      await legs[leg].kill('SIGKILL');
      rot(legs[leg].file);
      await legs[leg].start();
      await pass(40_000);
      await poll(() => coverage(first)).toEqual([SIZE, SIZE]);
      expect(await valueFor(client)).toBe(RIGHT);
      await legs[1 - leg].kill('SIGTERM');
      const [read] = await Promise.all([valueFor(client).catch(() => null), pass(60_000)]);
      expect(read).toBeNull();
      await legs[1 - leg].start();
      await first.do('leg', 'clear', 'm', `${1 - leg}`);
      await poll(async () => (await first.status()).legs[1 - leg].state).toBe('alive');
      await first.inSync();
      await first.run('check', 'm', '--repair', '--from', `${1 - leg}`, '--yes');
      await first.inSync();
      expect([await valueFor(client), valueIn(legs[leg].file)]).toEqual([RIGHT, RIGHT]);
      await poll(async () => (await first.status()).health).toBe('ok');
    },
  );

  /** The server of the leg returns without checksums, and with a rotten block. */
  async function rotWithoutSums(leg: ModelLeg): Promise<void> {
    await leg.kill('SIGKILL');
    rot(leg.file);
    loseSums(leg);
    await leg.start();
  }

  test('while a check runs, reads avoid the leg that has no checksums, even the primary', async () => {
    const { legs, first, client } = await createCluster();
    await rotWithoutSums(legs[0]);
    await client.write(0, blockOf(NEW));
    await first.inSync();
    rot(legs[1].file, 2 * BLOCK);
    const check = first.run('check', 'm', '--throttle', '256KiB/s');
    await poll(() => valueIn(legs[1].file, 2 * BLOCK)).toBe(RIGHT);
    expect(await valueFor(client)).toBe(RIGHT);
    await Promise.all([check, pass(10_000)]);
    expect(await valueFor(client)).toBe(RIGHT);
  });

  test('the advised repair heals blocks that were recorded while the other leg was away', async () => {
    const { legs, first, client } = await createCluster();
    // Otherwise the check that follows corruption heals them first.
    await first.do('set', 'm', 'check-every=off');
    await pass(20_000);
    rot(legs[0].file, AT);
    rot(legs[1].file, OTHER);
    await legs[1].kill('SIGTERM');
    await Promise.all([expect(client.read(AT, BLOCK)).rejects.toThrow(), pass(60_000)]);
    await legs[1].start();
    await pass(60_000);
    await first.run('check', 'm', '--repair', '--from', '1');
    expect((await first.status()).advice[0].commands).toEqual([
      ['mirrorctl', 'check', 'm', '--repair'],
    ]);
    await first.run('check', 'm', '--repair', '--yes');
    for (const { file } of legs) {
      expect([valueIn(file, AT), valueIn(file, OTHER)]).toEqual([RIGHT, RIGHT]);
    }
    await poll(async () => (await first.status()).verdict.safety).toBe('safe');
  });

  test.each([[[]], [['--shared']]])(
    'the advised repair heals a leg that the checksums of the other one have disproved: %j',
    async (flags) => {
      const { legs, first } = await createCluster(...flags);
      await rotWithoutSums(legs[0]);
      await pass(40_000);
      const { stdout, stderr } = await first.run('check', 'm');
      expect(stdout + stderr).not.toContain('not known');
      expect(valueIn(legs[0].file)).toBe(ROTTEN);
      expect((await first.run('check', 'm', '--repair')).stderr).toContain('mirrorctl status m');
      const { verdict, attention } = await first.status();
      expect(verdict.text).not.toContain('run a check that repairs');
      const [, ...commands] = attention.action.split(/(?: && )?mirrorctl /);
      for (const line of commands) await first.run(...line.split(' '), '--yes');
      await first.inSync();
      expect(legs.map(({ file }) => valueIn(file))).toEqual([RIGHT, RIGHT]);
      await poll(async () => (await first.status()).health).toBe('ok');
    },
  );

  test('a leg that was changed while it was not served loses its checksums', async () => {
    const { legs, first } = await createCluster();
    await first.do('deactivate', 'm', '--yes');
    await legs[1].kill('SIGTERM');
    await pass(1_000);
    overwrite(legs[1].file, AT, blockOf(NEW));
    await legs[1].start();
    expect(await coverage(first)).toEqual([SIZE, 0]);
  });

  test('a leg that is behind keeps a block which the source has damaged, also after its server was killed', async () => {
    const { legs, first, client } = await createCluster();
    await first.do('leg', 'fail', 'm', '1');
    await client.write(NEARBY, blockOf(NEW));
    rot(legs[0].file);
    await expect(client.read(AT, BLOCK)).rejects.toThrow();
    await poll(async () => (await first.status()).legs[0].damagedRanges).toHaveLength(1);
    await first.do('deactivate', 'm', '--yes');
    await legs[0].kill();
    await legs[0].start();
    await first.do('leg', 'clear', 'm', '1');
    const next = await first.serve();
    await poll(async () => (await first.status()).attention.action).toContain('skip m --from');
    expect(valueIn(legs[1].file)).toBe(RIGHT);
    await first.do('recovery', 'skip', 'm', '--from', '1', '--yes');
    await first.inSync();
    expect([await valueFor(next), await valueFor(next, NEARBY)]).toEqual([RIGHT, NEW]);
  });

  test('a repair from a leg overrules only those of its checksums that the question has named', async () => {
    const { legs, first, client } = await createCluster();
    overwrite(legs[0].file, AT, blockOf(NEW));
    const repair = ['check', 'm', '--repair', '--from', '0'];
    expect((await first.run(...repair)).stderr).toContain(`${AT}-${AT + BLOCK - 1}`);
    expect(legs.map(({ file }) => valueIn(file))).toEqual([NEW, RIGHT]);
    await first.run(...repair, '--yes');
    await first.inSync();
    expect([await valueFor(client), valueIn(legs[1].file)]).toEqual([NEW, NEW]);
  });

  test('a repair that is refused in shared use leaves the checksums of its leg', async () => {
    const { first } = await createCluster('--shared');
    const leg = (await first.status()).legs.findIndex(({ primary }) => !primary);
    const { stderr } = await first.run('check', 'm', '--repair', '--from', `${leg}`, '--yes');
    expect(stderr).toContain('only from its primary');
    await pass(11_000);
    expect(await coverage(first)).toEqual([SIZE, SIZE]);
    expect(await first.do('events', 'm')).not.toMatch(/lost|computes/);
  });

  test('a leg that is named as the source is copied as it is, after a question has named its damage', async () => {
    const { legs, first } = await createCluster();
    await first.do('deactivate', 'm', '--yes');
    fileAt(legs[1].file).bytes[AT] = NEW;
    const refused = await first.run('activate', 'm', '--source', legs[1].uri);
    expect(refused.stderr).toContain(
      `only ${legs[0].uri} may have the right data of 4 KiB at bytes ${AT}-${AT + BLOCK - 1}`,
    );
    expect(refused.stderr).not.toContain('checksums are overruled');
    expect(await coverage(first)).toEqual([SIZE, SIZE]);
    const client = await first.serve([], '--source', legs[1].uri, '--yes');
    await first.inSync();
    expect([await valueFor(client), valueIn(legs[0].file)]).toEqual([NEW, NEW]);
  });

  test('the question about a source says that its server has lost checksums', async () => {
    const { legs, first } = await createCluster();
    await first.do('deactivate', 'm', '--yes');
    await rotWithoutSums(legs[0]);
    const { stderr } = await first.run('activate', 'm', '--source', legs[0].uri);
    expect(stderr).toContain('not all blocks could be verified');
    expect(await coverage(first)).toEqual([0, SIZE]);
  });

  test('a server on a full disk says so, and gets the checksums back with the space', async () => {
    const { legs, first, client } = await createCluster();
    const directory = fileAt(path.join(path.dirname(legs[1].file), 'server/legs'));
    // As after a copy of the state directory, the file has holes.
    fileAt(sumsFileOf(legs[1])).punchHole(BLOCK, BLOCK);
    directory.capacityPages = 1;
    await pass(120_000);
    await client.write(0, blockOf(NEW));
    await pass(2_000);
    for (let round = 0; round < 40; round += 1) await client.write(0, Buffer.alloc(SIZE, NEW));
    await pass(2_000);
    await poll(async () => (await first.status()).legs[1].sums?.problem ?? '').toContain(
      'no space',
    );
    expect((await first.status()).incidents).toMatchObject([{ path: legs[1].uri }]);
    expect(valueIn(legs[1].file)).toBe(NEW);
    directory.capacityPages = null;
    await pass(60_000);
    await poll(() => coverage(first)).toEqual([SIZE, SIZE]);
  });

  test('a server keeps checksums that were copied or moved after its crash', async () => {
    const { legs, client } = await createCluster();
    const [{ file }, directory] = [legs[0], scratchDirectory()];
    await legs[0].kill();
    rot(file);
    await new ModelLeg(file, ['--log', ETCD, '--checksums-dir', directory]).start();
    await pass(30_000);
    expect([await valueFor(client), fs.readdirSync(directory)]).toEqual([RIGHT, ['leg-leg.sums']]);
    await poll(() => valueIn(file)).toBe(RIGHT);
  });

  test('a write to a part of a damaged block does not hide the damage', async () => {
    const { legs, first, client } = await createCluster();
    rot(legs[0].file);
    await client.write(AT + 512, Buffer.alloc(512, NEW));
    await first.run('check', 'm');
    expect([AT, AT + 512].map((at) => valueIn(legs[0].file, at))).toEqual([RIGHT, NEW]);
  });
});

describe('after a crash of a server', () => {
  const UNTIL_IDLE_MS = 200_000;
  /** In another page of checksums than `AT`. */
  const ELSEWHERE = 1100 * KIB;

  async function createIdle() {
    const served = await serveLeg();
    const host1 = new ModelMirror(scratchDirectory(), []);
    const directory = path.dirname(served.file);
    const host2 = new ModelMirror(directory, [], path.join(directory, 'server'));
    await host1.do('create', 'm', 'a.img', served.uri, '--size', `${SIZE}`);
    const client = await fill(host1);
    await pass(UNTIL_IDLE_MS);
    const crash = async (): Promise<void> => {
      await host1.kill();
      await served.kill();
    };
    const failOver = async (): Promise<NbdClient> => {
      await host2.do('import', 'm', served.file, '--yes');
      return await host2.serve();
    };
    return { served, host1, host2, client, crash, failOver };
  }

  test.each([0, 1, 2])(
    'a failover serves the last write, and no old rot: %i restarts of the server',
    async (restarts) => {
      const { served, client, crash, failOver } = await createIdle();
      rot(served.file);
      await client.write(ELSEWHERE, blockOf(NEW));
      await crash();
      for (let count = 0; count < restarts; count += 1) await (await served.start()).kill();
      const next = await failOver();
      expect(await valueFor(next, ELSEWHERE)).toBe(NEW);
      await expect(next.read(AT, BLOCK)).rejects.toThrow();
    },
  );

  test('a zone closes while others are written', async () => {
    const { served, client, crash, failOver } = await createIdle();
    await client.write(AT, blockOf(NEW));
    for (let value = 10; value < 20; value += 1) {
      await client.write(ELSEWHERE, blockOf(value));
      await pass(UNTIL_IDLE_MS / 10);
    }
    rot(served.file);
    await crash();
    const next = await failOver();
    expect(await valueFor(next, ELSEWHERE)).toBe(19);
    await expect(next.read(AT, BLOCK)).rejects.toThrow();
  });

  test('with a log in etcd, no checksum is lost, and a check heals old rot on both legs', async () => {
    const { legs, first, client } = await createCluster();
    await pass(UNTIL_IDLE_MS);
    rot(legs[0].file, AT);
    rot(legs[1].file, OTHER);
    await client.write(ELSEWHERE, blockOf(NEW));
    for (const leg of legs) await leg.kill();
    for (const leg of legs) await leg.start();
    await pass(40_000);
    expect(await coverage(first)).toEqual([SIZE, SIZE]);
    expect(await first.do('events', 'm')).not.toContain('check started');
    await first.run('check', 'm');
    for (const { file } of legs) {
      expect([AT, OTHER, ELSEWHERE].map((at) => valueIn(file, at))).toEqual([RIGHT, RIGHT, NEW]);
    }
  });

  test('the flush before a zone closes leaves a failed write-back for the mirror to see', async () => {
    const { served, host1, client } = await createIdle();
    const file = fileAt(served.file);
    const flush = file.flush.bind(file);
    await client.write(ELSEWHERE, blockOf(NEW));
    file.flush = () => {
      file.flush = flush;
      file.failedWritebacks += 1;
    };
    await pass(UNTIL_IDLE_MS);
    expect(file.failedWritebacks).toBe(1);
    await client.write(AT, blockOf(NEW));
    await client.flush();
    expect((await host1.status()).legs[1].flushErrors).toBe(1);
  });

  /** The server is killed, and its journal loses what is not durable. */
  async function loseLastRecords(served: ModelLeg): Promise<void> {
    await served.kill();
    fileAt(sumsFileOf(served)).loseCache(() => true);
  }

  test('a flushed write whose record was lost is unverified after a failover, and nothing else is', async () => {
    const { served, host1, host2, client, failOver } = await createIdle();
    await client.write(OTHER, blockOf(NEW));
    await client.flush();
    await pass(500);
    await client.write(AT, blockOf(NEW), true);
    await loseLastRecords(served);
    await host1.kill();
    const next = await failOver();
    expect([await valueFor(next), await valueFor(next, OTHER)]).toEqual([NEW, NEW]);
    expect((await host2.status()).unverifiedRanges).toEqual([{ offset: AT, length: BLOCK }]);
  });

  test.each([false, true])(
    'a zone stays open until the mirror has said that the leg is in sync: said %s',
    async (isSaid) => {
      const { served, host1, client, crash, failOver } = await createIdle();
      await client.write(OTHER, blockOf(NEW));
      if (!isSaid) await host1.kill();
      await served.kill();
      await served.start();
      await pass(20_000);
      await (isSaid ? crash() : served.kill('SIGTERM'));
      rot(served.file);
      const read = await valueFor(await failOver()).catch(() => null);
      expect(read).toBe(isSaid ? null : ROTTEN);
    },
  );

  test('with a log in etcd, the zones close, too', async () => {
    const { legs, first, client } = await createCluster();
    await client.write(OTHER, blockOf(NEW));
    await legs[1].kill();
    await legs[1].start();
    await pass(20_000);
    rot(legs[1].file);
    await first.run('check', 'm');
    expect((await first.status()).legs.map(({ checksumErrors }) => checksumErrors ?? 0)).toEqual([
      0, 1,
    ]);
  });

  test('with a log in etcd, a write that both servers have not recorded is read, and is no error', async () => {
    const { legs, first, second, client } = await createCluster();
    await client.write(OTHER, blockOf(NEW));
    await client.flush();
    await pass(500);
    await client.write(AT, blockOf(NEW), true);
    for (const leg of legs) leg.signal('SIGKILL');
    await first.kill();
    for (const leg of legs) await loseLastRecords(leg);
    for (const leg of legs) await leg.start();
    const next = await second.serve([], '--take-over', '--yes');
    await second.inSync();
    await pass(20_000);
    expect(await valueFor(next)).toBe(NEW);
    await second.do('check', 'm');
    expect(await second.status()).toMatchObject({ unverifiedRanges: [], interruptedRanges: [] });
    expect((await second.status()).legs.map(({ checksumErrors }) => checksumErrors ?? 0)).toEqual([
      0, 0,
    ]);
  });

  test('an idle server does not write its checksums', async () => {
    const { served } = await createIdle();
    const before = fs.statSync(sumsFileOf(served)).mtimeMs;
    await pass(UNTIL_IDLE_MS);
    expect(fs.statSync(sumsFileOf(served)).mtimeMs).toBe(before);
  });

  test('a file that was written afterwards has no checksums', async () => {
    const { served, crash, failOver } = await createIdle();
    await crash();
    await pass(1_000);
    overwrite(served.file, AT, blockOf(NEW));
    expect(await valueFor(await failOver())).toBe(NEW);
  });

  test('checksums that --source has discarded do not return', async () => {
    const { served, host1, crash, failOver } = await createIdle();
    await host1.do('deactivate', 'm', '--yes');
    fileAt(served.file).bytes[AT] = NEW;
    await host1.activate('--source', served.uri, '--yes');
    await crash();
    expect(await valueFor(await failOver())).toBe(NEW);
  });

  test('a write that the state directory could not record succeeds, and fails no old checksum', async () => {
    const { served, host2, client, crash, failOver } = await createIdle();
    await client.write(ELSEWHERE, blockOf(NEW));
    const sums = fileAt(path.join(host2.stateDir, 'legs/leg.sums'));
    sums.die(false);
    await client.write(AT, blockOf(NEW));
    expect(valueIn(served.file)).toBe(NEW);
    await crash();
    sums.loseCache(() => true);
    sums.cachedOfDead = null;
    expect(await valueFor(await failOver())).toBe(NEW);
  });
});

describe('with two machines', () => {
  async function failOver(flags: string[] = [], stateDir = 'server', idleMs = 0) {
    const served = await serveLeg();
    const host1 = new ModelMirror(scratchDirectory(), []);
    const directory = path.dirname(served.file);
    const host2 = new ModelMirror(directory, [], path.join(directory, stateDir));
    const local = path.join(host1.directory, 'a.img');
    await host1.do('create', 'm', local, served.uri, '--size', `${SIZE}`, ...flags);
    await fill(host1);
    await pass(idleMs);
    rot(served.file, AT);
    rot(local, OTHER);
    await host1.kill();
    await served.kill('SIGTERM');
    await host2.do('import', 'm', served.file, '--yes');
    return { served, local, host1, host2 };
  }

  test.each(['server', 'other'])(
    'the standby serves no damaged block, and the way back heals both legs: state in %s',
    async (stateDir) => {
      const { served, local, host1, host2 } = await failOver([], stateDir);
      const client = await host2.serve();
      await expect(client.read(AT, BLOCK)).rejects.toThrow();
      await client.write(NEARBY, blockOf(NEW));
      await host2.do('deactivate', 'm', '--yes');
      await served.start();
      await host1.do('import', 'm', local, served.uri, '--yes');
      await host1.activate();
      await host1.inSync();
      for (const file of [local, served.file]) {
        expect([AT, OTHER, NEARBY].map((at) => valueIn(file, at))).toEqual([RIGHT, RIGHT, NEW]);
      }
      expect(await coverage(host1)).toContain(SIZE);
    },
  );

  /** host2 has written, crashed and started again. `inRescue` runs while it is down. */
  async function crashOfStandby(inRescue: (file: string) => void = () => {}) {
    const site = await failOver(['--region-size', '64k']);
    const { served, host2 } = site;
    const client = await host2.serve();
    await client.write(0, blockOf(NEW));
    await client.flush();
    await pass(10_000);
    await host2.kill();
    inRescue(served.file);
    await host2.activate();
    await pass(10_000);
    return site;
  }

  async function goBack({ served, local, host1, host2 }: Awaited<ReturnType<typeof failOver>>) {
    await host2.do('deactivate', 'm', '--yes');
    await served.start();
    const { stderr: question } = await host1.run('import', 'm', local, served.uri);
    await host1.do('import', 'm', local, served.uri, '--yes');
    await host1.activate();
    await pass(10_000);
    return question;
  }

  test.each([false, true])(
    'after a crash of the standby, the way back copies no damaged block: known %s',
    async (isKnown) => {
      const site = await crashOfStandby();
      const { served, local, host1, host2 } = site;
      if (isKnown) await host2.run('check', 'm');
      expect((await goBack(site)).includes('damaged')).toBe(isKnown);
      expect(valueIn(local)).toBe(RIGHT);
      await host1.run('check', 'm');
      await host1.inSync();
      for (const file of [local, served.file]) {
        expect([0, AT, OTHER].map((at) => valueIn(file, at))).toEqual([NEW, RIGHT, RIGHT]);
      }
    },
  );

  test('the way back keeps or saves what a rescue system has written to the standby', async () => {
    const site = await crashOfStandby((file) => overwrite(file, AT, blockOf(NEW)));
    await goBack(site);
    const saved = path.join(site.host1.stateDir, 'saved');
    const versions = (fs.existsSync(saved) ? fs.readdirSync(saved) : []).flatMap((file) =>
      readSavedMembers(fs.readFileSync(path.join(saved, file))),
    );
    const values = versions.filter(({ offset }) => offset === AT).map(({ data }) => data[0]);
    expect([valueIn(site.served.file), ...values]).toContain(NEW);
  });

  test('a server takes over the checksums of a standby that has crashed', async () => {
    const { served, local, host1, host2 } = await failOver(['--region-size', '64k']);
    await (await host2.serve()).write(NEARBY, blockOf(NEW), true);
    await host2.kill();
    await served.start();
    await host1.do('import', 'm', local, served.uri, '--yes');
    await host1.activate();
    await host1.inSync();
    for (const file of [local, served.file]) {
      expect([AT, OTHER, NEARBY].map((at) => valueIn(file, at))).toEqual([RIGHT, RIGHT, NEW]);
    }
  });

  test('a standby that is deactivated during the recovery from its crash passes on its other checksums', async () => {
    const { served, host2 } = await failOver(['--region-size', '64k']);
    fileAt(served.file).bytes[AT] = RIGHT;
    const client = await host2.serve();
    await host2.do('leg', 'add', 'm', 'c.img');
    await host2.inSync();
    await pass(120_000);
    await client.write(0, blockOf(NEW));
    await client.write(256 * KIB, blockOf(NEW));
    await host2.kill();
    await host2.activate('--throttle', '1B/s');
    await host2.do('deactivate', 'm', '--yes');
    rot(served.file);
    await served.start();
    const host3 = new ModelMirror(scratchDirectory(), []);
    await host3.do('import', 'm', served.uri, '--yes');
    await expect((await host3.serve()).read(AT, BLOCK)).rejects.toThrow();
  });

  test.each(['both', 'remote'])(
    'the way back keeps the checksums if both legs are current: sums of %s',
    async (kept) => {
      const { served, local, host1, host2 } = await failOver();
      fileAt(served.file).bytes[AT] = RIGHT;
      await host2.activate();
      const back = await new ModelLeg(local).start();
      await host2.do('leg', 'add', 'm', back.uri, '--yes');
      await host2.inSync();
      await host2.do('deactivate', 'm', '--yes');
      await back.kill('SIGTERM');
      const files = [path.join(host1.directory, 'server/legs/a.sums'), `${local}.sums`];
      if (kept === 'remote') for (const file of files) fs.rmSync(file, { force: true });
      rot(local);
      await served.start();
      await host1.do('import', 'm', local, served.uri, '--yes');
      expect(await valueFor(await host1.serve())).toBe(RIGHT);
      await pass(10_000);
      expect([valueIn(local), valueIn(served.file)]).toEqual([RIGHT, RIGHT]);
    },
  );

  test('after a split brain, --source names the damage of the leg that the checksums describe', async () => {
    const { served, local, host1, host2 } = await failOver(
      ['--region-size', '64k'],
      'server',
      60_000,
    );
    fileAt(served.file).bytes[AT] = RIGHT;
    await (await host2.serve()).write(0, blockOf(NEW));
    await host2.do('deactivate', 'm', '--yes');
    await served.start();
    const refusal = async (leg: string) =>
      (await host1.run('activate', 'm', '--source', leg)).stderr;
    expect(await refusal(local)).toContain(`${OTHER}-${OTHER + BLOCK - 1}, which is lost`);
    expect(await refusal(served.uri)).not.toContain('which is lost');
    expect([valueIn(local, OTHER), valueIn(served.file, OTHER)]).toEqual([ROTTEN, RIGHT]);
  });

  test('the standby is to be activated after its crash, before a leg is added', async () => {
    const { host2 } = await failOver();
    await host2.activate();
    await host2.kill();
    expect((await host2.status()).attention.action).toMatch(/^mirrorctl activate m .*leg add/);
  });

  test('a leg whose server has rejected a block is not called lost', async () => {
    const { served, local, host1, host2 } = await failOver(['--region-size', '64k']);
    await expect((await host2.serve()).read(AT, BLOCK)).rejects.toThrow();
    await host2.do('deactivate', 'm', '--yes');
    await served.start();
    await host1.do('import', 'm', local, served.uri, '--yes');
    await host1.activate();
    await host1.inSync();
    expect(valueIn(served.file)).toBe(RIGHT);
    expect(await host1.do('events', 'm', '--incidents')).not.toContain('leg lost');
  });

  test('the standby says that the omitted leg may have a damaged block right', async () => {
    const { host2 } = await failOver();
    await expect((await host2.serve()).read(AT, BLOCK)).rejects.toThrow();
    await pass(1_000);
    expect((await host2.run('status', 'm')).stdout).toContain('omitted');
    await host2.do('deactivate', 'm', '--yes');
    expect((await host2.run('status', 'm')).stdout).toContain('omitted');
  });

  test('damage that the way back has healed is forgotten at the next failover', async () => {
    const { served, local, host1, host2 } = await failOver();
    await expect((await host2.serve()).read(AT, BLOCK)).rejects.toThrow();
    await host2.do('deactivate', 'm', '--yes');
    await served.start();
    await host1.do('import', 'm', local, served.uri, '--yes');
    await host1.activate();
    await host1.inSync();
    expect((await host2.run('status', 'm')).stdout).not.toContain('Data is lost');
    await host1.kill();
    await served.kill('SIGTERM');
    await host2.do('import', 'm', served.file);
    expect(await valueFor(await host2.serve())).toBe(RIGHT);
  });

  test.each(['activate', 'check', 'create'])(
    'a served leg that %s names as the source is served and copied as it is',
    async (command) => {
      const served = await serveLeg();
      const host = new ModelMirror(scratchDirectory(), []);
      const local = path.join(host.directory, 'a.img');
      await host.do('create', 'm', local, served.uri, '--size', `${SIZE}`);
      await fill(host);
      await host.do('deactivate', 'm', '--yes');
      fileAt(served.file).bytes[AT] = NEW;
      const source = ['--source', served.uri, '--yes'];
      if (command === 'check')
        await host.run('check', 'm', '--repair', '--from', served.uri, '--yes');
      if (command === 'create') {
        await host.do('remove', 'm', '--yes');
        await host.do('create', 'm', local, served.uri, ...source);
      }
      const client = await host.serve([], ...(command === 'activate' ? source : []));
      await host.inSync();
      expect([await valueFor(client), valueIn(local)]).toEqual([NEW, NEW]);
    },
  );

  test('the server takes its checksums back if the imported mirror is not activated', async () => {
    const { served, host1 } = await failOver();
    await served.start();
    expect(await coverage(host1)).toEqual([undefined, SIZE]);
  });

  test('the server of a mirror without checksums keeps none', async () => {
    const { served, host2 } = await failOver(['--no-checksums']);
    expect(fs.existsSync(path.join(host2.stateDir, 'legs/leg.sums'))).toBe(false);
    expect(await valueFor(await host2.serve())).toBe(ROTTEN);
    expect(valueIn(served.file)).toBe(ROTTEN);
  });
});
