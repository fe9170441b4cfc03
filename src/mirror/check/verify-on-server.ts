/** Lets the server of a leg compare it with its checksums. No data crosses the network, and nothing is recorded. */

import { type ByteRange, endOf, unitsOf } from '../../core/byte-ranges.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import type { CheckWatcher } from '../../daemon/check/check-in-process.ts';
import { orderComparison } from '../../daemon/check/check-recorder.ts';
import { SUM_BLOCK_BYTES } from '../../io/block-sums.ts';
import {
  readRemoteLeg,
  VERIFIED_BYTES_MAX,
  withRemoteVerifier,
} from '../../legs/remote/ask-server.ts';
import { type CheckReport, type Damage, FINDINGS_MAX } from '../../schema/check-report.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { lacksSums } from '../../schema/leg-sums.ts';

type Verifier = (range: ByteRange) => Promise<boolean>;

/** The report has what was found until the search ended, for whatever reason. */
export async function verifyOnServer(
  definition: MirrorDefinition,
  leg: number,
  { interruption, onProgress }: CheckWatcher,
): Promise<{ readonly report: CheckReport; readonly isComplete: boolean }> {
  const { sizeBytes, regionSizeBytes, legs } = definition;
  const uri = legs[leg]?.path ?? '';
  const damage: Damage[] = [];
  const report = { ...orderComparison(definition, null, []), damage };
  const finding = { basis: 'checksum', legs: [leg], rightLegs: [], repaired: false } as const;
  const search = async (isRejected: Verifier): Promise<boolean> => {
    for (const piece of unitsOf({ offset: 0, length: sizeBytes }, VERIFIED_BYTES_MAX)) {
      if (interruption?.aborted || damage.length >= FINDINGS_MAX) return false;
      for await (const block of rejectedBlocks(piece, isRejected))
        damage.push({ ...block, ...finding });
      onProgress?.({ ...report, next: Math.floor(endOf(piece) / regionSizeBytes) });
    }
    return true;
  };
  const searchIfSummed = async (): Promise<boolean> => {
    const sums = (await readRemoteLeg(uri)).report?.sums;
    if (!sums?.coveredBytes) return false;
    return (await withRemoteVerifier(uri, search)) && !lacksSums(sums, sizeBytes);
  };
  const isComplete = await searchIfSummed().catch(expected);
  interruption?.throwIfAborted();
  return { report, isComplete: !(isComplete instanceof MirrorError) && isComplete };
}

/** Each question is a round trip, so a rejected piece is halved. */
async function* rejectedBlocks(piece: ByteRange, isRejected: Verifier): AsyncGenerator<ByteRange> {
  if (!(await isRejected(piece))) return;
  if (piece.length <= SUM_BLOCK_BYTES) {
    yield piece;
    return;
  }
  const halfBytes = 2 ** (Math.ceil(Math.log2(piece.length)) - 1);
  for (const half of unitsOf(piece, halfBytes)) yield* rejectedBlocks(half, isRejected);
}
