/** A machine of a cluster: directories of its own, and an address on the loopback interface. */
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { filesOf } from '../../src/cluster/setup/machine-files.ts';
import { readSysfs } from '../../src/io/identity/device-identity.ts';
import { Bench, type Ran } from '../cli/run-command.ts';
import { MIRRORCTL } from '../end-to-end/scratch-mirror.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';

/** Each process of tests has its own addresses. */
const NETWORK = `127.${100 + ((process.pid >> 8) % 100)}.${process.pid % 256}`;
/** Other tests listen on the port of NBD at all addresses. */
export const PORT = 21_807;

export class LoopbackMachine extends Bench {
  readonly host: string;
  readonly joinFile: string;
  readonly files = filesOf({ MIRRORCTL_CONFIG_DIR: this.at('etc') });

  constructor(number: number) {
    super();
    this.host = `${NETWORK}.${number}`;
    this.joinFile = `${this.host}.join`;
    const { PATH } = process.env;
    this.env = {
      PATH: `${import.meta.dirname}/programs:${PATH}`,
      PACKAGING: path.resolve(import.meta.dirname, '../../packaging'),
      MIRRORCTL,
      MIRRORCTL_CONFIG_DIR: this.files.directory,
    };
    mkdirSync(this.at('systemd/system'), { recursive: true });
    onTestFinished(() => this.kill());
  }

  override run(...words: string[]): Promise<Ran> {
    // The store finds the keys of etcd through the environment of the process.
    vi.stubEnv('MIRRORCTL_CONFIG_DIR', this.files.directory);
    return super.run(...words);
  }

  async do(...words: string[]): Promise<string> {
    const { code, out, aside } = await this.run(...words);
    if (code !== 0) throw new Error(`${words.join(' ')}: ${out}${aside}`);
    return out;
  }

  fetchFile(from: LoopbackMachine): void {
    copyFileSync(from.at(this.joinFile), this.at(this.joinFile));
  }

  async kill(ending = '.pid'): Promise<void> {
    for (const file of readdirSync(this.directory).filter((one) => one.endsWith(ending))) {
      const pid = Number(readFileSync(this.at(file), 'utf8'));
      const hasEnded = () => !/\) [^Z]/.test(readSysfs(`/proc/${pid}/stat`) ?? '');
      if (!hasEnded()) process.kill(pid, 'SIGKILL');
      await vi.waitUntil(hasEnded, WAIT_LIMIT);
      rmSync(this.at(file));
    }
  }
}

/** Each one has its file, and none has joined. */
export async function initMachines(): Promise<LoopbackMachine[]> {
  const machines = [1, 2, 3].map((number) => new LoopbackMachine(number));
  await machines[0].do('cluster', 'init', ...machines.map(({ host }) => host), '--port', `${PORT}`);
  for (const other of machines.slice(1)) other.fetchFile(machines[0]);
  return machines;
}
