/** `mirrorctl events NAME`: prints the event log of a mirror, and with `--follow` new events. */

import { attempt, EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { EVENT_NAMES } from '../../schema/event.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { localTimeOf } from '../../status/format-activity.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { refuseTogether } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import { announceForeground } from '../output/announce-serving.ts';
import { printNotes } from '../output/print-answer.ts';
import { forReader } from '../output/terminal-text.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {
    follow: { help: 'print new events until the mirror is deactivated' },
    test: {
      help: 'run the hooks for health-changed with a test message, and say whether they worked',
    },
  },
  changes: false,
  dashboard: { label: 'Show all events' },
  examples: [
    { words: 'mirrorctl events m0', does: 'show recent events' },
    { words: 'mirrorctl events m0 --follow --json', does: 'print new events as JSON' },
    { words: 'mirrorctl events m0 --test', does: 'test the alert' },
  ],
  notes: [
    'The last 256 events are stored, also while the mirror is inactive. Events are numbered without gaps. With a log in etcd, those of other machines begin with their host name.',
    `With --json each line is an object with mirror, number, at (RFC 3339), kind (good, plain, warning, bad), event, text, and fields that depend on the event, such as leg, path and region. Events: ${EVENT_NAMES.join(', ')}.`,
    'With --test, the daemon of an active mirror runs the hooks, so they have the same environment and rights as in an emergency. MIRRORCTL_REASON is test, and no event is recorded.',
  ],
  exitCodes: {
    [EXIT.findings]: 'with --test: a hook has failed',
    [EXIT.noInput]: 'with --test: there is no hook',
  },

  async run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    if (flags.has('test')) {
      refuseTogether(flags, 'test', 'follow');
      const { printAlertTest } = await import('../output/print-alerts.ts');
      return await printAlertTest(environment, flags, mirror);
    }
    if (flags.has('follow')) announceForeground(environment, flags, mirror.name);
    const onProblem = (problem: string) => printNotes(environment, [problem]);
    const { stdoutIsTerminal } = environment;
    const defined = attempt(() => readDefinition(mirror.paths, mirror.name));
    const legs = defined.ok ? defined.value.legs : [];
    for await (const event of mirror.events({ follow: flags.has('follow'), onProblem })) {
      const { kind } = event;
      const at = stdoutIsTerminal ? localTimeOf(event.at) : event.at;
      const text = stdoutIsTerminal ? forReader(event.text, legs) : event.text;
      const line = flags.has('json')
        ? JSON.stringify({ mirror: mirror.name, ...event })
        : `${at}  ${kind.padEnd('warning'.length)}  ${printable(text)}`;
      environment.print(`${line}\n`);
      await environment.drainOutput?.();
    }
    return EXIT.ok;
  },
};
