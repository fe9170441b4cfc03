/** Tests that a session at a limit pauses its client instead of refusing requests. */
import { describe, expect, test } from 'vitest';
import type { MemoryLimits } from '../../../src/nbd/server/memory-budget.ts';
import { MEMORY_LIMITS, MemoryBudget } from '../../../src/nbd/server/memory-budget.ts';
import { option, request } from '../protocol/client-messages.ts';
import { FakeClient } from './fake-client.ts';
import { MemoryMirror } from './memory-mirror.ts';

const READ = 0;
const WRITE = 1;
const FLUSH = 3;
const LIST = 3;

const MIB = 1024 * 1024;

const createSuspendedMirror = () => new MemoryMirror({ sizeBytes: 64 * MIB, isSuspended: true });
const createBudget = (limits: Partial<MemoryLimits>) =>
  new MemoryBudget({ ...MEMORY_LIMITS, ...limits });

describe('requests in flight', () => {
  test('of 100 large writes only as many as fit are in flight, and all complete', () => {
    const client = new FakeClient({ mirror: createSuspendedMirror() });
    const payload = Buffer.alloc(8 * MIB, 1);
    let done = 0;
    for (let cookie = 0; cookie < 100; cookie += 1) {
      client.send(request({ command: WRITE, length: payload.length, cookie }), payload);
      expect(client.budget.usedBytes).toBeLessThanOrEqual(MEMORY_LIMITS.connectionBytesMax + 28);
      expect(client.mirror.pending.length).toBeLessThanOrEqual(7);
      while (client.transport.paused) {
        client.mirror.complete(0);
        client.settle();
        done += client.replies().filter(({ error }) => error === 0).length;
      }
    }
    client.mirror.completeAll();
    client.settle();
    expect(done + client.replies().length).toBe(100);
    expect(client.budget.usedBytes).toBe(0);
  });

  test('the number of requests in flight is limited', () => {
    const client = new FakeClient({ mirror: createSuspendedMirror() });
    client.request(...Array.from({ length: 3000 }, (_, cookie) => ({ command: FLUSH, cookie })));
    expect(client.mirror.pending.length).toBe(MEMORY_LIMITS.requestsInFlightMax);
    expect(client.transport.paused).toBe(true);
    while (client.mirror.pending.length > 0) {
      client.mirror.completeAll();
      client.settle();
    }
    expect(client.replies().map(({ cookie }) => cookie)).toEqual([...Array(3000).keys()]);
    expect(client.transport.paused).toBe(false);
  });

  test('1000 requests that complete immediately are all answered with a budget for fewer', () => {
    const budget = createBudget({ totalBytesMax: 100_000 });
    const client = new FakeClient({ budget });
    client.request(...Array.from({ length: 1000 }, (_, cookie) => ({ command: FLUSH, cookie })));
    client.settle();
    expect(client.replies().length).toBe(1000);
    expect(client.transport.paused).toBe(false);
  });

  test('a limit that is reached within a batch ends with that batch', () => {
    const client = new FakeClient({ budget: createBudget({ requestsInFlightMax: 3 }) });
    const write = { command: WRITE, length: 512, payload: Buffer.alloc(512) };
    client.request(...Array.from({ length: 10 }, (_, cookie) => ({ ...write, cookie })));
    expect(client.replies().length).toBe(10);
    expect(client.transport.paused).toBe(false);
  });

  test('a request that uses almost all memory of its connection is processed', () => {
    const budget = createBudget({ connectionBytesMax: 33 * MIB });
    const client = new FakeClient({ mirror: createSuspendedMirror(), budget });
    client.request({ command: READ, length: 32 * MIB, cookie: 1 });
    client.request({ command: READ, length: 32 * MIB, cookie: 2 });
    expect(client.mirror.pending.length).toBe(1);
    client.mirror.completeAll();
    client.settle();
    expect(client.mirror.pending.length).toBe(1);
  });
});

describe('unsent replies', () => {
  test('a client that does not read is paused, and gets all replies when it reads again', () => {
    const client = new FakeClient({ mirror: new MemoryMirror({ sizeBytes: 64 * MIB }) });
    client.setReading(false);
    const length = 128 * 1024;
    for (let cookie = 0; cookie < 1000; cookie += 1) {
      client.send(client.encode({ command: READ, length, cookie }));
    }
    const limit = MEMORY_LIMITS.unsentBytesMax + length + 28;
    expect(client.transport.unsentBytes).toBeLessThanOrEqual(limit);
    expect(client.budget.usedBytes).toBeLessThanOrEqual(limit + 28);
    expect(client.transport.paused).toBe(true);
    client.setReading(true);
    expect(client.replies().length).toBe(1000);
    expect(client.budget.usedBytes).toBe(0);
  });

  test('a client that does not read is also paused in the handshake', () => {
    const client = new FakeClient({ handshake: false });
    client.send(Buffer.from([0, 0, 0, 3]));
    client.setReading(false);
    const options = Buffer.concat(Array.from({ length: 4096 }, () => option(LIST)));
    for (let k = 0; k < 10; k += 1) client.send(options);
    expect(client.transport.unsentBytes).toBeLessThan(2 * MEMORY_LIMITS.unsentBytesMax);
    expect(client.transport.paused).toBe(true);
    client.setReading(true);
    expect(client.transport.paused).toBe(false);
    expect(client.undelivered.length).toBe(0);
  });
});

test('requests beyond the limit are answered after the client has closed its sending side', () => {
  const client = new FakeClient({
    mirror: createSuspendedMirror(),
    budget: createBudget({ requestsInFlightMax: 2 }),
  });
  client.request(...[1, 2, 3].map((cookie) => ({ command: FLUSH, cookie })));
  client.session.inputEnded();
  client.mirror.completeAll();
  client.settle();
  client.mirror.completeAll();
  client.settle();
  expect(client.replies().map(({ cookie }) => cookie)).toEqual([1, 2, 3]);
  expect(client.transport.ended).toBe(true);
});

describe('the payload of a refused write', () => {
  test('is discarded as it is received', () => {
    const client = new FakeClient({ mirror: createSuspendedMirror() });
    const length = 64 * MIB;
    client.send(request({ command: WRITE, length, cookie: 1 }));
    const chunk = Buffer.alloc(64 * 1024);
    for (let sent = 0; sent < length; sent += chunk.length) {
      client.send(chunk);
      expect(client.budget.usedBytes).toBeLessThan(100);
    }
    client.request({ command: FLUSH, cookie: 2 });
    expect(client.replies()).toMatchObject([{ cookie: 1, error: 22 }]);
    expect(client.mirror.pending).toMatchObject([{ verb: 'flush' }]);
  });

  test('is received completely before the write is refused', () => {
    const client = new FakeClient({ mirror: createSuspendedMirror() });
    client.send(request({ command: WRITE, offset: 64 * MIB, length: 100, cookie: 1 }));
    client.send(Buffer.alloc(99));
    expect(client.replies()).toEqual([]);
    client.send(Buffer.alloc(1));
    expect(client.replies()).toMatchObject([{ cookie: 1, error: 28 }]);
  });
});

const limits = { connectionBytesMax: 8 * MIB, totalBytesMax: 12 * MIB };

describe('several clients with one budget', () => {
  test('a client waits while another one uses the memory, and is served afterwards', () => {
    const budget = createBudget(limits);
    const mirror = createSuspendedMirror();
    const [first, second] = [
      new FakeClient({ mirror, budget }),
      new FakeClient({ mirror, budget }),
    ];
    first.request({ command: READ, length: 7 * MIB, cookie: 1 });
    second.request({ command: READ, length: 7 * MIB, cookie: 2 });
    expect(mirror.pending.length).toBe(1);
    expect(second.transport.paused).toBe(true);
    mirror.completeAll();
    first.settle();
    second.settle();
    expect(mirror.pending.length).toBe(1);
    mirror.completeAll();
    second.settle();
    expect(second.replies().map(({ cookie, error }) => [cookie, error])).toEqual([[2, 0]]);
    expect(budget.usedBytes).toBe(0);
  });

  test('a client at a limit of its own does not block the next one in the queue', () => {
    const budget = createBudget({ ...limits, unsentBytesMax: MIB });
    const mirror = createSuspendedMirror();
    const [busy, notReading, next] = [1, 2, 3].map(() => new FakeClient({ mirror, budget }));
    notReading?.setReading(false).request({ command: READ, length: 2 * MIB });
    busy?.request({ command: READ, length: 7 * MIB });
    notReading?.request({ command: READ, length: 5 * MIB });
    next?.request({ command: READ, length: 4 * MIB });
    expect(mirror.pending.length).toBe(2);
    mirror.complete(0);
    notReading?.settle();
    expect(notReading?.transport.unsentBytes).toBeGreaterThan(MIB);
    next?.settle();
    expect(mirror.pending.length).toBe(1);
    mirror.complete(0);
    busy?.settle();
    next?.settle();
    expect(mirror.pending).toMatchObject([{ length: 4 * MIB }]);
  });
});

describe('clients that wait for memory', () => {
  /** The first client uses all memory, the others wait for it. */
  function createClients(count: number) {
    const budget = createBudget(limits);
    const mirror = createSuspendedMirror();
    const clients = Array.from({ length: count }, () => new FakeClient({ mirror, budget }));
    for (const client of clients) client.request({ command: READ, length: 7 * MIB });
    expect(mirror.pending.length).toBe(1);
    const completeRequests = () => {
      mirror.completeAll();
      for (const client of clients) client.settle();
    };
    return { clients, completeRequests };
  }

  test.each([
    { what: 'is closed', end: (client?: FakeClient) => client?.session.close() },
    { what: 'disconnects', end: (client?: FakeClient) => client?.disconnect() },
  ])('a client that $what does not block those behind it', ({ end }) => {
    const { clients, completeRequests } = createClients(4);
    end(clients[2]);
    completeRequests();
    completeRequests();
    completeRequests();
    expect(clients[1]?.replies().length).toBe(1);
    expect(clients[3]?.replies().length).toBe(1);
  });

  test('a client that has closed its sending side is still served', () => {
    const { clients, completeRequests } = createClients(2);
    clients[1]?.session.inputEnded();
    expect(clients[1]?.transport.ended).toBe(false);
    completeRequests();
    completeRequests();
    expect(clients[1]?.replies().length).toBe(1);
    expect(clients[1]?.transport.ended).toBe(true);
  });

  test('the memory of unsent replies is released when the client disconnects', () => {
    const client = new FakeClient({ mirror: createSuspendedMirror() });
    client
      .setReading(false)
      .request({ command: READ, length: MIB }, { command: READ, length: MIB });
    client.mirror.complete(0);
    client.settle();
    client.mirror.complete(0);
    client.disconnect();
    expect(client.budget.usedBytes).toBe(0);
  });
});

describe('stalled clients', () => {
  test('a client that does not send its payload is disconnected, and a waiting one is served', () => {
    const budget = createBudget(limits);
    const mirror = new MemoryMirror({ sizeBytes: 64 * MIB });
    const stalled = new FakeClient({ mirror, budget });
    stalled.send(request({ command: WRITE, length: 7 * MIB, payload: Buffer.alloc(10) }));
    const waiting = new FakeClient({ mirror, budget });
    waiting.request({ command: READ, length: 7 * MIB, cookie: 1 });
    budget.disconnectStalled(0);
    budget.disconnectStalled(5_000);
    expect([stalled.transport.destroyed, waiting.replies().length]).toEqual([false, 0]);
    budget.disconnectStalled(7_000);
    expect([stalled.transport.destroyed, waiting.transport.destroyed]).toEqual([true, false]);
    stalled.disconnect();
    waiting.settle();
    expect(waiting.replies().map(({ cookie, error }) => [cookie, error])).toEqual([[1, 0]]);
    expect(budget.usedBytes).toBe(0);
  });

  test('a client that does not read is disconnected, then one that does not complete an option', () => {
    const budget = createBudget({ ...limits, totalBytesMax: 8 * MIB });
    const mirror = new MemoryMirror({ sizeBytes: 64 * MIB });
    const notReading = new FakeClient({ mirror, budget });
    notReading.setReading(false).request({ command: READ, length: 7 * MIB });
    const incomplete = new FakeClient({ mirror, budget, handshake: false });
    incomplete.send(Buffer.from([0, 0, 0, 3]), option(LIST, [], 60_000), Buffer.alloc(50_000));
    const waiting = new FakeClient({ mirror, budget });
    waiting.request({ command: READ, length: 8 * MIB - 20_000, cookie: 1 });
    budget.disconnectStalled(0);
    budget.disconnectStalled(7_000);
    expect([notReading, incomplete, waiting].map(({ transport }) => transport.destroyed)).toEqual([
      true,
      false,
      false,
    ]);
    notReading.disconnect();
    waiting.settle();
    expect(waiting.replies().length).toBe(0);
    budget.disconnectStalled(14_000);
    expect([incomplete, waiting].map(({ transport }) => transport.destroyed)).toEqual([
      true,
      false,
    ]);
    incomplete.disconnect();
    waiting.settle();
    expect(waiting.replies().length).toBe(1);
  });

  test('a client that waits for the mirror is never disconnected', () => {
    const budget = createBudget(limits);
    const mirror = createSuspendedMirror();
    const [first, second] = [
      new FakeClient({ mirror, budget }),
      new FakeClient({ mirror, budget }),
    ];
    first.request({ command: READ, length: 7 * MIB });
    second.request({ command: READ, length: 7 * MIB });
    for (const now of [0, 60_000, 120_000]) budget.disconnectStalled(now);
    expect([first.transport.destroyed, second.transport.destroyed]).toEqual([false, false]);
  });
});
