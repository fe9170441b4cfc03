import { expect, test } from 'vitest';
import { type CommandWords, command, formatAdvice, step } from '../../src/core/advice.ts';
import { MirrorError } from '../../src/core/errors.ts';
import { ANY_LEG, commandOf, commandTo, operationOf } from '../../src/core/operation.ts';
import { buildStatus } from '../../src/status/build-status.ts';
import type { MirrorView } from '../../src/status/mirror-view.ts';
import { advise } from '../../src/status/planner.ts';
import { HOME } from '../state-dir/example-definition.ts';
import { observe } from './problem-scenes.ts';

const legs = ['/a', '/b'].map((path) => ({ path, offsetBytes: 0 }));
const HEALTHY = {
  definition: { ...HOME, name: 'm', legs, readOnly: false, readPolicy: 'queue' },
  isActive: true,
  isReadOnly: false,
  syncState: { primary: 0, online: [0, 1], inSync: [0, 1] },
  check: 'none',
  awaitsLeg: false,
  obstacle: null,
};
const ETCD = { ...HEALTHY.definition, log: { type: 'etcd' } };
const REPAIR = commandTo.check('m', { repair: true });
const NAME_SOURCE = step('choose: ', commandTo.activate('m', { source: ANY_LEG }));
const CHANGED = new MirrorError('LEG_CHANGED', 'changed', {}, [NAME_SOURCE]);

function advised(facts: object, ...commands: CommandWords[]): string {
  const wanted = commands.map((one) => step('', one));
  return formatAdvice(advise({ ...HEALTHY, ...facts } as MirrorView, wanted).action);
}

test.each<[string, object, CommandWords, string]>([
  ['keeps a step that works', {}, commandTo.remove('m', 'a'), 'mirrorctl leg remove m a'],
  [
    'drops the removal of the only leg in sync',
    { syncState: { primary: 0, online: [0, 1], inSync: [0] } },
    commandTo.remove('m', 'a'),
    '',
  ],
  [
    'makes a read-only mirror writable before a repair',
    { isReadOnly: true },
    REPAIR,
    'to change or repair it, allow writes first: mirrorctl deactivate m && mirrorctl activate m --read-write --detach',
  ],
  [
    'waits for a running check',
    { check: 'running' },
    REPAIR,
    'mirrorctl wait m --until idle && mirrorctl check m --repair',
  ],
  [
    'lets the start that a repair needs overrule the setting degraded',
    { definition: ETCD, isActive: false, awaitsLeg: true },
    REPAIR,
    'mirrorctl activate m --degraded auto --detach && mirrorctl check m --repair',
  ],
  [
    'removes what keeps the mirror from starting before a change',
    { isActive: false, obstacle: { error: CHANGED, remedies: [] } },
    commandTo.clear('m', 'b'),
    'choose: mirrorctl activate m --source LEG --detach',
  ],
  [
    'leaves a command for another mirror alone',
    { isReadOnly: true },
    commandTo.clear('other', 'b'),
    'mirrorctl leg clear other b',
  ],
])('advice %s', (_, facts, wanted, expected) => {
  expect(advised(facts, wanted)).toBe(expected);
});

test.each([
  commandTo.activate('m', { degraded: 'auto', readOnly: true, source: '--yes' }),
  commandTo.replace('m', '/a; mirrorctl activate m'),
  commandTo.check('m', { repair: true, from: ANY_LEG, regions: '1-2' }),
])('a command is read as the operation that spells it: %#', (...words) => {
  expect(commandOf(operationOf(words))).toEqual(words);
});

test('a command with an unknown flag is no operation, so it is never spelled without that flag', () => {
  expect(operationOf(command`mirrorctl activate m --take-over`)).toBeNull();
});

test.each(['active', 'inactive'])(
  'a damaged leg that is being replaced needs no repair: %s',
  (state) => {
    const seen = observe(state, 'leg-damaged');
    expect(buildStatus(seen).attention.action).toContain('--repair');
    const leg = seen.damage.legs.findIndex(({ damage }) => damage.wrong.length > 0);
    const staged = seen.definition.legs.map((one, at) =>
      at === leg ? { ...one, stage: 'leaving' } : one,
    );
    const syncState = seen.engine ?? seen.syncState;
    syncState.inSync = syncState.inSync.filter((one) => one !== leg + 1);
    const replacing = { ...seen, definition: { ...seen.definition, legs: staged } };
    expect(buildStatus(replacing).attention.action).not.toContain('--repair');
  },
);
