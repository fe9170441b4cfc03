/**
 * Knows since when the server of each leg has completed no poll. A standby looks while it waits, so the
 * silence of a leg that has died with the active machine counts during the lease of that machine.
 *
 * Such silence alone proves nothing. The server may wake, read the session while it still exists, and
 * complete that poll after the marks of the dead node are gone; then it would serve that node again.
 * Each poll, also of earlier versions, compares `seen` and the label, so `barPolls` writes one of them
 * again, unchanged.
 */

import { termsKeys } from './lease-times.ts';
import { proofKeys } from './leg-proof.ts';
import { type Answer, type Entry, find, isAsIn, type Transaction } from './transaction.ts';

export class SilentLegs {
  /** For each leg: the revision of its last write, and the time at which this process first saw it. */
  readonly #heard = new Map<string, { revision: number; readonly at: number }>();

  /** `snapshot` has read `proofKeys` of these legs. */
  learn(snapshot: Answer, legs: readonly string[], now: number): void {
    for (const leg of legs) {
      const revision = lastWriteOf(snapshot, leg)?.modRevision ?? 0;
      if (revision !== this.#heard.get(leg)?.revision) this.#heard.set(leg, { revision, at: now });
    }
  }

  /** `answer` is that of a committed `barPolls`, whose write does not end the silence. */
  learnBar({ revision }: Answer, leg: string): void {
    const heard = this.#heard.get(leg);
    if (heard !== undefined) heard.revision = revision;
  }

  silentMs(leg: string, now: number): number {
    return now - (this.#heard.get(leg)?.at ?? now);
  }
}

/** The order of the two keys tells whether a stamp is valid (leg-proof.ts), so the label wins a tie. */
function lastWriteOf(snapshot: Answer, leg: string): Entry | undefined {
  const [label, seen] = proofKeys(leg).map(({ key }) => find(snapshot, key));
  return (seen?.modRevision ?? 0) > (label?.modRevision ?? 0) ? seen : label;
}

/**
 * Once this is committed, no poll completes that began before. `snapshot` has read `termsKeys`.
 * Null: the server has never written a key.
 */
export function barPolls(snapshot: Answer, leg: string): Partial<Transaction> | null {
  const last = lastWriteOf(snapshot, leg);
  if (last === undefined) return null;
  const keys = termsKeys(leg);
  // Terms that are valid stay so only if they are written, too.
  const terms = find(snapshot, `terms/${leg}`);
  const rewritten = terms?.modRevision === last.modRevision ? [last, terms] : [last];
  return {
    compares: keys.map(({ key }) => isAsIn(snapshot, key)),
    puts: rewritten.map(({ key, value }) => ({ key, value })),
  };
}
