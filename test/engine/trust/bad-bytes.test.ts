import { describe, expect, test } from 'vitest';
import { BadBytes } from '../../../src/engine/trust/bad-bytes.ts';
import { REGION_BYTES, ScriptedMirror } from '../scripted-mirror.ts';

describe('a second write of lost bytes is not acknowledged while the state file lists them', () => {
  const writeOnce = () =>
    new ScriptedMirror({ options: { lost: [{ offset: 0, length: 512 }] } })
      .write(1, 0, 512)
      .end('write')
      .end('flush');
  const writeAgain = (mirror: ScriptedMirror) =>
    mirror.write(2, 0, 512, { fua: true }).end('write');

  test('because it is being written', () => {
    const mirror = writeOnce().write(2, 0, 512, { fua: true });
    expect(mirror.inFlight).toEqual(['state']);
    expect(mirror.effects()).not.toContain('reply 2 ok');
    expect(mirror.endAll().effects()).toContain('reply 2 ok');
  });

  test('because it could not be written', () => {
    const mirror = writeOnce().end('state', 'failed');
    expect(mirror.effects()).toContain('reply 1 ioError');
    expect(writeAgain(mirror).effects()).not.toContain('reply 2 ok');
    expect(mirror.end('state').effects()).toContain('reply 2 ok');
  });
});

test('a source that fails every read causes a limited number of events', () => {
  const regions = 100;
  const outOfSync = Array.from({ length: regions }, (_, region) => [region, 1] as const);
  const options = { recoveriesMax: 1 };
  const mirror = new ScriptedMirror({ regions, outOfSync, recovers: true, options });
  for (let region = 0; region < regions; region += 1) {
    mirror.endCopy(region, { readFailed: true }).end('flush').end('transfer', 'failed');
  }
  const events = mirror.effects().filter((line) => line.startsWith('event bytesUnreadable'));
  expect(events).toHaveLength(32);
  const all = [{ offset: 0, length: regions * REGION_BYTES }];
  expect(mirror.engine.state.badBytes.unreadable).toEqual(all);
});

test('writes into an unreadable range leave no more ranges than one request can accept', () => {
  const badBytes = new BadBytes([]);
  const range = { offset: 0, length: 2000 * 1024 };
  badBytes.record(range, [range]);
  badBytes.accept([range]);
  for (let offset = range.length - 512; offset > 0; offset -= 1024) {
    badBytes.forgetUnreadable({ offset, length: 512 });
  }
  expect(badBytes.unreadable).toHaveLength(1024);
  expect(badBytes.record(range, [range]).lost).toHaveLength(1024);
});
