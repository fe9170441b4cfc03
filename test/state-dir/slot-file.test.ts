/** The two slots of a record survive a crash in any write, a bad slot, and a full disk. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import path from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { readSlots, writeSlots } from '../../src/state-dir/slot-file.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const SLOT_BYTES = 16 * 1024;
const OPTIONS = { reservedBytes: SLOT_BYTES, detectsCopy: true };

const write = (file: string, value: string): void =>
  writeSlots(file, { schema: 'test/1', value }, OPTIONS);
const read = (file: string): unknown => Reflect.get(readSlots(file)?.content ?? {}, 'value');

function fileWith(value: string): string {
  const file = path.join(scratchDirectory(), 'slots');
  write(file, value);
  return file;
}

/** No new file can take the place of `file`, as on a full disk. */
const forbidReplacement = (file: string): void => fs.mkdirSync(`${file}.new`);

function corrupt(file: string, slot: number): void {
  const fd = fs.openSync(file, 'r+');
  fs.writeSync(fd, 'rot', slot * SLOT_BYTES + 80);
  fs.closeSync(fd);
}

/** The write after `whole` complete ones is torn, and fails. Returns a function that ends this. */
function tearWrite(whole: number): () => void {
  const original = fs.writeSync;
  let count = 0;
  const spy = vi.spyOn(fs, 'writeSync').mockImplementation(((fd, bytes, offset, length, at) => {
    if (count++ < whole) return original(fd, bytes, offset, length, at);
    original(fd, Buffer.alloc(100), 0, 100, at);
    throw Object.assign(new Error('EIO'), { code: 'EIO' });
  }) as typeof fs.writeSync);
  const end = (): void => {
    spy.mockRestore();
    syncBuiltinESMExports();
  };
  syncBuiltinESMExports();
  onTestFinished(end);
  return end;
}

test('a write needs no new file, and leaves valid JSON with the schema first', () => {
  const file = fileWith('x'.repeat(6000));
  forbidReplacement(file);
  write(file, 'short');
  expect([read(file), fs.statSync(file).size >= 2 * SLOT_BYTES]).toEqual(['short', true]);
  expect(JSON.parse(fs.readFileSync(file, 'utf8')).schema).toBe('test/1');
});

test.each([0, 1])(
  'corruption of slot %i forgets nothing, and the next write repairs it',
  (slot) => {
    const file = fileWith('old');
    write(file, 'new');
    corrupt(file, slot);
    expect(read(file)).toBe('new');
    write(file, 'newer');
    corrupt(file, 1 - slot);
    expect(read(file)).toBe('newer');
  },
);

test.each([
  [0, 0, 'first'],
  [0, 1, 'third'],
  [1, 0, 'second'],
  [1, 1, 'third'],
])('two crashes in a row, after %i and %i whole slots, leave the %s value', (one, other, value) => {
  const file = fileWith('first');
  forbidReplacement(file);
  for (const [whole, next] of [
    [one, 'second'],
    [other, 'third'],
  ] as const) {
    const end = tearWrite(whole);
    expect(() => write(file, next)).toThrow();
    end();
  }
  expect(readSlots(file)).toMatchObject({ content: { value }, isCopy: false });
});

test('a file that fails in place is replaced', () => {
  const file = fileWith('old');
  const { ino } = fs.statSync(file);
  const spy = vi.spyOn(fs, 'fsyncSync').mockImplementationOnce(() => {
    throw Object.assign(new Error('EIO'), { code: 'EIO' });
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  write(file, 'new');
  expect([read(file), fs.statSync(file).ino === ino]).toEqual(['new', false]);
});

test('the file grows before its content needs the room', () => {
  const file = fileWith('old');
  write(file, 'x'.repeat(SLOT_BYTES * 0.6));
  forbidReplacement(file);
  write(file, 'y'.repeat(SLOT_BYTES * 2));
  expect(read(file)).toHaveLength(SLOT_BYTES * 2);
});

test('a plain copy is noticed', () => {
  const file = fileWith('old');
  write(file, 'new');
  fs.copyFileSync(file, `${file}.copy`);
  expect([file, `${file}.copy`].map((one) => readSlots(one)?.isCopy)).toEqual([false, true]);
});
