/** Finds the legs of a mirror at paths and addresses that its definition does not have. */

import { withMovedLeg } from '../../engine/changes/change-rules.ts';
import type { FoundLeg, LegJudgement } from '../../engine/identity/judge-leg.ts';
import {
  compareStamps,
  IS_COPY,
  isLegOf,
  isProved,
  judgeLeg,
} from '../../engine/identity/judge-leg.ts';
import { recognizeLegs } from '../../engine/identity/recognize-legs.ts';
import {
  examineLegs,
  findOnlineLegs,
  locateOfflineLegs,
  probeLegs,
} from '../../legs/examine-legs.ts';
import { findRenamedDisk, isOfDisk } from '../../legs/identity/renamed-disks.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { findStateFile, matchLegs, withSecondPlace } from '../../state-dir/state-file.ts';
import type { RecognizedLeg } from '../mirror-store.ts';

export interface FollowedDisks {
  readonly definition: MirrorDefinition;
  /** Valid for the stored definition, too, so it is written first. Null: no disk has moved. */
  readonly bridge: StateFile | null;
  readonly stateFile: StateFile | null;
  /** For the administrator. */
  readonly notes: readonly string[];
}

/** The mirror with the present names of its disks. Changes nothing. Offline legs are left alone. */
export async function followDisks(
  stored: MirrorDefinition,
  stateFile: StateFile | null,
): Promise<FollowedDisks> {
  const unchanged = { definition: stored, bridge: null, stateFile, notes: [] };
  if (!stateFile?.legs.some(isOfDisk)) return unchanged;
  // A server is no disk, and may take seconds to answer.
  const found = await Promise.all(
    stored.legs.map(async ({ offline: _, ...leg }) => {
      return leg.path.startsWith('/')
        ? ((await findOnlineLegs({ ...stored, legs: [leg] }))[0] ?? null)
        : null;
    }),
  );
  const online = found.map((one, leg) => (stored.legs[leg]?.offline ? null : one));
  const recognized = recognizeLegs(stored, stateFile, online, found);
  const followed = recognized.stateFile as StateFile;
  let [definition, bridge] = [stored, followed];
  const notes: string[] = [];
  for (const [leg, record] of followed.legs.entries()) {
    const verdict = recognized.verdicts[leg];
    const isThere = verdict && (isProved(verdict) || verdict.evidence === 'enclosure');
    if (isThere || stored.legs[leg]?.offline || !isOfDisk(record)) continue;
    const to = await findRenamedDisk(stored, followed, record);
    if (to === null || definition.legs.some((one) => isSameLeg(one, to))) continue;
    definition = withMovedLeg(definition, { change: 'moveLeg', leg: record, to, isBlank: false });
    bridge = withSecondPlace(bridge, record, to);
    notes.push(`${stored.name}: leg ${record.path} is now ${to.path}`);
  }
  if (notes.length === 0) return unchanged;
  return { definition, bridge, stateFile: matchLegs(definition, bridge), notes };
}

/** See `MirrorStore.readPresentNames`. */
export async function readPresentNames(
  paths: StatePaths,
  defined: MirrorDefinition,
): Promise<MirrorDefinition> {
  const stateFile = findStateFile(paths, defined);
  if (!stateFile?.legs.some(isOfDisk)) return defined;
  await probeLegs(defined);
  const located = await locateOfflineLegs(defined, stateFile, await examineLegs(defined));
  const { definition, bridge } = await followDisks(located, stateFile);
  return bridge === null ? defined : definition;
}

/** See `MirrorStore.recognizeLeg`. */
export async function recognizeLegAt(
  paths: StatePaths,
  definition: MirrorDefinition,
  place: LegPlace,
): Promise<RecognizedLeg | null> {
  const stateFile = findStateFile(paths, definition);
  if (stateFile === null) return null;
  const [found] = await findOnlineLegs({ ...definition, legs: [place] });
  if (!found) return null;
  const { uuid, sizeBytes } = definition;
  const record = stateFile.legs.find((known) => isLegOf(uuid, known, found)) ?? null;
  const verdict = judgeLeg(stateFile, record, found);
  if (record === null) {
    return verdict.kind === 'diverged' ? { leg: null, verdict, isInPlace: false } : null;
  }
  // Legs may have exchanged their paths. A daemon has recorded those by which it has opened them.
  const isActive = findDaemon(paths, definition.name) !== null;
  const followed = isActive
    ? stateFile
    : recognizeLegs(definition, stateFile, await findOnlineLegs(definition)).stateFile;
  const { path, offsetBytes } = followed?.legs.find((one) => one.uuid === record.uuid) ?? record;
  const leg = { path, offsetBytes };
  const legs = definition.legs.filter((one) => isSameLeg(one, leg));
  const [original] = await findOnlineLegs({ legs, sizeBytes });
  const isInPlace = original != null && isProved(judgeLeg(stateFile, record, original));
  // Stamps change between two looks while a daemon writes; it compares with the open file instead.
  if (!isInPlace || isActive) return { leg, verdict, isInPlace };
  return { leg, verdict: compareWithOriginal(verdict, found, original), isInPlace };
}

/** After a crash no stamp is recorded, and a file in a snapshot has the identity of its original. */
function compareWithOriginal(
  verdict: LegJudgement,
  found: FoundLeg,
  original: FoundLeg,
): LegJudgement {
  const differs = compareStamps(original.stamp, found.stamp) === 'other';
  return differs && isProved(verdict) ? IS_COPY : verdict;
}
