/** Creates a mirror, or defines one on this machine that another machine has created. */

import { rmSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { command, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { LEG_COUNT_MAX, LEG_COUNT_MIN } from '../../core/units.ts';
import { isCurrent } from '../../engine/activation/restore-state.ts';
import { findLastCopies, recordedCopies } from '../../engine/changes/last-copy.ts';
import { newLogHeader } from '../../engine/log/disk-format.ts';
import { describeContent } from '../../io/identity/device-content.ts';
import { createFiles, type NewFile, writeStart } from '../../io/open/create-files.ts';
import { findMissingProtection, refuseUnfitServers } from '../../legs/check-new-legs.ts';
import { agreeToLose, joinLosses } from '../../legs/examine-legs.ts';
import { findLockedLegs } from '../../legs/identity/legs-in-use.ts';
import { parseLeg, resolveWholeFile } from '../../legs/leg-address.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import { withServedUse } from '../../legs/server/served-records.ts';
import { describeForeignSignatures, findForeignSignatures } from '../../legs/sources/take-over.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { etcdUriOf, isEtcdUri } from '../../schema/etcd-uri.ts';
import { loneLegIncident } from '../../schema/lone-leg.ts';
import { describePartial, isPartial, partialSourceIncident } from '../../schema/partial-leg.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import { initialSettings, overlay, refuseUnfit } from '../../schema/settings/setting-rules.ts';
import { NO_TROUBLE, type StoredIncident } from '../../schema/trouble-record.ts';
import { findDefinition, writeDefinition } from '../../state-dir/definition-file.ts';
import { TROUBLE } from '../../state-dir/health-file.ts';
import { findDaemon, lockMirror } from '../../state-dir/mirror-lock.ts';
import { findByPlace } from '../../state-dir/mirror-record.ts';
import { checkMirrorName, filePath, type StatePaths } from '../../state-dir/paths.ts';
import { dropRecord, publishDefinition, startRecord } from '../../state-dir/record-file.ts';
import { writeSettings } from '../../state-dir/settings-file.ts';
import { writeSignatures } from '../../state-dir/signatures-file.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import { removeQuietly } from '../../state-dir/write-file.ts';
import { formatLastCopies } from '../../status/damage-advice.ts';
import { findUnprovedLeg, plainFlagFor } from '../../store/etcd-trust.ts';
import { fetchDefinition, openStore } from '../../store/open-store.ts';
import { planNewSums } from '../changes/room-for-sums.ts';
import { describeChecksums } from './describe-checksums.ts';
import { compareWithLastPrimary } from './last-primary.ts';
import { type CreateOptions, type NewMirror, planMirror } from './plan-mirror.ts';

export interface PlannedCreation extends NewMirror {
  /** What is lost with a state file that has outlasted its definition; null: nothing. */
  readonly forgotten: string | null;
  /** Why legs that are declared equal may not be; null: nothing says so. */
  readonly unequal: string | null;
  readonly warnings: readonly string[];
  /** The errors of the legs that other programs use. */
  readonly locked: readonly MirrorError[];
  /** What cannot be detected for the legs; sentences without full stop. */
  readonly missingProtection: readonly string[];
  /** Those of them that say that the checksums may not fit. */
  readonly sumsWarnings: readonly string[];
  /** What else the administrator must know; sentences without full stop. */
  readonly notes: readonly string[];
  /**
   * After an error no new file remains. The caller has accepted `losses`, so the first activation does
   * not ask again. `writeRecords` runs before the mirror exists.
   */
  apply(writeRecords?: () => void): Promise<void>;
}

/** Changes nothing. `settings`: checked pairs of this machine. */
export async function prepareCreation(
  paths: StatePaths,
  options: CreateOptions,
  settings: readonly SettingPair[] = [],
): Promise<PlannedCreation> {
  if (!options.isUpdate) refuseExisting(paths, options.name);
  const mirror = await planMirror(paths, options);
  refuseUnfit(settings, mirror.definition);
  await refuseUnfitServers(options.legs, options.readOnly);
  const { makes, input, losses, firstActivation } = mirror;
  const definition = agreeToLose(mirror.definition, losses);
  const room = planNewSums(paths, definition, settings, options.isTable);
  const { shared } = await openStore(paths, definition);
  // A table may describe legs within the disks of others.
  const signatures = options.isTable
    ? []
    : findForeignSignatures(paths, definition, definition.legs, findKeptLegs(mirror, options));
  const incidents = findIncidents(paths, mirror, options);
  const trouble = { ...NO_TROUBLE, uuid: definition.uuid, incidents };
  const apply = async (writeRecords?: () => void): Promise<void> => {
    // First, so that no other machine creates it, too.
    await shared?.create(definition, firstActivation.copyRegions === 0);
    await whileNew(paths, definition.name, () => {
      const log = filePath(paths, definition.name, 'defaultLog');
      if (makes.some((file) => file.path === log)) rmSync(log, { force: true });
      createFiles(makes, () => {
        writeNewLog(definition, makes);
        if (incidents.length > 0) TROUBLE.write(paths, definition.name, trouble);
        if (signatures.length > 0) writeSignatures(paths, definition, signatures);
        writeNewMirror(paths, definition, settings, input.stateFile, writeRecords);
      });
      room.reserve();
    }).catch((error: unknown) => {
      throw afterStore(expected(error), definition);
    });
  };
  // The label of a leg takes the place of its signature.
  const withoutSignature = definition.legs.filter(({ path }) =>
    signatures.every(({ leg }) => leg.path !== path),
  );
  const missingProtection = await findMissingProtection(withoutSignature, definition.sizeBytes);
  if (mirror.roomAdvice !== null && signatures.length === 0)
    missingProtection.push(mirror.roomAdvice);
  missingProtection.push(...room.warnings);
  const notes = [
    ...describeForeignSignatures(definition, signatures, 'at the first activation that writes'),
    describeChecksums(paths, definition, settings),
  ];
  const warnings = (await shared?.prepareCreation()) ?? [];
  const forgotten = findForgotten(paths, mirror);
  const locked = await findLockedLegs(definition);
  const unequal = findUnequal(mirror) ?? (await findOtherContent(mirror, options));
  // Not earlier: the store refuses the legs of a mirror that it still has.
  const doubted = await withDoubtsOfSource(mirror, options);
  const texts = { warnings, notes, missingProtection, sumsWarnings: room.warnings };
  return { ...doubted, ...texts, forgotten, unequal, locked, apply };
}

/** Adds what a former mirror of the source says against it. */
async function withDoubtsOfSource(mirror: NewMirror, options: CreateOptions): Promise<NewMirror> {
  if (options.isSourceReplaced) return mirror;
  const last = await compareWithLastPrimary(mirror.definition, options.source !== null);
  const partial = findPartialSource(mirror, options);
  return {
    ...mirror,
    cut: joinLosses(last.loss, partial && describePartial(partial), mirror.cut),
    cautions: [...mirror.cautions, ...last.cautions],
  };
}

/** A served leg without a label cannot be imported, so a failover creates a mirror from it. */
function findIncidents(
  paths: StatePaths,
  mirror: NewMirror,
  options: CreateOptions,
): StoredIncident[] {
  const at = new Date().toISOString();
  const partial = findPartialSource(mirror, options);
  const [only, ...others] = mirror.input.found;
  const { sourcePath } = mirror.firstActivation;
  const isKept = only && others.length === 0 && !options.isSourceReplaced;
  const isFailover = isKept && withServedUse(paths, sourcePath, only).servedAs !== undefined;
  return [
    ...(partial === null ? [] : [partialSourceIncident(partial, at)]),
    ...(isFailover ? [loneLegIncident(at)] : []),
  ];
}

/** The path of the source, if its label calls it partial. `import` judges the labels itself. */
function findPartialSource(
  { input, firstActivation: { primary, sourcePath } }: NewMirror,
  { labels, isSourceReplaced }: CreateOptions,
): string | null {
  const label = labels !== null || isSourceReplaced ? null : input.found[primary]?.label;
  return label && isPartial(label) ? sourcePath : null;
}

/** The legs whose present data is not overwritten. */
function findKeptLegs(
  { definition, firstActivation }: NewMirror,
  { isSourceReplaced }: CreateOptions,
): LegPlace[] {
  if (isSourceReplaced) return [];
  const { primary, copyRegions } = firstActivation;
  return definition.legs.filter((_, leg) => leg === primary || copyRegions === 0);
}

/** New files are removed after an error, but other machines may already use what is in etcd. */
function afterStore(error: MirrorError, { name, log }: MirrorDefinition): MirrorError {
  if (log.type !== 'etcd') return error;
  const again = step(
    'then define it here: ',
    command`mirrorctl import ${name} ${log.uri} ${plainFlagFor(log.uri)}`,
  );
  return error.after(`${name} was created in etcd, and stays`, again);
}

/** A log that existed before is not locked yet, and stays as it is. */
export function writeNewLog(
  { log, sizeBytes, regionSizeBytes }: MirrorDefinition,
  makes: readonly NewFile[],
): void {
  const file = makes.find(({ path }) => log.type === 'disk' && path === log.path);
  if (file === undefined) return;
  writeStart(file, newLogHeader(RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount));
}

/**
 * `remove` erases all labels only if the legs are equal. So where labels are left, they must show that
 * each leg has the writes of each other one.
 */
function findUnequal({
  definition: { syncIntent, legs },
  input: { found },
}: NewMirror): string | null {
  if (syncIntent !== 'nosync') return null;
  const doubted = found.flatMap((one, leg) => {
    const label = one?.label;
    if (!label) return [];
    const isEqual = found.every(
      (other) =>
        other?.label?.mirror === label.mirror && isCurrent(label, one.identity, other.label),
    );
    return isEqual && !isPartial(label)
      ? []
      : `${legs[leg]?.path} was a leg of ${label.name}, and may have missed writes`;
  });
  if (doubted.length === 0) return null;
  return `${doubted.join('; ')}; with --nosync such differences stay, and reads may return old data; to copy instead, replace it by --source LEG`;
}

/** Legs in which blkid finds different things are not equal. Those of a mirror that existed before are not probed. */
async function findOtherContent(
  { definition: { syncIntent, legs, sizeBytes }, makes }: NewMirror,
  { isTable, labels }: CreateOptions,
): Promise<string | null> {
  if (syncIntent !== 'nosync' || isTable || labels !== null) return null;
  const existing = legs.filter((leg) => makes.every(({ path }) => path !== leg.path));
  const probed = await Promise.all(
    existing.map(async (leg) => ({
      path: leg.path,
      content: await openLeg({ ...leg, lengthBytes: sizeBytes }).readContent(),
    })),
  );
  // A server other than `leg serve` cannot say what its data is.
  const certain = probed.filter(({ content }) => ['known', 'empty'].includes(content.kind));
  if (certain.every(({ content }) => isDeepStrictEqual(content, certain[0]?.content))) return null;
  const held = certain.map(({ path, content }) => `${path} holds ${describeContent(content)}`);
  return `the legs are not equal: ${held.join(', and ')}; with --nosync, reads mix them, and writes damage each; to copy instead, replace it by --source LEG`;
}

function findForgotten(
  paths: StatePaths,
  { definition, input, firstActivation: plan }: NewMirror,
): string | null {
  const uuid = input.found[plan.primary]?.label?.mirror ?? definition.uuid;
  const left = readStateFile(paths, { ...definition, uuid }, (known, { legs }) =>
    findByPlace(known, legs),
  );
  const copies = recordedCopies(definition, left.ok ? left.value : null);
  const answer = findLastCopies(copies, { change: 'activate', plan, dropsSums: false });
  return formatLastCopies(definition, answer);
}

/** Copies the definition of a mirror from the etcd at `uri`, also if it is known with another address. */
export async function importMirror(
  paths: StatePaths,
  name: string,
  uri: string,
  dryRun: boolean,
): Promise<MirrorDefinition> {
  checkMirrorName(name);
  const known = findDefinition(paths, name);
  if (known?.log.type !== 'etcd') refuseExisting(paths, name);
  const isSameEtcd = known !== null && etcdUriOf(known) === uri;
  const definition = await fetchDefinition(name, uri).catch((error: unknown) => {
    if (isSameEtcd) refuseExisting(paths, name);
    throw error;
  });
  // A repetition gives etcd another address, or accepts a leg.
  const isNews = known && (!isSameEtcd || findUnprovedLeg(known, definition) !== null);
  if (known?.uuid !== definition.uuid || !isNews) refuseExisting(paths, name);
  if (dryRun) return definition;
  if (known === null) await whileNew(paths, name, () => writeNewMirror(paths, definition));
  else storeAddress(paths, definition);
  return definition;
}

/** A daemon has the lock, but keeps the address that it finds in the file. */
function storeAddress(paths: StatePaths, definition: MirrorDefinition): void {
  const { name } = definition;
  const lock = findDaemon(paths, name) === null ? lockMirror(paths, name, 'change') : null;
  try {
    writeDefinition(paths, definition);
  } finally {
    lock?.release();
  }
}

/** NAME.json is last, because with it the mirror exists. The caller has locked the name. */
export function writeNewMirror(
  paths: StatePaths,
  definition: MirrorDefinition,
  settings: readonly SettingPair[] = [],
  stateFile: StateFile | null = null,
  writeRecords?: () => void,
): void {
  try {
    startRecord(paths, { definition, stateFile, check: null });
    writeRecords?.();
    writeSettings(paths, definition, overlay(initialSettings(definition), settings));
    publishDefinition(paths, definition);
  } catch (error) {
    removeQuietly(filePath(paths, definition.name, 'settings'));
    // The state of an import has the damage that its legs are known to have.
    if (stateFile === null) dropRecord(paths, definition.name);
    throw error;
  }
}

/** Locks the name, and checks again: another process may have created the mirror meanwhile. */
export async function whileNew<Value>(
  paths: StatePaths,
  name: string,
  create: () => Value | Promise<Value>,
): Promise<Value> {
  const lock = lockMirror(paths, name, 'change');
  try {
    refuseExisting(paths, name);
    return await create();
  } finally {
    lock.release();
  }
}

/** Throws MIRROR_EXISTS or NAME_MALFORMED. */
export function refuseExisting(paths: StatePaths, name: string): void {
  checkMirrorName(name);
  const existing = findDefinition(paths, name);
  if (existing === null) return;
  const facts = { mirror: name, path: filePath(paths, name, 'definition') };
  // Other machines need the log in etcd.
  const flag = existing.log.type === 'etcd' ? ['--keep-log'] : [];
  const hint = [
    step('use another name'),
    step('to remove it: ', command`mirrorctl remove ${name} ${flag}`),
  ];
  throw new MirrorError('MIRROR_EXISTS', `mirror ${name} already exists`, facts, hint);
}

/**
 * The options of a new mirror of which only the legs and the place of the log are given.
 * `log`: `core`, a path or an etcd URI; null: the default. Throws USAGE or SIZE_MALFORMED.
 */
export function basicOptions(
  name: string,
  legs: readonly string[],
  log: string | null,
  cwd: string,
): CreateOptions {
  if (legs.length < LEG_COUNT_MIN || legs.length > LEG_COUNT_MAX) throw wrongLegCount(legs.length);
  return {
    name,
    legs: legs.map((word) => parseLeg(word, cwd)),
    labels: null,
    sizeBytes: null,
    isTable: false,
    regionSizeBytes: null,
    log: parseLog(log, cwd),
    syncIntent: null,
    logIntent: null,
    handleErrors: true,
    holdOnFailure: false,
    onLogFailure: 'core',
    source: null,
    readPolicy: 'queue',
    readOnly: false,
  };
}

export function parseLog(word: string | null, cwd: string): CreateOptions['log'] {
  if (word === null) return { type: 'disk', path: null };
  if (word === 'core') return { type: 'core' };
  if (isEtcdUri(word)) return { type: 'etcd', uri: word };
  return { type: 'disk', path: resolveWholeFile(word, cwd, 'a log') };
}

export function wrongLegCount(count: number): MirrorError {
  const message = `a mirror has ${LEG_COUNT_MIN} to ${LEG_COUNT_MAX} legs, not ${count}`;
  return new MirrorError('USAGE', message, {}, 'usage: mirrorctl create NAME LEG [LEG…]');
}
