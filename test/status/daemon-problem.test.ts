/** What the status advises for a process that has locked a mirror, and does not answer. */
import { expect, test } from 'vitest';
import { formatStatus } from '../../src/cli/output/format-status.ts';
import { MirrorError, reject } from '../../src/core/errors.ts';
import { RELEASE } from '../../src/core/release.ts';
import { decodeAnswer, encodeAnswer } from '../../src/daemon/control/protocol/messages.ts';
import { buildStatus } from '../../src/status/build-status.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { observe } from './problem-scenes.ts';

function withoutQuorum(facts) {
  facts.plan = reject(new MirrorError('LOG_NO_QUORUM', 'no quorum', {}, 'start the others'));
}

test('a daemon that waits for etcd gets the advice on etcd, and is not to be killed', () => {
  const { attention } = buildStatus(observe('inactive', 'daemon-silent', withoutQuorum));
  expect(attention.status).toContain('waits for etcd: no quorum');
  expect(attention.action).toContain('start the others');
  expect(attention.action).not.toContain('kill');
});

const HERE = { attached: null, waiting: null, shouldBeActive: true, service: null };

test('after an upgrade, the status says that the old daemon is still running', () => {
  const textWith = (release) => {
    const reply = { ...JSON.parse(encodeAnswer({ status: RUNNING })), release };
    const { status } = decodeAnswer(JSON.stringify(reply));
    return formatStatus({ ...status, ...HERE, service: 'mirrorctl@m0' }).join('\n');
  };
  expect(textWith('0.8.9')).toContain(
    `still runs mirrorctl 0.8.9, but ${RELEASE} is installed; to restart it: systemctl restart mirrorctl@m0`,
  );
  expect(textWith(RELEASE)).not.toContain('still runs');
});

test.each([
  ['inactive', 'copy-planned'],
  ['inactive', 'leg-unusable'],
  ['active', 'leg-failed'],
])('a piped status prints each step once, and none that clears incidents: %s, %s', (state, id) => {
  const incidents = [
    { kind: 'crash', path: null, count: 1, at: '2027-01-01T00:00:00Z', text: 'x' },
  ];
  const status = { ...buildStatus(observe(state, id)), ...HERE, incidents };
  const text = formatStatus(status).join('\n');
  expect(status.advice).not.toEqual([]);
  const commands = status.advice.flatMap(({ text, sentence }) => text.slice(sentence.length) || []);
  for (const one of [status.verdict.step, ...commands]) expect(text.split(one)).toHaveLength(2);
  expect(text).not.toContain('acknowledge');
});

test('after a crash, the command that starts the daemon is the next step, once', () => {
  const lines = formatStatus({ ...buildStatus(observe('inactive', 'copy-planned')), ...HERE });
  const starts = lines.filter((line) => line.includes('mirrorctl activate'));
  expect(starts).toEqual(['Next: mirrorctl activate m --detach']);
});
