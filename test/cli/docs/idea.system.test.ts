/** Runs the commands on the region rules in CONTRIBUTING.md, and checks what it says of them. */
import { execa } from 'execa';
import { expect, test, vi } from 'vitest';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { IS_SAMPLE, timeLimitOf } from '../../sample.ts';
import { examplesOf, ROOT, readDocument } from './documents.ts';

// The benchmark starts dozens of processes.
vi.setConfig({ testTimeout: timeLimitOf(360_000) });

const RULES = 'npm run rules';
const COST = 'npm run bench -- first-rule';

/** Leaves out the build, which would replace the program under other tests. */
async function run(command: string): Promise<string> {
  const [, name = '', words = ''] = /^npm run (\S+)(?: -- (.*))?$/.exec(command) ?? [];
  const script = JSON.parse(readDocument('package.json')).scripts[name];
  const line = `${script.replace('bin/setup && ', '')} ${words}`;
  return (await execa('sh', ['-c', line], { cwd: ROOT })).stdout;
}

function numbersAfter(label: string, output: string): number[] {
  const [row = ''] = output.split(label)[1]?.split('\n') ?? [];
  return (row.match(/[\d.]+|NaN|Infinity/g) ?? []).map(Number);
}

test('the section shows no other commands than these', () => {
  const sections = readDocument('CONTRIBUTING.md').split(/^## /m);
  const section = sections.find((text) => text.startsWith('The region rules in the code')) ?? '';
  const steps = examplesOf(section).flat();
  expect(steps.map(({ command }) => command)).toEqual([RULES, COST]);
});

test('npm run rules shows the harm of each missing rule within 80 columns', async () => {
  const seeds = IS_SAMPLE ? 15 : 50;
  const output = await run(IS_SAMPLE ? `${RULES} -- ${seeds}` : RULES);
  expect(numbersAfter('with all region rules', output)).toEqual([seeds, 0, 0, 0]);
  expect(numbersAfter('without region rule 1', output)[1]).toBeGreaterThan(0);
  expect(numbersAfter('without region rule 2', output)[1]).toBeGreaterThan(0);
  expect(numbersAfter('without region rule 3', output)[2]).toBeGreaterThan(seeds / 2);
  const [, race] = output.split(/^region rule \d broken/m);
  expect(race).toMatch(/reads leg \d for its copy.*writes (\d+) to leg.*acknowledged write \1\n/s);
  expect(output.split('\n').filter((line) => line.length > 80)).toEqual([]);
});

testUnless(missing('fio') ?? missing('etcd'))(
  'the first rule costs few writes of the log for 200 scattered writes',
  async () => {
    const amount = IS_SAMPLE ? '--seconds 0.3 --only disk' : `--seconds 1 --only 'disk|etcd$'`;
    const output = await run(`${COST} --quick ${amount}`);
    expect(numbersAfter('disk log, QD1', output)[3], output).toBeLessThan(100);
    if (IS_SAMPLE) return;
    const [withRule, without] = numbersAfter('etcd, QD1', output).slice(3);
    expect(withRule, output).toBeLessThan(100);
    expect(without, output).toBeLessThan(100);
  },
);
