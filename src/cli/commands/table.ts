/** `mirrorctl table NAME`: prints a mirror as a table line of the device mapper. */

import { EXIT, type ExitCode } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import { identityAt } from '../../io/identity/device-identity.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor, statePathsFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import { formatTableLine, formatTarget } from '../dm/table-line.ts';
import type { Environment } from '../environment.ts';
import { nameDevice } from '../output/device-names.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {
    dmsetup: {
      help: 'print the line that `dmsetup create` reads: without the name, and with the primary first',
    },
  },
  changes: false,
  dashboard: { label: 'Print the dm table' },
  examples: [
    { words: 'mirrorctl table m0', does: 'print the device-mapper table of m0' },
    {
      words: 'mirrorctl table m0 --dmsetup | dmsetup create m0',
      does: 'let the kernel run the inactive m0',
    },
  ],
  notes: [
    'The format is that of `dmsetup table`. Block devices are MAJOR:MINOR, files are paths, with blanks as \\040. `mirrorctl create --from-table` reads the line.',
    'dm-mirror needs two legs, so a mirror with one leg is printed as a linear target, as LVM would load it.',
    '--dmsetup needs an inactive mirror with local legs, none of which is missing, damaged or known to differ. The kernel takes only block devices, so a file is named by its loop device; the command says which files lack one.',
  ],

  async run(environment, input, flags) {
    if (flags.has('dmsetup')) return await printForKernel(environment, flags, input.one('NAME'));
    const definition = readDefinition(
      statePathsFor(environment, flags, input.one('NAME')),
      input.one('NAME'),
    );
    const table = formatTableLine(definition, nameDevice);
    printAnswer(environment, flags, { name: definition.name, table }, [table], 'data');
    return EXIT.ok;
  },
};

async function printForKernel(
  environment: Environment,
  flags: Flags,
  word: string,
): Promise<ExitCode> {
  const { defineForKernel, findLoopDevice } = await import(
    '../../mirror/convert/return-to-kernel.ts'
  );
  const definition = await defineForKernel(mirrorFor(environment, flags, word));
  const withoutDevice = new Set<string>();
  const table = formatTarget(definition, (path) => {
    const device = identityAt(path)?.kind === 'file' ? findLoopDevice(path) : path;
    if (device === null) withoutDevice.add(path);
    return nameDevice(device ?? path);
  });
  const notes = [...withoutDevice].map(
    (file) => `the kernel takes no file; repeat the command after: losetup --find ${quoted(file)}`,
  );
  printNotes(environment, notes, definition.name);
  printAnswer(environment, flags, { name: definition.name, table }, [table], 'data');
  return EXIT.ok;
}
