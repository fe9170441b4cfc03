/** Healing saves the corrupt block first. That must not read like a second incident. */
import { expect, test } from 'vitest';
import { Incidents } from '../../../src/daemon/events/incidents.ts';
import type { EngineEvent } from '../../../src/schema/event.ts';
import { NO_TROUBLE } from '../../../src/schema/trouble-record.ts';
import { foldAccounts } from '../../../src/status/accounts.ts';

const eventOf = (event: string, fields: object) =>
  ({
    ...{ event, number: 1, at: '2027-01-01T00:00:00Z', kind: 'plain', text: event },
    fields: { path: '/a', ranges: '0+4096', bytes: 4096, kept: '/b', why: 'checksum', ...fields },
  }) as EngineEvent;
const saved = (fields = {}) =>
  eventOf('version-saved', { file: '/m.tar', unsavedBytes: 0, ...fields });

function incidentsAfterHeal(event: EngineEvent) {
  let record = NO_TROUBLE;
  const update = (next: object): void => {
    record = { ...record, ...next };
  };
  const incidents = new Incidents({ read: () => record, update } as never);
  const leg = { path: '/a', checksumErrors: 1, healedBlocks: 1, damagedRanges: [] };
  incidents.noteEvent(event);
  incidents.noteStatus({ legs: [leg] } as never);
  incidents.noteEvent(event);
  return record.incidents;
}

test('the incident of a healed block names the file with its old data', () => {
  const text = expect.stringMatching(/is healed; .* saved in \/m.tar$/);
  expect(incidentsAfterHeal(saved())).toMatchObject([{ kind: 'checksums', count: 1, text }]);
});

test.each([{ why: 'primary' }, { unsavedBytes: 4096 }])(
  'a version with %o stays an incident',
  (fields) => {
    expect(incidentsAfterHeal(saved(fields))).toMatchObject([
      { kind: 'checksums' },
      { kind: 'saved' },
    ]);
  },
);

test('the account names a healed block once, with its saved version', () => {
  expect(foldAccounts([saved(), eventOf('checksum-error', { repaired: 'yes' })])).toMatchObject([
    {
      causes: [{ text: 'checksum-error' }],
      differences: [{ outcome: 'healed', bytes: 4096, saved: { file: '/m.tar' } }],
    },
  ]);
});

test('interrupted blocks are an incident of their own, and so an alert, if they belong to a file', () => {
  const interrupted = (fields: object) => incidentsAfterHeal(eventOf('blocks-interrupted', fields));
  expect(interrupted({})).toMatchObject([{ kind: 'checksums' }]);
  expect(interrupted({ files: 1 }).at(-1)).toMatchObject({
    kind: 'crash',
    text: 'blocks-interrupted',
    alertedCount: 0,
  });
});
