/**
 * `mirrorctl log reattach NAME`: puts the log of a running mirror back into use after a failure.
 */

import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { changeMirror } from '../prompts/confirm-change.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {},
  changes: true,
  dashboard: {
    offers: ({ active, log }) => [active && log.state !== 'alive' && { rank: 'needed' }],
  },
  examples: [{ words: 'mirrorctl log reattach m0', does: 'rewrite the log and use it again' }],
  notes: [
    'Writes the complete log from the engine’s state before using it again, so that the next activation copies only dirty regions. If the write fails, the mirror continues as before.',
  ],

  run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    return changeMirror(environment, flags, mirror, { change: 'reattachLog' });
  },
};
