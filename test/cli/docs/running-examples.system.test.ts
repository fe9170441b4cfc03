/**
 * Runs the first example of the pages that set up a mirror, and compares the output that they show.
 * Each host of an example is a directory and a port of the loopback interface.
 */
import { mkdirSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { FIRST_EXAMPLE } from '../../../src/cli/output/help-text.ts';
import { EtcdCluster, noEtcd } from '../../cluster/etcd-cluster.ts';
import { freePorts } from '../../cluster/free-ports.ts';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import type { Step } from './documents.ts';
import { examplesOf, ROOT, readDocument } from './documents.ts';

/** The first example after `heading` in the document `name`. */
function exampleAfter(name: string, heading: string): Step[] {
  const [, chapter = ''] = readDocument(name).split(`# ${heading}\n`);
  const [steps = []] = examplesOf(chapter);
  expect(steps, `${name}: ${heading}`).not.toEqual([]);
  return steps;
}

/** Runs commands with bash in a scratch directory, and ends their daemons after the test. */
class Hosts {
  readonly folder = scratchDirectory();
  readonly #hosts = new Set<string>();
  readonly #legServers: number[] = [];
  /** Variables of the shell, which apply to all hosts. */
  #assignments = '';

  constructor() {
    symlinkSync(path.join(ROOT, 'bin'), path.join(this.folder, 'bin'));
    onTestFinished(async () => {
      for (const host of this.#hosts) await this.#shell(host, 'mirrorctl deactivate m0');
      for (const pid of this.#legServers) process.kill(pid);
    });
  }

  /** Returns the output of a command that must succeed. */
  async run(host: string, command: string): Promise<string> {
    if (/^\w+=/.test(command)) this.#assignments += `${command}\n`;
    if (command.startsWith('mirrorctl activate')) this.#hosts.add(host);
    const { all, exitCode } = await this.#shell(host, command);
    expect(exitCode, `${command}\n${all}`).toBe(0);
    const [, leg] = /^mirrorctl leg serve (\S+)/.exec(command) ?? [];
    if (leg !== undefined) {
      const scanned = await this.run(host, `mirrorctl scan ${leg}`);
      const [, pid] = /process (\d+)/.exec(scanned) ?? [];
      expect(pid, scanned).toBeDefined();
      this.#legServers.push(Number(pid));
    }
    return all;
  }

  #shell(host: string, command: string) {
    const { PATH } = process.env;
    return execa('bash', ['-c', this.#assignments + command], {
      cwd: this.folder,
      reject: false,
      all: true,
      env: {
        PATH: `${path.join(ROOT, 'bin')}:${PATH}`,
        MIRRORCTL_STATE_DIR: path.join(this.folder, host, 'state'),
      },
    });
  }

  /** Moves /srv and /etc into the scratch directory, and a leg server to `address`. */
  localCommand(command: string, address: string): string {
    for (const name of ['srv', 'etc']) mkdirSync(path.join(this.folder, name), { recursive: true });
    const local = command
      .replaceAll(/\/(srv|etc)\//g, `${this.folder}/$1/`)
      .replace(/^mirrorctl leg serve \S+/, `$& --listen tcp:${address}`);
    expect(local.replace(/ # .*/, ''), 'names another host').not.toMatch(/\bhost\d/);
    return local;
  }
}

test('the first mirror of the README is that of the help, and its commands succeed', async () => {
  const commands = exampleAfter('README.md', 'mirrorctl').map(({ command }) => command);
  expect(commands.slice(1).map((command) => command.replace(/ +#.*/, ''))).toEqual(FIRST_EXAMPLE);
  const hosts = new Hosts();
  for (const command of commands) await hosts.run('', command);
});

/** Replaces paths, process ids, times and blanks of real output by those in the document. */
function asInDocument(text: string, folder: string): string[] {
  return text
    .replaceAll(`${folder}/state/run`, '/run/user/1000/mirrorctl')
    .replaceAll(`${folder}/state`, '/home/me/.local/state/mirrorctl')
    .replaceAll(folder, '/srv')
    .replaceAll(/process \d+/g, 'process 4711')
    .replaceAll(/due \S+ \S+/g, 'due TIME')
    .replaceAll(/[\d,]+ clean$/gm, '8,192 clean')
    .split('\n')
    .map((line) => line.trim().replaceAll(/ +/g, ' '))
    .filter((line) => line !== '' && !line.startsWith('m0: recovering: '));
}

test('the first example of docs/mirrors.md prints what the page shows', async () => {
  const hosts = new Hosts();
  for (const { command, output } of exampleAfter('docs/mirrors.md', 'Create a mirror and use it')) {
    const real = await hosts.run('', command);
    expect(asInDocument(real, hosts.folder), command).toEqual(asInDocument(output, hosts.folder));
  }
});

testUnless(missing('openssl'))(
  'the first example of docs/remote-legs.md activates a healthy mirror with a remote leg',
  async () => {
    const hosts = new Hosts();
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const local = (text: string) =>
      hosts.localCommand(text.replace('@host2/', `@${address}/`), address);
    for (const { host, command, output } of exampleAfter(
      'docs/remote-legs.md',
      'Legs on other machines',
    )) {
      expect(`${await hosts.run(host, local(command))}\n`).toContain(local(output));
    }
    await hosts.run('host1', 'mirrorctl wait m0 --until healthy');
    expect(await hosts.run('host1', 'mirrorctl status m0')).toContain(`connected to ${address}`);
  },
);

const etcd = noEtcd === null ? await EtcdCluster.start(1) : null;

testUnless(noEtcd ?? missing('openssl'))(
  'the example of docs/cluster.md activates a shared mirror on two machines',
  async () => {
    const hosts = new Hosts();
    const ports = await freePorts(3);
    const served: string[] = [];
    let printed = '';
    for (const { host, command } of exampleAfter('docs/cluster.md', 'Create the mirror')) {
      const address = `127.0.0.1:${ports[Number(host.at(-1)) - 1]}`;
      const local = hosts
        .localCommand(command.replace('etcd://host1,host2,host3', etcd?.uri ?? ''), address)
        .replace('URI-OF-A', served[0] ?? '')
        .replace('URI-OF-B', served[1] ?? '');
      printed = await hosts.run(host, local);
      served.push(...(printed.match(/(?<=^serving )nbds:\S+/gm) ?? []));
    }
    expect(printed).toMatch(/^ +nodes: .+; .+$/m);
    expect(printed).toContain('(this one)');
  },
);
