/**
 * Runs a command line: finds the command, parses its arguments, reports errors and returns the exit
 * code. Global flags may stand before the name of the command and inside it:
 *
 *   --state-dir /x  log  --json  dump  m0.log --runs       rest: --state-dir /x --json m0.log --runs
 *                   └──── log dump ────┘
 */

import { EXIT, type ExitCode, MirrorError } from '../core/errors.ts';
import { nearestWord } from '../core/nearest-word.ts';
import { operationsIn } from '../core/operation.ts';
import { RELEASE } from '../core/release.ts';
import { locateMirror } from '../state-dir/locate-daemon.ts';
import { findStatePaths } from '../state-dir/paths.ts';
import { servicesIn, withServiceCommands } from '../state-dir/service-unit.ts';
import { flagsOf, GLOBAL_FLAGS } from './args/common-arguments.ts';
import { adviseOurForm } from './args/other-tools.ts';
import {
  assignArguments,
  checkArguments,
  type Flags,
  parseArguments,
  readFlag,
  usageError,
} from './args/parse-arguments.ts';
import { isFlag } from './args/tokenize.ts';
import type { CommandEntry } from './command.ts';
import { type Environment, expandHome } from './environment.ts';
import { withClusterHint } from './output/cluster-hint.ts';
import {
  formatCommandHelp,
  formatCommandList,
  formatFirstHelp,
  formatUsage,
} from './output/help-text.ts';
import { printAnswer } from './output/print-answer.ts';
import { reportError } from './output/report-error.ts';
import { forTerminal } from './output/terminal-text.ts';

/** Runs when no command is given. */
const OVERVIEW = 'overview';

export async function main(
  words: readonly string[],
  environment: Environment,
  table: readonly CommandEntry[],
): Promise<ExitCode> {
  const isJson = hasSwitch(words, '--json');
  const shown = forTerminal(environment, { isJson, noColour: hasSwitch(words, '--no-color') });
  try {
    return await dispatch(words, shown, table);
  } catch (error) {
    return reportError(error, isJson, shown);
  }
}

async function dispatch(
  words: readonly string[],
  environment: Environment,
  table: readonly CommandEntry[],
): Promise<ExitCode> {
  const found = findCommand(words, table);
  if (found.kind === 'command')
    return await runCommand(found.entry, found.rest, environment, table);

  const { flags } = parseArguments(found.rest, GLOBAL_FLAGS);
  if (flags.has('version')) return printVersion(environment, flags);
  const [asksHelp, asJson] = [flags.has('help'), flags.has('json')];
  if (found.kind === 'group') {
    const members = commandsOfGroup(found.name, table);
    if (asJson && !asksHelp) throw missingCommand(found.name, members);
    environment.print(formatCommandList(members, asJson, environment.columns()));
    // A script whose subcommand is an empty variable must still fail.
    return asksHelp ? EXIT.ok : EXIT.usage;
  }
  if (asksHelp) {
    const columns = environment.columns();
    environment.print(
      asJson ? formatCommandList(table, true, columns) : formatFirstHelp(table, columns),
    );
    return EXIT.ok;
  }
  const overview = table.find(({ name }) => name === OVERVIEW);
  if (overview === undefined) throw missingCommand('', table);
  return await runCommand(overview, found.rest, environment, table);
}

async function runCommand(
  entry: CommandEntry,
  rest: readonly string[],
  environment: Environment,
  table: readonly CommandEntry[],
): Promise<ExitCode> {
  const { command } = await entry.load();
  const expandPath = (word: string): string => expandHome(word, environment);
  const { input, flags } = parseArguments(rest, flagsOf(command), expandPath);
  if (flags.has('version')) return printVersion(environment, flags);
  if (flags.has('help')) {
    environment.print(formatCommandHelp(entry, command, flags.has('json'), environment.columns()));
    return EXIT.ok;
  }
  if (command.dashboard?.guides && input.length === 0 && environment.canAsk) {
    const { guide } = await import('./dashboard/open-dashboard.ts');
    if (await guide(environment, flags, table, entry)) return EXIT.ok;
  }
  checkArguments(
    command.args,
    input,
    formatUsage(entry, command),
    adviseOurForm(entry.name, input),
  );
  const assigned = assignArguments(command.args, input, expandPath);
  // meow has erased them. Only the first one returns, because a hook or URI may contain a secret.
  environment.showArguments?.([...entry.name.split(' '), ...input.slice(0, 1)]);
  try {
    return await command.run(environment, assigned, flags, table);
  } catch (error) {
    if (!(error instanceof MirrorError)) throw error;
    throw await withFinalHint(withClusterHint(error, environment), environment, flags);
  }
}

async function withFinalHint(
  raw: MirrorError,
  { env, cwd, uid }: Environment,
  flags: Flags,
): Promise<MirrorError> {
  if (operationsIn(...raw.advice).length === 0) return raw;
  const inputs = { stateDir: flags.value('state-dir'), env, cwd, uid };
  const { withPlannedHint } = await import('../mirror/plan-hint.ts');
  const error = await withPlannedHint(raw, (name) => locateMirror(inputs, name));
  if (uid !== 0) return error;
  return error.withHint(withServiceCommands(error.advice, servicesIn(findStatePaths(inputs))));
}

function missingCommand(group: string, members: readonly CommandEntry[]): MirrorError {
  const names = members.filter(({ hidden }) => hidden !== true).map(({ name }) => name);
  const message = group === '' ? 'missing command' : `missing subcommand of ${group}`;
  return usageError(message, `use ${names.join(', ')}`);
}

function printVersion(environment: Environment, flags: Flags): ExitCode {
  printAnswer(environment, flags, { version: RELEASE }, [`mirrorctl ${RELEASE}`]);
  return EXIT.ok;
}

/** Works without parsing, because errors of the parser are printed as JSON, too. */
function hasSwitch(words: readonly string[], name: string): boolean {
  const end = words.indexOf('--');
  return (end < 0 ? words : words.slice(0, end)).includes(name);
}

type FoundCommand =
  | { readonly kind: 'command'; readonly entry: CommandEntry; readonly rest: readonly string[] }
  /** `mirrorctl log`: the first word of several commands. */
  | { readonly kind: 'group'; readonly name: string; readonly rest: readonly string[] }
  | { readonly kind: 'none'; readonly rest: readonly string[] };

/** Throws USAGE. */
export function findCommand(
  words: readonly string[],
  table: readonly CommandEntry[],
): FoundCommand {
  const first = takeWord(words);
  if (first.word === null) return { kind: 'none', rest: first.rest };
  const single = entryNamed(first.word, table);
  if (single !== undefined) return { kind: 'command', entry: single, rest: first.rest };

  const members = commandsOfGroup(first.word, table);
  if (members.length === 0) throw unknownCommand(first.word, table);
  const second = takeWord(first.rest);
  if (second.word === null) return { kind: 'group', name: first.word, rest: first.rest };
  const pair = entryNamed(`${first.word} ${second.word}`, table);
  if (pair === undefined) throw unknownCommand(`${first.word} ${second.word}`, members);
  return { kind: 'command', entry: pair, rest: second.rest };
}

/** The commands whose first word is `group`. */
function commandsOfGroup(group: string, table: readonly CommandEntry[]): readonly CommandEntry[] {
  return table.filter(({ name }) => name.startsWith(`${group} `));
}

function entryNamed(name: string, table: readonly CommandEntry[]): CommandEntry | undefined {
  return table.find((entry) => entry.name === name || entry.aliases.includes(name));
}

/**
 * Splits `words` into the first one that is neither a global flag nor its value, and the others.
 */
function takeWord(words: readonly string[]): { word: string | null; rest: readonly string[] } {
  let index = 0;
  while (index < words.length) {
    const word = words[index] ?? '';
    if (!isFlag(word)) return { word, rest: words.toSpliced(index, 1) };
    if (word === '--') break;
    index += readFlag(words.slice(index), GLOBAL_FLAGS).taken;
  }
  return { word: null, rest: words };
}

/** What other tools call the commands. */
const OTHER_NAMES: ReadonlyMap<string, string> = new Map([
  ['ls', 'list'],
  ['mount', 'attach'],
  ['umount', 'detach'],
  ['unmount', 'detach'],
  ['rm', 'remove'],
  ['delete', 'remove'],
  ['info', 'show'],
  ['grow', 'resize'],
  ['extend', 'resize'],
  ['assemble', 'import'],
  ['export', 'deactivate'],
  ['clear', 'acknowledge'],
  ['verify', 'check'],
  ['repair', 'check'],
  ['offline', 'leg fail'],
  ['online', 'leg clear'],
  ['leg rm', 'leg remove'],
  ['leg offline', 'leg fail'],
  ['leg online', 'leg clear'],
]);

function unknownCommand(name: string, table: readonly CommandEntry[]): MirrorError {
  const known = table.flatMap((entry) =>
    entry.hidden === true ? [] : [entry.name, ...entry.aliases],
  );
  const meant = [OTHER_NAMES.get(name), ...known.filter((one) => one.endsWith(` ${name}`))];
  const near = meant.find((one) => known.includes(one ?? '')) ?? nearestWord(name, known);
  const hint =
    near === null
      ? 'to list all commands: mirrorctl help --all'
      : `did you mean: mirrorctl ${near}`;
  return new MirrorError('USAGE', `unknown command: ${name}`, { command: name }, hint);
}
