/** Mirrors on disks with sectors of 4096 bytes, for which loop devices stand. */
import { randomBytes } from 'node:crypto';
import fs, { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { leaveExport, openExport } from '../../../src/nbd/client/open-export.ts';
import { INFO } from '../../../src/nbd/protocol/constants.ts';
import { noEtcd, sharedEtcd } from '../../cluster/etcd-cluster.ts';
import { attachLoop, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { splitRecord } from '../../stored-record.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessLeg } from '../support/in-process-leg.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { noFuse } from '../support/no-fuse.ts';
import { MIB, MIRRORCTL, makeFile, type ScratchMirror } from '../support/scratch-mirror.ts';

const withDisks = testUnless(noLoopDevices);

const file = (bytes = 4 * MIB): string =>
  makeFile(path.join(scratchDirectory(), 'f'), bytes, 'zero');
const disk = (sectorBytes: number): string => attachLoop(file(), '--sector-size', `${sectorBytes}`);

async function create(legs: readonly string[], ...flags: string[]): Promise<ScratchMirror> {
  const mirror = new InProcessMirror(scratchDirectory(), legs);
  await mirror.do('create', 'm', ...legs, '--yes', ...flags);
  return mirror;
}

const definitionFile = ({ stateDir }: ScratchMirror): string => path.join(stateDir, 'm.json');
const definitionOf = (mirror: ScratchMirror) =>
  JSON.parse(readFileSync(definitionFile(mirror), 'utf8'));

/** The minimum block size that the active mirror announces over NBD. */
async function announced({ stateDir }: ScratchMirror): Promise<number | undefined> {
  const address = { path: path.join(stateDir, 'run/m.nbd') };
  const opened = await openExport({ address, tls: null }, 'm', undefined, {
    infos: [INFO.BLOCK_SIZE],
  });
  leaveExport(opened);
  return opened.limits?.minimumBytes;
}

/** Writes a range that is not aligned to any sector, and compares the legs. */
async function expectWorking(mirror: ScratchMirror): Promise<void> {
  const [client, data] = [await mirror.connect(), randomBytes(5000)];
  await client.write(700, data);
  expect(Buffer.from(await client.read(700, data.length))).toEqual(data);
  client.close();
  await mirror.inSync();
  // A replaced leg may still be leaving.
  await expect.poll(() => mirror.run('check', 'm'), WAIT_LIMIT).toMatchObject({ exitCode: 0 });
  // With a log in etcd, the copies of the first recovery may still have to be flushed.
  await expect.poll(() => mirror.status(), WAIT_LIMIT).toMatchObject({ health: 'ok' });
}

withDisks('a mirror announces the sector size of its source, also after import', async () => {
  const mirror = await create([disk(4096), disk(512)], '--log', disk(4096));
  await mirror.activate('--direct');
  expect(await announced(mirror)).toBe(4096);
  await expectWorking(mirror);
  await mirror.do('deactivate', 'm', '--yes');
  rmSync(mirror.stateDir, { recursive: true });
  await mirror.do('import', 'm', ...mirror.legs);
  expect(definitionOf(mirror).sectorBytes).toBe(4096);
});

withDisks('a source with sectors of 512 bytes gives a definition that 0.1.0 reads', async () => {
  const legs = [disk(4096), disk(512)];
  expect(definitionOf(await create(legs, '--source', '1'))).not.toHaveProperty('sectorBytes');
  expect(definitionOf(await create(legs, '--sector-size', '512'))).not.toHaveProperty(
    'sectorBytes',
  );
});

withDisks('the default size is rounded down to whole sectors', async () => {
  const mirror = await create([disk(4096), file(MIB + 512)]);
  expect(definitionOf(mirror).sizeBytes).toBe(MIB);
});

withDisks('a table gets the largest sector size of its legs, as in dm', async () => {
  const table = `0 2048 mirror core 1 1024 2 ${disk(512)} 0 ${disk(4096)} 0`;
  expect(definitionOf(await create([], '--from-table', table)).sectorBytes).toBe(4096);
});

test('create and resize refuse a size with a part of a sector', async () => {
  const mirror = new InProcessMirror(scratchDirectory(), ['a', 'b']);
  const words = ['create', 'm', 'a', 'b', '--sector-size', '4k', '--size'];
  const refusal = { exitCode: 65, stderr: expect.stringContaining('use 1048576 or 1052672') };
  expect(await mirror.run(...words, '2049s')).toMatchObject(refusal);
  expect(await mirror.do(...words, '1M')).toContain('sectors of 4 KiB');
  expect(await mirror.run('resize', 'm', '2049s', '--grow-legs')).toMatchObject(refusal);
});

test.each(['0', '1000', '8k'])('create refuses --sector-size %s', async (size) => {
  const mirror = new InProcessMirror(scratchDirectory(), ['a', 'b']);
  expect(
    await mirror.run('create', 'm', 'a', 'b', '--size=1M', '--sector-size', size),
  ).toMatchObject({ exitCode: 65, stderr: expect.stringContaining('use 512, 1024, 2048 or 4096') });
});

withDisks('a mirror that was defined without a sector size keeps 512 bytes', async () => {
  const mirror = await create([disk(4096), disk(4096)]);
  const { sectorBytes, ...earlier } = definitionOf(mirror);
  expect(sectorBytes).toBe(4096);
  splitRecord(fs, mirror.stateDir);
  writeFileSync(definitionFile(mirror), JSON.stringify(earlier));
  await mirror.activate();
  expect(await announced(mirror)).toBe(1);
  await mirror.do('deactivate', 'm', '--yes');
  for (const command of ['import', 'create']) {
    rmSync(mirror.stateDir, { recursive: true });
    await mirror.do(command, 'm', ...mirror.legs, '--yes');
    expect(definitionOf(mirror)).not.toHaveProperty('sectorBytes');
  }
});

for (const [before, after, minimum] of [
  [512, 4096, 1],
  [4096, 512, 4096],
] as const) {
  withDisks(`a mirror keeps sectors of ${before} bytes on new legs with ${after}`, async () => {
    const mirror = await create([disk(before), disk(before)], '--size', '2M');
    await mirror.activate('--direct');
    await mirror.do('leg', 'add', 'm', disk(after));
    await expectWorking(mirror);
    await mirror.do('leg', 'replace', 'm', '0', disk(after));
    await expectWorking(mirror);
    expect(await announced(mirror)).toBe(minimum);
  });
}

testUnless(noLoopDevices ?? noEtcd)(
  'each machine of a mirror in etcd has the sector size that leg serve has reported',
  async () => {
    const { uri } = await sharedEtcd();
    const disks = [disk(4096), disk(4096)];
    const serve = (one: string) =>
      new InProcessLeg(file(), [MIRRORCTL, 'leg', 'serve', one, '--log', uri]).start();
    const [first, second] = await Promise.all(disks.map(serve));
    const { legs } = await create([first.uri, second.uri], '--log', uri);
    const other = new InProcessMirror(scratchDirectory(), legs);
    await other.do('import', 'm', uri);
    await other.activate();
    expect(await announced(other)).toBe(4096);
    await expectWorking(other);
    await other.do('deactivate', 'm', '--yes');
    await first.kill('SIGTERM');
    const fromLabels = new InProcessMirror(scratchDirectory(), legs);
    const { definition } = JSON.parse(await fromLabels.do('import', 'm', disks[0], '-n', '--json'));
    expect(definition.sectorBytes).toBe(4096);
  },
);

testUnless(noFuse)('the file of attach accepts parts of sectors', async () => {
  const mirror = await create([file(), file()], '--sector-size', '4096');
  onTestFinished(async () => void (await mirror.run('detach', 'm', '--yes')));
  await mirror.do('attach', 'm');
  const handle = await open(path.join(mirror.stateDir, 'run/m.disk'), 'r+');
  await handle.write('text', 700).finally(() => handle.close());
  expect(readFileSync(mirror.legs[1] as string).toString('latin1', 700, 704)).toBe('text');
});
