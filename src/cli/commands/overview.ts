/** `mirrorctl` without a command: lists the mirrors and suggests next steps. */

import { EXIT } from '../../core/errors.ts';
import { type Listed, listStatuses } from '../../mirror/mirror.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { noteCluster } from '../output/cluster-hint.ts';
import { printAnswer } from '../output/print-answer.ts';
import { twoColumns } from '../output/text-layout.ts';
import { documentOf, formatList } from './list.ts';

export const command: Command = {
  args: [],
  flags: {},
  changes: false,
  examples: [],
  notes: [],

  async run(environment, _input, flags) {
    const listed = await listStatuses(statePathsFor(environment, flags), environment);
    const steps = nextSteps(listed);
    const next = steps.map(([words]) => words);
    const lines = [...formatList(listed), '', 'next:', ...twoColumns(steps, Infinity, '  ')];
    printAnswer(environment, flags, { ...documentOf(listed), next }, lines);
    if (listed.length === 0) noteCluster(environment);
    return EXIT.ok;
  },
};

type Step = readonly [words: string, does: string];

const STEPS_SHOWN = 3;

/** The most urgent step first. */
function nextSteps(listed: readonly Listed[]): Step[] {
  const known = listed.flatMap((one) => ('status' in one ? [one.status] : []));
  const unhealthy = known.find(({ active, health }) => active && health !== 'ok');
  const inactive = known.find(({ active }) => !active);
  const [first] = known;
  const steps: (Step | false | undefined)[] = [
    unhealthy && [`mirrorctl status ${unhealthy.name}`, 'show the problem and how to fix it'],
    inactive && [`mirrorctl activate ${inactive.name} --detach`, 'start it in the background'],
    first && ['mirrorctl tui', 'open the dashboard'],
    first && !unhealthy && [`mirrorctl status ${first.name}`, 'show whether its data is safe'],
    ['mirrorctl create NAME LEG LEG', 'define a mirror'],
    ['mirrorctl demo', 'demonstrate a mirror on temporary files'],
    ['mirrorctl tui', 'open the dashboard, which can also create one'],
  ];
  const fitting = steps.filter((step): step is Step => Array.isArray(step));
  return [...fitting.slice(0, STEPS_SHOWN), ['mirrorctl help', 'list the everyday commands']];
}
