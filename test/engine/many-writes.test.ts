/** More waiting writes than a function can take as arguments. */
import { expect, test } from 'vitest';
import { ScriptedMirror } from './scripted-mirror.ts';

const WRITES = 140_000;

test('the end of a copy releases all writes that wait for its region', () => {
  const mirror = new ScriptedMirror({ outOfSync: [[0, 1]], recovers: true });
  for (let request = 1; request <= WRITES; request += 1) mirror.write(request, 0, 512);
  expect(mirror.end('copy 0').inFlight).toContain('write 1 leg 0 at 0+512');
});
