/** Recognizes the session of a node whose release is too old, ends it, and words its refusal. */

import { releaseOf } from '../../cluster/rules/lease-times.ts';
import { type Change, type Entry, key } from '../../cluster/rules/transaction.ts';
import { step } from '../../core/advice.ts';
import type { MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import { tooOldProcess } from '../../core/release.ts';
import { hostOf } from './node-name.ts';
import type { StoredMirror } from './stored-mirror.ts';

export const isOldSession = ({ value }: Pick<Entry, 'value'>): boolean => releaseOf(value) === null;

/**
 * Ends the session of an old node that has joined beside this one. `session`: relative to `sess/`.
 * Returns the refusal, or null if no session was ended.
 */
export async function cutOffOldNode(
  stored: StoredMirror,
  { key: node, value }: Change,
): Promise<MirrorError | null> {
  if (value === null || !isOldSession({ value })) return null;
  const session = key(`sess/${node}`);
  const { isCommitted } = await stored.commit({
    compares: [{ ...session, target: 'value', equals: value }],
    deletes: [session],
  });
  return isCommitted ? oldNodeError(stored.name, node) : null;
}

export function oldNodeError(mirror: string, node: string): MirrorError {
  const host = hostOf(node);
  return tooOldProcess(`the daemon of ${mirror} on ${host}`, [
    step(`on ${quoted(host)}: `, commandTo.deactivate(mirror)),
    step('then upgrade mirrorctl on all machines, and restart their leg servers'),
  ]);
}
