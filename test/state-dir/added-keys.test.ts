/** Keys that NAME.check, NAME.attached and NAME.json have got without another version of their formats. */
import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { bootId, readAttachment } from '../../src/state-dir/attachment-file.ts';
import { readCheckFile } from '../../src/state-dir/check-file.ts';
import { readDefinition } from '../../src/state-dir/definition-file.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const FIXTURES = path.resolve(import.meta.dirname, '../../fixtures/added-keys');

const readFixture = (name: string) =>
  JSON.parse(fs.readFileSync(path.join(FIXTURES, name), 'utf8'));

function readReport(name: string) {
  const { uuid, legs, regionSizeBytes, regionCount } = readFixture(`${name}.check`);
  const definition = {
    name,
    uuid,
    legs: legs.map((leg: string) => ({ path: leg })),
    log: { type: 'core' },
    regionSizeBytes,
    sizeBytes: regionCount * regionSizeBytes,
  };
  return readCheckFile({ stateDir: FIXTURES }, definition).report;
}

test('a report says that the schedule has paused its check', () => {
  const report = readReport('m');
  expect(report).toMatchObject({ state: 'paused', next: 2, scheduled: true });
  expect(report?.tally).toMatchObject({ rewritten: 1, misread: 1 });
});

test('a report that lists the legs without a vote is read without them', () => {
  expect(readReport('copies')).toMatchObject({ state: 'outdated' });
  expect(readReport('copies')).not.toHaveProperty('copies');
});

test('an attachment has the settings that its device had before', () => {
  const stateDir = scratchDirectory();
  const stored = { ...readFixture('m.attached'), bootId: bootId() };
  fs.writeFileSync(path.join(stateDir, 'm.attached'), JSON.stringify(stored));
  expect(readAttachment({ stateDir, runtimeDir: stateDir }, 'm')?.queue).toMatchObject({
    scheduler: 'mq-deadline',
  });
});

test('a definition that names the records of renamed disks is read, with the disk of a new leg', () => {
  const { legs } = readDefinition({ stateDir: FIXTURES }, 'm');
  expect(legs).toEqual(readFixture('m.json').legs.map(({ recordUuid: _, ...leg }) => leg));
  expect(legs[2].definedOn.identity).toBe('disk t10.ATA DISK SERIALc');
});
