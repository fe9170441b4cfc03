/** `mirrorctl log edit LOG --set-dirty RANGES`: marks or clears regions in a log. */

import { EXIT, MirrorError } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import type { RegionRange } from '../../core/region-geometry.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import { areProvenEqual, planEdit } from '../../forensics/log/log-repair.ts';
import { formatRanges, parseRanges } from '../../forensics/log/region-ranges.ts';
import { fileFlag } from '../args/common-arguments.ts';
import { usageError } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import { changeLog, logIfStopped } from '../log/change-log.ts';
import { LEGS_ARGUMENT, provenRuns } from '../log/compare-legs.ts';
import { LOG_ARGUMENT, MIRROR_FACT_FLAGS, readLogInput } from '../log/log-input.ts';

export const command: Command = {
  args: [
    LOG_ARGUMENT,
    {
      ...LEGS_ARGUMENT,
      help: 'with --set-clean: PATH or PATH@OFFSET of each compared leg; default: the mirror’s legs',
    },
  ],
  usage: 'LOG --set-dirty RANGES | LOG --set-clean RANGES --receipt FILE [LEG LEG…]',
  flags: {
    ...MIRROR_FACT_FLAGS,
    'set-dirty': {
      metavar: 'RANGES',
      help: 'mark these regions dirty: 5,17-20',
    },
    'set-clean': {
      metavar: 'RANGES',
      help: 'set these regions clean; needs --receipt of a complete comparison',
    },
    receipt: fileFlag('receipt of log verify --legs, which proves that the legs are equal'),
  },
  changes: true,
  losesData: true,
  dashboard: { usual: ['--set-dirty'], needs: ['--set-dirty'], ifStopped: logIfStopped },
  examples: [
    {
      words: 'mirrorctl log edit m0 --set-dirty 5,17-20',
      does: 'mark regions, so that they are copied',
    },
  ],
  notes: [
    'A region marked needlessly costs a copy. A region set clean although its legs differ loses data, so --set-clean needs a receipt of log verify --legs that shows the region as equal.',
  ],

  async run(environment, input, flags) {
    const log = await readLogInput(environment, input.one('LOG'), flags);
    const examined = examine(log.excerpt, log.facts);
    const regions = examined.cleanBits?.regionCount ?? null;
    if (examined.state === 'foreign' || regions === null) {
      const hint = `repair it: mirrorctl log repair ${quoted(log.place.shown)}`;
      throw new MirrorError(
        'LOG_MAGIC_MISSING',
        `${log.place.shown} has no readable bits`,
        {},
        hint,
      );
    }
    const spansOf = (name: string): RegionRange[] => {
      const text = flags.value(name);
      return text === null ? [] : parseRanges(text, regions);
    };
    const [dirty, clean] = [spansOf('set-dirty'), spansOf('set-clean')];
    if (dirty.length + clean.length === 0) {
      throw usageError('no regions given', 'add --set-dirty or --set-clean');
    }
    const receipt = flags.path('receipt', environment.cwd);
    if (clean.length > 0) {
      const runs = await provenRuns(environment, log, examined, input.all('LEG'), flags);
      if (!areProvenEqual(clean, runs)) throw notEqual(receipt, clean);
    } else if (receipt !== null || input.all('LEG').length > 0) {
      throw usageError('--receipt and LEG need --set-clean', 'leave them out');
    }
    const plan = planEdit(examined, dirty, clean);
    const loss = `${log.place.shown} will be changed: the next activation copies different regions`;
    await changeLog(environment, flags, { place: log.place, excerpt: log.excerpt, ...plan, loss });
    return EXIT.ok;
  },
};

function notEqual(file: string | null, clean: readonly RegionRange[]): MirrorError {
  const message = `${file} does not show all of regions ${formatRanges(clean)} as equal`;
  return usageError(message, 'nothing was changed');
}
