/**
 * Virtual disks whose names change when the machine starts again, with and without serial numbers.
 * mirrorctl runs in the virtual machine of kernel-handover.test.ts, from a root file system with
 * Node.js and the built program.
 */
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { expect, vi } from 'vitest';
import { scratchDirectory } from '../scratch-directory.ts';
import { testUnless } from '../storage/scratch-devices.ts';
import { ENTER_ROOT, makeFileSystem, makeRoot, noMachine, runInMachine } from './kernel-machine.ts';
import { MIB, makeFile } from './scratch-mirror.ts';

// The machine starts twice, perhaps without hardware support.
vi.setConfig({ testTimeout: 900_000 });

const SIZE = 16 * MIB;

/** Disks: a the root file system, b and c the legs, d the state directory. */
const PREPARE = `${ENTER_ROOT}
mount -t ext4 /dev/vdd /r/srv
run() { chroot /r /bin/node /mirrorctl/dist/cli/start.js "$@" --state-dir /srv/state; }
`;
/** Leg 1 misses the write. */
const FIRST_START = (create: string) => `${PREPARE}
run create m /dev/vdb /dev/vdc --nosync ${create}
run activate m --detach
run leg fail m /dev/vdc
chroot /r /bin/node /client.mjs write
run deactivate m
# The daemon's process may still be ending.
until umount /r/srv 2>/dev/null; do usleep 100000; done
`;
const SECOND_START = `${PREPARE}
run activate m --detach
chroot /r /bin/node /client.mjs read
run deactivate m
# The daemon's process may still be ending.
until umount /r/srv 2>/dev/null; do usleep 100000; done
`;
const CLIENT = `
import { NbdClient } from '/mirrorctl/src/nbd/client/nbd-client.ts';
const client = await NbdClient.connect({ path: '/srv/state/run/m.nbd' }, 'm');
if (process.argv[2] === 'write') await client.write(0, Buffer.alloc(4096, 0xaa));
else console.log(\`READ \${(await client.read(0, 4096))[0]}\`);
client.close();
`;

/** Starts the machine twice, the second time with the disks in the other order. */
async function exchangeDisks(create: string, one: string, other: string): Promise<void> {
  const directory = scratchDirectory();
  const root = `${makeRoot(directory, { 'client.mjs': CLIENT })},ro`;
  mkdirSync(path.join(directory, 'empty'));
  const state = makeFileSystem(path.join(directory, 'd'), 16 * MIB, path.join(directory, 'empty'));
  const first = `${makeFile(path.join(directory, 'b'), SIZE, 'zero')}${one}`;
  const second = `${makeFile(path.join(directory, 'c'), SIZE, 'zero')}${other}`;
  const start = (script: string, ...legs: string[]) =>
    runInMachine(directory, script, [root, ...legs, state]);
  expect(await start(FIRST_START(create), first, second)).toContain('leg /dev/vdc is offline');
  const said = await start(SECOND_START, second, first);
  expect(said).toContain('1 of 32 regions (512 KiB) will be copied from /dev/vdc');
  expect(said).toContain(`READ ${0xaa}`);
}

testUnless(noMachine)('disks with exchanged names are recognized by their serial numbers', () =>
  exchangeDisks(`--size ${SIZE}`, ',serial=FIRST', ',serial=SECOND'),
);

testUnless(noMachine)('disks without serial numbers are recognized by their labels', () =>
  exchangeDisks('', '', ''),
);
