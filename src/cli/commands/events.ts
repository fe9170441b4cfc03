/** `mirrorctl events NAME`: prints the event log of a mirror, and with `--follow` new events. */

import { EXIT } from '../../errors.ts';
import { printable } from '../../printable.ts';
import { readDefinition } from '../../state/definition-file.ts';
import type { EventFile } from '../../state/event-file.ts';
import { readEvents } from '../../state/event-file.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { EngineEvent } from '../../state/schema/event.ts';
import { EVENT_NAMES } from '../../state/schema/event.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import {
  DaemonConnection,
  isEngineMissing,
  withOtherMachines,
} from '../status/daemon-connection.ts';
import { ANSWER_MS_MAX } from '../status/observe-mirror.ts';

const POLL_EVERY_MS = 200;

export const command: Command = {
  args: [MIRROR],
  flags: { follow: { value: 'none', help: 'print new events until the mirror is deactivated' } },
  changes: false,
  examples: [
    { words: 'mirrorctl events m0', does: 'show recent events' },
    { words: 'mirrorctl events m0 --follow --json', does: 'print new events as JSON' },
  ],
  notes: [
    'The last 256 events are stored, also while the mirror is inactive. Events are numbered without gaps. With a log in etcd, those of other machines begin with their host name.',
    `With --json each line is an object with mirror, number, at (RFC 3339), kind (good, plain, warning, bad), event, text, and fields that depend on the event, such as leg, path and region. Events: ${EVENT_NAMES.join(', ')}.`,
  ],

  async run(environment, input, flags) {
    const paths = statePathsFor(environment, flags);
    const name = input.one('NAME');
    const interruption = environment.interruption();
    // The daemon of another machine may lack the last events of this one.
    const connection = new DaemonConnection(paths, name, ANSWER_MS_MAX, !flags.has('follow'));
    warn(environment, readEvents(paths, name));
    let since = 0;
    try {
      for (;;) {
        const answer = await connection.ask({ ask: 'events', since });
        since = print(environment, flags, name, 'events' in answer ? answer.events : [], since);
        if (!flags.has('follow')) return EXIT.ok;
        await environment.sleep(POLL_EVERY_MS);
        interruption.throwIfAborted();
      }
    } catch (error) {
      if (!flags.has('follow')) await printStored(environment, flags, paths, name, error);
      else if (since === 0 || !isEngineMissing(error)) throw error;
      return EXIT.ok;
    } finally {
      connection.close();
    }
  },
};

/** `error`: why no daemon has answered. Without etcd, the events of this machine are printed first. */
async function printStored(
  environment: Environment,
  flags: Flags,
  paths: StatePaths,
  name: string,
  error: unknown,
): Promise<void> {
  const definition = readDefinition(paths, name);
  if (!isEngineMissing(error)) throw error;
  let all: EventFile | null = null;
  try {
    all = await withOtherMachines(paths, definition, (others) => others.readEvents());
  } finally {
    print(environment, flags, name, (all ?? readEvents(paths, name)).events, 0);
    warn(environment, all);
  }
}

function warn(environment: Environment, read: EventFile | null): void {
  if (read?.problem) environment.printError(`${printable(read.problem)}\n`);
}

/** Returns the number of the last printed event. */
function print(
  environment: Environment,
  flags: Flags,
  name: string,
  events: readonly EngineEvent[],
  since: number,
): number {
  const dropped = (events[0]?.number ?? since + 1) - since - 1;
  if (dropped > 0 && since > 0) environment.printError(`${name}: ${dropped} events are missing\n`);
  for (const event of events) {
    const { at, kind, text } = event;
    const line = flags.has('json')
      ? JSON.stringify({ mirror: name, ...event })
      : `${at}  ${kind.padEnd('warning'.length)}  ${printable(text)}`;
    environment.print(`${line}\n`);
  }
  return events.at(-1)?.number ?? since;
}
