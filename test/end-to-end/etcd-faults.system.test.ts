/** Whatever etcd answers, daemons and leg servers say so, keep running, and continue when they can. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, vi } from 'vitest';
import { EtcdCluster, noEtcd } from '../cluster/etcd-cluster.ts';
import { missing, testUnless } from '../io/scratch-devices.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { InProcessMirror } from './in-process-mirror.ts';
import { MIB, MIRRORCTL, makeFile } from './scratch-mirror.ts';
import { ServedLeg } from './served-leg.ts';

const test = testUnless(noEtcd ?? missing('etcdctl'));
const QUOTA = ['--quota-backend-bytes', String(4 * MIB)];
const etcd = noEtcd === null ? await EtcdCluster.start(1, ['--bcrypt-cost', '4', ...QUOTA]) : null;
const BLOCK = Buffer.alloc(4096, 0x11);

async function etcdctl(words, input = '') {
  const env = { ETCDCTL_API: '3', ETCDCTL_USER: undefined };
  const common = ['--endpoints', etcd.members[0], '--user', 'root:secret'];
  return (await execa('etcdctl', [...common, ...words.split(' ')], { env, input })).stdout;
}

if (etcd !== null && missing('etcdctl') === null) {
  await etcdctl('user add root:secret');
  await etcdctl('role add mirror');
  await etcdctl('role grant-permission mirror --prefix readwrite /mirrorctl/');
  for (const user of ['daemon', 'a', 'b']) {
    await etcdctl(`user add ${user}:secret`);
    await etcdctl(`user grant-role ${user} mirror`);
  }
  await etcdctl('auth enable');
}

/** The daemon and each server have a user of their own in etcd. */
async function activeMirror(...flags) {
  await etcdctl('del --prefix /mirrorctl/');
  vi.stubEnv('ETCDCTL_USER', 'daemon:secret');
  const legs = await Promise.all(
    ['a', 'b'].map((name) => {
      const file = makeFile(path.join(scratchDirectory(), name), 2 * MIB, 'zero');
      const serve = [MIRRORCTL, 'leg', 'serve', file, '--log', etcd.uri];
      const script = `ETCDCTL_USER=${name}:secret exec "$@" 2>"$0.messages"`;
      return new ServedLeg(file, ['sh', '-c', script, file, ...serve]).start();
    }),
  );
  const uris = legs.map(({ uri }) => uri);
  const mirror = new InProcessMirror(scratchDirectory(), uris);
  await mirror.do('create', 'm', ...uris, '--log', etcd.uri, '--nosync');
  await mirror.activate(...flags);
  return { mirror, legs };
}

/** Returns the function that undoes it. */
async function revokeRole(user) {
  const grant = async () => void (await etcdctl(`user grant-role ${user} mirror`));
  onTestFinished(grant);
  await etcdctl(`user revoke-role ${user} mirror`);
  return grant;
}

const eventually = (read) => expect.poll(read, WAIT_LIMIT);
const messagesOf = ({ file }) => readFileSync(`${file}.messages`, 'utf8');
const attentionOf = async (mirror) => (await mirror.status()).attention.status;

async function expectToContinue(mirror, leg) {
  await eventually(() => messagesOf(leg)).toMatch(/the server uses etcd again\n$/);
  await (await mirror.connect()).write(0, BLOCK);
  await eventually(async () => (await mirror.status()).health).toBe('ok');
}

test('a daemon that etcd refuses reports it, and continues when it is admitted again', async () => {
  const { mirror } = await activeMirror();
  const client = await mirror.connect();
  const grant = await revokeRole('daemon');
  const written = client.write(0, BLOCK);
  await eventually(() => attentionOf(mirror)).toContain('etcd refuses the access');
  expect(await mirror.do('events', 'm')).toContain('dirty log: etcd refuses the access');
  await grant();
  await written;
  await eventually(() => mirror.do('events', 'm')).toContain('etcd can be written again');
});

test('a mirror names the cause when etcd refuses the server of a leg', async () => {
  const { mirror, legs } = await activeMirror('--io-timeout', '10');
  const cause = 'the server cannot use etcd: etcd refuses the access';
  const grant = await revokeRole('b');
  await eventually(() => messagesOf(legs[1])).toContain(cause);
  await eventually(() => attentionOf(mirror)).toContain(cause);
  await eventually(async () => (await mirror.status()).legs[1].cause).toContain(cause);
  expect((await mirror.status()).attention.action).toContain('let its server use etcd');
  expect(await mirror.do('events', 'm')).toMatch(new RegExp(`now offline: .*${cause}`));
  await grant();
  await expectToContinue(mirror, legs[1]);
});

test('a leg server reports that etcd pauses', async () => {
  const { mirror, legs } = await activeMirror();
  onTestFinished(() => etcd.signal(0, 'SIGCONT'));
  etcd.signal(0, 'SIGSTOP');
  await eventually(() => messagesOf(legs[0])).toContain('cannot use etcd: no answer from etcd');
  etcd.signal(0, 'SIGCONT');
  await expectToContinue(mirror, legs[0]);
});

test('a leg server reports a value that it cannot read', async () => {
  const { mirror, legs } = await activeMirror();
  await etcdctl('put /mirrorctl/m/seq/other.1 many');
  await eventually(() => messagesOf(legs[0])).toContain('the key /mirrorctl/m/seq/other.1 in etcd');
  await etcdctl('del /mirrorctl/m/seq/other.1');
  await expectToContinue(mirror, legs[0]);
});

test('a leg server reports that the database of etcd is full', async () => {
  const { mirror, legs } = await activeMirror();
  const fill = () => etcdctl('put /filler', 'x'.repeat(MIB)).catch(({ stderr }) => stderr);
  await eventually(fill).toContain('database space exceeded');
  await eventually(() => messagesOf(legs[0])).toContain(
    'the database of etcd has reached its quota',
  );
  const { header } = JSON.parse(await etcdctl('del /filler --write-out json'));
  for (const words of [`compact --physical ${header.revision}`, 'defrag', 'alarm disarm']) {
    await etcdctl(words);
  }
  await expectToContinue(mirror, legs[0]);
});
