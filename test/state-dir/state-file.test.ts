/** The state in a mirror's record, and the separate state files of 0.9.0. */
import fs, { mkdirSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import path from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { byteCount, legIndex } from '../../src/core/units.ts';
import type { LegDefinition } from '../../src/schema/definition.ts';
import { NEVER_IN_SYNC } from '../../src/schema/recorded-state.ts';
import {
  listMirrors,
  readDefinition,
  writeDefinition,
} from '../../src/state-dir/definition-file.ts';
import type { StatePaths } from '../../src/state-dir/paths.ts';
import { readStateFile, writeStateFile } from '../../src/state-dir/state-file.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { recordFile, storedState } from '../stored-record.ts';
import { HOME, recordOf, stateFileOf } from './example-definition.ts';

const [A, B] = HOME.legs as readonly [LegDefinition, LegDefinition];
const C: LegDefinition = { ...A, path: '/data/c.img' };

const STATE = stateFileOf(HOME, {
  ...{ session: 3, open: true, primary: legIndex(1) },
  legs: [recordOf(A, 0, { missesSince: 2, identity: 'file 7 1' }), recordOf(B, 1)],
});
/** The record of a leg that the state file does not contain. */
const ADDED = { uuid: expect.any(String), missesSince: NEVER_IN_SYNC, generation: null };

function newStatePaths(): StatePaths {
  const stateDir = scratchDirectory();
  return { stateDir, runtimeDir: path.join(stateDir, 'run') };
}

test('a state file is read as it was written', () => {
  const paths = newStatePaths();
  writeStateFile(paths, HOME, STATE);
  expect(readStateFile(paths, HOME)).toEqual({ ok: true, value: STATE });
});

test('a state file whose time cannot be set does not pass for a copy', () => {
  const setTimes = vi.spyOn(fs, 'futimesSync').mockImplementation(() => {
    throw new Error('EPERM');
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    setTimes.mockRestore();
    syncBuiltinESMExports();
  });
  const paths = newStatePaths();
  writeStateFile(paths, HOME, STATE);
  expect(setTimes).toHaveBeenCalled();
  expect(readStateFile(paths, HOME)).toEqual({ ok: true, value: STATE });
});

describe('the legs of a separate state file are matched with those of the definition by path and offset:', () => {
  const read = (...legs: LegDefinition[]) => {
    const paths = newStatePaths();
    writeFileSync(recordFile(paths.stateDir, 'home'), JSON.stringify(STATE));
    return readStateFile(paths, { ...HOME, legs });
  };

  test('in any order', () => {
    const legs = [STATE.legs[1], STATE.legs[0]];
    expect(read(B, A)).toEqual({ ok: true, value: { ...STATE, primary: 0, legs } });
  });

  test('an added leg was never in sync', () => {
    const legs = [STATE.legs[0], expect.objectContaining({ ...C, ...ADDED }), STATE.legs[1]];
    expect(read(A, C, B)).toEqual({ ok: true, value: { ...STATE, primary: 2, legs } });
  });

  test('a leg at another offset is an added leg', () => {
    const moved = { ...A, offsetBytes: byteCount(512) };
    expect(read(moved, B)).toMatchObject({ value: { legs: [{ missesSince: NEVER_IN_SYNC }, {}] } });
  });

  test('a removed leg is dropped', () => {
    const legs = [expect.objectContaining({ ...C, ...ADDED }), STATE.legs[1]];
    expect(read(C, B)).toEqual({ ok: true, value: { ...STATE, legs } });
  });

  test('without the primary the state file is invalid', () => {
    const error = { code: 'REGISTRY_INVALID', facts: { key: 'primary' } };
    expect(read(A, C)).toMatchObject({ ok: false, error });
  });
});

test('each leg keeps its state when two disks exchange their names', () => {
  const paths = newStatePaths();
  writeStateFile(paths, HOME, STATE);
  const exchanged = { ...HOME, legs: [B, A] };
  const legs = [
    { ...STATE.legs[0], ...B },
    { ...STATE.legs[1], ...A },
  ];
  expect(readStateFile(paths, exchanged)).toEqual({ ok: true, value: { ...STATE, legs } });
  writeDefinition(paths, exchanged);
  expect(storedState(fs, paths.stateDir, 'home')).toEqual({ ...STATE, legs });
});

test('the record has the definition if NAME.json cannot be rewritten, and the next commit does that', () => {
  const paths = newStatePaths();
  writeDefinition(paths, HOME);
  const copy = path.join(paths.stateDir, 'home.json');
  const readCopy = (): unknown => JSON.parse(fs.readFileSync(copy, 'utf8'));
  mkdirSync(`${copy}.new`);
  const changed = { ...HOME, legs: [A, C] };
  writeDefinition(paths, changed);
  expect([readDefinition(paths, 'home'), readCopy()]).toEqual([changed, HOME]);
  fs.rmdirSync(`${copy}.new`);
  writeStateFile(paths, changed, STATE);
  expect(readCopy()).toEqual(changed);
});

test('a record without a valid slot is an error, and only a new state replaces it', () => {
  const paths = newStatePaths();
  writeDefinition(paths, HOME);
  writeStateFile(paths, HOME, STATE);
  const file = recordFile(paths.stateDir, 'home');
  writeFileSync(file, fs.readFileSync(file, 'utf8').replaceAll('"session":3', '"session":2'));
  const error = { code: 'REGISTRY_INVALID', message: expect.stringContaining('is corrupt') };
  expect(readStateFile(paths, HOME)).toMatchObject({ ok: false, error });
  expect(() => writeDefinition(paths, HOME)).toThrow('is corrupt');
  writeStateFile(paths, HOME, STATE);
  expect(readStateFile(paths, HOME)).toEqual({ ok: true, value: STATE });
});

test('a mirror that was never active has no state file', () => {
  expect(readStateFile(newStatePaths(), HOME)).toEqual({ ok: true, value: null });
});

test('the state file of an earlier mirror with the same name is ignored', () => {
  const paths = newStatePaths();
  const uuid = HOME.uuid.replace('0', 'f');
  writeStateFile(paths, { ...HOME, uuid }, { ...STATE, uuid });
  expect(readStateFile(paths, HOME)).toEqual({ ok: true, value: null });
});

test.each<[string, object]>([
  ['schema', { schema: 'mirrorctl.mirror/1' }],
  ['legs[1].identity', { legs: [STATE.legs[0], { ...STATE.legs[1], identity: 7 }] }],
  ['uuid', { uuid: 'home' }],
  ['session', { session: -1 }],
  ['open', { open: 'no' }],
  ['primary', { primary: 2 }],
  ['primary', { primary: 9 }],
  [
    'legs[0].missesSince',
    {
      legs: [{ ...STATE.legs[0], missesSince: '2' }, STATE.legs[1]],
    },
  ],
  ['legs[0].path', { legs: [{ ...STATE.legs[0], path: 'a.img' }, STATE.legs[1]] }],
  ['legs', { legs: [] }],
  ['logTrusted', { logTrusted: 0 }],
  ['sizeBytes', { sizeBytes: 0.5 }],
  ['regionCount', { regionCount: 2 ** 32 }],
  ['colour', { colour: 'red' }],
])(
  'a state file with an invalid %s is returned as an error that names the key: %j',
  (key, edit) => {
    const paths = newStatePaths();
    writeFileSync(
      path.join(paths.stateDir, 'home.state.json'),
      JSON.stringify({ ...STATE, ...edit }),
    );
    expect(readStateFile(paths, HOME)).toMatchObject({
      ok: false,
      error: { code: 'REGISTRY_INVALID', facts: { key } },
    });
  },
);

test('an unreadable state file is returned as an error', () => {
  const paths = newStatePaths();
  mkdirSync(path.join(paths.stateDir, 'home.state.json'));
  expect(readStateFile(paths, HOME)).toMatchObject({
    ok: false,
    error: { code: 'REGISTRY_INVALID' },
  });
});

test('a state file is not listed as a mirror', () => {
  const paths = newStatePaths();
  writeDefinition(paths, HOME);
  writeStateFile(paths, HOME, { ...STATE, sizeBytes: byteCount(0) });
  expect(listMirrors(paths)).toEqual(['home']);
});
