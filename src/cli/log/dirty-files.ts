/** Names the files in the dirty regions of a log: on the legs of its mirror, or in an image of a leg. */

import { existsSync } from 'node:fs';
import { type ByteRange, between, endOf } from '../../core/byte-ranges.ts';
import { formatBytes } from '../../core/sizes.ts';
import { byteCount } from '../../core/units.ts';
import { inferGeometry } from '../../forensics/log/legs-against-log.ts';
import { bytesOf, type ScannedLog, scanLog } from '../../forensics/log/log-dump.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import { findPackedFile } from '../../io/identity/packed-file.ts';
import { isLockedElsewhere } from '../../io/open/file-locks.ts';
import { peekDevice } from '../../io/open/probe-device.ts';
import { withReadOnly } from '../../io/open/read-only-file.ts';
import { parseLeg } from '../../legs/leg-address.ts';
import {
  findOwners,
  findOwnersInFiles,
  RANGES_MAX,
} from '../../mirror/affected-files/find-owners.ts';
import { formatOwners, type OwnerReport } from '../../mirror/affected-files/owner-report.ts';
import type { LegPlace } from '../../schema/definition.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { labelAt } from './identify-file.ts';
import type { LogInput } from './log-input.ts';

/** A leg, or a copy of one, that the command line names. */
export interface LegImage extends LegPlace {
  readonly word: string;
  readonly roomBytes: number;
  readonly label: LegLabel | null;
}

/** An active mirror has locked its legs. */
export const isInUse = ({ path }: LegImage): boolean =>
  peekDevice(path, 'r', ({ fd }) => isLockedElsewhere(fd, 'read')) ?? false;

/** Throws USAGE, or the errors of opening it. */
export function examineImage({ cwd }: Environment, word: string): LegImage {
  const { path, offsetBytes } = parseLeg(word, cwd);
  if (isNbdUri(path) || !existsSync(path))
    throw usageError(`no such image: ${word}`, 'give a file or a disk, as PATH or PATH@OFFSET');
  const packed = findPackedFile(
    'LOG_READ_FAILED',
    path,
    offsetBytes === 0 ? 'all' : 'evidence-files',
  );
  if (packed !== null) throw packed;
  const roomBytes = Math.max(0, withReadOnly(path, (file) => file.sizeBytes) - offsetBytes);
  return { word, path, offsetBytes, roomBytes, label: labelAt({ path, offsetBytes }) };
}

/** Takes the sizes that are not known from the label of a leg, or else from its size. Throws GEOMETRY_INVALID. */
export function withSizesOf(images: readonly LegImage[], log: LogInput): LogInput {
  const { excerpt, facts } = log;
  const examined = examine(excerpt, facts);
  const isKnown = facts.sizeBytes !== null || facts.regionSizeBytes !== null;
  if (isKnown || images.length === 0 || examined.ownRegionCount === null) return log;
  const labelled = images.find(
    ({ label }) =>
      label && Math.ceil(label.sizeBytes / label.regionSizeBytes) === examined.ownRegionCount,
  );
  if (labelled?.label) {
    const sizeBytes = byteCount(labelled.label.sizeBytes);
    const regionSizeBytes = byteCount(labelled.label.regionSizeBytes);
    const source = `the label of ${labelled.word}`;
    return { ...log, facts: { ...facts, sizeBytes, regionSizeBytes, source } };
  }
  const roomBytes = byteCount(Math.min(...images.map((one) => one.roomBytes)));
  const { sizeBytes } = inferGeometry(examined, facts, roomBytes);
  return { ...log, facts: { ...facts, sizeBytes, source: 'the size of the leg' } };
}

/** Throws USAGE unless `image` can hold the mirror of the log. */
export function refuseShortImage({ word, roomBytes }: LegImage, dump: ScannedLog): void {
  // The last region may be short.
  const leastBytes =
    dump.mirrorSizeBytes ?? ((dump.regionCount ?? 1) - 1) * (dump.regionSizeBytes ?? 0) + 1;
  if (roomBytes >= leastBytes) return;
  const message = `${word} has ${formatBytes(roomBytes)}, less than the mirror of this log`;
  throw usageError(message, 'give an image of a whole leg, and check the sizes');
}

/** Throws like `refuseShortImage`. */
export async function findOwnersInImage(
  { env, interruption }: Environment,
  image: LegImage,
  dump: ScannedLog,
  ranges: readonly ByteRange[],
  isThorough: boolean,
): Promise<OwnerReport> {
  refuseShortImage(image, dump);
  const sizeBytes = dump.mirrorSizeBytes ?? image.roomBytes;
  const inside = ranges.map((one) => between(one.offset, Math.min(endOf(one), sizeBytes)));
  return await findOwnersInFiles([image], { sizeBytes, isLive: isInUse(image) }, inside, env, {
    isThorough,
    interruption: interruption(),
  });
}

/** Throws USAGE, or the errors of opening the image. */
export async function findDirtyOwners(
  environment: Environment,
  flags: Flags,
  log: LogInput,
): Promise<{ readonly dump: ScannedLog; readonly report: OwnerReport }> {
  const word = flags.value('image');
  const images = word === null ? [] : [examineImage(environment, word)];
  const dump = scanLog(log.excerpt, withSizesOf(images, log).facts);
  if (dump.dirtyRegions === null)
    throw usageError(`the bits of ${dump.path} cannot be read`, 'leave out --files and --image');
  const [image] = images;
  if (image !== undefined)
    return {
      dump,
      report: await findOwnersInImage(environment, image, dump, dirtyBytes(dump), true),
    };
  if (log.definition === null)
    throw usageError('a log does not record its legs', 'add --image with a leg, or a copy of one');
  const mirror = mirrorFor(environment, flags, log.definition.name);
  return {
    dump,
    report: await findOwners(mirror, dirtyBytes(dump), {
      isThorough: true,
      interruption: environment.interruption(),
    }),
  };
}

export function formatDirtyOwners(report: OwnerReport, isTerminal: boolean): string[] {
  if (report.ranges.length === 0) return ['no region is dirty, so no file is concerned'];
  const named = formatOwners({ ...report, notes: [] }, isTerminal);
  return [
    named.length === 0
      ? 'no partition or file system is known in the dirty regions'
      : 'the dirty regions belong to:',
    ...named.map((line) => `    ${line}`),
    ...formatOwners({ ...report, ranges: [] }),
  ];
}

/** One more than the search takes, so that it says what it leaves out. Throws USAGE. */
export function dirtyBytes(dump: ScannedLog): ByteRange[] {
  if (dump.regionSizeBytes === null)
    throw usageError('the region size is not known', 'add --region-size, or --size of the mirror');
  const ranges: ByteRange[] = [];
  for (const run of dump.dirtyRuns) {
    if (ranges.push(between(...bytesOf(dump, run))) > RANGES_MAX) break;
  }
  return ranges;
}
