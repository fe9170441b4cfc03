/**
 * Counts what the log costs one client that waits for each write, in the first loads of the section
 * `kernel` of the benchmark: a mirror of 2 TiB with default settings, on disks that take 1 ms.
 */
import { expect, test } from 'vitest';
import { SeededRandom } from '../../../simulator/seeded-random.ts';
import { RegionGeometry } from '../../../src/core/region-geometry.ts';
import { DiskLog } from '../../../src/engine/log/disk-log.ts';
import { SyncMap } from '../../../src/engine/trust/sync-map.ts';
import { PLAIN_CONTEXT, plainEngine } from '../plain-engine.ts';

const GIB = 2 ** 30;
const BLOCK_BYTES = 4096;
const OPERATION_MS = 1;

function createEngine() {
  const geometry = RegionGeometry.of(2048 * GIB, 2 * 2 ** 20);
  const { regionCount } = geometry;
  const area = { path: 'log', bytes: new Uint8Array(256 * 1024), blockBytes: 512, geometry };
  const resumed = DiskLog.resume({
    ...area,
    syncIntent: 'nosync',
    logIntent: null,
    remembered: null,
  });
  return plainEngine({
    geometry,
    log: resumed.value.log,
    syncMap: new SyncMap(regionCount, 2),
    primary: 0,
    states: new Uint8Array(regionCount),
    differing: new Uint8Array(regionCount),
    readPolicy: 'primary',
    handleErrors: true,
    onLogFailure: 'core',
    recoveriesMax: 8,
    policy: { ...PLAIN_CONTEXT.policy, keptBytesMax: 64 * GIB },
  });
}

function endOf({ kind, leg, operation }) {
  if (kind === 'writeLog') return { kind: 'logWriteEnded', outcome: 'ok', tookMs: OPERATION_MS };
  if (kind === 'flushLeg') return { kind: 'legFlushEnded', leg, outcome: 'ok' };
  if (kind === 'writeLeg') return { kind: 'legOperationEnded', operation, outcome: 'ok' };
  return kind === 'writeState' ? { kind: 'stateWritten', outcome: 'ok' } : [];
}

/** Makes random writes for 15 s. Returns the counts for each of them, and what stays marked for its sake. */
function countPerWrite(spanBytes: number, flushesEach: boolean) {
  const engine = createEngine();
  const random = new SeededRandom(1);
  const counts = { writes: 0, logWrites: 0, logFlushes: 0, legFlushes: 0 };
  let now = 0;
  const carryOut = (input) => {
    let effects = [...engine.step(input)];
    while (effects.some((effect) => !Array.isArray(endOf(effect)))) {
      counts.logWrites += effects.filter(({ kind }) => kind === 'writeLog').length;
      counts.logFlushes += effects.filter(({ write }) => write?.durable).length;
      counts.legFlushes += effects.filter(({ kind }) => kind === 'flushLeg').length;
      now += OPERATION_MS;
      effects = effects.flatMap(endOf).flatMap((ended) => [...engine.step(ended)]);
    }
  };
  while (now < 15_000) {
    carryOut({ kind: 'tick', now });
    const offset = random.below(spanBytes / BLOCK_BYTES) * BLOCK_BYTES;
    carryOut({ kind: 'write', request: 1, offset, length: BLOCK_BYTES, fua: false });
    if (flushesEach) carryOut({ kind: 'flush', request: 2 });
    counts.writes += 1;
  }
  return {
    logWrites: counts.logWrites / counts.writes,
    logFlushes: counts.logFlushes / counts.writes,
    legFlushes: counts.legFlushes / counts.writes,
    isKept: !engine.state.kept.isEmpty,
  };
}

test.each([
  [6, 0.03],
  [48, 0.08],
])('writes with a flush over %i GiB need the log for at most %d of them', (gib, share) => {
  const { logWrites, logFlushes, legFlushes } = countPerWrite(gib * GIB, true);
  expect(logWrites).toBeLessThan(share);
  expect(logFlushes).toBeLessThan(share);
  expect(legFlushes).toBeCloseTo(2, 1);
});

test('writes all over 2 TiB need one durable write of the log each, and keep nothing marked', () => {
  const { logWrites, logFlushes, legFlushes, isKept } = countPerWrite(2048 * GIB, false);
  expect(logWrites).toBeCloseTo(1, 1);
  expect(logFlushes).toBeCloseTo(1, 1);
  expect(legFlushes).toBeLessThan(0.01);
  expect(isKept).toBe(false);
});
