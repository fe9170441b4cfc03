/** What activations and commands do with STATE_DIR/NAME.sums, the checksums of a mirror. */

import path from 'node:path';
import { type ByteRanges, commonBytes, NO_BYTES } from '../../core/byte-ranges.ts';
import { attempt } from '../../core/errors.ts';
import { FORMATS } from '../../core/format-versions.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import type { Doubt, ResumedSums, SumsFacts } from '../../engine/checksums/resume-sums.ts';
import {
  isOfLastActivation,
  NO_DOUBT,
  OF_IMPORT,
  resizeSums,
  resumeSums,
  withDoubt,
} from '../../engine/checksums/resume-sums.ts';
import { StoredTable } from '../../engine/checksums/stored-table.ts';
import { crc32 } from '../../io/block-sums.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import type { SumsStart } from '../../legs/sums-io.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { refuseUnfit } from '../../schema/settings/setting-rules.ts';
import { SUMS_SCHEMA, type SumsHeader, sumsHeader } from '../../schema/sums-header.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { newLayout, readSums } from '../../state-dir/read-sums.ts';
import { readSideFile, writeSideFile } from '../../state-dir/side-file.ts';
import { findStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import {
  interimFor,
  linkSums,
  moveSums,
  removeSums,
  requireSumsDirectory,
  sumsPath,
} from '../../state-dir/sums-place.ts';
import { hasDisk, withReservation } from '../../state-dir/sums-space.ts';
import { removeQuietly, replaceFile } from '../../state-dir/write-file.ts';
import { versioned } from '../../upgrade/versioned.ts';
import { type FileContent, type FileKind, isEmpty } from './kept-file.ts';
import { isLogRestored } from './restored-log.ts';

/**
 * The part of `undecided` that lies in pages with a sum. In other pages, such as discarded ones, no sum could
 * prove a leg right. If the file cannot be read, all of `undecided` is returned.
 */
export function withinSummedPages(
  paths: StatePaths,
  name: string,
  undecided: ByteRanges = NO_BYTES,
): ByteRanges {
  if (undecided.length === 0) return undecided;
  const summed = attempt(() => {
    const stored = readSums(paths, name);
    return typeof stored === 'string' ? undecided : stored.readTable().content.findPages(true);
  });
  return summed.ok ? commonBytes(undecided, summed.value) : undecided;
}

/** Before an inactive mirror shrinks: its end may have other data when it grows again. */
export function shrinkSums(paths: StatePaths, name: string, sizeBytes: number): void {
  const stored = readSums(paths, name);
  if (typeof stored === 'string' || stored.header.sizeBytes <= sizeBytes) return;
  const before = stored.readTable();
  const table = resizeSums(before, sizeBytes);
  // Neither a new header nor a new journal would show that the old ones lack records.
  const names = stored.isCopy || before.isDamaged ? OF_NO_ACTIVATION : {};
  const header = { ...stored.header, ...names, sizeBytes, journal: table.place };
  writeSideFile(sumsPath(paths, name), header, table.takeChanges());
}

const OF_NO_ACTIVATION = { activation: 'none', previous: null };

/** The data may change without the checksums, or has done so. The next activation adopts them. */
export function outdateSums(paths: StatePaths, name: string): void {
  const stored = readSums(paths, name);
  if (typeof stored === 'string') return;
  writeSideFile(sumsPath(paths, name), { ...stored.header, ...OF_NO_ACTIVATION });
}

/**
 * Makes `table`, whose content is at `sumsPath`, that of an inactive mirror. It may be longer than the mirror.
 * Throws a `FileError`.
 */
export function storeAdopted(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  table: StoredTable,
  doubt: Doubt,
): void {
  const { name, uuid, sizeBytes } = definition;
  const undecided = commonBytes(doubt.undecided, [{ offset: 0, length: sizeBytes }]);
  if (stateFile !== null && undecided.length > 0)
    writeStateFile(paths, definition, withDoubt(stateFile, { ...doubt, undecided }));
  const header: SumsHeader = {
    schema: SUMS_SCHEMA,
    uuid,
    activation: stateFile?.activation ?? OF_IMPORT,
    previous: null,
    isOpen: false,
    sizeBytes: table.layout.sizeBytes,
    pageBytes: table.layout.pageBytes,
    journal: table.place,
  };
  writeSideFile(sumsPath(paths, name), header, table.takeChanges());
  shrinkSums(paths, name, sizeBytes);
}

/** For the setting `checksums-dir`. By the uuid, an `import` finds the file after the loss of the system disk. */
export const sumsFileIn = (directory: string | null, { uuid }: MirrorDefinition): string | null =>
  directory === null ? null : path.join(directory, `${uuid}.sums`);

/** As `moveSums`, but an interim table stays until the disk of `directory` is back. */
export function placeSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  directory: string | null,
): void {
  const target = sumsFileIn(directory, definition);
  if (!isInterim(paths, definition.name, target)) moveSums(paths, definition.name, target);
  else if (target !== null && statOf(target) !== null) endInterim(paths, definition, target);
}

/** True if the table in use stands in for `target`, whose disk was missing at a start. */
export const isInterim = (paths: StatePaths, name: string, target: string | null): boolean =>
  target !== null && sumsPath(paths, name) === interimFor(paths, target);

/** Keeps the newer of the two tables. That is `target` only if the mirror has not run without it after all. */
function endInterim(paths: StatePaths, definition: MirrorDefinition, target: string): void {
  const [{ name }, stateFile] = [definition, findStateFile(paths, definition)];
  requireSumsDirectory(path.dirname(target));
  const returned = readSideFile(target, versioned(FORMATS.checksums, sumsHeader));
  if (typeof returned !== 'string' && stateFile && isOfLastActivation(returned.header, stateFile)) {
    linkSums(paths, name, target);
    removeQuietly(interimFor(paths, target));
    return;
  }
  const interim = attempt(() => readSums(paths, name));
  // The disk may have no room for both.
  if (interim.ok && typeof interim.value !== 'string') replaceFile(target, '');
  moveSums(paths, name, target);
}

export interface SumsContent
  extends FileContent<SumsStart>,
    Partial<Pick<ResumedSums, 'doubt' | 'adoptedBecause'>> {
  readonly table: StoredTable;
}

export const SUMS_FILE: FileKind<SumsStart, SumsContent> = {
  noun: 'checksums',
  pathOf: sumsPath,
  remove: removeSums,
  leave(paths, name, activation) {
    const stored = readSums(paths, name);
    if (typeof stored === 'string') removeSums(paths, name);
    else if (stored.header.activation === activation) outdateSums(paths, name);
  },
  read: readSums,
  create: (definition, isBlank) => contentOf({ table: newTable(definition, isBlank) }),
  resume(paths, input, plan, isReadOnly) {
    const resumed = resumeStored(paths, input, plan, isReadOnly);
    return typeof resumed === 'string' ? resumed : contentOf(resumed);
  },
  resize(paths, { name, sizeBytes }) {
    const stored = readSums(paths, name);
    if (typeof stored === 'string') return null;
    return contentOf({ table: resizeSums(stored.readTable(), sizeBytes) });
  },
};

function contentOf(sums: Pick<SumsContent, 'table' | 'doubt' | 'adoptedBecause'>): SumsContent {
  const { table, doubt } = sums;
  return {
    ...sums,
    isAdopted: sums.adoptedBecause !== undefined || doubt?.isIncomplete === true,
    format: { schema: SUMS_SCHEMA, pageBytes: table.layout.pageBytes, journal: table.place },
    takeChanges: (file, { legs }) => withReservation(file, table, hasDisk(legs)),
    startWith: (device) => ({ device, data: table.data, doubt }),
  };
}

function resumeStored(
  paths: StatePaths,
  facts: SumsFacts & Pick<PlanInput, 'found'>,
  plan: ActivationPlan,
  isReadOnly: boolean,
): ResumedSums | string {
  const stored = readSums(paths, facts.definition.name);
  if (typeof stored === 'string') return stored;
  const isCopy = stored.isCopy || isLogRestored(facts);
  return resumeSums({ ...stored, isCopy }, facts, plan, isReadOnly);
}

/** The sums as they will be after `plan` and `open`, for commands on an inactive mirror. */
export function predictSums(
  paths: StatePaths,
  input: SumsFacts & Pick<PlanInput, 'found'>,
  plan: ActivationPlan,
): ResumedSums | string {
  const resumed = resumeStored(paths, input, plan, true);
  const isNew = typeof resumed === 'string' && isEmpty(input) && !input.definition.readOnly;
  return isNew ? { table: newTable(input.definition, true), doubt: NO_DOUBT } : resumed;
}

/** `isBlank`: all legs read as zeroes. */
function newTable(definition: MirrorDefinition, isBlank: boolean): StoredTable {
  // The file of the settings may have been edited.
  refuseUnfit([['checksums', 'on']], definition);
  return StoredTable.create(newLayout(definition), crc32, isBlank);
}
