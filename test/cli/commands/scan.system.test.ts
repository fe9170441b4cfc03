/** `scan` on files with and without labels; block devices only where loop devices are available. */
import { closeSync, fstatSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { identityOf } from '../../../src/io/identity/device-identity.ts';
import { writeLabel } from '../../../src/io/identity/label-storage.ts';
import type { LegLabel } from '../../../src/schema/leg-label.ts';
import { encodeLabel } from '../../../src/schema/leg-label.ts';
import { attachLoop, missing, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { Bench } from '../run-command.ts';

const MIB = 1024 * 1024;

const UUID = '01234567-89ab-cdef-0123-456789abcdef';
const DETAILS = {
  mirror: UUID,
  name: 'home',
  legs: ['a', 'b'],
  sizeBytes: MIB,
  regionSizeBytes: 4096,
  activation: '',
  ancestors: [],
  medium: null,
};

/** A file that was a leg of `home`. */
async function labelledFile(
  bench: Bench,
  file: string,
  label: Partial<LegLabel>,
  offsetBytes = 0,
): Promise<void> {
  const fd = openSync(bench.file(file, 2 * MIB), 'r+');
  const identity = identityOf(fstatSync(fd, { bigint: true }));
  if (identity === null) throw new Error(`${file} is not a file`);
  const text = encodeLabel({ ...DETAILS, generation: 1, leg: file, ...label });
  expect(await writeLabel({ fd, identity, offsetBytes, lengthBytes: MIB }, text)).toBe(true);
  closeSync(fd);
}

test('scan lists the images in a directory, their content and users, and what is free', async () => {
  const bench = new Bench();
  bench.legs(MIB);
  await bench.run('create', 'm0', 'a.img', 'b.img');
  bench.file('free.raw', MIB);
  writeFileSync(bench.at('data.img'), 'x'.repeat(MIB));
  writeFileSync(bench.at('notes.txt'), 'x');
  mkdirSync(bench.at('folder.img'));
  const { code, out } = await bench.run('scan', '.');
  expect(code).toBe(0);
  const rows = out.replaceAll(`${bench.directory}/`, '').trimEnd().split('\n');
  expect(rows.map((row) => row.split(/ {2,}/))).toEqual([
    ['PATH', 'SIZE', 'DISK', 'CONTENT', 'USE'],
    ['a.img', '1 MiB', 'file', 'data of unknown kind', 'leg of m0'],
    ['b.img', '1 MiB', 'file', 'no data', 'leg of m0'],
    ['data.img', '1 MiB', 'file', 'data of unknown kind'],
    ['free.raw', '1 MiB', 'file', 'no data', 'free'],
    ['data.img holds data of unknown kind'],
    ['', 'next: mirrorctl create data data.img NEW'],
  ]);
  const free = await bench.json('scan', '.', '--free');
  expect(free.document).toEqual({
    schema: 'mirrorctl.scan/1',
    devices: [
      {
        ...{ path: bench.at('free.raw'), type: 'file', sizeBytes: MIB, model: null, serial: null },
        ...{ content: { kind: 'empty' }, labels: [], usedBy: null, free: true },
      },
    ],
    mirrors: [],
    outdated: [],
    sources: [],
  });
});

test('scan finds the legs of a mirror whose state directory is lost, and prints the command', async () => {
  const bench = new Bench();
  await labelledFile(bench, 'x', { leg: 'a', generation: 3 });
  await labelledFile(bench, 'y', { leg: 'b', generation: 4 }, MIB);
  await labelledFile(bench, 'old-y', { leg: 'b', generation: 2 });
  const { out } = await bench.run('scan', '.');
  expect(out).toContain('leg of home, not defined here');
  expect(out).toContain(
    `mirror home is not defined here; 2 of its 2 legs were found\n  ${bench.at('x')} has missed writes\nnext: mirrorctl import home ${bench.at('y')}@${MIB} ${bench.at('x')}\n`,
  );
  const { document } = await bench.json('scan', 'x');
  expect(document.mirrors).toEqual([
    {
      ...{ name: 'home', uuid: UUID, sizeBytes: MIB, legCount: 2 },
      legs: [{ path: bench.at('x'), offsetBytes: 0, generation: 3, standing: 'unconfirmed' }],
      leftOut: [],
    },
  ]);
  expect((await bench.run('scan', 'x')).out).toContain(
    `next: mirrorctl import home ${bench.at('x')}\n`,
  );
});

test('scan fails for what cannot become a leg', async () => {
  const bench = new Bench();
  expect(await bench.run('scan', 'none')).toMatchObject({
    code: 66,
    aside: expect.stringContaining('none does not exist [LEG_NOT_FOUND]'),
  });
  expect(await bench.run('scan', '/dev/null')).toMatchObject({
    code: 74,
    aside: expect.stringContaining('/dev/null cannot become a leg [LEG_UNUSABLE]'),
  });
});

testUnless(noLoopDevices ?? missing('lsblk'))('scan lists block devices', async () => {
  const bench = new Bench();
  const device = attachLoop(bench.file('disk.img', 8 * MIB));
  const { document } = await bench.json('scan', device, 'disk.img');
  expect(document.devices).toMatchObject([
    { path: device, type: 'loop', sizeBytes: 8 * MIB, usedBy: null, free: true },
    { path: bench.at('disk.img'), usedBy: `backing file of ${device}`, free: false },
  ]);
  const all = await bench.json('scan');
  expect(all.document.devices.map(({ path }: { path: string }) => path)).toContain(device);
});
