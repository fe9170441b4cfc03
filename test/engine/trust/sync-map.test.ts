import assert from 'node:assert/strict';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { InvariantBroken } from '../../../src/core/invariant.ts';
import type { RegionIndex } from '../../../src/core/units.ts';
import { legIndex, regionCount, regionIndex } from '../../../src/core/units.ts';
import type { LegMask } from '../../../src/engine/leg-mask.ts';
import { allLegs, legsOf, maskOf, maskOfLegs } from '../../../src/engine/leg-mask.ts';
import { DesyncHistory, SyncMap } from '../../../src/engine/trust/sync-map.ts';

const LEGS = 3;
const REGIONS = 5;

interface Change {
  readonly change: 'setOutOfSync' | 'setInSync' | 'setOnline';
  readonly region: RegionIndex;
  readonly legs: LegMask;
}

const anyChanges = fc.array(
  fc.record<Change>({
    change: fc.constantFrom('setOutOfSync', 'setInSync', 'setOnline'),
    region: fc.nat(REGIONS - 1).map(regionIndex),
    legs: fc.nat(2 ** LEGS - 1).map((mask) => mask as LegMask),
  }),
  { maxLength: 40, size: 'max' },
);

/** For each region: the legs that are out of sync. */
type Model = Set<number>[];

function compare(syncMap: SyncMap, model: Model): void {
  const online = new Set(legsOf(syncMap.onlineLegs));
  const recoverable = model.map((missing) => {
    const targets = [...online].filter((leg) => missing.has(leg as number)).length;
    return targets > 0 && targets < online.size;
  });
  assert.equal(syncMap.recoverableCount, recoverable.filter((isOne) => isOne).length);
  const inSync = model.filter((missing) => missing.size === 0).length;
  assert.equal(syncMap.inSyncCount, inSync);
  for (const [index, missing] of model.entries()) {
    const region = regionIndex(index);
    assert.deepEqual(new Set(legsOf(syncMap.outOfSyncLegs(region))), missing);
    assert.equal(syncMap.isInSync(region), missing.size === 0);
    assert.equal(syncMap.inSyncLegs(region) | syncMap.outOfSyncLegs(region), syncMap.allLegs);
    assert.equal(syncMap.inSyncLegs(region) & syncMap.outOfSyncLegs(region), 0);
    const next = recoverable.findIndex((isOne, at) => at >= index && isOne);
    assert.equal(syncMap.nextRecoverable(index), next < 0 ? null : next);
    assert.equal(syncMap.isRecoverable(region), recoverable[index]);
    assert.equal(syncMap.usableLegs(region), syncMap.inSyncLegs(region) & syncMap.onlineLegs);
  }
  for (let leg = 0; leg < LEGS; leg += 1) {
    const count = model.filter((missing) => missing.has(leg)).length;
    assert.equal(syncMap.outOfSyncCount(legIndex(leg)), count);
    assert.equal((syncMap.incompleteLegs & maskOf(legIndex(leg))) !== 0, count > 0);
  }
}

/** The legs that are out of sync in `region` after the change. */
function outOfSyncAfter(model: Model, { change, region, legs }: Change): Set<number> {
  const missing = new Set(model[region]);
  for (const leg of legsOf(legs)) {
    if (change === 'setOutOfSync') missing.add(leg);
    if (change === 'setInSync') missing.delete(leg);
  }
  return missing;
}

describe('SyncMap', () => {
  test('all counts agree with the masks after random changes', () => {
    fc.assert(
      fc.property(anyChanges, (changes) => {
        const syncMap = new SyncMap(regionCount(REGIONS), LEGS);
        const model: Model = Array.from({ length: REGIONS }, () => new Set());
        for (const change of changes) {
          const { region, legs } = change;
          const missing = outOfSyncAfter(model, change);
          if (missing.size === LEGS) continue;
          model[region] = missing;
          if (change.change === 'setOnline') syncMap.setOnline(legs);
          else syncMap.set(region, maskOfLegs([...missing]));
          compare(syncMap, model);
        }
      }),
    );
  });

  test('a region that would be out of sync on all legs breaks an invariant', () => {
    const syncMap = new SyncMap(regionCount(1), 2);
    syncMap.set(regionIndex(0), maskOf(legIndex(0)));
    expect(() => syncMap.setStanding(regionIndex(0), legIndex(1), 'behind')).toThrow(
      InvariantBroken,
    );
    expect(syncMap.outOfSyncLegs(regionIndex(0))).toBe(0b01);
  });

  test('supports nine legs', () => {
    const syncMap = new SyncMap(regionCount(1), 9);
    syncMap.set(regionIndex(0), 0b1_1111_1110 as LegMask);
    expect(syncMap.allLegs).toBe(allLegs(9));
    expect(legsOf(syncMap.inSyncLegs(regionIndex(0)))).toEqual([0]);
    expect(syncMap.outOfSyncCount(legIndex(8))).toBe(1);
  });

  test('nextRecoverable searches to the last region and does not wrap', () => {
    const syncMap = new SyncMap(regionCount(4), 2);
    syncMap.set(regionIndex(1), maskOf(legIndex(1)));
    expect(syncMap.nextRecoverable(0)).toBe(1);
    expect(syncMap.nextRecoverable(2)).toBe(null);
  });

  test('a region that is out of sync on offline legs only is not recoverable', () => {
    const syncMap = new SyncMap(regionCount(3), 3);
    syncMap.set(regionIndex(1), maskOf(legIndex(2)));
    syncMap.setOnline(0b011 as LegMask);
    expect([syncMap.recoverableCount, syncMap.nextRecoverable(0), syncMap.inSyncCount]).toEqual([
      0,
      null,
      2,
    ]);
    syncMap.set(regionIndex(2), 0b110 as LegMask);
    expect([syncMap.recoverableCount, syncMap.nextRecoverable(0)]).toEqual([1, 2]);
    syncMap.setOnline(syncMap.allLegs);
    expect([syncMap.recoverableCount, syncMap.nextRecoverable(0)]).toEqual([2, 1]);
  });

  test('a region that is in sync on offline legs only is not recoverable', () => {
    const syncMap = new SyncMap(regionCount(1), 3);
    syncMap.set(regionIndex(0), 0b110 as LegMask);
    syncMap.setOnline(0b110 as LegMask);
    expect([syncMap.isRecoverable(regionIndex(0)), syncMap.usableLegs(regionIndex(0))]).toEqual([
      false,
      0,
    ]);
  });
});

const LEG_1 = maskOf(legIndex(1));
const LEG_2 = maskOf(legIndex(2));

test('DesyncHistory returns the latest entry of a region', () => {
  const history = new DesyncHistory();
  for (const region of [4, 5, 6]) history.record(regionIndex(region), LEG_1, 10);
  history.record(regionIndex(5), LEG_2, 20);
  expect(history.latest(regionIndex(4))).toMatchObject({ first: 4, last: 6, legs: LEG_1, at: 10 });
  expect(history.latest(regionIndex(5))).toMatchObject({ legs: LEG_2, at: 20 });
  expect(history.latest(regionIndex(7))).toBe(null);
});

test('DesyncHistory drops the oldest entries', () => {
  const history = new DesyncHistory();
  for (let region = 0; region < 20_000; region += 2)
    history.record(regionIndex(region), LEG_1, region);
  expect(history.latest(regionIndex(0))).toBe(null);
  expect(history.latest(regionIndex(19_998))?.at).toBe(19_998);
});
