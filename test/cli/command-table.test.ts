/** Rules for every command in the table. */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { flagsOf } from '../../src/cli/args/common-arguments.ts';
import { COMMANDS } from '../../src/cli/command-table.ts';
import { formatUsage } from '../../src/cli/output/help-text.ts';
import { LOADER } from '../loader/options.ts';
import { Bench } from './run-command.ts';

const FLAG_NAME = /^[a-z][a-z0-9]*(-[a-z0-9]+)*$/;

test('names and aliases are unique, and no command has the name of a group', () => {
  const names = COMMANDS.flatMap(({ name, aliases }) => [name, ...aliases]);
  expect(new Set(names).size).toBe(names.length);
  const groups = names.filter((name) => name.includes(' ')).map((name) => name.split(' ')[0]);
  expect(groups.filter((group) => names.includes(group ?? ''))).toEqual([]);
});

describe.each(COMMANDS)('$name', (entry) => {
  const words = entry.name.split(' ');

  test('has a complete description', async () => {
    const { command } = await entry.load();
    expect(entry.name).toMatch(/^[a-z]+( [a-z]+)?$/);
    expect(entry.summary).toMatch(/^[A-Z].*[^.]$/);
    for (const [name, flag] of Object.entries(flagsOf(command))) {
      expect(name).toMatch(FLAG_NAME);
      expect(flag.help, name).toMatch(/[^.\s]$/);
    }
    for (const arg of command.args) {
      expect(arg.name).toMatch(/^[A-Z]+$/);
      expect(arg.help).not.toBe('');
      expect(arg.min).toBeLessThanOrEqual(arg.max);
    }
    for (const note of command.notes) expect(note).toMatch(/[.:?]$/);
  });

  test('lists all flags and arguments in its help', async () => {
    const { command } = await entry.load();
    const { code, out, aside } = await new Bench().run(...words, '--help');
    expect({ code, aside }).toEqual({ code: 0, aside: '' });
    expect(out).toContain(`Usage: ${formatUsage(entry, command)}`.slice(0, 60));
    for (const name of Object.keys(flagsOf(command))) expect(out).toContain(`--${name}`);
    for (const { name } of command.args) expect(out).toContain(name);
    for (const line of out.split('\n')) expect(line.length, line).toBeLessThanOrEqual(120);
  });

  test('fails for an unknown flag, as text and as JSON', async () => {
    const { code, out, aside } = await new Bench().run(...words, '--bogus');
    expect({ code, out }).toEqual({ code: 64, out: '' });
    expect(aside).toMatch(/^mirrorctl: unknown option: --bogus \[USAGE\]; .+\n$/);
    const asJson = await new Bench().json(...words, '--bogus');
    expect(asJson.code).toBe(64);
    expect(asJson.document).toEqual({
      error: { code: 'USAGE', message: 'unknown option: --bogus', hint: expect.any(String) },
    });
  });

  test('has -n if it changes something, and --yes if it can lose data', async () => {
    const { command } = await entry.load();
    const flags = flagsOf(command);
    expect('dry-run' in flags).toBe(command.changes);
    expect('yes' in flags).toBe(command.losesData === true);
    if (command.losesData) expect(command.changes).not.toBe(false);
  });

  test('has examples with existing flags', async () => {
    const { command } = await entry.load();
    const flags = Object.entries(flagsOf(command)).flatMap(([name, { short }]) => [
      `--${name}`,
      `-${short}`,
    ]);
    for (const example of command.examples) {
      const [first] = example.words.split(/ (?:\||>|&&|\|\|) /);
      expect(first).toMatch(new RegExp(`mirrorctl .*\\b${words.join(' ')}\\b|mirrorctl$`));
      const used = first?.replaceAll(/'.*?'/g, '').match(/ --?[a-z][a-z-]*/g) ?? [];
      for (const flag of used) expect(flags, example.words).toContain(flag.trim());
      expect(example.does).toMatch(/[^.]$/);
    }
  });

  test('names a missing argument', async () => {
    const { command } = await entry.load();
    const least = command.args.flatMap(({ name, min }) => Array(min).fill(name) as string[]);
    for (const [given, name] of least.entries()) {
      const { code, aside } = await new Bench().run(...words, ...Array(given).fill('x'));
      expect({ code, aside }).toEqual({
        code: 64,
        aside: expect.stringContaining(
          `mirrorctl: missing argument: ${name} [USAGE]; usage: mirrorctl ${entry.name}`,
        ),
      });
    }
  });

  test('fails for an unexpected argument', async () => {
    const { command } = await entry.load();
    const most = command.args.reduce((sum, { max }) => sum + max, 0);
    if (most === Infinity) {
      expect(command.args.filter(({ max }) => max === Infinity)).toHaveLength(1);
      return;
    }
    const { code, aside } = await new Bench().run(...words, ...Array(most).fill('x'), 'surplus');
    expect({ code, aside }).toEqual({
      code: 64,
      aside: expect.stringContaining('unexpected argument: surplus'),
    });
  });

  test('creates no files for --help and usage errors', async () => {
    const bench = new Bench();
    await bench.run(...words, '--help');
    await bench.run(...words, '--bogus');
    expect(existsSync(bench.paths.stateDir)).toBe(false);
  });
});

test('the descriptions of all commands load no package but meow', async () => {
  const table = path.resolve(import.meta.dirname, '../../src/cli/command-table.ts');
  const hook = `
    import { writeSync } from 'node:fs';
    export function load(url, context, next) {
      if (url.includes('/node_modules/')) writeSync(1, url.split('/node_modules/')[1] + '\\n');
      return next(url, context);
    }`;
  const program = `
    import { register } from 'node:module';
    register("data:text/javascript,${encodeURIComponent(hook)}");
    const { COMMANDS } = await import(${JSON.stringify(table)});
    for (const { load } of COMMANDS) await load();`;
  const { stdout } = await execa(process.execPath, [
    ...LOADER,
    '--input-type=module',
    '-e',
    program,
  ]);
  expect(new Set(stdout.match(/^[^/]+/gm))).toEqual(new Set(['meow']));
});
