/** Checks that the steps of a status are the commands of its text, as a shell reads that. */

import { execFileSync } from 'node:child_process';
import { expect } from 'vitest';
import { flagsOf } from '../../src/cli/args/common-arguments.ts';
import { checkArguments, parseArguments } from '../../src/cli/args/parse-arguments.ts';
import { COMMANDS } from '../../src/cli/command-table.ts';
import { findCommand } from '../../src/cli/main.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';

const QUOTED = /\\.|'[^']*'/gs;
const PROGRAM = /(?<=^|: |then )(mirrorctl|systemctl|kill|losetup|truncate|chown|rm|env|dd) /;
/** A shell would only split them at the spaces. */
const PLAIN_WORDS = /^\w+( [\w./:=,-]+)+$/;
const PLACEHOLDER = /^(LEG|NEW|PATH|PLACE|SIZE)$/;

export async function expectStepsOfText({ attention, advice }: MirrorStatus): Promise<void> {
  expect(advice.map(({ text }) => text).join('; ')).toBe(attention.action);
  for (const { text, command, commands } of advice) {
    const unquoted = text.replaceAll(QUOTED, (part) => '_'.repeat(part.length));
    expect(unquoted, 'several steps in one').not.toContain('; ');
    const start = unquoted.search(PROGRAM);
    const typed = start < 0 ? [] : readWithShell(text.slice(start));
    const filled = (fill: (word: string) => unknown) =>
      typed.map((words) => words.map((word) => (PLACEHOLDER.test(word) ? fill(word) : word)));
    expect(commands, text).toEqual(filled((placeholder) => ({ placeholder })));
    const own = typed.filter(([program]) => program === 'mirrorctl');
    const [first] = own.length === typed.length ? filled(() => '') : [];
    expect(command, text).toEqual(first?.slice(1) ?? null);
    for (const words of own) await parse(words.slice(1));
  }
}

/** The words of each command of the line. */
export function readWithShell(line: string): string[][] {
  const commands = line.split(' && ');
  if (commands.every((one) => PLAIN_WORDS.test(one))) return commands.map((one) => one.split(' '));
  const script = commands.map((one) => `printf '%s\\0' ${one}; echo`);
  const printed = execFileSync('sh', ['-c', script.join('\n')], { encoding: 'utf8' });
  return printed
    .split('\0\n')
    .slice(0, -1)
    .map((one) => one.split('\0'));
}

async function parse(words: string[]): Promise<void> {
  const found = findCommand(words, COMMANDS);
  if (found.kind !== 'command') throw new Error(`no command: ${words.join(' ')}`);
  const { command } = await found.entry.load();
  checkArguments(command.args, parseArguments(found.rest, flagsOf(command)).input, '');
}
