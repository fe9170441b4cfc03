/** What the server of a leg says of its checksums, in its report and in the status of its mirror. */
import { count, nullable, object, optional, text, type ValueOf } from '../core/json-reader.ts';
import { BLOCK_BYTES_MAX } from '../core/units.ts';
import { checksumCopy } from './sums-copy.ts';

export const legSums = object({
  /** The bytes of the mirror that have a checksum on this leg. */
  coveredBytes: count,
  /** RFC 3339, by the clock of the server: when it has started, or has last lost checksums. */
  since: text,
  /** Why the server cannot store them; null: it can. */
  problem: nullable(text),
  /** Their copy on the leg. Absent: the server does not make one. */
  copy: optional(checksumCopy),
});
export type LegSums = ValueOf<typeof legSums>;

/** Fewer missing sums are left to the next scheduled check, which reads no more than an earlier one would. */
export const UNSUMMED_SHARE_MAX = 0.01;

/** The last block of a mirror may be short, and then gets no sum on a longer leg. */
export const lacksSums = ({ coveredBytes }: LegSums, sizeBytes: number): boolean =>
  sizeBytes - coveredBytes >= BLOCK_BYTES_MAX;

export const hasLapsed = (sums: LegSums, sizeBytes: number): boolean =>
  lacksSums(sums, sizeBytes) && sizeBytes - sums.coveredBytes >= UNSUMMED_SHARE_MAX * sizeBytes;
