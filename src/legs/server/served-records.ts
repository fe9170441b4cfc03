/**
 * The records of this machine's leg servers, for a mirror that uses one of their files or disks
 * directly, as after a failover. A leg without a label cannot show that use itself, and its count of
 * writes ends at a restart. So the mirror notes it in the record, and the next server reports it.
 * The note ends when another mirror takes the leg, which tells the local one that it is outdated.
 */

import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../../core/errors.ts';
import { type FoundLeg, isSameIdentity } from '../../engine/identity/judge-leg.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { mediumKind } from '../../schema/medium.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { compareHeads } from '../../schema/stamp-notes.ts';
import { listMirrors } from '../../state-dir/definition-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { legPaths, type StatePaths } from '../../state-dir/paths.ts';
import { readServedLeg, type ServedLeg, writeServedLeg } from '../../state-dir/served-leg-file.ts';
import { legOfKey } from './served-leg-watch.ts';

/** The owner of a leg that was changed. Its `seen` is still that of the previous `id`. */
export const OTHER_PROGRAM = 'another program';

interface ServedRecord {
  readonly name: string;
  readonly leg: ServedLeg;
}

/** Of the servers that have served this file or disk. No server starts from a record that cannot be read. */
export function findServedRecords(paths: StatePaths, identity: string | null): ServedRecord[] {
  const names = attempt(() => listMirrors(legPaths(paths)));
  if (identity === null || !names.ok) return [];
  return names.value.flatMap((name) => {
    const read = attempt(() => readServedLeg(legPaths(paths), name));
    const leg = read.ok ? read.value : null;
    return leg !== null && isSameIdentity(leg.identity, identity) ? [{ name, leg }] : [];
  });
}

/**
 * Leaves the records as a server would that has found its leg changed. Durable when it returns.
 * Throws STATE_WRITE_FAILED.
 */
export function recordLocalUse(paths: StatePaths, identity: string | null): void {
  for (const { name, leg } of findServedRecords(paths, identity)) {
    // A label shows the use by itself, and tells apart two disks whose enclosures share a serial number.
    if (leg.sentLabel === undefined) continue;
    const isRecorded = leg.owner === OTHER_PROGRAM && hasLocalUse(leg);
    // A server that runs has locked its disk, so that is another one in the same enclosure.
    if (isRecorded || findDaemon(legPaths(paths), name, 'serve') !== null) continue;
    writeServedLeg(legPaths(paths), name, {
      ...leg,
      id: randomUUID(),
      life: randomUUID(),
      owner: OTHER_PROGRAM,
      otherUse: { by: OTHER_PROGRAM, isSure: true, label: leg.sentLabel },
    });
  }
}

/** A server that finds its leg changed notes the same, but is never sure. */
const hasLocalUse = ({ otherUse }: ServedLeg): boolean =>
  otherUse?.by === OTHER_PROGRAM && otherUse.isSure;

/** Adds `FoundLeg.servedAs` to what was found at `path`. */
export function withServedUse(paths: StatePaths, path: string, found: FoundLeg): FoundLeg {
  if (isNbdUri(path) || found.label !== null) return found;
  const servedAs = findServedRecords(paths, found.identity).flatMap((record) => {
    const { sentLabel } = record.leg;
    const isOver = sentLabel === undefined || hasLocalUse(record.leg);
    return isOver || isOfTwin(paths, record, found) ? [] : [legOfKey(sentLabel)];
  });
  return servedAs.length === 0 ? found : { ...found, servedAs };
}

/** `withServedUse` for each leg of a mirror; null: it is missing. */
export function withServedUses(
  paths: StatePaths,
  { legs }: Pick<MirrorDefinition, 'legs'>,
  found: readonly (FoundLeg | null)[],
): (FoundLeg | null)[] {
  return found.map((one, leg) => one && withServedUse(paths, legs[leg]?.path ?? '', one));
}

/** True if the record is of another disk, whose enclosure has the same serial number. */
function isOfTwin(paths: StatePaths, { name, leg }: ServedRecord, found: FoundLeg): boolean {
  if (mediumKind(found.identity) !== 'enclosure') return false;
  return findDaemon(legPaths(paths), name, 'serve') === null
    ? compareHeads(leg.stamp, found.head) === 'other'
    : !isDeepStrictEqual(leg.connection, found.connection);
}
