import { expect, test } from 'vitest';
import { rewordForService } from '../../src/state-dir/service-unit.ts';

const reword = (advice: string): string =>
  rewordForService(advice, (name) =>
    name === 'm-1' ? { unit: 'mirrorctl@m-1', isBypassed: false } : null,
  );

test.each([
  ['mirrorctl activate m-1', 'systemctl start mirrorctl@m-1'],
  ['to start: mirrorctl activate m-1 --detach; or', 'to start: systemctl start mirrorctl@m-1; or'],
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
])('with an enabled service, `%s` becomes `%s`', (advice, reworded) => {
  expect(reword(advice)).toBe(reworded);
  expect(reword(reworded)).toBe(reworded);
});

test.each([
  'mirrorctl activate m-2 --detach',
  'mirrorctl activate m-1 --read-only --source 0',
  'mirrorctl activate m-1 --take-over',
  'mirrorctl activate m-1 -n',
])('`%s` stays', (advice) => {
  expect(reword(advice)).toBe(advice);
});

test('a daemon that runs beside the service is deactivated first', () => {
  const advice = 'mirrorctl deactivate m && mirrorctl activate m --detach';
  expect(rewordForService(advice, () => ({ unit: 'mirrorctl@m', isBypassed: true }))).toBe(
    'mirrorctl deactivate m && systemctl restart mirrorctl@m',
  );
});
