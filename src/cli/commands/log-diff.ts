/** `mirrorctl log diff FROM TO`: compares two logs, or one log at two times. */

import { EXIT } from '../../core/errors.ts';
import { formatBytes } from '../../core/sizes.ts';
import { describeDiff, diffLogs } from '../../forensics/log/log-diff.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { AT_FLAG, readLogAt } from '../log/log-at-time.ts';
import {
  LIVE_FLAG,
  LOG_ARGUMENT,
  LOG_UNLESS_LIVE,
  type LogInput,
  MIRROR_FACT_FLAGS,
  readLogInput,
  readLogOrLive,
} from '../log/log-input.ts';
import { warnUnlessLog } from '../log/warn-unless-log.ts';
import { jsonText, linesText, printPieces } from '../output/print-answer.ts';

export const command: Command = {
  args: [
    { ...LOG_ARGUMENT, name: 'FROM' },
    {
      ...LOG_UNLESS_LIVE,
      name: 'TO',
      help: 'the other log; with --at a second time, default: the current log',
    },
  ],
  usage: 'FROM TO | FROM --live NAME | NAME --at WHEN [WHEN]',
  flags: { ...LIVE_FLAG, ...AT_FLAG, ...MIRROR_FACT_FLAGS },
  changes: false,
  dashboard: { usual: ['TO'] },
  examples: [
    { words: 'mirrorctl log diff yesterday.log m0', does: 'show which regions changed since' },
    { words: 'mirrorctl log diff m0 --at -2h -1h', does: 'show the changes within that hour' },
    {
      words: 'mirrorctl log diff m0 --at 7',
      does: 'show the changes since record 7 of the history',
    },
  ],
  notes: [
    'Compares the headers, the bits and all other bytes. Regions that became dirty or clean are listed as ranges.',
    'With --at, the logs are read from the mirror’s history (mirrorctl log history NAME): the last record at or before that time.',
  ],
  exitCodes: { [EXIT.ok]: 'the logs are equal', [EXIT.findings]: 'the logs differ' },

  async run(environment, input, flags) {
    const at = flags.value('at');
    const [fromWord, toWord] = [input.one('FROM'), input.optional('TO')];
    const [from, to] =
      at === null
        ? [
            await readLogInput(environment, fromWord, flags),
            await readLogOrLive(environment, toWord, flags),
          ]
        : await overTime(environment, flags, fromWord, at, toWord);
    if (!flags.has('json')) {
      for (const log of [from, to]) warnUnlessLog(environment, log);
    }
    const diff = diffLogs(examine(from.excerpt, from.facts), examine(to.excerpt, to.facts));
    const text = flags.has('json') ? jsonText(diff) : linesText(describeDiff(diff));
    await printPieces(environment, text);
    return diff.same ? EXIT.ok : EXIT.findings;
  },
};

async function overTime(
  environment: Environment,
  flags: Flags,
  name: string,
  at: string,
  until: string | null,
): Promise<[LogInput, LogInput]> {
  const from = readLogAt(environment, flags, name, at);
  const to =
    until !== null && !flags.has('live')
      ? readLogAt(environment, flags, name, until)
      : await readLogOrLive(environment, until ?? (flags.has('live') ? null : name), flags);
  const [before, after] = [from.facts.regionSizeBytes, to.facts.regionSizeBytes];
  if (before !== null && after !== null && before !== after) {
    const sizes = `from ${formatBytes(before)} to ${formatBytes(after)}`;
    environment.printError(
      `${name}: the region size changed ${sizes}: region numbers refer to different bytes\n`,
    );
  }
  return [from, to];
}
