/**
 * Machines in network namespaces, connected by a switch in a namespace of its own. Each runs one
 * program.
 *
 * A cut makes a machine send to an address that nobody has, so packets vanish as on a broken line:
 * in one direction if only one machine is cut.
 */
import type { ChildProcess } from 'node:child_process';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { openSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

const PREFIX = `mc-${process.pid}`;
const SWITCH = `${PREFIX}-switch`;
const NOWHERE = '02:00:00:00:00:01';
const RESTART_MS = 300;

function ip(...words: readonly string[]): void {
  execFileSync('ip', words, { stdio: ['ignore', 'ignore', 'pipe'] });
}

/** Namespaces exist until this process ends. */
function addNamespace(name: string): void {
  ip('netns', 'add', name);
  process.once('exit', () => ip('netns', 'delete', name));
}

export function createSwitch(): void {
  // Each namespace listens for the exit.
  process.setMaxListeners(0);
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
  addNamespace(SWITCH);
  ip('-netns', SWITCH, 'link', 'add', 'switch', 'type', 'bridge');
  ip('-netns', SWITCH, 'link', 'set', 'switch', 'up');
}

/** A network namespace without connections. */
export class Namespace {
  readonly name: string;
  readonly #messages: number;

  /** The output of its programs goes to `messagesFile`. */
  constructor(name: string, messagesFile: string) {
    this.name = `${PREFIX}-${name}`;
    this.#messages = openSync(messagesFile, 'a');
    process.once('exit', () => this.killAll());
    addNamespace(this.name);
  }

  /** Programs end with this process, however that ends. Each has a mount namespace of its own. */
  spawn(words: readonly string[]): ChildProcess {
    const prefix = ['--pdeathsig', 'KILL', 'ip', 'netns', 'exec', this.name];
    const stdio = ['ignore', this.#messages, this.#messages] as const;
    // Linux shares a busy processor among sessions, and one share is too little for all machines.
    return spawn('setpriv', [...prefix, ...words], { stdio: [...stdio], detached: true });
  }

  /** Also the processes that the programs have left in the background. */
  killAll(): void {
    const pids = execFileSync('ip', ['netns', 'pids', this.name], { encoding: 'utf8' });
    // Some may end by themselves meanwhile.
    if (pids !== '') spawnSync('sh', ['-c', 'kill -KILL "$@"', 'sh', ...pids.trim().split('\n')]);
  }
}

export class Host {
  readonly name: string;
  readonly address: string;
  readonly #namespace: Namespace;
  #words: readonly string[] = [];
  #process: ChildProcess | null = null;
  /** The program is started again when it ends. */
  #isOn = false;

  /** `number` is different for each host. The output of its programs goes to `messagesFile`. */
  constructor(name: string, number: number, messagesFile: string) {
    this.name = name;
    this.address = `10.0.0.${number}`;
    this.#namespace = new Namespace(name, messagesFile);
    const here = ['-netns', this.#namespace.name];
    const peer = ['peer', 'name', 'eth0', 'netns', this.#namespace.name];
    ip('-netns', SWITCH, 'link', 'add', name, 'type', 'veth', ...peer);
    ip('-netns', SWITCH, 'link', 'set', name, 'master', 'switch', 'up');
    ip(...here, 'address', 'add', `${this.address}/24`, 'dev', 'eth0');
    ip(...here, 'link', 'set', 'eth0', 'up');
    ip(...here, 'link', 'set', 'lo', 'up');
  }

  /** Packets to `other` are lost. */
  cut(other: Host): void {
    const { address } = other;
    const target = ['lladdr', NOWHERE, 'dev', 'eth0', 'nud', 'permanent'];
    ip('-netns', this.#namespace.name, 'neighbour', 'replace', address, ...target);
  }

  connect(other: Host): void {
    const neighbour = [other.address, 'dev', 'eth0'];
    // The address is asked for again.
    ip('-netns', this.#namespace.name, 'neighbour', 'replace', ...neighbour, 'nud', 'none');
  }

  /** Runs a command that must succeed. */
  async run(...words: readonly string[]): Promise<void> {
    const [exitCode] = await once(this.#namespace.spawn(words), 'exit');
    if (exitCode !== 0) throw new Error(`${this.name}: exit code ${exitCode}: ${words.join(' ')}`);
  }

  /** Runs a program until `kill` or `stop`, also if it ends by itself. */
  start(words = this.#words): void {
    this.#words = words;
    this.#isOn = true;
    if (this.#process !== null) return;
    const started = this.#namespace.spawn(words);
    this.#process = started;
    started.once('exit', async () => {
      this.#process = null;
      await setTimeout(RESTART_MS);
      if (this.#isOn) this.start();
    });
  }

  /** The program of a host that is not on is not running. */
  async stop(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    this.#isOn = false;
    const running = this.#process;
    if (running === null) return;
    const exited = once(running, 'exit');
    running.kill('SIGCONT');
    running.kill(signal);
    await exited;
  }

  pause(): void {
    this.#process?.kill('SIGSTOP');
  }

  resume(): void {
    this.#process?.kill('SIGCONT');
  }
}
