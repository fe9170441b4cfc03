/** Reads and writes the report of the last check, and with it the mismatches, in a mirror's record. */

import { step } from '../core/advice.ts';
import { type ByteRanges, between, commonBytes, joinRanges } from '../core/byte-ranges.ts';
import { attempt, MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { checkAfterChange } from '../schema/check-after-change.ts';
import { type CheckReport, rangesOfRuns } from '../schema/check-report.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { isOfLaterVersion, withRepairHint } from './json-file.ts';
import { findPrevious, type MirrorRecord } from './mirror-record.ts';
import type { StatePaths } from './paths.ts';
import { commitRecord, readRecord } from './record-file.ts';

export interface CheckFile {
  /** Null if there is no valid report of this mirror. */
  readonly report: CheckReport | null;
  /** Why the report cannot be read: then it is unknown whether the legs differ. */
  readonly error: MirrorError | null;
}

/** With the legs of `definition`, whose disks may have other names than the stored ones. */
export function readCheckFile(paths: StatePaths, definition: MirrorDefinition): CheckFile {
  const hint = [step('to compare the legs again: ', commandTo.check(definition.name))];
  const stored = readRecord(paths, definition);
  const read = attempt(() => withRepairHint(hint, stored.check));
  if (read.ok) {
    const previous = findPrevious(stored.definition.legs, definition);
    return {
      report: read.value && checkAfterChange(read.value, definition, previous),
      error: null,
    };
  }
  const { code, facts, cause } = read.error;
  const message = `the last check is unknown: ${read.error.message}`;
  return { report: null, error: new MirrorError(code, message, facts, read.error.advice, cause) };
}

/** The regions in which checks have left the legs different, or have yet to compare them. */
export function readDisputed(
  paths: StatePaths,
  definition: MirrorDefinition,
  onlyKnown = false,
): ByteRanges {
  const { regionSizeBytes, sizeBytes } = definition;
  const { differing = [], imported } = readCheckFile(paths, definition).report ?? {};
  const runs = onlyKnown ? differing : differing.concat(imported?.uncompared ?? []);
  return commonBytes(joinRanges(rangesOfRuns(runs, regionSizeBytes)), [between(0, sizeBytes)]);
}

/** Throws if a new check must not replace the report. */
export function refuseLaterReport({ error }: CheckFile): void {
  if (error !== null && isOfLaterVersion(error)) throw error;
}

/** `report` has the legs of `definition`. See `commitRecord`. */
export function writeCheckReport(
  paths: StatePaths,
  definition: MirrorDefinition,
  report: CheckReport,
): void {
  commitRecord(paths, definition, (before) => withCheck(before, definition, report));
}

export function withCheck(
  record: MirrorRecord,
  { legs }: MirrorDefinition,
  report: CheckReport,
): MirrorRecord {
  const { definition } = record;
  return { ...record, check: checkAfterChange(report, definition, findPrevious(legs, definition)) };
}
