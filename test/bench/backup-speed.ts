/** Backups against qemu's `blockdev-backup`, and what they cost the clients. All files are in `parent`. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { NbdClient } from '../../src/nbd/client/nbd-client.ts';
import { startSlowLink } from '../backup/slow-link.ts';
import { freePorts } from '../cluster/free-ports.ts';
import { RANDOM_WRITES, runFio, runFioFor } from './fio.ts';
import { writeKeys } from './peers.ts';
import { startQemu } from './qemu-backup.ts';
import { MIB, MIRRORCTL, makeLegs, median, stopServer, table } from './scratch.ts';
import { type Servers, withServers } from './served-mirror.ts';

const INCREMENT_MIB = 1024;

export function benchBackups(
  rounds: number,
  sizeMib: number,
  parent: string,
  only: RegExp,
): Promise<string> {
  return withServers(parent, async (servers) => {
    const scene = await setUp(servers, sizeMib);
    const rows = [];
    try {
      for (const [name, measure] of Object.entries(MEASUREMENTS).filter(([key]) =>
        only.test(key),
      )) {
        const pairs = [];
        for (let round = 0; round < rounds; round += 1) pairs.push(await measure(scene));
        const ratios = pairs.map(([one, other]) => one / other);
        const figures = [
          ...[0, 1].map((at) => median(pairs.map((pair) => pair[at]))),
          median(ratios),
        ];
        const all = [...figures, Math.min(...ratios), Math.max(...ratios)];
        rows.push([name, ...all.map((figure) => String(Number(figure.toPrecision(3))))]);
      }
    } finally {
      scene.link.close();
      await scene.qemu.stop();
    }
    const head = ['A ÷ B', 'A', 'B', 'ratio', 'lowest', 'highest'];
    return `### Backups of ${sizeMib} MiB of data in ${parent}\n\n${table(head, rows)}`;
  });
}

async function setUp(servers: Servers, sizeMib: number) {
  const at = (name: string) => path.join(servers.directory, name);
  const run = (line: string) =>
    execa(MIRRORCTL, [...line.split(' '), '--state-dir', at('m')], { cwd: at('.') });
  const [[port], keys] = [await freePorts(1), writeKeys(at('.'))];
  makeLegs(['a', 'b', 'q'].map(at), sizeMib, 1);
  await run('create m a b --nosync --yes');
  await run(`set m backups=on backup-listen=tcp:127.0.0.1:${port} tls-psk=${keys}`);
  const activate = () => servers.serve('m', 'm', ['activate', 'm']);
  const [served, link] = [await activate(), await startSlowLink(port)];
  // The check that computes the checksums would otherwise run beside the first measurements.
  await run('check m');
  await run('backup create m backups');
  return {
    ...{ at, run, sizeMib, activate, served, link },
    qemu: await startQemu(at('q'), sizeMib * MIB),
    remote: `nbds://qemu@127.0.0.1:${link.port}/?tls-psk-file=${keys}`,
    open: (name: string) => NbdClient.connect({ path: at('m/run/m.bak') }, name),
  };
}

const change = (uri: string, mib: number) =>
  runFioFor(mib, uri, ['--rw=write', '--bs=1m', '--refill_buffers', `--randseed=${Date.now()}`]);

async function seconds(action: () => Promise<unknown>): Promise<number> {
  execFileSync('sync');
  const started = performance.now();
  await action();
  return (performance.now() - started) / 1000;
}

async function timeBackups({ qemu, run }, sync: string) {
  const theirs = await seconds(() => qemu.backUp(sync));
  qemu.removeCopy();
  const ours = await seconds(() => run('backup create m backups --keep 9'));
  await run('backup create m backups --keep 1');
  return [theirs, ours];
}

async function traffic({ link, run, remote }, flag: string): Promise<number> {
  link.bytes = 0;
  await run(`backup create ${remote} backups ${flag}`);
  return link.bytes / MIB;
}

/** In milliseconds. */
async function longestWrite(socket: string, action: () => Promise<unknown>): Promise<number> {
  const [client, block] = [await NbdClient.connect({ path: socket }, 'm'), Buffer.alloc(4096, 1)];
  await client.write(0, block);
  await client.flush();
  let [longest, isRunning] = [0, true];
  const ended = action().finally(() => {
    isRunning = false;
  });
  while (isRunning) {
    const started = performance.now();
    await client.write(0, block);
    longest = Math.max(longest, performance.now() - started);
  }
  client.close();
  return await ended.then(() => longest);
}

const MEASUREMENTS = {
  'an increment of 1 GiB, seconds: qemu ÷ mirrorctl': async (scene) => {
    for (const { uri } of [scene.qemu, scene.served]) await change(uri, INCREMENT_MIB);
    return await timeBackups(scene, 'incremental');
  },
  '1 % changed, then kill -9, seconds: full backup of qemu ÷ mirrorctl': async (scene) => {
    await change(scene.served.uri, Math.round(scene.sizeMib / 100));
    await stopServer(scene.served.server, 'SIGKILL');
    scene.served = await scene.activate();
    await scene.run('wait m --until in-sync');
    return await timeBackups(scene, 'full');
  },
  'MiB on the link ÷ MiB changed': async (scene) => {
    await change(scene.served.uri, 16);
    return [await traffic(scene, '--keep=9'), 16];
  },
  'MiB on the link ÷ MiB compared': async (scene) => [
    await traffic(scene, '--full'),
    scene.sizeMib,
  ],
  'restore and flush, seconds: qemu-img ÷ mirrorctl': async ({ at, run }) => {
    const { file } = JSON.parse((await run('backup list backups --json')).stdout).backups.at(-1);
    const theirs = await seconds(() =>
      execa('qemu-img', ['convert', '-t', 'writeback', file, at('new')]),
    );
    rmSync(at('new'));
    const ours = await seconds(() => run('backup restore backups new'));
    rmSync(at('new'));
    return [theirs, ours];
  },
  'longest write, ms: during a checkpoint ÷ during leg fail': async ({ served, open, run }) => {
    const ours = await longestWrite(served.socket, async () => (await open('live')).close());
    const other = await longestWrite(served.socket, () => run('leg fail m b'));
    await run('leg clear m b');
    await run('wait m --until in-sync');
    return [ours, other];
  },
  '4 KiB writes that each save a block, IOPS: mirrorctl ÷ qemu': async (scene) => {
    const { served, qemu, open, sizeMib } = scene;
    const rates = [];
    // A quarter of the blocks, so that nine of ten writes are the first to theirs.
    const write = async (uri) =>
      rates.push((await runFioFor(4 * sizeMib, uri, RANDOM_WRITES)).iops);
    execFileSync('sync');
    const view = await open('view');
    await write(served.uri);
    // It fails if the view has ended.
    await view.read(0, 512);
    view.close();
    execFileSync('sync');
    await qemu.backUp('none', () => write(qemu.uri));
    qemu.removeCopy();
    return rates;
  },
  '4 KiB writes, IOPS: in pass 1 over the link ÷ alone': async ({ at, served, run, remote }) => {
    const write = async () =>
      (await runFio(served.uri, [...RANDOM_WRITES, '--size=256m', '--ramp_time=1'], 2)).iops;
    const alone = await write();
    const job = run(`backup create ${remote} remote --yes`);
    await once(job.stderr, 'data');
    const beside = await write();
    job.kill('SIGKILL');
    await Promise.allSettled([job]);
    rmSync(at('remote'), { recursive: true });
    return [beside, alone];
  },
};
