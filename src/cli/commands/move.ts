/** `mirrorctl move NAME [HOST]`: hands a mirror and its units over to a standby. */

import { EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import type { MovePlan } from '../../daemon/control/protocol/messages.ts';
import { askToMove, awaitArrival } from '../../mirror/activation/move-mirror.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';
import { confirmLoss, foreseeLoss } from '../prompts/confirm-loss.ts';

export const command: Command = {
  args: [
    MIRROR,
    {
      name: 'HOST',
      help: 'the machine of a standby; default: any',
      min: 0,
      max: 1,
      completes: 'nothing',
    },
  ],
  flags: {},
  changes: true,
  losesData: true,
  dashboard: {
    label: 'Move to a standby',
    usual: ['HOST'],
    offers: ({ standbys }) => [standbys.length > 0 && { rank: 'sometimes' }],
  },
  examples: [
    { words: 'mirrorctl move m0', does: 'hand m0 over to a standby' },
    { words: 'mirrorctl move m0 host2', does: 'hand m0 over to host2' },
  ],
  notes: [
    'Works on each machine that knows the mirror. The active machine stops the units of the setting run, removes its disk and becomes a standby. The command returns when the units run on the other machine.',
    'If something else uses the disk, the mirror stays, and its units start again. Other NBD clients are disconnected, so the command names them and asks.',
  ],
  exitCodes: { [EXIT.engineUnavailable]: 'the mirror is not active, or has no such standby' },

  async run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    const [host = null] = input.all('HOST');
    const dryRun = flags.has('dry-run');
    const plan = await askToMove(mirror, {
      host,
      confirmed: false,
      losses: undefined,
      dryRun: true,
    });
    const { from, to, units, loss, isThere } = plan;
    if (dryRun) {
      foreseeLoss(environment, loss);
      if (loss !== null) printNotes(environment, [loss]);
    } else if (!isThere) {
      await confirmLoss(environment, flags, loss);
      const confirmed = loss !== null || flags.has('yes');
      const losses = flags.has('yes') ? undefined : plan.losses;
      const request = { host: plan.node, confirmed, losses, dryRun };
      await awaitArrival(mirror, await askToMove(mirror, request));
    }
    const document = { mirror: mirror.name, from, to, units, moves: !isThere, dryRun };
    printAnswer(environment, flags, document, [printable(formatMove(mirror.name, plan, dryRun))]);
    return EXIT.ok;
  },
};

function formatMove(name: string, { from, to, units, isThere }: MovePlan, dryRun: boolean): string {
  if (isThere) return `${name} is already active on ${to}`;
  const along = units.length === 0 ? '' : `, with ${units.join(', ')}`;
  return `${dryRun ? 'would move' : 'moved'} ${name} from ${from} to ${to}${along}`;
}
