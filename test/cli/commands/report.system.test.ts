/** The conclusion of a report claims only what was compared, and starts with the present. */
import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { MIB, ScratchMirror } from '../../end-to-end/support/scratch-mirror.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';

async function write(mirror: ScratchMirror, offset: number, length: number): Promise<void> {
  const client = await mirror.connect();
  await client.write(offset, new Uint8Array(length).fill(1));
  await client.flush();
  client.close();
}

async function crashedMirror(): Promise<ScratchMirror> {
  const cwd = scratchDirectory();
  const mirror = new ScratchMirror(cwd, [path.join(cwd, 'a.img'), path.join(cwd, 'b.img')]);
  await mirror.do('create', 'm', ...mirror.legs, '--size', '8M');
  await mirror.activate();
  await write(mirror, MIB, 65536);
  await mirror.kill();
  return mirror;
}

test('a difference after a crash is not called safe, and checksums choose the leg', async () => {
  const mirror = await crashedMirror();
  const fd = fs.openSync(mirror.legs[0], 'r+');
  fs.writeSync(fd, Buffer.alloc(16384, 9), 0, 16384, MIB);
  fs.closeSync(fd);
  const report = await mirror.do('report', 'm');
  expect(report).toMatch(/Now\..*The legs differ in 16 KiB/);
  expect(report).toContain('The next activation compares 1 region (512 KiB), and checksums choose');
  expect(report).not.toMatch(/is safe|activation copies|out of sync in/);
});

test('a report says what was compared, what is stale, and what no incident covers', async () => {
  const mirror = await crashedMirror();
  const report = () => mirror.do('report', 'm');
  await mirror.activate();
  await expect
    .poll(report, WAIT_LIMIT)
    .toContain(
      'dirty regions, 512 KiB of 8 MiB, and found no difference. It did not read the rest',
    );

  await mirror.do('deactivate', 'm');
  expect(await report()).not.toContain('No recorded incident');
  const [, second] = mirror.legs;
  fs.renameSync(second, `${second}.away`);
  expect(await report()).toMatch(/Now\..*b\.img` is not available.*an earlier one\.\n\n\*\*When/);
  fs.renameSync(`${second}.away`, second);

  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', second);
  await write(mirror, 4 * MIB, MIB);
  expect(await report()).toMatch(/Where the legs differ.*out of sync in 2 regions \(1 MiB\)/);
  await mirror.do('deactivate', 'm');
  expect(await report()).toMatch(/Where the legs differ\.\*\* `\S+b\.img` is /);
});
