/** What an import reads from a label and stores, in version 2 of these formats. */

import fs from 'node:fs';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { EraTable, eraLayoutOf, eraTableRange } from '../../src/engine/backup/era-table.ts';
import { crc32, sumOf } from '../../src/io/block-sums.ts';
import { restoreProtections } from '../../src/schema/settings/protections.ts';
import { compareHeads, HEAD_PIECE_BYTES } from '../../src/schema/stamp-notes.ts';
import { readCheckFile } from '../../src/state-dir/check-file.ts';
import { TROUBLE } from '../../src/state-dir/health-file.ts';
import { readServedLeg } from '../../src/state-dir/served-leg-file.ts';
import { readStateFile } from '../../src/state-dir/state-file.ts';
import { labelLeg } from '../../src/store/files/label-leg.ts';
import { upgradeEraTable } from '../../src/upgrade/backups.ts';
import { decodeLabel } from '../../src/upgrade/label.ts';

const stateDir = path.join(import.meta.dirname, '../../fixtures/import');
const label = decodeLabel(fs.readFileSync(path.join(stateDir, 'label-2'), 'utf8'));

test('the stored label, report and incidents are read', () => {
  expect(label).toMatchObject({ inSync: '11', protections: 'checksums hooks' });
  const voters = ['/tmp/legs/a', '/tmp/legs/b'];
  const legs = voters.map((leg) => ({ path: leg }));
  const definition = { ...label, uuid: label.mirror, legs, log: { type: 'core' } };
  expect(readCheckFile({ stateDir }, definition).report.imported).toEqual({
    uncompared: [0, 4],
    voters,
  });
  expect(TROUBLE.read({ stateDir }, 'm').incidents).toMatchObject([{ path: 'hooks' }]);
});

test('a server that refuses version 2 gets a label of version 1', async () => {
  const writeLabel = async (text) =>
    text.startsWith('mirrorctl-leg/1 ') || Promise.reject(new Error('EIO'));
  expect(await labelLeg({ writeLabel }, {}, label)).toBe(true);
});

test.each([undefined, 'on.any=reboot'])('a label with the protections %s sets nothing', (names) => {
  const restored = restoreProtections('m', '', names);
  expect(restored).toMatchObject({ settings: [], incidents: [{ path: 'settings' }] });
  expect(JSON.stringify(restored)).not.toContain('reboot');
});

const held = path.join(stateDir, '../held-leg');

test('a state file of version 7 names the regions for which a leg is held', () => {
  const definition = JSON.parse(fs.readFileSync(path.join(held, 'm.json'), 'utf8'));
  const { legs } = readStateFile({ stateDir: held }, definition).value;
  expect(legs[1].damage.disputed).toEqual([{ offset: 0, length: 512 * 1024 }]);
});

test('a state file of version 8 has the size before a resize', () => {
  const grown = path.join(stateDir, '../grown');
  const definition = JSON.parse(fs.readFileSync(path.join(grown, 'm.json'), 'utf8'));
  expect(readStateFile({ stateDir: grown }, definition).value.grownFrom).toBe(2 ** 20);
});

test('a state file of version 9 has the checksums of the start of a disk that is away', () => {
  const away = path.join(stateDir, '../away-disk');
  const definition = JSON.parse(fs.readFileSync(path.join(away, 'm0.json'), 'utf8'));
  const [{ stamp }] = readStateFile({ stateDir: away }, definition).value.legs;
  const filledWith = (byte) => ({
    pieces: [sumOf(new Uint8Array(HEAD_PIECE_BYTES).fill(byte))],
    sectors: [],
  });
  expect(compareHeads(stamp, filledWith(1))).toBe('same');
  expect(compareHeads(stamp, filledWith(0))).toBe('other');
});

test('a state file of version 10 has a witness, and the absence that a server has reported', () => {
  const stateDir = path.join(held, '../witness');
  const definition = JSON.parse(fs.readFileSync(path.join(stateDir, 'm.json'), 'utf8'));
  const [serving, witness] = readStateFile({ stateDir }, definition).value.legs;
  const served = readServedLeg({ stateDir: path.join(stateDir, 'legs') }, 'sda');
  expect(witness).toMatchObject({ isWitness: true, connection: { boot: '1', sequence: '55' } });
  expect(serving.absence).toBe('6f2b1d6a-b07c-4268-86b8-780761d7b8ed');
  expect(served).toMatchObject({ absence: serving.absence, connection: { sequence: '140' } });
});

test('a state file of version 11 names the file of its log, and a leg with earlier data', () => {
  const stateDir = path.join(held, '../former-copy');
  const definition = JSON.parse(fs.readFileSync(path.join(stateDir, 'm.json'), 'utf8'));
  const { logIdentity, legs } = readStateFile({ stateDir }, definition).value;
  expect(logIdentity).toMatch(/^file \d+ \d+$/);
  expect(legs.map(({ isFormerCopy }) => isFormerCopy)).toEqual([true, undefined]);
});

test('changes/2 keeps its checkpoint only for the same readers', () => {
  const layout = eraLayoutOf(2 ** 21);
  const file = gunzipSync(fs.readFileSync(path.join(held, 'm.changes.gz')));
  const table = EraTable.decode(
    layout,
    crc32,
    new Uint8Array(file.subarray(eraTableRange(layout).offset)),
  );
  table.setReaders('3 1 0 queue');
  expect(table.lastCheckpoint).not.toBeNull();
  table.setReaders('3 3 0 queue');
  expect(table.lastCheckpoint).toBeNull();
});

test.each([1, 63])('changes/1 keeps %i checkpoints until the readers change', (count) => {
  const table = EraTable.decode(eraLayoutOf(2 ** 21), crc32);
  for (let at = 0; at < count; at++) table.words.set([count - at, 1 + at], 2 * at);
  upgradeEraTable(table).setReaders('before');
  expect(table.eraOf(`${count}-1`)).toBe(count);
  table.setReaders('after');
  expect(table.eraOf(`${count}-1`)).toBe(0);
});
