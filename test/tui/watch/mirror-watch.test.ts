import { expect, onTestFinished, test } from 'vitest';
import { MirrorError } from '../../../src/core/errors.ts';
import { RegionBitset } from '../../../src/engine/log/region-bitset.ts';
import { MirrorWatch } from '../../../src/tui/watch/mirror-watch.ts';
import { VirtualTime } from '../../../src/tui/watch/virtual-time.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { ScriptedEngine } from '../scripted-engine.ts';

test('the age of a problem is that of its alert, not that of the watch', async () => {
  const attention = { status: 'b.img is missing', action: 'attach its disk' };
  const engine = new ScriptedEngine(8, { health: 'degraded', attention });
  const at = new Date(Date.now() - 5 * 3600_000).toISOString();
  const fields = { health: 'degraded', reason: 'change' };
  const events = [{ number: 1, at, kind: 'bad', event: 'health-changed', text: '', fields }];
  const ask = async (request) => (request.ask === 'events' ? { events } : engine.ask(request));
  const watch = new MirrorWatch({ name: 'm0', kind: 'live', open: () => ({ ask, close() {} }) });
  onTestFinished(() => watch.close());
  watch.start();
  await expect.poll(() => watch.snapshot.connection, WAIT_LIMIT).toBe('open');
  expect(Math.round((watch.snapshot.at - watch.snapshot.alarmSince) / 3600)).toBe(5);
});

test('a status expires while its source hangs, and returns with the next answer', async () => {
  const [engine, time] = [new ScriptedEngine(8), new VirtualTime()];
  let gate = Promise.resolve();
  const ask = (request) => gate.then(() => engine.ask(request));
  const source = { name: 'm0', kind: 'live', open: () => ({ ask, close() {} }) };
  const watch = new MirrorWatch(source, time.now, time.setTimer);
  const safetyAfter = (seconds) =>
    time.run(seconds).then(() => watch.snapshot.status.verdict.safety);
  watch.start();
  expect(await safetyAfter(10)).toBe('safe');
  const hang = Promise.withResolvers();
  gate = hang.promise;
  expect(await safetyAfter(7)).toBe('unknown');
  hang.resolve();
  expect(await safetyAfter(1)).toBe('safe');
});

test('a mirror in etcd that does not answer is not blamed on its daemon alone', async () => {
  const log = { ...RUNNING.log, type: 'etcd' };
  const [engine, time] = [new ScriptedEngine(8, { log }), new VirtualTime()];
  let ask = (request) => engine.ask(request);
  const source = { name: 'm0', kind: 'live', open: () => ({ ask: (one) => ask(one), close() {} }) };
  const watch = new MirrorWatch(source, time.now, time.setTimer);
  watch.start();
  await time.run(2);
  ask = () => new Promise(() => {});
  await time.run(7);
  expect(watch.snapshot.connectionError.message).toBe('etcd or a daemon does not answer');
});

test.each([0, 8])(
  'an inactive status that took %d s expires only when its store hangs',
  async (seconds) => {
    const time = new VirtualTime();
    const { status } = await new ScriptedEngine(8, { active: false }).ask({ ask: 'status' });
    const stored = { status, events: [], outlook: {}, inSync: new RegionBitset(8), differing: [] };
    let delayMs = seconds * 1000;
    const readStored = () => new Promise((done) => time.setTimer(delayMs, () => done(stored)));
    const ask = () => Promise.reject(new MirrorError('ENGINE_UNREACHABLE', 'not active'));
    const source = { name: 'm0', kind: 'live', open: () => ({ ask, close() {} }), readStored };
    const watch = new MirrorWatch(source, time.now, time.setTimer);
    const shown = new Set();
    watch.onChange = () => shown.add(watch.snapshot.status.verdict.safety);
    watch.start();
    await time.run(30);
    expect([...shown]).toEqual(['safe']);
    delayMs = 300_000;
    await time.run(2 * seconds + 7);
    expect([...shown]).toEqual(['safe', 'unknown']);
    // One late answer does not excuse the next.
    await time.run(320);
    expect(watch.snapshot.status.verdict.safety).toBe('unknown');
  },
);
