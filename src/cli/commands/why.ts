/**
 * `mirrorctl why NAME REGION|@OFFSET`: explains the state of a region: why, since when, and what
 * happens next. The answer comes from the daemon, or from the files of an inactive mirror.
 */

import { EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { formatBytes } from '../../core/sizes.ts';
import { cleanBitPosition } from '../../engine/log/disk-format.ts';
import type { RegionAnswer } from '../../mirror/regions/explain-region.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { formatConnection } from '../../status/format-peers.ts';
import type { ExplainedRow } from '../../tui/state-directory.ts';
import { fileFlag, MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { usageError } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import { MIRROR_FACT_FLAGS, namesLogFile } from '../log/log-input.ts';
import { parseRegion } from '../log/region-word.ts';
import { explainedBytes, printWithOwners } from '../output/print-owners.ts';
import { twoColumns } from '../output/text-layout.ts';

export const command: Command = {
  args: [
    { ...MIRROR, help: 'name of the mirror, or a log as PATH or PATH@OFFSET' },
    {
      name: 'REGION',
      help: 'number of the region, or @OFFSET of a byte in it, such as @1G or @2048s',
      min: 1,
      max: 1,
      completes: 'nothing',
    },
  ],
  usage: 'NAME|LOG REGION|@OFFSET',
  flags: {
    ...MIRROR_FACT_FLAGS,
    image: fileFlag('with a log: name the files in a leg or a copy of it, FILE or FILE@OFFSET'),
  },
  changes: false,
  dashboard: {
    offers: (_, region) => [
      region !== null && {
        label: `Explain region ${region}`,
        words: [String(region)],
        rank: 'selected',
      },
    ],
  },
  examples: [
    { words: 'mirrorctl why m0 17', does: 'explain region 17' },
    {
      words: 'mirrorctl why m0 @1.5G',
      does: 'explain the region that contains the offset 1.5 GiB',
    },
    { words: 'mirrorctl why m0.log 17 --image a.img', does: 'explain it from a log and a leg' },
  ],
  notes: [
    'Shows which legs are in sync, the write or error that caused the state, the position of the region in the log, the result of the last check, and what happens next. Some facts are available only while the mirror is active; with --json they are null otherwise.',
    'Also names the partitions, logical volumes and files: those of @OFFSET, of a mismatch, and of unreadable or lost bytes, or else all of the region. It reads ext2 to ext4, XFS and btrfs with their own tools, and says why if it cannot name the files.',
    'Intact files between two differing sectors of a region are named, too. Files are not named for damage in their inodes. The search ends after 20 seconds. Without a local leg in sync, the mirror must be active here, and nbdfuse installed.',
  ],

  async run(environment, input, flags) {
    const word = input.one('NAME');
    if (namesLogFile(environment, word, flags)) {
      const { printWhyInLog } = await import('../log/why-in-log.ts');
      await printWhyInLog(environment, flags, word, input.one('REGION'));
      return EXIT.ok;
    }
    const ofLog = ['image', ...Object.keys(MIRROR_FACT_FLAGS)].find((flag) => flags.has(flag));
    if (ofLog !== undefined)
      throw usageError(`--${ofLog} needs a log instead of a mirror`, 'leave it out');
    const mirror = mirrorFor(environment, flags, word);
    const definition = await mirror.definition();
    const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
    const { region, offset } = parseRegion(input.one('REGION'), geometry);
    const answer = await mirror.why(region);
    const first = region * geometry.regionBytes;
    const bytes = [first, Math.min(first + geometry.regionBytes, geometry.sizeBytes)] as const;
    const title = `region ${region} of ${definition.name}: bytes ${bytes[0]} to ${bytes[1] - 1} (at ${formatBytes(first)})`;
    const document = documentOf(definition, region, bytes, answer);
    const rows = formatRegion(definition, region, answer).map(
      ({ label, text }) => [label, text] as const,
    );
    const lines = [title, ...twoColumns(rows, Infinity, '  ')];
    const asked = await explainedBytes(mirror, { offset: first, length: bytes[1] - first }, offset);
    await printWithOwners(environment, flags, mirror, { document, lines }, asked);
    return EXIT.ok;
  },
};

function documentOf(
  definition: MirrorDefinition,
  region: number,
  bytes: readonly [number, number],
  answer: RegionAnswer,
) {
  const { legs, clean, check, ...explanation } = answer;
  const log = definition.log.type !== 'disk' ? null : { ...cleanBitPosition(region), clean };
  return {
    schema: 'mirrorctl.why/1',
    name: definition.name,
    region,
    bytes,
    ...explanation,
    log,
    check,
  };
}

export function formatRegion(
  definition: MirrorDefinition,
  region: number,
  answer: RegionAnswer,
): ExplainedRow[] {
  const { state, since, holders, missing, writes, legs, because, check, next } = answer;
  const names = (indices: readonly number[]) => indices.map((leg) => legs[leg]).join(', ');
  const rows: (readonly [string, string])[] = [
    ['state:', answer.keptMarked ? 'kept marked' : state],
    ...(since === null ? [] : [['since:', since] as const]),
    ...(holders === null ? [] : [['in sync:', names(holders)] as const]),
    ...(missing === null || missing.length === 0
      ? []
      : [['out of sync:', names(missing)] as const]),
    ...(writes === null
      ? []
      : [['writes:', `${writes.inFlight} in flight, ${writes.delayed} waiting`] as const]),
    ...(answer.connections ?? []).map(
      (connection) => ['remote:', `leg ${connection.leg} ${formatConnection(connection)}`] as const,
    ),
    ['log bit:', logBitOf(definition, region, answer)],
    ['check:', check],
    ...because.map((line, index) => [index === 0 ? 'because:' : '', line] as const),
  ];
  return [
    ...rows.map(([label, text]) => ({ label, text: printable(text) })),
    { label: 'next:', text: printable(next), isAdvice: true },
  ];
}

function logBitOf(
  { log }: MirrorDefinition,
  region: number,
  { clean, state, from }: RegionAnswer,
): string {
  const bit = clean === true ? 'clean' : 'dirty';
  if (log.type !== 'disk') return `${bit} (${log.type} log)`;
  const { byte, mask } = cleanBitPosition(region);
  const place = `byte ${byte}, mask 0x${mask.toString(16).padStart(2, '0')}`;
  return from === 'log' && state !== 'clean'
    ? `${place}: dirty, or the log is not used`
    : `${place}: ${bit}`;
}
