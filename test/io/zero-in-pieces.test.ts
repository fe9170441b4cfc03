import { expect, test } from 'vitest';
import { zeroInPieces } from '../../src/io/zero-in-pieces.ts';

const PIECE = 10;

/** Zeroes the bytes 5 to 1,000 of a leg that has data in `data`. Returns the operations. */
function zero(data: { from: number; to: number }, options = {}, allocationError = null) {
  const operations = [];
  const submit = ({ kind, offset, length, into }, done) => {
    operations.push(kind === 'zero' ? `${offset}+${length}` : `ask ${offset}`);
    if (kind === 'zero') return done(null);
    const hole = offset < data.from || offset >= data.to;
    const runEnd = [data.from, data.to, Infinity].find((border) => border > offset);
    into.push({ hole, length: Math.min(length, runEnd - offset) });
    done(allocationError);
  };
  const operation = { kind: 'zero', leg: 0, offset: 5, length: 995, mayPunch: true, fua: false };
  const outcomes = [];
  zeroInPieces(submit, { ...operation, ...options }, PIECE, (error) => outcomes.push(error));
  expect(outcomes).toEqual([null]);
  return operations;
}

const NO_DATA = { from: 0, to: 0 };

test('a range that is a hole already takes one question', () => {
  expect(zero(NO_DATA)).toEqual(['ask 5']);
});

test('the pieces with data are zeroed, and the holes around them are passed over', () => {
  expect(zero({ from: 503, to: 512 })).toEqual(['ask 5', '500+10', '510+10', 'ask 520']);
});

test('a leg that is full of data is asked once', () => {
  const operations = zero({ from: 0, to: 1000 });
  expect(operations.slice(0, 3)).toEqual(['ask 5', '5+5', '10+10']);
  expect(operations).toHaveLength(101);
});

test('everything is zeroed if the leg cannot tell its holes', () => {
  expect(zero(NO_DATA, {}, { code: 'EIO' })).toHaveLength(101);
});

test.each([{ fua: true }, { mayPunch: false }])('holes are zeroed too with %o', (options) => {
  expect(zero(NO_DATA, options)).toHaveLength(100);
});
