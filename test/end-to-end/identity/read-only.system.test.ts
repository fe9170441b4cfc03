/**
 * A mirror that is defined read-only, as `import` does, with the built program: it is served, and
 * no file is written until an activation with `--read-write`.
 */
import { createHash } from 'node:crypto';
import fs, { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { lvmImage } from '../../forensics/log/lvm-fixtures.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { recordFile, storedState } from '../../stored-record.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { KIB, MIB, type ScratchMirror } from '../support/scratch-mirror.ts';

const REGION = 64 * KIB;
const LEG_AT = MIB;
/** The volumes that hold leg 0, leg 1 and the log. */
const VOLUMES = ['vda', 'vdb', 'vdc'];

/** An LVM mirror, by default after a crash: the legs differ in the regions `dirty`. */
async function importedMirror(
  session = 'lvm-dirtycrash',
): Promise<{ mirror: ScratchMirror; dirty: readonly number[] }> {
  const directory = scratchDirectory();
  const files = VOLUMES.map((disk) => path.join(directory, `${disk}.img`));
  const mirror = new InProcessMirror(directory, files.slice(0, 2));
  const log = ['log', 'dump', `${files[2]}@1m`, '--json'];
  for (const [index, file] of files.entries()) {
    writeFileSync(file, lvmImage(session, VOLUMES[index] ?? ''));
  }
  const { dirtyRuns } = JSON.parse(await mirror.do(...log));
  const dirty = dirtyRuns.flatMap(({ first, count }: { first: number; count: number }) =>
    Array.from({ length: count }, (_, at) => first + at),
  );
  const leg = readFileSync(files[1] ?? '');
  for (const region of dirty)
    leg.fill(0xbb, LEG_AT + region * REGION, LEG_AT + (region + 1) * REGION);
  writeFileSync(files[1] ?? '', leg);
  await mirror.do('import', 'm', '--lvm', ...files);
  return { mirror, dirty };
}

/** Content and time stamps of the legs, the log and the files in the state directory. */
function everything({ directory, stateDir }: ScratchMirror) {
  const files = [
    ...VOLUMES.map((disk) => path.join(directory, `${disk}.img`)),
    ...readdirSync(stateDir)
      .filter((name) => /^m\.(json|state\.json|log|history)$/.test(name))
      .map((name) => path.join(stateDir, name)),
  ];
  return files.map((file) => ({
    file,
    modified: statSync(file, { bigint: true }).mtimeNs,
    sha256: createHash('sha256').update(readFileSync(file)).digest('hex'),
  }));
}

const readRegion = async (mirror: ScratchMirror, region: number) => {
  const client = await mirror.connect();
  try {
    return Buffer.from(await client.read(region * REGION, REGION));
  } finally {
    client.close();
  }
};

const onLeg = (mirror: ScratchMirror, leg: number, region: number) =>
  readFileSync(mirror.legs[leg] ?? '').subarray(
    LEG_AT + region * REGION,
    LEG_AT + (region + 1) * REGION,
  );

test('an imported mirror is served, and no file of it is written', async () => {
  const { mirror, dirty } = await importedMirror();
  const before = everything(mirror);
  await mirror.activate();
  expect(dirty.length).toBe(3);
  // Often enough to use every leg if reads were distributed.
  for (const region of [...dirty, ...dirty]) {
    expect(await readRegion(mirror, region)).toEqual(onLeg(mirror, 0, region));
  }
  const client = await mirror.connect();
  await expect(client.write(0, Buffer.alloc(4096))).rejects.toThrow(/1|EPERM|permitted/);
  client.close();
  const { inSyncRegions, recovery, attention } = await mirror.status();
  expect([inSyncRegions, recovery.active]).toEqual([93, false]);
  expect(attention.action).toContain('mirrorctl activate m --read-write');
  for (const words of [
    ['recovery', 'resume', 'm'],
    ['leg', 'fail', 'm', '1'],
  ]) {
    expect(await mirror.run(...words)).toMatchObject({ exitCode: 77 });
  }
  expect(everything(mirror)).toEqual(before);
  // The record takes the report of a check, but its state stays.
  const state = storedState(fs, mirror.stateDir);
  const { tally } = JSON.parse((await mirror.run('check', 'm', '--json')).stdout);
  expect(tally).toMatchObject({ compared: 93, different: 0 });
  expect(await mirror.run('check', 'm', '--repair', '--from', '0', '--yes')).toMatchObject({
    exitCode: 77,
  });
  await mirror.do('deactivate', 'm');
  const isNoRecord = ({ file }) => file !== recordFile(mirror.stateDir);
  expect(everything(mirror).filter(isNoRecord)).toEqual(before.filter(isNoRecord));
  expect(storedState(fs, mirror.stateDir)).toEqual(state);
});

test('another leg becomes the primary of a read-only mirror when the primary fails, and no file is written', async () => {
  const { mirror } = await importedMirror('lvm-disk');
  const before = everything(mirror);
  await mirror.activate('--inject', '0:read:eio', '--inject', '0:flush:eio');
  const client = await mirror.connect();
  expect(Buffer.from(await client.read(0, REGION))).toEqual(onLeg(mirror, 1, 0));
  await client.flush().catch(() => {});
  client.close();
  expect((await mirror.status()).legs[1]).toMatchObject({ primary: true });
  await mirror.do('deactivate', 'm');
  expect(everything(mirror)).toEqual(before);
});

test('--read-write prints what will be copied, copies it, and applies to later activations', async () => {
  const { mirror, dirty } = await importedMirror();
  const { stderr } = await mirror.run('activate', 'm', '--read-write', '--dry-run');
  expect(stderr).toContain('3 of 96 regions (192 KiB) will be copied from');
  expect(stderr).toContain('no longer read-only');
  await mirror.activate('--read-write');
  await mirror.inSync();
  await mirror.do('deactivate', 'm');
  for (const region of dirty) expect(onLeg(mirror, 1, region)).toEqual(onLeg(mirror, 0, region));
  expect(JSON.parse(await mirror.do('show', 'm', '--json')).definition.readOnly).toBe(false);
  await mirror.activate();
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4096, 7));
  client.close();
});

test('--read-only and --read-write together are refused', async () => {
  const mirror = new InProcessMirror(scratchDirectory(), []);
  const ran = await mirror.run('activate', 'm', '--detach', '--read-only', '--read-write');
  expect([ran.exitCode, ran.stderr]).toEqual([
    64,
    expect.stringContaining('--read-only conflicts with --read-write'),
  ]);
});
