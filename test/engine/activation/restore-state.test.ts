import { randomUUID } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import type { LegIndex } from '../../../src/core/units.ts';
import { byteCount, legIndex } from '../../../src/core/units.ts';
import { planActivation } from '../../../src/engine/activation/activation-plan.ts';
import {
  applyState,
  createStateFile,
  saveStateFile,
} from '../../../src/engine/activation/record-order.ts';
import { restoreStateFile } from '../../../src/engine/activation/restore-state.ts';
import { UNRECOGNIZABLE } from '../../../src/engine/identity/judge-leg.ts';
import { maskOfLegs } from '../../../src/engine/leg-mask.ts';
import type { LegLabel } from '../../../src/schema/leg-label.ts';
import type { StateFile } from '../../../src/schema/recorded-state.ts';
import { HOME } from '../../state-dir/example-definition.ts';

const labelOf = (leg: string, generation: number) => {
  const { uuid, name, sizeBytes, regionSizeBytes } = HOME;
  const lineage = { generation, activation: '', ancestors: [], medium: null };
  return { mirror: uuid, name, leg, legs: ['x', 'y'], ...lineage, sizeBytes, regionSizeBytes };
};

/** The plan of the next activation if the legs have these generations. */
function planAfterLoss(...generations: readonly number[]) {
  const labels = generations.map((generation, leg) => labelOf(`leg ${leg}`, generation));
  return planActivation({
    ...{ definition: HOME, log: null, source: null, confirmed: false },
    stateFile: restoreStateFile(HOME, labels, []),
    found: labels.map((label) => ({ ...UNRECOGNIZABLE, label })),
  });
}

test('everything is copied from one of the newest legs, without a question', () => {
  expect(planAfterLoss(4, 4)).toMatchObject({ primary: 0, copyRegions: 128, overwritten: [] });
  expect(planAfterLoss(3, 4)).toMatchObject({ primary: 1, copyRegions: 128, overwritten: [] });
});

test('a leg with a lower generation has missed writes, so it cannot replace the source', () => {
  const stateFile = planAfterLoss(3, 4).stateFile;
  expect(stateFile?.legs.map(({ missesSince }) => missesSince)).toEqual([1, null]);
  expect(stateFile?.generation).toBe(4);
});

test('a leg that was never filled does not have the data of the ancestors in its label', () => {
  const old = { ...labelOf('x', 4), activation: 'A' };
  const added = {
    ...labelOf('y', 0),
    activation: 'B',
    ancestors: [{ generation: 6, activation: 'A' }],
  };
  expect(restoreStateFile(HOME, [old, added], []).legs).toMatchObject([
    { missesSince: null },
    { missesSince: 1, unfilled: true },
  ]);
});

/**
 * Runs every order of `DEPTH` events on three legs, with a crash after every write of a state file or
 * label. A leg that the labels call in sync must have all acknowledged writes.
 */
describe('after a crash at any moment', () => {
  const DEPTH = 5;
  const LEGS = [0, 1, 2].map(legIndex);
  const definition = {
    ...HOME,
    legs: LEGS.map((leg) => ({ path: `/${leg}.img`, offsetBytes: byteCount(0) })),
  };

  interface Model {
    readonly stateFile: StateFile;
    readonly labels: ReadonlyMap<LegIndex, LegLabel>;
    /** Legs with all acknowledged writes. */
    readonly complete: readonly LegIndex[];
  }

  let crashes = 0;

  /** Carries out the writes one after the other. */
  function save({ labels: before, complete }: Model, stateFile: StateFile): Model {
    const labels = new Map(before);
    let saved = stateFile;
    const writes = saveStateFile(definition, stateFile);
    for (let next = writes.next(); !next.done; ) {
      const write = next.value;
      if (write.kind === 'stateFile') saved = write.stateFile;
      if (write.kind !== 'labels') {
        next = writes.next([]);
        continue;
      }
      for (const [leg, label] of write.labels) {
        labels.set(leg, label);
        checkCrash(labels, complete);
      }
      next = writes.next([...write.labels.keys()]);
    }
    return { stateFile: saved, labels, complete };
  }

  function checkCrash(labels: Model['labels'], complete: Model['complete']): void {
    if (labels.size < LEGS.length) return;
    crashes += 1;
    const { legs, primary } = restoreStateFile(
      definition,
      LEGS.map((leg) => labels.get(leg) as LegLabel),
      [],
    );
    const inSync = LEGS.filter((leg) => legs[leg]?.missesSince === null);
    expect(complete).toEqual(expect.arrayContaining([...inSync, primary]));
  }

  function start(model: Model | null): Model {
    const found = LEGS.map((leg) => {
      const label = model?.labels.get(leg) ?? null;
      return { ...UNRECOGNIZABLE, identity: `disk ${leg}`, label };
    });
    const stateFile = model?.stateFile ?? null;
    const input = { definition, stateFile, log: null, source: null, found, confirmed: false };
    const next = createStateFile(definition, planActivation(input), found, randomUUID);
    return save(model ?? { stateFile: next, labels: new Map(), complete: LEGS }, next);
  }

  /** The state is recorded before a write that a leg misses is acknowledged. */
  function setComplete(model: Model, complete: readonly LegIndex[]): Model {
    const [primary] = complete as [LegIndex];
    const missing = maskOfLegs(LEGS.filter((leg) => !complete.includes(leg)));
    const state = {
      primary,
      missing,
      hasLostPrimary: false,
      logTrusted: true,
      lost: [],
      damage: [],
      intact: [],
    };
    const returned = complete.length > model.complete.length;
    const current = returned ? { ...model, complete } : model;
    const saved = save(current, applyState(model.stateFile, state));
    checkCrash(saved.labels, complete);
    return { ...saved, complete };
  }

  function explore(model: Model, depth: number): void {
    if (depth === 0) return;
    explore(start(model), depth - 1);
    for (const leg of LEGS) {
      const others = model.complete.filter((one) => one !== leg);
      const next = model.complete.includes(leg) ? others : [...model.complete, leg].sort();
      if (next.length > 0) explore(setComplete(model, next), depth - 1);
    }
  }

  test('the newest legs have all acknowledged writes', () => {
    explore(start(null), DEPTH);
    expect(crashes).toBeGreaterThan(1000);
  });
});
