/**
 * mirrorctl with and without checksums as two peers. Both are the same daemon on the same legs, because
 * the place of a leg in memory changes a result by more than checksums do.
 */
import path from 'node:path';
import { runFioFor } from './fio.ts';
import type { Peer } from './peers.ts';
import { mirrorctl } from './scratch.ts';

/** `ours` and `others` are from `startPeers` in `directory`; of the others, quorum stays. */
export function switchChecksums(
  [ours, ...others]: readonly Peer[],
  directory: string,
  legMib: number,
): Peer[] {
  if (ours === undefined) return [];
  const set = (value: 'on' | 'off') =>
    mirrorctl(path.join(directory, 'state'), 'set', 'm', `checksums=${value}`);
  // Gives each block a sum. Those of the last turn are outdated, since others have written the legs.
  const prepare = (value: 'on' | 'off') => async (): Promise<void> => {
    set('off');
    if (value === 'on') set('on');
    await runFioFor(legMib, ours.uri, ['--rw=write', '--bs=1m', '--iodepth=4']);
  };
  return [
    { ...ours, prepare: prepare('on') },
    { ...ours, name: 'no checksums', prepare: prepare('off') },
    ...others.filter(({ name }) => name.startsWith('quorum')),
  ];
}
