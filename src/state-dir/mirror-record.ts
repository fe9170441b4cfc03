/**
 * The record of a mirror: the facts that its safety depends on. They are stored together (record-file.ts),
 * so they always describe the same legs, in the same order. The functions here keep it that way.
 */

import { randomUUID } from 'node:crypto';
import { JsonFault } from '../core/json-reader.ts';
import { legIndex } from '../core/units.ts';
import { checkAfterChange } from '../schema/check-after-change.ts';
import type { CheckReport } from '../schema/check-report.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../schema/definition.ts';
import { type LegRecord, NEVER_IN_SYNC, type StateFile } from '../schema/recorded-state.ts';

export interface MirrorRecord {
  readonly definition: MirrorDefinition;
  /** Null before the first activation, and with a log in etcd, which has these facts. */
  readonly stateFile: StateFile | null;
  /** The last check, with all mismatches. Null: there was none. */
  readonly check: CheckReport | null;
}

/** For each leg of a new list, its index in the old one; null if it has none. */
type PreviousLegs = readonly (number | null)[];

/** The record with the next definition and state. The report of the check follows each leg by its uuid. */
export function withState(
  before: MirrorRecord,
  definition: MirrorDefinition,
  stateFile: StateFile | null,
): MirrorRecord {
  const uuids = before.stateFile?.legs.map(({ uuid }) => uuid) ?? [];
  const previous = stateFile?.legs.map(({ uuid }) => indexOrNull(uuids.indexOf(uuid)));
  const check = before.check && checkAfterChange(before.check, definition, previous);
  return { definition, stateFile, check };
}

/** The record with another definition. Throws JsonFault if that lacks the primary. */
export function withDefinition(
  { definition: before, stateFile, check }: MirrorRecord,
  definition: MirrorDefinition,
  previous: PreviousLegs = findPrevious(before.legs, definition),
): MirrorRecord {
  const isInEtcd = definition.log.type === 'etcd';
  return {
    definition,
    stateFile: isInEtcd ? null : stateFile && withLegs(stateFile, definition.legs, previous),
    check: check && checkAfterChange(check, definition, previous),
  };
}

/**
 * A leg keeps its number when its disk gets another name. The definition of a mirror in etcd may have been
 * changed in any way by another machine, but its paths are addresses that stay.
 */
export function findPrevious(
  before: readonly LegPlace[],
  { legs, log }: MirrorDefinition,
): PreviousLegs {
  const hasSameLegs = legs.length === before.length && log.type !== 'etcd';
  return hasSameLegs ? [...legs.keys()] : findByPlace(before, legs);
}

export const findByPlace = (before: readonly LegPlace[], legs: readonly LegPlace[]): PreviousLegs =>
  legs.map((leg) => indexOrNull(before.findIndex((one) => isSameLeg(one, leg))));

const indexOrNull = (index: number): number | null => (index < 0 ? null : index);

/** The state with its legs at `places`. Throws JsonFault if the primary is not among them. */
export function withLegs(
  stateFile: StateFile,
  places: readonly LegPlace[],
  previous: PreviousLegs = [...places.keys()],
): StateFile {
  const legs = places.map(({ path, offsetBytes }, leg): LegRecord => {
    const known = stateFile.legs[previous[leg] ?? -1];
    return known === undefined ? addedLeg({ path, offsetBytes }) : { ...known, path, offsetBytes };
  });
  const { uuid, path } = stateFile.legs[stateFile.primary] as LegRecord;
  const primary = legs.findIndex((record) => record.uuid === uuid);
  if (primary < 0) throw new JsonFault('primary', `is ${path}, which is not a leg of the mirror`);
  return { ...stateFile, primary: legIndex(primary), legs };
}

/** The record of a new leg: it is out of sync in every region. */
export function addedLeg({ path, offsetBytes }: LegPlace): LegRecord {
  const unknown = { generation: null, identity: null, stamp: null };
  return { path, offsetBytes, uuid: randomUUID(), missesSince: NEVER_IN_SYNC, ...unknown };
}
