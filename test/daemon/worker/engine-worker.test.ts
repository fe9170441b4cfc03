/** The engine worker, controlled by the messages of the main thread. */
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { expect, test, vi } from 'vitest';
import { byteCount, legIndex, regionCount } from '../../../src/core/units.ts';
import { KnownClients } from '../../../src/daemon/known-clients.ts';
import { V8_FLAGS } from '../../../src/daemon/worker/v8-flags.ts';
import type { WorkerClient } from '../../../src/daemon/worker/worker-client.ts';
import type { EngineStart, FromWorker } from '../../../src/daemon/worker/worker-messages.ts';
import type { MirrorEvent } from '../../../src/engine/effect.ts';
import { openDevices } from '../../../src/io/open/open-device.ts';
import { deviceRequests } from '../../../src/legs/open-legs.ts';
import { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import type { MirrorDefinition } from '../../../src/schema/definition.ts';
import { viewBytes } from '../../../src/schema/status/engine-counters.ts';
import { scratchFile } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { HOME } from '../../state-dir/example-definition.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';

/** The built thread starts much faster than that of the sources. */
const built: { WorkerClient: typeof WorkerClient } = await import(
  path.resolve(import.meta.dirname, '../../../dist/cli/chunks/worker-client.js')
);

const LATE_MS = 100;

/** The first read of leg 1 exceeds the time limit, and ends after `delayMs`. */
function startIn(directory: string, delayMs: number): EngineStart {
  const legs = ['a', 'b'].map((name) => ({
    path: scratchFile(directory, name, HOME.sizeBytes),
    offsetBytes: byteCount(0),
  }));
  const definition: MirrorDefinition = {
    ...HOME,
    legs,
    log: { type: 'core' },
    readPolicy: 'leg:1',
  };
  const once = { verb: 'read', range: null, times: 1 } as const;
  const faults = [{ ...once, text: '', target: legIndex(1), kind: { delayMs } }] as const;
  return {
    ...{ definition, legs: openDevices(deviceRequests(definition, 'write')) },
    ...{ log: null, shared: null, area: null, syncIntent: 'nosync' },
    ...{
      missing: [],
      blank: [],
      lost: [],
      damage: [],
      intact: [],
      primary: legIndex(0),
      readOnly: false,
    },
    gate: new KnownClients(
      { stateDir: directory, runtimeDir: directory },
      definition,
      false,
      'unwritten',
    ).serve(() => {}),
    listen: [{ unix: path.join(directory, 'nbd') }],
    io: { backend: 'fs', direct: false, timeoutMs: LATE_MS, comparesCopies: false, faults },
    view: new SharedArrayBuffer(viewBytes(regionCount(128))),
    ...{ throttle: null, keptBytesMax: 0, sums: null, changes: null },
    views: { listen: [], failure: null, scratch: directory },
  };
}

test('this version of V8 knows the flags of the worker', () => {
  const flags = Object.values(V8_FLAGS).flat();
  const node = spawnSync(process.execPath, [...flags, '--eval', '0'], { encoding: 'utf8' });
  expect(node).toMatchObject({ status: 0, stderr: '' });
});

test('a leg that comes back online during a suspension is reported to the next engine only', async () => {
  let delayMs = 1_000;
  while (!(await testReturnDuringSuspension(delayMs))) delayMs *= 2;
});

test.each([false, true])(
  'during a change of the table, recovery counts as paused only if it was: %s',
  async (paused) => {
    const exited = Promise.withResolvers<void>();
    const serving = Promise.withResolvers<void>();
    const worker = new built.WorkerClient(startIn(scratchDirectory(), 0), {
      message: ({ kind }) => {
        if (kind === 'resumed') worker.post({ kind: 'serve' });
        if (kind === 'serving') serving.resolve();
        if (kind === 'writeState') worker.post({ kind: 'stateWritten', ok: true });
      },
      error: exited.reject,
      exit: exited.resolve,
    });
    await serving.promise;
    if (paused) await worker.run({ command: 'pauseRecovery' });
    await worker.suspend();
    const { recovery } = await worker.run({ command: 'snapshot' });
    worker.terminate();
    await exited.promise;
    expect(recovery.paused).toBe(paused);
  },
);

/** Returns false if the leg was back before the suspension, which proves nothing. */
async function testReturnDuringSuspension(delayMs: number): Promise<boolean> {
  const directory = scratchDirectory();
  const start = startIn(directory, delayMs);
  const events: MirrorEvent[] = [];
  const exited = Promise.withResolvers<void>();
  const serving = Promise.withResolvers<void>();
  const handleMessage = (message: FromWorker) => {
    if (message.kind === 'resumed') worker.post({ kind: 'serve' });
    if (message.kind === 'serving') serving.resolve();
    if (message.kind === 'writeState') worker.post({ kind: 'stateWritten', ok: true });
    if (message.kind === 'event') events.push(message.event);
  };
  const worker = new built.WorkerClient(start, {
    message: handleMessage,
    error: exited.reject,
    exit: exited.resolve,
  });
  await serving.promise;
  const client = await NbdClient.connect({ path: path.join(directory, 'nbd') }, HOME.name);
  await client.read(0, 512);
  const suspended = await worker.suspend();
  const isInTime = suspended?.online.includes(legIndex(1)) === false;
  if (isInTime) await testNextEngine(worker, start, events, delayMs);
  client.close();
  worker.terminate();
  await exited.promise;
  return isInTime;
}

async function testNextEngine(
  worker: WorkerClient,
  { definition, legs, view }: EngineStart,
  events: readonly MirrorEvent[],
  delayMs: number,
): Promise<void> {
  const returns = () => events.filter(({ event }) => event === 'legOnline');
  const { now } = await worker.readRegion(0);
  await vi.waitUntil(async () => (await worker.readRegion(0)).now >= now + delayMs, WAIT_LIMIT);
  expect(returns()).toEqual([]);
  const table = { definition, legs, log: null, known: [0, 1].map(legIndex), missing: [], view };
  await worker.load(table);
  worker.post({ kind: 'serve' });
  await vi.waitUntil(() => returns().length > 0, WAIT_LIMIT);
  expect(returns()).toEqual([{ event: 'legOnline', leg: 1 }]);
}

test.each([
  { readOnly: false, isEnded: true },
  { readOnly: true, isEnded: false },
])(
  'only a writable mirror ends a replacement whose new leg is in sync: %o',
  async ({ readOnly, isEnded }) => {
    const start = startIn(scratchDirectory(), 0);
    const [leaving, staying] = start.definition.legs;
    const definition = { ...start.definition, legs: [{ ...leaving, stage: 'leaving' }, staying] };
    const kinds: string[] = [];
    const exited = Promise.withResolvers<void>();
    const message = ({ kind }: FromWorker) => {
      kinds.push(kind);
      if (kind === 'resumed') worker.post({ kind: 'serve' });
    };
    const worker = new built.WorkerClient(
      { ...start, definition, readOnly },
      { message, error: exited.reject, exit: exited.resolve },
    );
    await vi.waitUntil(() => kinds.includes('serving'), WAIT_LIMIT);
    // The worker looks for it at each tick.
    const { now } = await worker.readRegion(0);
    await vi.waitUntil(async () => (await worker.readRegion(0)).now > now, WAIT_LIMIT);
    worker.terminate();
    await exited.promise;
    expect(kinds.includes('legReplaced')).toBe(isEnded);
  },
);
