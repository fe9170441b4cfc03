/** The legs carry copies of the checksums, so a mirror outlives its system disk with them. */
import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { copyPosition } from '../../../../src/io/identity/copy-room.ts';
import type { NbdClient } from '../../../../src/nbd/client/nbd-client.ts';
import { HOST } from '../../machine/scheduler.ts';
import { ModelDisk } from '../support/model-disk.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import {
  bootNewMachine,
  ETCD,
  fileAt,
  fs,
  MIB,
  pass,
  poll,
  scratchDirectory,
  stage,
} from '../support/stage.ts';
import { BLOCK, damage, IO_ERROR, RESCUE_MS } from '../support/summed-mirror.ts';

const DISK_BYTES = 2 * MIB;
const ROOM_AT = copyPosition(DISK_BYTES - BLOCK);
/** Behind the first megabyte, in which damage looks like a mount. */
const FAR = 1536 * 1024;
/** A copy follows a pause of the writes within this time. */
const COPIED_MS = 20_000;
const KINDS = ['images', 'disks'] as const;
type Kind = (typeof KINDS)[number];

const disksByPath = new Map<string, ModelDisk>();

beforeEach(() => {
  bootNewMachine();
  disksByPath.clear();
});

function newDisk(): ModelDisk {
  const disk = new ModelDisk({ sizeBytes: DISK_BYTES });
  disksByPath.set(disk.path, disk);
  return disk;
}

const block = (value: number): Buffer => Buffer.alloc(BLOCK, value);
const mediumOf = (leg: string) => disksByPath.get(leg)?.medium ?? fileAt(leg);
const contentOf = (leg: string): Buffer => mediumOf(leg).bytes;
const blockOn = (leg: string, at = FAR): Buffer => contentOf(leg).subarray(at, at + BLOCK);
/** Changes neither a time nor a counter. */
const corrupt = (leg: string, at = FAR): void => contentOf(leg).set(block(0xbd), at);
const read = async (client: NbdClient, length = BLOCK): Promise<Buffer> =>
  Buffer.from(await client.read(FAR, length));
const copiesOf = async (mirror: ModelMirror) =>
  (await mirror.status()).legs.map(({ checksumCopy }) => checksumCopy?.state);

/** The block at `FAR` has ones. */
async function activeMirror(legs: readonly string[], ...flags: string[]) {
  const mirror = new ModelMirror(scratchDirectory(), legs);
  await mirror.do('create', 'm', ...legs, '--read-policy', 'primary', '--yes', ...flags);
  const client = await mirror.serve();
  await mirror.inSync();
  await client.write(0, block(9));
  await client.write(FAR, block(1));
  await client.flush();
  return { mirror, client };
}

async function mirrorOn(kind: Kind) {
  const directory = scratchDirectory();
  const disks = kind === 'disks' ? [newDisk(), newDisk()] : [];
  const legs = ['a.img', 'b.img'].map(
    (name, leg) => disks[leg]?.path ?? path.join(directory, name),
  );
  const size = kind === 'disks' ? [] : ['--size', `${DISK_BYTES}`];
  return { ...(await activeMirror(legs, ...size)), legs };
}

async function stoppedMirror(kind: Kind) {
  const made = await mirrorOn(kind);
  await made.mirror.do('deactivate', 'm', '--yes');
  return made;
}

/** With an empty state directory. */
async function importElsewhere(...legs: string[]) {
  const mirror = new ModelMirror(scratchDirectory(), legs);
  await mirror.do('import', 'm', ...legs, '--yes');
  const client = await mirror.serve();
  await mirror.do('wait', 'm', '--until', 'idle');
  return { mirror, client };
}

describe.each(KINDS)('on %s', (kind) => {
  test('corruption from before the move is healed without a question', async () => {
    const { mirror, legs } = await stoppedMirror(kind);
    expect(await mirror.status()).toMatchObject({ checksumsSurviveSystemDisk: true });
    expect(await mirror.do('status', 'm')).toContain('would survive the loss of the');
    corrupt(legs[0]);
    const { client } = await importElsewhere(...legs);
    expect(await read(client)).toEqual(block(1));
    await poll(() => blockOn(legs[0])).toEqual(block(1));
  });

  test('a single leg does not serve its corruption', async () => {
    const { legs } = await stoppedMirror(kind);
    corrupt(legs[1]);
    const { client } = await importElsewhere(legs[1]);
    await expect(client.read(FAR, BLOCK)).rejects.toThrow(IO_ERROR);
  });

  test('a copy that is behind the data heals older blocks, and keeps the newer ones', async () => {
    const { mirror, client, legs } = await mirrorOn(kind);
    await client.write(FAR + BLOCK, block(2));
    await pass(COPIED_MS);
    await client.write(FAR + BLOCK, block(3));
    await client.flush();
    await mirror.kill();
    corrupt(legs[0]);
    const moved = await importElsewhere(...legs);
    expect(await read(moved.client, 2 * BLOCK)).toEqual(Buffer.concat([block(1), block(3)]));
    await poll(() => blockOn(legs[0])).toEqual(block(1));
  });

  test('a sealed copy does not count against writes of the next activation', async () => {
    const { mirror, legs } = await stoppedMirror(kind);
    const placeOf = (leg: string) =>
      kind === 'disks' ? contentOf(leg).subarray(ROOM_AT, -BLOCK) : contentOf(`${leg}.sums`);
    const sealed = legs.map((leg) => Buffer.from(placeOf(leg)));
    await (await mirror.serve()).write(FAR, block(2));
    await mirror.do('deactivate', 'm', '--yes');
    for (const [index, leg] of legs.entries()) placeOf(leg).set(sealed[index]);
    const { client } = await importElsewhere(...legs);
    expect(await read(client)).toEqual(block(2));
  });

  test('a stale leg does not win by matching the copy', async () => {
    const { mirror, client, legs } = await mirrorOn(kind);
    await pass(COPIED_MS);
    await mirror.do('leg', 'fail', 'm', '1', '--yes');
    await client.write(FAR, block(2));
    await client.flush();
    await mirror.kill();
    expect(await read((await importElsewhere(...legs)).client)).toEqual(block(2));
  });

  test.each(['stop', 'crash'])('after a %s, a leg that was mounted is not healed', async (end) => {
    const { mirror, legs } = await mirrorOn(kind);
    await pass(COPIED_MS);
    await (end === 'stop' ? mirror.do('deactivate', 'm', '--yes') : mirror.kill());
    await pass(RESCUE_MS);
    for (const at of [0, FAR]) damage(legs[0], at, block(7));
    const moved = await importElsewhere(...legs);
    expect(blockOn(legs[0])).toEqual(block(7));
    await moved.mirror.run('check', 'm', '--repair', '--from', '0', '--yes');
    expect(await read(moved.client)).toEqual(block(7));
  });

  test('a single leg that was mounted serves what was written to it', async () => {
    const { legs } = await stoppedMirror(kind);
    for (const at of [0, FAR]) damage(legs[0], at, block(7));
    const { mirror, client } = await importElsewhere(legs[0]);
    expect(await read(client)).toEqual(block(7));
    expect((await mirror.status()).unverifiedRanges).toEqual([]);
  });

  test.each(['deleted', 'damaged'])('a start whose table is %s uses the copy', async (how) => {
    const { mirror, legs } = await stoppedMirror(kind);
    const table = path.join(mirror.stateDir, 'm.sums');
    if (how === 'deleted') fs.unlinkSync(table);
    else damage(table, 0);
    corrupt(legs[0]);
    expect(await read(await mirror.serve())).toEqual(block(1));
  });

  test('a start that has no room to restore the table keeps the copies', async () => {
    const { mirror, legs } = await stoppedMirror(kind);
    fs.unlinkSync(path.join(mirror.stateDir, 'm.sums'));
    const { crowdedDisks } = stage.machine.kernel;
    const isOnIt = (directory: string) => directory === mirror.stateDir;
    crowdedDisks.set(HOST, { isOnIt, freePages: 0 });
    await mirror.serve();
    crowdedDisks.clear();
    corrupt(legs[0]);
    await pass(10 * COPIED_MS);
    await mirror.do('deactivate', 'm', '--yes');
    expect(await read(await mirror.serve())).toEqual(block(1));
  });

  test('an idle mirror does not write its copies', async () => {
    const { mirror, legs } = await mirrorOn(kind);
    const countWrites = () =>
      legs.map((leg) => mediumOf(kind === 'disks' ? leg : `${leg}.sums`).writeCount);
    await pass(RESCUE_MS);
    const before = countWrites();
    await pass(2 * RESCUE_MS);
    expect(await copiesOf(mirror)).toEqual(['stored', 'stored']);
    expect(countWrites()).toEqual(before);
  });
});

describe('beside an image', () => {
  test('an image that was copied and then mounted is not healed', async () => {
    const { legs } = await stoppedMirror('images');
    const copies = legs.map((leg) => path.join(scratchDirectory(), path.basename(leg)));
    for (const [index, leg] of legs.entries()) {
      for (const end of ['', '.sums']) fs.writeFileSync(copies[index] + end, contentOf(leg + end));
      Object.assign(fileAt(copies[index]), { attributes: new Map(fileAt(leg).attributes) });
    }
    for (const at of [0, FAR]) damage(copies[0], at, block(7));
    await importElsewhere(...copies);
    expect(blockOn(copies[0])).toEqual(block(7));
  });

  test('a page that is damaged in one copy is taken from the other', async () => {
    const { legs } = await stoppedMirror('images');
    contentOf(`${legs[0]}.sums`).fill(1, BLOCK, 2 * BLOCK);
    corrupt(legs[0]);
    expect(await read((await importElsewhere(...legs)).client)).toEqual(block(1));
  });

  test('another file of that name is neither overwritten nor deleted', async () => {
    const legs = ['a.img', 'b.img'].map((name) => path.join(scratchDirectory(), name));
    fs.writeFileSync(`${legs[0]}.sums`, 'output of sha256sum');
    const { mirror } = await activeMirror(legs, '--size', `${DISK_BYTES}`);
    await poll(() => copiesOf(mirror)).toEqual(['no-room', 'stored']);
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.do('remove', 'm', '--yes');
    expect(fs.readFileSync(`${legs[0]}.sums`, 'utf8')).toBe('output of sha256sum');
    expect(fs.existsSync(`${legs[1]}.sums`)).toBe(false);
  });

  test('the copy follows a replacement and growth, and goes with the checksums', async () => {
    const { mirror, client, legs } = await mirrorOn('images');
    const next = `${legs[1]}.new`;
    await mirror.do('leg', 'replace', 'm', '1', next, '--yes');
    await poll(() => fs.existsSync(`${legs[1]}.sums`)).toBe(false);
    await mirror.do('resize', 'm', `${2 * DISK_BYTES}`, '--grow-legs', '--yes');
    await client.flush();
    await mirror.inSync();
    await mirror.do('deactivate', 'm', '--yes');
    corrupt(legs[0]);
    fs.unlinkSync(`${legs[0]}.sums`);
    const moved = await importElsewhere(legs[0], next);
    expect(await read(moved.client)).toEqual(block(1));
    await moved.mirror.do('set', 'm', 'checksums=off', '--yes');
    expect(fs.existsSync(`${next}.sums`)).toBe(false);
  });

  test('a copy that cannot be written only warns', async () => {
    const { mirror, client, legs } = await mirrorOn('images');
    await pass(COPIED_MS);
    for (const leg of legs) fileAt(`${leg}.sums`).die(false);
    await client.write(FAR, block(2));
    await poll(() => copiesOf(mirror)).toEqual(['failed', 'failed']);
    expect(await mirror.status()).toMatchObject({
      health: 'ok',
      checksumsSurviveSystemDisk: false,
    });
    expect(await mirror.do('events', 'm')).toContain('cannot copy the checksums to');
  });
});

const LUKS = Buffer.from('LUKS\xba\xbe\0\x01'.padEnd(BLOCK, '\0'), 'latin1');

describe('at the end of a disk', () => {
  test('a single LUKS disk serves what was written to it, which no first megabyte shows', async () => {
    const { mirror, client, legs } = await mirrorOn('disks');
    await client.write(0, LUKS);
    await mirror.do('deactivate', 'm', '--yes');
    damage(legs[0], FAR, block(7));
    expect(await read((await importElsewhere(legs[0])).client)).toEqual(block(7));
  });

  test('LUKS data that a shrink has cut off is not overwritten', async () => {
    const legs = [newDisk().path, newDisk().path];
    const { mirror, client } = await activeMirror(legs, '--size', `${DISK_BYTES - BLOCK}`);
    await client.write(0, LUKS);
    await client.write(ROOM_AT, block(5));
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.do('resize', 'm', `${ROOM_AT}`, '--yes');
    await mirror.serve();
    await pass(COPIED_MS);
    for (const leg of legs) expect(blockOn(leg, ROOM_AT)).toEqual(block(5));
  });

  test('a mirror may grow over the room, and then says that it has no copy', async () => {
    const { mirror, legs } = await mirrorOn('disks');
    expect((await mirror.status()).sizeBytes).toBe(ROOM_AT);
    await mirror.do('resize', 'm', `${DISK_BYTES - BLOCK}`, '--yes');
    const data = randomBytes(DISK_BYTES - BLOCK - ROOM_AT);
    await (await mirror.connect()).write(ROOM_AT, data);
    await poll(() => copiesOf(mirror)).toEqual(['no-room', 'no-room']);
    expect(await mirror.do('status', 'm')).toContain('but only on the system disk');
    await mirror.do('deactivate', 'm', '--yes');
    for (const leg of legs) expect(contentOf(leg).subarray(ROOM_AT, -BLOCK)).toEqual(data);
  });

  test('other data in the room stays, unless the disk was given up', async () => {
    const disks = [newDisk(), newDisk()];
    disks[0].medium.bytes.fill(5, ROOM_AT + BLOCK, ROOM_AT + 2 * BLOCK);
    disks[1].medium.bytes.fill(6);
    const legs = disks.map((disk) => disk.path);
    const { mirror } = await activeMirror(legs, '--size', `${FAR + BLOCK}`, '--source', '0');
    await poll(() => copiesOf(mirror)).toEqual(['no-room', 'stored']);
    expect(blockOn(legs[0], ROOM_AT + BLOCK)).toEqual(block(5));
  });
});

describe.each(KINDS)('served %s', (kind) => {
  async function servedMirror(...log: string[]) {
    const files = [0, 1].map(() => {
      if (kind === 'disks') return newDisk().path;
      const file = path.join(scratchDirectory(), 'leg.img');
      fs.writeFileSync(file, Buffer.alloc(DISK_BYTES));
      return file;
    });
    const homes = files.map(() => scratchDirectory());
    const servers = files.map((file, leg) => new ModelLeg(file, log, homes[leg]));
    for (const server of servers) await server.start();
    const uris = servers.map(({ uri }) => uri);
    return { ...(await activeMirror(uris, '--nosync', ...log)), files, homes, servers };
  }

  test('a server that has lost its state directory uses the copy, with a log in etcd', async () => {
    const { mirror, files, homes, servers } = await servedMirror('--log', ETCD);
    await poll(async () => (await mirror.status()).checksumsSurviveSystemDisk).toBe(true);
    await mirror.do('deactivate', 'm', '--yes');
    for (const server of servers) await server.kill('SIGTERM');
    for (const home of homes) fs.rmSync(path.join(home, 'server/legs'), { recursive: true });
    corrupt(files[0]);
    for (const server of servers) await server.start();
    expect(await read(await mirror.serve())).toEqual(block(1));
    await poll(() => blockOn(files[0])).toEqual(block(1));
  });

  test('their copies are no foreign writes, and go with them to another machine', async () => {
    const { mirror, files, servers } = await servedMirror();
    await mirror.do('deactivate', 'm', '--yes');
    await pass(COPIED_MS);
    expect(await mirror.status()).toMatchObject({ problems: [], inSyncRegions: 4 });
    expect(await copiesOf(mirror)).toEqual(['stored', 'stored']);
    for (const server of servers) await server.kill('SIGTERM');
    for (const server of servers) await server.start();
    expect(await mirror.status()).toMatchObject({ problems: [], inSyncRegions: 4 });
    for (const server of servers) await server.kill('SIGTERM');
    corrupt(files[0]);
    expect(await read((await importElsewhere(...files)).client)).toEqual(block(1));
  });

  if (kind === 'images') return;

  test('a mirror may grow over the room of the servers', async () => {
    const { mirror, files, servers } = await servedMirror('--log', ETCD);
    expect((await mirror.status()).sizeBytes).toBe(ROOM_AT);
    await poll(() => copiesOf(mirror)).toEqual(['stored', 'stored']);
    await mirror.do('resize', 'm', `${DISK_BYTES - BLOCK}`, '--yes');
    await mirror.inSync();
    const data = randomBytes(DISK_BYTES - BLOCK - ROOM_AT);
    await (await mirror.connect()).write(ROOM_AT, data);
    await mirror.do('deactivate', 'm', '--yes');
    for (const server of servers) await server.kill('SIGTERM');
    for (const file of files) expect(contentOf(file).subarray(ROOM_AT, -BLOCK)).toEqual(data);
  });

  test('a server does not take data of the mirror for its copy', async () => {
    const { mirror, files, servers } = await servedMirror();
    await poll(() => copiesOf(mirror)).toEqual(['stored', 'stored']);
    const data = Buffer.concat([blockOn(files[0], ROOM_AT), block(5), block(6)]);
    await mirror.do('resize', 'm', `${DISK_BYTES - BLOCK}`, '--yes');
    await mirror.inSync();
    await (await mirror.connect()).write(ROOM_AT, data);
    await mirror.do('deactivate', 'm', '--yes');
    for (const server of servers) await server.kill('SIGTERM');
    for (const server of servers) await server.start();
    await (await mirror.serve()).write(ROOM_AT + 2 * BLOCK, block(6));
    for (const file of files)
      expect(contentOf(file).subarray(ROOM_AT, ROOM_AT + data.length)).toEqual(data);
  });
});
