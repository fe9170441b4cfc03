/** A state directory that lists given mirrors and records the commands that it is asked to run. */

import { COMMANDS } from '../../src/cli/command-table.ts';
import { loadCommands } from '../../src/cli/dashboard/command-actions.ts';
import { formatSettings } from '../../src/cli/output/format-settings.ts';
import type { Advice } from '../../src/core/advice.ts';
import { MirrorError } from '../../src/core/errors.ts';
import { quoted } from '../../src/core/printable.ts';
import { byteCount } from '../../src/core/units.ts';
import { reportSettings } from '../../src/schema/settings/setting-report.ts';
import type {
  CommandMessage,
  ExplainedRow,
  FileQuery,
  StateDirectory,
} from '../../src/tui/state-directory.ts';
import type { Source } from '../../src/tui/watch/mirror-watch.ts';

/** Without a status, its definition is damaged. */
export interface ListedMirror {
  readonly name: string;
  readonly status?:
    | ReturnType<StateDirectory['status']>
    | Awaited<ReturnType<StateDirectory['status']>>;
}

const commands = await loadCommands(COMMANDS);

export class ScriptedDirectory implements StateDirectory {
  readonly commands = commands;
  plan = 'nothing is changed';
  /** The question that every plan announces. */
  foreseen: string | null = null;
  readonly sources: readonly Source[];
  listed: readonly ListedMirror[];
  /** The commands that have run. */
  readonly ran: string[] = [];
  /** Replaces the plan of every command, and its result. */
  refusal: string | null = null;
  /** The hint of that refusal. */
  advice: Advice = [];
  /** By region. */
  readonly explanations = new Map<number, readonly ExplainedRow[]>();
  /** Asked before every command. */
  question: string | null = null;
  /** Commands wait for it when they are half done. */
  canRun: Promise<void> = Promise.resolve();

  constructor(sources: readonly Source[], listed: readonly ListedMirror[] = []) {
    this.sources = sources;
    this.listed = listed;
  }

  names(): readonly string[] {
    return (this.listed.length > 0 ? this.listed : this.sources).map(({ name }) => name);
  }

  async status(name: string) {
    const found = this.listed.find((one) => one.name === name);
    if (found?.status) return await found.status;
    throw new MirrorError('REGISTRY_INVALID', 'the definition is not JSON', {}, '');
  }

  async scan() {
    const disks = ['/srv/new.img', '/srv/my disk.img'].map((value) => ({
      value,
      sizeBytes: 2 ** 30,
      detail: '1 GiB  ext4',
    }));
    return { disks, mirrors: [] };
  }

  /** The directories whose backups were asked for, with the signal that ends the listing. */
  readonly listings: [string, AbortSignal][] = [];
  backupList = Promise.resolve(['new', 'old'].map((value) => ({ value, detail: '1 GiB' })));

  backups(directory: string, signal: AbortSignal) {
    this.listings.push([directory, signal]);
    return this.backupList;
  }

  async complete() {
    return [];
  }

  source(name: string): Source {
    const found = this.sources.find((source) => source.name === name);
    if (found === undefined) throw new Error(`no mirror ${name}`);
    return found;
  }

  async explain(_name: string, region: number): Promise<readonly ExplainedRow[]> {
    return this.explanations.get(region) ?? [];
  }

  /** The queries for files, in order. */
  readonly fileQueries: FileQuery[] = [];

  async files(query: FileQuery): Promise<readonly string[]> {
    this.fileQueries.push(query);
    return 'region' in query ? [`/in-region-${query.region}.jpg`] : ['/db/unverified.sqlite'];
  }

  async settings() {
    const mirror = { legs: [], log: { type: 'core' }, regionSizeBytes: byteCount(4096) } as const;
    return formatSettings({ settings: reportSettings([], null) }, mirror).slice(1);
  }

  run(words: readonly string[], _columns: number, send: (message: CommandMessage) => void) {
    const answer = Promise.withResolvers<boolean>();
    const cancelled = Promise.withResolvers<boolean>();
    const end = (output: string, exitCode: number) => {
      send({ output });
      return exitCode;
    };
    const plan = () => {
      if (this.foreseen !== null) send({ foreseen: this.foreseen });
      return end(this.plan, 0);
    };
    const execute = async () => {
      const { refusal, question } = this;
      if (refusal !== null) {
        const text = refusal.replace('mirrorctl: ', '');
        send({ error: { message: text.split(' [')[0], advice: this.advice, text } });
        return end(refusal, 64);
      }
      if (words.includes('--dry-run')) return plan();
      if (question !== null) send({ question });
      else answer.resolve(true);
      if (!(await answer.promise)) return end('mirrorctl: not confirmed', 64);
      send({ progress: { share: 0.5, text: 'half done' } });
      if (await Promise.race([this.canRun, cancelled.promise])) return 130;
      this.ran.push(words.map(quoted).join(' '));
      return end(`done: ${this.ran.at(-1)}`, 0);
    };
    const exitCode = Promise.resolve().then(execute);
    return { exitCode, answer: answer.resolve, cancel: () => cancelled.resolve(true) };
  }
}
