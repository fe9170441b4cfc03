/** `mirrorctl help [COMMAND]`: same as `mirrorctl COMMAND --help`. `--all` lists all commands. */
import { EXIT } from '../../core/errors.ts';
import type { Command } from '../command.ts';
import { main } from '../main.ts';
import { formatAllHelp } from '../output/help-text.ts';

export const command: Command = {
  args: [
    {
      name: 'COMMAND',
      help: 'name of a command, such as `status` or `log dump`',
      min: 0,
      max: 2,
      completes: 'command',
    },
  ],
  usage: '[COMMAND]',
  flags: { all: { help: 'list all commands, and the options that all of them have' } },
  changes: false,
  examples: [{ words: 'mirrorctl help create', does: 'show help for `mirrorctl create`' }],
  notes: [],
  run: async (environment, input, flags, table) => {
    if (flags.has('all') && !flags.has('json') && input.all('COMMAND').length === 0) {
      environment.print(formatAllHelp(table, environment.columns()));
      return EXIT.ok;
    }
    const asJson = flags.has('json') ? ['--json'] : [];
    return await main([...input.all('COMMAND'), '--help', ...asJson], environment, table);
  },
};
