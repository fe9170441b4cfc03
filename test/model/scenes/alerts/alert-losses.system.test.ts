/** Loses a leg in each way of docs/promises.md, with each kind of log, and counts the alerts. */
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { Inbox } from '../support/hooks.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, ETCD, fs, KIB, poll, scratchDirectory } from '../support/stage.ts';

interface Scene {
  readonly mirror: ModelMirror;
  /** Of the leg that is lost. */
  readonly file: string;
  readonly server: ModelLeg;
}

interface Way {
  readonly name: string;
  /** Default 1; leg 0 is the primary. */
  readonly leg?: 0;
  readonly needs?: 'server' | 'file';
  /** It happens while the mirror is inactive. */
  readonly isAtStart?: true;
  readonly flags?: readonly string[];
  lose(scene: Scene): unknown;
  /** Absent: the leg recovers by itself. */
  restore?(scene: Scene): unknown;
}

const SIZE = 64 * KIB;
const BLOCK = Buffer.alloc(4096, 1);

async function use({ mirror }: Scene): Promise<void> {
  const client = await mirror.connect();
  await client.read(0, BLOCK.length);
  await client.write(0, BLOCK);
  await client.flush();
  client.close();
}

const clear = (leg: number) => (scene: Scene) =>
  scene.mirror.do('leg', 'clear', 'm', `${leg}`, '--yes');
const inject = (fault: string): string[] => ['--inject', fault];
const moveAway = ({ file }: Scene): void => fs.renameSync(file, `${file}.away`);
const moveBack = ({ file }: Scene): void => fs.renameSync(`${file}.away`, file);
const then =
  (...steps: ((scene: Scene) => unknown)[]) =>
  async (scene: Scene): Promise<void> => {
    for (const step of steps) await step(scene);
  };
const empty = ({ file }: Scene): string => makeFile(file, SIZE, 'zero');
const remove = ({ file }: Scene): void => fs.rmSync(file);
const kill = ({ server }: Scene): Promise<void> => server.kill();
const start = ({ server }: Scene): Promise<unknown> => server.start();

const WAYS: readonly Way[] = [
  { name: 'a write fails', flags: inject('1:write:eio@0+4kx1'), lose: use, restore: clear(1) },
  { name: 'it is full', flags: inject('1:write:enospc@0+4kx2'), lose: use, restore: clear(1) },
  {
    name: 'the primary fails',
    leg: 0,
    flags: inject('0:write:eio@0+4kx1'),
    lose: use,
    restore: clear(0),
  },
  {
    name: 'a read fails',
    leg: 0,
    flags: inject('0:read:eio@0+4kx1'),
    lose: use,
    restore: clear(0),
  },
  { name: 'a flush fails', flags: inject('1:flush:eiox1'), lose: use, restore: clear(1) },
  {
    name: 'it makes no progress',
    flags: [...inject('1:write:delay=4000@0+4kx1'), '--io-timeout', '2'],
    lose: use,
  },
  {
    name: 'it is truncated',
    needs: 'file',
    lose: then(({ file }) => fs.truncateSync(file, 0), use),
    restore: ({ file }) => fs.truncateSync(file, SIZE),
  },
  {
    name: 'it is taken offline',
    lose: ({ mirror }) => mirror.do('leg', 'fail', 'm', '1'),
    restore: clear(1),
  },
  { name: 'it is renamed', lose: moveAway, restore: moveBack },
  { name: 'it is deleted', needs: 'file', lose: remove, restore: then(empty, clear(1)) },
  {
    name: 'it is replaced by a copy',
    needs: 'file',
    lose: then(moveAway, ({ file }) => fs.copyFileSync(`${file}.away`, file)),
    restore: clear(1),
  },
  {
    name: 'it is missing at the start',
    needs: 'file',
    isAtStart: true,
    lose: moveAway,
    restore: then(moveBack, clear(1)),
  },
  {
    name: 'the source is missing at the start',
    needs: 'file',
    leg: 0,
    isAtStart: true,
    flags: ['--degraded', 'yes'],
    lose: moveAway,
    restore: then(moveBack, clear(0)),
  },
  {
    name: 'it is too small at the start',
    needs: 'file',
    isAtStart: true,
    lose: ({ file }) => fs.truncateSync(file, 0),
    restore: then(empty, clear(1)),
  },
  {
    name: 'it is truncated on its server',
    needs: 'server',
    lose: ({ file }) => fs.truncateSync(file, 0),
    restore: ({ mirror }) => mirror.do('leg', 'remove', 'm', '1', '--yes'),
  },
  { name: 'its server dies', needs: 'server', lose: then(kill, use), restore: start },
  {
    name: 'the server of the primary dies',
    needs: 'server',
    leg: 0,
    lose: then(kill, use),
    restore: start,
  },
  {
    name: 'its server is dead at the start',
    needs: 'server',
    isAtStart: true,
    flags: ['--degraded', 'auto'],
    lose: kill,
    restore: start,
  },
  {
    name: 'its network is interrupted',
    needs: 'server',
    lose: ({ server }) => server.signal('SIGSTOP'),
    restore: ({ server }) => server.signal('SIGCONT'),
  },
];

/** All legs of a mirror in etcd have a server. */
function appliesTo(log: string, { needs = 'server' }: Way): boolean {
  return log !== 'etcd' || needs === 'server';
}

async function create(log: string, way: Way): Promise<Scene> {
  const directory = scratchDirectory();
  const files = ['a', 'b'].map((name) => makeFile(path.join(directory, name), SIZE, 'zero'));
  const inEtcd = log === 'etcd' ? ['--log', ETCD] : [];
  const servers = files.map((file) => new ModelLeg(file, inEtcd));
  const isRemote = log === 'etcd' || way.needs === 'server';
  const leg = way.leg ?? 1;
  if (isRemote) await Promise.all(servers.map((server) => server.start()));
  const mirror = new ModelMirror(directory, isRemote ? servers.map(({ uri }) => uri) : files);
  const flags = [...inEtcd, ...(log === 'core' ? ['--log', 'core'] : []), '--nosync', '--yes'];
  // The check that computes the first checksums would meet the faults that are meant for a client.
  const settings = ['--read-policy', 'primary', '--no-checksums'];
  await mirror.do('create', 'm', ...mirror.legs, ...settings, ...flags);
  return { mirror, file: files[leg] as string, server: servers[leg] as ModelLeg };
}

beforeEach(bootNewMachine);

describe.each(['disk', 'core', 'etcd'])(
  'with the log %s, one alert for the loss of a leg and one for its return',
  (log) => {
    for (const way of WAYS.filter((one) => appliesTo(log, one))) {
      test(way.name, async () => {
        const scene = await create(log, way);
        const { mirror } = scene;
        const inbox = await Inbox.of(mirror);
        if (way.isAtStart) {
          await mirror.activate();
          await mirror.do('deactivate', 'm');
          await way.lose(scene);
        }
        await mirror.activate(...(way.flags ?? []));
        if (!way.isAtStart) await way.lose(scene);
        expect(await inbox.until(1)).toContain(mirror.legs[way.leg ?? 1]);
        await way.restore?.(scene);
        await poll(() => inbox.healths.at(-1)).toBe('ok');
        await mirror.do('deactivate', 'm', '--yes');
        expect(inbox.healths, inbox.lines.join('\n')).toEqual([
          expect.stringMatching(/degraded|failed/),
          'ok',
        ]);
      });
    }
  },
);

test('a machine that takes over knows the last check, and each of the two alerts once', async () => {
  const { mirror: first } = await create('etcd', WAYS[0] as Way);
  const second = new ModelMirror(scratchDirectory(), []);
  await second.do('import', 'm', ETCD);
  const [here, there] = [await Inbox.of(first), await Inbox.of(second)];
  await first.activate();
  await first.do('set', 'm', 'check-every=1s');
  const lastCheck = async (mirror: ModelMirror) =>
    (await mirror.status()).checkSchedule?.lastCompleteAt;
  await poll(() => lastCheck(first)).not.toBeNull();
  await first.do('set', 'm', 'check-every=off');
  await first.do('wait', 'm', '--until', 'idle');
  const checkedMs = Date.parse((await lastCheck(first)) ?? '');
  await second.activate('--take-over');
  expect(await here.until(1)).toMatch(/^failed .*was cut off from m: taken over/);
  await poll(() => lastCheck(second)).not.toBeNull();
  expect(Date.parse((await lastCheck(second)) ?? '')).toBeGreaterThanOrEqual(checkedMs);
  await poll(async () => (await first.status()).pid).toBeNull();
  await first.do('status', '--alert');
  expect(await there.until(1)).toContain('taken over from');
  expect([here.healths, there.healths]).toEqual([['failed'], ['ok']]);
});
