/** How the client of etcd connects, with servers that answer as certain members do. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Http2Server, ServerHttp2Stream } from 'node:http2';
import { createSecureServer, createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { Client, credentials } from '@grpc/grpc-js';
import { execa } from 'execa';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { EtcdAccess } from '../../src/cluster/etcd/etcd-access.ts';
import { EtcdClient } from '../../src/cluster/etcd/etcd-client.ts';
import { EtcdLease, findLeaseMsMax } from '../../src/cluster/etcd/etcd-lease.ts';
import { ownCertificateExpiresMs } from '../../src/cluster/etcd/etcd-members.ts';
import { methodOf } from '../../src/cluster/etcd/etcd-messages.ts';
import { missing, testUnless } from '../io/scratch-devices.ts';
import { LOADER } from '../loader/options.ts';
import { Authority, noOpenssl } from '../nbd/certificates.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { EtcdCluster, noEtcd } from './etcd-cluster.ts';

const PERMISSION_DENIED = 7;
const FAILED_PRECONDITION = 9;
const LEARNER_REFUSAL = 'etcdserver: rpc not supported for learner';
const LIMITS = { timeoutMs: WAIT_LIMIT.timeout };

const slowElections =
  noEtcd === null ? await EtcdCluster.start(1, ['--election-timeout', '14000']) : null;

const learning = noEtcd === null ? await EtcdCluster.start(1) : null;

/** Returns the address of a member that refuses each call. */
async function member(status: number, message: string, server: Http2Server = createServer()) {
  server.on('stream', (stream: ServerHttp2Stream) => {
    const headers = { 'grpc-status': status, 'grpc-message': message };
    stream.on('error', () => {}).resume();
    stream.respond({ 'content-type': 'application/grpc', ...headers }, { endStream: true });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const voter = (server?: Http2Server) => member(PERMISSION_DENIED, 'reached', server);

function call(members: string[], tls: EtcdAccess['tls'] = null, limits = LIMITS) {
  const client = new EtcdClient({ members, tls, user: null });
  onTestFinished(() => client.close());
  return client.call('Range', { key: Buffer.from('/') }, limits);
}

test('a learner of etcd 3.6 is left for another member', async () => {
  const learner = await member(FAILED_PRECONDITION, LEARNER_REFUSAL);
  await expect(call([learner, await voter()])).rejects.toThrow('reached');
});

testUnless(noEtcd ?? missing('etcdctl'))('a real learner refuses with the same words', async () => {
  const cluster = learning as EtcdCluster;
  const learner = await cluster.addLearner();
  const grpc = new Client(learner, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  onTestFinished(() => grpc.close());
  const { path: method, encode, decode } = methodOf('Range');
  const refusal = () =>
    new Promise((resolve) => {
      const request = { key: Buffer.from('/') };
      grpc.makeUnaryRequest(method, encode, decode, request, (error) => resolve(error?.details));
    });
  await expect.poll(refusal, WAIT_LIMIT).toBe(LEARNER_REFUSAL);
  expect(await call([learner, ...cluster.members])).toMatchObject({ kvs: [] });
});

testUnless(noEtcd)('a watch can be ended as soon as a call is answered', async () => {
  const program = path.join(import.meta.dirname, 'cancel-at-answer.ts');
  const words = [process.execPath, ...LOADER, program, ...(learning as EtcdCluster).members];
  // A process that hangs there takes hundreds of megabytes a second.
  const limited = ['--core=0', '--data=1500000000', ...words];
  const { stdout } = await execa('prlimit', limited, { timeout: WAIT_LIMIT.timeout });
  expect(stdout).toBe('done');
});

test.each(['http_proxy', 'https_proxy'])('%s does not divert a local connection', async (name) => {
  const proxy = createServer();
  const connections = vi.fn((socket) => socket.destroy());
  proxy.on('connection', connections);
  for (const other of ['https_proxy', 'grpc_proxy', 'no_proxy', 'NO_PROXY'])
    vi.stubEnv(other, undefined);
  vi.stubEnv(name, `http://${await voter(proxy)}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  await call([await voter()], null, { timeoutMs: 0 }).catch(() => {});
  expect(connections).not.toHaveBeenCalled();
});

testUnless(noOpenssl)('with TLS, an address is checked, but not sent as a name', async () => {
  const names: string[] = [];
  const start = async (address: string) => {
    const { directory } = new Authority(path.join(scratchDirectory(), 'ca')).sign(
      'server',
      `localhost,IP:${address}`,
    );
    const read = (name: string) => readFileSync(path.join(directory, `${name}.pem`), 'utf8');
    const server = createSecureServer({ key: read('server-key'), cert: read('server-cert') });
    server.on('secureConnection', (socket) => names.push(String(socket.servername)));
    const tls = { authority: path.join(directory, 'ca-cert.pem'), certificate: null, key: null };
    return { members: [await voter(server as unknown as Http2Server)], tls };
  };
  const [right, wrong] = [await start('127.0.0.1'), await start('127.0.0.2')];
  await expect(call(right.members, right.tls)).rejects.toThrow('reached');
  await expect(call(wrong.members, wrong.tls, { timeoutMs: 0 })).rejects.toThrow('no answer');
  expect(names).not.toContain('127.0.0.1');
});

testUnless(noEtcd)('a dead machine is waited for as long as etcd grants a lease', async () => {
  const client = (slowElections as EtcdCluster).connect();
  expect(await findLeaseMsMax(client, LIMITS)).toBe(26_000);
  const lease = await EtcdLease.grant(client, 3, LIMITS);
  expect(lease.seconds).toBe(21);
  await lease.revoke(LIMITS);
});

testUnless(noOpenssl)('a client uses its certificate as soon as it is renewed', async () => {
  const authority = new Authority(path.join(scratchDirectory(), 'ca'));
  authority.sign('server').sign('client', 'localhost', true);
  const file = (name: string) => path.join(authority.directory, `${name}.pem`);
  const [key, cert, ca] = ['server-key', 'server-cert', 'ca-cert'].map((name) =>
    readFileSync(file(name)),
  );
  const server = createSecureServer({ key, cert, ca, requestCert: true });
  const address = (await voter(server as unknown as Http2Server)).replace('127.0.0.1', 'localhost');
  const tls = {
    authority: file('ca-cert'),
    certificate: file('client-cert'),
    key: file('client-key'),
  };
  const endMs = () => ownCertificateExpiresMs({ members: [], tls, user: null });
  expect(endMs()).toBeLessThanOrEqual(Date.now());
  const called = call([address], tls);
  authority.sign('client');
  await expect(called).rejects.toThrow('reached');
  expect(endMs()).toBeGreaterThan(Date.now());
});
