import { describe, expect, test } from 'vitest';
import { legIndex } from '../../src/core/units.ts';
import type { Done, IoError, Operation } from '../../src/io/backend.ts';
import type { DiskProgress } from '../../src/io/open/device-properties.ts';
import { ABANDONED, REFUSED, TimedBackend } from '../../src/io/timed-backend.ts';
import { LEG_BYTES, testBackend } from './backend-conformance.ts';
import type { EndOperation } from './memory-backend.ts';
import { MemoryBackend } from './memory-backend.ts';
import { flush, read, write, writeLog, zero } from './operations.ts';

testBackend('backend with a time limit', () => {
  const memory = new MemoryBackend(2, LEG_BYTES, 0);
  const backend = new TimedBackend(1_000, () => {});
  backend.replaceBackend(memory, [null, null]);
  return {
    backend,
    bytesOf: (leg) => ({ bytes: memory.legs[leg] as Uint8Array, start: 0 }),
    endsWithDevice: true,
  };
});

const LIMIT_MS = 3_000;
const [LEG, OTHER] = [legIndex(0), legIndex(1)];
const readLeg = () => read(LEG, new Uint8Array(512));
const writeOne = (leg: typeof LEG) => write(leg, new Uint8Array(512));
const logWrite = writeLog([{ offset: 0, bytes: new Uint8Array(8) }], true);

/**
 * Operations on leg 0 and the log end only when the test calls `pending`. Time passes in steps of
 * 500 ms.
 */
function createSlow() {
  const memory = new MemoryBackend(2, 4096, 4096);
  const pending: EndOperation[] = [];
  memory.gate = (operation, end) => {
    if (operation.kind !== 'writeLog' && operation.leg === OTHER) end(null);
    else pending.push(end);
  };
  const events: string[] = [];
  const backend = new TimedBackend(LIMIT_MS, (leg, isAvailable) =>
    events.push(`${leg} ${isAvailable ? 'available' : 'unavailable'}`),
  );
  backend.replaceBackend(memory, [null, null]);
  let now = 5_000;
  backend.tick(now);
  const pass = (ms: number, isPaused = false) => {
    for (const until = now + ms; now < until; ) {
      now += 500;
      backend.tick(now, isPaused);
    }
  };
  return { memory, pending, backend, pass, events };
}

function recordResults() {
  const results: (string | null)[] = [];
  return { results, done: (error: IoError | null) => void results.push(error?.code ?? null) };
}

describe('an operation that does not end', () => {
  test('fails exactly at the time limit, and its later result is ignored', () => {
    const { backend, pending, pass } = createSlow();
    const { results, done } = recordResults();
    backend.submit(writeOne(LEG), done);
    pass(LIMIT_MS - 500);
    expect(results).toEqual([]);
    pass(500);
    expect(results).toEqual([ABANDONED]);
    pending[0]?.(null);
    expect(results).toEqual([ABANDONED]);
  });

  test.each([flush(LEG), zero(LEG, 0, 512)])('may take four times as long: $kind', (operation) => {
    const { backend, pass } = createSlow();
    const { results, done } = recordResults();
    backend.submit(operation, done);
    pass(4 * LIMIT_MS - 500);
    expect(results).toEqual([]);
    pass(500);
    expect(results).toEqual([ABANDONED]);
  });

  test('fences its leg until it ends; the other leg stays available', () => {
    const { backend, pending, pass, events } = createSlow();
    const { results, done } = recordResults();
    backend.submit(readLeg(), done);
    backend.submit(readLeg(), done);
    pass(LIMIT_MS);
    backend.submit(writeOne(LEG), done);
    backend.submit(flush(LEG), done);
    backend.submit(writeOne(OTHER), done);
    expect(results).toEqual([ABANDONED, ABANDONED, REFUSED, REFUSED, null]);
    expect(pending).toHaveLength(2);
    pending[0]?.(null);
    expect(backend.refusal(LEG)?.code).toBe(REFUSED);
    expect(backend.refusal(OTHER)).toBeNull();
    expect(events).toEqual(['0 unavailable']);
    pending[1]?.({ code: 'EIO', message: 'late' });
    expect(backend.refusal(LEG)).toBeNull();
    expect(events).toEqual(['0 unavailable', '0 available']);
    backend.submit(flush(LEG), done);
    pending[2]?.(null);
    expect(results.at(-1)).toBeNull();
  });

  test('abandons all operations in flight on its leg, itself first', () => {
    const { backend, pending, pass, events } = createSlow();
    const { results, done } = recordResults();
    backend.submit(readLeg(), () => results.push(`read: ${events}`));
    pass(LIMIT_MS - 500);
    backend.submit(flush(LEG), () => results.push(`flush: ${events}`));
    pass(500);
    expect(results).toEqual(['read: ', 'flush: 0 unavailable']);
    pending[0]?.(null);
    backend.submit(readLeg(), done);
    expect([results.at(-1), events]).toEqual([REFUSED, ['0 unavailable']]);
    pending[1]?.(null);
    expect(events).toEqual(['0 unavailable', '0 available']);
  });
});

describe('replaceBackend', () => {
  test('keeps a fenced leg fenced under its new index', () => {
    const { backend, pending, pass, events } = createSlow();
    const { results, done } = recordResults();
    backend.submit(readLeg(), done);
    pass(LIMIT_MS);
    backend.replaceBackend(new MemoryBackend(2, 4096, 4096), [OTHER, LEG]);
    expect([backend.refusal(LEG), backend.refusal(OTHER)?.message]).toEqual([
      null,
      expect.stringContaining('leg 1'),
    ]);
    expect([LEG, OTHER].map((leg) => backend.isFenced(leg))).toEqual([false, true]);
    pending[0]?.(null);
    expect(backend.refusal(OTHER)).toBeNull();
    expect([events, results]).toEqual([['0 unavailable', '1 available'], [ABANDONED]]);
  });

  test('keeps a fenced log fenced, unless the log is on another device', () => {
    const { backend, pass } = createSlow();
    const { results, done } = recordResults();
    backend.submit(logWrite, done);
    pass(LIMIT_MS);
    const other = new MemoryBackend(2, 4096, 4096);
    backend.replaceBackend(other, [LEG, OTHER]);
    backend.submit(logWrite, done);
    expect(results).toEqual([ABANDONED, REFUSED]);
    backend.replaceBackend(other, [LEG, OTHER], true);
    backend.submit(logWrite, done);
    expect(results.at(-1)).toBeNull();
  });

  test('the device of a removed leg is idle when its last abandoned operation has ended', () => {
    const { backend, pending, pass } = createSlow();
    const idle: string[] = [];
    backend.submit(readLeg(), () => {});
    backend.submit(flush(LEG), () => {});
    pass(LIMIT_MS);
    backend.whenIdle(LEG, () => idle.push('leg'));
    backend.whenIdle(OTHER, () => idle.push('other leg'));
    backend.whenIdle('log', () => idle.push('log'));
    backend.replaceBackend(new MemoryBackend(2, 4096, 4096), [OTHER, null]);
    pending[0]?.(null);
    expect(idle).toEqual(['other leg', 'log']);
    pending[1]?.(null);
    expect(idle).toEqual(['other leg', 'log', 'leg']);
  });

  test('reports nothing about a removed leg', () => {
    const { backend, pending, pass, events } = createSlow();
    backend.submit(readLeg(), () => {});
    pass(LIMIT_MS);
    backend.replaceBackend(new MemoryBackend(2, 4096, 4096), [OTHER, null]);
    pending[0]?.(null);
    expect(events).toEqual(['0 unavailable']);
    expect([backend.refusal(LEG), backend.refusal(OTHER)]).toEqual([null, null]);
  });
});

test('a log write that does not end fails, and the legs stay available', () => {
  const { backend, pending, pass, events } = createSlow();
  const { results, done } = recordResults();
  backend.submit(logWrite, done);
  pass(LIMIT_MS);
  pending[0]?.(null);
  expect(results).toEqual([ABANDONED]);
  expect([backend.refusal(LEG), events]).toEqual([null, []]);
});

test('fence makes a leg unavailable until the returned function is called', () => {
  const { backend, pending, events } = createSlow();
  const { results, done } = recordResults();
  backend.submit(readLeg(), done);
  const unfence = backend.fence(LEG);
  expect(results).toEqual([ABANDONED]);
  expect([events, backend.refusal(LEG)?.code]).toEqual([['0 unavailable'], REFUSED]);
  pending[0]?.(null);
  expect(events).toEqual(['0 unavailable']);
  unfence();
  expect([events, backend.refusal(LEG)]).toEqual([['0 unavailable', '0 available'], null]);
});

test('an offline leg refuses operations, those in flight end, and it can be set online', () => {
  const { backend, pending, events } = createSlow();
  const { results, done } = recordResults();
  backend.submit(readLeg(), done);
  backend.setOffline(LEG);
  backend.submit(readLeg(), done);
  backend.submit(flush(OTHER), done);
  expect([results, pending.length, events]).toEqual([[REFUSED, null], 1, ['0 unavailable']]);
  pending[0]?.(null);
  expect([results.at(-1), backend.refusal(LEG)?.code]).toEqual([null, REFUSED]);
  backend.setOnline(LEG);
  expect([backend.refusal(LEG), events]).toEqual([null, ['0 unavailable', '0 available']]);
});

test('a leg that is fenced and offline becomes available when neither applies', () => {
  const { backend, pending, pass, events } = createSlow();
  backend.submit(readLeg(), () => {});
  pass(LIMIT_MS);
  backend.setOffline(LEG);
  backend.setOnline(LEG);
  expect(events).toEqual(['0 unavailable']);
  backend.setOffline(LEG);
  pending[0]?.(null);
  expect(events).toEqual(['0 unavailable']);
  backend.setOnline(LEG);
  expect(events).toEqual(['0 unavailable', '0 available']);
});

test('a pause between ticks counts as one second', () => {
  const { backend } = createSlow();
  const { results, done } = recordResults();
  backend.submit(readLeg(), done);
  backend.tick(1_000_000);
  backend.tick(2_000_000);
  expect(results).toEqual([]);
  backend.tick(3_000_000);
  expect(results).toEqual([ABANDONED]);
});

test('no time limit advances while the backend is paused', () => {
  const { backend, pass } = createSlow();
  const { results, done } = recordResults();
  backend.submit(writeOne(LEG), done);
  pass(2 * LIMIT_MS, true);
  pass(LIMIT_MS - 500);
  expect(results).toEqual([]);
  pass(500);
  expect(results).toEqual([ABANDONED]);
});

test('results within the time limit are reported once, including errors', () => {
  const { backend, pending, pass } = createSlow();
  const { results, done } = recordResults();
  backend.submit(readLeg(), done);
  backend.submit(readLeg(), done);
  pending[0]?.(null);
  pending[1]?.({ code: 'ENOSPC', message: '' });
  pass(10 * LIMIT_MS);
  expect(results).toEqual([null, 'ENOSPC']);
  expect(backend.refusal(LEG)).toBeNull();
});

describe('a leg that is slow but works', () => {
  const MIB = 1024 * 1024;

  /** Operations end only when the test calls `end`, which ends the oldest one. */
  function createQueue(disks: readonly (DiskProgress | null)[] = []) {
    const slow = createSlow();
    const queue: { operation: Operation; done: Done }[] = [];
    const inner = new MemoryBackend(2, 0, 0);
    inner.submit = (operation, done) => void queue.push({ operation, done });
    slow.backend.replaceBackend(inner, [LEG, OTHER]);
    slow.backend.watchDisks(disks);
    const end = (error: IoError | null = null) => queue.shift()?.done(error);
    return { ...slow, ...recordResults(), queue, end };
  }

  test('zeroes a long range in pieces, each with a time limit of its own', () => {
    const { backend, pass, queue, end, results, done } = createQueue();
    const options = { mayPunch: false, fua: true };
    backend.submit(zero(LEG, MIB, 12 * MIB, options), done);
    for (const [offset, length] of [
      [1, 3],
      [4, 4],
      [8, 4],
      [12, 1],
    ] as const) {
      expect(results).toEqual([]);
      const piece = zero(LEG, offset * MIB, length * MIB, options);
      expect(queue.map(({ operation }) => operation)).toEqual([piece]);
      pass(3 * LIMIT_MS);
      end();
    }
    expect([results, queue]).toEqual([[null], []]);
  });

  test('punches ever longer pieces while that takes no time, and a short one after a slow one', () => {
    const { backend, pass, queue, end, done } = createQueue();
    backend.submit(zero(LEG, 0, 1024 * MIB, { mayPunch: true }), done);
    const lengths = [0, 0, 0, 0, 0, 0, 500, 0].map((tookMs) => {
      const { length } = queue[0].operation;
      if (tookMs > 0) pass(tookMs);
      end();
      return length / MIB;
    });
    expect(lengths).toEqual([4, 8, 16, 32, 64, 128, 128, 4]);
  });

  test('zeroes no further piece after an error', () => {
    const { backend, queue, end, results, done } = createQueue();
    backend.submit(zero(LEG, 0, 12 * MIB), done);
    end();
    end({ code: 'ENOSPC', message: '' });
    expect([results, queue]).toEqual([['ENOSPC'], []]);
  });

  test('zeroes no further piece on the legs of another table', () => {
    const { backend, end, results, done } = createQueue();
    backend.submit(zero(LEG, 0, 12 * MIB), done);
    backend.replaceBackend(new MemoryBackend(2, 12 * MIB, 0), [OTHER, LEG]);
    end();
    expect(results).toEqual([REFUSED]);
  });

  test('stays available while it works through a long queue', () => {
    const { backend, pass, end, results, done, events } = createQueue();
    for (let count = 0; count < 10; count += 1) backend.submit(writeOne(LEG), done);
    for (let count = 0; count < 10; count += 1) {
      pass(LIMIT_MS - 1_000);
      end();
    }
    expect([results, events]).toEqual([Array(10).fill(null), []]);
  });

  test('is given up if one operation hangs while later ones end', () => {
    const { backend, pass, queue, results, done } = createQueue();
    backend.submit(writeOne(LEG), done);
    for (let passed = 0; passed < LIMIT_MS; passed += 500) {
      pass(500);
      backend.submit(readLeg(), () => {});
      if (queue.length > 1) queue.pop()?.done(null);
    }
    expect(results).toEqual([ABANDONED]);
  });

  test('is given up if its queue advances only by errors', () => {
    const { backend, pass, end, results, done } = createQueue();
    backend.submit(readLeg(), () => {});
    backend.submit(readLeg(), done);
    pass(LIMIT_MS - 1_000);
    end({ code: 'EIO', message: '' });
    pass(1_000);
    expect(results).toEqual([ABANDONED]);
  });

  test('may flush while its disk completes writes, up to twenty times the limit', () => {
    let count = 0;
    const disk = { showsAllWork: false, read: () => (count += 1) };
    const { backend, pass, results, done } = createQueue([disk]);
    backend.submit(flush(LEG), done);
    backend.submit(writeOne(LEG), done);
    pass(20 * LIMIT_MS - 500);
    expect(results).toEqual([]);
    pass(LIMIT_MS + 500);
    expect(results).toEqual([ABANDONED, ABANDONED]);
  });

  test('is given up at the limit if its disk rests in a flush that another leg has ended', () => {
    const { backend, pass, results, done } = createQueue([{ showsAllWork: true, read: () => 7 }]);
    backend.submit(flush(LEG), done);
    pass(LIMIT_MS - 500);
    expect(results).toEqual([]);
    pass(500);
    expect(results).toEqual([ABANDONED]);
  });

  test('has four times the limit for a flush while the other leg is as slow', () => {
    const disk = { showsAllWork: true, read: () => 7 };
    const { backend, pass, results, done } = createQueue([disk, disk]);
    for (const leg of [LEG, OTHER]) backend.submit(flush(leg), done);
    pass(4 * LIMIT_MS - 500);
    expect(results).toEqual([]);
  });
});

describe('a leg or log that the mirror cannot do without', () => {
  test.each([
    [LEG, readLeg()],
    [LEG, flush(LEG)],
    ['log', logWrite],
  ] as const)('is stalled instead of fenced, until it answers: %s, %o', (place, operation) => {
    const { backend, pending, pass, events } = createSlow();
    const { results, done } = recordResults();
    backend.isNeeded = () => true;
    backend.submit(operation, done);
    expect(backend.isStalled(place)).toBe(false);
    pass(10 * LIMIT_MS);
    expect([backend.isStalled(place), results, events]).toEqual([true, [], []]);
    pending[0]?.(null);
    expect([backend.isStalled(place), results, events]).toEqual([false, [null], []]);
  });

  test('gets half of the time limit to follow another leg that has answered', () => {
    const { backend, pass } = createSlow();
    const { results, done } = recordResults();
    backend.isNeeded = () => true;
    backend.submit(writeOne(LEG), done);
    pass(10 * LIMIT_MS);
    backend.isNeeded = () => false;
    pass(LIMIT_MS / 2 - 500);
    expect(results).toEqual([]);
    pass(500);
    expect([results, backend.isStalled(LEG)]).toEqual([[ABANDONED], false]);
  });
});

test('a leg counts as waiting from half of the time limit on', () => {
  const { backend, pass } = createSlow();
  backend.submit(writeOne(LEG), () => {});
  pass(LIMIT_MS / 2 - 500);
  expect(backend.isWaiting(LEG)).toBe(false);
  pass(500);
  expect([backend.isWaiting(LEG), backend.isWaiting(OTHER)]).toEqual([true, false]);
});
