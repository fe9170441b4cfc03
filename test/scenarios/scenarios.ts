/**
 * What users do with a mirror. Each scenario runs with each kind of log and leg, on an active and on
 * an inactive mirror (combinations.ts). `scene.do` also checks the dry run of each command, and
 * after each scenario the data is verified on the export and on the legs.
 */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { open } from 'node:fs/promises';
import path from 'node:path';
import { expect } from 'vitest';
import { NbdClient } from '../../src/nbd/client/nbd-client.ts';
import { noFuse } from '../end-to-end/support/no-fuse.ts';
import { missing } from '../io/scratch-devices.ts';
import type { Scene } from './scene.ts';
import { REGION, REGIONS } from './scene.ts';

export interface Scenario {
  /** If the scenario can meet a limit: the command and flags, as refusals.ts names them. */
  readonly name: string;
  /** The settings in which it means something, such as `remote legs, active`; default: all. */
  readonly only?: string;
  /** Why it cannot run on this machine. */
  readonly unless?: string | null;
  /** It uses other programs, or parts of Linux that the simulated machine lacks. */
  readonly needsRealSystem?: boolean;
  /** It begins by defining the mirror anew, so none has to be prepared for it. */
  readonly replacesMirror?: boolean;
  run(scene: Scene): Promise<void>;
}

const EPERM = /error 1$/;
const EIO = /error 5$/;

const scenario = (name: string, run: Scenario['run']): Scenario => ({ name, run });
const creation = (name: string, run: Scenario['run']): Scenario => ({
  name,
  run,
  replacesMirror: true,
});
/** `unless`: why it cannot run on this machine. */
const real = (one: Scenario, unless: string | null = null): Scenario => ({
  ...one,
  needsRealSystem: true,
  unless,
});
const only = (condition: string, scenarios: readonly Scenario[]): Scenario[] =>
  scenarios.map((one) => ({ ...one, only: condition }));

const USING = [
  scenario('write, zero and trim', async (scene) => {
    await scene.write();
    await scene.withClient(async (client) => {
      await client.zero(REGION - 512, 1024);
      await client.trim(3 * REGION, REGION);
    });
    scene.data.fill(0, REGION - 512, REGION + 512).fill(0, 3 * REGION, 4 * REGION);
  }),
  scenario('activate', async (scene) => {
    await scene.do('activate m --detach');
  }),
  scenario('deactivate', async (scene) => {
    await scene.do('deactivate m');
    expect((await scene.status()).active).toBe(false);
  }),
  scenario('set', async (scene) => {
    const policy = async () => (await scene.json('show m')).definition.holdOnFailure;
    const { settings } = await scene.json('set m hold-on-failure=on throttle=90%');
    expect([settings.filter(({ needsRestart }) => needsRestart), await policy()]).toEqual([
      [],
      true,
    ]);
    if (scene.is('active'))
      expect((await scene.status()).recovery.throttle).toEqual({ percent: 90 });
    await scene.do('set m --reset hold-on-failure=');
    expect(await policy()).toBe(false);
  }),
  ...['read-policy=round-robin', 'join=shared', 'keep-marked=1GiB', 'run=srv.mount'].map(
    (setting) => {
      const [key] = setting.split('=');
      return scenario(`set ${key}`, async (scene) => {
        await scene.do(`set m ${setting}`).finally(() => scene.mirror.do('set', 'm', `${key}=`));
      });
    },
  ),
  scenario('move', async (scene) => {
    expect((await scene.json(`move m ${scene.world.hostname}`)).moves).toBe(false);
  }),
  scenario('set name', async (scene) => {
    await scene.do('set m name=other');
    await scene.mirror.do('set', 'other', 'name=m');
  }),
  scenario('wait', async (scene) => {
    await scene.do('wait m --until in-sync --timeout 60');
  }),
  real(
    scenario('attach', async (scene) => {
      const { device } = await scene.json('attach m');
      const file = await open(device, 'r+');
      await file.write(scene.data.fill(7, 0, 512), 0, 512, 0);
      expect((await file.readFile()).equals(scene.data)).toBe(true);
      await file.close();
      await scene.do('detach m');
      expect((await scene.status()).active).toBe(scene.is('active'));
      expect(scene.world.fs.existsSync(device)).toBe(false);
    }),
    noFuse,
  ),
  real(
    scenario('attach --mkfs', async (scene) => {
      await scene.withClient((client) => client.zero(0, scene.data.length));
      scene.data.fill(0);
      const { device } = await scene.json('attach m --mkfs ext4');
      const file = await open(device, 'r');
      (await file.readFile()).copy(scene.data);
      await file.close();
      // The magic number of ext4.
      expect(scene.data.readUInt16LE(1080)).toBe(0xef53);
      await scene.do('detach m');
    }),
    noFuse ?? missing('mkfs.ext4'),
  ),
];

const FAILURES = [
  ...only('active', [
    scenario('the daemon is killed while a write has reached only one leg', async (scene) => {
      const primary = await scene.primary();
      await scene.deactivate();
      await scene.do(`activate m --detach --inject ${1 - primary}:zero:hang`);
      await scene.waitUntil('in-sync');
      await scene.write(5);
      const lost = scene.withClient((client) => client.zero(5 * REGION, 512)).catch(() => {});
      await scene.world.poll(() => scene.staleRegions(scene.legs[primary])).toEqual([5]);
      await scene.mirror.kill();
      await lost;
      const before = Buffer.from(scene.data);
      scene.data.fill(0, 5 * REGION, 5 * REGION + 512);
      expect(scene.staleRegions(scene.legs[1 - primary])).toEqual([5]);
      if (!scene.hasChecksums) return;
      // If a sweep has stored the sum of the earlier write, the leg without the zeroes wins.
      await scene.activate();
      await scene.waitUntil('in-sync');
      if (scene.staleRegions(scene.legs[primary]).length > 0) scene.data = before;
    }),
  ]),
  ...only('remote legs, active', [
    scenario('the server of a leg is killed, and returns', async (scene) => {
      const bringBack = await scene.lose(scene.legs[1]);
      await Promise.all([scene.write(), bringBack()]);
    }),
  ]),
  scenario('a leg is lost, and returns', async (scene) => {
    const lost = scene.legs[1 - (await scene.primary())];
    await scene.mirror.do('set', 'm', 'degraded=auto');
    await scene.deactivate();
    const bringBack = await scene.lose(lost);
    const refused = { answer: scene.is('local legs') ? 'LEG_NOT_FOUND' : 'LEG_UNREACHABLE' };
    await expect(scene.do('activate m --detach --degraded no')).rejects.toMatchObject(refused);
    await scene.do('activate m --detach');
    await scene.write(2);
    expect([(await scene.status()).health, scene.staleRegions(lost)]).toEqual(['degraded', [2]]);
    if (scene.is('inactive')) await scene.deactivate();
    await bringBack();
    // A remote leg returns by itself.
    if (scene.is('local legs, active')) await scene.do(`leg clear m ${lost}`);
  }),
  scenario('the primary is lost, and replaced', async (scene) => {
    const lost = scene.legs[await scene.primary()];
    await scene.mirror.do('set', 'm', 'degraded=auto');
    await scene.deactivate();
    const bringBack = await scene.lose(lost);
    // A core log does not record that the other leg is in sync.
    const source = scene.legs.find((leg) => leg !== lost);
    await scene.do(`activate m --detach ${scene.is('core log') ? `--source ${source} --yes` : ''}`);
    await scene.write();
    if (scene.is('inactive')) await scene.deactivate();
    await scene.do(`leg replace m ${lost} ${scene.spare} --yes`);
    await scene.verify();
    await bringBack();
  }),
];

const CHANGES = [
  scenario('leg fail', async (scene) => {
    const failed = scene.legs[await scene.primary()];
    await scene.do(`leg fail m ${failed}`);
    await scene.write(4);
    const { health, legs } = await scene.status();
    expect([health, legs.find((leg) => leg.path === failed)?.state]).toEqual(['degraded', 'out']);
    expect(scene.staleRegions(failed)).toEqual([4]);
    const { stdout } = await scene.do(`leg clear m ${failed}`);
    expect(stdout.includes('at the next activation')).toBe(scene.is('inactive'));
  }),
  scenario('leg add', async (scene) => {
    const added = scene.spare;
    await scene.do(`leg add m ${added} --yes`);
    await scene.whileActive(async () => {
      await scene.write();
      await scene.waitUntil('healthy');
    });
    expect(scene.staleRegions(added)).toEqual([]);
    await scene.do(`leg remove m ${scene.legs[0]}`);
    await scene.whileActive(async () => {
      await scene.waitUntil('healthy');
      await scene.write(6);
      expect(scene.staleRegions(scene.legs[0])).toEqual([6]);
      await scene.verify();
    });
  }),
  ...only('active', [
    scenario('leg add --spare', async (scene) => {
      const [added, lost] = [scene.spare, scene.legs[1 - (await scene.primary())]];
      await scene.do(`leg add m ${added} --spare --yes`);
      const spares = async () => (await scene.status()).spares;
      await scene.world.poll(spares).toMatchObject([{ path: added, state: 'ready' }]);
      await scene.mirror.do('set', 'm', 'degraded=auto');
      await scene.deactivate();
      const bringBack = await scene.lose(lost);
      await scene.mirror.do('set', 'm', 'spare-after=1s');
      await scene.activate();
      await scene.write();
      await scene.world.poll(spares).toEqual([]);
      await scene.verify();
      expect(scene.legs).toContain(added);
      await bringBack();
      await scene.mirror.do('set', 'm', 'spare-after=10m');
    }),
  ]),
  scenario('leg remove --yes', async (scene) => {
    const [removed, kept] = scene.legs;
    await scene.do(`leg remove m ${removed} --yes`);
    await scene.whileActive(async () => {
      await scene.write(3);
      await scene.waitUntil('healthy');
    });
    expect([scene.staleRegions(removed), scene.staleRegions(kept)]).toEqual([[3], []]);
    await scene.do(`leg add m ${removed} --yes`);
  }),
  scenario('leg replace', async (scene) => {
    const [kept, added] = [scene.legs[1], scene.spare];
    await scene.do(`leg replace m 0 ${added} --yes`);
    await scene.verify();
    expect(scene.legs.toSorted()).toEqual([kept, added].sort());
  }),
  scenario('all legs get other names', async (scene) => {
    const renamed = scene.legs.map((leg) => scene.rename(leg));
    await scene.do(`leg clear m ${renamed[1]}`);
    const { plan } = await scene.json(`leg replace m 0 ${renamed[0]}`);
    // With etcd, each change copies the regions that a daemon has marked.
    if (scene.is('etcd, active')) expect(plan.copyRegions).toBeLessThan(REGIONS / 2);
    else expect(plan.copyRegions).toBe(scene.is('core log, inactive') ? REGIONS : 0);
    await scene.verify();
    expect(scene.legs).toEqual(renamed);
  }),
  scenario('leg set --primary', async (scene) => {
    const other = 1 - (await scene.primary());
    await scene.do(`leg set m ${other} --primary`);
    await scene.verify();
    expect(await scene.primary()).toBe(other);
  }),
  scenario('leg set --prefer', async (scene) => {
    const other = 1 - (await scene.primary());
    await scene.do(`leg set m ${other} --prefer`);
    await scene.whileActive(async () => expect(await legsThatAreRead(scene)).toEqual([other]));
    expect((await scene.json(`leg set m ${other} --no-prefer`)).plan.readPolicy).toBe('queue');
  }),
  scenario('resize', async (scene) => {
    const sizeBytes = 1.5 * REGIONS * REGION;
    await scene.do(`resize m ${sizeBytes}`);
    const primary = scene.world.fs.readFileSync(scene.fileOf(scene.legs[await scene.primary()]));
    scene.data = Buffer.concat([scene.data, primary.subarray(scene.data.length, sizeBytes)]);
    await scene.write(REGIONS + 1);
  }),
  ...only('inactive', [
    scenario('resize max', async (scene) => {
      const room = Math.min(
        ...scene.legs.map((leg) => scene.world.fs.statSync(scene.fileOf(leg)).size),
      );
      const { plan } = await scene.json('resize m max');
      expect(plan.sizeBytes).toBe(room);
      // With a log in etcd, only a mirror that is in sync can shrink.
      if (scene.is('etcd')) {
        await scene.activate();
        await scene.waitUntil('in-sync');
        await scene.deactivate();
      }
      await scene.do(`resize m ${scene.data.length} --yes`);
    }),
  ]),
  scenario('resize --yes', async (scene) => {
    await scene.do(`resize m ${scene.data.length - REGION} --yes`);
    scene.data = scene.data.subarray(0, -REGION);
  }),
  scenario('resize --grow-legs', async (scene) => {
    const sizeBytes = 3 * REGIONS * REGION;
    await scene.do(`resize m ${sizeBytes} --grow-legs`);
    expect(scene.legs.map((leg) => scene.world.fs.statSync(scene.fileOf(leg)).size)).toEqual([
      sizeBytes,
      sizeBytes,
    ]);
    await scene.do(`resize m ${scene.data.length} --yes`);
  }),
  scenario('recovery pause', async (scene) => {
    const other = 1 - (await scene.primary());
    await scene.do('recovery pause m');
    await scene.do(`leg fail m ${other}`);
    await scene.write(8);
    await scene.do(`leg clear m ${other}`);
    await scene.world.poll(async () => (await scene.status()).activity).toBe('paused');
    expect(scene.staleRegions(scene.legs[other])).toEqual([8]);
    await scene.do('recovery resume m');
  }),
  scenario('recovery resume', async (scene) => {
    await scene.do('recovery resume m');
  }),
  scenario('recovery skip', async (scene) => {
    for (const line of ['recovery skip m', 'recovery skip m --from 1'])
      expect((await scene.do(line)).stdout).toContain('no unreadable bytes are known');
  }),
  scenario('recovery throttle', async (scene) => {
    await scene.do('recovery throttle m 20MiB/s');
    expect((await scene.status()).recovery.throttle).toEqual({ bytesPerSecond: 20 * 2 ** 20 });
    await scene.do('recovery throttle m');
  }),
];

const CHECKS = [
  scenario('check', async (scene) => {
    const { exitCode, stdout } = await scene.do('check m --restart --json --progress none');
    const tally = { compared: scene.data.length / REGION, different: 0 };
    expect([exitCode, JSON.parse(stdout)]).toMatchObject([0, { tally }]);
  }),
  scenario('check --regions', async (scene) => {
    expect((await scene.json('check m --regions 3-5')).tally.compared).toBe(3);
  }),
  scenario('check --list', async (scene) => {
    await scene.whileActive(() => scene.do('check m --regions 0'));
    expect(await scene.json('check m --list')).toMatchObject({ end: 1, differing: [] });
  }),
  scenario('check --list --regions', async (scene) => {
    await scene.whileActive(async () => {
      await scene.do('check m --regions 0');
      await scene.do('check m --list --regions 0');
    });
  }),
  scenario('check --list --repair', async (scene) => {
    await scene.do('check m --list --repair --from 0');
  }),
  scenario('check --repair', async (scene) => {
    const damaged = await scene.primary();
    const expectAfter = async (line: string, mismatches: number) => {
      const { exitCode, stdout, stderr } = await scene.do(line);
      const { mismatchedRegions } = await scene.status();
      const said = `${stdout}\n${stderr}\n${await scene.mirror.do('events', 'm')}`;
      expect(mismatchedRegions, said).toBe(mismatches);
      return exitCode;
    };
    if (scene.is('active')) {
      // It gives the servers their checksums.
      if (scene.is('etcd')) await scene.do('check m');
      scene.overwrite(scene.legs[damaged], 9 * REGION, randomBytes(512));
      const isHealed = scene.hasChecksums || scene.is('etcd');
      expect(await expectAfter('check m', isHealed ? 0 : 1)).toBe(1);
    }
    await expectAfter(`check m --repair --from ${1 - damaged} --yes`, 0);
  }),
  scenario('writes over a mismatch', async (scene) => {
    const offsets = [9 * REGION, 10 * REGION - 512];
    await scene.withClient(async (client) => {
      for (const offset of offsets) scene.overwrite(scene.legs[1], offset, randomBytes(512));
      expect((await scene.mirror.run('check', 'm', '--regions', '9')).exitCode).toBe(1);
      for (const offset of offsets)
        await client.write(offset, scene.data.subarray(offset, offset + 512));
    });
    if (scene.is('active')) await scene.waitUntil('healthy');
    expect(await scene.status()).toMatchObject({ mismatchedRegions: 0 });
  }),
  scenario('create --checksums', async (scene) => {
    const damagePrimary = async () =>
      scene.overwrite(scene.legs[await scene.primary()], 9 * REGION, randomBytes(512));
    await scene.create('--nosync --checksums');
    await scene.whileActive(async () => {
      await scene.do('check m');
      await damagePrimary();
      expect((await scene.do('check m')).stdout).toContain('and is repaired from');
      if (scene.is('inactive')) await damagePrimary();
    });
    if (scene.is('inactive')) {
      await scene.do('check m --repair --yes');
      expect(scene.legs.map((leg) => scene.staleRegions(leg))).toEqual([[], []]);
      expect((await scene.do('check m')).exitCode).toBe(0);
    }
    await scene.whileActive(() => scene.verify());
  }),
  scenario('set checksums', async (scene) => {
    await scene.do('set m checksums=on');
    await scene.write();
    expect((await scene.status()).checksums?.coveredBytes).toBeGreaterThan(0);
    // The check that computes the checksums would change the status during the next dry run.
    if (scene.is('active')) await scene.do('wait m --until idle');
    if (!scene.hasChecksums) await scene.do('set m checksums=');
  }),
  scenario('set backups', async (scene) => {
    await scene.do('set m backups=on');
    await scene.write();
    await scene.do('set m backups=');
  }),
  scenario('backup create', async (scene) => {
    await scene.do('set m backups=on');
    await backUpAndRestore(scene).finally(() => scene.mirror.do('set', 'm', 'backups='));
  }),
  ...only('active', [
    real(
      scenario('backup create --before --after', async (scene) => {
        const directory = scene.world.scratchDirectory();
        const told = path.join(scene.world.scratchDirectory(), 'told');
        const shell = ['--before', `echo before >${told}`, '--after', `echo after >>${told}`];
        await scene.do('set m backups=on');
        await scene.mirror.do('backup', 'create', 'm', directory, ...shell);
        expect(scene.world.fs.readFileSync(told, 'utf8')).toBe('before\nafter\n');
        await scene.do('set m backups=');
      }),
    ),
  ]),
  scenario('backup rollback', async (scene) => {
    const [directory, old] = [scene.world.scratchDirectory(), Buffer.from(scene.data)];
    await scene.do('set m backups=on');
    if (!scene.is('active')) await scene.mirror.activate();
    await scene.mirror.do('backup', 'create', 'm', directory);
    if (scene.is('active')) await scene.write();
    else await scene.mirror.do('deactivate', 'm');
    old.copy(scene.data);
    await scene.do(`backup rollback m ${directory} --at today --backup-first --partial --yes`);
    await scene.do('set m backups=');
  }),
  scenario('check --no-wait', async (scene) => {
    const state = async () => (await scene.status()).check?.state;
    await scene.do('check m --no-wait --throttle 1KiB/s');
    await scene.do('check m --pause');
    expect(await state()).toBe('paused');
    await scene.do('check m --resume --no-wait');
    expect(await state()).toBe('running');
    await scene.do('check m --stop');
    expect(await state()).toBe('stopped');
    await expect(scene.do('check m --stop')).rejects.toMatchObject({ answer: 'CHECK_UNKNOWN' });
  }),
  ...only(
    'inactive',
    ['--pause', '--resume', '--stop'].map((flag) =>
      scenario(`check ${flag}`, async (scene) => void (await scene.do(`check m ${flag}`))),
    ),
  ),
];

const OBSERVING = [
  scenario('status, list, show and scan', async (scene) => {
    const status = { name: 'm', active: scene.is('active'), sizeBytes: scene.data.length };
    expect((await scene.json('status m')).mirrors).toMatchObject([status]);
    expect((await scene.do('list')).stdout).toMatch(/^m /m);
    for (const command of ['status m', 'show m', `scan ${scene.legs[0]}`]) {
      expect((await scene.do(command)).stdout).toContain(path.basename(scene.legs[0]));
    }
  }),
  scenario('table', async (scene) => {
    expect((await scene.do('table m')).stdout).toContain(`0 ${scene.data.length / 512} mirror`);
  }),
  scenario('table --dmsetup', async (scene) => {
    const start = new RegExp(`^0 ${scene.data.length / 512} mirror `);
    expect((await scene.do('table m --dmsetup')).stdout).toMatch(start);
  }),
  scenario('regions', async (scene) => {
    expect((await scene.do('regions m')).stdout).toMatch(/\d/);
  }),
  scenario('why', async (scene) => {
    expect((await scene.do('why m 3')).stdout).toContain('region 3');
  }),
  scenario('report', async (scene) => {
    const { subject, source } = await scene.json('report m');
    expect([subject, source]).toEqual(['m', 'mirror']);
  }),
  scenario('events', async (scene) => {
    expect((await scene.do('events m')).stdout).toContain('activated');
  }),
  real(
    scenario('events --test', async (scene) => {
      await scene.do(['set', 'm', 'on.health-changed=echo "$MIRRORCTL_REASON"']);
      const { hooks } = await scene.json('events m --test');
      expect(hooks).toMatchObject([{ failure: null, output: 'test\n' }]);
      await scene.do('set m on.health-changed=');
    }),
  ),
  scenario('acknowledge', async (scene) => {
    await scene.do('acknowledge m');
    expect((await scene.status()).incidents).toEqual([]);
  }),
  scenario('acknowledge --unverified', async (scene) => {
    await scene.do('acknowledge m --unverified');
    expect((await scene.status()).unverifiedRanges).toEqual([]);
  }),
  scenario('status --alert', async (scene) => {
    expect((await scene.json('status --alert --expect m')).alerts).toEqual([]);
  }),
];

const LOG_COMMANDS = [
  scenario('log dump', async (scene) => {
    expect((await scene.json('log dump m')).regionCount).toBe(scene.data.length / REGION);
  }),
  scenario('log dump --live', async (scene) => {
    expect((await scene.json('log dump --live m')).regionCount).toBe(scene.data.length / REGION);
  }),
  scenario('log explain', async (scene) => {
    expect((await scene.do('log explain m')).stdout).toContain('magic');
  }),
  scenario('log history', async (scene) => {
    expect((await scene.json('log history m')).records).not.toEqual([]);
  }),
  scenario('log diff', async (scene) => {
    expect((await scene.do('log diff m --at 1 1')).exitCode).toBe(0);
  }),
  scenario('log verify', async (scene) => {
    expect((await scene.do('log verify m')).exitCode).toBe(0);
  }),
  scenario('log verify --legs', async (scene) => {
    expect((await scene.json('log verify m --legs')).level).toBe('legs');
  }),
  scenario('log edit', async (scene) => {
    // An edit that changes nothing is not refused, and the last scenario may have left these regions marked.
    if (scene.is('active')) await scene.deactivate().then(() => scene.activate());
    await scene.do('log edit m --set-dirty 2,5 --yes');
    expect((await scene.do('activate m --detach')).stderr).toContain(' 2 of ');
  }),
  scenario('log repair', async (scene) => {
    await scene.do('log repair m --init-log --yes');
    expect((await scene.json('log dump m')).cleanRegions).toBe(0);
  }),
  scenario('log reattach', async (scene) => {
    await scene.do('log reattach m');
    expect((await scene.status()).log.state).toBe('alive');
  }),
  ...only('disk log', [
    scenario('log restore', async (scene) => {
      const dump = path.join(scene.mirror.directory, 'dump.json');
      scene.world.fs.copyFileSync(
        scene.mirror.logFile,
        path.join(scene.mirror.directory, 'copy.log'),
      );
      await scene.do(`log edit copy.log --set-dirty 0-${scene.data.length / REGION - 1} --yes`);
      scene.world.fs.writeFileSync(dump, (await scene.do('log dump copy.log --json')).stdout);
      await scene.do(`log restore ${dump} ${scene.mirror.logFile} --yes`);
      expect((await scene.json('log dump m')).cleanRegions).toBe(0);
    }),
  ]),
  ...only('disk log, inactive', [
    scenario('log rebuild', async (scene) => {
      const geometry = `--size ${scene.data.length} --region-size ${REGION}`;
      const legs = scene.legs.join(' ');
      await scene.do(`log rebuild new.log ${legs} ${geometry} --mark equal-clean`);
      expect((await scene.json('log dump new.log')).dirtyRegions).toBe(0);
    }),
  ]),
];

const ACTIVATING = only('inactive', [
  real(
    scenario('activate --listen --io --io-timeout --on', async (scene) => {
      const [socket, mark] = ['own.sock', 'run/mark'].map(
        (name) => `${scene.mirror.stateDir}/${name}`,
      );
      const flags = `--listen unix:${socket} --io fs --io-timeout 50 --detach`.split(' ');
      await scene.do(['activate', 'm', ...flags, '--on', `activated=touch ${mark}`]);
      (await NbdClient.connect({ path: socket }, 'm')).close();
      expect((await scene.status()).io.backend).toBe('fs');
      await scene.world.poll(() => scene.world.fs.existsSync(mark)).toBe(true);
      await scene.deactivate();
    }),
  ),
  scenario('activate with flags for settings', async (scene) => {
    const access = `--socket-group ${scene.world.gid} --socket-mode 0600`;
    const off = '--no-direct --no-compare --no-plain --join exclusive';
    await scene.do(`activate m --detach --throttle 90% ${access} ${off}`);
    expect((await scene.status()).recovery.throttle).toEqual({ percent: 90 });
  }),
  real(
    scenario('activate --tls-psk', async (scene) => {
      const keys = path.join(scene.mirror.directory, 'keys.psk');
      scene.world.fs.writeFileSync(keys, `user:${randomBytes(32).toString('hex')}\n`, {
        mode: 0o600,
      });
      await scene.do(`activate m --detach --tls-psk ${keys}`);
    }),
  ),
  scenario('activate --read-only', async (scene) => {
    await scene.do('activate m --detach --read-only');
    await expect(scene.write()).rejects.toThrow(EPERM);
    await scene.deactivate();
  }),
  scenario('activate --source', async (scene) => {
    const other = 1 - (await scene.primary());
    await scene.do(`activate m --detach --source ${other} --yes`);
    expect(await scene.primary()).toBe(other);
  }),
  scenario('activate --init-log', async (scene) => {
    expect((await scene.do('activate m --detach --init-log')).stderr).toMatch(
      / (\d+) of \1 regions/,
    );
  }),
  scenario('activate --accept-log', async (scene) => {
    // As the kernel would write them.
    if (!scene.is('etcd')) for (const leg of scene.legs) scene.overwrite(leg, 0, scene.data);
    await scene.do('activate m --detach --accept-log');
  }),
  scenario('activate --degraded yes', async (scene) => {
    await scene.do('activate m --detach --degraded yes');
  }),
  real(
    scenario('activate --direct', async (scene) => {
      await scene.do('activate m --detach --direct');
      expect((await scene.status()).io.backendReason).toContain('bypassing the page cache');
    }),
  ),
  scenario('activate --compare', async (scene) => {
    const primary = await scene.primary();
    const writtenAt = () => scene.world.fs.statSync(scene.fileOf(scene.legs[1 - primary])).mtimeMs;
    const before = writtenAt();
    const all = scene.is('disk log') ? '--init-log' : '';
    await scene.do(`activate m --detach --compare ${all}`);
    await scene.waitUntil('in-sync');
    expect(writtenAt()).toBe(before);
  }),
  scenario('activate --inject', async (scene) => {
    const failing = 1 - (await scene.primary());
    await scene.do(`activate m --detach --inject ${failing}:write:eio`);
    await scene.write(7);
    expect(scene.staleRegions(scene.legs[failing])).toEqual([7]);
    await scene.deactivate();
  }),
  scenario('activate --inject log', async (scene) => {
    await scene.do('activate m --detach --inject log:write:delay=1');
  }),
  scenario('activate --lease', async (scene) => {
    await scene.do('activate m --detach --lease 9');
  }),
  ...['--standby', '--take-over', '--shared'].map((flag) =>
    scenario(`activate ${flag}`, async (scene) => {
      await scene.do(`activate m --detach ${flag}`);
      expect((await scene.status()).nodes).toMatchObject([{ local: true, alive: true }]);
    }),
  ),
]);

const DEFINING = [
  ...only('inactive', [
    creation('create', async (scene) => {
      await scene.remove();
      scene.overwrite(scene.legs[1], 0, randomBytes(scene.data.length));
      await scene.create('');
    }),
    creation('create --source --sync', async (scene) => {
      await scene.remove();
      scene.overwrite(scene.legs[0], 0, randomBytes(scene.data.length));
      await scene.create('--source 1 --sync');
    }),
    real(
      creation('create --from-image', async (scene) => {
        await scene.remove();
        const image = path.join(scene.mirror.directory, 'image');
        scene.world.fs.writeFileSync(`${image}.raw`, scene.data);
        execFileSync('qemu-img', ['convert', '-O', 'qcow2', `${image}.raw`, image]);
        for (const leg of scene.is('local legs') ? scene.legs : [])
          scene.overwrite(leg, 0, randomBytes(scene.data.length));
        await scene.create(`--from-image ${image}`);
      }),
      missing('qemu-img'),
    ),
    creation('create with one leg', async (scene) => {
      scene.needDaemonProcess();
      const [first, second] = scene.legs;
      scene.legs = [first];
      expect((await scene.create('')).stdout).toContain('nothing to copy');
      await scene.do('activate m --detach');
      await scene.write();
      await scene.mirror.kill();
      await scene.mirror.do(
        'activate',
        'm',
        '--detach',
        ...(scene.is('etcd') ? ['--take-over'] : []),
      );
      await scene.waitUntil('healthy');
      await scene.do(`leg add m ${second} --yes`);
    }),
    creation('create --nosync', async (scene) => {
      await scene.create('--nosync');
      expect((await scene.do('activate m --detach')).stderr).toContain('nothing to copy');
    }),
    creation('create --read-only', async (scene) => {
      await scene.create('--nosync --read-only');
      await scene.activate();
      await expect(scene.write()).rejects.toThrow(EPERM);
      await scene.deactivate();
      await scene.do('activate m --detach --read-write');
      await scene.deactivate();
    }),
    creation('create --read-policy', async (scene) => {
      await scene.create('--nosync --read-policy round-robin');
      await scene.activate();
      expect(await legsThatAreRead(scene)).toEqual([0, 1]);
    }),
    creation('create --sector-size', async (scene) => {
      await scene.create('--nosync --sector-size 4096');
      const { definition } = JSON.parse(await scene.mirror.do('show', 'm', '--json'));
      expect(definition.sectorBytes).toBe(4096);
    }),
    creation('create --no-handle-errors', async (scene) => {
      await scene.create('--nosync --no-handle-errors');
      await scene.do('activate m --detach --inject 0:write:eio@0+512x1');
      await expect(scene.write(0)).rejects.toThrow(EIO);
      expect(await scene.primary()).toBe(0);
      await scene.write(0);
      await scene.deactivate();
    }),
    creation('create --hold-on-failure', async (scene) => {
      await scene.create('--nosync --hold-on-failure');
      await scene.do('activate m --detach --inject 1:write:eio');
      const written = scene.write();
      const attention = async () => (await scene.status()).attention.status;
      await scene.world.poll(attention).toContain('blocked');
      await scene.mirror.do('leg', 'fail', 'm', '1');
      await written;
      await scene.deactivate();
      await scene.do('leg clear m 1');
    }),
    ...['--keep-log', '--on-log-failure readonly'].map((flags) =>
      creation(`create ${flags.split(' ')[0]}`, async (scene) => {
        scene.needDaemonProcess();
        await scene.create(`--nosync ${flags}`);
        await scene.verify();
        await scene.deactivate();
        await scene.do('activate m --detach --inject log:write:delay=0x2 --inject log:write:eio');
        await expect(scene.write()).rejects.toThrow(EIO);
        await scene.mirror.kill();
      }),
    ),
    creation('create --init-log', async (scene) => {
      await scene.remove();
      scene.world.fs.writeFileSync(scene.mirror.logFile, randomBytes(4096));
      await scene
        .create('--init-log')
        .finally(() => scene.is('disk log') || scene.world.fs.rmSync(scene.mirror.logFile));
    }),
    scenario('create --accept-log', async (scene) => {
      if (scene.is('disk log')) {
        await scene.verify();
        await scene.deactivate();
        await scene.do('remove m --keep-log');
        scene.data = scene.data.subarray(0, -REGION);
      }
      expect((await scene.create('--accept-log')).stdout).toContain('nothing to copy');
    }),
    scenario('remove --delete-saved', async (scene) => {
      const file = `${scene.mirror.stateDir}/saved/m-20270105T031402.118Z.tar`;
      scene.world.fs.mkdirSync(`${scene.mirror.stateDir}/saved`, { recursive: true });
      scene.world.fs.writeFileSync(file, 'user data');
      await scene.do('remove m --delete-saved --yes');
      expect(scene.world.fs.existsSync(file)).toBe(false);
    }),
    scenario('remove --keep-log', async (scene) => {
      await scene.do('remove m --keep-log --yes');
      if (scene.is('etcd')) await scene.do(`import m ${scene.world.etcdUri}`);
      else expect(scene.world.fs.existsSync(scene.mirror.logFile)).toBe(true);
    }),
  ]),
  ...only('disk log or core log, inactive', [
    scenario('create --from-table', async (scene) => {
      const table = (await scene.do('table m')).stdout.replace(/^m: /, '');
      await scene.do(`remove m --yes ${scene.is('disk log') ? '--keep-log' : ''}`);
      await scene.do(['create', 'm', '--from-table', table, '--yes']);
    }),
  ]),
  ...only('inactive', [
    scenario('import', async (scene) => {
      await scene.verify();
      await scene.deactivate();
      scene.world.fs.rmSync(scene.mirror.stateDir, { recursive: true });
      const legs = `${scene.legs.join(' ')} --${scene.hasChecksums ? '' : 'no-'}checksums`;
      await scene.do(`import m ${scene.is('etcd') ? scene.world.etcdUri : legs}`);
    }),
  ]),
  ...only(
    'etcd, inactive',
    ['--lvm', '--lv home', '--read-write'].map((flags) =>
      scenario(`import ${flags.split(' ')[0]}`, async (scene) => {
        await scene.do('remove m --keep-log');
        await scene.do(`import m ${scene.world.etcdUri} ${flags}`);
      }),
    ),
  ),
  ...only('etcd', [
    scenario('convert', async (scene) => {
      const primary = await scene.primary();
      const stopped = scene.is('active') ? [] : scene.legs;
      const restarts = await Promise.all(stopped.map((leg) => scene.lose(leg)));
      await scene.do([
        'convert',
        'm',
        ...scene.legs.map((leg) => scene.fileOf(leg)),
        '--log',
        'disk',
        '--yes',
      ]);
      expect(scene.world.fs.existsSync(scene.mirror.logFile)).toBe(true);
      await Promise.all(restarts.map((restart) => restart()));
      await scene.do(['convert', 'm', ...scene.legs, '--log', scene.world.etcdUri]);
      const { inSyncRegions, regionCount } = await scene.status();
      expect([await scene.primary(), inSyncRegions]).toEqual([primary, regionCount]);
    }),
  ]),
  ...only('disk log or core log, inactive', [
    scenario('convert --log other.log', async (scene) => {
      await scene.do('convert m --log other.log');
    }),
  ]),
  scenario('remove', async (scene) => {
    await scene.do('remove m --yes');
    expect((await scene.json('list')).mirrors).toEqual([]);
    expect(scene.world.fs.existsSync(scene.mirror.logFile)).toBe(false);
  }),
];

export const SCENARIOS: readonly Scenario[] = [
  ...USING,
  ...OBSERVING,
  ...LOG_COMMANDS,
  ...FAILURES,
  ...CHANGES,
  ...CHECKS,
  ...ACTIVATING,
  ...DEFINING,
];

/** Gives each leg other data behind the mirror's back, and looks whose data clients get. */
async function legsThatAreRead(scene: Scene): Promise<number[]> {
  await scene.waitUntil('in-sync');
  if (scene.hasChecksums) return await legsThatAreHealed(scene);
  for (const [index, leg] of scene.legs.entries()) scene.overwrite(leg, 0, Buffer.of(index));
  const read = new Set<number>();
  await scene.withClient(async (client) => {
    for (let count = 0; count < 8; count += 1) read.add((await client.read(0, 512))[0]);
  });
  await scene.write(0);
  return [...read].sort();
}

/** Damages another block on each leg, and looks on which legs the reads of a client find that. */
async function legsThatAreHealed(scene: Scene): Promise<number[]> {
  const errors = async () => (await scene.status()).legs.map((leg) => leg.checksumErrors);
  const before = await errors();
  for (const [region, leg] of scene.legs.entries()) {
    await scene.write(region);
    const offset = region * REGION;
    scene.overwrite(leg, offset, randomBytes(512));
    await scene.withClient(async (client) => {
      for (let count = 0; count < 8; count += 1) {
        const read = Buffer.from(await client.read(offset, 512));
        expect(read).toEqual(scene.data.subarray(offset, offset + 512));
      }
    });
    // It waits for the healing.
    await scene.write(region);
  }
  return (await errors()).flatMap((count, leg) => (count === before[leg] ? [] : [leg]));
}

async function backUpAndRestore(scene: Scene): Promise<void> {
  const [directory, image] = [
    scene.world.scratchDirectory(),
    path.join(scene.world.scratchDirectory(), 'image'),
  ];
  await scene.do(`backup create m ${directory} --full --throttle 1G`);
  await scene.write(0);
  const { backup, readBytes } = await scene.json(`backup create m ${directory} --keep 1`);
  // Backups copy pieces of this size.
  expect(readBytes).toBe(64 * 1024);
  expect((await scene.json(`backup prune ${directory} --keep 1`)).backups).toBe(1);
  expect((await scene.json(`backup list ${directory} --within 1h`)).late).toBe(false);
  expect((await scene.do(`backup verify ${directory}`)).exitCode).toBe(0);
  await scene.do(`backup restore ${directory} ${image} --at ${backup} --partial`);
  expect(scene.world.fs.readFileSync(image).equals(scene.data)).toBe(true);
}
