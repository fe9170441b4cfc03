/** The files that a mirror has after a crash in which a leg was rescued (fixtures/rescued), and after a failover. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { readDefinition } from '../../src/state-dir/definition-file.ts';
import { TROUBLE } from '../../src/state-dir/health-file.ts';
import { findStateFile } from '../../src/state-dir/state-file.ts';
import { readSavedMembers } from '../model/saved-files.ts';

const stateDir = path.resolve(import.meta.dirname, '../../fixtures/rescued');
const paths = { stateDir, runtimeDir: stateDir };

test('sidecar/12 says that the mirror awaits a check', () => {
  expect(findStateFile(paths, readDefinition(paths, 'm'))).toMatchObject({
    awaitsCheck: true,
    open: false,
  });
});

test('sidecar/13 says that a failover has separated the only leg', () => {
  const directory = path.resolve(stateDir, '../survivor');
  const own = { stateDir: directory, runtimeDir: directory };
  expect(findStateFile(own, readDefinition(own, 'm'))?.legs).toMatchObject([
    { damage: { isSeparated: true } },
  ]);
});

test('trouble/4 names the leg whose version is saved, and the file has that version', () => {
  expect(TROUBLE.read(paths, 'm')?.incidents).toContainEqual(
    expect.objectContaining({ kind: 'saved', path: '/SCRATCH/b.img' }),
  );
  const archive = gunzipSync(readFileSync(path.join(stateDir, 'saved.tar.gz')));
  expect(readSavedMembers(archive)).toMatchObject([{ offset: 8192, data: Buffer.alloc(4096, 7) }]);
});
