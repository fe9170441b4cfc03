/**
 * Decides when a node that uses the mirror alone makes a leg on its own machine the primary, so that
 * no read crosses the network: at the activation, and later as soon as that leg is complete again.
 *
 * Reading from another leg than the primary would be simpler, but unsafe. A leg that was set back to a
 * snapshot records its loss and admits the node, which learns of that only through its watch. For the
 * same reason the log moves the primary first, and the engine follows.
 *
 * The primary's version of a block is the one that clients get and recovery copies. So it never moves
 * for speed while the legs are known to differ, or to a leg with damage.
 */

import { unflushedKey } from './flushed-writes.ts';
import { damageKey } from './shared-damage.ts';
import { MISMATCHES } from './shared-mismatches.ts';
import type { Answer, Compare, KeyRange, Put } from './transaction.ts';
import { find, findAll, isMissing, key, partOf } from './transaction.ts';

export const CHOSEN: KeyRange = key('chosen');

/** The administrator has chosen the primary that the log has after this transaction. */
export const putChosen: Put = { ...CHOSEN, value: '' };

/**
 * That choice lasts until the primary fails, or the mirror goes to another machine. `snapshot` has read
 * `CHOSEN` and `present/`. `movedAt`: the revision of the key `primary`.
 */
export function isPrimaryChosen(snapshot: Answer, node: string, movedAt: number): boolean {
  const chosenAt = find(snapshot, CHOSEN.key)?.modRevision ?? 0;
  const others = findAll(snapshot, 'present/').filter((entry) => partOf(entry) !== node);
  return movedAt <= chosenAt && others.every(({ modRevision }) => modRevision < chosenAt);
}

/** What a complete leg needs besides, to replace a primary that works. */
export const isAsGoodAsPrimary = (leg: string): Compare[] =>
  [unflushedKey(leg), damageKey(leg), MISMATCHES].map(isMissing);
