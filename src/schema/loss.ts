/**
 * What a command gives up, as a value. The answer to a question confirms one `Loss`. The command works its
 * loss out again under the lock, and refuses to lose more.
 */

import { type ByteRanges, byteRanges, joinRanges, withoutBytes } from '../core/byte-ranges.ts';
import { MirrorError } from '../core/errors.ts';
import { listOf, object, oneOf, type Reader, text } from '../core/json-reader.ts';
import { coarser } from './damage-record.ts';

const KINDS = [
  /** A rollback replaces all data of the mirror, so it no longer matters which leg has which bytes. */
  'all-data',
  /** The leg may have the only good copy of the ranges. */
  'last-copy',
  /** Nothing will record that the ranges are bad. */
  'record',
  /** What is on the leg now is overwritten, or cut off. */
  'content',
  /** The leg is copied to the others, although it is not known to be up to date. */
  'newer-writes',
  /** The leg is the only complete one that remains. */
  'redundancy',
  /** Clients are disconnected, or lose their unflushed writes. */
  'clients',
] as const;

export interface LossItem {
  readonly kind: (typeof KINDS)[number];
  /** Its place, because an index can shift during the question. Empty: the whole mirror. */
  readonly leg: string;
  /** Empty if the kind says it all. */
  readonly ranges: ByteRanges;
  /** Tells the file, disk or client from another one that appears under its name. */
  readonly identity: string;
}

export type Loss = readonly LossItem[];

export const lossReader: Reader<Loss> = listOf(
  object({ kind: oneOf(...KINDS), leg: text, ranges: byteRanges, identity: text }),
);

export function lossOf(
  kind: LossItem['kind'],
  leg = '',
  ranges: ByteRanges = [],
  identity = '',
): LossItem {
  return { kind, leg, ranges, identity };
}

/** Nine legs with so many ranges fit into a request to the daemon. */
const SENT_RANGES_MAX = 128;

/** For another process. The closest ranges are merged, which confirms the bytes between them. */
export const toSend = (loss: Loss): Loss =>
  loss.map((item) => ({ ...item, ranges: coarser(item.ranges, SENT_RANGES_MAX) }));

/** Not `content`: a leg that the question has not named keeps what is on it. */
const PARTS_OF_DATA: readonly LossItem['kind'][] = ['last-copy', 'record', 'newer-writes'];

function isConfirmed({ kind, leg, ranges, identity }: LossItem, confirmed: Loss): boolean {
  if (PARTS_OF_DATA.includes(kind) && confirmed.some((one) => one.kind === 'all-data')) return true;
  const same = confirmed.filter(
    (one) => one.kind === kind && one.leg === leg && one.identity === identity,
  );
  // An owner who overwrites the leg, and knows that these bytes may be bad, has given up its version of them.
  const isGivenUp =
    kind === 'last-copy' && confirmed.some((one) => one.kind === 'content' && one.leg === leg);
  if (isGivenUp && ranges.length > 0)
    same.push(...confirmed.filter((one) => one.kind === 'record'));
  const covered = joinRanges(same.flatMap((one) => one.ranges));
  return same.length > 0 && withoutBytes(ranges, covered).length === 0;
}

/** Throws MIRROR_BUSY if `loss` exceeds what was confirmed. `words`: `loss` as a sentence. */
export function refuseFurtherLoss(loss: Loss, confirmed: Loss, words: string | null): void {
  if (loss.every((item) => isConfirmed(item, confirmed))) return;
  const message = `nothing was changed, because more would be lost than was confirmed${words === null ? '' : `: ${words}`}`;
  throw new MirrorError(
    'MIRROR_BUSY',
    message,
    {},
    'run the command again to see what would be lost now',
  );
}
