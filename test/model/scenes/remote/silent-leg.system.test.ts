/** A remote leg falls silent, or only seems to, while the mirror has the default time limit. */
import { beforeEach, describe, expect, test } from 'vitest';
import { SECTOR } from '../../machine/files.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import {
  bootNewMachine,
  ETCD,
  eventually,
  fileAt,
  fs,
  KIB,
  nowMs,
  poll,
  scratchDirectory,
} from '../support/stage.ts';

const SIZE = 64 * KIB;
/** Well below `--io-timeout`. */
const WAIT_MS_MAX = 20_000;

const newLeg = () => makeFile(`${scratchDirectory()}/leg.img`, SIZE, 'zero');

function serve(flags: string[] = []): Promise<ModelLeg> {
  const file = newLeg();
  return new ModelLeg(file, flags).start();
}

async function activate(legs: string[], ...flags: string[]): Promise<ModelMirror> {
  const mirror = new ModelMirror(scratchDirectory(), legs);
  await mirror.do('create', 'm', ...legs, '--nosync', '--plain', '--yes', ...flags);
  await mirror.activate();
  return mirror;
}

/** Returns the milliseconds that the write took. */
async function write(mirror: ModelMirror, bytes = 4 * KIB): Promise<number> {
  const client = await mirror.connect();
  const start = nowMs();
  await client.write(0, Buffer.alloc(bytes, 7));
  client.close();
  return nowMs() - start;
}

async function expectReturn(mirror: ModelMirror, file: string): Promise<void> {
  await poll(() => mirror.do('events', 'm')).toContain('online again');
  await mirror.inSync();
  expect(fs.readFileSync(file)[0]).toBe(7);
}

async function expectToOutlastStop(
  mirror: ModelMirror,
  server: Pick<ModelLeg, 'file' | 'signal'>,
): Promise<void> {
  await write(mirror, KIB);
  server.signal('SIGSTOP');
  expect(await write(mirror)).toBeLessThan(WAIT_MS_MAX);
  server.signal('SIGCONT');
  await expectReturn(mirror, server.file);
  expect(fs.readFileSync(server.file)[4 * KIB - 1]).toBe(7);
}

beforeEach(bootNewMachine);

test('an idle mirror notices a stopped server, and takes the leg back', async () => {
  const server = await serve();
  const mirror = await activate([newLeg(), server.uri]);
  server.signal('SIGSTOP');
  const cause = 'the server does not answer';
  await poll(() => mirror.do('events', 'm')).toContain(cause);
  expect(await mirror.do('status', 'm')).toContain(`is offline: ${cause}`);
  await write(mirror);
  server.signal('SIGCONT');
  await expectReturn(mirror, server.file);
});

test('with a log in etcd, a stopped primary is replaced', async () => {
  const log = ['--log', ETCD];
  const [first, second] = await Promise.all([serve(log), serve(log)]);
  await expectToOutlastStop(await activate([first.uri, second.uri], ...log), first);
});

/** The link is down until a write has gone on without the leg. */
async function drop(mirror: ModelMirror, server: ModelLeg): Promise<void> {
  server.signal('SIGSTOP');
  await write(mirror);
  server.signal('SIGCONT');
}

const causeOf = async (mirror: ModelMirror) => (await mirror.status()).legs[1]?.cause ?? '';

/** Ends while the leg answers again, and has to wait for 16 seconds. */
async function flap(log: string[]) {
  const servers = await Promise.all([serve(log), serve(log)]);
  const mirror = await activate([servers[0].uri, servers[1].uri], '--region-size', '8k', ...log);
  for (let count = 0; count < 4; count += 1) {
    await drop(mirror, servers[1]);
    await mirror.inSync();
  }
  await drop(mirror, servers[1]);
  await poll(() => causeOf(mirror)).toContain('is taken back ever later');
  return { mirror, servers, since: nowMs() };
}

describe.each([
  ['a disk log', []],
  ['a log in etcd', ['--log', ETCD]],
])('with %s, a leg behind a link that keeps dropping', (_, log) => {
  test('stays out ever longer, so that the next drop delays no write', async () => {
    const { mirror, servers, since } = await flap(log);
    servers[1].signal('SIGSTOP');
    expect(await write(mirror)).toBeLessThan(1_000);
    servers[1].signal('SIGCONT');
    await mirror.inSync();
    expect(nowMs() - since).toBeGreaterThan(10_000);
  });

  test('returns immediately with the advised command', async () => {
    const { mirror, since } = await flap(log);
    expect(await mirror.do('status', 'm')).toContain('mirrorctl recovery resume m');
    await mirror.do('recovery', 'resume', 'm');
    await poll(async () => (await mirror.status()).legs[1]?.state).not.toBe('out');
    expect(nowMs() - since).toBeLessThan(8_000);
  });
});

test('a leg that keeps leaving returns immediately when only it can read some bytes', async () => {
  const { mirror, servers, since } = await flap([]);
  fileAt(servers[0].file).unreadable.add((32 * KIB) / SECTOR);
  const client = await mirror.connect();
  await eventually(() => client.read(32 * KIB, 4 * KIB));
  expect(nowMs() - since).toBeLessThan(8_000);
});

test('a leg that keeps leaving returns immediately when no other one answers', async () => {
  const { mirror, servers, since } = await flap([]);
  await servers[0].kill();
  await poll(() => causeOf(mirror)).not.toContain('is taken back ever later');
  expect(nowMs() - since).toBeLessThan(8_000);
});
