import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { expect, test, vi } from 'vitest';
import type { LegIndex } from '../../src/core/units.ts';
import { byteCount, legIndex } from '../../src/core/units.ts';
import { LegEnds, mayContainHole } from '../../src/io/leg-ends.ts';
import type { OpenDevice } from '../../src/io/open/open-device.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import {
  atEnd,
  attachLoop,
  noLoopDevices,
  openLeg,
  scratchFile,
  testUnless,
} from './scratch-devices.ts';

const SIZE = byteCount(65_536);
const OFFSET = byteCount(4096);
const LEG = legIndex(0);
const directory = scratchDirectory();

function endsOf(device: OpenDevice, report: (leg: LegIndex) => void = () => {}): LegEnds {
  const ends = new LegEnds([{ device, offsetBytes: OFFSET }], SIZE, report);
  atEnd(() => ends.close());
  return ends;
}

const lengthen = (ends: LegEnds) => new Promise((resolve) => ends.lengthen(LEG, resolve));

test('a truncated file is too short until it has its size again', async () => {
  const file = scratchFile(directory, 'a.img', OFFSET + SIZE, 1);
  const reported: number[] = [];
  const ends = endsOf(openLeg(file), (leg) => reported.push(leg));
  ends.tick(100);
  expect([ends.isShort(LEG), reported]).toEqual([false, []]);
  fs.truncateSync(file, OFFSET + SIZE - 1);
  ends.tick(200);
  expect([ends.isShort(LEG), reported]).toEqual([true, [0]]);
  expect(await lengthen(ends)).toBeNull();
  expect([ends.isShort(LEG), fs.statSync(file).size]).toEqual([false, OFFSET + SIZE]);
});

testUnless(noLoopDevices)('a loop device is too short if its file is', async () => {
  const file = scratchFile(directory, 'b.img', 2 * OFFSET + SIZE, 1);
  const ends = endsOf(openLeg(attachLoop(file, '--offset', String(OFFSET))));
  expect(ends.isShort(LEG)).toBe(false);
  fs.truncateSync(file, OFFSET + SIZE);
  expect(ends.isShort(LEG)).toBe(true);
  expect(await lengthen(ends)).toBeNull();
  expect([ends.isShort(LEG), fs.statSync(file).size]).toEqual([false, 2 * OFFSET + SIZE]);
});

testUnless(noLoopDevices)(
  'a loop device that has shrunk is not lengthened through its file',
  async () => {
    const file = scratchFile(directory, 'd.img', OFFSET + SIZE, 1);
    const loop = attachLoop(file);
    const ends = endsOf(openLeg(loop));
    fs.truncateSync(file, SIZE);
    execFileSync('losetup', ['--set-capacity', loop]);
    expect(await lengthen(ends)).toMatchObject({ code: 'EOF' });
    fs.truncateSync(file, OFFSET + SIZE);
    expect(ends.isShort(LEG)).toBe(true);
    execFileSync('losetup', ['--set-capacity', loop]);
    expect(await lengthen(ends)).toBeNull();
  },
);

test('the size of a file on a remote file system is only checked regularly', async () => {
  const file = scratchFile(directory, 'c.img', OFFSET + SIZE, 1);
  const device = openLeg(file);
  const report = vi.fn();
  const ends = endsOf({ ...device, traits: { ...device.traits, mayStall: true } }, report);
  fs.truncateSync(file, 0);
  expect(ends.isShort(LEG)).toBe(false);
  ends.tick(100);
  expect(report).not.toHaveBeenCalled();
  await vi.waitFor(() => expect(report).toHaveBeenCalledWith(LEG), WAIT_LIMIT);
});

test('data may contain a hole if a page of it begins with zeroes, or its end is zero', () => {
  const data = new Uint8Array(3 * 4096).fill(1);
  expect(mayContainHole(data)).toBe(false);
  expect(mayContainHole(data.slice().fill(0, 4096, 8192))).toBe(true);
  expect(mayContainHole(data.slice().fill(0, 8192 + 512))).toBe(true);
  expect(mayContainHole(data.slice().fill(0, data.length - 512))).toBe(true);
});
