import { expect, test } from 'vitest';
import { SeededRandom } from '../../../simulator/seeded-random.ts';
import { UNCOMPARED } from '../../../src/engine/trust/sync-map.ts';
import { REGION_BYTES, ScriptedMirror } from '../scripted-mirror.ts';

const [EXTENT, REGIONS] = [256, 1000];

const limit = (mirror, extents) =>
  mirror.feed({ kind: 'keepMarked', bytes: extents * EXTENT * REGION_BYTES });
/** A mark takes `markMs`. */
function create(extents = 9, { markMs = 8, ...setup } = {}) {
  const mirror = new ScriptedMirror({ log: 'disk', regions: REGIONS, ...setup });
  for (let write = 0; write < 50; write += 1) mirror.engine.state.kept.noteMarkTime(markMs);
  return limit(mirror, extents);
}
const marked = (mirror) => REGIONS - mirror.engine.state.log.cleanCount();
const wait = (mirror, ms) => mirror.tick(ms).endAll();

/** Writes all over the mirror, and lets the sweep pass. */
function scatter(mirror, count = 120, everyMs = 0) {
  for (let index = 0; index < count; index += 1)
    wait(mirror.write(index, ((index * 137) % REGIONS) * REGION_BYTES, 512), everyMs);
  return wait(mirror, 4000);
}

test('busy extents stay marked after the sweep, so their writes do not wait for the log', () => {
  const mirror = scatter(create());
  expect(mirror.engine.state.kept.countRegions()).toBe(REGIONS);
  expect(mirror.write(1, REGION_BYTES, 512).inFlight.join()).toMatch(/^write 1.*,write 1[^,]*$/);
});

test('extents are released a minute after they were last busy, also under a light load', () => {
  const mirror = scatter(wait(scatter(create()), 50_000));
  expect(marked(wait(mirror, 50_000))).toBe(REGIONS);
  expect(marked(scatter(mirror, 200, 110))).toBe(0);
});

test('while extents are kept, a slow flush postpones the next sweep by five seconds', () => {
  const mirror = wait(scatter(create()).write(1, 0, 512).endAll().tick(3000), 200);
  expect(mirror.write(2, 0, 512).endAll().tick(4900).inFlight).toEqual([]);
  expect(mirror.tick(100).inFlight.join()).toMatch(/^flush/);
});

test('24 writes a second keep nothing if the log is fast', () => {
  const keptAt = (markMs) => scatter(create(9, { markMs }), 240, 42).engine.state.kept.isEmpty;
  expect([0.5, 8].map(keptAt)).toEqual([true, false]);
});

test('the engine learns how long a mark takes', () => {
  const mirror = create(9, { markMs: 0 }).write(1, 0, 512).end('log', 'ok', 64).endAll();
  expect(marked(scatter(mirror))).toBe(REGIONS);
});

test('extents are kept while a leg is only unconfirmed, as after a crash', () => {
  expect(marked(scatter(create(9, { unconfirmed: [0] })))).toBe(REGIONS);
});

/** One client writes for 20 s to random regions of `extents`, and waits `markMs` for each. */
function keptAfterSlowWrites(extents, markMs, everyMs = markMs) {
  const mirror = create(512, { regions: extents * EXTENT, markMs });
  const random = new SeededRandom(1);
  for (let write = 0; write < 20_000 / everyMs; write += 1)
    wait(mirror.write(write, random.below(extents * EXTENT) * REGION_BYTES, 512), everyMs);
  return Math.ceil(mirror.engine.state.kept.countRegions() / EXTENT);
}

test('a working set that fits is kept, although a slow log lets no extent get busy', () => {
  expect(keptAfterSlowWrites(384, 15)).toBeGreaterThan(340);
});

test('a slow log keeps nothing of a light load, or of one that is far larger than the limit', () => {
  expect(keptAfterSlowWrites(4, 15, 200)).toBe(0);
  expect(keptAfterSlowWrites(8192, 15)).toBe(0);
});

test('a stream keeps nothing', () => {
  const mirror = create();
  for (let region = 0; region < REGIONS; region += 1)
    mirror.write(region, region * REGION_BYTES, REGION_BYTES).endAll();
  expect(marked(wait(mirror, 4000))).toBe(0);
});

test('nothing is kept with a limit of 0, or in a core log', () => {
  expect(marked(scatter(create(0)))).toBe(0);
  expect(marked(scatter(create(9, { log: 'core' })))).toBe(0);
});

test('the limit bounds the extents, also when it is lowered', () => {
  const mirror = scatter(create(2.5));
  expect(Math.ceil(marked(mirror) / EXTENT)).toBe(2);
  expect(Math.ceil(marked(wait(limit(mirror, 1), 1)) / EXTENT)).toBe(1);
});

test('a failed leg misses only what is written, and only that stays marked', () => {
  const mirror = scatter(create()).feed({ kind: 'legOffline', leg: 1 });
  expect(marked(wait(mirror, 1))).toBe(0);
  expect(marked(scatter(mirror))).toBe(120);
  expect(mirror.engine.state.syncMap.outOfSyncCount(1)).toBe(120);
});

/** Leg 1 is new, and its rebuild is paused after the first `copied` regions. */
function rebuild(copied, options = {}) {
  const outOfSync = Array.from({ length: REGIONS }, (_, region) => [region, 1]);
  const mirror = create(9, { outOfSync, options: { recoveriesMax: 1, ...options } });
  return copyUntil(mirror, copied);
}

function copyUntil(mirror, copied) {
  mirror.feed({ kind: 'resumeRecovery' });
  while (mirror.engine.state.syncMap.inSyncCount < copied - 1)
    mirror.tick(1).end(mirror.inFlight[0]);
  return wait(mirror.feed({ kind: 'pauseRecovery' }).endAll(), 4000);
}

test('during a rebuild, extents are kept in the part that is copied', () => {
  const { kept, trust } = scatter(scatter(rebuild(600))).engine.state;
  const copied = { offset: 0, length: 2 * EXTENT * REGION_BYTES };
  expect(kept.keptRanges).toEqual([copied]);
  // So a crash leaves the new leg unconfirmed there, and not behind.
  expect(trust.stored.intact[1]).toEqual([{ offset: 0, length: 600 * REGION_BYTES }]);
});

/** Makes marks costly, then writes to region 900, and returns what the rebuild copies next. */
function nextCopy(mirror) {
  for (let write = 0; write < 20; write += 1) mirror.write(write, write * 4 * REGION_BYTES, 512);
  mirror.write(20, 900 * REGION_BYTES, 512).endAll();
  return mirror.feed({ kind: 'resumeRecovery' }).tick(1).inFlight.join();
}

test('beside many scattered writes, a rebuild copies in order, so that it completes extents', () => {
  expect(nextCopy(rebuild(100))).toMatch(/^copy 100\b/);
});

test('the region of a write that a failure blocks is still copied first', () => {
  const mirror = rebuild(100, { holdOnFailure: true });
  mirror.engine.state.members.recordError(1, 'write');
  expect(nextCopy(copyUntil(mirror, 110))).toMatch(/^copy 900\b/);
});

test('an extent is released when the leg that is being rebuilt misses a write in it', () => {
  const mirror = scatter(scatter(rebuild(600)));
  mirror.engine.state.trust.missWrite(3, 0b10);
  const second = { offset: EXTENT * REGION_BYTES, length: EXTENT * REGION_BYTES };
  expect(wait(mirror, 1).engine.state.kept.keptRanges).toEqual([second]);
});

test('an extent with a region that was never compared is not kept', () => {
  const differing = new Uint8Array(REGIONS).fill(UNCOMPARED, 5, 6);
  expect(marked(scatter(create(9, { options: { differing } })))).toBe(REGIONS - EXTENT);
});

test('a stop leaves no marks', () => {
  const mirror = scatter(create()).feed({ kind: 'stop' }).endAll();
  expect(mirror.effects().at(-1)).toBe('stopped clean, 0 out of sync');
  expect(marked(mirror)).toBe(0);
});

test('the count for `status` is not negative if the log is cleaner than the regions', () => {
  const { state } = scatter(create()).write(1, 0, 512).engine;
  state.log.cleanCount = () => REGIONS;
  expect(state.kept.countRegions()).toBe(0);
});
