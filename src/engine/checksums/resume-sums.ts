/**
 * Decides at an activation how far the stored checksums still describe the data. Where they may be old, the
 * blocks are undecided, so an old checksum fails no read (pick-version.ts). Only `withoutOutdated` drops any.
 *
 *   case                                                   undecided                     journal
 *   ────────────────────────────────────────────────────── ───────────────────────────── ──────────
 *   the mirror was deactivated                             nothing
 *   it has crashed                                         marked regions in open zones  complete
 *   the file may be a copy; the log was overruled          everything                    incomplete
 *   the mirror was used without the file                   everything                    outdated
 *   a source was named that may have other data            see `findAgeOfSource`         outdated
 */

import {
  type ByteRange,
  type ByteRanges,
  commonBytes,
  joinRanges,
  NO_BYTES,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { coarser, doubtedBytes, NO_DAMAGE } from '../../schema/damage-record.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { hasVoidJournal } from '../../schema/settings/protections.ts';
import type { SideHeader, SumsHeader } from '../../schema/sums-header.ts';
import {
  type ActivationPlan,
  hasRecordedStamp,
  hasRecordedStamps,
  isOtherLog,
  type PlanInput,
} from '../activation/activation-plan.ts';
import { wholeOf } from '../changes/last-copy.ts';
import { DiskLog } from '../log/disk-log.ts';
import type { StoredTable } from './stored-table.ts';

export type SumsFacts = Pick<PlanInput, 'definition' | 'stateFile' | 'log' | 'source'>;

/** NAME.sums or NAME.changes. */
export interface StoredSideFile<Header = SideHeader> {
  readonly header: Header;
  /** The file was copied while it was in use, so any later write may be missing in it. */
  readonly isCopy: boolean;
  read(range: ByteRange): Uint8Array;
}

export interface StoredSums<Header = SumsHeader> extends StoredSideFile<Header> {
  /** Called only if the stored sums are kept. `unjournaled`: where the pages of a file without a journal may be torn. */
  readTable(unjournaled?: ByteRanges): StoredTable;
}

/** The blocks that await a decision (pick-version.ts). */
export interface Doubt {
  readonly undecided: ByteRanges;
  /** The journal may lack flushed writes there. */
  readonly isIncomplete: boolean;
  /** It is also known that the legs were written without it, so a failed checksum is no sign of corruption. */
  readonly isOutdated?: boolean | undefined;
}

export const NO_DOUBT: Doubt = { undecided: NO_BYTES, isIncomplete: false };

/** The `activation` in the header of a table that a new mirror has got from copies of another mirror's legs. */
export const OF_IMPORT = 'import';

export interface ResumedSums {
  readonly table: StoredTable;
  readonly doubt: Doubt;
  /** Why the table may be older than the data, which continues "because …". Absent: it is current. */
  readonly adoptedBecause?: string;
}

export type SumsPlan = Pick<ActivationPlan, 'geometry' | 'area' | 'stateFile'>;

type FoundFacts = SumsFacts & Pick<PlanInput, 'found'>;

/** How a table may be older than the data. */
interface Age {
  readonly reason: string;
  readonly isOutdated: boolean;
  /** Absent: everywhere. */
  readonly ranges?: ByteRanges;
}

/**
 * Returns the table for the present size, with the changes that must be durable before the log
 * is written; or why it is not that of this data, which continues "because …". `isReadOnly`: these changes
 * will not be written.
 */
export function resumeSums(
  stored: StoredSums,
  facts: FoundFacts,
  plan: SumsPlan,
  isReadOnly = false,
): ResumedSums | string {
  const { definition, stateFile, found } = facts;
  if (stored.header.uuid !== definition.uuid) return 'they belong to another mirror';
  const isNew = stateFile === null && definition.hasRun !== true;
  if (isNew && stored.header.activation !== OF_IMPORT) return 'the mirror has not run yet';
  const age = findAge(stored, facts, plan);
  if (age !== null && found.every((leg) => leg?.isEmpty)) return 'the legs are empty';
  const { table, doubt } = replayCrash(stored, facts, plan);
  if (age === null) {
    const current = isReadOnly ? table : withoutOutdated(table, facts);
    return { table: resizeSums(current, definition.sizeBytes), doubt };
  }
  const undecided = joinRanges([...doubt.undecided, ...(age.ranges ?? wholeOf(definition))]);
  const isOutdated = age.isOutdated || doubt.isOutdated;
  const wider = { undecided, isIncomplete: true, isOutdated };
  const next = facts.source === null ? table : table.withNewSector();
  return adoptTable(next, definition.sizeBytes, wider, age.reason);
}

/**
 * After a crash, a block that fails its checksum on the only up-to-date leg is unverified. If the checksum was
 * known to be outdated, that would be a false alarm about the owner's own change. So these checksums end, except
 * where the crashed session has written. If its journal does not show where, all stay.
 */
function withoutOutdated(table: StoredTable, facts: FoundFacts): StoredTable {
  const { stateFile } = facts;
  if (!stateFile?.open || !stateFile.isOutdated) return table;
  const upToDate = stateFile.legs.filter(({ missesSince }) => missesSince === null);
  // A growth copies the records, and with that hides which session has written them.
  const hasGaps = wasVoid(facts) || stateFile.unjournaled || stateFile.grownFrom !== undefined;
  const written = upToDate.length > 1 || hasGaps ? null : table.findLastWrites();
  if (written === null) return table;
  const undecided = commonBytes(stateFile.hints ?? NO_BYTES, wholeOf(table.layout));
  return table.without(withoutBytes(undecided, written));
}

/** For a table that may be older than the data. */
export function adoptTable(
  table: StoredTable,
  sizeBytes: number,
  doubt: Doubt,
  adoptedBecause = 'they may be older than the data',
): ResumedSums {
  const undecided = commonBytes(doubt.undecided, wholeOf({ sizeBytes }));
  return { table: resizeSums(table, sizeBytes), doubt: { ...doubt, undecided }, adoptedBecause };
}

function replayCrash(stored: StoredSums, facts: FoundFacts, plan: SumsPlan): ResumedSums {
  const { definition, stateFile } = facts;
  const whole = wholeOf(definition);
  const marked = (ranges: ByteRanges): ByteRanges =>
    ranges.length === 0 ? ranges : commonBytes(joinRanges([...markedRanges(plan)]), ranges);
  const unjournaled = marked(wasVoid(facts) ? whole : (stateFile?.unjournaled ?? NO_BYTES));
  const table = stored.readTable(unjournaled);
  const open = stored.header.isOpen ? marked(table.openRanges) : NO_BYTES;
  const all = table.isDamaged
    ? whole
    : [...(stateFile?.hints ?? NO_BYTES), ...unjournaled, ...open];
  const undecided = commonBytes(joinRanges(all), whole);
  if (undecided.length === 0) return { table, doubt: NO_DOUBT };
  const isIncomplete =
    table.isDamaged || unjournaled.length > 0 || stateFile?.isIncomplete === true;
  // The crashed session has written blocks with checksums, and their corruption must not pass without a grade.
  const isOutdated = stateFile?.isOutdated && !stateFile.open;
  return { table, doubt: { undecided, isIncomplete, isOutdated } };
}

/** Null: the table is current. */
function findAge({ header, isCopy }: StoredSums, facts: FoundFacts, plan: SumsPlan): Age | null {
  const { definition, stateFile, source } = facts;
  if (header.activation === OF_IMPORT && source === null)
    return { reason: 'they are those of the original legs', isOutdated: false };
  if (stateFile === null || !isOfLastActivation(header, stateFile))
    return { reason: 'the mirror was used without them', isOutdated: true };
  if (source !== null) return findAgeOfSource(source, stateFile, facts, plan);
  if (hasRecordedStamps(facts, stateFile) && !stateFile.open && !isCopy) return null;
  if (isOtherLog(facts, stateFile))
    return { reason: 'the log was changed while the mirror was inactive', isOutdated: true };
  if (isLogOverruled(definition))
    return { reason: 'the log was accepted or replaced', isOutdated: false };
  return isCopy ? { reason: 'their file may be an older copy', isOutdated: false } : null;
}

/**
 * The owner's word counts wherever the source may have changed, has missed writes, or is known to be corrupt.
 * Elsewhere a failed checksum is corruption that the owner did not know of, which the other legs can heal.
 */
function findAgeOfSource(
  source: number,
  { legs, open }: StateFile,
  facts: FoundFacts,
  plan: SumsPlan,
): Age | null {
  const [record, reason] = [legs[source], '--source was given'];
  if (record === undefined || open || !hasRecordedStamp(record, facts.found[source]))
    return { reason, isOutdated: true };
  const isStale = record.missesSince !== null;
  if (isStale && (isLogOverruled(facts.definition) || isOtherLog(facts, facts.stateFile)))
    return { reason, isOutdated: true };
  const missed = isStale ? [...markedRanges(plan)] : [];
  const ranges = joinRanges([...missed, ...doubtedBytes(record.damage ?? NO_DAMAGE)]);
  return ranges.length === 0 ? null : { reason, isOutdated: true, ranges };
}

/** The labels say that the last activation could write neither its journal nor its state file. */
function wasVoid({ stateFile, found }: Pick<PlanInput, 'stateFile' | 'found'>): boolean {
  return found.some(
    (leg) =>
      stateFile?.open === true &&
      leg?.label?.activation === stateFile.activation &&
      hasVoidJournal(leg.label),
  );
}

/** The state file of an activation, which must have this before the log is written. */
export function withDoubt(stateFile: StateFile, doubt: Doubt | undefined): StateFile {
  if (doubt === undefined || doubt.undecided.length === 0) return stateFile;
  const isIncomplete = doubt.isIncomplete || undefined;
  const isOutdated = doubt.isOutdated || undefined;
  return { ...stateFile, hints: coarser(doubt.undecided), isIncomplete, isOutdated };
}

export const resizeSums = (table: StoredTable, sizeBytes: number): StoredTable =>
  sizeBytes === table.layout.sizeBytes ? table : table.rewritten(sizeBytes);

/** False if the mirror was used without the file, or the file was copied before the deactivation. */
export function isOfLastActivation(header: SideHeader, stateFile: StateFile): boolean {
  // The header is written first, so an activation that was interrupted has two names.
  if (header.isOpen && header.previous === stateFile.activation) return true;
  const wasDeactivated = !stateFile.open && stateFile.logHash !== null;
  return header.activation === stateFile.activation && !(header.isOpen && wasDeactivated);
}

/** An activation of one leg stores `init` with `nosync` itself, until it has written the log (record-order.ts). */
export function isLogOverruled({ logIntent, syncIntent }: SumsFacts['definition']): boolean {
  return logIntent === 'accept' || (logIntent === 'init' && syncIntent !== 'nosync');
}

/** Where a crash may have left the legs different, as far as that is known without the journal. */
export function crashedRanges(plan: SumsPlan): ByteRanges {
  const { stateFile } = plan;
  const marked = stateFile?.open ? [...markedRanges(plan)] : [];
  return joinRanges([...marked, ...(stateFile?.hints ?? NO_BYTES)]);
}

/** What the log marks, or everything if it cannot be trusted. */
export function* markedRanges({ geometry, area, stateFile }: SumsPlan): Generator<ByteRange> {
  // As it is on disk: the activation may declare all regions clean.
  const intents = { syncIntent: null, logIntent: null };
  const resumed = area === null ? null : DiskLog.resume({ ...area, geometry, ...intents });
  if (resumed?.ok !== true || stateFile?.logTrusted !== true) {
    yield { offset: 0, length: geometry.sizeBytes };
    return;
  }
  for (const { first, count, set } of resumed.value.log.cleanBits.runs())
    if (!set) yield geometry.bytesOf(first, first + count);
}
