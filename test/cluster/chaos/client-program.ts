/**
 * The program that uses the mirror on one machine: qemu-nbd, which passes on the requests of the load.
 * While its daemon is away it waits and then repeats its requests, by itself or through the disk of
 * `mirrorctl attach`. The daemon knows a client by its process, so each start is a new client.
 */
import { once } from 'node:events';
import { rmSync, statSync } from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import { Namespace } from './hosts.ts';

/** `impatient`: its requests fail when the connection is lost. */
export type ClientKind = 'reconnecting' | 'attached' | 'impatient';

const POLL_MS = 100;
const RECONNECT_SECONDS = 86_400;
/** The file of nbdfuse is mounted only for the processes of this script. */
const ATTACH_AND_SERVE = `
  device=$("$1" attach "$2" --state-dir "$3" --json | sed 's/.*"device":"\\([^"]*\\)".*/\\1/')
  [ -n "$device" ] && exec qemu-nbd --format raw --cache none --socket "$4" "$device"`;

export class ClientProgram {
  readonly machine: string;
  /** Of the daemon. */
  readonly socket: string;
  readonly #mirror: { readonly program: string; readonly name: string; readonly stateDir: string };
  /** Without a network, `attach` cannot activate a mirror whose daemon was just killed. */
  readonly #namespace: Namespace;
  #kind: ClientKind | null = null;

  constructor(machine: string, program: string, name: string, stateDir: string) {
    this.machine = machine;
    this.socket = path.join(stateDir, 'run', `${name}.nbd`);
    this.#mirror = { program, name, stateDir };
    this.#namespace = new Namespace(`${machine}-client`, `${stateDir}-client.messages`);
  }

  /** Null if the mirror is not served on this machine, or if `kill` was called meanwhile. */
  async start(kind: ClientKind): Promise<NbdClient | null> {
    if (!(await isListening(this.socket))) return null;
    const own = `${this.#mirror.stateDir}-client.nbd`;
    rmSync(own, { force: true });
    this.#kind = kind;
    const started = this.#namespace.spawn(this.#command(kind, own));
    while (started.exitCode === null && started.signalCode === null) {
      await setTimeout(POLL_MS);
      const client = await NbdClient.connect({ path: own }, '').catch(() => null);
      if (client !== null) return client;
    }
    return null;
  }

  /** Differs for each daemon: the time at which its socket was created. */
  findDaemon(): number | undefined {
    return statSync(this.socket, { throwIfNoEntry: false })?.mtimeMs;
  }

  #command(kind: ClientKind, own: string): string[] {
    const { program, name, stateDir } = this.#mirror;
    if (kind === 'attached')
      return ['sh', '-c', ATTACH_AND_SERVE, 'sh', program, name, stateDir, own];
    const server = `driver=nbd,server.type=unix,server.path=${this.socket},export=${name}`;
    const delay = `reconnect-delay=${kind === 'reconnecting' ? RECONNECT_SECONDS : 0}`;
    return ['qemu-nbd', '--socket', own, '--image-opts', `${server},${delay}`];
  }

  /** Requests that still wait fail. */
  kill(): void {
    if (this.#kind !== null) this.#namespace.killAll();
  }

  async cleanUp(): Promise<void> {
    const { program, name, stateDir } = this.#mirror;
    const wasAttached = this.#kind === 'attached';
    this.kill();
    this.#kind = null;
    if (!wasAttached) return;
    await once(
      this.#namespace.spawn([program, 'detach', name, '--yes', '--state-dir', stateDir]),
      'exit',
    );
  }
}

function isListening(socket: string): Promise<boolean> {
  const probe = net.connect(socket);
  return once(probe, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => probe.destroy());
}
