/**
 * Checks the directory of the backups after each job, also an interrupted one: each backup can be
 * restored, had the data of the mirror when it appeared, and has not changed since. In the bytes that it
 * names as doubtful, it may instead have the data of the backup before it.
 */
import {
  type ByteRange,
  type ByteRanges,
  between,
  joinRanges,
  unitsOf,
  withoutBytes,
} from '../../src/core/byte-ranges.ts';
import { EXIT } from '../../src/core/errors.ts';
import { SECTOR } from './machine/files.ts';
import { HOME } from './machine/kernel.ts';
import type { Machine } from './machine/machine.ts';
import type { Oracle } from './oracle.ts';
import type { Session } from './session.ts';
import { Violation } from './steps.ts';

export const BACK_UP = 'backup create m backups';
const BACKUP = /\/backups\/(\w+)\.qcow2$/;

interface Restored {
  readonly content: Buffer;
  readonly doubtful: ByteRanges;
}

export class BackupChecker {
  readonly #machine: Machine;
  readonly #session: Session;
  readonly #contents = new Map<string, Buffer>();

  constructor(machine: Machine, session: Session) {
    this.#machine = machine;
    this.#session = session;
  }

  async check(oracle: Oracle): Promise<void> {
    const files = [...this.#machine.kernel.files.keys()];
    const names = files.flatMap((file) => BACKUP.exec(file)?.[1] ?? []).sort();
    if ((names.at(-1) ?? '') < ([...this.#contents.keys()].at(-1) ?? '')) {
      throw new Violation('backup', 'the newest backup is gone');
    }
    for (const name of names) {
      const [restored, before] = [await this.#restore(name), this.#contents.get(name)];
      const { content } = restored;
      if (before === undefined) this.#checkNew(restored, oracle);
      else if (!before.equals(content)) throw new Violation('backup', `${name} has changed`);
      this.#contents.set(name, content);
    }
  }

  #checkNew({ content, doubtful }: Restored, oracle: Oracle): void {
    const previous = Buffer.alloc(content.length);
    [...this.#contents.values()].at(-1)?.copy(previous);
    // A first backup may keep what an interrupted job has copied, and an increment what was given up since.
    const isKept = ({ offset }: ByteRange): boolean =>
      this.#contents.size === 0 || content.readInt32LE(offset) === previous.readInt32LE(offset);
    const kept = [...doubtful, ...(this.#contents.size === 0 ? [] : oracle.status.lostRanges)]
      .flatMap((range) => [...unitsOf(range, SECTOR)])
      .filter(isKept);
    for (const range of withoutBytes([between(0, content.length)], joinRanges(kept)))
      oracle.checkData(range, content.subarray(range.offset));
  }

  async #restore(name: string): Promise<Restored> {
    const { kernel } = this.#machine;
    const command = this.#machine.start(
      ['backup', 'restore', 'backups', 'restored', '--at', name, '--json'],
      null,
    );
    const { exitCode, stdout, stderr } = await this.#session.finish(command);
    const { doubtfulRanges: doubtful = [], unverifiedRanges = [] } = JSON.parse(stdout);
    if (exitCode !== (doubtful.length + unverifiedRanges.length === 0 ? EXIT.ok : EXIT.findings))
      throw new Violation('backup', `${stdout}${stderr}`);
    const { bytes, size } = kernel.require('restored');
    kernel.files.delete(`${HOME}/restored`);
    return { content: bytes.subarray(0, size), doubtful };
  }
}
