/**
 * Checks the examples of the documents and of the help without running them: the syntax of the
 * shell, and the names, flags, values and number of arguments of each mirrorctl command. Also checks
 * that the files and headings that the documents refer to exist.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { flagsOf, GLOBAL_FLAGS } from '../../../src/cli/args/common-arguments.ts';
import { checkArguments, parseArguments } from '../../../src/cli/args/parse-arguments.ts';
import { COMMANDS } from '../../../src/cli/command-table.ts';
import { findCommand } from '../../../src/cli/main.ts';
import { formatUsage } from '../../../src/cli/output/help-text.ts';

import { examplesOf, PAGES, ROOT, readDocument } from './documents.ts';
import { withSettingsTable } from './settings-page.ts';

const DECISIONS = readdirSync(path.join(ROOT, 'src'), { recursive: true, encoding: 'utf8' }).filter(
  (name) => name.endsWith('DECISIONS.md'),
);

const DOCUMENTS = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'src/ARCHITECTURE.md',
  ...DECISIONS.map((name) => `src/${name}`),
  'simulator/PROMISES.md',
  ...PAGES,
].map((name) => ({ name, text: readDocument(name) }));

/** Splits the first command of a line into words, as a shell does. */
function shellWords(line: string): string[] {
  const words: string[] = [];
  const token =
    /(?:\s|\\\n)*(?:(#.*$)|([|&;<>()]+|\d>.*)|((?:'[^']*'|"(?:\\.|[^"])*"|\\.|[^\s'"|&;<>()\\])+))/gy;
  for (const [, comment, joint, word] of line.matchAll(token)) {
    if (comment !== undefined || joint !== undefined) break;
    words.push((word ?? '').replaceAll(/'([^']*)'|"((?:\\.|[^"])*)"/g, '$1$2'));
  }
  return words;
}

/** The words after each `mirrorctl` that starts a command of `line`. */
function mirrorctlCalls(line: string): string[][] {
  const starts = [...line.matchAll(/(?:^|[|&;(]\s*|sudo )(?:bin\/)?mirrorctl(?= |$)/g)];
  return starts.map(({ 0: start, index }) => shellWords(line.slice(index + start.length)));
}

const shown = DOCUMENTS.flatMap(({ text }) => examplesOf(text).flat()).map((step) => step.command);
const inProse = ['docs/runbook.md', 'docs/troubleshooting.md'].flatMap(
  (page) => readDocument(page).match(/(?<=`)mirrorctl [^`]+/g) ?? [],
);
const inHelp = await Promise.all(
  COMMANDS.map(async ({ load }) => (await load()).command.examples.map(({ words }) => words)),
);

test('shellWords splits lines as a shell does', () => {
  const lines = [`a 'b c' "d e" --f=g # h`, `a b | c`, 'a b >c', `a --t 'x y'`, 'a \\\n  --b'];
  for (const line of lines) {
    const [command = ''] = line.split(/ [|>#]/);
    const stdout = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' });
    expect(shellWords(line)).toEqual(stdout.trimEnd().split('\n'));
  }
});

test('examplesOf finds the commands after each kind of prompt, with their further lines', () => {
  const block = '$ a\nout\n# b \\\n  c\nhost1$ d |\n  e\nhost2# f <<END\ng\nEND\n';
  expect(examplesOf(`\`\`\`ini\n# comment\n\`\`\`\n\n\`\`\`\n${block}\`\`\`\n`)).toEqual([
    [
      { host: '', command: 'a', output: 'out\n' },
      { host: '', command: 'b \\\n  c', output: '' },
      { host: 'host1', command: 'd |\n  e', output: '' },
      { host: 'host2', command: 'f <<END\ng\nEND', output: '' },
    ],
  ]);
});

test.each(DOCUMENTS)('the examples of $name have valid shell syntax', ({ text }) => {
  for (const steps of examplesOf(text)) {
    const input = steps.map(({ command }) => `${command}\n`).join('');
    const { stderr } = spawnSync('bash', ['-n'], { input, encoding: 'utf8' });
    expect(stderr, input).toBe('');
  }
});

test.each(
  [...new Set([...shown, ...inProse, ...inHelp.flat()])].filter(
    (line) => mirrorctlCalls(line).length > 0,
  ),
)('mirrorctl accepts the arguments of: %s', async (line) => {
  for (const words of mirrorctlCalls(line)) {
    const found = findCommand(words, COMMANDS);
    expect(found.kind).not.toBe('group');
    if (found.kind !== 'command') {
      parseArguments(found.rest, GLOBAL_FLAGS);
      continue;
    }
    const { command } = await found.entry.load();
    const { input } = parseArguments(found.rest, flagsOf(command));
    checkArguments(command.args, input, formatUsage(found.entry, command));
  }
});

test('each example of the help contains a mirrorctl command', () => {
  expect(inHelp.flat().filter((line) => mirrorctlCalls(line).length === 0)).toEqual([]);
});

const FILES = ['src', 'simulator', 'test', 'fixtures'].flatMap((folder) =>
  readdirSync(path.join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map(
    (name) => `/${folder}/${name}`,
  ),
);

test.each(DOCUMENTS)('$name names only files that exist', ({ text }) => {
  const named = text.replaceAll('](../', '](').match(/(?<![\w*.])[\w/-]+\.tsx?\b(?!\.)/g) ?? [];
  const placeholder = /NAME\.ts$/;
  const missing = named.filter(
    (name) => !placeholder.test(name) && !FILES.some((file) => file.endsWith(`/${name}`)),
  );
  expect(missing).toEqual([]);
});

function anchorsOf(text: string): string[] {
  return [...text.matchAll(/^#+ (.*)$/gm)].map(([, title = '']) =>
    title
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
}

test.each(DOCUMENTS)('$name links only to files and headings that exist', ({ name, text }) => {
  const links = [...text.matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)];
  const broken = links.filter(([, file, anchor]) => {
    const target = file ? path.join(path.dirname(name), file) : name;
    if (!existsSync(path.join(ROOT, target))) return true;
    return anchor !== undefined && !anchorsOf(readDocument(target)).includes(anchor);
  });
  expect(broken.map(([link]) => link)).toEqual([]);
});

test('the architecture links to the decisions of each folder', () => {
  const architecture = readDocument('src/ARCHITECTURE.md');
  expect(DECISIONS.filter((name) => !architecture.includes(`](${name})`))).toEqual([]);
});

test('each link of CONTRIBUTING.md into the code names a definition or a test of that file', () => {
  const text = readDocument('CONTRIBUTING.md').replaceAll(/\s+/g, ' ');
  const links = [...text.matchAll(/\[([^\]]+)\]\(([^)]+\.ts)\)/g)];
  const outdated = links.filter(([, label = '', file = '']) => {
    const code = readDocument(file);
    if (file.endsWith('.test.ts')) return !code.includes(`test('${label}`);
    return !RegExp(`^(  |export \\w+ )${label.replaceAll('`', '')}[(: ]`, 'm').test(code);
  });
  expect(links).not.toEqual([]);
  expect(outdated.map(([link]) => link)).toEqual([]);
});

test('the README links to each page under docs/', () => {
  const readme = readDocument('README.md');
  expect(PAGES.filter((page) => !readme.includes(`](${page})`))).toEqual([]);
});

test('the guide leaves etcd to the pages on several machines', () => {
  const [, guide] = readDocument('README.md').split(/^### (?:Guide|Several machines)$/m);
  const pages = guide.match(/docs\/[\w-]+\.md/g);
  // These two also serve the owners of several machines, in parts of their own.
  const others = pages.filter((page) => !/upgrading|dashboard/.test(page));
  expect(others).toContain('docs/backups.md');
  expect(others.filter((page) => /etcd/i.test(readDocument(page)))).toEqual([]);
});

test('docs/settings.md has each setting with its default (otherwise: npm run docs)', () => {
  const page = readDocument('docs/settings.md');
  expect(page).toBe(withSettingsTable(page));
});
