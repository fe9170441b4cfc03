import assert from 'node:assert/strict';
import { expect, test, vi } from 'vitest';
import { byteCount, byteOffset, legIndex } from '../../../src/core/units.ts';
import { GuardedCopier, type Task, withoutLegs } from '../../../src/io/copy/copy-tasks.ts';
import type { CompareJob, CompareOutcome } from '../../../src/io/copy/leg-comparer.ts';
import type { CopyJob, CopyOutcome } from '../../../src/io/copy/leg-copier.ts';
import { FaultPlan, parseInjectedFault } from '../../../src/io/injected-faults.ts';

const JOB: CopyJob = {
  source: legIndex(0),
  targets: [legIndex(1), legIndex(2), legIndex(3)],
  offset: byteOffset(65536),
  length: byteCount(65536),
};

/** A copy in which all writes to leg 3 fail, besides the injected faults. */
async function copied(faults: readonly string[], fenced: readonly number[] = []) {
  const asked: CopyJob[] = [];
  const copier = {
    run({ kind, job, done }: Task) {
      assert(kind === 'copy');
      asked.push(job);
      const writeErrors = job.targets.map((leg) =>
        leg === 3 ? { code: 'EROFS', message: '' } : null,
      );
      setImmediate(done, { readError: null, writeErrors });
    },
  };
  const plan = new FaultPlan(
    faults.map((text) => parseInjectedFault(text, (leg) => legIndex(Number(leg)))),
  );
  const fence = (leg: number) => (fenced.includes(leg) ? { code: 'EIO', message: '' } : null);
  const outcome = await new Promise<CopyOutcome>((resolve) =>
    new GuardedCopier(copier, plan, fence).run({ kind: 'copy', job: JOB, done: resolve }),
  );
  return {
    asked: asked.map(({ targets }) => [...targets]),
    read: outcome.readError?.code ?? null,
    writes: outcome.writeErrors.map((error) => error?.code ?? null),
  };
}

/** A comparison in which leg 2 cannot be read, besides the injected faults. */
async function compared(faults: readonly string[], fenced: readonly number[] = []) {
  const asked: CompareJob[] = [];
  const copier = {
    run({ kind, job, done }: Task) {
      assert(kind === 'compare');
      asked.push(job);
      const error = { code: 'EIO', message: '' };
      const unreadable = job.legs.filter((leg) => leg === 2).map((leg) => ({ leg, error }));
      setImmediate(done, { unreadable, difference: null });
    },
  };
  const plan = new FaultPlan(
    faults.map((text) => parseInjectedFault(text, (leg) => legIndex(Number(leg)))),
  );
  const fence = (leg: number) => (fenced.includes(leg) ? { code: 'EIO', message: '' } : null);
  const { offset, length } = JOB;
  const job = { legs: [0, 1, 2].map(legIndex), offset, length };
  const { unreadable } = await new Promise<CompareOutcome>((resolve) =>
    new GuardedCopier(copier, plan, fence).run({ kind: 'compare', job, done: resolve }),
  );
  return {
    asked: asked.map(({ legs }) => [...legs]),
    unreadable: unreadable.map(({ leg }) => leg),
  };
}

test('failing and fenced legs are not compared, and at least two others are needed', async () => {
  expect(await compared(['1:write:eio'])).toEqual({ asked: [[0, 1, 2]], unreadable: [2] });
  expect(await compared(['0:read:eio'])).toEqual({ asked: [[1, 2]], unreadable: [0, 2] });
  expect(await compared(['0:read:eio'], [1])).toEqual({ asked: [], unreadable: [0, 1] });
});

test('a copy without matching faults is unchanged', async () => {
  expect(await copied(['0:write:eio', '1:read:eio', '1:write:eio@1M+1M'])).toEqual({
    asked: [[1, 2, 3]],
    read: null,
    writes: [null, null, 'EROFS'],
  });
});

test('a failing or fenced source is not read', async () => {
  const refused = { asked: [], writes: [null, null, null] };
  expect(await copied(['0:read:eio'])).toEqual({ ...refused, read: 'EIO' });
  expect(await copied(['0:any:hang'])).toEqual({ ...refused, read: 'ETIMEDOUT' });
  expect(await copied([], [0])).toEqual({ ...refused, read: 'EIO' });
});

test('failing and fenced targets are not written, and each error belongs to its leg', async () => {
  expect(await copied(['1:write:enospc'])).toEqual({
    asked: [[2, 3]],
    read: null,
    writes: ['ENOSPC', null, 'EROFS'],
  });
  expect(await copied(['3:write:eio'], [2])).toEqual({
    asked: [[1]],
    read: null,
    writes: [null, 'EIO', 'EIO'],
  });
});

test('without writable targets there is no copy', async () => {
  expect(await copied([], [1, 2, 3])).toEqual({
    asked: [],
    read: null,
    writes: ['EIO', 'EIO', 'EIO'],
  });
});

test('a copy without its source does not use up the faults of its targets', () => {
  const plan = new FaultPlan([parseInjectedFault('1:write:eiox1', () => legIndex(1))]);
  const refusalOf = (leg: number) => (leg === 0 ? { code: 'EIO', message: '' } : null);
  new GuardedCopier({ run: vi.fn() }, plan, refusalOf).run({
    kind: 'copy',
    job: JOB,
    done: vi.fn(),
  });
  expect(plan.next({ target: legIndex(1), verbs: ['write'], range: JOB })).toEqual({
    error: 'EIO',
  });
});

test('a task that ends immediately is reported after `run` has returned', async () => {
  const outcome = { readError: null, writeErrors: [] };
  const run = (task: Task) => task.kind === 'copy' && task.done(outcome);
  const done = vi.fn();
  new GuardedCopier({ run }, new FaultPlan([]), () => null).run({ kind: 'copy', job: JOB, done });
  expect(done).not.toHaveBeenCalled();
  await new Promise(setImmediate);
  expect(done).toHaveBeenCalledOnce();
});

test('a survey continues with one leg, and reports only the failures of its own legs', () => {
  const failures = [0, 1, 2].map((leg) => {
    return { leg: legIndex(leg), error: { code: 'EIO', message: '' } };
  });
  const job = { ...JOB, legs: [legIndex(0), legIndex(1)], uncached: false, needsSums: true };
  const done = vi.fn();
  const rest = withoutLegs({ kind: 'survey', job, done }, failures.slice(1));
  expect(rest?.job).toEqual({ ...job, legs: [0] });
  expect(withoutLegs(rest as Task, failures)).toBeNull();
  const unreadable = [failures[1], failures[0]];
  expect(done.mock.calls).toEqual([[{ unreadable, sums: null, differences: [] }]]);
});
