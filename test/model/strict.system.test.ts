/** The strict model finds the known failures, and no others. `npm run model -- --strict` tries more seeds. */
import { expect, test } from 'vitest';
import { plantBugs } from './bundle-program.ts';
import { Machine } from './machine/machine.ts';
import { tryEveryAdvice } from './strict/every-advice.ts';
import { judge, kindOf } from './strict/kinds.ts';
import { KNOWN_FAILURES } from './strict/known-failures.ts';
import { ONCE_FAILED } from './strict/passing-histories.ts';
import { bundleStrictProgram } from './strict/program.ts';
import { randomHistory } from './strict/random-history.ts';
import { runHistory } from './strict/run-history.ts';
import { LAYOUTS } from './strict/steps.ts';

const PROGRAM = await bundleStrictProgram();
const machine = new Machine(PROGRAM);
const KNOWN_KINDS = KNOWN_FAILURES.map(({ kind }) => kind);

// If one of these passes now, delete its entry, and keep its history in passing-histories.ts.
test.each(KNOWN_FAILURES)('still fails: $kind', async ({ kind, history }) => {
  expect(kindOf(await runHistory(machine, history.split('; ')))).toBe(kind);
});

test('no kind is listed twice, and no exception or hang is listed', () => {
  expect(new Set(KNOWN_KINDS).size).toBe(KNOWN_KINDS.length);
  expect(KNOWN_KINDS.filter((kind) => kind.startsWith('bug:'))).toEqual([]);
});

const POWER_CUT =
  'commit 0+8k; write 3k+6k; write 16k+4k | 2; power-cut all a:all b:sectors log:pages state:all; wait';

const PASSING = {
  ...ONCE_FAILED,
  ...Object.fromEntries(
    LAYOUTS.map((layout) => [`an ordinary power cut: ${layout}`, `${layout}; ${POWER_CUT}; audit`]),
  ),
  'corruption is healed': 'local; corrupt a 4k+512; read 0+48k; wait; audit',
  'a leg returns': 'local; unplug b; commit 0+4k; stop; plug b; boot; read 0+48k; audit',
  'a destroyed leg is replaced': 'local; destroy b; commit 0+4k; audit',
  'a killed daemon loses no write': 'local; write 0+4k; kill-daemon; wait; audit',
  'a named leg wins': 'local; unplug b; commit 0+4k; stop; plug b; name a source; audit',
  'a failover and a failback': 'remote; power-cut host1; failover; commit 0+4k; failback; audit',
  ...Object.fromEntries(
    ['local', 'local3', 'remote'].map((layout) => [
      `the report has the planted blocks and the crash: ${layout}`,
      `${layout}; sleep 20; corrupt a 4k+512; corrupt a 32k+8k; check; sleep 30; commit 0+4k; kill-daemon; sleep 20; report; wait; report`,
    ]),
  ),
  'the report has the time with one copy after a failover':
    'remote; commit 0+4k; power-cut host1; failover; commit 0+4k; sleep 240; failback; mend; sleep 10; report',
  'the advised comparison of a changed leg': 'local; stop; write-directly b 36k+4k; try 0',
  'that comparison without a third leg': 'local3; stop; unplug c; write-directly b 36k+4k; try 1',
  'the former contents of a new leg are no damage': 'etcd; commit 32k+4k; destroy b; audit',
  'a rollback': 'local; backup; commit 0+4k; backup; commit 4k+4k; rollback; audit',
};

test.each(Object.entries(PASSING))('passes: %s', async (_, history) => {
  expect(await judge(machine, history.split('; '))).toMatchObject({ kind: null, message: '' });
});

// Many steps do nothing if the atlas forbids them, so this also shows that faults are really planted.
test('the first seeds pass or fail with known kinds, and exercise the mirror', async () => {
  const transcript: string[] = [];
  const kinds: (string | null)[] = [];
  for (let seed = 1; seed <= 30; seed += 1)
    kinds.push((await judge(machine, randomHistory(seed), transcript)).kind);
  expect(kinds.filter((kind) => kind !== null && !KNOWN_KINDS.includes(kind))).toEqual([]);
  expect(kinds.filter((kind) => kind === null).length).toBeGreaterThan(20);
  const countOf = (text: string): number => transcript.filter((line) => line.includes(text)).length;
  expect(countOf(': corruption')).toBeGreaterThan(15);
  for (const text of [
    ': lost write',
    ': direct write',
    '# backup restore',
    '# import',
    '  advice: ',
  ])
    expect(countOf(text), text).toBeGreaterThan(1);
});

test('each step of the advice is run, and a refusal of any of them is reported', async () => {
  const kindsOn = async (one: Machine) =>
    (await tryEveryAdvice(one, ['local', 'unplug b'], new Set())).map(({ kind }) => kind);
  expect(new Set(await kindsOn(machine))).toEqual(new Set([null]));
  // That step is not the first one, so the owner never follows it.
  const misspelled = { text: /"leg replace"(?=,\s*mirror,\s*args: \[leg,)/, by: '"leg remove"' };
  expect(await kindsOn(new Machine(plantBugs(PROGRAM, [misspelled])))).toContainEqual(
    expect.stringMatching(/^refused: leg remove/),
  );
});

test('a repair is not offered from a leg that is stale', async () => {
  const history =
    'local; corrupt a 6k+512; kill-daemon; boot; unplug b; corrupt a 19968+512; commit 512+2560; plug b; kill-daemon; try 1';
  expect((await judge(machine, history.split('; '))).kind).toBeNull();
});

test('a history prints the same each time, whatever has run before', async () => {
  const transcriptOf = async (history: string): Promise<string[]> => {
    const transcript: string[] = [];
    await judge(machine, history.split('; '), transcript);
    return transcript;
  };
  const first = await transcriptOf(`remote; ${POWER_CUT}`);
  await transcriptOf('local; fill host1 0; unplug b; commit 0+4k; power-cut all state:all');
  expect(await transcriptOf(`remote; ${POWER_CUT}`)).toEqual(first);
});

const ONE_CORRUPT_LEG = 'local; commit 16k+4k; corrupt a 20k+512; power-cut all; destroy b; boot';

test.each([
  {
    bug: 'a server does not verify what it reads',
    patches: [{ text: '&& !table.matches(offset, sums)', by: '&& false' }],
    history: 'etcd; corrupt a 0+512; read 0+48k',
    kind: 'read: corruption (no other fault, etcd)',
  },
  {
    bug: 'a resync does not save what a rescue system has written',
    patches: [{ text: 'this.#file.append(some, isBulk)', by: 'true' }],
    history: 'local; commit 0+4k; power-cut all; write-directly b 4k+4k; boot; sleep 1',
    kind: 'good copy: direct write overwritten (crash)',
  },
  {
    bug: 'the verdict vouches for every leg',
    patches: [
      {
        text: '(engine.current ?? engine.inSync).filter((leg) => {',
        by: '[0, 1].filter((leg) => { return true;',
      },
    ],
    history: 'local; unplug b; commit 0+4k',
    kind: 'status: safe with stale data (missing leg)',
  },
  {
    bug: 'a write to a part of a block discards its checksum',
    patches: [{ text: 'piece.merges = merges;', by: 'piece.merges = [];' }],
    history: 'local; corrupt a 0+512; commit 1k+512; read 0+48k',
    kind: 'read: corruption (no other fault)',
  },
  {
    bug: 'the newest checksum does not decide after a crash',
    patches: [
      {
        text: 'if (newest !== void 0 && rival === void 0) return',
        by: 'if (!isUndecided && newest !== void 0 && rival === void 0) return',
      },
    ],
    history:
      'local; unplug b; commit 16k+4k; corrupt a 20k+512; kill-daemon; plug b; boot; read 0+48k; audit',
    kind: 'status: needless grade (crash and missing leg)',
  },
  {
    bug: 'an unproven version is not graded',
    patches: [{ text: '!block.isOutdated && { grade: "unverified" }', by: 'false' }],
    history: 'local; commit 16k+4k; corrupt a 20k+512; power-cut all; destroy b; mend; read 0+48k',
    kind: 'status: safe with corruption (crash and missing leg)',
  },
  {
    bug: 'legs that both fail need the owner',
    patches: [
      { text: /why: "primary",\s*grade: "interrupted"/, by: 'why: "primary", grade: "unverified"' },
    ],
    history: 'local; write 16k+16k; power-cut all a:sectors b:sectors; wait',
    kind: 'status: needless grade (crash)',
  },
  {
    bug: 'a flush does not end the older candidates',
    patches: [
      {
        text: 'history.candidates = isUnflushed ? history.candidates + 1 : 0;',
        by: 'history.candidates += 1;',
      },
    ],
    history:
      'local; commit 16k+4k; sleep 1; commit 20k+4k; lose-write a 16k+4k; kill-daemon; destroy b; mend; read 0+48k',
    kind: 'status: safe with lost write (crash and missing leg)',
  },
  {
    bug: 'a stale leg counts with an older candidate',
    patches: [
      {
        text: 'upToDate: isUndecided && hasSum ? union(current, evidence.witnesses) : current',
        by: 'upToDate: evidence.legs',
      },
      // Otherwise the block would be named as interrupted.
      { text: /if \(shared\?\.age === \S+ && !block.isIncomplete\)/, by: 'if (false)' },
    ],
    history:
      'local3; unplug b; unplug c; commit 16k+4k; write 16k+4k; sleep 1; power-cut all a:all; plug b; plug c; boot; read 0+48k',
    kind: 'read: stale data (crash and missing leg)',
  },
  {
    bug: 'a copy confirms an unverified block',
    patches: [
      { text: 'intersection(winner.legs, witnesses) !== 0', by: 'hasSeveral(winner.legs)' },
    ],
    history:
      'local; commit 16k+4k; corrupt a 20k+512; power-cut all; destroy b; boot; replace b; boot; sleep 4; check; read 0+48k',
    kind: 'status: safe with corruption (crash and missing leg)',
  },
  {
    bug: 'a zone closes before its blocks are decided',
    patches: [
      {
        text: 'const all = table.isDamaged ? whole : [',
        by: 'const all = table.isDamaged ? whole : stateFile?.hints ? [] : [',
      },
    ],
    history:
      'local; write 16k+4k; sleep 1; power-cut all a:all; unplug b; boot; kill-daemon; boot; read 0+48k',
    kind: 'service: read error (crash and missing leg)',
  },
  {
    bug: 'a start ignores the open zones',
    patches: [
      {
        text: 'const open = stored.header.isOpen ? marked(table.openRanges)',
        by: 'const open = false ? marked(table.openRanges)',
      },
    ],
    history: 'local; write 16k+4k; power-cut all state:all; boot; read 0+48k',
    kind: 'service: read error (crash)',
  },
  {
    bug: 'legs that agree overrule a checksum in a closed zone',
    patches: [
      { text: /isUndecided = overlaps\S*\(evidence.undecided, place\)/, by: 'isUndecided = true' },
    ],
    history: 'local; corrupt all 20k+512; read 0+48k',
    kind: 'read: corruption of all legs (no other fault)',
  },
  {
    bug: 'an older candidate on one leg is not listed',
    patches: [{ text: /why: "checksum",\s*grade: "interrupted"/, by: 'why: "checksum"' }],
    history:
      'local; commit 16k+4k; lose-write a 16k+4k; power-cut all state:all; unplug b; boot; read 0+48k',
    kind: 'read: lost write (crash and missing leg)',
  },
  {
    bug: 'a write to a part of a block ends its grade',
    patches: [
      { text: 'trust.endGrades(piece)', by: 'trust.endGrades(this.#state.blocksOf([piece])[0])' },
    ],
    history: `${ONE_CORRUPT_LEG}; read 0+48k; commit 22k+512; read 0+48k`,
    kind: 'read: corruption (crash and missing leg)',
  },
  {
    bug: 'a decision gets its checksum before its grade is durable',
    patches: [{ text: 'return grades.length > 0 && !this.#state.isReadOnly', by: 'return false' }],
    history: `${ONE_CORRUPT_LEG}; read 20k+4k | 4; kill-daemon; boot; read 0+48k`,
    kind: 'read: corruption (crash and missing leg)',
  },
  {
    bug: 'a decision does not rewrite the losers',
    patches: [{ text: 'if (all.every(({ wrong }) => wrong === 0) ||', by: 'if (true ||' }],
    history: 'local; write 16k+4k; sleep 1; power-cut all a:all; boot; read 16k+4k; wait',
    kind: 'no owner: out-of-sync (crash)',
  },
  {
    bug: 'a crash is reported after a deactivation',
    patches: [{ text: 'if (this.#hasCrashed) this.#host.report', by: 'this.#host.report' }],
    history: 'local; stop; boot; audit',
    kind: 'report: time of a crash (no other fault)',
  },
  {
    bug: 'the record needs a free block',
    patches: [{ text: 'needed <= before.slotBytes', by: 'false' }],
    history: 'local3; fill host1 0; unplug c; commit 45k+512',
    kind: 'service: write error (full system disk)',
  },
])('a new kind is reported if $bug', async ({ patches, history, kind }) => {
  const planted = new Machine(plantBugs(PROGRAM, patches));
  expect((await judge(planted, history.split('; '))).kind).toBe(kind);
  expect(KNOWN_KINDS).not.toContain(kind);
  expect((await judge(machine, history.split('; '))).kind).not.toBe(kind);
});
