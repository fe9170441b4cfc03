import { expect, test } from 'vitest';
import type { Completion } from '../../../src/io/uring/io-uring.ts';
import { mayRunFlushesInTurn, ParallelFlushes } from '../../../src/io/uring/parallel-flushes.ts';

/**
 * The workers of Linux 6.12 for a disk that never answers: each submission wakes one, which works until
 * it reaches a flush. Returns how many of the flushes have begun.
 */
function countBegun(flushCount: number): { begun: number; submissions: number } {
  const queue: (Completion | 'flush')[] = [];
  let isSubmitted = true;
  const flushes = new ParallelFlushes({
    prepare: (_operation, _fd, _offset, _address, _length, _flags, completion) => {
      queue.push(completion);
      isSubmitted = false;
    },
  });
  for (let count = 0; count < flushCount; count += 1) {
    flushes.announce();
    queue.push('flush');
  }
  const counts = { begun: 0, submissions: 0 };
  while (!isSubmitted) {
    isSubmitted = true;
    counts.submissions += 1;
    const taken = queue.splice(0, queue.indexOf('flush') + 1);
    for (const request of taken) {
      if (request === 'flush') counts.begun += 1;
      else request(0);
    }
  }
  return counts;
}

test.each([1, 2, 3, 8])('%i flushes that are submitted together get a worker each', (count) => {
  expect(countBegun(count)).toEqual({ begun: count, submissions: count });
});

test('only kernels before Linux 7 get that help', () => {
  const releases = ['6.1.0-37-amd64', '6.12.122+deb12-amd64', '7.3.0', '10.0.1'];
  expect(releases.map(mayRunFlushesInTurn)).toEqual([true, true, false, false]);
});
