/**
 * Finds the legs of a mirror at other paths and addresses than its definition has for them.
 *
 * A leg keeps its entry in the definition and its number, and only the path in that entry changes. So
 * whatever is stored in the entry or by the number stays with the disk, and needs no code here.
 */

import { attempt, MirrorError } from '../../core/errors.ts';
import type { FoundLeg, LegJudgement } from '../../engine/identity/judge-leg.ts';
import {
  compareStamps,
  IS_COPY,
  isLegOf,
  isProved,
  isWeakIdentity,
  judgeLeg,
} from '../../engine/identity/judge-leg.ts';
import {
  type DiskAtPath,
  FIT,
  fitOf,
  matchDisks,
  type SoughtLeg,
} from '../../engine/identity/match-disks.ts';
import { findPlaces, recognizeLegs } from '../../engine/identity/recognize-legs.ts';
import {
  type ExaminedLegs,
  examineLegs,
  findOnlineLegs,
  foundIn,
  probeLegs,
} from '../../legs/examine-legs.ts';
import {
  findDiskByIdentity,
  findRenamedDisks,
  isOfDisk,
} from '../../legs/identity/renamed-disks.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { withLegs } from '../../state-dir/mirror-record.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readSignatures } from '../../state-dir/signatures-file.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { followOfflineLegs } from '../../upgrade/definition.ts';
import type { RecognizedLeg } from '../mirror-store.ts';

export interface FollowedDisks {
  readonly definition: MirrorDefinition;
  readonly stateFile: StateFile | null;
  readonly hasMoved: boolean;
  /** For the administrator. */
  readonly notes: readonly string[];
}

/**
 * The mirror with the present names of its disks. Changes nothing. `examined`: what is at the stored
 * paths, if the caller knows it.
 */
export async function followDisks(
  paths: StatePaths,
  defined: MirrorDefinition,
  stateFile: StateFile | null,
  examined?: ExaminedLegs,
): Promise<FollowedDisks> {
  const stored = followOfflineLegs(defined, stateFile);
  const recorded = stateFile === null ? stored : await followRecords(stored, stateFile, examined);
  const definition = followUnrecorded(paths, recorded, stateFile);
  const before = placesOf(stored);
  const notes = placesOf(definition).flatMap((place, index) => {
    const old = before[index] as LegPlace;
    const role = index < stored.legs.length ? 'leg' : 'spare';
    return isSameLeg(old, place)
      ? []
      : [`${stored.name}: ${role} ${old.path} is now ${place.path}`];
  });
  const followed = stateFile && withLegs(stateFile, definition.legs);
  return { definition, stateFile: followed, hasMoved: notes.length > 0, notes };
}

/** Throws if the names have changed again between `followDisks` and the opening of the legs. */
export function refuseNewExchange(
  { name, legs }: MirrorDefinition,
  stateFile: StateFile,
  found: readonly (FoundLeg | null)[],
): void {
  const places = findPlaces(stateFile, found);
  if (legs.every(({ stage }, leg) => stage === undefined || places[leg] === leg)) return;
  const message = `the legs of ${name} have exchanged their names meanwhile`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
}

const placesOf = ({ legs, spares = [] }: MirrorDefinition): LegPlace[] => [...legs, ...spares];

/** Gives the leg or spare at `from` the place `to`. One that has this place gets `from`. */
function withExchange(
  definition: MirrorDefinition,
  from: LegPlace,
  to: LegPlace,
): MirrorDefinition {
  const exchange = <Place extends LegPlace>(place: Place): Place => {
    if (isSameLeg(place, from)) return { ...place, path: to.path, offsetBytes: to.offsetBytes };
    if (isSameLeg(place, to)) return { ...place, path: from.path, offsetBytes: from.offsetBytes };
    return place;
  };
  const { legs, spares } = definition;
  return {
    ...definition,
    legs: legs.map(exchange),
    ...(spares && { spares: spares.map(exchange) }),
  };
}

/** False if the entries of the legs differ only in their paths, so that any fits any leg. */
function hasRoles({ legs, readPolicy }: MirrorDefinition): boolean {
  return readPolicy.startsWith('leg:') || legs.some(({ stage, offline }) => stage ?? offline);
}

/** A server may take seconds to answer, so it is asked only if an exchange of addresses would matter. */
function findAtStoredPaths(
  definition: MirrorDefinition,
  examined: ExaminedLegs | undefined,
): Promise<(FoundLeg | null)[]> {
  const { legs, sizeBytes } = definition;
  const asksServers = hasRoles(definition) && legs.filter(({ path }) => isNbdUri(path)).length > 1;
  const found = legs.map(async (leg, index) => {
    if (isNbdUri(leg.path) && !asksServers) return null;
    const [facts] = examined ? [examined[index]] : await examineLegs({ legs: [leg], sizeBytes });
    return facts === undefined ? null : foundIn(facts);
  });
  return Promise.all(found);
}

/** Follows the legs that the state file knows: first to each other's paths, then to other disks. */
async function followRecords(
  stored: MirrorDefinition,
  stateFile: StateFile,
  examined: ExaminedLegs | undefined,
): Promise<MirrorDefinition> {
  if (!stateFile.legs.some(isOfDisk) && !hasRoles(stored)) return stored;
  const atPaths = await findAtStoredPaths(stored, examined);
  const places = findPlaces(stateFile, atPaths);
  const legs = stored.legs.map((leg, index) => {
    const { path, offsetBytes } = stored.legs[places[index] as number] as LegPlace;
    return { ...leg, path, offsetBytes };
  });
  let definition: MirrorDefinition = { ...stored, legs };
  const followed = withLegs(stateFile, legs);
  const found = places.map((place) => atPaths[place] ?? null);
  const online = found.map((one, leg) => (legs[leg]?.offline ? null : one));
  const { verdicts } = recognizeLegs(definition, followed, online, found);
  const sought: SoughtLeg[] = [];
  for (const [leg, record] of followed.legs.entries()) {
    const verdict = verdicts[leg];
    const isThere = verdict && (isProved(verdict) || verdict.evidence === 'enclosure');
    if (isThere || legs[leg]?.offline || !isOfDisk(record)) continue;
    const isFree = ({ path }: DiskAtPath): boolean =>
      !legs.some((one) => isSameLeg(one, { path, offsetBytes: record.offsetBytes }));
    const disks = await findRenamedDisks(stored, followed, record);
    sought.push({ record, disks: disks.filter(isFree) });
  }
  const matched = matchDisks(followed, sought);
  for (const { record } of sought) {
    const path = matched.get(record.uuid)?.path;
    if (path !== undefined) definition = withExchange(definition, record, { ...record, path });
  }
  return definition;
}

/** Follows the spares, and the legs that no activation has opened, by the identities of their disks. */
function followUnrecorded(
  paths: StatePaths,
  before: MirrorDefinition,
  stateFile: StateFile | null,
): MirrorDefinition {
  const identities = [
    ...before.legs.map(({ definedOn }, leg) =>
      stateFile?.legs[leg]?.identity ? null : (definedOn?.identity ?? null),
    ),
    ...(before.spares ?? []).map(({ consent }) => consent.identity),
  ];
  let definition = before;
  for (const [index, identity] of identities.entries()) {
    const from = placesOf(definition)[index] as LegPlace;
    if (identity === null || !isOfDisk({ identity, path: from.path })) continue;
    const path = findDiskByIdentity(identity, from.path);
    if (path === null || path === from.path || hasForeignSignatures(paths, before)) continue;
    const to = { path, offsetBytes: from.offsetBytes };
    // An enclosure may hold the disk of another leg by now, whose label counts for more.
    const holder = definition.legs.findIndex((leg) => isSameLeg(leg, to));
    const isHeld = Boolean(stateFile?.legs[holder]?.identity) && isWeakIdentity(identity);
    if (!isHeld) definition = withExchange(definition, from, to);
  }
  return definition;
}

/** They are recorded by path, and the activation refuses another disk there (take-over.ts). */
function hasForeignSignatures(paths: StatePaths, definition: MirrorDefinition): boolean {
  const read = attempt(() => readSignatures(paths, definition));
  return !read.ok || read.value.length > 0;
}

/** See `MirrorStore.readPresentNames`. */
export async function readPresentNames(
  paths: StatePaths,
  defined: MirrorDefinition,
): Promise<MirrorDefinition> {
  await probeLegs(defined);
  return (await followDisks(paths, defined, findStateFile(paths, defined))).definition;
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
  const { sizeBytes } = definition;
  const record = await findRecordOf(definition, stateFile, { path: place.path, found });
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

/** Of several legs with one serial number, a disk is the one that it may be, and that has no other disk. */
async function findRecordOf(
  { uuid, sizeBytes }: MirrorDefinition,
  stateFile: StateFile,
  disk: DiskAtPath,
): Promise<LegRecord | null> {
  const records = stateFile.legs.filter((known) => isLegOf(uuid, known, disk.found));
  if (records.length < 2) return records[0] ?? null;
  const atPaths = await findOnlineLegs({ legs: records, sizeBytes });
  const ranked = records.map((record, index) => {
    const [found, { path }] = [atPaths[index], record];
    const hasOther = found && path !== disk.path && isLegOf(uuid, record, found);
    const otherFit = hasOther ? fitOf(stateFile, record, found) : FIT.contradicted;
    const fit = fitOf(stateFile, record, disk.found);
    const objections = [
      fit > FIT.unwatched,
      otherFit <= FIT.unwatched,
      fit === FIT.contradicted,
      otherFit < FIT.contradicted,
      record.missesSince !== null,
    ];
    // Each objection outweighs all later ones.
    return { record, rank: objections.reduce((sum, holds) => 2 * sum + Number(holds), 0) };
  });
  return ranked.sort((one, other) => one.rank - other.rank)[0]?.record ?? null;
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
