/**
 * `mirrorctl log damage LOG --output FILE`: writes a damaged copy of a log and reports the damage.
 */

import { EXIT, MirrorError } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import { DAMAGE_KINDS, type DamageKind, damageLog } from '../../forensics/log/log-damage.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import { writeNewFile } from '../../io/open/create-files.ts';
import { fileFlag } from '../args/common-arguments.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import { LOG_ARGUMENT, MIRROR_FACT_FLAGS, readLogInput } from '../log/log-input.ts';
import { printAnswer } from '../output/print-answer.ts';

export const command: Command = {
  args: [LOG_ARGUMENT],
  flags: {
    ...MIRROR_FACT_FLAGS,
    output: fileFlag('write the damaged copy to FILE, which must not exist'),
    kind: {
      metavar: 'KIND',
      choices: DAMAGE_KINDS,
      help: 'kind of damage; default: chosen by the seed',
    },
    seed: {
      metavar: 'N',
      help: 'the same seed causes the same damage; default 1',
    },
  },
  changes: false,
  dashboard: { usual: ['--output', '--kind'], needs: ['--output'] },
  examples: [
    {
      words: 'mirrorctl log damage m0 --kind claim-clean --output broken.log',
      does: 'write a copy in which dirty regions are recorded as clean',
    },
  ],
  notes: [
    'For training and tests. The log itself is not changed. The damage is printed; --json also lists the regions that are falsely recorded as clean.',
    `Kinds: ${DAMAGE_KINDS.join(', ')}.`,
  ],

  async run(environment, input, flags) {
    const { excerpt, facts, place } = await readLogInput(environment, input.one('LOG'), flags);
    const log = examine(excerpt, facts);
    const isWhole = log.bytes.length >= (log.imageBytes ?? Number.POSITIVE_INFINITY);
    if (log.state !== 'normal' || log.ownRegionCount === 0 || !isWhole) {
      const hint = `examine it: mirrorctl log verify ${quoted(place.shown)}`;
      throw new MirrorError('LOG_MAGIC_MISSING', `${place.shown} is not an intact log`, {}, hint);
    }
    const output = flags.value('output');
    if (output === null) throw usageError('missing --output', 'add --output FILE');
    const seed = seedFrom(flags);
    const chosen = DAMAGE_KINDS[seed % DAMAGE_KINDS.length] ?? 'aged';
    const kind = (flags.value('kind') as DamageKind | null) ?? chosen;
    const { bytes, done, falselyClean } = damageLog(log, kind, seed);
    const path = writeNewFile(environment, output, bytes);
    const document = { schema: 'mirrorctl.log-damage/1', path, kind, seed, done, falselyClean };
    printAnswer(environment, flags, document, [`${path}: ${kind}, seed ${seed}: ${done}`]);
    return EXIT.ok;
  },
};

function seedFrom(flags: Flags): number {
  const text = flags.value('seed') ?? '1';
  const seed = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (seed <= 0xffffffff) return seed;
  throw usageError(`invalid --seed: ${text}`, 'give a number from 0 to 4294967295');
}
