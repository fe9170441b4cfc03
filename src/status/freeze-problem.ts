/** The words for a file system that a backup has frozen for too long. */

import { type Attention, command, step } from '../core/advice.ts';
import { commandTo } from '../core/operation.ts';
import type { Observation } from './observation.ts';

export function frozenMountAttention(seen: Observation): Attention | null {
  const mark = seen.stuckFreezes.find(({ isAbandoned }) => isAbandoned) ?? seen.stuckFreezes[0];
  if (mark === undefined) return null;
  const { mountPoint, file } = mark;
  if (!mark.isAbandoned) {
    const status = `a backup is still freezing ${mountPoint}, so programs that write there are waiting`;
    const wait = `stop the program that is in a long write to ${mountPoint}, or wait for it; a freeze cannot be cancelled, and is undone as soon as that write ends`;
    return { status, action: [step(wait)] };
  }
  const status = `a backup left ${mountPoint} frozen, so programs that write there hang`;
  // A thaw writes to the mirror, so it would wait for the daemon.
  const activate = commandTo.activate(seen.definition.name);
  if (!seen.active) return { status, action: [step('the daemon thaws it: ', activate)] };
  const thaw = [command`rm -f ${file}`, command`fsfreeze -u ${mountPoint}`];
  return { status, action: [step('to thaw it: ', ...thaw)] };
}
