/**
 * Virtual disks with and without serial numbers are exchanged, enlarged and cloned between the starts
 * of a machine. mirrorctl runs in the virtual machine of kernel-machine.ts, from a root file
 * system with Node.js and the built program. Starting a process is slow there, so one program per
 * start of the machine calls the library and runs the daemons.
 */
import { copyFileSync, mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeAll, expect, vi } from 'vitest';
import { testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { MIB, makeFile } from '../support/scratch-mirror.ts';
import {
  bundle,
  ENTER_ROOT,
  makeFileSystem,
  makeRoot,
  noMachine,
  runInMachine,
  TEST_LIMIT_MS,
} from './kernel-machine.ts';

vi.setConfig({ testTimeout: TEST_LIMIT_MS });

const SIZE = 4 * MIB;
const LABEL_BYTES = 4096;

/** Disks: a the root file system, b the state directory, then the legs of all mirrors. */
const script = (step: string) => `${ENTER_ROOT}
mount -t ext4 /dev/vdb /r/srv
chroot /r /bin/node /steps.mjs ${step} || exit 1
umount /r/srv
${MOVE[step] ?? ''}
`;

const ATTACH_MOVED = `
run attach moved
run wait moved --until idle --progress none`;
const FILE = 'seq 1000000 1499999';
/** The line of the file that is corrupted, three megabytes into it. */
const LINE = '1400000';

/**
 * The state directory of the mirror `moved` is in /tmp, so each start of the machine has an empty one. It needs
 * `--size`, because without blkid every byte of the source may be data.
 */
const MOVE: Readonly<Record<string, string>> = {
  write: `set -e
modprobe nbd
start_commands
run create moved /dev/vdg /dev/vdh --size 7M --yes
${ATTACH_MOVED}
mkfs.ext4 -q -b 4096 -O ^has_journal /dev/mirrorctl/moved
mount -t ext4 /dev/mirrorctl/moved /r/mnt
${FILE} >/r/mnt/file
umount /r/mnt
run detach moved`,
  plan: `set -e
modprobe nbd
start_commands
${FILE} >/tmp/file
mount -t ext4 -o ro /dev/vdg /r/mnt
cmp -s /tmp/file /r/mnt/file || echo 'the plain disk has a corrupt file'
umount /r/mnt
run import moved /dev/vdg /dev/vdh
${ATTACH_MOVED}
mount -t ext4 -o ro /dev/mirrorctl/moved /r/mnt
cmp /tmp/file /r/mnt/file && echo 'the mirror has the good file'
run status moved`,
};

/** At first the mirror `serial` fills its disks, so only their serial numbers identify them. */
const STEPS = `
import { createMirror, openMirror } from '/mirrorctl/dist/index.js';
import { whileActive } from '/mirrorctl/test/tools/kernel-vm/in-process.mjs';
import { NbdClient } from '/nbd-client.mjs';
const stateDir = '/srv/state';
const connect = (name) => NbdClient.connect({ path: stateDir + '/run/' + name + '.nbd' }, name);
const steps = {
  async write(name, legs, sizeBytes) {
    const mirror = await createMirror(name, legs, { stateDir, sizeBytes, confirmed: true });
    await whileActive(name, stateDir, async () => {
      await mirror.wait('in-sync');
      await mirror.change({ change: 'failLeg', leg: 1 });
      const client = await connect(name);
      await client.write(0, Buffer.alloc(4096, 0xaa));
      client.close();
    });
  },
  async resize(name) {
    const mirror = await openMirror(name, { stateDir });
    await whileActive(name, stateDir, async () => {
      await mirror.change({ change: 'clearLeg', leg: 1 });
      await mirror.wait('in-sync');
      await mirror.change({ change: 'resize', sizeBytes: ${2 * SIZE - LABEL_BYTES} });
      await mirror.wait('in-sync');
      const client = await connect(name);
      const data = Buffer.from(await client.read(0, ${SIZE}));
      console.log(name + ' reads ' + data[0] + ' and ' + data[${SIZE - LABEL_BYTES}]);
      client.close();
    });
  },
  async plan(name) {
    const mirror = await openMirror(name, { stateDir });
    const change = { change: 'setReads', readPolicy: 'primary' };
    const { copyRegions, sourcePath, reason } = await mirror.change(change, { dryRun: true });
    console.log(name + ' repairs ' + copyRegions + ' regions from ' + sourcePath + ': ' + reason);
  },
};
await steps[process.argv[2]]('serial', ['/dev/vdc', '/dev/vdd'], ${SIZE});
await steps[process.argv[2]]('plain', ['/dev/vde', '/dev/vdf']);
`;

let root: string;

beforeAll(async () => {
  if (noMachine !== null) return;
  root = makeRoot(scratchDirectory(), {
    'steps.mjs': STEPS,
    'use.mjs': USE_MIRROR,
    'nbd-client.mjs': await bundle('nbd/client/nbd-client.ts'),
  });
}, TEST_LIMIT_MS);

testUnless(noMachine)(
  'disks are recognized after they were exchanged, enlarged or cloned, and keep their checksums',
  async () => {
    const directory = scratchDirectory();
    const at = (name: string) => path.join(directory, name);
    mkdirSync(at('empty'));
    const state = makeFileSystem(at('state'), 16 * MIB, at('empty'));
    // Disks with capital letters have their names as serial numbers.
    const disk = (name: string) => (/[A-Z]/.test(name) ? `${at(name)},serial=${name}` : at(name));
    const start = (step: string, ...legs: string[]) =>
      runInMachine(directory, script(step), [root, state, ...legs.map(disk)]);
    const originals = ['A', 'B', 'x', 'y'];

    for (const name of originals) makeFile(at(name), SIZE, 'zero');
    for (const name of ['M', 'N']) makeFile(at(name), 2 * SIZE, 'zero');
    await start('write', ...originals, 'M', 'N');

    for (const name of originals) truncateSync(at(name), 2 * SIZE);
    const exchanged = await start('resize', 'B', 'A', 'y', 'x');
    expect(exchanged).toContain('1 of 8 regions (512 KiB) will be copied from /dev/vdd');
    expect(exchanged).toContain('1 of 8 regions (512 KiB) will be copied from /dev/vdf');
    expect(exchanged).toContain(`serial reads ${0xaa} and 0`);
    expect(exchanged).toContain(`plain reads ${0xaa} and 0`);

    copyFileSync(at('A'), at('C'));
    copyFileSync(at('x'), at('z'));
    const primary = readFileSync(at('M'));
    const lineAt = primary.indexOf(`\n${LINE}\n`) + 1;
    writeFileSync(at('M'), primary.fill('x', lineAt, lineAt + LINE.length));
    const cloned = await start('plan', 'B', 'C', 'y', 'z', 'M', 'N');
    expect(cloned).toMatch(/serial repairs 16 regions from \/dev\/vdc: .*is a copy of the leg/);
    // A limit: after a restart, nothing tells a clone from a disk without a serial number.
    expect(cloned).toContain('plain repairs 0 regions');

    expect(cloned).toContain('the plain disk has a corrupt file');
    expect(cloned).toContain('the mirror has the good file');
    expect(cloned).toContain('would survive the loss of the system disk');
    expect(readFileSync(at('M')).toString('latin1', lineAt, lineAt + LINE.length)).toBe(LINE);
  },
);

/** Disks: a the root file system, b the state directory, c and d the legs, e no leg, f and g in use. */
const EXAMINE_DISKS = `${ENTER_ROOT}
mount -t ext4 /dev/vdb /r/srv
modprobe -a raid1 dm_mirror
MDADM_NO_UDEV=1 mdadm --create /dev/md7 --run --quiet --level 1 --raid-devices 2 /dev/vdf missing
dmsetup create secret --table '0 2048 linear /dev/vdg 0'
export MIRRORCTL_STATE_DIR=/srv/state
chroot /r /bin/node /use.mjs
for disk in vdc vdd vde; do
  echo $disk $(chroot /r /bin/node /mirrorctl/dist/cli/chunks/udev-probe.js /dev/$disk)
done
`;

const USE_MIRROR = `
import { createMirror } from '/mirrorctl/dist/index.js';
import { run, whileActive } from '/mirrorctl/test/tools/kernel-vm/in-process.mjs';
const options = { stateDir: '/srv/state', sizeBytes: ${SIZE}, confirmed: true };
await createMirror('m', ['/dev/vdc', '/dev/vdd'], options);
await whileActive('m', options.stateDir);
await run(['import', 'array', '/dev/vdf']);
await run(['create', 'other', '/dev/vdg']);
`;

async function examineDisks(): Promise<string> {
  const directory = scratchDirectory();
  const at = (name: string) => path.join(directory, name);
  mkdirSync(at('empty'));
  const state = makeFileSystem(at('state'), 16 * MIB, at('empty'));
  const disks = ['A', 'B', 'A', 'F', 'G'].map(
    (serial, index) => `${makeFile(at(String(index)), SIZE, 'zero')},serial=${serial}`,
  );
  return await runInMachine(directory, EXAMINE_DISKS, [root, state, ...disks]);
}

/** The next tests share one start of the machine. */
let examined: Promise<string> | undefined;

testUnless(noMachine)('udev does not hide a disk that has the serial number of a leg', async () => {
  examined ??= examineDisks();
  expect(await examined).toContain('vdc MIRRORCTL_LEG=1\nvdd MIRRORCTL_LEG=1\nvde MIRRORCTL_LEG=0');
});

testUnless(noMachine)(
  'a disk that md or dm uses is reported with the path of its user',
  async () => {
    examined ??= examineDisks();
    const said = await examined;
    expect(said).toMatch(/vdf@1048576 is used by \/dev\/md7 .*mdadm --stop \/dev\/md7/s);
    expect(said).toContain('vdg is used by /dev/mapper/secret');
  },
);
