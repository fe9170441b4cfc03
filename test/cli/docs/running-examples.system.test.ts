/**
 * Runs the examples of the README and the guide, and compares the output that they show.
 * Each host of an example is a directory and a port of the loopback interface.
 */
import { mkdirSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test, vi } from 'vitest';
import { FIRST_EXAMPLE } from '../../../src/cli/output/help-text.ts';
import { noEtcd, sharedEtcd } from '../../cluster/etcd-cluster.ts';
import { freePorts } from '../../cluster/free-ports.ts';
import { noFuse } from '../../end-to-end/support/no-fuse.ts';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import type { Step } from './documents.ts';
import { examplesOf, ROOT, readDocument, recipeOf } from './documents.ts';

const RUNTIME_DIR = '/run/user/1000/mirrorctl';

/** Waits until the process has ended, or is a zombie. */
async function endProcess(pid: number, signal: NodeJS.Signals): Promise<void> {
  process.kill(pid, signal);
  const hasEnded = async () => {
    const states = await execa('ps', ['-L', '-o', 'state=', '-p', `${pid}`], { reject: false });
    return /^Z?$/.test(states.stdout);
  };
  await expect.poll(hasEnded, WAIT_LIMIT).toBe(true);
}

/** The first example after `heading` in the document `name`. */
function exampleAfter(name: string, heading: string): Step[] {
  const [, chapter = ''] = readDocument(name).split(`# ${heading}\n`);
  const [steps = []] = examplesOf(chapter);
  expect(steps, `${name}: ${heading}`).not.toEqual([]);
  return steps;
}

/** The documents show the status as a terminal gets it. */
function asOnTerminal(command: string): string {
  const isStatus = /^mirrorctl status \w+$/.test(command.trim());
  return isStatus ? `NO_COLOR=1 script -qec '${command.trim()}' /dev/null </dev/null` : command;
}

/** Runs commands with bash in a scratch directory, and ends their daemons after the test. */
class Hosts {
  readonly folder = scratchDirectory();
  /** For each host: the mirror that it has activated. */
  readonly #active = new Map<string, string>();
  readonly #legServers = new Map<string, number>();
  /** Variables of the shell, which apply to all hosts. */
  #assignments = '';

  constructor() {
    symlinkSync(path.join(ROOT, 'bin'), path.join(this.folder, 'bin'));
    onTestFinished(async () => {
      for (const [host, name] of this.#active)
        await this.#shell(host, `mirrorctl deactivate ${name} --yes`);
      for (const pid of this.#legServers.values()) process.kill(pid);
    });
  }

  async stopLegServer(host: string): Promise<void> {
    await endProcess(this.#legServers.get(host), 'SIGTERM');
    this.#legServers.delete(host);
  }

  /** Returns the output of a command that must end with `expectedCode`. */
  async run(host: string, command: string, expectedCode = 0): Promise<string> {
    if (/^\w+=/.test(command)) this.#assignments += `${command}\n`;
    const [, activated] = /^mirrorctl activate (\S+)/.exec(command) ?? [];
    if (activated !== undefined) this.#active.set(host, activated);
    const { all, exitCode } = await this.#shell(host, asOnTerminal(command));
    expect(exitCode, `${command}\n${all}`).toBe(expectedCode);
    const [, leg] = /^mirrorctl leg serve (\S+)/.exec(command) ?? [];
    if (leg !== undefined) {
      // On a host that has a definition with this leg, `scan` names the mirror instead of the process.
      const scanned = await this.run('observer', `mirrorctl scan ${leg}`);
      const [, pid] = /process (\d+)/.exec(scanned) ?? [];
      expect(pid, scanned).toBeDefined();
      this.#legServers.set(host, Number(pid));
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

/** Has the paths of the manual's examples in place of those of `hosts`, and single blanks. */
function asInDocument(text: string, { folder }: Hosts): string[] {
  return text
    .replaceAll(`${folder}/state/run`, RUNTIME_DIR)
    .replaceAll(`${folder}/state`, '/home/me/.local/state/mirrorctl')
    .replaceAll(folder, '/srv')
    .split('\n')
    .map((line) => line.trim().replaceAll(/ +/g, ' '));
}

/** The first line of `shown` that `real` lacks after the earlier ones. `…` stands for any text. */
function findMissingLine(shown: string[], real: string[]): string | undefined {
  let next = 0;
  return shown
    .filter((line) => line !== '' && line !== '…')
    .find((line) => {
      const parts = line.split('…').map((part) => part.replaceAll(/\W/g, '\\$&'));
      const pattern = RegExp(`^${parts.join('.*')}$`);
      next = real.findIndex((other, at) => at >= next && pattern.test(other)) + 1;
      return next === 0;
    });
}

/**
 * Runs the commands of a page that need no root, in their order, and compares what it shows.
 * `PAGE#HEADING` begins at that heading.
 */
async function follow(page: string, before: readonly string[]): Promise<string[]> {
  const hosts = new Hosts();
  for (const command of before) await hosts.run('', command);
  const [file = '', heading = ''] = page.split('#');
  const whole = readDocument(file);
  const text = whole.slice(whole.indexOf(`# ${heading}`)).replaceAll(/^```\n# .*?^```$/gms, '');
  const steps = examplesOf(text).flat();
  for (const { command, output } of steps) {
    const local = command.replaceAll(RUNTIME_DIR, `${hosts.folder}/state/run`);
    const step = async () => {
      const real = await hosts.run('', local, output.includes('the legs differed') ? 1 : 0);
      const missing = findMissingLine(asInDocument(output, hosts), asInDocument(real, hosts));
      expect(missing, `${command}\n${real}`).toBeUndefined();
    };
    // A reader is slower than the daemon, and than the end of fuse2fs.
    if (/^mirrorctl (status|list|detach)/.test(command)) await vi.waitFor(step, WAIT_LIMIT);
    else await step();
  }
  return steps.map(({ command }) => command);
}

testUnless(missing('nbdcopy'))(
  'the walk of the README prints what it shows, and has the first example of the help',
  async () => {
    expect(await follow('README.md', [])).toEqual(expect.arrayContaining([...FIRST_EXAMPLE]));
  },
);

const ACTIVE = ['mirrorctl create m0 a.img b.img --size 1G', 'mirrorctl activate m0 --detach'];

test.each([
  ['docs/changing.md', ACTIVE],
  ['docs/repairing.md', [`${ACTIVE[0]} --no-checksums`, ACTIVE[1]]],
  ['docs/troubleshooting.md', ACTIVE],
  ['docs/existing-data.md#Leave mirrorctl', ACTIVE],
])('the commands of %s print what it shows', async (page, before) => {
  expect(await follow(page, before)).not.toEqual([]);
});

testUnless(noFuse ?? missing('fuse2fs'))(
  'the commands of docs/guide.md print what it shows',
  async () => {
    expect(await follow('docs/guide.md#Terms', [])).not.toEqual([]);
  },
);

test('an image with data is mirrored as docs/existing-data.md shows', async () => {
  const hosts = new Hosts();
  await hosts.run('', 'yes | head -c 64M >old.img');
  for (const { command, output } of exampleAfter('docs/existing-data.md', 'An image with data')) {
    const real = asInDocument(await hosts.run('', command), hosts);
    expect(findMissingLine(asInDocument(output, hosts), real), command).toBeUndefined();
  }
  await hosts.run('', 'cmp old.img new.img');
});

// test/packaging/two-machines types these lines under systemd, and with a file system.
testUnless(missing('nbdcopy'))(
  'docs/remote-legs.md makes a mirror on two machines, fails over by hand, and back',
  async () => {
    const hosts = new Hosts();
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const serve = 'mirrorctl leg serve /srv/b.img --size 4G --tls-psk /etc/mirror.psk --detach';
    const withoutSystemd = (command: string) =>
      command
        .replace(
          /^(mirrorctl leg serve .* --enable|systemctl enable --now mirrorctl-serve@b)/,
          serve,
        )
        .replace(/^systemctl (enable --now|start) mirrorctl@m0/, 'mirrorctl activate m0 --detach')
        .replace(/^(scp|systemctl stop|mountpoint|mirrorctl (at|de)tach) .*/, 'true')
        .replace('mail=root', 'check-every=7d')
        // Stands for the answer on a terminal.
        .replace(/^mirrorctl import m0 \/srv\/a.img .*/, '$& --yes')
        .replace('mirror-host2.psk', 'mirror.psk')
        .replace('@host2/', `@${address}/`)
        .replace('--size 4G', '--size 8M');
    const follow = async (heading: string) => {
      for (const { host, command } of recipeOf('docs/remote-legs.md', heading).flat()) {
        if (command.startsWith('systemctl disable')) await hosts.stopLegServer(host);
        else await hosts.run(host, hosts.localCommand(withoutSystemd(command), address));
      }
    };
    const uri = (host: string) => `'nbd+unix:///m0?socket=${host}/state/run/m0.nbd'`;
    const write = (host: string) =>
      hosts.run(host, `echo ${host} | nbdcopy --flush - ${uri(host)}`);
    const firstLine = (file: string) => hosts.run('', `head -n 1 srv/${file}`);

    const makeKey = `(umask 077; echo mirror:${'ab'.repeat(32)} >/etc/mirror.psk)`;
    await hosts.run('', hosts.localCommand(makeKey, address));
    await follow('Set up two machines');
    await follow('Start the mirror at boot');
    await write('host1');
    const { mirrors } = JSON.parse(await hosts.run('host1', 'mirrorctl status m0 --json'));
    await endProcess(mirrors[0].pid, 'SIGKILL');
    await follow('Fail over by hand');
    expect(await firstLine('b.img')).toBe('host1');
    await write('host2');
    await hosts.run('host1', '! mirrorctl activate m0 --detach');
    await follow('Fail back');
    expect([await firstLine('a.img'), await firstLine('b.img')]).toEqual(['host2', 'host2']);
    await hosts.run('host1', 'mirrorctl wait m0 --until healthy');
    expect(await hosts.run('host1', 'mirrorctl set m0')).toMatch(/^degraded +wait /m);
  },
);

const etcd = await sharedEtcd();

testUnless(noEtcd ?? missing('openssl'))(
  'the example of docs/shared-log.md activates a shared mirror on two machines',
  async () => {
    const hosts = new Hosts();
    const ports = await freePorts(3);
    const served: string[] = [];
    let printed = '';
    const steps = ['Create the mirror', 'Shared use'].flatMap((heading) =>
      exampleAfter('docs/shared-log.md', heading),
    );
    for (const { host, command } of steps) {
      const address = `127.0.0.1:${ports[Number(host.at(-1)) - 1]}`;
      const local = hosts
        .localCommand(command.replace('etcd://host1,host2,host3', etcd?.uri ?? ''), address)
        .replace('URI-OF-A', served[0] ?? '')
        .replace('URI-OF-B', served[1] ?? '');
      // The etcd of the tests has no TLS.
      printed = await hosts.run(host, local.replace(/\b(create|import) m0/, '$& --plain'));
      served.push(...(printed.match(/(?<=^serving )nbds:\S+/gm) ?? []));
    }
    expect(printed).toMatch(/^ +.+ serves; .+ serves/m);
    expect(printed).toContain('(this one)');
  },
);
