/**
 * Gives the dashboard access to the mirrors of a state directory, and to the commands. Child processes
 * list backups and files, because a disk that hangs would take the threads of this process for ever.
 */

import path from 'node:path';
import { EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes } from '../../core/sizes.ts';
import { formatLocalTime } from '../../io/local-time.ts';
import { runProgram } from '../../io/programs.ts';
import { within } from '../../io/timers.ts';
import { type UnknownMirror, usableAsLegs } from '../../legs/scan-storage.ts';
import type { FoundSource } from '../../legs/sources/next-commands.ts';
import { Mirror } from '../../mirror/mirror.ts';
import { formatPlace } from '../../schema/definition.ts';
import { formatOwner, type OwnedBytes } from '../../schema/owner.ts';
import { listMirrors, readDefinition } from '../../state-dir/definition-file.ts';
import { locateMirror } from '../../state-dir/locate-daemon.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import type {
  Candidate,
  ExplainedRow,
  FileQuery,
  Scan,
  StateDirectory,
} from '../../tui/state-directory.ts';
import { completeLine } from '../args/complete-line.ts';
import { daemonSource } from '../args/find-mirror.ts';
import type { CommandEntry } from '../command.ts';
import type { ListedBackup } from '../commands/backup.ts';
import { formatRegion } from '../commands/why.ts';
import { type Environment, expandHome } from '../environment.ts';
import { describeDevices } from '../output/format-devices.ts';
import { formatSettings } from '../output/format-settings.ts';
import { loadCommands } from './command-actions.ts';
import { runInChild } from './command-process.ts';

export async function openStateDirectory(
  environment: Environment,
  table: readonly CommandEntry[],
  stateDir: string | null,
  shown: string,
): Promise<StateDirectory> {
  const { env, cwd, uid } = environment;
  const location = { stateDir, env, cwd, uid };
  const open = (name: string): Mirror =>
    new Mirror(locateMirror(location, name), name, environment);
  const paths = locateMirror(location, shown || null);
  const global = stateDir === null ? [] : [`--state-dir=${stateDir}`];
  const run: StateDirectory['run'] = (words, columns, onMessage) =>
    runInChild(environment, [...global, ...words], columns, onMessage);
  return {
    // Not at the first action: an upgrade may have replaced the files by then.
    commands: await loadCommands(table),
    names: () => listMirrors(paths),
    status: (name) => new Mirror(paths, name, environment).status(),
    scan: () => scan(paths, run),
    backups: (directory, signal) => listBackups(run, directory, signal),
    source: (name) => daemonSource(open(name)),
    explain: (name, region) => explainRegion(open(name), region).catch(() => []),
    files: (query, signal) => listFiles(run, query, signal),
    settings: async (name) => {
      const mirror = open(name);
      return formatSettings(await mirror.settings(), readDefinition(mirror.paths, name)).slice(1);
    },
    complete: (words) => complete([...global, ...words], environment, table).catch(() => []),
    run,
  };
}

async function explainRegion(mirror: Mirror, region: number): Promise<readonly ExplainedRow[]> {
  return formatRegion(await mirror.definition(), region, await mirror.why(region));
}

async function scan(paths: StatePaths, run: StateDirectory['run']): Promise<Scan> {
  let output = '';
  const { exitCode } = run(['scan', '--json'], Infinity, (message) => {
    if ('output' in message) output += message.output;
  });
  if ((await exitCode) !== EXIT.ok) throw new Error(output.trim());
  const { devices, mirrors, sources } = JSON.parse(output);
  const usable = usableAsLegs(paths, devices);
  const details = describeDevices(usable);
  return {
    disks: usable.map(({ path: value, sizeBytes }, index) => ({
      value,
      sizeBytes,
      detail: details[index] ?? '',
    })),
    mirrors: mirrors.map(({ name, legs }: UnknownMirror) => ({
      name,
      legs: legs.map(formatPlace),
    })),
    sources: sources.map(({ subject, command: [, ...words] }: FoundSource) => ({
      label: printable(`${VERBS[String(words[0])] ?? 'Mirror'} ${subject}`),
      words: words.map((word) => (typeof word === 'string' ? word : '')),
    })),
  };
}

/** By the first word of the command that brings the data in. */
const VERBS: Readonly<Record<string, string>> = { import: 'Import', backup: 'Restore one of' };

async function complete(
  words: readonly string[],
  environment: Environment,
  table: readonly CommandEntry[],
): Promise<readonly Candidate[]> {
  const typed = words.at(-1) ?? '';
  const lines = typed.startsWith('-') ? [] : await completeLine(words, environment, table);
  if (lines[0] !== ':file' && lines[0] !== ':directory') {
    return lines.map((line) => {
      const [value = '', detail = ''] = line.split('\t');
      return { value, detail };
    });
  }
  // The path may be the value of a setting.
  const [, key = '', directory = '', start = ''] = /^([a-z-]+=)?(.*\/)?(.*)$/s.exec(typed) ?? [];
  const place = path.resolve(environment.cwd, expandHome(directory, environment));
  return (await listNames(place))
    .filter((name) => (start === '' ? !name.startsWith('.') : name.startsWith(start)))
    .filter((name) => lines[0] === ':file' || name.endsWith('/'))
    .map((name) => `${key}${directory}${name}`)
    .sort()
    .map((value) => ({ value, detail: '' }));
}

/** Tab waits for the names. */
const NAMES_MS_MAX = 2000;

/** By directory, so that typing starts only one process on a disk that hangs. */
const pending = new Map<string, Promise<string[]>>();

/** The names of directories end with a slash. None if `directory` cannot be read in time. */
function listNames(directory: string): Promise<string[]> {
  const known = pending.get(directory);
  if (known !== undefined) return known;
  const env = { ...process.env, QUOTING_STYLE: 'literal' };
  const list = async (limit: AbortSignal): Promise<string[]> => {
    const { output } = await runProgram('ls', ['-ApL', directory], { env, limit, awaitsEnd: true });
    pending.delete(directory);
    return output.split('\n').filter((name) => name !== '');
  };
  const names = within(NAMES_MS_MAX, list, { ref: false }).then((found) => found ?? []);
  pending.set(directory, names);
  return names;
}

/** Runs a command with `--json`. Notes may stand around its document. Throws why the command has failed. */
async function runForDocument(
  run: StateDirectory['run'],
  words: readonly string[],
  signal: AbortSignal,
): Promise<object> {
  let output = '';
  const running = run(words, Infinity, (message) => {
    if ('output' in message) output += message.output;
  });
  signal.addEventListener('abort', () => running.cancel('SIGKILL'));
  const exitCode = await running.exitCode;
  const [json] = /^\{.*\}$/ms.exec(output) ?? [];
  if (json === undefined) throw new Error(output.trim() || `exit code ${exitCode}`);
  const document = JSON.parse(json);
  if (document.error !== undefined) throw new Error(document.error.message);
  return document;
}

/** Never rejects: if the search fails, the only line says why. */
export async function listFiles(
  run: StateDirectory['run'],
  query: FileQuery,
  signal: AbortSignal,
): Promise<string[]> {
  const words =
    'region' in query
      ? ['why', query.name, String(query.region)]
      : ['acknowledge', query.name, '--unverified', '--dry-run'];
  try {
    const { owners = [], ownerNotes = [] }: { owners?: OwnedBytes[]; ownerNotes?: string[] } =
      await runForDocument(run, [...words, '--json'], signal);
    const names = owners
      .flatMap((range) => range.owners)
      .sort((one, other) => Number(other.kind === 'file') - Number(one.kind === 'file'))
      .map(formatOwner)
      .filter((name) => name !== '');
    return [...new Set(names), ...ownerNotes].map(printable);
  } catch (error) {
    return [printable(`the search failed: ${(error as Error).message}`)];
  }
}

async function listBackups(
  run: StateDirectory['run'],
  directory: string,
  signal: AbortSignal,
): Promise<Candidate[]> {
  const words = ['backup', 'list', '--json', '--', directory];
  const { backups = [] }: { backups?: ListedBackup[] } = await runForDocument(run, words, signal);
  return backups.toReversed().map(({ name, at, sizeBytes, fault }) => ({
    value: name,
    detail: `${formatLocalTime(new Date(at))}  ${fault ?? formatBytes(sizeBytes ?? 0)}`,
  }));
}
