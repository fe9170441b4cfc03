/**
 * cancel-at-answer.ts HOST:PORT: ends a watch as soon as etcd has answered a call whose request is not
 * complete yet, as a deactivation may. Prints `done` unless it hangs.
 */
import { setImmediate } from 'node:timers/promises';
import { EtcdClient, EtcdWatch } from '../../src/cluster/etcd/etcd-client.ts';

const LIMITS = { timeoutMs: 60_000 };
const KEY = { key: Buffer.from('/cancelled/key') };
/** One of these numbers of promise jobs lies between the request and its end. */
const JOBS_MAX = 12;
/** etcd mostly answers in this time. If it does not, the round shows nothing. */
const ANSWER_MS = 30;

const connect = () => new EtcdClient({ members: process.argv.slice(2), tls: null, user: null });
const [writer, ...clients] = [connect(), connect(), connect()];
const changeKey = () => writer.call('Txn', { success: [{ requestPut: KEY }] }, LIMITS);

function blockUntilAnswered() {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ANSWER_MS);
}

/** Resolves when the watch has reported a change, and so has its stream. */
async function openWatch(client, handleChange) {
  const { header } = await changeKey();
  const opened = Promise.withResolvers();
  const watch = new EtcdWatch(client, '/cancelled/', header.revision - 1, {
    changed: () => {
      opened.resolve();
      handleChange();
    },
    compacted: () => {},
  });
  await opened.promise;
  return watch;
}

async function callBetween(client, [before, after], jobs) {
  const answered = client.call('Range', KEY, LIMITS);
  for (let job = 0; job < jobs; job += 1) await null;
  // An immediate reset would send the request without its end.
  before.close();
  blockUntilAnswered();
  await answered;
  after.close();
}

async function runRound(jobs) {
  const called = Promise.withResolvers();
  const watches = [];
  let isArmed = false;
  // The client that reads first calls with the other, whose socket is read next, before it is written.
  const callWith = (other) => () => {
    if (!isArmed) return;
    isArmed = false;
    called.resolve(callBetween(clients[other], watches[other], jobs));
  };
  for (const [index, client] of clients.entries()) {
    const handleChange = callWith(1 - index);
    watches.push([await openWatch(client, handleChange), await openWatch(client, handleChange)]);
  }
  isArmed = true;
  const written = changeKey();
  await setImmediate();
  await setImmediate();
  blockUntilAnswered();
  await Promise.all([written, called.promise]);
  for (const watch of watches.flat()) watch.close();
}

for (let jobs = 0; jobs < JOBS_MAX; jobs += 1) await runRound(jobs);
for (const client of [writer, ...clients]) client.close();
console.log('done');
