import { describe, expect, test } from 'vitest';
import { regionsMarkedAhead, WriteStreams } from '../../../src/engine/write/write-path.ts';
import { ScriptedMirror } from '../scripted-mirror.ts';

describe('a write to a clean region', () => {
  test('is sent to the legs after its mark is durable', () => {
    const mirror = new ScriptedMirror({ log: 'disk' });
    expect(mirror.write(1, 0, 512).effects()).toEqual(['log durable']);
    expect(mirror.end('log').effects()).toEqual([
      'write 1 leg 0 at 0+512',
      'write 1 leg 1 at 0+512',
    ]);
    expect(mirror.end('write 1').effects()).toEqual(['reply 1 ok']);
  });

  test('shares a log write with others that arrive while one is in flight', () => {
    const mirror = new ScriptedMirror({ log: 'disk' });
    expect(mirror.write(1, 0, 512).effects()).toEqual(['log durable']);
    expect(mirror.write(2, 1024, 512).write(3, 2048, 512).effects()).toEqual([]);
    const first = ['write 1 leg 0 at 0+512', 'write 1 leg 1 at 0+512'];
    expect(mirror.end('log').effects()).toEqual([...first, 'log durable']);
    mirror.end('log');
    expect(mirror.effects()).toHaveLength(4);
  });

  test('needs no log write if the region is already dirty', () => {
    const mirror = new ScriptedMirror({ log: 'disk' });
    mirror.write(1, 0, 512).endAll().effects();
    expect(mirror.write(2, 512, 512).effects()).toEqual([
      'write 2 leg 0 at 512+512',
      'write 2 leg 1 at 512+512',
    ]);
  });

  test.each(['zero', 'discard'] as const)('is marked and mirrored if it is a %s', (verb) => {
    const mirror = new ScriptedMirror({ log: 'disk' });
    expect(mirror.write(1, 0, 512, { verb }).effects()).toEqual(['log durable']);
    mirror.end('log');
    expect(mirror.effects()).toEqual([`${verb} 1 leg 0 at 0+512`, `${verb} 1 leg 1 at 0+512`]);
    expect(mirror.stateOf(0)).toBe('dirty');
  });
});

/** Region 0 clean, 1 dirty, 2 recovering, 3 not in sync, 4 clean. */
function mixed(): ScriptedMirror {
  const mirror = new ScriptedMirror({
    regions: 5,
    outOfSync: [
      [2, 1],
      [3, 1],
    ],
    log: 'disk',
    recovers: true,
  });
  mirror
    .endCopy(3, { failedTargets: [1] })
    .write(1, 1024, 512)
    .end('log')
    .end('write');
  expect([0, 1, 2, 3, 4].map((region) => mirror.stateOf(region))).toEqual([
    'clean',
    'dirty',
    'recovering',
    'nosync',
    'clean',
  ]);
  mirror.effects();
  return mirror;
}

describe('a write over regions in every state', () => {
  test('is sent to the legs that are in sync in each region', () => {
    const mirror = mixed();
    mirror.write(2, 512, 4096).end('log');
    expect(mirror.effects()).toEqual([
      'log durable',
      'write 2 leg 0 at 512+1536',
      'write 2 leg 1 at 512+1536',
      'write 2 leg 0 at 3072+1536',
      'write 2 leg 1 at 4096+512',
    ]);
  });

  test('is answered after the piece that waited for a copy has ended', () => {
    const mirror = mixed();
    mirror.write(2, 512, 4096).end('log').end('write 2').effects();
    expect(mirror.end('copy 2').effects()).toEqual([
      'write 2 leg 0 at 2048+1024',
      'write 2 leg 1 at 2048+1024',
    ]);
    expect(mirror.end('write 2').effects()).toEqual(['reply 2 ok']);
  });

  test('fails if one piece fails', () => {
    const mirror = mixed();
    mirror.write(2, 512, 4096).end('log');
    mirror.end('write 2 leg 0 at 3072', 'failed').end('write 2');
    mirror.end('copy 2').end('write 2');
    expect(mirror.effects()).toContain('reply 2 ioError');
  });
});

describe('writes that share a block', () => {
  test('run one after the other, and others do not wait', () => {
    const mirror = new ScriptedMirror();
    mirror.write(1, 0, 1024).write(2, 512, 512).write(3, 2048, 512).effects();
    expect(mirror.inFlight.filter((name) => name.startsWith('write 2'))).toEqual([]);
    expect(mirror.inFlight.filter((name) => name.startsWith('write 3'))).toHaveLength(2);
    mirror.end('write 1 leg 0').effects();
    expect(mirror.end('write 1 leg 1').effects()).toEqual([
      'reply 1 ok',
      'write 2 leg 0 at 512+512',
      'write 2 leg 1 at 512+512',
    ]);
  });

  test('keep their order after they waited for a copy', () => {
    const mirror = new ScriptedMirror({ outOfSync: [[0, 1]], recovers: true });
    mirror.write(1, 0, 1024).write(2, 512, 1024).write(3, 0, 512).effects();
    // Write 2 starts in its second region and waits for write 1 in the first.
    expect(mirror.inFlight).toEqual([
      'copy 0',
      'write 2 leg 0 at 1024+512',
      'write 2 leg 1 at 1024+512',
    ]);
    mirror.end('copy').end('flush').effects();
    expect(mirror.inFlight.filter((name) => name.includes('leg 0'))).toEqual([
      'write 2 leg 0 at 1024+512',
      'write 1 leg 0 at 0+1024',
    ]);
    mirror.end('write 1').effects();
    expect(mirror.inFlight.filter((name) => name.includes('leg 0'))).toEqual([
      'write 2 leg 0 at 1024+512',
      'write 2 leg 0 at 512+512',
    ]);
    mirror.end('write 2 leg 0 at 512').end('write 2 leg 1 at 512').effects();
    expect(mirror.inFlight.filter((name) => name.includes('leg 0'))).toEqual([
      'write 2 leg 0 at 1024+512',
      'write 3 leg 0 at 0+512',
    ]);
  });
});

describe('a write that fails on one leg', () => {
  test('puts the region out of sync there, and succeeds after the state file is written', () => {
    const mirror = new ScriptedMirror();
    mirror.write(1, 0, 512).end('write 1 leg 0').effects();
    expect(mirror.end('write 1 leg 1', 'failed').effects()).toEqual([
      'event legFailed 1 write',
      'state: primary 0, missing 1, log trusted',
    ]);
    expect(mirror.inSyncLegs(0)).toEqual([0]);
    expect(mirror.end('state').effects()).toEqual(['reply 1 ok']);
  });

  test('fails if the state file cannot be written', () => {
    const mirror = new ScriptedMirror();
    mirror.write(1, 0, 512).end('write 1 leg 0').end('write 1 leg 1', 'failed').effects();
    expect(mirror.end('state', 'failed').effects()).toEqual(['reply 1 ioError']);
    mirror.write(2, 0, 512).end('write 2').effects();
    expect(mirror.end('state').effects()).toEqual(['reply 2 ok']);
  });

  test('delays the replies to later writes to the region until the state file is written', () => {
    const mirror = new ScriptedMirror();
    mirror.write(1, 0, 512).end('write 1 leg 0').end('write 1 leg 1', 'failed').effects();
    expect(mirror.write(2, 512, 512).end('write 2').effects()).toEqual([
      'write 2 leg 0 at 512+512',
    ]);
    expect(mirror.end('state').effects()).toEqual([
      'reply 1 ok',
      'state: primary 0, missing 1, log trusted',
    ]);
    expect(mirror.end('state').effects()).toEqual(['reply 2 ok']);
  });

  test('causes one event for the leg, not one for each write', () => {
    const mirror = new ScriptedMirror();
    for (const request of [1, 2]) {
      mirror
        .write(request, request * 1024, 512)
        .end(`write ${request} leg 1`, 'failed')
        .endAll();
    }
    const announced = mirror.effects().filter((line) => line.startsWith('event'));
    expect(announced).toEqual(['event legFailed 1 write']);
  });

  test('excludes the leg from later writes to this region, not to others', () => {
    const mirror = new ScriptedMirror();
    mirror.write(1, 0, 512).end('write 1 leg 1', 'failed').endAll().effects();
    expect(mirror.write(2, 0, 512).effects()).toEqual(['write 2 leg 0 at 0+512']);
    expect(mirror.write(3, 1024, 512).effects()).toHaveLength(2);
  });
});

describe('a write that fails on the primary', () => {
  test('makes a leg the primary that is in sync in every region', () => {
    const mirror = new ScriptedMirror({ legs: 3, outOfSync: [[3, 1]] });
    mirror.write(1, 0, 512).end('write 1 leg 0', 'failed').end('write 1').effects();
    expect(mirror.primary).toBe(2);
    expect(mirror.inSyncLegs(0)).toEqual([1, 2]);
  });

  test('prefers a failover target without errors', () => {
    const mirror = new ScriptedMirror({ legs: 3, options: { readPolicy: 'leg:1' } });
    mirror.read(1, 0, 512).end('read', 'failed').end('read');
    mirror.write(2, 0, 512).end('write 2 leg 0', 'failed').end('write 2');
    expect(mirror.primary).toBe(2);
  });

  test('fails if there is no failover target, and the primary stays', () => {
    const mirror = new ScriptedMirror({ outOfSync: [[3, 1]] });
    mirror.write(1, 0, 512).end('write 1 leg 0', 'failed').end('write 1 leg 1');
    expect(mirror.effects()).toEqual(expect.arrayContaining(['reply 1 ioError']));
    expect(mirror.primary).toBe(0);
    expect(mirror.inSyncLegs(0)).toEqual([0]);
  });

  test('fails with handleErrors off, and the primary stays', () => {
    const mirror = new ScriptedMirror({ options: { handleErrors: false } });
    mirror.write(1, 0, 512).end('write 1 leg 0', 'failed').end('write 1 leg 1');
    expect(mirror.effects().slice(2)).toEqual(['reply 1 ioError']);
    expect(mirror.primary).toBe(0);
  });
});

describe('a recovered leg', () => {
  test('is no failover target before it has been flushed', () => {
    const mirror = new ScriptedMirror({ outOfSync: [[3, 1]], recovers: true });
    mirror.end('copy 3').write(1, 0, 512).end('write 1 leg 0', 'failed').end('write 1');
    expect(mirror.primary).toBe(0);
    mirror.tick(0).end('copy 0').flush(2).end('flush').end('flush');
    mirror.write(3, 0, 512).end('write 3 leg 0', 'failed').end('write 3');
    expect(mirror.primary).toBe(1);
  });
});

describe('a write that fails on every leg', () => {
  test('fails, and the region stays in sync on the primary only', () => {
    const mirror = new ScriptedMirror();
    mirror.write(1, 0, 512).end('write 1', 'failed');
    expect(mirror.effects()).toContain('reply 1 ioError');
    expect([mirror.primary, mirror.inSyncLegs(0)]).toEqual([0, [0]]);
  });

  test('because of a full device is answered with noSpace', () => {
    const mirror = new ScriptedMirror();
    mirror.write(1, 0, 512).end('write 1', 'noSpace');
    expect(mirror.effects()).toContain('reply 1 noSpace');
  });
});

describe('with three legs, one that missed a write', () => {
  test('never becomes the primary and is not read there', () => {
    const mirror = new ScriptedMirror({ legs: 3 });
    mirror.write(1, 3072, 512).end('write 1 leg 1', 'failed').endAll();
    mirror.write(2, 3072, 512).endAll();
    mirror.write(3, 0, 512).end('write 3 leg 0', 'failed').endAll();
    expect(mirror.primary).toBe(2);
    mirror.effects();
    expect(mirror.read(4, 3072, 512).effects()).toEqual(['read 4 leg 2 at 3072+512']);
  });
});

describe('sequential writes', () => {
  const REGION = 1024;
  const streamed = (regions: number) => {
    const mirror = new ScriptedMirror({ regions, log: 'disk' });
    mirror.write(1, 0, REGION).endAll();
    return mirror;
  };

  test('mark the next regions ahead, in the same log write', () => {
    const mirror = streamed(32);
    expect(mirror.write(2, REGION, REGION).effects().at(-1)).toBe('log durable');
    mirror.endAll().effects();
    const dirty = Array.from({ length: 32 }, (_, region) => mirror.stateOf(region));
    expect(dirty.lastIndexOf('dirty')).toBe(8);
    expect(dirty.indexOf('clean')).toBe(9);
    for (let region = 2; region <= 8; region += 1) {
      const effects = mirror.write(10 + region, region * REGION, REGION).effects();
      expect(effects.filter((effect) => effect.startsWith('log'))).toEqual([]);
      mirror.endAll().effects();
    }
    expect(mirror.write(30, 9 * REGION, REGION).effects()).toEqual(['log durable']);
  });

  test('mark further ahead the more they have just written', () => {
    const mirror = streamed(400);
    const waiting = [];
    for (let region = 1; region < 400; region += 1) {
      const effects = mirror.write(1 + region, region * REGION, REGION).effects();
      if (effects.includes('log durable')) waiting.push(region);
      mirror.endAll().effects();
    }
    expect(waiting).toEqual([1, 9, 19, 39, 79, 159, 319]);
  });

  test('mark no region after the last one', () => {
    const mirror = streamed(3);
    mirror.write(2, REGION, REGION).endAll();
    expect([0, 1, 2].map((region) => mirror.stateOf(region))).toEqual(['dirty', 'dirty', 'dirty']);
  });

  test('are detected: random writes mark only their own regions', () => {
    const mirror = streamed(32);
    mirror.write(2, 10 * REGION, REGION).endAll();
    mirror.write(3, 20 * REGION, REGION).endAll();
    const dirty = Array.from({ length: 32 }, (_, region) => mirror.stateOf(region));
    expect(dirty.flatMap((state, region) => (state === 'dirty' ? [region] : []))).toEqual([
      0, 10, 20,
    ]);
  });
});

const MIB = 2 ** 20;

test('WriteStreams detects writes that continue one of the last eight streams', () => {
  const streams = new WriteStreams();
  const starts = [0, 1, 2, 3, 4, 5, 6, 7].map((stream) => stream * MIB);
  expect(starts.map((start) => streams.isSequential(start, 10))).not.toContain(true);
  expect(starts.map((start) => streams.isSequential(start + 10, 10))).not.toContain(false);
  expect(starts.map((start) => streams.isSequential(start + 20, 10))).not.toContain(false);
});

test('WriteStreams forgets the oldest stream when a ninth begins', () => {
  const streams = new WriteStreams();
  for (let stream = 0; stream <= 8; stream += 1) streams.isSequential(stream * MIB, 10);
  expect(streams.isSequential(10, 10)).toBe(false);
  expect(streams.isSequential(8 * MIB + 10, 10)).toBe(true);
});

test('WriteStreams does not call the first write sequential', () => {
  expect(new WriteStreams().isSequential(0, 10)).toBe(false);
});

test.each([
  ['a new stream', () => false, [7, 7, 4, 1, 0]],
  ['a fast stream', () => true, [256, 64, 32, 8, 2]],
])('regionsMarkedAhead of %s is less for large regions', (_, wasWritten, expected) => {
  const sizes = [4096, 2 * MIB, 4 * MIB, 16 * MIB, 64 * MIB];
  expect(sizes.map((bytes) => regionsMarkedAhead(bytes, wasWritten))).toEqual(expected);
});

test('a stream of long discards is marked up to sixteen of them ahead', () => {
  const aheadOf = (zeroedRegions) => regionsMarkedAhead(2 * MIB, () => true, zeroedRegions);
  expect([0, 1, 100, 1000].map(aheadOf)).toEqual([64, 64, 1600, 8192]);
});
