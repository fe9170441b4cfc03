/**
 * The order of the packaged units, as the real systemd computes it from an fstab. Nothing is started;
 * systemd stops units in the reverse order. packaging/test-deb boots them.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { expect } from 'vitest';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';

const PACKAGING = path.resolve(import.meta.dirname, '../../../packaging');
const FSTAB_GENERATOR = '/lib/systemd/system-generators/systemd-fstab-generator';
const withSystemd = testUnless(missing('systemd-analyze'));

function write(file: string, text: string): void {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text);
}

/** Returns the directories of units, in the order of their priority, and the environment. */
function install(fstab: string, mirrors: Record<string, string[]>, units: Record<string, string>) {
  const root = scratchDirectory();
  const [own, generated, packaged] = [`${root}/own`, `${root}/generated`, `${root}/packaged`];
  const read = (name: string) => fs.readFileSync(path.join(PACKAGING, name), 'utf8');
  write(`${root}/fstab`, fstab);
  for (const [name, paths] of Object.entries(mirrors)) {
    const legs = paths.map((leg) => ({ path: leg, offsetBytes: 0 }));
    write(`${root}/state/${name}.json`, JSON.stringify({ name, legs }, null, 2));
  }
  for (const [name, text] of Object.entries(units)) write(`${own}/${name}`, text);
  for (const name of ['mirrorctl@.service', 'systemd/mirrorctl-disks@.service']) {
    write(`${packaged}/${path.basename(name)}`, read(name).replaceAll(/\/usr\/\S+/g, '/bin/true'));
  }
  write(`${packaged}/mirrorctl@.service.d/remote-fs.conf`, read('systemd/remote-fs.conf'));
  const services = Object.keys(mirrors).map((name) => `mirrorctl@${name}.service`);
  write(`${own}/all.target`, `[Unit]\nWants=remote-fs.target ${services.join(' ')}\n`);
  fs.mkdirSync(generated);
  const env = { ...process.env, SYSTEMD_FSTAB: `${root}/fstab`, SYSTEMD_PROC_CMDLINE: '' };
  execFileSync(FSTAB_GENERATOR, [generated, generated, generated], { env });
  const generator = read('systemd/mirrorctl-generator')
    .replace('=/etc/systemd/system', `=${own}`)
    .replace('=/var/lib/mirrorctl', `=${root}/state`);
  execFileSync('bash', ['-c', generator, 'generator', generated], { env });
  return { ...env, SYSTEMD_UNIT_PATH: `${own}:${generated}:${packaged}:` };
}

/** Expects no cycle. The result tells whether the units start in the given order. */
function boot(fstab: string, mirrors: Record<string, string[]>, units = {}, shown: string[] = []) {
  const env = { ...install(fstab, mirrors, units), SYSTEMD_LOG_LEVEL: 'debug' };
  const services = Object.keys(mirrors).map((name) => `mirrorctl@${name}.service`);
  const words = ['verify', '--man=no', 'all.target', 'remote-fs-pre.target', ...services, ...shown];
  const { stdout, stderr } = spawnSync('systemd-analyze', words, { env, encoding: 'utf8' });
  expect(stderr.match(/.*ordering cycle.*/g)).toBeNull();
  const later = new Map<string, string[]>();
  let unit = '';
  for (const [, key, name = ''] of stdout.matchAll(
    /^\s*(-> Unit|After:|Before:) (\S+?):?(?: |$)/gm,
  )) {
    if (key === '-> Unit') unit = name;
    const [first, second] = key === 'After:' ? [name, unit] : [unit, name];
    if (first !== second) later.set(first, [...(later.get(first) ?? []), second]);
  }
  const precedes = (first: string, second: string): boolean => {
    const reached = new Set(later.get(first));
    for (const one of reached) for (const next of later.get(one) ?? []) reached.add(next);
    return reached.has(second);
  };
  return (...order: string[]): boolean =>
    order.slice(1).every((one, index) => precedes(order[index] as string, one));
}

const M0 = 'mirrorctl@m0.service';
const SRV = '/dev/mirrorctl/m0 /srv ext4 _netdev 0 0\n';
const NFS = '127.0.0.1:/legs /nfs nfs defaults 0 0\n';

withSystemd('a mirror starts after network, disks and file systems, and before _netdev', () => {
  const fstab = `${SRV}UUID=1 /opt ext4 _netdev 0 0\n/dev/sdc /legs ext4 nofail 0 0\n`;
  const isOrder = boot(fstab, { m0: ['/dev/sdb', '/legs/b'] });
  expect(isOrder('network-online.target', M0, 'remote-fs-pre.target', 'opt.mount')).toBe(true);
  expect(isOrder('legs.mount', M0, 'srv.mount')).toBe(true);
  expect(isOrder('mirrorctl-disks@m0.service', M0)).toBe(true);
});

withSystemd('a mirror starts before a mount with nofail, also if its name has a dash', () => {
  const fstab = '/dev/mirrorctl/m0 /srv ext4 nofail 0 0\n/dev/mirrorctl/m-1 /opt ext4 nofail 0 0\n';
  const isOrder = boot(fstab, { m0: ['/dev/sdb'], 'm-1': ['/dev/sdc'] }, {}, [
    'srv.mount',
    'opt.mount',
  ]);
  expect([isOrder(M0, 'srv.mount'), isOrder('mirrorctl@m-1.service', 'opt.mount')]).toEqual([
    true,
    true,
  ]);
});

withSystemd('a mirror starts between the NFS mount of a leg and its own mounts', () => {
  const fstab = [
    '127.0.0.1:/legs /my\\040nfs nfs defaults 0 0',
    '/dev/mirrorctl/m-0 /srv ext4 _netdev 0 0',
    'UUID=1 /opt ext4 _netdev 0 0',
  ].join('\n');
  const isOrder = boot(fstab, { 'm-0': ['/dev/sdb', '/my nfs/b'], other: ['/dev/sdc'] });
  for (const mount of ['srv.mount', 'opt.mount']) {
    expect(isOrder('my\\x20nfs.mount', 'mirrorctl@m-0.service', mount)).toBe(true);
  }
});

withSystemd('mirrors on iSCSI file systems, bind mounts and each other form no cycle', () => {
  const fstab = [
    'UUID=1 /a ext4 _netdev 0 0',
    'UUID=2 /b ext4 _netdev 0 0',
    '/b/legs /bound none bind,_netdev 0 0',
    '/dev/mirrorctl/m1 /opt ext4 _netdev 0 0',
    SRV,
  ].join('\n');
  const mirrors = {
    m0: ['/a/x'],
    m1: ['/bound/x', '/srv/x'],
    m2: ['/dev/mirrorctl/m3'],
    m3: ['/a/y'],
  };
  const isOrder = boot(fstab, mirrors);
  expect(isOrder('a.mount', M0, 'srv.mount', 'mirrorctl@m1.service', 'opt.mount')).toBe(true);
  expect(isOrder('b.mount', 'mirrorctl@m1.service')).toBe(true);
  expect(isOrder('mirrorctl@m3.service', 'mirrorctl@m2.service')).toBe(true);
});

for (const [from, fstab, units] of [
  ['fstab', NFS, {}],
  ['a unit', '', { 'nfs.mount': '[Mount]\nWhat=127.0.0.1:/legs\nWhere=/nfs\nType=nfs\n' }],
] as const) {
  withSystemd(`RequiresMountsFor names an NFS mount from ${from} that the legs do not show`, () => {
    const dropIn = { [`${M0}.d/leg.conf`]: '[Unit]\nRequiresMountsFor=/nfs\n' };
    const isOrder = boot(fstab + SRV, { m0: [] }, { ...units, ...dropIn });
    expect(isOrder('nfs.mount', M0, 'srv.mount')).toBe(true);
  });
}

for (const [fstab, point, unit, ...shown] of [
  [SRV, '/srv/docker/merged', 'srv-docker-merged.mount'],
  ['UUID=1 /data/m-1 ext4 _netdev 0 0\n', '/data/m-1/shm', 'data-m\\x2d1-shm.mount'],
  [`${SRV}/srv/docker /docker none bind,_netdev 0 0\n`, '/docker/merged', 'docker-merged.mount'],
  ['/dev/mirrorctl/m0 /opt ext4 nofail 0 0\n', '/opt/merged', 'opt-merged.mount', 'opt.mount'],
] as const) {
  withSystemd(`a mount on ${point}, as Docker makes them below a mirror, forms no cycle`, () => {
    const units = { [unit]: `[Mount]\nWhat=tmpfs\nWhere=${point}\nType=tmpfs\n` };
    const isOrder = boot(fstab, { m0: ['/dev/sdb'] }, units, [unit, ...shown]);
    expect(isOrder(M0, unit, 'remote-fs.target')).toBe(true);
    expect(isOrder(unit, 'local-fs.target')).toBe(false);
  });
}

withSystemd('a mount with nofail below that of a mirror does not delay the boot', () => {
  const fstab = [
    '/dev/sdc /srv/usb ext4 nofail 0 0',
    '/dev/sdd /srv/late ext4 nofail,x-systemd.after=remote-fs.target 0 0',
    SRV,
  ].join('\n');
  const shown = ['srv-usb.mount', 'srv-late.mount'];
  const isOrder = boot(fstab, { m0: ['/dev/sdb'] }, {}, shown);
  expect(isOrder(M0, 'srv-usb.mount')).toBe(true);
  expect(isOrder('srv-usb.mount', 'remote-fs.target')).toBe(false);
  expect(isOrder('remote-fs.target', 'srv-late.mount')).toBe(true);
});
