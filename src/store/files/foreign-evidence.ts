/**
 * The state file lists free space that must read as zeroes (engine/free-space/foreign-list.ts). Another program
 * may have stored files there since, so the list is dropped at any sign of that: a leak is better than a loss.
 * Disks have no stamp that outlasts a reboot, so a hash of the first bytes shows whether they were mounted.
 */

import { createHash } from 'node:crypto';
import { tryOrNull } from '../../core/errors.ts';
import { compareStamps, type FoundLeg } from '../../engine/identity/judge-leg.ts';
import { withReadOnly } from '../../io/open/read-only-file.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { HEAD_PIECE_BYTES, HEAD_PIECES } from '../../schema/stamp-notes.ts';
import { isLogRestored } from './restored-log.ts';

/** For a deactivation. `online`: the legs that respond. */
export function withHeadHash(stateFile: StateFile, online: readonly number[]): StateFile {
  const { foreign, legs, sizeBytes } = stateFile;
  const local = legs.find((record, leg) => online.includes(leg) && isCompleteHere(record));
  if (foreign === undefined || local === undefined) return stateFile;
  return { ...stateFile, foreign: { ...foreign, headHash: hashHead(local, sizeBytes) } };
}

export function withoutOutdatedList(
  definition: MirrorDefinition,
  stateFile: StateFile,
  found: readonly (FoundLeg | null)[],
): StateFile {
  const { foreign, legs, sizeBytes } = stateFile;
  if (foreign === undefined) return stateFile;
  const isWritten = (record: LegRecord, leg: number): boolean => {
    const stamps = compareStamps(record.stamp, found[leg]?.stamp ?? null);
    if (stamps !== 'unknown') return stamps === 'other';
    const hasHead = foreign.headHash !== undefined && Boolean(found[leg]) && isCompleteHere(record);
    return hasHead && hashHead(record, sizeBytes) !== foreign.headHash;
  };
  const isOutdated = isLogRestored({ definition, stateFile }) || legs.some(isWritten);
  return isOutdated ? { ...stateFile, foreign: undefined } : stateFile;
}

const isCompleteHere = ({ path, missesSince }: LegRecord): boolean =>
  missesSince === null && !isNbdUri(path);

function hashHead({ path, offsetBytes }: LegRecord, sizeBytes: number): string | undefined {
  const length = Math.min(sizeBytes, HEAD_PIECES * HEAD_PIECE_BYTES);
  const head = tryOrNull(() => withReadOnly(path, (file) => file.read(offsetBytes, length)));
  return head === null ? undefined : createHash('sha256').update(head).digest('hex');
}
