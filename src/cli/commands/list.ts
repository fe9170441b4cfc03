/** `mirrorctl list`: prints one line for each mirror. */

import { EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes } from '../../core/sizes.ts';
import { type Listed, listStatuses } from '../../mirror/mirror.ts';
import { shortLegNames } from '../../schema/leg-names.ts';
import type { WaitingActivation } from '../../schema/status/mirror-status.ts';
import { listMirrors } from '../../state-dir/definition-file.ts';
import { formatActivity, formatFaultState } from '../../status/format-activity.ts';
import { formatCopies } from '../../status/verdict/verdict-words.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { noteCluster } from '../output/cluster-hint.ts';
import { printAnswer } from '../output/print-answer.ts';
import { tableLines } from '../output/text-layout.ts';

const LIST_SCHEMA = 'mirrorctl.list/1';

export const command: Command = {
  args: [],
  flags: { names: { help: 'print only the names, one per line' } },
  changes: false,
  examples: [
    { words: 'mirrorctl list', does: 'list all mirrors' },
    { words: 'mirrorctl list --names', does: 'list the names for a script' },
  ],
  notes: [],

  async run(environment, _input, flags) {
    const paths = statePathsFor(environment, flags);
    if (flags.has('names')) {
      const names = listMirrors(paths);
      const document = { schema: LIST_SCHEMA, mirrors: names.map((name) => ({ name })) };
      if (flags.has('json') || names.length > 0) printAnswer(environment, flags, document, names);
      return EXIT.ok;
    }
    const listed = await listStatuses(paths, environment);
    printAnswer(environment, flags, documentOf(listed), formatList(listed));
    if (listed.length === 0) noteCluster(environment);
    return EXIT.ok;
  },
};

export function documentOf(listed: readonly Listed[]) {
  const mirrors = listed.map((one) => {
    if ('fault' in one) {
      const { code, message, hint } = one.fault;
      return { name: one.name, error: { code, message, hint } };
    }
    const { name, active, pid, health, activity, sizeBytes, waiting } = one.status;
    const legs = one.status.legs.map(({ path }) => path);
    const unknown = one.status.unknown.filter((key) => key === 'active' || key === 'activity');
    const { copies } = one.status.verdict;
    return { name, active, pid, health, copies, activity, sizeBytes, legs, waiting, unknown };
  });
  return { schema: LIST_SCHEMA, mirrors };
}

function formatWaiting({ standby, name }: WaitingActivation): string {
  return `${standby ? 'standby, ' : ''}waits for ${printable(name)}`;
}

export function formatList(listed: readonly Listed[]): string[] {
  if (listed.length === 0) return ['there are no mirrors'];
  const rows = listed.map((one) => {
    if ('fault' in one)
      return [
        one.name,
        formatFaultState(one.fault),
        '',
        '',
        'unknown',
        printable(one.fault.message),
      ];
    const { name, health, sizeBytes, legs, waiting, verdict } = one.status;
    const doing = waiting === null ? formatActivity(one.status) : formatWaiting(waiting);
    const names = printable(shortLegNames(legs).join(' '));
    const data =
      verdict.safety === 'safe'
        ? formatCopies(verdict.copies ?? verdict.legs.length)
        : verdict.safety.replace('-', ' ');
    return [name, health.toUpperCase(), doing, formatBytes(sizeBytes), data, names];
  });
  const head = ['NAME', 'HEALTH', 'ACTIVITY', 'SIZE', 'DATA', 'LEGS'];
  return tableLines([head, ...rows], ['left', 'left', 'left', 'right', 'left', 'left']);
}
