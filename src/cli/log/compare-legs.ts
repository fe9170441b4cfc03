/**
 * Compares the data of the legs with the bits of a log. Opens the legs read-only under a lock that
 * excludes active mirrors, shows the progress, and optionally writes a receipt.
 */

import { createHash } from 'node:crypto';
import { fstatSync, statSync } from 'node:fs';
import { type ByteRange, type ByteRanges, between, joinRanges } from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { HINT_UPGRADE, LaterVersion } from '../../core/format-versions.ts';
import { describeFault, JsonFault, readEditedJson } from '../../core/json-reader.ts';
import type { RegionGeometry } from '../../core/region-geometry.ts';
import { byteCount, LEG_COUNT_MAX } from '../../core/units.ts';
import {
  type AgreementRun,
  differingBlocks,
  inferGeometry,
  LegComparison,
  type ReceiptSubject,
  sampledRegions,
  subjectChange,
  VERIFY_RECEIPT_SCHEMA,
  type VerifyReceipt,
  verifyReceipt,
} from '../../forensics/log/legs-against-log.ts';
import type { ExaminedLog, MirrorFacts } from '../../forensics/log/log-excerpt.ts';
import type { CopyLeg } from '../../io/copy/copy-access.ts';
import { findPackedFile } from '../../io/identity/packed-file.ts';
import { closeDevices, type OpenDevice } from '../../io/open/open-device.ts';
import { readDocument } from '../../io/open/read-bounded.ts';
import { codeOf, formatCause } from '../../io/syscalls/io-error.ts';
import { overlaps, rangesInUse } from '../../legs/identity/legs-in-use.ts';
import { lockForReading, openInactiveLegs, scanLegs } from '../../legs/inactive-legs.ts';
import { parseLeg } from '../../legs/leg-address.ts';
import type { LegDefinition, LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { replaceFile } from '../../state-dir/write-file.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Argument } from '../command.ts';
import type { Environment } from '../environment.ts';
import { ByteRate, Progress } from '../output/progress.ts';
import type { LogInput } from './log-input.ts';

interface ComparisonOptions {
  /** Share of regions to compare, above 0 and at most 1; null for all. */
  readonly sampleShare: number | null;
  /** File for the receipt; an existing receipt is resumed. */
  readonly receiptPath: string | null;
  /** Compares only these whole regions, and lists the blocks that differ. */
  readonly only?: ByteRanges;
}

export interface ComparedLegs {
  readonly comparison: LegComparison;
  /** Empty without the option `only`. */
  readonly differing: ByteRanges;
  /** Modification time of each leg; null for block devices. */
  readonly modifiedAtMs: readonly (number | null)[];
}

const WRITE_EVERY_MS = 10_000;

export const LEGS_ARGUMENT: Argument = {
  name: 'LEG',
  help: 'with --legs: PATH or PATH@OFFSET of each leg, leg 0 first',
  min: 0,
  max: LEG_COUNT_MAX,
  completes: 'file',
};

/** Returns the legs of the command line or of the mirror. Throws USAGE for fewer than two. */
function legsToCompare(
  environment: Environment,
  flags: Flags,
  words: readonly string[],
  definition: MirrorDefinition | null,
): readonly LegDefinition[] {
  const legs =
    words.length === 0
      ? (definition?.legs ?? [])
      : words.map((word) => parseLeg(word, environment.cwd));
  if (definition !== null && words.length > 0)
    refuseLegsOfOthers(statePathsFor(environment, flags, definition.name), definition, legs);
  for (const leg of words.length > 0 ? legs : []) {
    const packed = findPackedFile('LOG_READ_FAILED', leg.path, 'evidence-files');
    if (packed !== null) throw packed;
  }
  if (legs.length >= 2) return legs;
  if (words.length === 0 && definition !== null) {
    const message = `${definition.name} has one leg, and a comparison needs at least two`;
    throw usageError(message, 'omit --legs, or list that leg and a copy of it after --legs');
  }
  const hint = 'list them after --legs, or give a mirror’s name instead of a log';
  throw new MirrorError(
    'USAGE',
    'a comparison needs at least two legs',
    { given: legs.length },
    hint,
  );
}

/** The legs of another mirror prove nothing about this log. Copies of its own legs do. Throws USAGE. */
function refuseLegsOfOthers(
  paths: StatePaths,
  { name }: MirrorDefinition,
  legs: readonly LegPlace[],
): void {
  const others = rangesInUse(paths).filter(
    ({ role, mirror }) => role === 'leg' && mirror.name !== name,
  );
  for (const { path, offsetBytes } of legs) {
    const start = { role: 'leg', path, offsetBytes, lengthBytes: 1 } as const;
    const owner = others.find((used) => overlaps(start, used))?.mirror.name;
    if (owner === undefined) continue;
    const hint = `omit the legs, so that those of ${name} are compared`;
    throw usageError(`${path} is a leg of ${owner}, not of ${name}`, hint);
  }
}

/**
 * Compares the legs. Throws LEG_… if a leg cannot be opened, GEOMETRY_INVALID, INTERRUPTED or
 * USAGE.
 */
export async function compareWithLog(
  environment: Environment,
  { facts, definition }: Pick<LogInput, 'facts' | 'definition'>,
  log: ExaminedLog,
  legWords: readonly string[],
  flags: Flags,
  options: ComparisonOptions,
): Promise<ComparedLegs> {
  const legs = legsToCompare(environment, flags, legWords, definition);
  const job = { name: 'compare', subject: log.path, doing: 'comparing legs' };
  const progress = new Progress(environment, flags, job);
  return await compareLegs(environment, log, facts, legs, options, progress);
}

/**
 * Reads the result of a comparison from its receipt. Throws USAGE unless the receipt is complete
 * and for this log and these legs.
 */
export async function provenRuns(
  environment: Environment,
  { definition }: LogInput,
  log: ExaminedLog,
  legWords: readonly string[],
  flags: Flags,
): Promise<readonly AgreementRun[]> {
  const file = flags.path('receipt', environment.cwd);
  if (file === null) {
    const message = 'missing --receipt: --set-clean needs proof that the legs are equal';
    throw usageError(message, 'create one: mirrorctl log verify LOG --legs --receipt FILE');
  }
  const legs = legsToCompare(environment, flags, legWords, definition);
  const receipt = findReceipt(file);
  const hint = 'compare again: mirrorctl log verify LOG --legs --receipt FILE';
  const refuse = (why: string) => usageError(`cannot use the receipt ${file}: ${why}`, hint);
  if (receipt === null) throw refuse('it does not exist');
  if (!receipt.complete) throw refuse('the comparison is incomplete');
  const subject: ReceiptSubject = {
    ...receipt.subject,
    logPath: log.path,
    logSha256: hashOfLog(log),
    legs: legs.map(({ path, offsetBytes }) => {
      const { size, mtimeMs } = statSync(path);
      return { path, offsetBytes, sizeBytes: size, modifiedAtMs: mtimeMs };
    }),
  };
  const change = subjectChange(receipt.subject, subject);
  if (change !== null) throw refuse(change);
  return receipt.runs;
}

/**
 * Throws LEG_… if a leg cannot be opened, GEOMETRY_INVALID, INTERRUPTED after writing the receipt,
 * or USAGE.
 */
async function compareLegs(
  environment: Environment,
  log: ExaminedLog,
  facts: MirrorFacts,
  legs: readonly LegPlace[],
  options: ComparisonOptions,
  progress: Progress,
): Promise<ComparedLegs> {
  const { receiptPath, only } = options;
  const { places, devices } = await lockForReading(legs, facts.sizeBytes);
  const inactive = openInactiveLegs(places);
  try {
    const rooms = places.map(({ device, offsetBytes }) => device.sizeBytes - offsetBytes);
    const geometry = inferGeometry(log, facts, byteCount(Math.min(...rooms)));
    const subject = subjectOf(log, geometry, places);
    const before = receiptPath === null ? null : readReceipt(receiptPath, subject, environment);
    const cleanBits = log.state === 'foreign' ? null : log.cleanBits;
    const comparison = new LegComparison(geometry, cleanBits, before?.runs);
    const start = before?.comparedBytes ?? 0;
    const ranges = [...rangesOf(geometry, options, start)];
    const differing: ByteRange[] = [];
    const bytesToCompare = ranges.reduce((sum, range) => sum + range.length, start);
    let writtenAtMs = environment.now().getTime();
    const rate = new ByteRate(bytesToCompare, start, writtenAtMs);
    for await (const stretch of scanLegs(inactive.access, legs.length, ranges)) {
      comparison.note(stretch);
      if (only !== undefined) differing.push(...differingBlocks(stretch));
      const now = environment.now().getTime();
      progress.show(rate.advance(stretch.length, now));
      const interruption = environment.interruption();
      if (receiptPath !== null && (interruption.aborted || now - writtenAtMs >= WRITE_EVERY_MS)) {
        writeReceipt(receiptPath, subject, comparison, stretch.offset + stretch.length);
        writtenAtMs = now;
      }
      interruption.throwIfAborted();
    }
    if (receiptPath !== null) writeReceipt(receiptPath, subject, comparison, geometry.sizeBytes);
    return { comparison, differing: joinRanges(differing), modifiedAtMs: devices.map(lastChange) };
  } finally {
    progress.end();
    inactive.close();
    closeDevices(devices);
  }
}

function subjectOf(
  log: ExaminedLog,
  geometry: RegionGeometry,
  legs: readonly CopyLeg[],
): ReceiptSubject {
  return {
    logPath: log.path,
    logSha256: hashOfLog(log),
    sizeBytes: geometry.sizeBytes,
    regionSizeBytes: geometry.regionBytes,
    legs: legs.map(({ device: { path, fd, sizeBytes }, offsetBytes }) => {
      return { path, offsetBytes, sizeBytes, modifiedAtMs: fstatSync(fd).mtimeMs };
    }),
  };
}

/** The time stamp of a block device is that of its node in /dev, not of its data. */
function lastChange({ kind, fd }: OpenDevice): number | null {
  return kind === 'file' ? fstatSync(fd).mtimeMs : null;
}

function* rangesOf(
  geometry: RegionGeometry,
  { sampleShare: share, only }: ComparisonOptions,
  start: number,
): Generator<ByteRange> {
  if (only !== undefined) return yield* only;
  if (share === null) {
    if (start < geometry.sizeBytes) yield between(start, geometry.sizeBytes);
    return;
  }
  for (const region of sampledRegions(geometry.regionCount, share)) {
    yield geometry.rangeOf(region);
  }
}

/** `reached`: the end of the last stretch. The receipt counts only whole regions. */
function writeReceipt(
  file: string,
  subject: ReceiptSubject,
  { runs }: LegComparison,
  reached: number,
): void {
  const complete = reached === subject.sizeBytes;
  const comparedBytes = complete ? reached : reached - (reached % subject.regionSizeBytes);
  const receipt: VerifyReceipt = {
    schema: VERIFY_RECEIPT_SCHEMA,
    subject,
    comparedBytes,
    complete,
    runs,
  };
  replaceFile(file, `${JSON.stringify(receipt)}\n`);
}

/** The checksum of the header and the bits. */
function hashOfLog({ bytes, imageBytes }: ExaminedLog): string {
  return createHash('sha256')
    .update(bytes.subarray(0, imageBytes ?? bytes.length))
    .digest('hex');
}

/**
 * Returns null to start from the beginning. Throws USAGE if the file is not a receipt, so that it
 * is not overwritten.
 */
function readReceipt(
  file: string,
  subject: ReceiptSubject,
  environment: Environment,
): VerifyReceipt | null {
  const receipt = findReceipt(file);
  if (receipt === null) return null;
  const change = subjectChange(receipt.subject, subject);
  if (change !== null) environment.printError(`${file}: ${change}; comparing from the start\n`);
  return change === null ? receipt : null;
}

/** Returns null if the file does not exist. Throws USAGE if it is not a receipt. */
function findReceipt(file: string): VerifyReceipt | null {
  let source: string;
  try {
    source = readDocument(file);
  } catch (cause) {
    if (codeOf(cause) === 'ENOENT') return null;
    throw new MirrorError(
      'USAGE',
      `cannot read the receipt ${file}: ${formatCause(cause)}`,
      {},
      'give another file, which need not exist',
      cause,
    );
  }
  try {
    return readEditedJson(source, verifyReceipt);
  } catch (fault) {
    if (fault instanceof LaterVersion) {
      throw new MirrorError('USAGE', describeFault(file, fault), { path: file }, HINT_UPGRADE);
    }
    if (!(fault instanceof JsonFault || fault instanceof MirrorError)) throw fault;
    const why = fault instanceof JsonFault ? `${fault.at || 'it'} ${fault.message}` : fault.message;
    const hint = 'give a new file, or a receipt of log verify';
    throw new MirrorError('USAGE', `${file} is not a receipt: ${why}`, { path: file }, hint);
  }
}
