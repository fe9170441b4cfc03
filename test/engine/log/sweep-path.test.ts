import { describe, expect, test } from 'vitest';
import { legIndex, regionIndex } from '../../../src/core/units.ts';
import { ScriptedMirror } from '../scripted-mirror.ts';

const R0 = regionIndex(0);

function written(): ScriptedMirror {
  const mirror = new ScriptedMirror({ log: 'disk' });
  mirror.write(1, 0, 512).endAll().effects();
  return mirror;
}

describe('the sweep', () => {
  test('flushes the legs, then clears regions with a log write that is not flushed', () => {
    const mirror = written();
    expect(mirror.tick(4_000).effects()).toEqual(['flush leg 0', 'flush leg 1']);
    expect(mirror.engine.state.log.isClean(R0)).toBe(false);
    expect(mirror.end('flush').effects()).toEqual(['log']);
    expect(mirror.stateOf(0)).toBe('clean');
    expect(mirror.engine.state.regionHash.trackedCount).toBe(0);
  });

  test('skips regions that were written within three seconds', () => {
    const mirror = written();
    expect(mirror.tick(2_999).effects()).toEqual([]);
    expect(mirror.tick(1_001).effects()).toHaveLength(2);
  });

  test('does not clear a region that is written during the flush', () => {
    const mirror = written();
    mirror.tick(4_000).write(2, 0, 512).end('write').end('flush');
    expect(mirror.stateOf(0)).toBe('dirty');
    expect(mirror.engine.state.log.isClean(R0)).toBe(false);
  });

  test('does not clear a region that goes out of sync because the flush fails', () => {
    const mirror = written();
    mirror.tick(4_000).end('flush leg 1', 'failed').endAll();
    expect(mirror.stateOf(0)).toBe('nosync');
    expect(mirror.engine.state.log.isClean(R0)).toBe(false);
    expect(mirror.engine.state.regionHash.trackedCount).toBe(0);
  });

  test('keeps the bit of a region that is not in sync dirty (region rule 2)', () => {
    const mirror = new ScriptedMirror({ log: 'disk', outOfSync: [[0, 1]] });
    mirror.write(1, 0, 512).endAll().tick(4_000).endAll();
    expect(mirror.engine.state.regionHash.trackedCount).toBe(0);
    expect(mirror.stateOf(0)).toBe('nosync');
    expect(mirror.engine.state.log.isClean(R0)).toBe(false);
  });
});

describe('the next sweep', () => {
  test('starts after a pause of four times the duration of the flush', () => {
    const mirror = written();
    mirror.tick(4_000).tick(2_000).end('flush').write(2, 0, 512).endAll().effects();
    expect(mirror.tick(7_999).effects()).toEqual([]);
    expect(mirror.tick(1).effects()).toEqual(['flush leg 0', 'flush leg 1']);
  });

  test('starts after at most a minute, also if the machine was suspended', () => {
    const mirror = written();
    mirror.tick(4_000).tick(86_400_000).end('flush').write(2, 0, 512).endAll().effects();
    expect(mirror.tick(59_999).effects()).toEqual([]);
    expect(mirror.tick(1).effects()).toEqual(['flush leg 0', 'flush leg 1']);
  });

  test('does not wait for idle regions if too many are tracked', () => {
    const regions = 65_537;
    const mirror = new ScriptedMirror({ regions });
    mirror
      .tick(2_000)
      .write(1, 0, (regions - 1) * 1024)
      .endAll();
    expect(mirror.tick(1_000).inFlight).toEqual([]);
    mirror.write(2, (regions - 1) * 1024, 512).endAll();
    expect(mirror.tick(1_000).inFlight).toEqual(['flush leg 0', 'flush leg 1']);
  });

  test('does not run while the log rejects marks', () => {
    const mirror = new ScriptedMirror({ log: 'disk', options: { onLogFailure: 'readonly' } });
    mirror.write(1, 0, 512).end('log', 'failed').tick(10_000);
    expect([mirror.inFlight, mirror.stateOf(0)]).toEqual([[], 'dirty']);
  });

  test('writes recovered legs to the state file', () => {
    const mirror = new ScriptedMirror({ outOfSync: [[0, 1]], recovers: true });
    mirror.end('copy 0').tick(1_000).end('flush');
    expect(mirror.effects()).toContain('state: primary 0, missing none, log trusted');
  });
});

describe('a leg that recovery has completed', () => {
  const COMPLETE = 'state: primary 0, missing none, log trusted';

  test('is recorded without a pause, although its flush had hung before', () => {
    const mirror = new ScriptedMirror({ log: 'disk', recovers: true });
    mirror.write(1, 0, 512).endAll().tick(4_000).end('flush leg 0').tick(15_000);
    mirror.feed({ kind: 'legOffline', leg: legIndex(1) }).end('flush leg 1', 'failed');
    mirror.endAll().feed({ kind: 'legOnline', leg: legIndex(1) });
    expect(mirror.tick(1).endAll().effects()).toContain(COMPLETE);
  });

  test('is flushed again only after a second, if that flush fails', () => {
    const mirror = new ScriptedMirror({ log: 'disk', outOfSync: [[0, 1]], recovers: true });
    mirror.end('copy 0').end('flush leg 1', 'failed').endAll().tick(500).endAll();
    expect(mirror.inSyncLegs(0)).toEqual([0, 1]);
    expect(mirror.effects()).not.toContain(COMPLETE);
    expect(mirror.tick(500).endAll().effects()).toContain(COMPLETE);
  });

  test('is recorded without a tick, although a client keeps writing and flushing', () => {
    const mirror = new ScriptedMirror({ log: 'disk', outOfSync: [[0, 1]], recovers: true });
    mirror.end('copy 0').write(1, 0, 512).endAll().flush(2).endAll();
    expect(mirror.effects()).toContain(COMPLETE);
    expect(mirror.write(3, 0, 512).endAll().tick(1_000).inFlight).toEqual([]);
  });
});
