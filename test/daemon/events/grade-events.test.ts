import { expect, test } from 'vitest';
import type { Notice } from '../../../src/daemon/events/event-text.ts';
import { GradeEvents } from '../../../src/daemon/events/grade-events.ts';
import { usedAs } from '../../../src/mirror/affected-files/owner-report.ts';

const block = (index: number) => ({ offset: index * 4096, length: 4096 });
const FILE = {
  ...usedAs('file'),
  paths: ['/a.jpg'],
  partition: null,
  partitionName: null,
  content: 'ext4',
};
const search = async () => [{ ...block(0), owners: [FILE] }];

test.each(['unverified', 'interrupted'] as const)(
  'a burst of %s blocks is one event with their files, and later ones are reported at the end',
  async (grade) => {
    const notices: Notice[] = [];
    const events = new GradeEvents('m', (what) => notices.push(what));
    const note = (index: number) =>
      events.note({ event: 'blocksGraded', grade, ranges: [block(index)] });
    for (let index = 0; index < 1000; index += 1) note(2 * index);
    expect(await events.catchUp([], search)).toBe(true);
    note(1);
    expect(await events.catchUp([], search)).toBe(false);
    events.end();
    expect(notices).toMatchObject([
      {
        event: `blocks-${grade}`,
        text: expect.stringContaining('(/a.jpg)'),
        fields: { blocks: 1000 },
      },
      { event: `blocks-${grade}`, fields: { ranges: '4096+4096' } },
    ]);
  },
);

test('the files of blocks that an earlier activation has left unverified are found without an event', async () => {
  const events = new GradeEvents('m', () => expect.unreachable());
  expect(await events.catchUp([block(0)], search)).toBe(true);
  expect(events.unverifiedOwners).toEqual(await search());
});

test('an interrupted write to a file is a warning that asks to verify the file', async () => {
  const notices: Notice[] = [];
  const events = new GradeEvents('m', (what) => notices.push(what));
  events.note({ event: 'blocksGraded', grade: 'interrupted', ranges: [block(0)] });
  await events.catchUp([], search);
  const text = expect.stringMatching(/\/a\.jpg.*verify that file/);
  expect(notices).toMatchObject([{ kind: 'warning', text, fields: { files: 1 } }]);
});
