/** Finds out whether a leg has lost its unflushed writes since a daemon or server last had it open. */

import { hasFlag } from '../../schema/stamp-notes.ts';
import type { FoundLeg, KnownLeg } from './judge-leg.ts';

/**
 * - `seen`: its disk was seen to leave with such writes.
 * - `replugged`: its disk was connected again while nothing watched it.
 * - `restarted`: its machine was restarted.
 */
export type CacheLoss = 'seen' | 'replugged' | 'restarted';

/** Null: nothing shows a loss. */
export function findCacheLoss(
  { stamp, connection }: Pick<KnownLeg, 'stamp' | 'connection'>,
  found: FoundLeg | null | undefined,
): CacheLoss | null {
  // A leg gets a stamp when it is flushed for the last time, or when it is seen to leave.
  if (stamp !== null) return hasFlag(stamp, 'unflushed') ? 'seen' : null;
  // A server repeats the writes that its disk has lost.
  if (!connection || !found?.connection || found.mayHaveLostCache === false) return null;
  if (connection.boot !== found.connection.boot) return 'restarted';
  return connection.sequence === found.connection.sequence ? null : 'replugged';
}
