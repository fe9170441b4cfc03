import { expect, test } from 'vitest';
import { attempt } from '../../src/core/errors.ts';
import { type Loss, lossOf, refuseFurtherLoss, toSend } from '../../src/schema/loss.ts';

const bytes = (offset: number, length: number) => [{ offset, length }];
const CONFIRMED = [lossOf('last-copy', 'a', bytes(0, 8192)), lossOf('content', 'b', [], 'disk 1')];

function judge(loss: Loss, confirmed: Loss = CONFIRMED): string {
  const result = attempt(() => refuseFurtherLoss(loss, confirmed, null));
  return result.ok ? 'allowed' : result.error.code;
}

test.each([
  ['the same loss', CONFIRMED, 'allowed'],
  ['a loss that has shrunk', [lossOf('last-copy', 'a', bytes(4096, 512))], 'allowed'],
  ['further bytes', [lossOf('last-copy', 'a', bytes(4096, 8192))], 'MIRROR_BUSY'],
  ['the same bytes on another leg', [lossOf('last-copy', 'b', bytes(0, 512))], 'MIRROR_BUSY'],
  ['another kind of loss on the same leg', [lossOf('content', 'a')], 'MIRROR_BUSY'],
  ['another disk under the same name', [lossOf('content', 'b', [], 'disk 2')], 'MIRROR_BUSY'],
])('after a confirmation, %s', (_, loss, outcome) => {
  expect(judge(loss)).toBe(outcome);
});

test('a loss of thousands of ranges is sent in a short form that still covers it', () => {
  const ranges = Array.from({ length: 5000 }, (_, at) => ({ offset: at * 8192, length: 4096 }));
  const loss = [lossOf('last-copy', 'a', ranges)];
  expect(JSON.stringify(toSend(loss)).length).toBeLessThan(6000);
  expect(judge(loss, toSend(loss))).toBe('allowed');
});
