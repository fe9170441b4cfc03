/** `mirrorctl events NAME`: prints the event log of a mirror, new events, or the accounts of its incidents. */

import { attempt, EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { accountsOf, readAccounts } from '../../mirror/status/read-accounts.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { type EngineEvent, EVENT_NAMES } from '../../schema/event.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { localTimeOf } from '../../status/format-activity.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { type Flags, refuseTogether } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { announceForeground } from '../output/announce-serving.ts';
import { formatAccount } from '../output/format-account.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';
import { forReader } from '../output/terminal-text.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {
    follow: { help: 'print new events until the mirror is deactivated' },
    incidents: {
      help: 'for each crash, lost leg and damage: when, what differed, and in which files',
    },
    test: {
      help: 'run the hooks for health-changed with a test message, and report those that fail',
    },
  },
  changes: false,
  dashboard: {
    label: 'Show all events',
    offers: ({ incidents }) => [
      {
        label: 'Show what happened',
        words: ['--incidents'],
        ...(incidents.length > 0 && { rank: 'often' }),
      },
      {},
    ],
  },
  examples: [
    { words: 'mirrorctl events m0', does: 'show recent events' },
    { words: 'mirrorctl events m0 --incidents', does: 'show what happened, and to which files' },
    { words: 'mirrorctl events m0 --follow --json', does: 'print new events as JSON' },
    { words: 'mirrorctl events m0 --test', does: 'test the alert' },
  ],
  notes: [
    'The last 256 events are stored, also while the mirror is inactive. Events are numbered without gaps. With a log in etcd, those of other machines begin with their host name.',
    'The list ends with the account of the last incident. --incidents prints all accounts instead, the newest last, and looks up the files as `why` does. With --json it prints one document.',
    `With --json each line is an object with mirror, number, at (RFC 3339), kind (good, plain, warning, bad), event, text, and fields that depend on the event, such as leg, path and region. Events: ${EVENT_NAMES.join(', ')}.`,
    'With --test, the daemon of an active mirror runs the hooks, so they have the same environment and rights as in an emergency. MIRRORCTL_REASON is test, and no event is recorded.',
  ],
  exitCodes: {
    [EXIT.findings]: 'with --test: a hook has failed',
    [EXIT.noInput]: 'with --test: there is no hook',
  },

  async run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    refuseTogether(flags, 'incidents', 'test', 'follow');
    if (flags.has('test')) {
      refuseTogether(flags, 'test', 'follow');
      const { printAlertTest } = await import('../output/print-alerts.ts');
      return await printAlertTest(environment, flags, mirror);
    }
    if (flags.has('follow')) announceForeground(environment, flags, mirror.name);
    await (flags.has('incidents') ? printAccounts : printEvents)(environment, flags, mirror);
    return EXIT.ok;
  },
};

function legsOf({ paths, name }: Mirror): MirrorDefinition['legs'] {
  const defined = attempt(() => readDefinition(paths, name));
  return defined.ok ? defined.value.legs : [];
}

async function printAccounts(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
): Promise<void> {
  const [{ name }, legs] = [mirror, legsOf(mirror)];
  const onProblem = (problem: string) => printNotes(environment, [problem]);
  const incidents = await readAccounts(mirror, { onProblem });
  const lines = incidents.flatMap((one) => [
    '',
    ...formatAccount(one, { name, legs }, true, environment.stdoutIsTerminal),
  ]);
  const document = { schema: 'mirrorctl.incidents/1', name, incidents };
  const none = [`${name}: no crash, lost leg or damage is recorded`];
  printAnswer(environment, flags, document, lines.length > 0 ? lines.slice(1) : none);
}

async function printEvents(environment: Environment, flags: Flags, mirror: Mirror): Promise<void> {
  const [{ name }, legs] = [mirror, legsOf(mirror)];
  const onProblem = (problem: string) => printNotes(environment, [problem]);
  const endsWithAccount = !flags.has('follow') && !flags.has('json');
  const printed: EngineEvent[] = [];
  for await (const event of mirror.events({ follow: flags.has('follow'), onProblem })) {
    if (endsWithAccount) printed.push(event);
    const line = flags.has('json')
      ? JSON.stringify({ mirror: name, ...event })
      : formatLine(environment, event, legs);
    environment.print(`${line}\n`);
    await environment.drainOutput?.();
  }
  const last = endsWithAccount ? accountsOf(mirror, printed).at(-1) : undefined;
  if (last === undefined) return;
  const lines = ['', 'The last incident:', ...formatAccount(last, { name, legs }, false)];
  environment.print(`${lines.join('\n')}\n`);
}

function formatLine(
  { stdoutIsTerminal }: Environment,
  event: EngineEvent,
  legs: MirrorDefinition['legs'],
): string {
  const at = stdoutIsTerminal ? localTimeOf(event.at) : event.at;
  const text = stdoutIsTerminal ? forReader(event.text, legs) : event.text;
  return `${at}  ${event.kind.padEnd('warning'.length)}  ${printable(text)}`;
}
