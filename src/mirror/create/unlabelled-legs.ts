/** What to do in place of an `import` that a leg without a label prevents, as in a failover and its way back. */

import { type Advice, command, step } from '../../core/advice.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import { byteCount, SECTOR_BYTES } from '../../core/units.ts';
import { isWrittenByOthers } from '../../engine/identity/judge-leg.ts';
import { examineLegs, foundIn } from '../../legs/examine-legs.ts';
import { overlaps, usedRanges } from '../../legs/identity/legs-in-use.ts';
import { findServedRecords, withServedUse } from '../../legs/server/served-records.ts';
import { formatPlace, type LegDefinition, type MirrorDefinition } from '../../schema/definition.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';

/** `stored`: the mirror of this name, if there is one. Null: nothing is known of these legs. */
export async function adviseWithoutLabel(
  paths: StatePaths,
  name: string,
  places: readonly LegDefinition[],
  stored: MirrorDefinition | null,
): Promise<Advice | null> {
  const examined = await examineLegs({ legs: places, sizeBytes: byteCount(0) });
  const legs = places.flatMap((place, index) => {
    const found = examined[index] && foundIn(examined[index]);
    return found && found.labelFault === undefined ? [{ place, found }] : [];
  });
  if (legs.length < places.length) return null;
  if (stored === null) {
    const only = legs.length === 1 ? legs[0] : undefined;
    return only ? adviseCreation(paths, name, only.place, only.found.identity) : null;
  }
  if (!places.every((place) => isLegOf(stored, place))) return null;
  // Without labels, only a server can say which of several legs another machine has used.
  const wasUsed = ({ place, found }: (typeof legs)[number]): boolean =>
    isWrittenByOthers(found) || withServedUse(paths, place.path, found).servedAs !== undefined;
  const written = stored.legs.length === 1 ? legs : legs.filter(wasUsed);
  return adviseSource(paths, name, written.length === 1 ? written[0]?.place : undefined);
}

/** With the size that was served, so that no label takes the end of the data. */
function adviseCreation(
  paths: StatePaths,
  name: string,
  place: LegDefinition,
  identity: string | null,
): Advice | null {
  const sizes = findServedRecords(paths, identity).map(({ leg }) => leg.sizeBytes);
  if (sizes.length === 0 || place.offsetBytes !== 0) return null;
  const servedBytes = Math.max(...sizes);
  const sizeBytes = servedBytes - (servedBytes % SECTOR_BYTES);
  const create = command`mirrorctl create ${name} ${place.path} --source ${place.path} --size ${sizeBytes}`;
  return [
    step('to go on with its data, which lacks writes if its mirror was not in sync: ', create),
  ];
}

function adviseSource(paths: StatePaths, name: string, source: LegDefinition | undefined): Advice {
  const stop = findDaemon(paths, name) === null ? [] : [commandTo.deactivate(name)];
  const leg = source === undefined ? ANY_LEG : formatPlace(source);
  const kept = typeof leg === 'string' ? quoted(leg) : 'the leg that has the newest data';
  const activate = commandTo.activate(name, { source: leg });
  return [step(`to go on with ${kept}, and overwrite any other leg: `, ...stop, activate)];
}

function isLegOf(mirror: MirrorDefinition, place: LegDefinition): boolean {
  const range = { ...place, role: 'leg', lengthBytes: mirror.sizeBytes } as const;
  return usedRanges(mirror).some((used) => used.role === 'leg' && overlaps(used, range));
}
