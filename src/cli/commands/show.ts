/** `mirrorctl show NAME`: prints the status, definition, state file and paths of a mirror. */

import { EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { locateSockets } from '../../state-dir/locate-daemon.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { formatStatus } from '../output/format-status.ts';
import { printAnswer } from '../output/print-answer.ts';
import { twoColumns } from '../output/text-layout.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {},
  changes: false,
  dashboard: { label: 'Show definition and files' },
  examples: [{ words: 'mirrorctl show m0 --json | jq .files', does: 'list the files of m0' }],
  notes: [
    'With --json it prints the object of `status --json` with the additional keys definition, stateFile (null if there is none) and files.',
  ],

  async run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    const { paths } = mirror;
    const definition = await mirror.definition();
    const status = await mirror.status();
    const read = readStateFile(paths, definition);
    const stateFile = read.ok ? read.value : null;
    const files = filesOf(locateSockets(paths, definition.name), definition.name);
    const known = read.ok ? stateFile : { damaged: read.error.message };
    const lines = [
      ...formatStatus(status),
      ...section('definition', definition),
      ...(known === null ? [] : section('state file', known)),
      ...section('files', files),
      ...section('input and output', status.io),
    ];
    printAnswer(environment, flags, { ...status, definition, stateFile, files }, lines);
    return EXIT.ok;
  },
};

function filesOf(paths: StatePaths, name: string) {
  return {
    definition: filePath(paths, name, 'definition'),
    stateFile: filePath(paths, name, 'stateFile'),
    history: filePath(paths, name, 'history'),
    events: filePath(paths, name, 'events'),
    check: filePath(paths, name, 'stateFile'),
    control: filePath(paths, name, 'controlSocket'),
    nbd: filePath(paths, name, 'nbdSocket'),
  };
}

function section(title: string, facts: object): string[] {
  const present = Object.entries(facts).filter(([, value]) => value !== undefined);
  const rows = present.map(([key, value]): [string, string] => {
    return [key, printable(typeof value === 'string' ? value : JSON.stringify(value))];
  });
  return ['', `${title}:`, ...twoColumns(rows, Infinity, '  ')];
}
