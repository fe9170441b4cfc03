/** `mirrorctl report [NAME|LOG] [LEG…]`: writes an incident report, or what a bug report needs. */

import { EXIT } from '../../core/errors.ts';
import { LEG_COUNT_MAX } from '../../core/units.ts';
import type { Command } from '../command.ts';
import { MIRROR_FACT_FLAGS } from '../log/log-input.ts';
import { PROGRESS_FLAG } from '../output/progress.ts';

export const command: Command = {
  args: [
    {
      name: 'NAME',
      help: 'a mirror, or a log as PATH or PATH@OFFSET; default: the only mirror',
      min: 0,
      max: 1,
      completes: 'file',
      orMirror: true,
    },
    {
      name: 'LEG',
      help: 'PATH or PATH@OFFSET of a leg or a copy of it, leg 0 first; default: the mirror’s legs',
      min: 0,
      max: LEG_COUNT_MAX,
      completes: 'file',
    },
  ],
  usage: '[NAME|LOG] [LEG…]',
  flags: { ...MIRROR_FACT_FLAGS, ...PROGRESS_FLAG },
  changes: false,
  dashboard: { label: 'Write a report', offers: () => [{}] },
  examples: [
    { words: 'mirrorctl report m0 > report.md', does: 'report on m0 and its last incident' },
    {
      words: 'mirrorctl report m0 a.img --state-dir copy',
      does: 'report from a copied state directory and a leg',
    },
    { words: 'mirrorctl report mlog.bin a.img b.img', does: 'report from a log and its legs' },
  ],
  notes: [
    'Prints Markdown. It starts with the conclusion about the last incident: when it happened, which files were at risk, where the legs differ, which version was kept, and what to verify. A map of the regions and the evidence follow.',
    'It changes neither the legs, nor the log, nor the state directory. With a copied state directory it examines only the legs that you give. It compares the legs only in the dirty regions, and at most 4 GiB of those; `log verify --legs` compares everything. As root, it lets the kernel replay the log of a crashed XFS on an overlay.',
    'The commands of hooks, mail addresses, and the users and key files in URIs are left out. Paths and host names remain, and after an incident the names of files.',
  ],

  async run(environment, input, flags) {
    const { findEvidence } = await import('../report/evidence.ts');
    const { buildReport } = await import('../report/build-report.ts');
    const { formatReport } = await import('../report/format-report.ts');
    const evidence = await findEvidence(
      environment,
      flags,
      input.optional('NAME'),
      input.all('LEG'),
    );
    const report = await buildReport(environment, flags, evidence);
    const text = flags.has('json') ? `${JSON.stringify(report)}\n` : formatReport(report);
    environment.print(text, 'data');
    return EXIT.ok;
  },
};
