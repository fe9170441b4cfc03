/**
 * Runs a history in which a mirror loses data while its jobs go on, and lets the ledger check each step.
 * The first line creates the mirror m, which is then full and active, and has no backup yet.
 *
 *   write BLOCK, trim BLOCK, read BLOCK   a client
 *   rot BLOCK                             the same silent damage on all legs
 *   lose-legs                             blank files take the place of all legs
 *   lose-state                            the state directory is gone
 *   save, restore all|legs|state          a snapshot of the machine, without its backups
 *   clone same|new                        another machine; its legs have the same inodes, or new ones
 *   switch                                the other one of the two runs, with the same backups
 *   crash, sleep SECONDS
 *   start                                 whatever it takes to activate the mirror
 *   count N                               the directory `backups` must have so many
 *   anything else                         the arguments of mirrorctl
 *
 * A step that replaces files first ends all processes. After a command, `| yes` confirms its questions,
 * and `| kill N` kills it after N changes of files.
 */
import { EXIT } from '../../../src/core/errors.ts';
import { isDefined, labelOf, valueAt } from '../disasters.ts';
import type { Outcome } from '../explore.ts';
import { cloneFiles, type File, type Files, SECTOR } from '../machine/files.ts';
import { HOME } from '../machine/kernel.ts';
import { type Command, Machine, STATE_DIRECTORY } from '../machine/machine.ts';
import { fillSector } from '../oracle.ts';
import { Session } from '../session.ts';
import { ACTIVATE, type History, Violation } from '../steps.ts';
import { BLOCK, BLOCKS, CLUSTER_BLOCKS, CLUSTERS, type Content, Ledger } from './ledger.ts';

export const DIRECTORIES = ['backups', 'others'];
const LEGS = [`${HOME}/a`, `${HOME}/b`];
const SIZES = `--size ${BLOCKS * BLOCK} --region-size ${CLUSTER_BLOCKS * BLOCK}`;
const SETTLE_MS = 20;
const JOB_MS_MAX = 150_000;

type Part = 'all' | 'legs' | 'state';
const isPartOf = (part: Part, path: string): boolean =>
  (part !== 'state' && LEGS.includes(path)) ||
  (part !== 'legs' && path.startsWith(STATE_DIRECTORY));

/** Of legs and state directory. */
interface Copy {
  readonly files: Files;
  readonly marked: readonly number[];
}

const contentOf = (file: File): Content =>
  Array.from({ length: BLOCKS }, (_, block) => valueAt(file, block * BLOCK));

export class Player {
  readonly #machine: Machine;
  /** It restores the backups, so that no job meets a reader. */
  readonly #reader: Machine;

  constructor(code: string) {
    [this.#machine, this.#reader] = [new Machine(code), new Machine(code)];
  }

  async play(history: History, transcript: string[] = []): Promise<Outcome & { rescues: number }> {
    const run = new Run(this.#machine, this.#reader, transcript);
    const [creation = '', ...lines] = history;
    const done = [creation];
    try {
      await run.begin(creation);
      for (const line of lines) {
        done.push(line);
        await run.step(line);
      }
      return { history, violation: null, rescues: run.ledger.rescues };
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      return { history: done, violation: error, rescues: run.ledger.rescues };
    }
  }

  /** Removes steps, the last one first, as long as the same check fails. */
  async shrink(failed: Outcome): Promise<Outcome> {
    let shortest = failed;
    for (let at = failed.history.length - 2; at > 0; at -= 1) {
      const outcome = await this.play(shortest.history.toSpliced(at, 1));
      if (outcome.violation?.check === failed.violation?.check) shortest = outcome;
    }
    return shortest.history.length < failed.history.length ? await this.shrink(shortest) : failed;
  }
}

class Run {
  readonly ledger = new Ledger(DIRECTORIES);
  readonly #machine: Machine;
  readonly #reader: Machine;
  readonly #session: Session;
  readonly #transcript: string[];
  /** By the path of the backup. */
  readonly #contents = new Map<string, Content>();
  #snapshot: Copy | null = null;
  #clone: Copy | null = null;
  #hasCoreLog = false;

  constructor(machine: Machine, reader: Machine, transcript: string[]) {
    [this.#machine, this.#reader, this.#transcript] = [machine, reader, transcript];
    this.#session = new Session(machine);
  }

  get #files(): Files {
    return this.#machine.kernel.files;
  }

  get #nowMs(): number {
    return this.#machine.kernel.scheduler.nowMs;
  }

  get #marked(): number[] {
    return this.#hasCoreLog ? CLUSTERS : this.ledger.marked(this.#nowMs);
  }

  get #legs(): Content[] {
    return LEGS.map((leg) => contentOf(this.#machine.kernel.require(leg)));
  }

  async begin(creation: string): Promise<void> {
    this.#machine.kernel.boot(null, 0);
    this.#machine.scheduledJob = null;
    this.#hasCoreLog = creation.includes('--log core');
    for (const line of [`${creation} ${SIZES}`, 'set m backups=on', ACTIVATE]) {
      const { exitCode, stderr } = await this.#type(line);
      if (exitCode !== EXIT.ok) throw new Error(`${line}: ${stderr}`);
    }
    await this.#session.wait(SETTLE_MS);
    await this.#write(0, BLOCKS);
    for (const line of ['deactivate m', ACTIVATE]) await this.#type(line);
    await this.#session.wait(20_000);
  }

  readonly #steps: Record<string, (word: string) => unknown> = {
    write: (block) => this.#write(Number(block), 1),
    trim: (block) => this.#trim(Number(block)),
    read: (block) => this.#request((client) => client.read(Number(block) * BLOCK, BLOCK)),
    rot: (block) => this.#rot(Number(block)),
    'lose-legs': () => this.#replace('legs', this.#blankLegs()),
    'lose-state': () => this.#replace('state', new Map()),
    save: () => {
      this.#snapshot = this.#copy();
    },
    restore: (part) => this.#snapshot && this.#goBack(part as Part, this.#snapshot),
    clone: (inodes) => this.#makeClone(inodes === 'new'),
    switch: () => this.#switch(),
    crash: () => this.#crash(),
    sleep: (seconds) => this.#session.wait(Number(seconds) * 1000),
    start: () => this.#start(),
    count: (count) => {
      const names = this.#namesIn('backups');
      if (names.length !== Number(count)) throw new Violation('backup', `there are ${names}`);
    },
  };

  /** Throws `Violation`. */
  async step(line: string): Promise<void> {
    const [verb = '', word = ''] = line.split(' ');
    const step = this.#steps[verb];
    if (step !== undefined) this.#transcript.push(line);
    await (step === undefined ? this.#administer(line) : step(word));
    await this.#session.wait(SETTLE_MS);
    const { kernel, scheduledJob } = this.#machine;
    await kernel.scheduler.run(() => scheduledJob?.thread.process.hasEnded ?? true, JOB_MS_MAX);
    for (const name of DIRECTORIES) this.ledger.check(name, await this.#read(name), this.#legs);
  }

  async #administer(line: string): Promise<void> {
    const { exitCode, wasAsked } = await this.#type(line);
    const directory = DIRECTORIES.find((name) => line.split(' ').includes(name)) ?? '';
    const isAgreed = wasAsked && line.startsWith('backup create');
    if (isAgreed || line.startsWith('backup prune')) this.ledger.confirm(directory, this.#legs);
    if (exitCode !== EXIT.ok) return;
    if (line.startsWith('deactivate')) this.ledger.deactivate();
    if (line.includes('checksums=off')) this.ledger.dropSums();
    if (/backups=off|read-policy=/.test(line)) this.ledger.forgetChanges();
  }

  async #type(line: string): Promise<Command & { wasAsked: boolean }> {
    const [words = '', addition] = line.split(' | ');
    const { kernel } = this.#machine;
    let wasAsked = false;
    const answer = (question: string): boolean => {
      this.#transcript.push(`    ${question} yes`);
      wasAsked = true;
      return true;
    };
    this.#transcript.push(line);
    if (words.startsWith('deactivate')) await this.#session.disconnect();
    const command = this.#machine.start(
      words.trim().split(' '),
      addition === 'yes' ? answer : null,
    );
    if (addition?.startsWith('kill ')) {
      const plenty = Number.MAX_SAFE_INTEGER;
      kernel.changesLeft = plenty;
      const isDue = (): boolean => plenty - kernel.changesLeft >= Number(addition.slice(5));
      await kernel.scheduler.run(() => isDue() || command.exitCode !== null, JOB_MS_MAX);
      kernel.scheduler.endProcess(command.thread.process);
    } else await this.#session.finish(command);
    this.#transcript.push(`${command.stderr}${command.stdout}`.trimEnd().replaceAll(/^/gm, '    '));
    return { ...command, wasAsked };
  }

  async #start(): Promise<void> {
    if (!isDefined(this.#machine.kernel)) {
      const { exitCode } = await this.#type('import m a b | yes');
      if (exitCode !== EXIT.ok)
        await this.#type('create m a b --region-size 64k --no-checksums | yes');
      await this.#type('set m backups=on');
      this.ledger.dropSums();
    }
    if ((await this.#session.status()).active) return;
    if (this.#hasCoreLog) this.ledger.forgetChanges();
    if ((await this.#type(`${ACTIVATE} | yes`)).exitCode === EXIT.ok) return;
    const { exitCode, stderr } = await this.#type(`${ACTIVATE} --source 0 --yes`);
    if (exitCode !== EXIT.ok) throw new Violation('no service', stderr);
    this.ledger.dropSums();
  }

  /** Returns whether the request has succeeded. */
  async #request(send: Parameters<Session['request']>[0]): Promise<boolean> {
    if (!isDefined(this.#machine.kernel) || !(await this.#session.status()).active) return false;
    const result = await this.#session.request(async (client) => {
      await send(client);
      await client.flush();
    });
    await this.#session.disconnect();
    return !(result instanceof Error);
  }

  async #write(first: number, count: number): Promise<void> {
    const hasSums = this.#files.has(`${STATE_DIRECTORY}/m.sums`);
    await this.#request((client) => {
      const data = Buffer.alloc(count * BLOCK);
      for (let index = 0; index < count; index += 1) {
        const number = this.ledger.write(first + index, hasSums, this.#nowMs);
        for (let at = 0; at < BLOCK; at += SECTOR) fillSector(data, index * BLOCK + at, number);
      }
      return client.write(first * BLOCK, data);
    });
  }

  async #trim(block: number): Promise<void> {
    const isDone = await this.#request((client) => client.trim(block * BLOCK, BLOCK));
    if (isDone) this.ledger.overwrite(block, 0, this.#nowMs);
  }

  #rot(block: number): void {
    for (const file of LEGS.map((leg) => this.#machine.kernel.require(leg))) {
      this.ledger.rot(valueAt(file, block * BLOCK));
      fillSector(file.bytes, block * BLOCK, -1);
    }
  }

  #blankLegs(): Files {
    const legs = new Map(LEGS.map((leg) => [leg, this.#machine.kernel.newFile('file')]));
    for (const file of legs.values()) file.resize(BLOCKS * BLOCK);
    return legs;
  }

  #copy(): Copy {
    const own = [...this.#files].filter(([path]) => isPartOf('all', path));
    const files = cloneFiles(new Map(own.filter(([, { kind }]) => kind !== 'socket')));
    return { files, marked: this.#marked };
  }

  #crash(): void {
    this.#machine.kernel.crash(false);
    this.ledger.crash(this.#marked);
  }

  #replace(part: Part, by: Files): void {
    this.#crash();
    const kept = [...this.#files].filter(([path]) => !isPartOf(part, path));
    const put = [...cloneFiles(by)].filter(([path]) => isPartOf(part, path));
    this.#machine.kernel.files = new Map([...kept, ...put]);
  }

  /** Older legs with the present label are like silent damage. */
  #goBack(part: Part, snapshot: Copy): void {
    const label = (): string => JSON.stringify(labelOf(this.#machine.kernel, `${HOME}/a`));
    const [before, numbers] = [label(), this.#legs.flat()];
    this.#replace(part, snapshot.files);
    if (part !== 'legs') this.ledger.crash(snapshot.marked);
    if (part !== 'legs' || label() !== before) return;
    const left = this.#legs.flat();
    for (const number of numbers.filter((one) => !left.includes(one))) this.ledger.rot(number);
  }

  #makeClone(hasNewInodes: boolean): void {
    this.#clone = this.#copy();
    this.ledger.clone();
    for (const file of hasNewInodes ? this.#clone.files.values() : []) {
      const { ino, birthNs } = this.#machine.kernel.newFile('file');
      Object.assign(file, { ino, birthNs });
    }
  }

  #switch(): void {
    if (this.#clone === null) return;
    const [own, { files, marked }] = [this.#copy(), this.#clone];
    this.#replace('all', files);
    this.#clone = own;
    this.ledger.switchToClone();
    this.ledger.crash(marked);
  }

  #namesIn(directory: string): string[] {
    const pattern = new RegExp(`^${HOME}/${directory}/(\\d\\w+)\\.qcow2$`);
    return [...this.#files.keys()].flatMap((path) => pattern.exec(path)?.[1] ?? []).sort();
  }

  /** Restores each backup when it appears. interrupted-backups.system.test.ts shows that none changes. */
  async #read(directory: string): Promise<Map<string, Content>> {
    const backups = new Map<string, Content>();
    for (const name of this.#namesIn(directory)) {
      const content =
        this.#contents.get(directory + name) ?? (await this.#restore(directory, name));
      this.#contents.set(directory + name, content);
      backups.set(name, content);
    }
    return backups;
  }

  async #restore(directory: string, name: string): Promise<Content> {
    const reader = this.#reader;
    const image = this.#machine.kernel.image();
    const files = new Map([...image.files].filter(([path]) => !isPartOf('all', path)));
    reader.kernel.boot({ ...image, files }, 0);
    const words = ['backup', 'restore', directory, 'restored', '--at', name];
    const { exitCode, stderr } = await new Session(reader).finish(reader.start(words, null));
    // A backup names the blocks that no leg had right.
    const isDoubtful = exitCode === EXIT.findings && this.ledger.hasRot;
    if (exitCode !== EXIT.ok && !isDoubtful) throw new Violation('backup', stderr);
    return contentOf(reader.kernel.require('restored'));
  }
}
