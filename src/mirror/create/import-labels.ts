/** Reads which mirror legs belong to, from their labels, to define the mirror again or bring it up to date. */

import { command, step } from '../../core/advice.ts';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { formatDuration } from '../../core/sizes.ts';
import { byteCount } from '../../core/units.ts';
import { orderComparison } from '../../daemon/check/check-recorder.ts';
import { areUnordered, findSides } from '../../engine/activation/label-order.ts';
import { byPrecedence, isCurrent, standingOf } from '../../engine/activation/restore-state.ts';
import { wholeOf } from '../../engine/changes/last-copy.ts';
import { isOriginal } from '../../engine/identity/judge-leg.ts';
import { findPackedFile } from '../../io/identity/packed-file.ts';
import {
  type ContentLoss,
  examineLegs,
  formatLosses,
  joinLosses,
} from '../../legs/examine-legs.ts';
import { adviseOnFork, describeFork } from '../../legs/identity/import-advice.ts';
import { describeLock } from '../../legs/identity/legs-in-use.ts';
import { commandToRead } from '../../legs/leg-address.ts';
import { returnsByItself } from '../../legs/open-legs.ts';
import { findServedRecords } from '../../legs/server/served-records.ts';
import { placeOfData } from '../../legs/sources/source-data.ts';
import { type ChosenCopy, chooseCopy } from '../../legs/sum-copies/choose-copy.ts';
import {
  formatPlace,
  isSameLeg,
  type LegDefinition,
  type MirrorDefinition,
} from '../../schema/definition.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import { descendsFrom, timeOfActivation } from '../../schema/lineage.ts';
import { loneLegIncident } from '../../schema/lone-leg.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import {
  describePartial,
  isPartial,
  PARTIAL,
  partialSourceIncident,
} from '../../schema/partial-leg.ts';
import {
  describeRestored,
  mayHaveChecksums,
  mayHaveDamage,
  restoreProtections,
} from '../../schema/settings/protections.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import { overlay } from '../../schema/settings/setting-rules.ts';
import { NO_TROUBLE } from '../../schema/trouble-record.ts';
import { writeCheckReport } from '../../state-dir/check-file.ts';
import { TROUBLE } from '../../state-dir/health-file.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { readSums } from '../../state-dir/read-sums.ts';
import { areSumsElsewhere } from '../../state-dir/sums-place.ts';
import { removeFile } from '../../state-dir/write-file.ts';
import { LACKS } from '../../status/leg-problem.ts';
import { describeRestoredSums } from '../../store/files/restore-sums.ts';
import { outdateSums } from '../../store/files/sums-file.ts';
import { adoptCopy, adoptSums } from './adopt-sums.ts';
import { withCarriedSettings } from './carry-settings.ts';
import { type PlannedCreation, prepareCreation } from './create-mirror.ts';
import { describeChecksums } from './describe-checksums.ts';
import { explainMdMember } from './md-member.ts';
import type { CreateOptions } from './plan-mirror.ts';
import { adviseWithoutLabel } from './unlabelled-legs.ts';
import {
  type ImportedFacts,
  isRecorded,
  type PlannedStorage,
  prepareUpdate,
  readStoredMirror,
  refuseUpdate,
  type StoredMirror,
  withStoredChoices,
} from './update-definition.ts';

interface LabelledLeg {
  readonly leg: LegDefinition;
  readonly label: LegLabel;
  readonly identity: string | null;
  readonly stamp: string | null;
  /** Its server has `--log`. */
  readonly isGuarded: boolean;
}

export interface PlannedImport extends PlannedCreation {
  readonly loss: string | null;
}

const COMPARED =
  'the activation compares the newest legs; where they differ, they stay as they are';
const HEALED =
  'the activation compares the newest legs; where they differ and no checksum decides, they stay as they are';
const COPIES =
  'the newest legs are not on their original files or disks, so this is a new mirror, with backups of its own';

/** Changes nothing. Throws USAGE, MIRROR_EXISTS, LEG_CHANGED, LEG_GIVEN_TWICE, LEG_TOO_SMALL or LEG_LOCKED. */
export async function prepareImport(
  paths: StatePaths,
  name: string,
  places: readonly LegDefinition[],
  chosen: readonly SettingPair[],
): Promise<PlannedImport> {
  const stored = readStoredMirror(paths, name);
  const legs = await readLegs(paths, name, places, stored);
  const source = legs.toSorted(byPrecedence)[0] as LabelledLeg;
  const current = legs.filter(({ label, identity }) => isCurrent(label, identity, source.label));
  const isCopy = !hasOriginal(name, current) && stored === null;
  const isFailover = wasServedHere(paths, source);
  const here = { name, isTrusted: isFailover, own: stored?.settings ?? [] };
  const facts = await withCarriedSettings(readProtections(name, source, current), here);
  const isLone = legs.length === 1 && source.label.legs.length > 1 && !isCopy;
  const imported = withChosen(isLone ? withLoneLeg(facts) : facts, chosen);
  const omission = describeOmission(legs, source, isFailover);
  const given = isCopy ? withJoining(legs, current) : legs;
  const labelled = optionsOf(name, given, source, isCopy);
  const options = stored === null ? labelled : withStoredChoices(paths, stored, labelled);
  const usable = await prepareUsable(paths, options, imported.settings);
  // What the last failover has recorded here went back in the checksums of the leg, which know what is left.
  const isHandedBack = isFailover && source.label.activation !== stored?.stateFile?.activation;
  const mirror = isHandedBack ? { ...usable, forgotten: null } : usable;
  const storage =
    stored === null
      ? prepareNew(paths, mirror, imported)
      : await prepareUpdate(paths, stored, mirror, { ...imported, isFailover, isHandedBack });
  const { definition } = storage;
  const comparison = orderComparison(definition, null, wholeOf(definition));
  const copy = chooseCopyOf(legs, current, source);
  const writeRecords = (): void => {
    // It is unknown what was written since these were.
    if (attempt(() => readSums(paths, name)).ok) outdateSums(paths, name);
    removeFile(filePath(paths, name, 'changes'));
    if (current.length > 1) writeCheckReport(paths, definition, comparison);
  };
  return {
    ...mirror,
    definition,
    loss: joinLosses(
      omission.question,
      ...describeLosses(legs, source.label, mirror),
      ...storage.questions,
    ),
    notes: [
      ...omission.notes,
      ...describeStart(current, isCopy, copy),
      ...mirror.locked.map(describeLock),
      ...storage.notes,
      ...mirror.sumsWarnings,
    ],
    apply: async () => {
      const hadTable = hasOwnTable(paths, name, source.label);
      await storage.apply(writeRecords);
      const isOlder = !copy?.isLatest && (hadTable || hasOwnTable(paths, name, source.label));
      await adoptFirstSums(paths, definition, current, isOlder ? null : copy);
    },
  };
}

function describeStart(
  current: readonly LabelledLeg[],
  isCopy: boolean,
  copy: ChosenCopy | null,
): string[] {
  const comparison = copy === null ? COMPARED : HEALED;
  return [
    ...(copy === null ? [] : [describeRestoredSums(copy)]),
    ...(current.length > 1 ? [comparison] : []),
    ...(isCopy ? [COPIES] : []),
  ];
}

/** A server may have given its damage a sum, which would then speak against the other legs. */
const trustsServers = (current: readonly LabelledLeg[]): boolean =>
  current.length <= 1 || !current.some(({ label }) => mayHaveDamage(label.protections));

function chooseCopyOf(
  legs: readonly LabelledLeg[],
  current: readonly LabelledLeg[],
  { label }: LabelledLeg,
): ChosenCopy | null {
  if (!mayHaveChecksums(label)) return null;
  const local = legs
    .filter(({ leg }) => !isNbdUri(leg.path))
    .map((one) => ({ ...one.leg, lengthBytes: label.sizeBytes, isCurrent: current.includes(one) }));
  const newest = local.filter((leg) => leg.isCurrent);
  const accepts = ({ header }: ChosenCopy['copy']) => !header.isOfServer || trustsServers(current);
  return chooseCopy(local, newest, label.generation, accepts);
}

/** The table of a server is newer than a copy, unless that has all writes. */
/** A table on another disk outlasts the state directory. That of the newest activation is ahead of its copies. */
function hasOwnTable(paths: StatePaths, name: string, newest: LegLabel): boolean {
  const read = attempt(() => areSumsElsewhere(paths, name) && readSums(paths, name));
  const header = read.ok && typeof read.value === 'object' ? read.value.header : null;
  return header?.uuid === newest.mirror && header.activation === newest.activation;
}

async function adoptFirstSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  current: readonly LabelledLeg[],
  copy: ChosenCopy | null,
): Promise<void> {
  const sorted = current.toSorted(byPrecedence);
  for (const one of trustsServers(current) && !copy?.isLatest ? sorted : []) {
    if (await adoptSums(paths, definition, { ...one, ...one.leg }, current.length > 1)) return;
  }
  if (copy !== null) await adoptCopy(paths, definition, sorted[0]?.label.activation ?? '', copy);
}

/** A new mirror has no state file that could say which legs are stale. */
const withJoining = (
  legs: readonly LabelledLeg[],
  current: readonly LabelledLeg[],
): LabelledLeg[] =>
  legs.map((one) =>
    current.includes(one) ? one : { ...one, leg: { ...one.leg, stage: 'joining' } },
  );

/** Refuses legs that do not make one mirror, or cannot replace the `stored` one. */
async function readLegs(
  paths: StatePaths,
  name: string,
  places: readonly LegDefinition[],
  stored: StoredMirror | null,
): Promise<LabelledLeg[]> {
  const legs = await Promise.all(places.map(readLabel)).catch(expected);
  if (legs instanceof MirrorError) {
    const advice = await adviseWithoutLabel(paths, name, places, stored?.definition ?? null);
    if (stored === null) {
      throw advice === null ? legs : new MirrorError(legs.code, legs.message, legs.facts, advice);
    }
    // Scripts go by this code when they import a mirror only if it is missing.
    const message = `mirror ${name} already exists, and ${legs.message}`;
    const hint = advice ?? [
      step('use another name'),
      step('to look for newer legs: ', command`mirrorctl scan`),
    ];
    throw new MirrorError('MIRROR_EXISTS', message, { mirror: name }, hint, legs);
  }
  refuseMixture(name, legs);
  const sides = findSides(legs.map(({ label }) => label));
  if (stored !== null) refuseUpdate(paths, stored, sides);
  refuseShared(name, legs);
  if (sides.length === 1) return legs;
  const listed = sides.map((side) => ({
    legs: legs
      .filter(({ label }) => descendsFrom(side, label))
      .sort(byPrecedence)
      .map(({ leg }) => leg),
    isRecorded: isRecorded(stored, side),
  }));
  const message = describeFork(listed);
  const looks = listed.map(({ legs: [leg] }) => commandToRead(leg as LegDefinition));
  const hint = [
    ...adviseOnFork(name, listed),
    step(`to look at them first: ${looks.join(', and ')}`),
  ];
  throw new MirrorError('LEG_CHANGED', message, { mirror: name }, hint);
}

const withChosen = (facts: ImportedFacts, chosen: readonly SettingPair[]): ImportedFacts => ({
  ...facts,
  settings: overlay(facts.settings, chosen),
});

/** Where the medium proves nothing, another name says that the original lives on. */
const hasOriginal = (name: string, legs: readonly LabelledLeg[]): boolean =>
  legs.some(({ label, identity }) => isOriginal(label, identity) ?? label.name === name);

const withLoneLeg = (facts: ImportedFacts): ImportedFacts => ({
  ...facts,
  incidents: [...facts.incidents, loneLegIncident(new Date().toISOString())],
});

const wasServedHere = (paths: StatePaths, { leg, identity }: LabelledLeg): boolean =>
  !isNbdUri(leg.path) && findServedRecords(paths, identity).length > 0;

/**
 * What the import gives up with the legs that are not given. A failover is meant to omit the leg of the other
 * machine, so that is no question: its `--yes` would also accept a leg that is incomplete.
 */
function describeOmission(
  legs: readonly LabelledLeg[],
  source: LabelledLeg,
  isFailover: boolean,
): { readonly question: string | null; readonly notes: readonly string[] } {
  const { legs: uuids, syncedAt, activation } = source.label;
  const given = legs.filter(({ label }) => uuids.includes(label.leg)).length;
  if (given === uuids.length) return { question: null, notes: [] };
  const lack = `${given} of ${uuids.length} legs are given; newer data on the others will not be used`;
  // The label of a leg that was never filled names an activation, too.
  const at = source.label.generation === 0 ? undefined : (syncedAt ?? timeOfActivation(activation));
  const ageSeconds = (Date.now() - Date.parse(at ?? '')) / 1000;
  const age = ageSeconds >= 0 ? `, ${formatDuration(ageSeconds)} ago` : '';
  const text =
    at === undefined
      ? lack
      : `${lack}; ${source.leg.path} was last known to be in sync at ${at}${age}, and lacks what the mirror has written without it since`;
  const isExpected = isFailover && given === uuids.length - 1;
  return isExpected ? { question: null, notes: [text] } : { question: text, notes: [] };
}

function readProtections(
  name: string,
  source: LabelledLeg,
  current: readonly LabelledLeg[],
): ImportedFacts {
  const at = new Date().toISOString();
  // A change of an inactive mirror reaches only some labels of a generation.
  const labelled = [source, ...current].flatMap(({ label }) => label.protections ?? []);
  const names = labelled.length === 0 ? undefined : labelled.join(' ');
  const { settings, incidents } = restoreProtections(name, at, names);
  if (!isPartial(source.label)) return { newest: source.label, settings, incidents };
  const others = incidents.filter(({ path }) => path !== PARTIAL);
  const partial = partialSourceIncident(source.leg.path, at);
  return { newest: source.label, settings, incidents: [partial, ...others] };
}

/** For a mirror that the state directory does not know. */
function prepareNew(
  paths: StatePaths,
  mirror: PlannedCreation,
  { settings, incidents }: ImportedFacts,
): PlannedStorage {
  const { definition } = mirror;
  const trouble = { ...NO_TROUBLE, uuid: definition.uuid, incidents };
  return {
    definition,
    questions: [],
    notes: [
      ...describeRestored(settings.filter(([key]) => key !== 'checksums')),
      describeChecksums(paths, definition, settings),
      ...incidents.map(({ text }) => text),
    ],
    apply: (writeRecords) =>
      mirror.apply(() => {
        writeRecords();
        TROUBLE.write(paths, definition.name, trouble);
      }),
  };
}

function describeLosses(
  legs: readonly LabelledLeg[],
  newest: LegLabel,
  { losses, forgotten }: PlannedCreation,
): (string | null)[] {
  return [
    ...legs.flatMap(({ leg, label }) => (isPartial(label) ? describePartial(leg.path) : [])),
    ...legs
      .filter(({ label }) => !newest.legs.includes(label.leg))
      .map(({ leg }) => `${leg.path} has left the mirror, and will be overwritten`),
    ...describeStandings(legs, newest, losses),
    describeDamage(legs, newest),
    formatLosses(losses),
    forgotten,
  ];
}

function describeDamage(legs: readonly LabelledLeg[], newest: LegLabel): string | null {
  const stale = legs.filter((one) => standingOf(one, newest) === 'behind');
  // A short label says nothing, and its legs are named anyway.
  const isDamaged = newest.protections !== undefined && mayHaveDamage(newest.protections);
  if (!isDamaged || stale.length === 0) return null;
  const paths = stale.map(({ leg }) => leg.path).join(' and ');
  return `the newest data has damaged, lost or disputed bytes, which ${paths} may have right; the resync keeps that version only where a checksum shows the damage`;
}

/** Refuses the legs that the first activation would leave out, because they would then miss writes. */
async function prepareUsable(
  paths: StatePaths,
  options: CreateOptions,
  settings: readonly SettingPair[],
): Promise<PlannedCreation> {
  const mirror = await prepareCreation(paths, options, settings).catch(expected);
  if (mirror instanceof MirrorError) {
    const { code, message, facts } = mirror;
    const { path: short } = facts;
    const others = options.legs.filter(({ path }) => path !== short).map(formatPlace);
    if (code !== 'LEG_TOO_SMALL' || others.length === 0) throw mirror;
    // A file that is extended would pass for the leg, without having its data.
    const hint = [
      step('to import without it: ', command`mirrorctl import ${options.name} ${others}`),
    ];
    throw new MirrorError(code, message, facts, hint, mirror);
  }
  const locked = mirror.locked.find((error) => !returnsByItself(error));
  if (locked !== undefined) throw locked;
  return mirror;
}

/**
 * Only the state directory could vouch that a leg has nothing but old data: it knew whether the leg was
 * written since, and where the other legs are damaged. So no leg is overwritten without a question.
 * `losses`: the legs that the question names already.
 */
function describeStandings(
  legs: readonly LabelledLeg[],
  newest: LegLabel,
  losses: readonly ContentLoss[],
): string[] {
  return legs.flatMap((one) => {
    const { leg, label, identity } = one;
    const standing = standingOf(one, newest);
    if (standing === 'unconfirmed') return [];
    const lack = `${leg.path} ${LACKS[standing]}`;
    if (isCurrent(label, identity, newest)) return `${lack}, so the mirror will lack data`;
    const isNamed =
      !newest.legs.includes(label.leg) || losses.some(({ place }) => isSameLeg(place, leg));
    if (isNamed) return [];
    return `${lack} and will be overwritten, but may have the only version of some data; to keep it, omit it; to look at it first: ${commandToRead(leg)}`;
  });
}

function optionsOf(
  name: string,
  legs: readonly LabelledLeg[],
  source: LabelledLeg,
  isCopy: boolean,
): CreateOptions {
  const { legs: uuids, sizeBytes, regionSizeBytes } = source.label;
  const order = ({ label }: LabelledLeg) => [...uuids, label.leg].indexOf(label.leg);
  const sorted = legs.toSorted((one, other) => order(one) - order(other));
  return {
    name,
    legs: sorted.map(({ leg }) => leg),
    labels: isCopy ? null : sorted.map(({ label }) => label),
    ...{ sizeBytes: byteCount(sizeBytes), regionSizeBytes: byteCount(regionSizeBytes) },
    ...{
      log: { type: 'disk', path: null },
      logIntent: 'init',
      syncIntent: 'nosync',
      isTable: true,
    },
    ...{ handleErrors: true, holdOnFailure: false, onLogFailure: 'core', readPolicy: 'queue' },
    ...{ source: sorted.indexOf(source), readOnly: false },
  };
}

async function readLabel(leg: LegDefinition): Promise<LabelledLeg> {
  const [facts] = await examineLegs({ legs: [leg], sizeBytes: byteCount(0) });
  const { found, guard } = facts instanceof MirrorError ? {} : { ...facts };
  if (found?.label != null) {
    const { label, identity, stamp } = found;
    return { leg, label, identity, stamp, isGuarded: guard !== null };
  }
  const data = placeOfData(leg);
  if (data.offsetBytes !== leg.offsetBytes) return readLabel(data);
  const message = `${formatPlace(leg)} ${found == null ? 'cannot be opened' : (found.labelFault?.text ?? 'has no label of a mirror')}`;
  const hint =
    'copy a leg with its label (cp -a, rsync -X), or omit it; but if the mirror was removed, this may be its only current leg, so use create with it as --source; for the physical volumes of an LVM mirror, add --lvm';
  throw findPackedFile('USAGE', leg.path) ?? explainMdMember(leg.path, usageError(message, hint));
}

function refuseMixture(name: string, legs: readonly LabelledLeg[]): void {
  const [first, ...others] = legs as [LabelledLeg, ...LabelledLeg[]];
  const stranger = others.find(({ label }) => label.mirror !== first.label.mirror);
  if (stranger !== undefined) {
    const message = `${first.leg.path} is a leg of ${first.label.name}, but ${stranger.leg.path} of ${stranger.label.name}`;
    throw usageError(message, 'to list the legs of each mirror: mirrorctl scan');
  }
  const copy = legs.find(({ label }, index) =>
    legs.some((other, at) => at < index && other.label.leg === label.leg),
  );
  if (copy === undefined) return;
  const message = `${copy.leg.path} is a copy of another leg`;
  const hint = [
    step('give only the newest of them, then add the other: ', commandTo.add(name, ANY_LEG)),
  ];
  throw new MirrorError('LEG_GIVEN_TWICE', message, { path: copy.leg.path }, hint);
}

/** Only etcd knows which leg of a shared mirror is current, and it may still be their log. */
function refuseShared(name: string, legs: readonly LabelledLeg[]): void {
  const guarded = legs.find(({ isGuarded }) => isGuarded);
  if (guarded === undefined && !areUnordered(legs.map(({ label }) => label))) return;
  const { name: known, sizeBytes } = (legs.toSorted(byPrecedence)[0] as LabelledLeg).label;
  const places = legs.map(({ leg }) => formatPlace(leg));
  const message = guarded
    ? `${guarded.leg.path} is served with --log, so the log of ${known} is in etcd`
    : `the labels of ${known} do not say which leg is current, as with a log in etcd`;
  throw new MirrorError('USAGE', message, {}, [
    step('if etcd has the mirror, give its address: ', command`mirrorctl import ${known} URI`),
    step(
      'otherwise, with all legs, copy from the last primary: ',
      guarded
        ? command`mirrorctl create ${name} ${places} --size ${sizeBytes} --log URI --source LEG`
        : command`mirrorctl create ${name} ${places} --size ${sizeBytes} --source LEG`,
    ),
  ]);
}

function usageError(message: string, hint: string): MirrorError {
  return new MirrorError('USAGE', message, {}, hint);
}
