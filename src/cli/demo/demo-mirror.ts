/** The mirror of `mirrorctl demo` in its temporary directory, and the commands that run on it. */

import { rmSync } from 'node:fs';
import path from 'node:path';
import { EXIT, MirrorError } from '../../core/errors.ts';
import { askDaemon } from '../../daemon/control/client.ts';
import { Mirror } from '../../mirror/mirror.ts';
import type { NbdAddress } from '../../schema/nbd-uri.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import type { CommandEntry } from '../command.ts';
import type { Environment } from '../environment.ts';
import { main } from '../main.ts';
import { withShortPaths } from './demo-workload.ts';

export const NAME = 'demo';
export const POLL_EVERY_MS = 200;
const STOP_MS = 60_000;

export class DemoMirror {
  readonly directory: string;
  readonly paths: StatePaths;
  readonly mirror: Mirror;
  readonly table: readonly CommandEntry[];
  readonly #environment: Environment;
  readonly #host: string;
  #mayBeActive = false;

  /** `environment` receives the command lines and their output. `host`: one of a cluster. */
  constructor(
    environment: Environment,
    directory: string,
    table: readonly CommandEntry[],
    host: string = '',
  ) {
    const stateDir = path.join(directory, host || 'state');
    this.#host = host;
    this.directory = directory;
    this.paths = { stateDir, runtimeDir: path.join(stateDir, 'run') };
    this.mirror = new Mirror(this.paths, NAME, environment);
    this.table = table;
    this.#environment = withShortPaths(environment, directory);
  }

  get nbd(): NbdAddress {
    return { path: filePath(this.paths, NAME, 'nbdSocket') };
  }

  fileOf(name: string): string {
    return path.join(this.directory, name);
  }

  async status(): Promise<MirrorStatus> {
    return await this.mirror.activeStatus();
  }

  /** Prints a command line and runs it. */
  async command(...words: string[]): Promise<void> {
    this.#environment.print(`${this.#host}$ mirrorctl ${words.join(' ')}\n`);
    const stateDir = ['--state-dir', this.paths.stateDir];
    const code = await main([...words, ...stateDir], this.#environment, this.table);
    // A check reports the damage that it has healed.
    if (code !== EXIT.ok && !(words[0] === 'check' && code === EXIT.findings)) {
      throw new MirrorError('CANNOT_CREATE', `demo: ${words[0]} failed with exit code ${code}`);
    }
  }

  async activate(): Promise<void> {
    this.#mayBeActive = true;
    await this.command('activate', NAME, '--detach');
  }

  async deactivate(): Promise<void> {
    await this.command('deactivate', NAME);
    this.#mayBeActive = false;
  }

  /** Resolves when the daemon has died of SIGKILL. */
  async kill(): Promise<void> {
    process.kill((await this.status()).pid as number, 'SIGKILL');
    while (this.mirror.isActiveHere()) await this.#environment.sleep(POLL_EVERY_MS);
  }

  /** Stops the daemon and deletes all files, also after a failure. */
  async cleanUp(): Promise<void> {
    if (this.#mayBeActive) {
      await askDaemon(
        filePath(this.paths, NAME, 'controlSocket'),
        { ask: 'deactivate', confirmed: true, losses: undefined },
        STOP_MS,
      ).catch(() => {
        // The mirror was not activated, or is already inactive.
      });
    }
    rmSync(this.directory, { recursive: true, force: true });
  }
}
