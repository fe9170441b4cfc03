/** With several machines, the whole program keeps the safety rules. `npm run model -- --machines` tries more. */
import { expect, test } from 'vitest';
import { replay } from './explore.ts';
import { KNOWN_HISTORIES } from './several-machines/known-histories.ts';
import { machine, machineWith } from './small-program.ts';

test.each(Object.entries(KNOWN_HISTORIES))('%s', async (_, history) => {
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

async function transcriptOf(history: string): Promise<string> {
  const transcript: string[] = [];
  expect((await replay(machine, history.split('; '), transcript)).violation).toBeNull();
  return transcript.join('\n');
}

test('the step convert moves the log into etcd, and back', async () => {
  const history = KNOWN_HISTORIES['a mirror survives a failover between its conversions'];
  expect(await transcriptOf(history)).toMatch(/convert m .* --log etcd:.*convert m .* --log disk/s);
});

test('a disk that was taken offline after its errors is not cleared first', async () => {
  const history = KNOWN_HISTORIES['a dead disk that was taken offline is replaced first'];
  expect((await transcriptOf(history)).match(/step: .*/g)).toEqual([
    expect.stringContaining('mirrorctl leg replace m'),
  ]);
});

test('a history prints the same each time, whatever has run before', async () => {
  const history = KNOWN_HISTORIES['a bad sector after a failover is not called lost'];
  const first = await transcriptOf(history);
  await transcriptOf(KNOWN_HISTORIES['a dead disk in a cluster hardly delays clients']);
  expect(await transcriptOf(history)).toBe(first);
});

test.each([
  {
    bug: 'a leg that is being connected does not count',
    patch: { text: ' && state.connection.problem !== null) return false', by: ') return false' },
    history: 'data is not at risk while a new daemon connects its legs',
    check: 'alarm',
  },
  {
    bug: 'a dead disk is to be tried again first',
    patch: { text: /replacing\(place\),\s+(?=step\("if the disk works again, it)/, by: 'tryNow, ' },
    history: 'a dead disk in a cluster hardly delays clients',
    check: 'first step',
  },
  {
    bug: 'what a server says of its shutdown is ignored',
    patch: { text: /entry\.outageMs >= \d+/, by: 'false' },
    history: 'a server that shuts down hardly delays clients',
    check: 'wait',
  },
  {
    bug: 'the lost cache of a remote leg is not reported',
    patch: { text: 'this.#host.cacheLost(effect.isCertain);', by: '' },
    history: 'a remote leg gets again what its host has lost',
    check: 'verdict',
  },
  {
    bug: 'a server does not verify what it reads',
    patch: { text: '&& !table.matches(offset, sums)', by: '&& false' },
    history: 'rot on either leg is not read',
    check: 'wrong read',
  },
  {
    bug: 'a server verifies nothing during a takeover',
    patch: { text: '&& !table.matches(offset, sums)', by: '&& false' },
    history: 'a takeover copies no rot',
    check: 'last copy',
  },
  {
    bug: 'a write to a part of a block gives rot a checksum',
    patch: { text: 'damaged === 0 ? after :', by: 'true ? after :' },
    history: 'a write beside rot does not hide it',
    check: 'wrong read',
  },
  {
    bug: 'a crash discards the checksums of a server',
    patch: { text: 'isOpen && isWrittenLater(leg,', by: 'isOpen || isWrittenLater(leg,' },
    history: 'a server that was killed serves no rot',
    check: 'wrong read',
  },
] as const)('it is detected if $bug', async ({ patch, history, check }) => {
  const planted = machineWith([patch]);
  const { violation } = await replay(planted, KNOWN_HISTORIES[history].split('; '));
  expect(violation?.check, violation?.message).toBe(check);
});
