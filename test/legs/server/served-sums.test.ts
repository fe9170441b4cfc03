/** The checksums of a served leg, as an NBD client meets them. */

import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../../simulator/seeded-random.ts';
import { VERDICTS } from '../../../src/core/sums.ts';
import type { Backend, Operation } from '../../../src/io/backend.ts';
import { sumOf } from '../../../src/io/block-sums.ts';
import { readReport } from '../../../src/legs/remote/ask-server.ts';
import { LegServer } from '../../../src/legs/server/leg-server.ts';
import { sealOf } from '../../../src/legs/server/sums/stored-leg-sums.ts';
import { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import {
  COMMAND,
  COMMAND_FLAG,
  COMMAND_VERDICTS,
  LEG_FLAG,
} from '../../../src/nbd/protocol/constants.ts';
import { encodeLabel } from '../../../src/schema/leg-label.ts';
import { readLegSums } from '../../../src/state-dir/read-sums.ts';
import { writeSideFile } from '../../../src/state-dir/side-file.ts';
import { openPath } from '../../nbd/server/data-paths.ts';
import { overwrite } from '../../overwrite-file.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';

const SIZE = 1024 * 1024;
const BLOCK = 4096;
const AT = 5 * BLOCK;
/** The server's own error, which only a mirror gets. */
const FAILS = 'error 84';

const LABEL = {
  ...{ generation: 3, mirror: 'm', name: 'm0', leg: 'b', legs: ['a', 'b'] },
  ...{ sizeBytes: SIZE, regionSizeBytes: 4096, activation: '', ancestors: [], medium: null },
};

let directory: string;
let file: string;
let isCompleting = false;
let fails: (operation: Operation) => boolean;
beforeEach(() => {
  directory = scratchDirectory();
  file = path.join(directory, 'b.img');
  fs.writeFileSync(file, Buffer.alloc(SIZE));
  fails = () => false;
});

const blockOf = (value: number): Buffer => Buffer.alloc(BLOCK, value);
const pathsIn = (stateDir: string) => ({ stateDir, runtimeDir: stateDir });

function withFaults(backend: Backend): Backend {
  return {
    submit(operation, done) {
      if (fails(operation)) return done({ code: 'EIO', message: '' });
      backend.submit(operation, (error) => {
        isCompleting = true;
        done(error);
        isCompleting = false;
      });
    },
    prefetch: () => {},
  };
}

async function connect(name: string): Promise<NbdClient> {
  const client = await NbdClient.connect({ path: path.join(directory, 'b.nbd') }, name);
  onTestFinished(() => client.close());
  return client;
}

const fixtureOf = (version: number): string =>
  path.resolve(import.meta.dirname, `../../../fixtures/sums/leg-version-${version}.sums`);

/** Stops the last server. */
let stop: () => Promise<void>;

async function listen(): Promise<void> {
  const options = { paths: pathsIn(directory), name: 'b', path: file, sizeBytes: null, etcd: null };
  const real = openPath('fs');
  const open = () => ({ ...real, openBackend: (...legs) => withFaults(real.openBackend(...legs)) });
  const server = new LegServer(options, open);
  let closed: Promise<void> | undefined;
  stop = () => (closed ??= server.close());
  onTestFinished(stop);
  await server.listen({ unix: path.join(directory, 'b.nbd') });
}

/** All of the leg has the byte 1, and checksums. */
async function serve(name = 'b/m/1'): Promise<NbdClient> {
  await listen();
  const client = await connect(name);
  await client.write(0, Buffer.alloc(SIZE, 1));
  await client.flush();
  return client;
}

test('a damaged block fails each read that touches it, and no other one', async () => {
  const client = await serve();
  overwrite(file, AT + 100, 'x');
  await expect(client.read(0, SIZE)).rejects.toThrow(FAILS);
  await expect(client.read(AT + BLOCK - 1, 2)).rejects.toThrow(FAILS);
  expect(Buffer.from(await client.read(AT + BLOCK, BLOCK))).toEqual(blockOf(1));
});

test('the server verifies a range on request, and refuses one that is not in its leg', async () => {
  await serve();
  overwrite(file, AT, 'x');
  const control = await connect('b:leg');
  const verify = (words: string) => control.write(0, Buffer.from(`verify ${words}\0`));
  await verify(`0 ${AT}`);
  await expect(verify(`0 ${SIZE}`)).rejects.toThrow(FAILS);
  for (const words of [`1 ${SIZE}`, '-1 2', '0 0', 'x'])
    await expect(verify(words)).rejects.toThrow('error 5');
});

async function verdictsOf(client: NbdClient, offset: number, blocks: number): Promise<number[]> {
  const into = new Uint8Array(blocks);
  await client.request(COMMAND_VERDICTS, offset, blocks * BLOCK, { into });
  return [...into];
}

test('a raw read returns a damaged block, and the verdicts name it', async () => {
  const client = await serve();
  overwrite(file, AT, 'x');
  const into = Buffer.alloc(2);
  await client.request(COMMAND.READ, AT, 2, { into, flags: LEG_FLAG.RAW });
  expect(into.toString()).toBe('x\x01');
  const { verified, corrupt } = VERDICTS;
  expect(await verdictsOf(client, AT - BLOCK, 3)).toEqual([verified, corrupt, verified]);
  await expect(verdictsOf(client, 512, 1)).rejects.toThrow('error 22');
  await expect(verdictsOf(await connect('b:leg'), 0, 1)).rejects.toThrow('error 22');
});

test('a client that is no mirror gets EIO', async () => {
  const client = await serve('b');
  overwrite(file, AT, 'x');
  await expect(client.read(AT, BLOCK)).rejects.toThrow('error 5');
});

test('reads beside writes of any alignment never fail', async () => {
  const client = await serve();
  const random = new SeededRandom(1);
  const requests = Array.from({ length: 3000 }, (_, index) => {
    const [offset, length] = [random.below(8 * BLOCK), 1 + random.below(3 * BLOCK)];
    if (index % 7 === 0) return client.zero(offset, length);
    return index % 2
      ? client.read(offset, length)
      : client.write(offset, Buffer.alloc(length, index));
  });
  await Promise.all(requests);
  expect(Buffer.from(await client.read(0, SIZE)).equals(fs.readFileSync(file))).toBe(true);
  overwrite(file, BLOCK, Buffer.of(~fs.readFileSync(file)[BLOCK]));
  await expect(client.read(BLOCK, 1)).rejects.toThrow(FAILS);
});

test('a damaged block fails until writes have replaced all its parts', async () => {
  const client = await serve();
  overwrite(file, AT, 'x');
  await client.write(AT + 512, Buffer.alloc(BLOCK - 512, 2));
  await expect(client.read(AT, BLOCK)).rejects.toThrow(FAILS);
  await client.write(AT, Buffer.alloc(512, 2));
  expect(Buffer.from(await client.read(AT, BLOCK))).toEqual(blockOf(2));
});

test('a repair can read the sectors that were written into a damaged block, also after a restart', async () => {
  const before = await serve();
  overwrite(file, AT, 'x');
  await before.write(AT + 1024, Buffer.alloc(1024, 2));
  await stop();
  await listen();
  const client = await connect('b/m/1');
  const readUncached = async (offset: number, length: number) => {
    const into = Buffer.alloc(length);
    await client.request(COMMAND.READ, offset, length, { into, flags: COMMAND_FLAG.FUA });
    return into;
  };
  expect(await readUncached(AT + 1025, 1023)).toEqual(Buffer.alloc(1023, 2));
  await expect(readUncached(AT + 1023, 2)).rejects.toThrow(FAILS);
  await expect(readUncached(AT + 2047, 2)).rejects.toThrow(FAILS);
  await expect(client.read(AT + 1024, 512)).rejects.toThrow(FAILS);
});

test('an extent that the file system has lost is not read as zeroes', async () => {
  const client = await serve();
  execFileSync('fallocate', ['--punch-hole', '--offset', `${AT}`, '--length', `${BLOCK}`, file]);
  await expect(client.read(AT, BLOCK)).rejects.toThrow(FAILS);
});

test('a heal that fails leaves the block damaged, and another failed write leaves it readable', async () => {
  const client = await serve();
  overwrite(file, AT, 'x');
  fails = ({ kind }) => kind === 'write';
  await expect(client.write(AT, blockOf(1))).rejects.toThrow('error 5');
  await expect(client.write(0, blockOf(2))).rejects.toThrow('error 5');
  overwrite(file, 0, Buffer.alloc(512, 2));
  await expect(client.read(AT, BLOCK)).rejects.toThrow(FAILS);
  expect((await client.read(0, BLOCK))[0]).toBe(2);
});

test('a failed flush costs only the checksums of the writes since the last one', async () => {
  const client = await serve();
  await client.write(0, blockOf(2));
  fails = ({ kind }) => kind === 'flush';
  await expect(client.flush()).rejects.toThrow('error 5');
  overwrite(file, 0, blockOf(1));
  overwrite(file, AT, 'x');
  expect(Buffer.from(await client.read(0, BLOCK))).toEqual(blockOf(1));
  await expect(client.read(AT, BLOCK)).rejects.toThrow(FAILS);
});

test('the checksums are offered only while no client uses the leg', async () => {
  await serve();
  await expect(connect('b:sums')).rejects.toThrow();
});

test.each([1, 2])('a file of version %i is read', (version) => {
  fs.copyFileSync(fixtureOf(version), path.join(directory, 'b.sums'));
  const stored = readLegSums(pathsIn(directory), 'b');
  if (typeof stored === 'string') throw new Error(stored);
  expect(stored.header).toMatchObject({ isOpen: false, sizeBytes: SIZE });
  const sums = stored.readTable().readPage(0);
  expect([sums[0], sums[1]]).toEqual([sumOf(blockOf(7)), sumOf(blockOf(0))]);
});

test('a crashed server of version 1 keeps all checksums, and its zones that were being written are open', async () => {
  const label = { ...LABEL, protections: 'checksums' };
  const control = await listen().then(() => connect('b:leg'));
  await control.write(0, Buffer.from(`${encodeLabel(label)}\0`));
  await stop();
  const sums = path.join(directory, 'b.sums');
  fs.copyFileSync(fixtureOf(1), sums);
  const [line] = fs.readFileSync(sums, 'latin1').split('\n');
  const seal = sealOf({ label: { ...label, protections: 'checksums unchecked' }, id: '' });
  const resting = `00${'1'.repeat(62)}`;
  writeSideFile(sums, { ...JSON.parse(line), seal, stamp: null, isOpen: true, resting });
  overwrite(file, 0, blockOf(7));
  overwrite(file, AT, 'x');

  await listen();
  const client = await connect('b/m/1');
  const { verified, undecided, corrupt } = VERDICTS;
  const FAR = 20 * BLOCK;
  overwrite(file, FAR, 'x');
  expect(await verdictsOf(client, 0, 6)).toEqual([...Array(5).fill(verified), undecided]);
  expect(await verdictsOf(client, FAR, 1)).toEqual([corrupt]);
  const knowing = { into: Buffer.alloc(1), flags: LEG_FLAG.KNOWS_UNDECIDED };
  await expect(client.request(COMMAND.READ, AT, 1, knowing)).rejects.toThrow('error 85');
  await expect(client.read(AT, 1)).rejects.toThrow(FAILS);

  // The mirror has not resynced such old writes, so only the zone in which all blocks pass is closed.
  const next = await connect('b:leg');
  const { crashToken } = await readReport(next);
  await expect(next.write(0, Buffer.from('in-sync other\0'))).rejects.toThrow('error 5');
  await next.write(0, Buffer.from(`in-sync ${crashToken}\0`));
  const isClosed = () => {
    const stored = readLegSums(pathsIn(directory), 'b');
    return typeof stored !== 'string' && stored.readTable().openRanges;
  };
  await expect.poll(isClosed, WAIT_LIMIT).toEqual([{ offset: 4 * BLOCK, length: 4 * BLOCK }]);
  expect(await verdictsOf(client, AT, 1)).toEqual([undecided]);
});

test('a write to a part of a block begins when its read ends, because the ring runs no promise', async () => {
  const client = await serve();
  const begun: boolean[] = [];
  fails = ({ kind }) => {
    if (kind === 'write') begun.push(isCompleting);
    return false;
  };
  await client.write(AT, Buffer.alloc(512, 2));
  expect(begun).toEqual([true]);
});
