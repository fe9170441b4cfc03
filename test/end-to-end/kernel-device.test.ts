/**
 * Mirrors as block devices of a real kernel, in the virtual machine of kernel-handover.test.ts.
 *
 * To kill the engine often, it runs outside of the machine, where it starts faster.
 */
import { existsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { freePorts } from '../cluster/free-ports.ts';
import { IS_SAMPLE } from '../sample.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { testUnless } from '../storage/scratch-devices.ts';
import { ENTER_ROOT, makeRoot, noMachine, runInMachine } from './kernel-machine.ts';
import { MIB, makeFile, ScratchMirror } from './scratch-mirror.ts';

// The machine is emulated.
vi.setConfig({ testTimeout: 3_600_000 });
const MACHINE_LIMIT = { timeout: 1_800_000 };

const { MIRRORCTL_KILLS = '10' } = process.env;
const KILLS = Number(MIRRORCTL_KILLS);

/** What the attacher runs, with an engine at another address: the machine's name of this computer. */
const keepDevice = (port: number) => `
import { keepKernelDevice } from '/mirrorctl/src/attach/kernel-device.ts';
await keepKernelDevice('mirrorctl/m', { host: '10.0.2.2', port: ${port} }, 'm', () => {}, () => false);
`;

/** Disks: a the root file system, b and c the legs. */
const COMMANDS = `${ENTER_ROOT}
modprobe nbd
run() { chroot /r /bin/node /mirrorctl/dist/cli/start.js "$@" --state-dir /tmp/state; }
run create m /dev/vdb /dev/vdc --nosync --yes
run attach m
mkdir /r/tmp/other
cp /r/tmp/state/m.json /r/tmp/other
chroot /r /bin/node /mirrorctl/dist/cli/start.js attach m --state-dir /tmp/other
mkfs.ext4 -q /dev/mirrorctl/m
run attach m --mount /mnt
run status m
kill -9 $(cut -d' ' -f1 /r/tmp/state/m.lock)
dd if=/dev/zero of=/r/mnt/file bs=1M count=4 conv=fsync 2>/dev/null && echo WRITTEN &
run activate m --detach
wait
run detach m
run status m
ls /dev/mirrorctl
dmesg | grep -E 'I/O error|EXT4-fs error'
echo DETACHED
run attach m --mount /mnt
run deactivate m --yes
dd if=/dev/zero of=/r/mnt/late bs=1M count=1 conv=fsync 2>/dev/null || echo REFUSED &
run activate m --detach --source 1 --yes
wait
run detach m
run attach m --mount /mnt
ls /r/mnt
echo ENDED
`;

testUnless(noMachine)(
  'attach mounts a mirror that outlives its engine but not --source, and detach undoes it',
  async () => {
    const directory = scratchDirectory();
    const legs = ['b', 'c'].map((leg) => makeFile(path.join(directory, leg), 64 * MIB, 'zero'));
    const root = makeRoot(directory, {}, ['mount', 'umount']);
    const flags = ['--full', '--timeout', '3000'];
    const said = await runInMachine(directory, COMMANDS, [`${root},ro`, ...legs], ...flags);
    expect(said).toContain('m is attached as /dev/mirrorctl/m, mounted on /mnt\n');
    expect(said).toContain('  device: /dev/mirrorctl/m, mounted on /mnt\n');
    expect(said).toContain('/dev/mirrorctl/m belongs to a mirror in another state directory');
    expect(said).toContain('WRITTEN\n');
    expect(said).toContain('OK, not active\n');
    expect(said).toMatch(/ clean\nDETACHED\n/);
    const afterSource = said.slice(said.indexOf('DETACHED'));
    expect(afterSource).toContain('REFUSED\n');
    expect(afterSource).toContain('/dev/mirrorctl/m ends, because others have written');
    expect(afterSource).toMatch(/mounted on \/mnt\nfile\s+lost\+found\nENDED$/);
  },
);

/** Disks: a the root file system, b says when to end. */
const LOAD = (type: string, check: string) => `${ENTER_ROOT}
modprobe virtio_net; modprobe nbd; modprobe ${type}
ifconfig eth0 10.0.2.15 netmask 255.255.255.0 up
chroot /r /bin/node /keep.mjs &
until [ -e /sys/block/nbd0/backend ]; do kill -0 $! || exit 1; usleep 100000; done
mkfs.${type} -q /dev/nbd0
mount -t ${type} /dev/nbd0 /r/mnt
echo STARTED
until [ "$(dd if=/dev/vdb bs=512 count=1 iflag=direct 2>/dev/null | head -c 3)" = END ]; do
  chroot /r /bin/fio --name=load --directory=/mnt --size=16m --numjobs=2 --rw=randwrite \\
    --bsrange=4k-64k --fsync=32 --verify=crc32c --verify_fatal=1 --verify_state_save=0 \\
    --eta=never --output=/tmp/fio || cat /r/tmp/fio
done
umount /r/mnt
${check} >/tmp/check 2>&1 && echo CLEAN || cat /tmp/check
dmesg | grep -E 'I/O error|blocked for more than|EXT4-fs error|XFS.*(error|orrupt)'
nbd-client -d /dev/nbd0 >/dev/null
wait
echo ENDED
`;

async function killUnderLoad(type: string, check: string): Promise<void> {
  const mirror = new ScratchMirror(scratchDirectory(), []);
  const at = (name: string) => path.join(mirror.directory, name);
  const [port = 0] = await freePorts(1);
  const activate = () =>
    mirror.do('activate', 'm', '--detach', '--listen', `tcp:127.0.0.1:${port}`);
  onTestFinished(async () => void (await mirror.run('deactivate', 'm', '--yes')));
  await mirror.do('create', 'm', at('a'), at('b'), '--size', '320M');
  await activate();

  const root = makeRoot(mirror.directory, { 'keep.mjs': keepDevice(port) }, ['fio']);
  const control = makeFile(at('control'), 4096, 'zero');
  const flags = [
    ...['--full', '--net', '--timeout', '3000', '--boot-timeout', '900'],
    // A busy computer is too slow for the kernel's test of the timer.
    ...['--append', 'no_timer_check', '--on', `STARTED=touch ${at('started')}`],
  ];
  const machine = runInMachine(mirror.directory, LOAD(type, check), [root, control], ...flags);
  const started = expect.poll(() => existsSync(at('started')), MACHINE_LIMIT).toBe(true);
  await Promise.race([machine, started]);
  const countRequests = async () => {
    const { io } = await mirror.status();
    return (io.reads ?? 0) + (io.writes ?? 0);
  };
  for (let kills = 0; kills < KILLS; kills += 1) {
    await expect.poll(countRequests, MACHINE_LIMIT).toBeGreaterThan(0);
    await mirror.kill();
    await activate();
  }
  writeFileSync(control, 'END', { flag: 'r+' });
  expect(await machine).toMatch(/STARTED\nCLEAN\nENDED/);
  await mirror.do('deactivate', 'm');
}

for (const [type, check] of [
  ['ext4', 'e2fsck -fn /dev/nbd0'],
  ['xfs', 'xfs_repair -n /dev/nbd0'],
] as const) {
  const isLeftOut = IS_SAMPLE && type === 'xfs';
  testUnless(noMachine ?? (isLeftOut ? 'needs MIRRORCTL_SAMPLE=0' : null))(
    `${type} on the block device sees no error while the engine is killed`,
    () => killUnderLoad(type, check),
  );
}
