/** Answers `why` for a log file, which has only the bit of a region. A leg adds its files. */

import { between } from '../../core/byte-ranges.ts';
import { printable } from '../../core/printable.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { formatBytes } from '../../core/sizes.ts';
import { byteCount, regionIndex } from '../../core/units.ts';
import { cleanBitPosition } from '../../engine/log/disk-format.ts';
import { bytesOf, type ScannedLog, scanLog } from '../../forensics/log/log-dump.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import { formatOwners } from '../../mirror/affected-files/owner-report.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { printAnswer } from '../output/print-answer.ts';
import { twoColumns } from '../output/text-layout.ts';
import { examineImage, findOwnersInImage, withSizesOf } from './dirty-files.ts';
import { readLogInput } from './log-input.ts';
import { parseRegion } from './region-word.ts';

const MEANINGS = {
  clean: 'the log records it as clean, so it is not resynced',
  dirty: 'it was being written, or was out of sync; a log does not record which, or when',
} as const;

/** Without a region size, any one serves to check the number of a region. Throws USAGE. */
function geometryOf(dump: ScannedLog, regions: number, needsSize: boolean): RegionGeometry {
  if (dump.regionSizeBytes === null && needsSize)
    throw usageError('the region size is not known', 'add --image with a leg, or --size');
  const unit = dump.regionSizeBytes ?? 4096;
  const sizeBytes = Math.min(dump.mirrorSizeBytes ?? Infinity, regions * unit);
  return RegionGeometry.of(byteCount(sizeBytes), byteCount(unit));
}

/** Throws USAGE, REGION_UNKNOWN, or like `readLogInput`. */
export async function printWhyInLog(
  environment: Environment,
  flags: Flags,
  logWord: string,
  regionWord: string,
): Promise<void> {
  const imageWord = flags.value('image');
  const images = imageWord === null ? [] : [examineImage(environment, imageWord)];
  const { excerpt, facts } = withSizesOf(images, await readLogInput(environment, logWord, flags));
  const [{ cleanBits, magicOk }, dump] = [examine(excerpt, facts), scanLog(excerpt, facts)];
  if (!magicOk || cleanBits === null || cleanBits.regionCount === 0)
    throw usageError(`${logWord} is not a valid dirty log`, 'give a log, or the name of a mirror');
  const needsSize = regionWord.startsWith('@') || images.length > 0;
  const geometry = geometryOf(dump, cleanBits.regionCount, needsSize);
  const { region, offset } = parseRegion(regionWord, geometry);
  const [first, end] = bytesOf(dump, { first: region, count: 1 });
  const asked = offset === null ? between(first, end) : { offset, length: 1 };
  const report =
    images[0] && (await findOwnersInImage(environment, images[0], dump, [asked], false));
  const state = cleanBits.has(regionIndex(region)) ? 'clean' : 'dirty';
  const place = end === 0 ? '' : `: bytes ${first} to ${end - 1} (at ${formatBytes(first)})`;
  const files = report
    ? formatOwners(report, environment.stdoutIsTerminal)
    : ['to name them, add --image with a leg'];
  const rows: (readonly [string, string])[] = [
    ['state:', state],
    ['because:', MEANINGS[state]],
    ...files.map((line, index) => [index === 0 ? 'files:' : '', line] as const),
  ];
  const document = {
    schema: 'mirrorctl.why-log/1',
    path: dump.path,
    region,
    bytes: end === 0 ? null : [first, end],
    log: { ...cleanBitPosition(region), clean: state === 'clean' },
    owners: report?.ranges ?? [],
    ownerNotes: report?.notes ?? [],
  };
  const title = printable(`region ${region} of ${dump.path}${place}`);
  printAnswer(environment, flags, document, [title, ...twoColumns(rows, Infinity, '  ')]);
}
