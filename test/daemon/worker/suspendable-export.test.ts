import { expect, test } from 'vitest';
import { SuspendableExport } from '../../../src/daemon/worker/suspendable-export.ts';
import type { BlockRequest, BlockVerb, NbdExport } from '../../../src/nbd/server/nbd-export.ts';
import { REQUEST_DEFAULTS } from '../../../src/nbd/server/nbd-export.ts';

class TestExport implements NbdExport {
  readonly zeroesByWriting = false;
  readonly exportName = 'm';
  readonly readOnly = false;
  readonly sizeBytes: number;
  readonly offsets: number[] = [];

  constructor(sizeBytes: number) {
    this.sizeBytes = sizeBytes;
  }

  submit(request: BlockRequest): void {
    this.offsets.push(request.offset);
    request.done('ok');
  }

  batch(submitAll: () => void): void {
    submitAll();
  }

  allocation(
    _: number,
    length: number,
    _max: number,
    done: (extents: { length: number; flags: number }[]) => void,
  ) {
    done([{ length, flags: 3 }]);
  }

  regionStates(_: number, length: number) {
    return [{ length, flags: 1 }];
  }
}

function requestAt(offset: number, outcomes: string[], verb: BlockVerb = 'read'): BlockRequest {
  const done = (outcome: string) => void outcomes.push(`${offset} ${outcome}`);
  return { verb, offset, length: 10, ...REQUEST_DEFAULTS, abandonBuffers: () => {}, done };
}

test('requests during a suspension are submitted in order to the next export', () => {
  const [before, after] = [new TestExport(100), new TestExport(200)];
  const suspendable = new SuspendableExport(before);
  const outcomes: string[] = [];
  suspendable.submit(requestAt(0, outcomes));
  suspendable.suspend();
  suspendable.suspend();
  suspendable.submit(requestAt(20, outcomes));
  suspendable.submit(requestAt(10, outcomes));
  expect([suspendable.isSuspended, outcomes, suspendable.sizeBytes]).toEqual([true, ['0 ok'], 100]);
  suspendable.resume(after);
  suspendable.submit(requestAt(150, outcomes));
  expect([before.offsets, after.offsets, suspendable.sizeBytes]).toEqual([[0], [20, 10, 150], 200]);
  expect(outcomes).toEqual(['0 ok', '20 ok', '10 ok', '150 ok']);
});

test('requests beyond the end of a mirror that became smaller fail', async () => {
  const [before, after] = [new TestExport(100), new TestExport(50)];
  const suspendable = new SuspendableExport(before);
  const outcomes: string[] = [];
  suspendable.suspend();
  suspendable.submit(requestAt(90, outcomes, 'write'));
  suspendable.resume(after);
  suspendable.submit(requestAt(41, outcomes));
  suspendable.submit(requestAt(40, outcomes));
  expect([outcomes, after.offsets]).toEqual([['90 noSpace', '41 ioError', '40 ok'], [40]]);
  expect(await new Promise((done) => suspendable.allocation(45, 10, 9, done))).toEqual([
    { length: 10, flags: 0 },
  ]);
  expect(suspendable.regionStates(45, 10, 9)).toEqual([{ length: 10, flags: 0 }]);
  expect(await new Promise((done) => suspendable.allocation(40, 10, 9, done))).toEqual([
    { length: 10, flags: 3 },
  ]);
});
