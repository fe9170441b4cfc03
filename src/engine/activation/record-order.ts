/**
 * What a session records so that the next activation recognizes the legs, and in which order:
 *
 *   open      source flushed ─▶ state file ─▶ definition               then the log is written
 *   begin     state file ─▶ labels ─▶ state file ─▶ definition         then clients are served
 *   save      state file ─▶ labels ─▶ state file                       then writes are acknowledged
 *   end       a new generation is saved ─▶ state file with the stamps of the legs and the hash of the log
 *
 * The daemon and the simulator carry out the writes one after the other. A crash can happen between
 * any two:
 *
 * - While the log is written, the state file says what was decided: which leg is the source, and
 *   which get a complete copy, whatever the log says.
 * - Labels are written after the state file, and their generations are recorded afterwards. So no
 *   label is newer than the state file, and none is older than its record.
 */

import type { ByteRanges } from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { storedSectorSize } from '../../core/sector-size.ts';
import { type LegIndex, legIndex } from '../../core/units.ts';
import { isHeldEverywhere, storedDamage } from '../../schema/damage-record.ts';
import type { LegDefinition, MirrorDefinition } from '../../schema/definition.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import { ancestorsAfter } from '../../schema/lineage.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { isUnfilled, NEVER_IN_SYNC, STATE_FILE_SCHEMA } from '../../schema/recorded-state.ts';
import { parseStamp, withFlag } from '../../schema/stamp-notes.ts';
import { clearJoining } from '../changes/change-rules.ts';
import type { PersistentState } from '../effect.ts';
import { isFormerCopy, wasLegBeside } from '../identity/former-copy.ts';
import type { FoundLeg } from '../identity/judge-leg.ts';
import { isMissing } from '../identity/recognize-legs.ts';
import { has } from '../leg-mask.ts';
import type { ActivationPlan } from './activation-plan.ts';

/** One write of a sequence. Each must be durable before the next one begins. */
export type RecordWrite =
  | { readonly kind: 'flushLeg'; readonly leg: LegIndex }
  | { readonly kind: 'stateFile'; readonly stateFile: StateFile }
  | { readonly kind: 'labels'; readonly labels: ReadonlyMap<LegIndex, LegLabel> }
  | { readonly kind: 'definition'; readonly definition: MirrorDefinition };

/** The answer to `labels` are the legs whose labels were written; the others are ignored. */
export type RecordWrites = Generator<RecordWrite, void, readonly LegIndex[]>;

/**
 * By how much the generation increases if the administrator names the source: more than any leg that
 * is missing at present can be ahead. So it is not taken for the newest one when it returns.
 */
const NAMED_SOURCE_GENERATIONS = 1_000_000;

/**
 * The state file before the log is written: valid with the previous content of the log, too.
 * `newUuid` returns another one with each call. `activation`: see `nameActivation`.
 */
export function createStateFile(
  definition: MirrorDefinition,
  plan: ActivationPlan,
  found: readonly (FoundLeg | null)[],
  newUuid: () => string,
  activation: string = newUuid(),
): StateFile {
  const { session, primary, blank, stateFile } = plan;
  const { uuid } = definition;
  const labels = found.map((leg) => (leg?.label?.mirror === uuid ? leg.label.generation : 0));
  const named = plan.isNamed ? found[primary]?.label : null;
  const parents = [stateFile, named?.mirror === uuid ? named : null].filter((one) => one != null);
  const held = stateFile?.legs.map(({ generation }) => generation) ?? [];
  return {
    ...{ schema: STATE_FILE_SCHEMA, uuid, session, primary, activation },
    ancestors: ancestorsAfter(parents, held),
    generation:
      Math.max(stateFile?.generation ?? 0, ...labels) +
      (plan.isNamed ? NAMED_SOURCE_GENERATIONS : 1),
    open: stateFile?.open ?? false,
    legs: definition.legs.map((place, index) => {
      const leg = legIndex(index);
      const isRenewed = blank.includes(leg) && !keepsItsData(plan, leg, found[leg]);
      const record = isRenewed ? null : (stateFile?.legs[leg] ?? null);
      const missesSince = plannedMisses(plan, leg);
      const unfilled = (missesSince !== null && (record === null || record.unfilled)) || undefined;
      const known = {
        missesSince,
        unfilled,
        isFormerCopy: staysFormerCopy(plan, leg, found) || undefined,
        ...storedRanges(missesSince, plan, leg),
      };
      // A missing leg is recognized by its record when it returns.
      if (record !== null && isMissing(found[leg]))
        return { ...whileAbsent(record, plan), ...known };
      return { ...newRecord(place, record?.uuid ?? newUuid(), found[leg]), ...known };
    }),
    logTrusted: stateFile?.logTrusted ?? true,
    logHash: null,
    logIdentity: stateFile?.logIdentity,
    lost: unlessEmpty(plan.lost),
    foreign: plan.foreign && stateFile?.foreign,
    grownFrom: plan.copyRegions > 0 ? stateFile?.grownFrom : undefined,
    ...(stateFile === null ? sizeOf(definition) : sizeOfLog(stateFile)),
  };
}

/** A held leg gets no copy yet. So it keeps its record, and its label goes on saying what it has. */
function keepsItsData(
  { damage, verdicts, geometry }: ActivationPlan,
  leg: LegIndex,
  found: FoundLeg | null | undefined,
): boolean {
  const kind = verdicts[leg]?.kind;
  if (kind === 'diverged' || kind === 'foreign' || found?.isShort) return false;
  return isHeldEverywhere(damage[leg], geometry.sizeBytes);
}

/** `LegRecord.isFormerCopy`: judged when a complete copy is planned, and kept until that has ended. */
function staysFormerCopy(
  plan: ActivationPlan,
  leg: LegIndex,
  found: readonly (FoundLeg | null)[],
): boolean {
  const { stateFile, primary } = plan;
  const missesSince = plannedMisses(plan, leg);
  if (missesSince === null) return false;
  if (stateFile === null) return wasLegBeside(found[primary] ?? null, found[leg] ?? null);
  const record = stateFile.legs[leg];
  if (missesSince !== NEVER_IN_SYNC) return record?.isFormerCopy === true;
  return isFormerCopy(stateFile, record, found[leg] ?? null);
}

/** It is unknown for how long a disk has been away that has left an earlier session. */
function whileAbsent(record: LegRecord, { inDoubt }: ActivationPlan): LegRecord {
  const { scope, head } = parseStamp(record.stamp);
  const hasLeft = head.pieces.length > 0 && (scope === null || record.missesSince !== null);
  const stamp = hasLeft ? withFlag(record.stamp, 'unwatched') : record.stamp;
  return { ...record, stamp, ...(inDoubt && { isWitness: true }) };
}

/** The intact ranges are stored only for a leg that is out of sync. */
function storedRanges(
  missesSince: number | null,
  { intact, damage, foreign }: Pick<PersistentState, 'intact' | 'damage' | 'foreign'>,
  leg: LegIndex,
): Pick<LegRecord, 'intact' | 'damage' | 'hasForeignBytes'> {
  const listed = missesSince === null ? undefined : unlessEmpty(intact[leg]);
  const hasForeignBytes = (foreign && has(foreign.legs, leg)) || undefined;
  return { intact: listed, damage: storedDamage(damage[leg]), hasForeignBytes };
}

function newRecord(
  { path, offsetBytes }: LegDefinition,
  uuid: string,
  found: FoundLeg | null | undefined,
): Omit<LegRecord, 'missesSince'> {
  const { label = null, identity = null, stamp = null, connection, absence } = found ?? {};
  const generation = label?.leg === uuid ? label.generation : null;
  const seen = { ...(connection && { connection }), ...(absence && { absence }) };
  return { path, offsetBytes, uuid, generation, identity, stamp, ...seen };
}

/** `LegRecord.missesSince` before the log is written. */
function plannedMisses(
  { session, primary, isNamed, blank, copyRegions, stateFile }: ActivationPlan,
  leg: LegIndex,
): number | null {
  if (leg === primary) return null;
  if (isNamed || blank.includes(leg)) return NEVER_IN_SYNC;
  if (stateFile !== null) return stateFile.legs[leg]?.missesSince ?? null;
  return copyRegions > 0 ? session : null;
}

/** Records what was decided, before the log is written. */
export function* openSession(
  definition: MirrorDefinition,
  stateFile: StateFile,
  { primary, isNamed, syncIntent }: Pick<ActivationPlan, 'primary' | 'isNamed' | 'syncIntent'>,
): RecordWrites {
  // The previous process may have died before it flushed what recovery had copied to this leg.
  if (isNamed) yield { kind: 'flushLeg', leg: primary };
  yield { kind: 'stateFile', stateFile };
  const isNosync = syncIntent === 'nosync';
  // An interrupted write can leave clean bits without a header, which would be refused.
  const logIntent = isNosync ? 'init' : definition.logIntent;
  // A definition with an intent for a core log is invalid.
  if (logIntent !== null && definition.log.type === 'disk') {
    yield { kind: 'definition', definition: { ...definition, syncIntent, logIntent } };
  }
}

/**
 * Starts the session, when the log on disk agrees with the engine. `missing`: the legs that could
 * not be opened.
 */
export function* beginSession(
  definition: MirrorDefinition,
  stateFile: StateFile,
  state: PersistentState,
  missing: readonly LegIndex[],
): RecordWrites {
  const legs = stateFile.legs.map((record, leg) => ({
    ...record,
    // Now the log contains what these legs lack.
    missesSince: record.missesSince === NEVER_IN_SYNC ? null : record.missesSince,
    unfilled: isHeldEverywhere(record.damage, definition.sizeBytes)
      ? record.unfilled
      : isUnfilled(record) || undefined,
    stamp: missing.includes(legIndex(leg)) ? record.stamp : null,
  }));
  const started = { ...stateFile, ...sizeOf(definition), legs, open: true };
  yield* saveStateFile(definition, applyState(started, state));
  const reset = { syncIntent: null, logIntent: null, readOnly: false };
  const next: MirrorDefinition = { ...clearJoining(definition), ...reset, hasRun: true };
  yield { kind: 'definition', definition: next };
}

type LogSize = Pick<StateFile, 'sizeBytes' | 'regionSizeBytes' | 'regionCount'>;

function sizeOf({ sizeBytes, regionSizeBytes }: MirrorDefinition): LogSize {
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  return { sizeBytes, regionSizeBytes, regionCount };
}

function sizeOfLog({ sizeBytes, regionSizeBytes, regionCount }: StateFile): LogSize {
  return { sizeBytes, regionSizeBytes, regionCount };
}

/**
 * Writes the state file. If the generation has increased, it then labels the legs that are in sync.
 */
export function* saveStateFile(definition: MirrorDefinition, stateFile: StateFile): RecordWrites {
  yield { kind: 'stateFile', stateFile };
  const labels = dueLabels(definition, stateFile);
  if (labels.size === 0) return;
  const written = yield { kind: 'labels', labels };
  if (written.length === 0) return;
  const legs = stateFile.legs.map((record, index): LegRecord => {
    const leg = legIndex(index);
    const generation = written.includes(leg) ? labels.get(leg)?.generation : undefined;
    return generation === undefined ? record : { ...record, generation };
  });
  yield { kind: 'stateFile', stateFile: { ...stateFile, legs } };
}

/** The labels that the legs in sync have, or should have. */
export function presentLabels(
  definition: MirrorDefinition,
  stateFile: StateFile,
): Map<LegIndex, LegLabel> {
  const legs = stateFile.legs.map((one) =>
    one.missesSince === null ? { ...one, generation: null } : one,
  );
  return dueLabels(definition, { ...stateFile, legs });
}

/** Those of legs that are in sync in a new generation, and of legs that have none. */
function dueLabels(
  { name, uuid, sizeBytes, regionSizeBytes, sectorBytes }: MirrorDefinition,
  stateFile: StateFile,
): Map<LegIndex, LegLabel> {
  const uuids = stateFile.legs.map((record) => record.uuid);
  const { activation, ancestors } = stateFile;
  const sizes = { sizeBytes, regionSizeBytes, ...storedSectorSize(sectorBytes) };
  const inSync = stateFile.legs.map(({ missesSince }) => Number(missesSince === null)).join('');
  const mirror = { mirror: uuid, name, ...sizes, activation, ancestors, inSync };
  const due = stateFile.legs.flatMap((record, index): [LegIndex, LegLabel][] => {
    const isInSync = record.missesSince === null;
    const generation = isInSync ? stateFile.generation : (record.generation ?? 0);
    if (generation === record.generation) return [];
    const leg = { generation, leg: record.uuid, legs: uuids, medium: record.identity };
    return [[legIndex(index), { ...mirror, ...leg }]];
  });
  return new Map(due);
}

/**
 * A leg that was already out of sync keeps its `missesSince`. If another one is now, the generation
 * increases.
 */
export function applyState(stateFile: StateFile, state: PersistentState): StateFile {
  const { primary, missing, hasLostPrimary, logTrusted, lost, hints, differsInFreeSpace } = state;
  invariant(!has(missing, primary), 'the primary is in sync');
  const legs = stateFile.legs.map((record, index): LegRecord => {
    const leg = legIndex(index);
    if (leg === primary && hasLostPrimary) {
      return { ...record, missesSince: NEVER_IN_SYNC, intact: undefined };
    }
    const missesSince = has(missing, leg) ? (record.missesSince ?? stateFile.session) : null;
    const filling = missesSince === null ? { unfilled: undefined, isFormerCopy: undefined } : {};
    return { ...record, missesSince, ...filling, ...storedRanges(missesSince, state, leg) };
  });
  const hasStaleLeg = legs.some(({ missesSince }, leg) => {
    return missesSince !== null && stateFile.legs[leg]?.missesSince === null;
  });
  const generation = stateFile.generation + (hasStaleLeg ? 1 : 0);
  const optional = { lost: unlessEmpty(lost), hints: unlessEmpty(hints), differsInFreeSpace };
  return {
    ...stateFile,
    generation,
    primary,
    legs,
    logTrusted,
    ...optional,
    foreign: state.foreign && { ranges: state.foreign.ranges },
    isIncomplete: state.isIncomplete,
    isOutdated: state.isOutdated,
    unjournaled: state.isJournalVoid && [{ offset: 0, length: stateFile.sizeBytes }],
  };
}

const unlessEmpty = (ranges: ByteRanges = []): ByteRanges | undefined =>
  ranges.length === 0 ? undefined : ranges;

/**
 * Ends the session after a deactivation. `stamps`: for each leg; undefined for a missing one, which
 * keeps its stamp.
 */
export function* endSession(
  stateFile: StateFile,
  stamps: readonly (string | null | undefined)[],
  logHash: string | null,
): RecordWrites {
  const legs = stateFile.legs.map((record, leg) => {
    const stamp = stamps[leg];
    return stamp === undefined ? record : { ...record, stamp };
  });
  const closed = { ...stateFile, legs, logHash, open: false };
  yield { kind: 'stateFile', stateFile: closed };
}
