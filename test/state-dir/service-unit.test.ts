import { expect, test } from 'vitest';
import { type Advice, command, formatAdvice, step } from '../../src/core/advice.ts';
import { describeAdvice } from '../../src/schema/status/advice-step.ts';
import { withServiceCommands } from '../../src/state-dir/service-unit.ts';

const serviceOf = (name: string) =>
  name === 'm-1' ? { unit: 'mirrorctl@m-1', isBypassed: false, degraded: 'no' } : null;
function adviceOf(line: string): Advice {
  const word = (one: string) => (one === 'LEG' ? { placeholder: one } : one);
  return [step('', ...line.split(' && ').map((one) => one.split(' ').map(word)))];
}
const reword = (line: string) => formatAdvice(withServiceCommands(adviceOf(line), serviceOf));

test.each([
  ['mirrorctl activate m-1', 'systemctl start mirrorctl@m-1'],
  [
    'mirrorctl activate m-1 --detach && mirrorctl check m-1',
    'systemctl start mirrorctl@m-1 && mirrorctl check m-1',
  ],
  [
    'mirrorctl deactivate m-1 && mirrorctl activate m-1 --detach',
    'systemctl restart mirrorctl@m-1',
  ],
  [
    'mirrorctl activate m-1 --source LEG --yes',
    'systemctl stop mirrorctl@m-1 && mirrorctl activate m-1 --source LEG --yes --detach && mirrorctl deactivate m-1 --yes && systemctl start mirrorctl@m-1',
  ],
  [
    'mirrorctl activate m-1 --degraded auto --detach',
    'systemctl stop mirrorctl@m-1 && mirrorctl set m-1 degraded=auto && systemctl start mirrorctl@m-1 && mirrorctl set m-1 degraded=no; if that has failed or was interrupted, protect the next boot: mirrorctl set m-1 degraded=no',
  ],
  [
    'mirrorctl activate m-1 --degraded auto --source 1 --yes --detach',
    'systemctl stop mirrorctl@m-1 && mirrorctl activate m-1 --degraded auto --source 1 --yes --detach && mirrorctl deactivate m-1 --yes && mirrorctl set m-1 degraded=auto && systemctl start mirrorctl@m-1 && mirrorctl set m-1 degraded=no; if that has failed or was interrupted, protect the next boot: mirrorctl set m-1 degraded=no',
  ],
])('with an enabled service, `%s` becomes `%s`', (advice, reworded) => {
  expect(reword(advice)).toBe(reworded);
  const once = withServiceCommands(adviceOf(advice), serviceOf);
  expect(withServiceCommands(once, serviceOf)).toBe(once);
});

test.each([
  'mirrorctl activate m-2 --detach',
  'mirrorctl activate m-1 --read-only --source 0',
  'mirrorctl activate m-1 --take-over',
  'mirrorctl activate m-1 -n',
])('`%s` stays', (advice) => {
  expect(reword(advice)).toBe(advice);
});

test('a start without a leg ends with the value of `degraded` that the mirror had', () => {
  const alone = step('', command`mirrorctl activate m --degraded auto --detach`);
  const service = { unit: 'mirrorctl@m', isBypassed: false, degraded: 'wait' };
  expect(formatAdvice(withServiceCommands([alone], () => service))).toMatch(
    /start mirrorctl@m && mirrorctl set m degraded=wait; if that has failed.* degraded=wait$/,
  );
});

test('a daemon that runs beside the service is deactivated first', () => {
  const restart = step('', command`mirrorctl deactivate m`, command`mirrorctl activate m --detach`);
  const advice = withServiceCommands([restart], () => ({
    unit: 'mirrorctl@m',
    isBypassed: true,
    degraded: 'no',
  }));
  expect(describeAdvice(advice)).toMatchObject([
    { text: 'mirrorctl deactivate m && systemctl restart mirrorctl@m', command: null },
  ]);
});

test('a step that uses systemctl is no command of mirrorctl, and the other steps stay', () => {
  const path = '/a; mirrorctl activate m-1; b';
  const advice = [
    step(`restore '${path}'`),
    step('or: ', command`mirrorctl leg clear m-1 ${path}`),
    step('or: ', command`mirrorctl activate m-1 --source LEG --detach`),
  ];
  const reworded = withServiceCommands(advice, serviceOf);
  expect(reworded.slice(0, 2)).toEqual(advice.slice(0, 2));
  expect(describeAdvice(reworded)[2]).toMatchObject({
    text: `or: ${reword('mirrorctl activate m-1 --source LEG --detach')}`,
    command: null,
  });
  expect(reworded[2]?.commands[1]).toContainEqual({ placeholder: 'LEG' });
  expect(withServiceCommands(reworded, serviceOf)).toBe(reworded);
});
