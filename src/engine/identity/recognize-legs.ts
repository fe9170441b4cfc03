/**
 * Recognizes all legs of a mirror together: finds the record of the state file for what is at each
 * path, because disks exchange their names, and lets judge-leg.ts and may-serve.ts decide about each.
 *
 * A leg that is not proved gets a complete copy. But if one that counted as in sync has diverged, or if
 * one is newer than the state file, it is unknown which data is right. That is a contradiction: the
 * administrator names the source.
 */

import { type LegIndex, legIndex } from '../../core/units.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { descendsFrom, NO_LINEAGE } from '../../schema/lineage.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { type LegRecord, NEVER_IN_SYNC, type StateFile } from '../../schema/recorded-state.ts';
import { isNewer } from '../activation/label-order.ts';
import type { FoundLeg, KnownMirror, LegJudgement, MediumMatch } from './judge-leg.ts';
import {
  beginsAs,
  compareMedia,
  compareStamps,
  EMPTY_START,
  isKnownAs,
  isLegOf,
  isProved,
  judgeLeg,
  startOf,
} from './judge-leg.ts';
import { rankOf } from './match-disks.ts';
import {
  type Claim,
  claimOf,
  isGuess,
  isServing,
  mayServe,
  type Service,
  sourceAmong,
} from './may-serve.ts';
import { findConfusableLegs, findTakenLegs, withoutFormerLabel } from './taken-legs.ts';

/** For each leg of the definition, what is at its path; null if that cannot be opened. */
type Found = readonly (FoundLeg | null)[];
type Recognizable = Pick<
  MirrorDefinition,
  'uuid' | 'legs' | 'logIntent' | 'source' | 'log' | 'hasRun' | 'syncIntent' | 'readOnly'
>;

/** True if the mirror has to do without the leg. */
export function isMissing(leg: FoundLeg | null | undefined): boolean {
  return leg == null || leg.isShort;
}

/**
 * The state file after legs were found that are too short. It is written even if the activation is
 * refused: at the next one the legs may have their size again, but not their data.
 */
export function recordLostData(stateFile: StateFile, found: Found): StateFile {
  const order = assignRecords(stateFile, found);
  const lost = order.filter((record, index) => {
    const [leg, known] = [found[index], stateFile.legs[record] as LegRecord];
    return leg?.isShort && isKnownAs(stateFile.uuid, known, leg);
  });
  if (lost.length === 0) return stateFile;
  const legs = stateFile.legs.map((record, index) =>
    lost.includes(index) ? { ...record, missesSince: NEVER_IN_SYNC } : record,
  );
  return { ...stateFile, legs };
}

export interface RecognizedLegs {
  /** Each record is at the index of the path where its leg is now. */
  readonly stateFile: StateFile | null;
  /** The judgement of what is at each path; null for a missing leg. */
  readonly verdicts: readonly (LegJudgement | null)[];
  /** The legs that need a complete copy, and are not read until then. */
  readonly blank: readonly LegIndex[];
  /** Legs that are used although others may have written one of them. They must be compared. */
  readonly inDoubt: readonly LegIndex[];
  /** Disks without a label that may have changed places, so that their records may not be theirs. */
  readonly ambiguous: readonly LegIndex[];
  /** Legs that hold nothing but what the mirror has written, so overwriting them needs no question. */
  readonly members: readonly LegIndex[];
  /** Why it is unknown which leg has the right data, as sentences without a full stop. */
  readonly contradictions: readonly string[];
  /** Those of them that a label causes which is newer than the state directory. */
  readonly outdated: readonly string[];
  /** The paths of complete legs that may have exchanged their names with stale ones. */
  readonly maybeExchanged: readonly string[];
  /**
   * After a contradiction with the state file, the only leg that descends from all others. Null:
   * there is none, or another leg may be newer, because it is missing or has no label.
   */
  readonly newest: LegIndex | null;
}

/** `stored`: the state file as it was read; null if there is none. */
export function recognizeLegs(
  definition: Recognizable,
  stored: StateFile | null,
  given: Found,
  offline: Found = [],
): RecognizedLegs {
  const { uuid, legs } = definition;
  const stateFile = stored && reorderRecords(definition, stored, given, offline);
  // With `--accept-log` the log is right about whatever was written since, as after a kernel's use.
  const isLogAccepted = definition.logIntent === 'accept';
  const found = evidenceIn(given, definition, stored);
  const mirror: KnownMirror = stateFile ?? { ...NO_LINEAGE, uuid };
  const records = stateFile?.legs ?? [];
  const isNew = stored === null && !definition.hasRun;
  const taken = isNew ? findTakenLegs(definition, found) : [];
  const judged = found.map((leg, index): LegJudgement | null => {
    const reason = taken[index];
    if (reason) return { kind: 'foreign', reason };
    return leg && judgeLeg(mirror, records[index] ?? null, leg);
  });
  const claims = findClaims(definition, records, found, judged);
  const services = claims.map((claim) => claim && judgeAmong(claim, claims));
  const verdicts = judged.map((verdict, leg): LegJudgement | null => {
    const kind = records[leg]?.missesSince === null ? 'current' : 'behind';
    return isServing(services[leg]) ? { kind, reason: '' } : verdict;
  });
  const indices = legs.map((_, leg) => legIndex(leg));
  const isAmbiguous = (leg: LegIndex): boolean =>
    claims[leg]?.identity === 'ambiguous' && services[leg] === 'needs-owner';
  const ambiguous = isNew
    ? findConfusableLegs(definition, found).map(legIndex)
    : indices.filter(isAmbiguous);
  const diverged = describeDiverged(definition, mirror, records, found, verdicts);
  const exchanges = [
    ...(isLogAccepted ? [] : findPossibleExchanges(uuid, records, found)),
    ...ambiguous.map((leg) => describeAmbiguity(legs[leg]?.path ?? '')),
  ];
  const needsCopy = (leg: LegIndex): boolean => {
    const [record, one] = [records[leg], found[leg]];
    if (legs[leg]?.stage === 'joining' || record?.missesSince === NEVER_IN_SYNC) return true;
    // Before the first activation any free file or device at the path is the leg. A short one is not used.
    if (!one || !record) return Boolean(taken[leg]);
    return one.isShort ? isKnownAs(uuid, record, one) : !isServing(services[leg]);
  };
  const outdated = findNewerLabels(definition, stateFile, found, offline, verdicts);
  const isOwn = (leg: LegIndex): boolean =>
    isMember(uuid, records[leg], found[leg], verdicts[leg], claims[leg]);
  const blank = indices.filter(needsCopy);
  return {
    stateFile: stateFile && withoutIntact(stateFile, blank),
    verdicts,
    blank,
    inDoubt: indices.filter((leg) => services[leg] === 'serves-in-doubt'),
    ambiguous,
    members: indices.filter(isOwn),
    contradictions: [...new Set([...diverged, ...exchanges.map(({ text }) => text), ...outdated])],
    maybeExchanged: exchanges.map(({ path }) => path),
    outdated,
    newest: findNewest(mirror, found),
  };
}

/** A blank leg has none of the data that its record lists as intact. */
function withoutIntact(stateFile: StateFile, blank: readonly number[]): StateFile {
  if (!blank.some((leg) => stateFile.legs[leg]?.intact)) return stateFile;
  const legs = stateFile.legs.map((record, leg) =>
    blank.includes(leg) ? { ...record, intact: undefined } : record,
  );
  return { ...stateFile, legs };
}

function describeDiverged(
  { legs }: Recognizable,
  mirror: KnownMirror,
  records: readonly LegRecord[],
  found: Found,
  verdicts: RecognizedLegs['verdicts'],
): string[] {
  return found.flatMap((leg, index) => {
    const verdict = verdicts[index];
    const contradicts = leg && verdict && isContradiction(mirror, records[index], leg, verdict);
    return contradicts ? [`leg ${legs[index]?.path} ${verdict.reason}`] : [];
  });
}

/** See `RecognizedLegs.members`. */
function isMember(
  mirror: string,
  record: LegRecord | undefined,
  found: FoundLeg | null | undefined,
  verdict: LegJudgement | null | undefined,
  claim: Claim | null | undefined,
): boolean {
  if (!verdict || !record || !found) return false;
  if (verdict.kind === 'diverged' || verdict.kind === 'foreign') return false;
  // A disk that has failed is likely to be exchanged.
  if (verdict.evidence === 'enclosure')
    return record.missesSince === null || beginsAs(record, found);
  return isLegOf(mirror, record, found) || claim?.identity === 'guessed' || isProved(verdict);
}

/** Without the stamps that `--accept-log` overrules, and the labels that an activation was to replace. */
function evidenceIn(
  given: Found,
  { uuid, legs, logIntent }: Recognizable,
  stored: StateFile | null,
): Found {
  return given
    .map((leg, index) => (stored && leg ? withoutFormerLabel(uuid, legs[index], leg) : leg))
    .map((leg) => (logIntent === 'accept' ? leg && { ...leg, stamp: null } : leg));
}

/** Names each label that is newer than the state file, and what else it says of the mirror. */
function findNewerLabels(
  { uuid, legs }: Recognizable,
  stateFile: StateFile | null,
  found: Found,
  offline: Found,
  verdicts: RecognizedLegs['verdicts'],
): string[] {
  const sentences = found.flatMap((leg, index) => {
    const label = (leg ?? offline[index])?.label;
    if (label?.mirror !== uuid || label.generation <= (stateFile?.generation ?? 0)) return [];
    const newer = `leg ${legs[index]?.path} ${verdicts[index]?.reason ?? 'is offline, but was used after the state file was written'}`;
    if (stateFile === null) return newer;
    const added = label.legs.filter((one) => stateFile.legs.every((record) => record.uuid !== one));
    return [
      newer,
      ...(added.length === 0 ? [] : [`the state file lacks ${added.length} of the present legs`]),
      ...(label.sizeBytes === stateFile.sizeBytes
        ? []
        : [`the mirror now has ${label.sizeBytes} bytes, not ${stateFile.sizeBytes}`]),
    ];
  });
  return [...new Set(sentences)];
}

/** The state file with the record of each leg at the path where that leg is now. */
function reorderRecords(
  { legs }: Recognizable,
  stateFile: StateFile,
  found: Found,
  offline: Found = [],
): StateFile {
  // The disk of an offline leg may have got the name of another one, too.
  const present = found.map((leg, index) => leg ?? offline[index] ?? null);
  const order = assignRecords(stateFile, present);
  const records = legs.map(({ path, offsetBytes }, index) => {
    return { ...(stateFile.legs[order[index] as number] as LegRecord), path, offsetBytes };
  });
  return { ...stateFile, primary: legIndex(order.indexOf(stateFile.primary)), legs: records };
}

/**
 * For each path, the index of the record that describes what is there. If a leg and copies of it are
 * found, its record goes to the one that fits best, else to the one at its own path. The record of a
 * leg that was not found stays at its path, unless another record has moved there.
 */
function assignRecords(stateFile: StateFile, found: Found): number[] {
  const pairs = stateFile.legs.flatMap((known, record) =>
    found.flatMap((leg, place) => {
      if (leg === null || !isLegOf(stateFile.uuid, known, leg)) return [];
      const own = stateFile.legs[place] as LegRecord;
      if (place !== record && seemsToStay(own, known, leg)) return [];
      if (isAwaitedByServer(known, found[record]) && !isNbdUri(own.path)) return [];
      const { path } = own;
      return [{ record, place, rank: rankOf(stateFile, known, { path, found: leg }) }];
    }),
  );
  const staying = found.map((_, place) => ({ record: place, place }));
  const others = found.flatMap((_, place) => found.map((_, record) => ({ record, place })));
  const order: number[] = [];
  pairs.sort((one, other) => one.rank - other.rank);
  for (const { record, place } of [...pairs, ...staying, ...others]) {
    if (order[place] === undefined && !order.includes(record)) order[place] = record;
  }
  return order;
}

/** Its disk may be on this machine, and have got the name of a local leg. */
const isAwaitedByServer = ({ path }: LegRecord, found: FoundLeg | null | undefined): boolean =>
  isNbdUri(path) && found === null;

/**
 * True if `leg` keeps `own`, the record of its path, although it has the stamp of the record `other`.
 * Legs that are written together often have one stamp. So a leg without a label stays if its inode
 * number agrees with `own`, or if both records are in sync, so that an exchange would not matter.
 */
function seemsToStay(own: LegRecord, other: LegRecord, leg: FoundLeg): boolean {
  if (own.generation !== null || leg.label !== null) return false;
  if (compareStamps(own.stamp, leg.stamp) === 'other') return false;
  const medium = compareMedia(own.identity, leg.identity);
  const areEqual = own.missesSince === null && other.missesSince === null;
  return medium === 'probablySame' || (medium === 'probablyOther' && areEqual);
}

/** Null for a leg that is missing or has no record. */
function findClaims(
  { legs, logIntent }: Recognizable,
  records: readonly LegRecord[],
  found: Found,
  verdicts: RecognizedLegs['verdicts'],
): (Claim | null)[] {
  const isPlaced = (leg: number): boolean => {
    const verdict = verdicts[leg];
    return verdict != null && (isProved(verdict) || verdict.evidence === 'absence');
  };
  const isEmpty = (leg: FoundLeg): boolean => leg.isEmpty || startOf(leg.stamp) === EMPTY_START;
  const hasData = found.some((leg) => leg !== null && !isEmpty(leg));
  const mediumOf = (leg: number, record = leg): MediumMatch =>
    compareMedia(records[record]?.identity ?? null, found[leg]?.identity ?? null);
  const isCopy = (leg: number): boolean => {
    if (verdicts[leg]?.kind !== 'unproved' || verdicts[leg].evidence === 'moved') return false;
    // The disk of another leg is certainly not this one.
    if (mediumOf(leg) === 'other')
      return records.some((_, other) => mediumOf(leg, other) === 'same');
    // If a file has kept its inode number, a new one speaks against another file.
    const keepsNumber = (other: number): boolean =>
      isPlaced(other) && mediumOf(other) !== 'probablyOther';
    return mediumOf(leg) === 'probablyOther' && records.some((_, other) => keepsNumber(other));
  };
  return records.map((known, leg) => {
    const [verdict, one] = [verdicts[leg], found[leg]];
    if (!verdict || !one) return null;
    // A disk that the mirror has never opened still begins as it did when it was added.
    const mayBeHere = ({ identity }: LegRecord, other: number): boolean =>
      identity !== null || legs[other]?.definedOn?.start === startOf(one.stamp);
    const unplaced = records.filter(
      (record, other) => other !== leg && !isPlaced(other) && mayBeHere(record, other),
    );
    const claim = claimOf({ known, found: one, verdict }, unplaced, 'activation');
    if (hasData && isEmpty(one) && isGuess(claim)) return { ...claim, identity: 'copy' };
    if (logIntent === 'accept') return vouchedFor(claim, verdict);
    return isCopy(leg) ? { ...claim, identity: 'copy' } : claim;
  });
}

/** With `--accept-log` the owner says that copies are exact. */
const vouchedFor = (claim: Claim, { evidence }: LegJudgement): Claim =>
  evidence === 'copy' ? { ...claim, identity: 'moved' } : claim;

function judgeAmong(claim: Claim, all: readonly (Claim | null)[]): Service {
  const others = all.flatMap((other) => (other === null || other === claim ? [] : [other]));
  return mayServe(claim, sourceAmong(others), 'activation');
}

function describeAmbiguity(path: string): { readonly path: string; readonly text: string } {
  const text = `leg ${path} has no label, so its enclosure may now hold the disk of another leg`;
  return { path, text };
}

/** True if the leg has diverged, and may have newer data than the legs that the state file trusts. */
function isContradiction(
  mirror: KnownMirror,
  record: LegRecord | undefined,
  { label, labelFault }: FoundLeg,
  { kind }: LegJudgement,
): boolean {
  if (kind !== 'diverged') return false;
  // A state file that is older than one label is outdated for all legs.
  if (labelFault?.isLater || (label !== null && isNewer(label, mirror))) return true;
  return (record?.missesSince ?? null) === null;
}

/**
 * Finds pairs of files without labels that have exchanged either their names or only their inode
 * numbers. That is a contradiction if one of them has all data and the other has not.
 */
function findPossibleExchanges(
  uuid: string,
  records: readonly LegRecord[],
  found: Found,
): { readonly path: string; readonly text: string }[] {
  const hasInodeOf = (leg: number, { identity }: LegRecord): boolean =>
    compareMedia(identity, found[leg]?.identity ?? null) === 'probablySame';
  return records.flatMap((record, index) => {
    const leg = found[index];
    if (!leg || record.missesSince !== null || record.generation !== null) return [];
    if (compareMedia(record.identity, leg.identity) !== 'probablyOther') return [];
    const other = records.find((stale, place) => {
      // A write that fails also sets the time of modification, so both may have one stamp.
      const isToldApart = isLegOf(uuid, record, leg) && !isLegOf(uuid, stale, leg);
      if (stale.missesSince === null || isToldApart) return false;
      return hasInodeOf(index, stale) || hasInodeOf(place, record);
    });
    if (other === undefined) return [];
    const change = hasInodeOf(index, other)
      ? `now has the inode number of ${other.path}, which had not`
      : `${other.path}, which had not, now has its inode number`;
    const text = `leg ${record.path} had all data, but ${change}; their file system cannot tell whether they were exchanged`;
    return [{ path: record.path, text }];
  });
}

/** See `RecognizedLegs.newest`. */
function findNewest(mirror: KnownMirror, found: Found): LegIndex | null {
  const labels = found.flatMap((leg) => (leg?.label?.mirror === mirror.uuid ? [leg.label] : []));
  if (labels.length < found.length) return null;
  const newest = labels.filter((one) => labels.every((other) => descendsFrom(one, other)));
  const [only] = newest;
  const isAhead = only !== undefined && !descendsFrom(mirror, only) && descendsFrom(only, mirror);
  return isAhead && newest.length === 1 ? legIndex(labels.indexOf(only)) : null;
}

/** For each leg, the index of the leg at whose path it is found. */
export function findPlaces(stateFile: StateFile, found: Found): number[] {
  const order = assignRecords(stateFile, found);
  return order.map((_, record) => order.indexOf(record));
}
