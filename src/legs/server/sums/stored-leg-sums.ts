/**
 * Finds stored checksums that still describe a leg: those of its server, or those of a mirror
 * of this machine that has used the leg last. Outdated ones would fail right data, so they count only if
 *
 * - the leg has the same label, and
 * - after a clean stop, its stamp is the same, or cannot be compared and its first bytes match their sums, and
 * - after a crash, its time of modification shows no later write. Its first bytes are no evidence then: they
 *   may be corrupt, and healing saves what a rescue system has written.
 *
 * Those of the server are adopted, with all blocks undecided, if only their file is in doubt.
 */

import { createHash } from 'node:crypto';
import {
  type ByteRange,
  type ByteRanges,
  joinRanges,
  NO_BYTES,
  overlaps,
  unitsOf,
} from '../../../core/byte-ranges.ts';
import { attempt } from '../../../core/errors.ts';
import { marksDamage, UNKNOWN_SUM } from '../../../core/sums.ts';
import { isOfLastActivation, type StoredSums } from '../../../engine/checksums/resume-sums.ts';
import type { StoredTable } from '../../../engine/checksums/stored-table.ts';
import { directoryRange, type SumDirectory } from '../../../engine/checksums/sum-directory.ts';
import { pageCountOf, placeOfPage, type SumLayout } from '../../../engine/checksums/sum-layout.ts';
import { compareStamps, type FoundLeg } from '../../../engine/identity/judge-leg.ts';
import { sumsOf } from '../../../io/block-sums.ts';
import { statOf } from '../../../io/identity/device-identity.ts';
import { withReadOnly } from '../../../io/open/read-only-file.ts';
import { headBytes } from '../../../io/removable/disk-head.ts';
import { gradedBytes } from '../../../schema/damage-record.ts';
import { encodeLabel, type LegLabel } from '../../../schema/leg-label.ts';
import type { LegRecord, StateFile } from '../../../schema/recorded-state.ts';
import { hasVoidJournal } from '../../../schema/settings/protections.ts';
import type { LegSumsHeader } from '../../../schema/sums-header.ts';
import { findValidDefinition, listMirrors } from '../../../state-dir/definition-file.ts';
import { findDaemon } from '../../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../../state-dir/paths.ts';
import { readLegSums, readSums } from '../../../state-dir/read-sums.ts';
import { writePart } from '../../../state-dir/side-file.ts';
import { readStateFile } from '../../../state-dir/state-file.ts';
import { sumsPath } from '../../../state-dir/sums-place.ts';
import { replaceFile } from '../../../state-dir/write-file.ts';
import { earlierForms } from '../../../upgrade/leg-sums.ts';
import { findCopy, tableOf } from '../../sum-copies/read-copy.ts';
import { placesOfSums } from './sums-signpost.ts';

/** The longest read or write when a file of checksums is copied. */
const PIECE_BYTES_MAX = 4 * 1024 * 1024;

/** A write changes the times of both an image and its journal, but a power cut may leave either an older one. */
const TIME_LAG_MS_MAX = 120_000;

export interface SealedLeg extends Pick<FoundLeg, 'label' | 'stamp'> {
  readonly path: string;
  /** The `id` in the record of its server, which stands for a label where there is none. */
  readonly id: string;
}

/** Changes with each generation of the leg, and when a mirror of this machine uses one without a label. */
export function sealOf({ label, id }: Pick<SealedLeg, 'label' | 'id'>): string {
  return label === null ? id : createHash('sha256').update(encodeLabel(label)).digest('hex');
}

export interface FoundSums<Header = unknown> {
  readonly stored: StoredSums<Header>;
  readonly table: StoredTable;
  /** The bytes that await a decision. They include the open zones of `table`. */
  readonly undecided: ByteRanges;
  /** See `LegSumsHeader`. */
  readonly isIncomplete: boolean;
}

/** Null: the server `name` has none for this leg. `paths`: see `legPaths`. Throws a `FileError`. */
export function findServerSums(
  paths: StatePaths,
  name: string,
  leg: SealedLeg,
): FoundSums<LegSumsHeader> | null {
  const stored = readLegSums(paths, name);
  if (typeof stored === 'string') return null;
  if (!hasSeal(stored.header, leg)) {
    // The server has gone on without the file, and no other program has written a label since.
    const isOwn = leg.label?.unsealed !== undefined && leg.label.mirror === stored.header.mirror;
    return isOwn ? undecidedSums(stored) : null;
  }
  const { isOpen, stamp, unjournaled = NO_BYTES } = stored.header;
  if (isOpen && isWrittenLater(leg, sumsPath(paths, name))) return null;
  if (stored.isCopy) return undecidedSums(stored);
  const table = stored.readTable(unjournaled);
  const isIncomplete = stored.header.isIncomplete || table.isDamaged || unjournaled.length > 0;
  const found = { stored, table, undecided: table.openRanges, isIncomplete };
  return isOpen || isUnchanged(leg, stamp, found) ? found : null;
}

function undecidedSums(stored: StoredSums<LegSumsHeader>): FoundSums<LegSumsHeader> {
  const table = stored.readTable(stored.header.unjournaled);
  const undecided = [{ offset: 0, length: table.layout.sizeBytes }];
  return { stored, table, undecided, isIncomplete: true };
}

function hasSeal({ seal, nextSeal, journal }: LegSumsHeader, leg: SealedLeg): boolean {
  const earlier = journal === undefined && leg.label !== null ? earlierForms(leg.label) : [];
  const seals = [leg.label, ...earlier].map((label) => sealOf({ ...leg, label }));
  return seals.some((one) => one !== '' && (one === seal || one === nextSeal));
}

/** True if another program has written the image since a crash. */
function isWrittenLater(leg: SealedLeg, file: string): boolean {
  const [image, sums] = [statOf(leg.path), statOf(file)];
  if (!image?.isFile() || sums === null) return false;
  return Number(image.mtimeMs - sums.mtimeMs) > TIME_LAG_MS_MAX;
}

/** For a server that has lost its file. The copy on the leg may be behind the data. */
export function findCopiedSums({ path, label }: SealedLeg): CopiedSums | null {
  const copy = label && findCopy({ path, offsetBytes: 0, lengthBytes: label.sizeBytes });
  if (copy === null) return null;
  const { table, read } = tableOf(copy);
  const undecided = [{ offset: 0, length: table.layout.sizeBytes }];
  return { stored: { read }, table, undecided, isIncomplete: true };
}

type CopiedSums = Omit<FoundSums, 'stored'> & { readonly stored: Pick<StoredSums, 'read'> };

export interface MirrorSums extends FoundSums {
  /** Known to be damaged on the leg, although these blocks may have lost their sums. */
  readonly wrong: ByteRanges;
  /** The mirror has given these blocks the sums of what it found, which must not pass for proof. */
  readonly unverified: ByteRanges;
}

/** Those of an inactive mirror of which the leg has all data, as on the way back from a failover. */
export function findMirrorSums(own: StatePaths, leg: SealedLeg): MirrorSums | null {
  const { label } = leg;
  if (label === null) return null;
  return findAmong(placesOfSums(leg.path, own), (paths, name) =>
    readMirrorSums(paths, name, leg, label),
  );
}

/** The first result for a mirror or served leg of these directories. One that cannot be read has none. */
export function findAmong<Found>(
  places: readonly StatePaths[],
  find: (paths: StatePaths, name: string) => Found | null,
): Found | null {
  for (const paths of places) {
    const names = attempt(() => listMirrors(paths));
    for (const name of names.ok ? names.value : []) {
      const found = attempt(() => find(paths, name));
      if (found.ok && found.value !== null) return found.value;
    }
  }
  return null;
}

function readMirrorSums(
  paths: StatePaths,
  name: string,
  leg: SealedLeg,
  label: LegLabel,
): MirrorSums | null {
  const definition = findValidDefinition(paths, name);
  if (definition?.uuid !== label.mirror || definition.log.type === 'etcd') return null;
  const [read, stored] = [readStateFile(paths, definition), readSums(paths, name)];
  if (!read.ok || read.value === null || typeof stored === 'string') return null;
  const stateFile = read.value;
  const record = findCompleteLeg(stateFile, label);
  const { header, isCopy } = stored;
  if (record === null || isCopy || header.uuid !== stateFile.uuid) return null;
  if (!isOfLastActivation(header, stateFile)) return null;
  const { open } = stateFile;
  if (open && !isAsAtCrash(paths, name, leg)) return null;
  const found = withDoubts(stored, stateFile, label);
  if (!open && !isUnchanged(leg, record.stamp, found)) return null;
  return { ...found, wrong: record.damage?.wrong ?? NO_BYTES };
}

const isAsAtCrash = (paths: StatePaths, name: string, leg: SealedLeg): boolean =>
  findDaemon(paths, name) === null && !isWrittenLater(leg, sumsPath(paths, name));

function findCompleteLeg({ legs }: StateFile, label: LegLabel): LegRecord | null {
  const record = legs.find(({ uuid }) => uuid === label.leg);
  const isComplete = record?.missesSince === null && record.generation === label.generation;
  return isComplete && record.otherUse === undefined && record.offsetBytes === 0 ? record : null;
}

function withDoubts(
  stored: StoredSums,
  stateFile: StateFile,
  label: LegLabel,
): Omit<MirrorSums, 'wrong'> {
  const { open, hints = NO_BYTES, legs, sizeBytes } = stateFile;
  const isVoid = open && hasVoidJournal(label);
  const unjournaled = isVoid ? [{ offset: 0, length: sizeBytes }] : (stateFile.unjournaled ?? []);
  const table = stored.readTable(unjournaled);
  const unverified = gradedBytes(
    legs.map(({ damage }) => damage),
    'unverified',
  );
  const undecided = joinRanges([...table.openRanges, ...hints, ...unjournaled, ...unverified]);
  // The next mirror does not have the dirty log of this one.
  return { stored, table, undecided, isIncomplete: undecided.length > 0, unverified };
}

function isUnchanged(leg: SealedLeg, stamp: string | null, found: FoundSums): boolean {
  const match = compareStamps(stamp, leg.stamp);
  if (match !== 'unknown') return match === 'same';
  const compared = attempt(() => matchesHead(leg.path, found));
  return compared.ok && compared.value;
}

function matchesHead(path: string, { table, undecided }: FoundSums): boolean {
  const { sizeBytes, pageBytes, blockBytes } = table.layout;
  const head = { offset: 0, length: headBytes(sizeBytes) || sizeBytes };
  return withReadOnly(path, (file) =>
    [...unitsOf(head, pageBytes)].every(({ offset, length }, page) => {
      const expected = table.readPage(page);
      return Array.from(sumsOf(file.read(offset, length))).every(
        (sum, block) =>
          [sum, UNKNOWN_SUM].includes(expected[block] as number) ||
          marksDamage(expected[block] as number) ||
          overlaps(undecided, { offset: offset + block * blockBytes, length: blockBytes }),
      );
    }),
  );
}

/** Leaves the header, and the changes of the table, to the caller. Throws a `FileError`. */
export function copySums(
  { stored, table }: { readonly stored: Pick<StoredSums, 'read'>; readonly table: StoredTable },
  file: string,
): void {
  replaceFile(file, '');
  for (const part of [...usedParts(table.content.directory), table.place]) {
    writePart(file, { offset: part.offset, bytes: stored.read(part) });
  }
}

/** The parts of a file of checksums that a copy needs, besides its header and its journal. */
export function* usedParts(directory: SumDirectory): Generator<ByteRange> {
  const { layout } = directory;
  const pages = pageCountOf(layout);
  for (let first = 0; first < pages; first += 1) {
    if (!directory.isStored(first)) continue;
    let end = first + 1;
    while (end < pages && directory.isStored(end)) end += 1;
    yield* unitsOf(placeOfPages(layout, first, end), PIECE_BYTES_MAX);
    first = end;
  }
  yield* unitsOf(directoryRange(layout), PIECE_BYTES_MAX);
}

function placeOfPages(layout: SumLayout, first: number, end: number): ByteRange {
  const offset = placeOfPage(layout, first);
  return { offset, length: placeOfPage(layout, end) - offset };
}
