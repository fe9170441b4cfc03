import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MirrorError } from '../../src/core/errors.ts';
import type { LegDefinition, MirrorDefinition } from '../../src/schema/definition.ts';
import {
  findDefinition,
  listMirrors,
  readDefinition,
  writeDefinition,
} from '../../src/state-dir/definition-file.ts';
import type { StatePaths } from '../../src/state-dir/paths.ts';
import { LOADER } from '../loader/options.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { HOME } from './example-definition.ts';

const MODULE = path.resolve(import.meta.dirname, '../../src/state-dir/definition-file.ts');

function newStatePaths(): StatePaths {
  const stateDir = path.join(scratchDirectory(), 'state');
  return { stateDir, runtimeDir: path.join(stateDir, 'run') };
}

const fileOf = ({ stateDir }: StatePaths) => path.join(stateDir, 'home.json');

/** The error of reading a home.json with this text. */
function readErrorOf(
  paths: StatePaths,
  text: string,
): { code: string; message: string; key: unknown } {
  mkdirSync(paths.stateDir, { recursive: true });
  writeFileSync(fileOf(paths), text);
  try {
    readDefinition(paths, 'home');
  } catch (error) {
    assert.ok(error instanceof MirrorError, String(error));
    return {
      code: error.code,
      message: error.message,
      key: new Map(Object.entries(error.facts)).get('key'),
    };
  }
  throw new Error('no error');
}

test('a definition is read as it was written', () => {
  const paths = newStatePaths();
  writeDefinition(paths, HOME);
  expect(readDefinition(paths, 'home')).toEqual(HOME);
  expect(listMirrors(paths)).toEqual(['home']);
});

const [A, B] = HOME.legs as readonly [LegDefinition, LegDefinition];

test('every kind of definition is read as it was written', () => {
  const paths = newStatePaths();
  const others: Partial<MirrorDefinition>[] = [
    { log: { type: 'core' } },
    { hasRun: true },
    { log: { type: 'disk', path: '/dev/vg/log', ours: false }, logIntent: 'accept' },
    { readOnly: true },
    { syncIntent: 'nosync', handleErrors: false, onLogFailure: 'readonly', readPolicy: 'leg:1' },
    {
      legs: [
        { ...A, stage: 'leaving' },
        { ...B, stage: 'joining' },
      ],
    },
  ];
  for (const other of others) {
    writeDefinition(paths, { ...HOME, ...other });
    expect(readDefinition(paths, 'home')).toEqual({ ...HOME, ...other });
  }
});

test('writing a definition leaves no temporary file', () => {
  const paths = newStatePaths();
  writeDefinition(paths, HOME);
  expect(readdirSync(paths.stateDir)).toEqual(['home.json', 'home.state.json']);
});

test('reading an unknown mirror fails and lists the existing ones', () => {
  const paths = newStatePaths();
  expect(findDefinition(paths, 'home')).toBeNull();
  expect(() => readDefinition(paths, 'home')).toThrow(
    expect.objectContaining({ code: 'MIRROR_UNKNOWN', hint: expect.stringContaining('create') }),
  );
  writeDefinition(paths, HOME);
  expect(() => readDefinition(paths, 'hone')).toThrow(
    expect.objectContaining({ code: 'MIRROR_UNKNOWN', hint: 'existing mirrors: home' }),
  );
});

test('an invalid mirror name is refused', () => {
  expect(() => readDefinition(newStatePaths(), '../home')).toThrow(
    expect.objectContaining({ code: 'NAME_MALFORMED' }),
  );
});

test('a missing state directory contains no mirrors', () => {
  expect(listMirrors(newStatePaths())).toEqual([]);
});

test('other files of the state directory are not listed as mirrors', () => {
  const paths = newStatePaths();
  writeDefinition(paths, HOME);
  writeDefinition(paths, { ...HOME, name: 'a' });
  for (const other of ['home.state.json', 'home.log', 'home.lock', 'b.json.new', 'notes.txt']) {
    writeFileSync(path.join(paths.stateDir, other), '');
  }
  expect(listMirrors(paths)).toEqual(['a', 'home']);
});

const INVALID: readonly (readonly [key: string, edit: Record<string, unknown>])[] = [
  ['legs[0].stage', { legs: [{ ...A, stage: 'gone' }, B] }],
  ['legs[1].stage', { legs: [A, { ...B, stage: 'leaving' }] }],
  ['schema', { schema: 'mirrorctl.check/1' }],
  ['name', { name: 'other' }],
  ['uuid', { uuid: '01234567-89AB-cdef-0123-456789abcdef' }],
  ['sizeBytes', { sizeBytes: '64M' }],
  ['sizeBytes', { sizeBytes: -1 }],
  ['regionSizeBytes', { regionSizeBytes: 3000 }],
  ['regionSizeBytes', { regionSizeBytes: 512 }],
  ['regionSizeBytes', { sizeBytes: 1000 }],
  ['legs', { legs: [] }],
  [
    'legs',
    { legs: Array.from({ length: 10 }, (_, index) => ({ path: `/${index}`, offsetBytes: 0 })) },
  ],
  ['legs[0].path', { legs: [{ path: 'a.img', offsetBytes: 0 }, HOME.legs[1]] }],
  ['legs[1].offsetBytes', { legs: [HOME.legs[0], { path: '/b', offsetBytes: 100 }] }],
  ['legs[1].colour', { legs: [HOME.legs[0], { path: '/b', offsetBytes: 0, colour: 'red' }] }],
  ['legs[1]', { legs: [HOME.legs[0], HOME.legs[0]] }],
  ['log.type', { log: { type: 'userspace' } }],
  ['log.path', { log: { type: 'disk', path: 'home.log', ours: true } }],
  ['log.ours', { log: { type: 'disk', path: '/home.log' } }],
  ['log.path', { log: { type: 'core', path: '/home.log' } }],
  ['source', { source: 2 }],
  ['source', { source: 9 }],
  ['syncIntent', { syncIntent: 'maybe' }],
  ['logIntent', { logIntent: 'sync' }],
  ['logIntent', { log: { type: 'core' }, logIntent: 'init' }],
  ['handleErrors', { handleErrors: 1 }],
  ['onLogFailure', { onLogFailure: 'perhaps' }],
  ['readPolicy', { readPolicy: 'random' }],
  ['readPolicy', { readPolicy: 'leg:2' }],
  ['blockSize', { blockSize: 512 }],
];

test.each(INVALID)(
  'a definition with an invalid %s is refused, the key is named, and the file is unchanged: %j',
  (key, edit) => {
    const paths = newStatePaths();
    const text = JSON.stringify({ ...HOME, ...edit });
    const error = readErrorOf(paths, text);
    expect(error).toMatchObject({ code: 'REGISTRY_INVALID', key });
    expect(error.message).toContain(`${fileOf(paths)}: ${key} `);
    expect(readFileSync(fileOf(paths), 'utf8')).toBe(text);
  },
);

test('every key of a definition is required', () => {
  const paths = newStatePaths();
  for (const key of Object.keys(HOME)) {
    const rest = Object.entries(HOME).filter(([name]) => name !== key);
    expect(readErrorOf(paths, JSON.stringify(Object.fromEntries(rest)))).toMatchObject({ key });
  }
});

test('a truncated definition is refused', () => {
  const paths = newStatePaths();
  const whole = JSON.stringify(HOME);
  for (let length = 0; length < whole.length; length += 1) {
    assert.equal(readErrorOf(paths, whole.slice(0, length)).code, 'REGISTRY_INVALID');
  }
});

test('any value of any key is either accepted or REGISTRY_INVALID', () => {
  const paths = newStatePaths();
  mkdirSync(paths.stateDir, { recursive: true });
  const keys = fc.constantFrom(...Object.keys(HOME));
  fc.assert(
    fc.property(keys, fc.jsonValue(), (key, value) => {
      writeFileSync(fileOf(paths), JSON.stringify({ ...HOME, [key]: value }));
      try {
        assert.equal(readDefinition(paths, 'home').name, 'home');
      } catch (error) {
        assert.ok(error instanceof MirrorError, String(error));
        assert.equal(error.code, 'REGISTRY_INVALID');
      }
    }),
    { numRuns: 300 },
  );
});

test('a definition without read permission is NOT_PERMITTED', async () => {
  const paths = newStatePaths();
  writeDefinition(paths, HOME);
  for (const directory of [path.dirname(paths.stateDir), paths.stateDir])
    chmodSync(directory, 0o755);
  chmodSync(fileOf(paths), 0);
  const program = path.join(paths.stateDir, 'read.ts');
  writeFileSync(
    program,
    `import { readDefinition } from ${JSON.stringify(MODULE)};
     if (process.geteuid() === 0) process.setuid(65_534); // root may read every file
     try { readDefinition(${JSON.stringify(paths)}, 'home'); } catch (error) { console.log(error.code); }`,
  );
  const { stdout } = await execa(process.execPath, [...LOADER, program]);
  expect(stdout).toBe('NOT_PERMITTED');
});

test('a directory in place of a definition is REGISTRY_INVALID', () => {
  const paths = newStatePaths();
  mkdirSync(fileOf(paths), { recursive: true });
  expect(() => readDefinition(paths, 'home')).toThrow(
    expect.objectContaining({
      code: 'REGISTRY_INVALID',
      message: expect.stringContaining('EISDIR'),
    }),
  );
});
