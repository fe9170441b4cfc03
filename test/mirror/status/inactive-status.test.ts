/** The next step that the status of an inactive mirror offers. */
import { expect, test } from 'vitest';
import { accept, MirrorError, reject } from '../../../src/core/errors.ts';
import { inactiveStatus } from '../../../src/mirror/status/inactive-status.ts';
import { readDefinition } from '../../../src/state-dir/definition-file.ts';
import { Bench } from '../../cli/run-command.ts';

test.each([
  { changedLegs: [1], action: 'to overwrite it: mirrorctl leg clear m b.img' },
  {
    changedLegs: [0, 1],
    action: 'to continue with one leg as it is: mirrorctl activate m --source LEG --detach',
  },
])('if legs $changedLegs were changed by others, it offers "$action"', async (expected) => {
  const bench = new Bench();
  bench.legs(1024 * 1024);
  await bench.run('create', 'm', 'a.img', 'b.img');
  const { changedLegs, action } = expected;
  const { attention } = inactiveStatus(bench.paths, {
    definition: readDefinition(bench.paths, 'm'),
    faults: [0, 1].map((leg) =>
      changedLegs.includes(leg)
        ? { code: 'diverged' as const, text: 'was changed by others' }
        : null,
    ),
    changedLegs,
    syncState: { primary: 0, online: [0, 1], inSync: changedLegs.includes(0) ? [] : [0] },
    stateFile: accept(null),
    plan: reject(new MirrorError('LEG_UNREACHABLE', 'not needed here')),
    primary: 0,
    nodes: [],
    readCleanRegions: () => expect.unreachable(),
    predict: () => expect.unreachable(),
  });
  expect(attention.action).toBe(action);
});
