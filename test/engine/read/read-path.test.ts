import { describe, expect, test } from 'vitest';
import { ScriptedMirror } from '../scripted-mirror.ts';

describe('a read', () => {
  test('uses one leg if it is in sync in all regions', () => {
    const mirror = new ScriptedMirror({ outOfSync: [[1, 1]] });
    expect(mirror.read(1, 0, 4096).effects()).toEqual(['read 1 leg 0 at 0+4096']);
    expect(mirror.end('read').effects()).toEqual(['reply 1 ok']);
  });

  test('is split where no leg is in sync on both sides', () => {
    const mirror = new ScriptedMirror({
      legs: 3,
      outOfSync: [
        [1, 2],
        [2, 1],
      ],
    });
    mirror.read(1, 0, 4096).end('read 1 leg 0', 'failed').effects();
    // After leg 0 failed, legs 1 and 2 read the regions in which they are in sync.
    expect(mirror.inFlight).toEqual(['read 1 leg 1 at 0+2048', 'read 1 leg 2 at 2048+2048']);
    expect(mirror.end('read').effects()).toContain('reply 1 ok');
  });

  test('that no leg can answer as a whole is read by sectors, until one fails on all legs', () => {
    const mirror = new ScriptedMirror({ options: { sectorBytes: 512 } });
    mirror.read(1, 256, 2048).end('read', 'failed').end('read', 'failed').effects();
    expect(mirror.inFlight).toEqual(['read 1 leg 0 at 256+256']);
    expect(mirror.end('read', 'failed').inFlight).toEqual(['read 1 leg 1 at 256+256']);
    mirror.end('read').effects();
    expect(mirror.end('read', 'failed').end('read', 'failed').effects()).toEqual([
      'read 1 leg 0 at 512+512',
      'reply 1 ioError',
    ]);
  });

  test('uses another leg after an error, and fails when all have failed', () => {
    const mirror = new ScriptedMirror();
    expect(mirror.read(1, 0, 512).end('read', 'failed').effects()).toEqual([
      'read 1 leg 0 at 0+512',
      'event legFailed 0 read',
      'read 1 leg 1 at 0+512',
    ]);
    expect(mirror.end('read', 'failed').effects()).toContain('reply 1 ioError');
  });

  test('avoids legs with errors, which are still written', () => {
    const mirror = new ScriptedMirror();
    mirror.read(1, 0, 512).end('read 1 leg 0', 'failed').endAll().effects();
    expect(mirror.read(2, 1024, 512).effects()).toEqual(['read 2 leg 1 at 1024+512']);
    expect(mirror.write(3, 1024, 512).effects()).toHaveLength(2);
  });

  test('of a region with a write in flight uses the primary', () => {
    const mirror = new ScriptedMirror({ options: { readPolicy: 'leg:1' } });
    expect(mirror.read(1, 0, 512).effects()).toEqual(['read 1 leg 1 at 0+512']);
    mirror.write(2, 512, 512).effects();
    expect(mirror.read(3, 0, 512).effects()).toEqual(['read 3 leg 0 at 0+512']);
  });

  test('of a region that is out of sync uses a leg that is in sync, even one with errors', () => {
    const mirror = new ScriptedMirror({ outOfSync: [[0, 1]], options: { readPolicy: 'leg:1' } });
    mirror.read(1, 0, 512).end('read', 'failed').effects();
    expect(mirror.read(2, 0, 512).effects()).toEqual(['read 2 leg 0 at 0+512']);
  });

  test('is repeated on another leg if a flush of the first one failed meanwhile', () => {
    const mirror = new ScriptedMirror({ options: { readPolicy: 'leg:1' } });
    mirror.write(1, 0, 512).endAll().read(2, 0, 512).flush(3).effects();
    mirror.end('flush leg 1', 'failed').effects();
    expect(mirror.end('read 2 leg 1').effects()).toEqual(['read 2 leg 0 at 0+512']);
  });
});
