/** What happens between the start of a request and its reply counts, even if no trace of it is left. */
import { expect, test } from 'vitest';
import { CHECKSUMS, DrivenMirror } from './driven-mirror.ts';

function drive(scenario = {}) {
  const driven = new DrivenMirror(scenario).wait(10).cutPower().wait(10);
  const { mirror } = driven;
  const replies = {};
  const step = mirror.engine.step.bind(mirror.engine);
  mirror.engine.step = (input) => {
    const effects = step(input);
    for (const { kind, request, outcome } of effects)
      if (kind === 'reply') replies[request] = outcome;
    return effects;
  };
  /** Applies the events. After each, all operations succeed, except for the `delayed` ones. */
  const play = (delayed, ...events) => {
    for (const event of events) {
      expect(mirror.apply(event), JSON.stringify(event)).toBe(true);
      for (const name of mirror.operations.keys())
        if (!delayed?.test(name)) mirror.apply(end(name));
    }
  };
  return { driven, mirror, replies, play };
}

const end = (operation, outcome = 'ok') => ({ kind: 'end', operation, outcome, luck: 0 });
const write = (request, sector = 0) => ({ kind: 'write', request, sector, count: 1, fua: false });
const flush = (request) => ({ kind: 'flush', request });
const leave = (leg) => ({ kind: 'leave', leg });
const TICK = { kind: 'tick', by: 1000 };
const CUT_PRIMARY = { kind: 'cut', leg: 0, sector: 0 };

test('a write succeeds if the primary is shortened just before another leg can take over', () => {
  const { play, replies } = drive();
  play(null, leave(1), write(1, 4));
  play(/flush leg 1|write 2 leg 1/, { kind: 'return', leg: 1 }, TICK, write(2), CUT_PRIMARY);
  play(null, end('flush leg 1'));
  expect(replies[2]).toBe('ok');
});

test.each([[[0]], [[0, 1]]])(
  'a write that leg 1 has lost and recovered outlives the legs %j',
  (legs) => {
    const { play, replies } = drive({ legCount: 3 });
    play(/write/, write(1));
    play(/memory/, leave(1), { kind: 'return', leg: 1 }, TICK, ...legs.map(leave));
    expect(replies).toEqual({});
    play(null, TICK);
    expect(replies[1]).toBe('ok');
  },
);

test('lost writes fail each flush that was sent before a client could know of them', () => {
  const { play, replies } = drive();
  play(null, leave(1), write(1));
  play(/flush/, flush(2), flush(3));
  play(null, end('flush leg 0', 'failed'), flush(4));
  expect(replies).toEqual({ 1: 'ok', 2: 'ioError', 3: 'ioError', 4: 'ok' });
});

test('a slow read does not return damage that was healed, although the checksum is gone', () => {
  const { driven, mirror, play } = drive({
    checksums: CHECKSUMS,
    readPolicy: 'primary',
    blockSectors: 2,
  });
  const read = (request) => ({ kind: 'read', request, sector: 0, count: 2 });
  driven.do({ ...write(1), count: 2, fua: true }).wait(20);
  play(/read 2/, { kind: 'rot', leg: 0, sector: 0 }, read(2));
  const buffer = mirror.clients.bufferOf(2);
  play(
    /read 2/,
    { kind: 'land', operation: 'read 2 at 0', luck: 0 },
    read(3),
    TICK,
    TICK,
    write(4, 1),
  );
  play(null, TICK);
  expect(buffer[0]).toBe(1);
});

test('a repair whose source is shortened leaves the other leg able to take over', () => {
  const { mirror, play, replies } = drive();
  play(/memory/, { kind: 'rot', leg: 1, sector: 0 }, { kind: 'startCheck', repairFrom: 0 });
  play(null, CUT_PRIMARY, TICK, { kind: 'read', request: 1, sector: 6, count: 1 });
  expect([mirror.engine.check.tally.repaired, replies[1]]).toEqual([0, 'ok']);
});
