/** Orders of events and states of the clock that the scenes of the model do not produce. */
import { expect, test } from 'vitest';
import type { EngineEvent, EventFields, EventName } from '../../src/schema/event.ts';
import { foldAccounts } from '../../src/status/accounts.ts';

const at = (minute: number): string => new Date(Date.UTC(2027, 0, 1, 0, minute)).toISOString();
const event = (minute: number, name: EventName, fields: EventFields = {}): EngineEvent => ({
  ...{ number: 1, at: at(minute), kind: 'plain', event: name, text: name, fields },
});
const STARTED = { copyBytes: 4096, comparedLegs: 2 };
const WELL = { copies: 2, compared: 'yes', whole: 'yes', sound: 'yes' };

test('a takeover gets its beginning when the dead machine returns', () => {
  const taken = [
    event(0, 'activated', { ...STARTED, copyBytes: 0, node: 'one' }),
    event(31, 'took-over'),
    event(31, 'activated', STARTED),
    event(32, 'copies-counted', WELL),
  ];
  expect(foldAccounts(taken)).toMatchObject([{ beganAt: at(31), markedBytes: 4096 }]);
  const crashed = event(900, 'crashed', { lastAliveAt: at(30), node: 'one' });
  expect(foldAccounts([...taken, crashed])).toMatchObject([
    { beganAt: at(30), endedAt: at(32), causes: [{ kind: 'crash' }] },
  ]);
});

test('a clock that was set back makes the time with one copy unknown', () => {
  const events = [
    event(50, 'activated', STARTED),
    event(60, 'leg-out', { path: '/b' }),
    event(60, 'copies-counted', { copies: 1 }),
    event(5, 'copies-counted', WELL),
  ];
  expect(foldAccounts(events)).toMatchObject([{ oneCopyMs: null }]);
});

test('a daemon that has counted no copies leaves no account', () => {
  expect(foldAccounts([event(0, 'activated'), event(1, 'leg-out', { path: '/b' })])).toEqual([]);
});

test('findings without an event of their own come from the end of the check', () => {
  const events = [
    event(0, 'mismatch', { ranges: '0+512' }),
    event(1, 'check-finished', { ranges: '0+512,4096+512', bytes: 2048 }),
  ];
  expect(foldAccounts(events)[0].differences).toMatchObject([
    { outcome: 'open', bytes: 512 },
    { outcome: 'reported', bytes: 1536, ranges: [{ offset: 4096, length: 512 }], hasMore: true },
  ]);
});

test('an incident under a clock that was ahead does not absorb later crashes', () => {
  const events = [
    event(9000, 'activated', STARTED),
    event(9000, 'leg-out', { path: '/b' }),
    event(9001, 'copies-counted', WELL),
    event(60, 'crashed', { lastAliveAt: at(50) }),
  ];
  expect(foldAccounts(events)).toMatchObject([{ beganAt: at(9000) }, { beganAt: at(50) }]);
});

test('new damage does not reopen the account of a leg that was replaced', () => {
  const events = [
    event(0, 'activated', STARTED),
    event(1, 'mismatch', { ranges: '0+512' }),
    event(2, 'leg-out', { path: '/b' }),
    event(3, 'copies-counted', WELL),
    event(4, 'mismatch', { ranges: '4096+512' }),
  ];
  expect(foldAccounts(events)).toMatchObject([{ endedAt: at(3) }, { endedAt: null }]);
});

const FAILBACK = [
  event(0, 'activated', STARTED),
  event(9, 'activated', { copyBytes: 4096, comparedLegs: 0 }),
  event(10, 'copies-counted', WELL),
].map((one, index) => ({ ...one, number: index + 1 }));

test('after a failback, the copies are not known for the time since the crash', () => {
  const events = FAILBACK.toSpliced(1, 0, event(9, 'crashed', { lastAliveAt: at(5) }));
  expect(foldAccounts(events)).toMatchObject([{ endedAt: at(10), uncountedMs: 5 * 60_000 }]);
});

test('a session whose end is not among the events is no proof of a crash', () => {
  expect(foldAccounts(FAILBACK)).toEqual([]);
});

test('the machine that has served one leg alone knows for how long', () => {
  const events = [
    event(1, 'activated', { copyBytes: 0, loneLeg: 'yes' }),
    event(2, 'copies-counted', { ...WELL, copies: 1 }),
    event(5, 'deactivated'),
  ];
  expect(foldAccounts(events)).toMatchObject([{ endedAt: at(5), oneCopyMs: 4 * 60_000 }]);
});

test('bytes that several events count without listing them are counted once', () => {
  const found = { path: '/b', why: 'checksum', ranges: '0+4096', bytes: 5 * 4096 };
  const events = [
    event(0, 'version-saved', { ...found, file: '/m.tar' }),
    event(0, 'checksum-error', { ...found, ranges: '0+4096,8192+4096', repaired: 'yes' }),
    event(1, 'check-finished', { ranges: '0+4096', bytes: 5 * 4096 }),
  ];
  expect(foldAccounts(events)[0].differences).toMatchObject([{ bytes: 5 * 4096 }]);
});
