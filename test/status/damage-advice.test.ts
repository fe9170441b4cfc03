/** The advice that follows from the records of damage. */

import { expect, test } from 'vitest';
import { formatAdvice, step } from '../../src/core/advice.ts';
import type { LegDamage } from '../../src/schema/damage-record.ts';
import { NO_DAMAGE } from '../../src/schema/damage-record.ts';
import { adviseOnDamage, whileLegIsAway } from '../../src/status/damage-advice.ts';
import { adviseOnHeldLeg } from '../../src/status/held-legs.ts';
import { actionForOfflineLeg } from '../../src/status/leg-problem.ts';

const REGION = 16384;
const blocksIn = (...regions: number[]) =>
  regions.map((region) => ({ offset: region * REGION, length: 4096 }));

type Records = (Partial<LegDamage> | null)[];

/** Null stands for a leg that is offline. */
function mirrorWith(records: Records) {
  const legs = records.map((damage, leg) => ({
    path: `${leg}.img`,
    current: [{ offset: 0, length: 8 * REGION }],
    damage: { ...NO_DAMAGE, ...damage },
    isNew: false,
    isOnline: damage !== null,
  }));
  const mirror = {
    name: 'm',
    regionSizeBytes: REGION,
    primary: 0,
    hasSums: true,
    isHealingStopped: false,
  };
  return { ...mirror, beforeRepair: null, legs };
}

function advise(...records: Records) {
  const found = adviseOnDamage(mirrorWith(records));
  return found && { ...found, action: formatAdvice(found.action) };
}

const REPAIR = 'to repair: mirrorctl check m --repair';

test('legs without damage need no advice', () => {
  expect(advise({}, {})).toBeNull();
});

test('a leg that was written directly needs a decision, but is no sign of a crash', () => {
  const found = adviseOnDamage({ ...mirrorWith([{ wrong: blocksIn(1) }, {}]), isRescued: true });
  expect(found.status).toMatch(/on 0.img; that needs your decision$/);
});

test('a full disk is not blamed for a block that no leg could heal', () => {
  const mirror = mirrorWith([{ wrong: blocksIn(1) }, { wrong: blocksIn(1) }]);
  expect(adviseOnDamage({ ...mirror, fullDirectory: '/state' })).toEqual(adviseOnDamage(mirror));
});

test('while a block can be healed, --from is not offered', () => {
  expect(advise({ wrong: blocksIn(1, 5) }, { wrong: blocksIn(1) })?.action).toBe(REPAIR);
});

test('--from names a leg, and the first run of regions without a right leg', () => {
  const damage = { wrong: blocksIn(1, 2, 5) };
  expect(advise(damage, damage)?.action).toMatch(
    /^to repair: .*; then, .*: mirrorctl check m --repair --from 0.img --regions 1-2$/,
  );
});

test('--from is not offered before a leg that is behind was asked', () => {
  const mirror = mirrorWith([{ wrong: blocksIn(1) }, {}]);
  mirror.legs[1].current = [];
  expect(formatAdvice(adviseOnDamage(mirror).action)).toBe(REPAIR);
});

test('an offline leg that may be right is brought back instead', () => {
  const action = advise({ wrong: blocksIn(1) }, null)?.action;
  expect(action).toContain('mirrorctl leg clear m 1.img');
  expect(action).not.toContain('--from');
});

test('bad sectors are named, and repaired from the other leg', () => {
  expect(advise({}, { unreadable: blocksIn(0) })).toEqual({
    status: 'bad sectors that are not rewritten: within 4 KiB at bytes 0-4095 on 1.img',
    action: REPAIR,
  });
});

/** The end of the replacement of leg 1 gives its index, and the following ones, to other legs. */
const REPLACING = {
  name: 'm',
  log: { type: 'disk' },
  legs: [0, 1, 2, 3].map((leg) => ({
    path: `${leg}.img`,
    offsetBytes: 0,
    stage: leg === 1 ? 'leaving' : undefined,
  })),
};

test.each([
  [1, false, /leg clear m 1.img; .* leg remove m 1.img$/],
  [1, true, /--read-only --source 1.img .*leg clear m 1.img; .* --source 1.img --detach/],
  [3, true, /--read-only --source 3.img .*leg clear m 3.img; .* --source 3.img --detach/],
])('held leg %i is named by its path during a replacement; online: %s', (leg, isOnline, advice) => {
  const mirror = mirrorWith([{}, {}, {}, {}].with(leg, { disputed: blocksIn(1) }));
  mirror.legs[leg].isOnline = isOnline;
  const action = actionForOfflineLeg(
    { mirror: 'm', word: '1.img', isIrreplaceable: true },
    null,
    false,
  );
  const found = adviseOnHeldLeg({
    source: 'daemon',
    damage: mirror,
    definition: REPLACING,
    engine: { inSync: [0, 2] },
    legProblems: [null, isOnline ? null : { state: 'out', action }, null, null],
    targets: [],
    legs: [],
  });
  expect(formatAdvice(found.action)).toMatch(advice);
});

test.each([
  ['renamed', false, /^put it back; .* leg remove m 3.img$/],
  ['deleted', true, /^to keep its version, .* \/proc\/7\/fd.* leg remove m 3.img$/],
])('no deactivation is advised for a held leg whose file was %s', (_, isDeleted, advice) => {
  const problem = { state: 'missing', cause: 'is gone', action: [step('put it back')] };
  const found = adviseOnHeldLeg({
    source: 'daemon',
    pid: 7,
    damage: mirrorWith([{}, {}, {}, { disputed: blocksIn(1) }]),
    definition: REPLACING,
    engine: { inSync: [0, 2] },
    legProblems: [null, null, null, problem],
    targets: [{}, {}, {}, { isDeleted }],
    legs: [],
  });
  expect(found.status).toMatch(/^leg 3.img is gone; 3.img has missed writes/);
  expect(formatAdvice(found.action)).toMatch(advice);
  expect(formatAdvice(found.action)).not.toContain('deactivate');
});

test('a leg that is away beside a mismatch is named by its path while it is replaced', () => {
  const seen = { source: 'daemon', damage: mirrorWith([{}, null, {}, {}]), definition: REPLACING };
  const { action } = whileLegIsAway({ status: '', action: [] }, { ...seen, legs: [] });
  expect(formatAdvice(action)).toMatch(/leg clear m 1.img; .* leg remove m 1.img$/);
});
