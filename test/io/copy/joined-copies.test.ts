import { expect, test } from 'vitest';
import { runNext } from '../../../src/io/copy/joined-copies.ts';

const REGION = 512 * 1024;
const COPIED = { readError: null, writeErrors: [null] };

/** Copies `regions`. Returns the copies that were made as `first+count`, and the outcome of each region. */
function copy(regions: number[], { jobOf = () => ({}), outcomeOf = () => ({}) } = {}) {
  const copies = [];
  const outcomes = new Map();
  const run = ({ job, done }) => {
    copies.push(`${job.offset / REGION}+${job.length / REGION}`);
    done({ ...COPIED, sums: job.sums, ...outcomeOf(job) });
  };
  const waiting = regions.map((region) => ({
    kind: 'copy',
    job: { source: 0, targets: [1], offset: region * REGION, length: REGION, ...jobOf(region) },
    done: (outcome) => outcomes.set(region, outcome),
  }));
  while (waiting.length > 0) runNext({ run }, waiting);
  return { copies, outcomes };
}

test('neighbouring regions are copied together, up to the next multiple of 4 MiB', () => {
  const { copies, outcomes } = copy([5, 6, 7, 8, 9, 11]);
  expect(copies).toEqual(['5+3', '8+2', '11+1']);
  expect([...outcomes.keys()]).toEqual([5, 6, 7, 8, 9, 11]);
});

test.each([{ source: 2 }, { targets: [1, 2] }, { compares: true }, { isUnflushed: true }])(
  'a region with %o is copied alone',
  (difference) => {
    const jobOf = (region) => (region === 1 ? difference : {});
    expect(copy([0, 1, 2], { jobOf }).copies).toEqual(['0+1', '1+1', '2+1']);
  },
);

test('each region is verified with its own checksums, and gets these back', () => {
  const jobOf = (region) => ({ sums: new Int32Array(128).fill(region + 1) });
  const { copies, outcomes } = copy([2, 3], { jobOf });
  expect(copies).toEqual(['2+2']);
  expect(outcomes.get(2).sums).toEqual(jobOf(2).sums);
  expect(outcomes.get(3).sums).toEqual(jobOf(3).sums);
});

test.each([{ readError: { code: 'EIO' } }, { writeErrors: [{ code: 'EIO' }] }])(
  'the failure %o belongs only to the region that has it',
  (failure) => {
    const coversSecond = ({ offset, length }) => offset <= REGION && REGION < offset + length;
    const outcomeOf = (job) => (coversSecond(job) ? failure : {});
    const { outcomes } = copy([0, 1, 2], { outcomeOf });
    expect([...outcomes.values()]).toMatchObject([COPIED, failure, COPIED]);
  },
);

test('a failure that does not repeat is still reported, once', () => {
  const failure = { readError: { code: 'EIO' } };
  const { outcomes } = copy([0, 1], {
    outcomeOf: ({ length }) => (length > REGION ? failure : {}),
  });
  expect([...outcomes.values()]).toMatchObject([COPIED, failure]);
});
