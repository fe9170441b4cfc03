/** Activation plans when administrator, state file and log disagree. */

import { describe, expect, test } from 'vitest';
import { RegionGeometry } from '../../../src/core/region-geometry.ts';
import { byteCount, legIndex } from '../../../src/core/units.ts';
import type { PlanInput } from '../../../src/engine/activation/activation-plan.ts';
import { planActivation } from '../../../src/engine/activation/activation-plan.ts';
import { UNRECOGNIZABLE } from '../../../src/engine/identity/judge-leg.ts';
import { recognizeLegs } from '../../../src/engine/identity/recognize-legs.ts';
import {
  encodeLogHeader,
  LOG_MAGIC,
  LOG_VERSION,
  logImageBytes,
} from '../../../src/engine/log/disk-format.ts';
import { HOME, recordOf, stateFileOf } from '../../state-dir/example-definition.ts';

const GEOMETRY = RegionGeometry.of(HOME.sizeBytes, HOME.regionSizeBytes);
const BLOCK = 512;

/** A valid log in which all regions are dirty. */
function dirtyLog(): Uint8Array {
  const bytes = new Uint8Array(logImageBytes(GEOMETRY.regionCount, byteCount(BLOCK)));
  const regionCount = BigInt(GEOMETRY.regionCount);
  encodeLogHeader({ magic: LOG_MAGIC, version: LOG_VERSION, regionCount }, bytes);
  return bytes;
}

function stateFile(missesSince: number | null) {
  const legs = HOME.legs.map((leg, number) =>
    recordOf(leg, number, { missesSince: number === 1 ? missesSince : null }),
  );
  return stateFileOf(HOME, { open: true, legs });
}

const LOG = { path: '/data/home.log', blockBytes: BLOCK, hash: '' };
const FOUND = HOME.legs.map(() => UNRECOGNIZABLE);

function plan(input: Partial<PlanInput>) {
  const log = { ...LOG, bytes: dirtyLog() };
  const defaults = { stateFile: null, source: null, found: FOUND, confirmed: false };
  return planActivation({ definition: HOME, log, ...defaults, ...input });
}

const NOSYNC = { ...HOME, syncIntent: 'nosync' } as const;

test('with nosync nothing is copied', () => {
  expect(plan({ definition: NOSYNC }).copyRegions).toBe(0);
  expect(plan({ definition: NOSYNC, stateFile: stateFile(null) }).copyRegions).toBe(0);
});

test('nosync is ignored after a leg has missed a write, and the log applies', () => {
  const log = { ...LOG, bytes: dirtyLog().fill(1, 1024, 1025) };
  const { copyRegions, reason } = plan({ definition: NOSYNC, stateFile: stateFile(1), log });
  expect(copyRegions).toBe(GEOMETRY.regionCount - 1);
  expect(reason).toContain('marked in the log');
});

describe('a mirror whose state file is missing after the first activation', () => {
  /** Its log says that two regions are clean. */
  const log = { ...LOG, bytes: dirtyLog().fill(3, 1024, 1025) };
  const definition = { ...HOME, hasRun: true } as const;

  test('is not activated without --source', () => {
    expect(() => plan({ definition, log })).toThrow(
      expect.objectContaining({
        code: 'REGISTRY_INVALID',
        hint: expect.stringContaining('--source'),
      }),
    );
  });

  test('is copied completely from the leg named with --source', () => {
    const { copyRegions, primary, reason } = plan({ definition, log, source: legIndex(1) });
    expect([copyRegions, primary]).toEqual([GEOMETRY.regionCount, 1]);
    expect(reason).toContain('the state file is missing');
  });

  test('is treated differently from one that was never active', () => {
    expect(plan({ log }).copyRegions).toBe(GEOMETRY.regionCount - 2);
  });
});

describe('a leg that was written while the mirror was inactive', () => {
  const legs = HOME.legs.map((leg, number) =>
    recordOf(leg, number, { identity: `disk ${number}`, stamp: 'file 1' }),
  );
  const found = [1, 2].map((write, number) => {
    return {
      label: null,
      identity: `disk ${number}`,
      stamp: `file ${write}`,
      isEmpty: false,
      isShort: false,
    };
  });
  const input = { stateFile: stateFileOf(HOME, { legs }), found };

  test('prevents activation', () => {
    expect(() => plan(input)).toThrow(expect.objectContaining({ code: 'LEG_CHANGED' }));
  });

  test('is accepted with the log, for example after a use by the kernel', () => {
    expect(plan({ ...input, definition: { ...HOME, logIntent: 'accept' } }).copyRegions).toBe(128);
  });

  test('can be overwritten from the leg that the administrator names', () => {
    expect(plan({ ...input, source: legIndex(0) })).toMatchObject({ primary: 0, copyRegions: 128 });
  });
});

describe('the intact ranges of a stale leg', () => {
  const MIB = 2 ** 20;
  const withIntact = (intact) => {
    const stored = stateFile(1);
    return { ...stored, legs: stored.legs.with(1, { ...stored.legs[1], intact }) };
  };
  const stored = withIntact([{ offset: 0, length: MIB }]);
  const intactOf = (input) => plan({ stateFile: stored, ...input }).intact[1];

  test('do not count after a crash if the leg may have lost its cache', () => {
    expect(intactOf({})).toEqual([{ offset: 0, length: MIB }]);
    expect(intactOf({ found: FOUND.with(1, { ...FOUND[1], mayHaveLostCache: true }) })).toEqual([]);
  });

  test('end with a mirror that has shrunk', () => {
    const stateFile = withIntact([{ offset: MIB, length: HOME.sizeBytes }]);
    expect(intactOf({ stateFile })).toEqual([{ offset: MIB, length: HOME.sizeBytes - MIB }]);
  });

  test('are forgotten if the leg is blank', () => {
    const legs = HOME.legs.with(1, { ...HOME.legs[1], stage: 'joining' });
    const { blank, stateFile } = recognizeLegs({ ...HOME, legs }, stored, FOUND);
    expect([blank, stateFile.legs[1].intact]).toEqual([[1], undefined]);
  });
});

describe('legs without data', () => {
  const EMPTY = { ...UNRECOGNIZABLE, isEmpty: true };
  const newLog = { ...LOG, bytes: dirtyLog().fill(0) };

  test('are equal before the first activation', () => {
    const legs = HOME.legs.map((leg) => ({ ...leg, stage: 'joining' as const }));
    const created = { ...HOME, legs: [HOME.legs[0], legs[1]] as typeof HOME.legs };
    for (const definition of [HOME, created, { ...created, syncIntent: 'nosync' } as const]) {
      for (const log of [newLog, null]) {
        const { copyRegions, reason } = plan({ definition, log, found: [EMPTY, EMPTY] });
        expect([copyRegions, reason]).toEqual([0, 'the legs are empty']);
      }
    }
  });

  test('are equal with the log that create has written', () => {
    expect(plan({ found: [EMPTY, EMPTY] }).copyRegions).toBe(0);
  });

  test('are copied if one of them may hold data, if a log exists, and on request', () => {
    const sync = { ...HOME, syncIntent: 'sync' } as const;
    const foreignLog = { type: 'disk', path: LOG.path, ours: false } as const;
    for (const input of [
      { log: newLog, found: [EMPTY, UNRECOGNIZABLE] },
      { log: newLog, found: [EMPTY, null] },
      { found: [EMPTY, EMPTY], definition: { ...HOME, log: foreignLog } },
      { log: newLog, found: [EMPTY, EMPTY], definition: sync },
      { log: newLog, found: [EMPTY, EMPTY], stateFile: stateFile(null) },
    ]) {
      expect(plan(input).copyRegions).toBe(GEOMETRY.regionCount);
    }
  });
});

describe('the content of a leg is overwritten', () => {
  const joining = HOME.legs.map((leg, index) => {
    return index === 1 ? { ...leg, stage: 'joining' as const } : leg;
  });
  const cleanLog = { ...LOG, bytes: dirtyLog().fill(0xff, 1024) };
  const known = HOME.legs.map((_, leg) => ({ ...UNRECOGNIZABLE, identity: `disk ${leg}` }));
  const records = HOME.legs.map((leg, number) =>
    recordOf(leg, number, { identity: `disk ${number}` }),
  );

  test('by the first complete copy, and when it is added', () => {
    expect(plan({}).overwritten).toEqual([1]);
    const definition = { ...HOME, legs: joining };
    expect(plan({ log: cleanLog, definition }).overwritten).toEqual([1]);
    expect(plan({ log: cleanLog }).overwritten).toEqual([]);
  });

  test('but not when a member of the mirror is brought up to date, unless a source is named', () => {
    const input = { found: known, stateFile: stateFileOf(HOME, { legs: records }) };
    expect(plan(input)).toMatchObject({ copyRegions: GEOMETRY.regionCount, overwritten: [] });
    expect(plan({ ...input, source: legIndex(1) }).overwritten).toEqual([0]);
  });
});
