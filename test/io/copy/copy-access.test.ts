/** Copies through a backend, whose operations end when the test says so. */

import { expect, test } from 'vitest';
import { byteCount, byteOffset, legIndex } from '../../../src/core/units.ts';
import type { Backend, Done, Operation } from '../../../src/io/backend.ts';
import { backendAccess, localTraits } from '../../../src/io/copy/copy-access.ts';
import { type CopyOutcome, LegCopier } from '../../../src/io/copy/leg-copier.ts';

const MIB = 1024 * 1024;

/** The source has a hole in its second MiB. */
function startCopy(length: number, { isRemote = false, isUnflushed = false } = {}) {
  const operations: { readonly operation: Operation; readonly done: Done }[] = [];
  let buffersInUse = 0;
  const backend: Backend = {
    submit: (operation, done) => {
      if (operation.kind !== 'allocation') return void operations.push({ operation, done });
      operation.into.push({ length: MIB, hole: operation.leg === 0 && operation.offset === MIB });
      done(null);
    },
    prefetch: () => {},
  };
  const buffers = {
    take: (bytes: number) => {
      buffersInUse += 1;
      const release = () => {
        buffersInUse -= 1;
      };
      return { data: () => new Uint8Array(bytes).fill(1), release };
    },
  };
  const access = backendAccess(backend, buffers, {
    traitsOf: () => ({ ...localTraits({}), isRemote }),
    isShort: () => false,
  });
  const copier = new LegCopier(access, { compares: false });
  const outcomes: CopyOutcome[] = [];
  const range = { offset: byteOffset(0), length: byteCount(length) };
  const legs = { source: legIndex(0), targets: [legIndex(1)] };
  copier.copy({ ...legs, ...range, isUnflushed }, (outcome) => outcomes.push(outcome));
  return { operations, outcomes, buffersInUse: () => buffersInUse };
}

test('data is read and written, and a hole becomes a hole', () => {
  const { operations, outcomes, buffersInUse } = startCopy(3 * MIB);
  expect(operations.map(({ operation }) => operation.kind)).toEqual(['read', 'zero', 'read']);
  for (const { done } of operations.splice(0)) done(null);
  expect(operations.map(({ operation }) => operation.kind)).toEqual(['write', 'write']);
  for (const { done } of operations.splice(0)) done(null);
  expect(outcomes).toMatchObject([{ readError: null, writeErrors: [null] }]);
  expect(buffersInUse()).toBe(0);
});

test('a long copy uses a limited number of buffers', () => {
  const { operations, outcomes, buffersInUse } = startCopy(100 * MIB);
  let buffersMax = 0;
  for (let next = operations.shift(); next !== undefined; next = operations.shift()) {
    buffersMax = Math.max(buffersMax, buffersInUse());
    next.done(null);
  }
  expect(outcomes).toHaveLength(1);
  expect(buffersMax).toBeLessThanOrEqual(16);
});

test('a buffer that an abandoned write may still use is not used again', () => {
  const { operations, outcomes, buffersInUse } = startCopy(MIB);
  operations.shift()?.done(null);
  operations.shift()?.done({ code: 'ETIMEDOUT', message: '' });
  expect(outcomes).toMatchObject([{ writeErrors: [{ code: 'ETIMEDOUT' }] }]);
  expect(buffersInUse()).toBe(1);
});

test('a remote copy begins with digests, unless the disk of the source may lack its data', () => {
  const firstOf = (isUnflushed: boolean) =>
    startCopy(MIB, { isRemote: true, isUnflushed }).operations[0]?.operation.kind;
  expect([firstOf(false), firstOf(true)]).toEqual(['digest', 'read']);
});
