/** What `mirrorctl __complete` offers, and the scripts that call it in real shells. */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { completeLine } from '../../src/cli/args/complete-line.ts';
import { COMMANDS } from '../../src/cli/command-table.ts';
import { COMPLETION_SCRIPTS, SHELLS } from '../../src/cli/commands/completion.ts';
import { HOME } from '../state-dir/example-definition.ts';
import { Bench } from './run-command.ts';

const ROOT = path.resolve(import.meta.dirname, '../..');

/** A state directory with the mirrors m0 and home, and one with the mirror elsewhere. */
function benchWithMirrors(): Bench {
  const bench = new Bench();
  bench.define(HOME);
  bench.define({ ...HOME, name: 'm0' });
  mkdirSync(bench.at('folder'));
  const definition = JSON.stringify({ ...HOME, name: 'elsewhere' });
  writeFileSync(bench.at('folder/elsewhere.json'), definition);
  return bench;
}

/** The words that can stand at the end of `line`, in alphabetical order. */
async function complete(bench: Bench, line: string): Promise<string[]> {
  const { directory: cwd, paths } = bench;
  const environment = { cwd, uid: 1000, env: { MIRRORCTL_STATE_DIR: paths.stateDir } };
  const lines = await completeLine(line.split(' ').slice(1), environment, COMMANDS);
  return lines.map((found) => found.replace(/\t.*$/, '')).sort();
}

test.each([
  ['mirrorctl rec', ['recovery']],
  ['mirrorctl recovery ', ['pause', 'resume', 'skip', 'throttle']],
  ['mirrorctl --json recovery th', ['throttle']],
  ['mirrorctl status ', ['home', 'm0']],
  ['mirrorctl status m0 h', ['home']],
  ['mirrorctl status --watch m', ['m0']],
  ['mirrorctl show ', ['home', 'm0']],
  ['mirrorctl down ', ['home', 'm0']],
  ['mirrorctl show m0 ', []],
  ['mirrorctl recovery throttle h', ['home']],
  ['mirrorctl recovery throttle m0 ', []],
  ['mirrorctl --state-dir folder show ', ['elsewhere']],
  ['mirrorctl --state-dir=folder show ', ['elsewhere']],
  ['mirrorctl --state-dir = folder show ', ['elsewhere']],
  ['mirrorctl show --state-dir ', [':directory']],
  ['mirrorctl --state-dir f', [':directory']],
  ['mirrorctl log dump ', ['home', 'm0']],
  ['mirrorctl log dump ./', [':file']],
  ['mirrorctl log diff a.log h', ['home']],
  ['mirrorctl log restore h', ['home']],
  ['mirrorctl backup list h', ['home']],
  ['mirrorctl backup list /', [':directory']],
  ['mirrorctl import h', ['home']],
  ['mirrorctl status --alert --expect h', ['home']],
  ['mirrorctl create ', []],
  ['mirrorctl create m0 ', [':file']],
  ['mirrorctl create m0 a.img b', [':file']],
  ['mirrorctl create m0 --log a', [':file']],
  ['mirrorctl create m0 --size 1G a', [':file']],
  ['mirrorctl create --reg', ['--region-size']],
  ['mirrorctl status --for', ['--format']],
  ['mirrorctl status --format ', ['dm', 'json', 'mdstat', 'openmetrics', 'text']],
  ['mirrorctl status --format=j', ['--format=json']],
  ['mirrorctl status --format =', ['dm', 'json', 'mdstat', 'openmetrics', 'text']],
  ['mirrorctl status --format = j', ['json']],
  ['mirrorctl leg fail home ', ['/data/a.img', '/data/b.img']],
  ['mirrorctl leg fail home b', [':file']],
  ['mirrorctl check home --repair --from /data/b', ['/data/b.img']],
  ['mirrorctl set m0 direct=on di', ['direct=']],
  ['mirrorctl set m0 on', ['on-log-failure=', 'on.']],
  ['mirrorctl set m0 on.mis', ['on.mismatch=']],
  ['mirrorctl set m0 io=u', ['io=uring']],
  ['mirrorctl set m0 direct =', ['disks', 'off', 'on']],
  ['mirrorctl set m0 tls-psk=a', [':file']],
  ['mirrorctl completion ', ['bash', 'fish', 'zsh']],
  ['mirrorctl help lis', ['list']],
  ['mirrorctl help log d', ['damage', 'diff', 'dump']],
  ['mirrorctl overv', []],
  ['mirrorctl nonsense ', []],
  ['mirrorctl --vers', ['--version']],
  ['mirrorctl leg add m0 -', expect.arrayContaining(['--dry-run', '-n', '--json'])],
])('"%s" is completed', async (line, expected) => {
  expect(await complete(benchWithMirrors(), line)).toEqual(expected);
});

test('every command is offered unless it is hidden', async () => {
  const bench = new Bench();
  for (const { name, hidden } of COMMANDS) {
    const [last = ''] = name.split(' ').slice(-1);
    expect(await complete(bench, `mirrorctl ${name}`)).toEqual(
      hidden === true ? [] : expect.arrayContaining([last]),
    );
  }
});

/** Prints what a shell offers for each of its arguments. */
const PROGRAMS: Readonly<Record<(typeof SHELLS)[number], string>> = {
  bash: `
    for line; do
      read -ra COMP_WORDS <<< "\${line//=/ = }"
      [[ $line == *' ' ]] && COMP_WORDS+=('')
      COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
      _mirrorctl 2>/dev/null
      echo "$line: \${COMPREPLY[*]}"
    done`,
  // The completion system of zsh works only at a prompt, so these functions replace its own.
  zsh: `
    _describe() { print -n -- \${\${(P)2}%%:*} }
    _files() { [[ $1 == -/ ]] && print -n -- *(N/) || print -n -- *(N) }
    compset() { }
    for line; do
      words=(\${=line})
      [[ $line == *' ' ]] && words+=('')
      CURRENT=$#words
      print -n "$line: "
      _mirrorctl
      print
    done`,
  fish: `
    for line in $argv
      set -l found (complete -C $line | string split -f1 \\t)
      echo "$line: $found"
    end`,
};

async function isInstalled(program: string): Promise<boolean> {
  return (await execa('sh', ['-c', `command -v ${program}`], { reject: false })).exitCode === 0;
}

describe.each(SHELLS)('%s', (shell) => {
  test('offers commands, flags, values, mirrors and files', async ({ skip }) => {
    if (!(await isInstalled(shell))) skip(`${shell} is not installed`);
    const bench = benchWithMirrors();
    bench.file('a.img', 0);
    const script = path.join(bench.paths.stateDir, 'script');
    const compdef = shell === 'zsh' ? 'compdef() { }\n' : '';
    writeFileSync(script, `${compdef}${COMPLETION_SCRIPTS[shell]}${PROGRAMS[shell]}`);
    const lines = {
      'mirrorctl rec': ['recovery'],
      'mirrorctl leg re': ['remove', 'replace'],
      'mirrorctl create --reg': ['--region-size'],
      'mirrorctl status --format=js': [shell === 'bash' ? 'json' : '--format=json'],
      'mirrorctl set m0 dir': ['direct='],
      'mirrorctl set m0 io=u': [shell === 'bash' ? 'uring' : 'io=uring'],
      'mirrorctl show ': ['home', 'm0'],
      'mirrorctl show m0 ': [],
      'mirrorctl create m0 ': ['a.img', 'folder', 'state'],
      'mirrorctl --state-dir ': ['folder', 'state'],
    };
    const flags = { bash: ['--norc'], zsh: ['-f'], fish: ['--no-config'] }[shell];
    const { PATH } = process.env;
    const { stdout } = await execa(shell, [...flags, script, ...Object.keys(lines)], {
      cwd: bench.directory,
      env: {
        PATH: `${ROOT}/bin:${PATH}`,
        HOME: bench.directory,
        MIRRORCTL_STATE_DIR: bench.paths.stateDir,
      },
    });
    const offered = stdout.split('\n').map((text) => {
      const [line = '', words = ''] = text.split(': ');
      return [line, words.replaceAll('/', '').split(' ').filter(Boolean).sort()];
    });
    expect(Object.fromEntries(offered)).toEqual(lines);
  });

  test('finds no mistake in its script', async ({ skip }) => {
    if (!(await isInstalled(shell))) skip(`${shell} is not installed`);
    const bench = new Bench();
    const { out } = await bench.run('completion', shell);
    writeFileSync(bench.at('script'), out);
    const { stderr } = await execa(shell, ['-n', bench.at('script')]);
    expect(stderr).toBe('');
  });
});
