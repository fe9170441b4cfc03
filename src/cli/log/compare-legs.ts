/**
 * Compares the data of the legs with the bits of a log. Opens the legs read-only under a lock that
 * excludes active mirrors, shows the progress, and optionally writes a receipt.
 */

import { createHash } from 'node:crypto';
import { fstatSync, readFileSync } from 'node:fs';
import { LegComparison, sampledRegions } from '../../dirty-log/inspect/leg-comparison.ts';
import type { ReceiptSubject, VerifyReceipt } from '../../dirty-log/inspect/verify-receipt.ts';
import {
  subjectChange,
  VERIFY_RECEIPT_SCHEMA,
  verifyReceipt,
} from '../../dirty-log/inspect/verify-receipt.ts';
import type { RegionBitset } from '../../dirty-log/region-bitset.ts';
import { MirrorError } from '../../errors.ts';
import { HINT_UPGRADE, LaterVersion } from '../../formats.ts';
import { describeFault, JsonFault, readJson } from '../../json-reader.ts';
import { openInactiveLegs } from '../../legs/inactive-legs.ts';
import { openLegs } from '../../legs/open-legs.ts';
import type { RegionGeometry } from '../../region-geometry.ts';
import type { LegDefinition } from '../../state/schema/definition.ts';
import { replaceFile } from '../../state/write-file.ts';
import type { ScannedStretch } from '../../storage/copy/leg-scan.ts';
import { scanLegs } from '../../storage/copy/leg-scan.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import { closeDevices } from '../../storage/open/open-device.ts';
import type { ByteCount } from '../../units.ts';
import { byteCount } from '../../units.ts';
import type { Environment } from '../environment.ts';
import type { Progress } from '../output/progress.ts';
import { ByteRate } from '../output/progress.ts';

export interface ComparisonPlan {
  readonly logPath: string;
  readonly logBytes: Uint8Array;
  readonly cleanBits: RegionBitset | null;
  /** Null if it must be inferred from the size of the legs. */
  readonly sizeBytes: ByteCount | null;
  /** Returns the geometry of the mirror. `roomBytes` is the size of the smallest leg. */
  readonly geometryIn: (roomBytes: ByteCount) => RegionGeometry;
  readonly legs: readonly LegDefinition[];
  /** Share of regions to compare, above 0 and at most 1; null for all. */
  readonly sampleShare: number | null;
  /** File for the receipt; an existing receipt is resumed. */
  readonly receiptPath: string | null;
  readonly progress: Progress;
}

export interface ComparedLegs {
  readonly comparison: LegComparison;
  /** Modification time of each leg; null for block devices. */
  readonly modifiedAtMs: readonly (number | null)[];
}

const WRITE_EVERY_MS = 10_000;

/** Throws LEG_… if a leg cannot be opened, INTERRUPTED after writing the receipt, or USAGE. */
export async function compareLegs(
  environment: Environment,
  plan: ComparisonPlan,
): Promise<ComparedLegs> {
  const lengthBytes = plan.sizeBytes;
  const requests = plan.legs.map(
    ({ path, offsetBytes }) =>
      ({ role: 'leg', path, access: 'read', offsetBytes, lengthBytes }) as const,
  );
  const devices = await openLegs(requests);
  const places = devices.map((device, leg) => ({ device, offsetBytes: offsetOf(plan, leg) }));
  const inactive = openInactiveLegs(places);
  try {
    const rooms = devices.map(({ sizeBytes }, leg) => sizeBytes - offsetOf(plan, leg));
    const geometry = plan.geometryIn(byteCount(Math.min(...rooms)));
    const subject = subjectOf(plan, geometry, devices);
    const before =
      plan.receiptPath === null ? null : readReceipt(plan.receiptPath, subject, environment);
    const comparison = new LegComparison(geometry, plan.cleanBits, before?.runs);
    const start = before?.comparedBytes ?? 0;
    const ranges = [...rangesOf(geometry, plan.sampleShare, start)];
    const bytesToCompare = ranges.reduce((sum, range) => sum + range.end - range.start, start);
    const watch = new ComparisonProgress(
      environment,
      plan,
      subject,
      comparison,
      start,
      bytesToCompare,
    );
    for await (const stretch of scanLegs(inactive.access, places.length, ranges)) {
      comparison.note(stretch);
      watch.passed(stretch);
    }
    watch.finish();
    return { comparison, modifiedAtMs: devices.map(lastChange) };
  } finally {
    plan.progress.end();
    inactive.close();
    closeDevices(devices);
  }
}

/** The time stamp of a block device is that of its node in /dev, not of its data. */
function lastChange({ kind, fd }: OpenDevice): number | null {
  return kind === 'file' ? fstatSync(fd).mtimeMs : null;
}

function offsetOf({ legs }: ComparisonPlan, leg: number): ByteCount {
  return legs[leg]?.offsetBytes ?? byteCount(0);
}

function* rangesOf(geometry: RegionGeometry, share: number | null, start: number) {
  if (share === null) {
    if (start < geometry.sizeBytes) yield { start, end: geometry.sizeBytes };
    return;
  }
  for (const region of sampledRegions(geometry.regionCount, share)) {
    const first = geometry.startOf(region);
    yield { start: first, end: first + geometry.lengthOf(region) };
  }
}

/** Shows the progress, writes the receipt and handles interruptions. */
class ComparisonProgress {
  readonly #environment: Environment;
  readonly #plan: ComparisonPlan;
  readonly #subject: ReceiptSubject;
  readonly #comparison: LegComparison;
  readonly #pace: ByteRate;
  #writtenAtMs: number;
  #reached: number;

  /** `start` is the number of bytes compared in an earlier run. */
  constructor(
    environment: Environment,
    plan: ComparisonPlan,
    subject: ReceiptSubject,
    comparison: LegComparison,
    start: number,
    bytesToCompare: number,
  ) {
    const now = environment.now().getTime();
    this.#environment = environment;
    this.#plan = plan;
    this.#subject = subject;
    this.#comparison = comparison;
    this.#pace = new ByteRate(bytesToCompare, start, now);
    this.#reached = start;
    this.#writtenAtMs = now;
  }

  /** Throws the reason of an interruption after writing the receipt. */
  passed({ offset, length }: ScannedStretch): void {
    this.#reached = offset + length;
    const now = this.#environment.now().getTime();
    this.#plan.progress.show(this.#pace.advance(length, now));
    const interruption = this.#environment.interruption();
    if (interruption.aborted || now - this.#writtenAtMs >= WRITE_EVERY_MS) this.#write(now);
    if (interruption.aborted) throw interruption.reason;
  }

  finish(): void {
    this.#reached = this.#comparison.geometry.sizeBytes;
    this.#write(this.#environment.now().getTime());
  }

  /** The receipt counts only whole regions. */
  #write(now: number): void {
    this.#writtenAtMs = now;
    const { receiptPath } = this.#plan;
    if (receiptPath === null) return;
    const { sizeBytes, regionBytes } = this.#comparison.geometry;
    const complete = this.#reached === sizeBytes;
    const whole = this.#reached - (this.#reached % regionBytes);
    const receipt: VerifyReceipt = {
      schema: VERIFY_RECEIPT_SCHEMA,
      subject: this.#subject,
      comparedBytes: complete ? sizeBytes : whole,
      complete,
      runs: this.#comparison.runs,
    };
    replaceFile(receiptPath, `${JSON.stringify(receipt)}\n`);
  }
}

function subjectOf(
  plan: ComparisonPlan,
  geometry: RegionGeometry,
  devices: readonly OpenDevice[],
): ReceiptSubject {
  const { logPath, logBytes } = plan;
  return {
    logPath,
    logSha256: sha256Of(logBytes),
    sizeBytes: geometry.sizeBytes,
    regionSizeBytes: geometry.regionBytes,
    legs: devices.map(({ path, fd, sizeBytes }, leg) => ({
      ...{ path, offsetBytes: offsetOf(plan, leg), sizeBytes },
      modifiedAtMs: fstatSync(fd).mtimeMs,
    })),
  };
}

export function sha256Of(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex');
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
export function findReceipt(file: string): VerifyReceipt | null {
  let source: string;
  try {
    source = readFileSync(file, 'utf8');
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === 'ENOENT') return null;
    throw new MirrorError(
      'USAGE',
      `cannot read the receipt ${file}: ${message}`,
      {},
      'give another file, which need not exist',
      cause,
    );
  }
  try {
    return readJson(source, verifyReceipt);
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
