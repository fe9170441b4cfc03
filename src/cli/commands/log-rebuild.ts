/** `mirrorctl log rebuild NEW LEG LEG…`: creates a log by comparing the legs. */

import { EXIT, MirrorError } from '../../core/errors.ts';
import { formatCount, formatRegions } from '../../core/sizes.ts';
import { byteCount } from '../../core/units.ts';
import { encodeLog } from '../../engine/log/disk-format.ts';
import { RegionBitset } from '../../engine/log/region-bitset.ts';
import type { LegComparison } from '../../forensics/log/legs-against-log.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import { writeNewFile } from '../../io/open/create-files.ts';
import { resolveWholeFile } from '../../legs/leg-address.ts';
import type { Command } from '../command.ts';
import { logIfStopped } from '../log/change-log.ts';
import { compareWithLog, LEGS_ARGUMENT } from '../log/compare-legs.ts';
import { MIRROR_FACT_FLAGS, mirrorFacts } from '../log/log-input.ts';
import { printAnswer } from '../output/print-answer.ts';
import { PROGRESS_FLAG } from '../output/progress.ts';

export const command: Command = {
  args: [
    { name: 'NEW', help: 'the file to create', min: 1, max: 1, completes: 'file' },
    { ...LEGS_ARGUMENT, min: 2, help: 'PATH or PATH@OFFSET of each leg, leg 0 first' },
  ],
  flags: {
    ...MIRROR_FACT_FLAGS,
    mark: {
      metavar: 'RULE',
      choices: ['all-dirty', 'equal-clean'],
      help: 'all-dirty (default): mark every region; equal-clean: mark only regions whose legs differ',
    },
    ...PROGRESS_FLAG,
  },
  changes: true,
  dashboard: { ifStopped: logIfStopped },
  examples: [
    {
      words: 'mirrorctl log rebuild m0.log a.img b.img --region-size 512k --mark equal-clean',
      does: 'create a log that marks only the differences',
    },
  ],
  notes: [
    'For a mirror whose log was lost. Needs --region-size or --table.',
    'The legs must not be in use. The comparison finds where they differ, not which leg is right.',
  ],

  async run(environment, input, flags) {
    const facts = mirrorFacts(flags);
    const blockBytes = byteCount(512);
    const nothing = {
      path: input.one('NEW'),
      bytes: new Uint8Array(),
      roomBytes: null,
      blockBytes,
    };
    const log = { facts, definition: null };
    if (facts.regionSizeBytes === null) {
      const hint = 'give --region-size or --table';
      throw new MirrorError('GEOMETRY_INVALID', 'missing region size', {}, hint);
    }
    const file = resolveWholeFile(input.one('NEW'), environment.cwd, 'a new log');
    const words = input.all('LEG');
    const everyRegion = { sampleShare: null, receiptPath: null };
    const { comparison } = await compareWithLog(
      environment,
      log,
      examine(nothing, facts),
      words,
      flags,
      everyRegion,
    );
    const bits = equalBits(comparison, flags.value('mark') === 'equal-clean');
    const says = `${formatRegions(bits.regionCount)}, ${formatCount(bits.count())} clean`;
    const dryRun = flags.has('dry-run');
    if (!dryRun) writeNewFile(environment, file, encodeLog(bits, blockBytes));
    const document = {
      path: input.one('NEW'),
      regionCount: bits.regionCount,
      cleanRegions: bits.count(),
      dryRun,
    };
    printAnswer(environment, flags, document, [
      `${input.one('NEW')}: ${dryRun ? 'would be created' : 'created'}, ${says}`,
    ]);
    return EXIT.ok;
  },
};

/**
 * A comparison without a log treats all regions as dirty, so equal regions have the verdict
 * `dirty-equal`.
 */
function equalBits({ runs, geometry }: LegComparison, markEqual: boolean): RegionBitset {
  const bits = new RegionBitset(geometry.regionCount);
  const equal = markEqual ? runs.filter(({ verdict }) => verdict === 'dirty-equal') : [];
  for (const { first, count } of equal) bits.fill(first, first + count, true);
  return bits;
}
