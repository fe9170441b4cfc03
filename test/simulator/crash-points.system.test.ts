/** Crashes the mirror after every event of many runs and checks that it recovers. */
import { afterEach, describe, expect, test } from 'vitest';
import type { CrashPointReport } from '../../simulator/crash-points.ts';
import { checkCrashPoints } from '../../simulator/crash-points.ts';
import { recoverFully } from '../../simulator/liveness.ts';
import { NO_FAULTS } from '../../simulator/scenario.ts';
import { createMirror, REAL_ENGINE, replay, simulate } from '../../simulator/simulation.ts';
import { NOTHING_LOST } from '../../simulator/simulation-event.ts';
import { DiskLog } from '../../src/engine/log/disk-log.ts';
import { IS_SAMPLE } from '../sample.ts';

const CRASHES_MIN = IS_SAMPLE ? 1_000 : 20_000;
const LENGTH = 80;
const BITS_PER_SECTOR = 512 * 8;

function crashRun(seed: number): CrashPointReport {
  const { scenario, events } = simulate({ seed, length: IS_SAMPLE ? LENGTH / 2 : LENGTH });
  return checkCrashPoints(scenario, events);
}

/** Reads all regions of a used log as clean. */
function plantCleanResume(): () => void {
  const { resume } = DiskLog;
  DiskLog.resume = (area) => {
    const isNew = area.bytes.every((byte) => byte === 0);
    return resume(isNew ? area : { ...area, bytes: area.bytes.slice().fill(0xff, 1024) });
  };
  return () => Object.assign(DiskLog, { resume });
}

let removeBug = () => {};
afterEach(() => {
  removeBug();
  removeBug = () => {};
});

describe('crash points', () => {
  test('the mirror recovers from every crash', () => {
    let crashes = 0;
    for (let seed = 1; crashes < CRASHES_MIN; seed += 1) {
      const report = crashRun(seed);
      expect(report.failure, `seed ${seed}`).toBe(null);
      crashes += report.crashes;
    }
    expect(crashes).toBeGreaterThanOrEqual(CRASHES_MIN);
  });

  test('a log write is interrupted between its sectors', () => {
    // One write to two regions whose bits are in different sectors of the log.
    const [sector, count] = [2 * (BITS_PER_SECTOR - 1), 4];
    const scenario = { ...NO_FAULTS, sectorCount: 2 * (BITS_PER_SECTOR + 4) };
    const ended = ['open', 'log', 'log', 'session'].map(
      (operation) => ({ kind: 'end', operation, outcome: 'ok', luck: 0 }) as const,
    );
    const write = { kind: 'write', request: 1, sector, count, fua: false } as const;
    const mirror = createMirror(scenario, REAL_ENGINE);
    for (const event of [...ended, write]) expect(mirror.apply(event)).toBe(true);
    expect(mirror.operations.get('log')).toMatchObject({ sectorCount: 2 });
    const power = { ...NOTHING_LOST, power: true, cached: 'lost' } as const;
    for (const logSectors of [0, 1, 2]) recoverFully(mirror.crash({ ...power, logSectors }));
  });

  test('a bug that has an effect only after a crash is reported with the events that lead to it', () => {
    const overrides = { log: 'disk', crashes: 0, legsEqual: false, regionsBefore: 0 } as const;
    const { scenario, events } = simulate({ seed: 1, length: LENGTH, overrides });
    removeBug = plantCleanResume();
    const { failure } = checkCrashPoints(scenario, events);
    expect(failure?.message).toContain('is clean after activation, but its legs differ');
    expect(failure?.events.at(-1)).toMatchObject({ kind: 'crash' });
    expect(replay(scenario, failure?.events ?? []).failure).toBe(failure?.message);
    removeBug();
    expect(replay(scenario, failure?.events ?? []).failure).toBe(null);
    const tried = IS_SAMPLE ? events.slice(0, failure?.events.length) : events;
    expect(checkCrashPoints(scenario, tried).failure).toBe(null);
  });
});
