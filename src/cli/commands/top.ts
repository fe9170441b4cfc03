/** `mirrorctl top [NAME]`: shows charts of a mirror. */

import { Mirror } from '../../mirror/mirror.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { chooseTheme, terminalTraits } from '../../tui/terminal/terminal-traits.ts';
import { chooseMirror, daemonSource, statePathsFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { LOOK_FLAGS } from '../dashboard/open-dashboard.ts';
import { requireTerminal } from '../environment.ts';

export const command: Command = {
  args: [
    {
      name: 'NAME',
      help: 'name of the mirror; default: the only active mirror, or the only one',
      min: 0,
      max: 1,
      completes: 'mirror',
    },
  ],
  flags: LOOK_FLAGS,
  changes: false,
  dashboard: { needsTerminal: true },
  examples: [{ words: 'mirrorctl top m0', does: 'show charts of m0; press q to quit' }],
  notes: [
    'The charts are read-only. To control the mirror, use `mirrorctl tui`, which opens the charts with the key c.',
  ],

  async run(environment, input, flags) {
    requireTerminal(environment, 'mirrorctl status --watch');
    const paths = statePathsFor(environment, flags, input.optional('NAME'));
    const name = chooseMirror(paths, input.optional('NAME'));
    readDefinition(paths, name);
    const { runWallboard } = await import('../../tui/wallboard.ts');
    const { env } = environment;
    const traits = terminalTraits(env, {
      noColour: flags.has('no-color'),
      ascii: flags.has('ascii'),
    });
    const source = daemonSource(new Mirror(paths, name, environment));
    return await runWallboard(source, traits, chooseTheme(env, traits, flags.value('theme')));
  },
};
