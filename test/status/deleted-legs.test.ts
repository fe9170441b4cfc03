/** When a deleted leg, which the daemon keeps open, may be the last good copy of some data. */
import { expect, test } from 'vitest';
import { formatStatus } from '../../src/cli/output/format-status.ts';
import { buildStatus } from '../../src/status/build-status.ts';
import { observe } from './problem-scenes.ts';

const BLOCK = [{ offset: 1_048_576, length: 4096 }];

const deleteLeg = ({ targets }) => targets.fill({ leadsTo: 'gone', isDeleted: true }, 1, 2);
const record =
  (legs, damage) =>
  ({ engine }) => {
    for (const leg of legs) engine.legs[leg].damage = { ...engine.legs[leg].damage, ...damage };
  };
const corruptOthers = record([0, 2], { wrong: BLOCK });
const statusOf = (...causes) => buildStatus(observe('active', deleteLeg, ...causes));

test.each([
  ['it is stale in another region', 'out-of-sync', corruptOthers],
  ['it is offline', 'leg-failed', corruptOthers],
  ['its record only suspects the block', record([1], { suspect: BLOCK }), corruptOthers],
  ['it has a bad sector near the block', record([1], { unreadable: BLOCK }), corruptOthers],
  ['no leg can read the block', 'out-of-sync', 'bytes-unreadable'],
  ['the legs differ', 'legs-differ'],
  ['it is held', 'leg-held'],
  ['it may verify a block', 'out-of-sync', record([1], { unverified: BLOCK, unexplained: BLOCK })],
])('a deleted leg may be the last good copy if %s', (_, ...causes) => {
  const { problems, verdict } = statusOf(...causes);
  expect(problems).toContain('legs-deleted');
  expect(verdict.safety).not.toBe('safe');
});

test.each([
  ['the other legs are good', 'out-of-sync'],
  ['one other leg has the block', record([0], { wrong: BLOCK })],
  ['the block is corrupt on it, too', record([0, 1, 2], { wrong: BLOCK })],
])('a deleted leg is not needed if %s', (_, ...causes) => {
  expect(statusOf(...causes).problems).not.toContain('legs-deleted');
});

test.each(['legs-differ', 'leg-held'])('with %s, no repair by checksums is advised', (id) => {
  const { verdict, attention } = statusOf(id);
  expect(verdict.problem).toBe('legs-deleted');
  expect(attention.action).toContain('/proc/4711/fd');
  expect(attention.action).not.toMatch(/--repair($|;)/);
});

test.each([null, 'mirrorctl@m'])('an old daemon with that copy is not restarted: %s', (service) => {
  const here = { attached: null, waiting: null, shouldBeActive: true, service };
  const status = { ...statusOf(corruptOthers), ...here, daemonRelease: '0.8.9' };
  const text = formatStatus(status).join('\n');
  expect(text).toContain('still runs mirrorctl 0.8.9');
  expect(text).not.toMatch(/systemctl restart|mirrorctl deactivate/);
});
