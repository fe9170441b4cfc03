/** The whole program keeps the safety rules (simulator/PROMISES.md). `npm run model` tries more. */

import { expect, test } from 'vitest';
import { IS_SAMPLE } from '../sample.ts';
import { bundleProgram, KEEP_EAGERLY } from './bundle-program.ts';
import { formatExcuses, takeExcuses } from './excuses.ts';
import { describeOutcome, replay, runPatientSeed, runSeed, shrink } from './explore.ts';
import { KNOWN_FAILURES } from './known-failures.ts';
import { KNOWN_HISTORIES } from './known-histories.ts';
import { Machine } from './machine/machine.ts';
import { machine, machineWith } from './small-program.ts';
import { ACTIVATE } from './steps.ts';

const SEEDS_PER_TEST = IS_SAMPLE ? 3 : 25;
const FIRST_SEEDS = Array.from(
  { length: IS_SAMPLE ? 1 : 8 },
  (_, index) => 1 + index * SEEDS_PER_TEST,
);

test.each(Object.entries(KNOWN_HISTORIES))('%s', async (_, history) => {
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test.each(Object.entries(KNOWN_FAILURES))(
  'known failure: %s',
  async (_, { history, ...expected }) => {
    const outcome = await replay(machine, history.split('; '));
    expect({ check: outcome.violation?.check, message: outcome.violation?.message }).toEqual(
      expected,
    );
    expect(outcome.history.join('; ')).toBe(history);
  },
);

test('an excuse counts only in a history that needs it', async () => {
  const usesOf = async (flags) => {
    const history = `create m a --size 48k --region-size 16k${flags}; ${ACTIVATE}; damage a 0+4k; read 0+4k`;
    takeExcuses();
    expect((await replay(machine, history.split('; '))).violation).toBeNull();
    return formatExcuses('one machine', takeExcuses());
  };
  expect(await usesOf(' --no-checksums')).toContain(' 1 corruption served: ');
  expect(await usesOf('')).toContain(' 0 corruption served: ');
});

test('a block that a check has healed does not stop the clients', async () => {
  const history = `create m a b --size 48k --region-size 16k; ${ACTIVATE}; read 0+4k; damage b 16k+4k; check m`;
  const transcript: string[] = [];
  expect((await replay(machine, history.split('; '), transcript)).violation).toBeNull();
  expect(transcript.at(-1)).toMatch(/healed|repaired/);
  expect(transcript.at(-1)).not.toContain('caches');
});

test.each(FIRST_SEEDS)(
  `the ${SEEDS_PER_TEST} random histories from seed %i on break no rule`,
  async (first) => {
    for (let seed = first; seed < first + SEEDS_PER_TEST; seed += 1) {
      const outcome = await runSeed(machine, seed);
      const failure = outcome.violation && describeOutcome(await shrink(machine, outcome));
      expect(failure, `seed ${seed}`).toBeNull();
    }
  },
);

test.each([
  ['another leg is offline', `${ACTIVATE}; leg fail m b; write 0+4k; leg add m c`],
  ['another leg is gone', `leave b; ${ACTIVATE}; write 0+4k; resize m 64k; leg add m c`],
  ['the replaced leg is offline', `${ACTIVATE}; leg fail m b; write 0+4k; leg replace m b c`],
  ['recovery is paused', `${ACTIVATE}; recovery pause m; leg replace m a c`],
  ['a paused copy is needed', `${ACTIVATE}; recovery pause m; leg add m c; leg set m c --primary`],
  ['an inactive mirror needs a copy', 'leg add m c; leg set m c --primary'],
])('the advised wait ends although %s', async (_, steps) => {
  const history = `create m a b --size 48k --region-size 16k --no-checksums; ${steps}; await; status m --json`;
  const transcript: string[] = [];
  expect((await replay(machine, history.split('; '), transcript)).violation).toBeNull();
  expect(transcript.join('\n')).toMatch(/^ {2}wait m --until/m);
  const [{ legs }] = JSON.parse(transcript.at(-1)).mirrors;
  expect(legs.find(({ path }) => path === '/mnt/c')).toMatchObject({ outOfSyncRegions: 0 });
});

test('in random histories, each advised wait ends', async () => {
  for (let seed = 1; seed <= 4 * SEEDS_PER_TEST; seed += 1)
    expect((await runPatientSeed(machine, seed)).violation, `seed ${seed}`).toBeNull();
});

test('a mismatch that its sum has decided does not keep a spare waiting', async () => {
  expect(await legsAfterSpareTime('a b')).toContain('/mnt/d');
});

test.each(['a b', 'a b c'])('an undecided mismatch of %s keeps a spare waiting', async (legs) => {
  expect(await legsAfterSpareTime(`${legs} --no-checksums`)).toEqual(
    legs.split(' ').map((leg) => `/mnt/${leg}`),
  );
});

async function legsAfterSpareTime(legs: string): Promise<string[]> {
  const found = [`create m ${legs} --size 48k --region-size 16k`, 'damage a 0+4k', 'check m'];
  const gone = [ACTIVATE, 'leg add m d --spare', 'leave a', 'sleep 15', 'status m'];
  const transcript: string[] = [];
  expect((await replay(machine, [...found, ...gone], transcript)).violation).toBeNull();
  const printed = transcript.slice(transcript.indexOf('status m')).join('\n');
  return [...printed.matchAll(/^ +\d +(\/mnt\/\w)/gm)].map(([, path]) => path);
}

test('an unplugged disk with the only right block is awaited, and is good again on its return', async () => {
  const created = `create m a b --size 48k --region-size 16k; ${ACTIVATE}`;
  const fails = 'leave b; damage a 0+4k; read 0+4k; sleep 10';
  const history = `${created}; ${fails}; status m; return b; recovery skip m; leg clear m 1; sleep 5; status m`;
  const transcript: string[] = [];
  expect((await replay(machine, history.split('; '), transcript)).violation).toBeNull();
  const [, gone, back] = transcript.join('\n').split('status m\n');
  expect(gone).toMatch(/at risk.*works again: mirrorctl leg clear m b\n.*otherwise write/s);
  expect(gone).toContain('/mnt/b has failed and may have them; these bytes will be lost');
  expect(back).toContain('a had damage, now repaired. All data is safe on a and b.');
});

test('damage is repaired although the state directory has filled up since it was found', async () => {
  const found = `create m a b --size 48k --region-size 16k; ${ACTIVATE}; leg fail m b; damage a 32k+4k; read 32k+4k`;
  const full = 'fill-state 64; write 0+4k; sleep 10; free-state; deactivate m';
  const repaired = `leg clear m b; ${ACTIVATE}; sleep 5; check m --repair | yes`;
  const history = `${found}; ${full}; ${repaired}; status m`;
  const transcript: string[] = [];
  expect((await replay(machine, history.split('; '), transcript)).violation).toBeNull();
  expect(transcript.at(-1)).toContain('All data is safe on');
});

test('histories with kept extents break no rule', async () => {
  const keeping = new Machine(await bundleProgram([KEEP_EAGERLY]));
  const kept = `create m a b --size 48k --region-size 16k; ${ACTIVATE}; write 4k+4k; sleep 6; status m`;
  for (const fault of ['damage a 20k+4k', 'damage b 4k+4k', 'unreadable a 4k+4k', 'leave a']) {
    const history = `${kept}; power-cut; ${fault}; ${ACTIVATE}; sleep 1; read 0+48k`;
    const transcript: string[] = [];
    expect((await replay(keeping, history.split('; '), transcript)).violation).toBeNull();
    expect(transcript.join()).toMatch(/2\s+kept\s+marked/);
  }
  const dies = `${kept}; power-cut; ${ACTIVATE} --throttle 1B/s; leave a; deactivate m | yes`;
  const rescued = `${dies}; ${ACTIVATE} --source 1 --yes; read 0+48k`;
  const said: string[] = [];
  expect((await replay(keeping, rescued.split('; '), said)).violation).toBeNull();
  expect(said.slice(-2).join()).toMatch(/from \/mnt\/b.*serving.*read 0\+48k$/s);
  for (let seed = 1; seed <= SEEDS_PER_TEST; seed += 1)
    expect((await runSeed(keeping, seed)).violation, `seed ${seed}`).toBeNull();
});

test('a history prints the same each time, whatever has run before', async () => {
  const { history } = await runSeed(machine, 1);
  const [first, second]: [string[], string[]] = [[], []];
  await replay(machine, history, first);
  await runSeed(machine, 2);
  await replay(machine, history, second);
  expect(first.length).toBeGreaterThan(history.length);
  expect(second).toEqual(first);
});

test('a patch whose text is not in the sources is an error', async () => {
  const patch = { text: 'no source has this text', by: '' };
  await expect(bundleProgram([patch])).rejects.toThrow('contain this text 0 times');
  expect(() => machineWith([patch])).toThrow('contains this text 0 times');
});
