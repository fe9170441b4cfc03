/** Carries out the steps of a history (steps.ts) on the simulated machine, and checks after each. */

import path from 'node:path';
import { SeededRandom } from '../../simulator/seeded-random.ts';
import type { ByteRange } from '../../src/core/byte-ranges.ts';
import { endOf } from '../../src/core/byte-ranges.ts';
import { EXIT } from '../../src/core/errors.ts';
import type { NbdClient } from '../../src/nbd/client/nbd-client.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { findWays, refuseNeedlessRemoval, type Way } from './advice.ts';
import { BackupChecker } from './backups.ts';
import { findDiffering } from './differences.ts';
import { copyLeg, fillState, freeState, labelOf, readRecord } from './disasters.ts';
import { type Dialogue, examineOffer, pathsOf } from './evidence.ts';
import { excuse } from './excuses.ts';
import type { File } from './machine/files.ts';
import { PAGE, SECTOR } from './machine/files.ts';
import type { Image } from './machine/kernel.ts';
import { HOME } from './machine/kernel.ts';
import type { Command, Machine } from './machine/machine.ts';
import { fillSector, type Oracle } from './oracle.ts';
import { findAdvisedWait, findCommands, isRefused, type Refusal, refusalOf } from './printed.ts';
import { Interrupted, Session } from './session.ts';
import { Statements } from './statements.ts';
import type { Step } from './steps.ts';
import { ACTIVATE, AWAIT, parseRange, parseStep, Violation, Withheld } from './steps.ts';
import { Succession } from './succession.ts';

const ADVICE_ROUNDS_MAX = 12;
/** Before the administrator follows the same advice again. */
const WAIT_SECONDS = [0, 1, 1, 5, 5, 35];
/** In this time, recovery copies the whole mirror. */
const SETTLE_MS = 20;
const STORE_MS = 2;
const ADVISED_WAIT_SECONDS = 60;

/** Of a command. */
type Ending = 'done' | 'declined' | Refusal;

interface Prepared {
  readonly image: Image;
  readonly status: MirrorStatus;
}

/** By the first line of a history. */
const preparedOn = new WeakMap<Machine, Map<string, Prepared>>();

export async function beginHistory(
  machine: Machine,
  creation: string,
  transcript: string[] | null,
): Promise<Run> {
  const known = preparedOn.get(machine) ?? new Map<string, Prepared>();
  const prepared = known.get(creation) ?? (await prepare(machine, creation));
  preparedOn.set(machine, known.set(creation, prepared));
  machine.kernel.boot(prepared.image, 0);
  transcript?.push(creation);
  return new Run(machine, creation, prepared.status, transcript);
}

/** Every fourth block stays a hole, so that a leg can fill up. */
async function prepare(machine: Machine, creation: string): Promise<Prepared> {
  const session = new Session(machine);
  const must = async (line: string): Promise<void> => {
    const { exitCode, stderr } = await session.finish(machine.start(line.split(' '), null));
    if (exitCode !== EXIT.ok) throw new Error(`${line}: ${stderr}`);
  };
  machine.kernel.boot(null, 0);
  for (const line of [creation, 'set m spare-after=2s', ACTIVATE]) await must(line);
  await session.wait(SETTLE_MS);
  const data = Buffer.alloc((await session.status()).sizeBytes);
  for (let at = 0; at < data.length; at += SECTOR) fillSector(data, at, 1 + at / SECTOR);
  for (let at = 0; at < data.length; at += 4 * PAGE) {
    await session.request((client) => client.write(at, data.subarray(at, at + 3 * PAGE)));
  }
  await session.disconnect();
  for (const line of ['check m', 'deactivate m']) await must(line);
  return { status: await session.status(), image: machine.kernel.image() };
}

export class Run {
  readonly #machine: Machine;
  readonly #session: Session;
  readonly #succession: Succession;
  readonly #backups: BackupChecker;
  readonly #statements: Statements;
  /** What was typed and answered, if it is wanted. */
  readonly #transcript: string[] | null;
  /** The legs that were touched, and that no active mirror has seen since. */
  #touched: readonly File[] = [];
  /** A flush of the last good leg has failed. As with fsync, the next one of a client reports that. */
  #owesFlushError = false;
  /** The commands that the last step has advised, if they end with a wait. */
  advisedWait: readonly string[] = [];
  /** It may throw `Withheld`. */
  isRandom = false;

  constructor(
    machine: Machine,
    creation: string,
    status: MirrorStatus,
    transcript: string[] | null,
  ) {
    this.#machine = machine;
    this.#session = new Session(machine);
    this.#succession = new Succession(machine, this.#session, status, creation);
    this.#backups = new BackupChecker(machine, this.#session);
    this.#statements = new Statements(machine.kernel);
    this.#transcript = transcript;
  }

  get #oracle(): Oracle {
    return this.#succession.oracle;
  }

  get exists(): boolean {
    return this.#succession.exists;
  }

  /** The last one, if the mirror does not exist. */
  get status(): MirrorStatus {
    return this.#oracle.status;
  }

  /** A name for a leg that does not exist. */
  get newLeg(): string {
    const { files } = this.#machine.kernel;
    return [...'abcdefghijklnopqrstuvwxyz'].find((name) => !files.has(pathOf(name))) ?? 'last';
  }

  /** Throws `Violation`. */
  async step(line: string): Promise<void> {
    const { kernel } = this.#machine;
    const step = parseStep(line);
    // So that a step does not depend on those that were removed from the history.
    const seed = [...line].reduce((hash, one) => (hash * 31 + one.charCodeAt(0)) | 0, 0);
    kernel.random = new SeededRandom(seed);
    this.#transcript?.push(line);
    if (line !== AWAIT) this.advisedWait = [];
    await (step.crash === null ? this.#carryOut(step) : this.#interrupt(step, step.crash));
    await this.#checkBackups(line);
  }

  async #checkBackups(line: string): Promise<void> {
    if (line.startsWith('backup ') && this.#succession.canKnowChanges)
      await this.#backups.check(this.#oracle);
  }

  async #interrupt(step: Step, crash: NonNullable<Step['crash']>): Promise<void> {
    this.#machine.kernel.changesLeft = crash.changes;
    try {
      await this.#carryOut(step);
      await this.#session.wait(SETTLE_MS);
    } catch (error) {
      if (!(error instanceof Interrupted)) throw error;
    }
    this.#crash(crash.losesPower, false);
    if (this.#succession.isHalfRemoved) await this.#finishRemoval();
    await this.#observe(step.words);
  }

  /** What an interrupted removal has left need not work, but the command can be repeated. */
  async #finishRemoval(): Promise<void> {
    const { exitCode, stderr } = await this.#session.finish(
      this.#machine.start(['remove', 'm', '--yes'], null),
    );
    if (exitCode !== EXIT.ok) throw new Violation('bug', stderr);
    this.#succession.removed();
  }

  /** The mirror cannot notice these by itself, so nothing is checked after them. */
  readonly #silent: Record<string, (leg: string, range: string) => void> = {
    damage: (leg, range) => this.#spoil(leg, parseRange(range), 'damage'),
    unreadable: (leg, range) => this.#spoil(leg, parseRange(range), 'unreadable'),
    forget: (leg, range) => this.#forget(leg, parseRange(range)),
    'free-state': () => freeState(this.#machine.kernel),
    cut: (leg, size) => this.#cut(leg, parseRange(size).offset),
    copy: (leg, to) => copyLeg(this.#machine.kernel, leg, pathOf(to)),
    'save-state': (name) => this.#succession.saveState(name),
    return: (leg) => this.#changeDisk(leg, { isAway: false }),
    free: (leg) => this.#changeDisk(leg, { isFull: false }),
  };

  readonly #actions: Record<string, (first: string, step: Step) => unknown> = {
    leave: (leg) => this.#changeDisk(leg, { isAway: true }),
    fill: (leg) => this.#changeDisk(leg, { isFull: true }),
    'fill-state': (pages) => fillState(this.#machine.kernel, Number(pages)),
    touch: (leg) => this.#touch(leg),
    use: (leg, { words }) => this.#use(leg, parseRange(words[2] ?? '')),
    // Also the copies beside the legs, from which a start would restore them.
    'lose-sums': () => {
      const { files } = this.#machine.kernel;
      for (const name of files.keys()) if (name.endsWith('.sums')) files.delete(name);
    },
    'lose-state': () => this.#replaceState(null),
    'restore-state': (name) => this.#replaceState(name),
    crash: () => this.#crash(false, true),
    'power-cut': () => this.#crash(true, true),
    sleep: (seconds) => this.#session.wait(Number(seconds) * 1000),
    write: (range) => this.#write(parseRange(range), false),
    trim: (range) => this.#write(parseRange(range), true),
    read: (range) => this.#read(parseRange(range)),
    flush: () => this.#flush(),
    advice: (choice, { isConfirmed }) => this.#followAdvice(Number(choice), isConfirmed),
    [AWAIT]: () => this.#awaitAsAdvised(),
    mend: async (choice) => {
      freeState(this.#machine.kernel);
      if (!this.exists) await this.#importAll();
      if (this.exists) await this.#mend(Number(choice));
    },
  };

  async #carryOut(step: Step): Promise<Ending> {
    const [verb = '', first = '', second = ''] = step.words;
    const [silent, action] = [this.#silent[verb], this.#actions[verb]];
    this.#statements.lookAtLegs(this.status);
    this.#succession.differences.beginStep(step.words);
    if (verb === 'backup') this.#oracle.beginRead();
    silent?.(first, second);
    if (silent !== undefined) return 'done';
    await action?.(first, step);
    const ending = action === undefined ? await this.#administer(step) : 'done';
    await this.#observe(step.words);
    return ending;
  }

  async #observe(words: readonly string[] = []): Promise<void> {
    await this.#succession.follow();
    if (!this.exists) return;
    let status = await this.#session.status();
    // The status shows new damage while the state file is being written.
    if (status.active && damageIn(status) !== damageIn(this.status)) {
      await this.#session.wait(STORE_MS);
      status = await this.#session.status();
    }
    if (status.active) this.#touched = this.#touched.filter(({ isAway }) => isAway);
    const failedFlushes = ({ legs }: MirrorStatus): number =>
      legs.find(({ primary }) => primary)?.flushErrors ?? 0;
    const hasFailed = failedFlushes(status) > failedFlushes(this.status);
    this.#owesFlushError = status.active && (this.#owesFlushError || hasFailed);
    this.#oracle.observe(status, words[0] === 'leg' && words[1] === 'remove');
    this.#succession.observe();
    this.#statements.check(status);
    refuseNeedlessRemoval(status.advice.find(({ command }) => command)?.command ?? [], status);
  }

  #spoil(leg: string, range: ByteRange, fault: Parameters<Oracle['spoil']>[2]): void {
    this.#oracle.spoil(pathOf(leg), range, fault);
    this.#succession.release(range);
  }

  #forget(leg: string, range: ByteRange): void {
    if (this.status.active || !this.exists) return;
    this.#oracle.forget(pathOf(leg), range);
    this.#succession.release(range);
  }

  #cut(leg: string, bytes: number): void {
    const { kernel } = this.#machine;
    kernel.truncate(kernel.require(leg), bytes);
    this.#succession.disturb(pathOf(leg));
  }

  #use(leg: string, range: ByteRange): void {
    if (this.status.active || this.#machine.kernel.find(leg) === undefined) return;
    const isNoticed = this.#succession.isStamped(pathOf(leg));
    this.#touch(leg);
    this.#spoil(leg, range, isNoticed ? 'use' : 'damage');
    if (isNoticed) this.#succession.differences.used(pathOf(leg), range);
  }

  async #replaceState(name: string | null): Promise<void> {
    this.#crash(false, true);
    await this.#succession.replaceState(name);
  }

  #changeDisk(leg: string, change: Partial<Pick<File, 'isAway' | 'isFull'>>): void {
    Object.assign(this.#machine.kernel.files.get(pathOf(leg)) ?? {}, change);
    if (change.isAway || change.isFull) this.#succession.disturb(pathOf(leg));
  }

  #touch(leg: string): void {
    const file = this.#machine.kernel.find(leg);
    if (file === undefined) return;
    this.#machine.kernel.touch(file);
    this.#touched = [...this.#touched, file];
  }

  #crash(losesPower: boolean, wasIdle: boolean): void {
    if (losesPower) this.#succession.crashVersions.releaseUnflushed();
    this.#machine.kernel.crash(losesPower);
    this.#oracle.crashed(losesPower, wasIdle);
    // It was advised for a mirror that is running.
    this.advisedWait = [];
  }

  async #administer(step: Step): Promise<Ending> {
    const [verb, subject, , leg] = step.words;
    if (verb === 'deactivate' || verb === 'resize') await this.#session.disconnect();
    if (verb === 'leg' && subject === 'fail') this.#succession.disturb(this.#legNamed(leg));
    const ending = await this.#type(step);
    if (verb === 'deactivate' && ending === 'done') this.#oracle.deactivated();
    if (typeof ending === 'string') return ending;
    if (verb === 'backup') this.#checkFailedBackup(ending);
    if (verb === 'deactivate') this.#oracle.crashed(false, false);
    if (verb === 'activate' && !step.words.includes('--source')) this.#checkRefusal(ending);
    return ending;
  }

  /** Check 3. A leg that was touched may hold newer data. */
  #checkRefusal({ line }: Refusal): void {
    const leg = this.#oracle.findServingLeg();
    const { mustServe } = this.#succession.differences;
    if (this.status.active || !this.exists || (leg === null && !mustServe)) return;
    if (mustServe) throw new Violation('no service', line);
    if (excuse('leg touched', this.#touched.length > 0)) return;
    throw new Violation('no service', `${leg} is complete and right, but: ${line}`);
  }

  #checkFailedBackup({ line }: Refusal): void {
    const settings = readRecord<{ values: { backups?: string } }>(
      this.#machine.kernel,
      'm.settings',
    );
    const isPossible =
      settings?.values.backups === 'on' && this.status.active && this.#oracle.servesMostBlocks();
    if (isPossible) throw new Violation('backup', line);
  }

  async #type({ words, isConfirmed }: Step): Promise<Ending> {
    const valueFor = (flag: RegExp) => words.find((_, at) => flag.test(words[at - 1] ?? ''));
    const [source, regions] = [valueFor(/^--(source|from)$/), valueFor(/^--regions$/)];
    const dropsSums = words.includes('--source');
    this.#withholdSource(source);
    const overrule =
      source === undefined
        ? null
        : this.#oracle.overrule(this.#legNamed(source), dropsSums, regions);
    const dialogue: Dialogue = { words, questions: [], printed: '' };
    this.#succession.beginCommand(dialogue);
    let wasAsked = false;
    const command = this.#machine.start(words, (question) => {
      this.#transcript?.push(`    ${question} ${isConfirmed ? 'yes' : 'no'}`);
      dialogue.questions.push(question);
      if (isConfirmed) this.#succession.confirm(words, question);
      wasAsked = true;
      return isConfirmed;
    });
    try {
      await this.#session.finish(command, words[0] === 'activate' && !words.includes('--detach'));
    } finally {
      dialogue.printed = command.stderr;
      this.#succession.endCommand(command.exitCode);
      if (overrule !== null && !isRefused(command)) this.#succession.overrule(regions);
      if (!isRefused(command))
        overrule?.(command.exitCode === null && !wasAsked && this.#machine.kernel.hasCrashed);
      this.#transcript?.push(
        `${command.stderr}${command.stdout}`.trimEnd().replaceAll(/^/gm, '    '),
      );
    }
    this.#readAdvice(command, words);
    if (command.exitCode === EXIT.ok) await this.#checkSuccess(words);
    if (!isRefused(command)) return 'done';
    return wasAsked && !isConfirmed ? 'declined' : (refusalOf(command) as Refusal);
  }

  #withholdSource(source: string | undefined): void {
    if (!this.isRandom || source === undefined) return;
    if (excuse('source withheld', this.#oracle.hidesDamageOn(this.#legNamed(source))))
      throw new Withheld();
  }

  #readAdvice(command: Command, words: readonly string[]): void {
    this.advisedWait = findAdvisedWait(`${command.stderr}${command.stdout}`);
    if (isRefused(command) && this.exists)
      refuseNeedlessRemoval(findCommands(command.stderr)[0] ?? [], this.status, words);
  }

  /** A check that continues an earlier one has passed some regions before. */
  async #checkSuccess(words: readonly string[]): Promise<void> {
    const isContinued = /running|paused|stopped/.test(this.status.check?.state ?? '');
    if (words.join(' ') !== 'check m' || isContinued) return;
    const { kernel } = this.#machine;
    if (findDiffering(kernel, pathsOf(this.status), this.status.sizeBytes).length === 0) return;
    // A replacement may have ended meanwhile.
    const status = await this.#session.status();
    const [offset] = findDiffering(kernel, pathsOf(status), status.sizeBytes);
    if (offset === undefined) return;
    throw new Violation('false success', `check exits with 0, but the legs differ at ${offset}`);
  }

  #legNamed(word = ''): string {
    return this.status.legs[Number(word)]?.path ?? pathOf(word);
  }

  async #write(range: ByteRange, isTrim: boolean): Promise<void> {
    if (!this.#isServed(range)) return;
    const leg = this.#oracle.findServingLeg();
    const data = this.#oracle.beginWrite(range, isTrim);
    this.#succession.release(range);
    const send = (client: NbdClient) =>
      isTrim ? client.trim(range.offset, range.length) : client.write(range.offset, data);
    await this.#request('write', leg, send, () => this.#oracle.endWrite(range, data));
  }

  async #read(range: ByteRange): Promise<void> {
    if (!this.#isServed(range)) return;
    const leg = this.#oracle.isLost(range) ? null : this.#oracle.findServingLeg(range);
    const send = (client: NbdClient) => client.read(range.offset, range.length);
    const { differences } = this.#succession;
    const serving = differences.mustServe ? this.#legNamed('0') : leg;
    this.#oracle.beginRead();
    await this.#request('read', serving, send, async (data) => {
      this.#oracle.noteGrades(await this.#session.status());
      this.#oracle.checkData(range, data);
      differences.checkRead(range, data);
    });
  }

  async #flush(): Promise<void> {
    if (!this.status.active) return;
    const leg = this.#oracle.findServingLeg();
    const isRepeated = leg !== null && this.#owesFlushError;
    this.#owesFlushError = false;
    await this.#request(
      'flush',
      leg,
      (client) => (isRepeated ? client.flush().catch(() => client.flush()) : client.flush()),
      () => this.#oracle.flushed(),
    );
  }

  #isServed(range: ByteRange): boolean {
    return this.status.active && endOf(range) <= this.status.sizeBytes;
  }

  /** Check 3: the request must succeed if `leg` is given. */
  async #request<Result>(
    name: string,
    leg: string | null,
    send: (client: NbdClient) => Promise<Result>,
    succeeded: (result: Result) => void | Promise<void>,
  ): Promise<void> {
    const result = await this.#session.request(send);
    if (!(result instanceof Error)) return await succeeded(result);
    this.#transcript?.push(`    ${result.message}`);
    // A replacement may have ended since the last step. Otherwise the old leg would have answered.
    const { legs } = await this.#session.status();
    this.#oracle.detachedFirst(legs);
    if (legs.some(({ path }) => path === leg))
      throw new Violation('no service', `${leg} is complete and right, but a ${name} fails`);
  }

  /**
   * The administrator first frees space in the state directory. Without advice, the mirror is activated.
   * Returns the share of a round that this has taken: to try each leg for LEG is one round.
   */
  async #followAdvice(choice: number, isConfirmed: boolean): Promise<number> {
    freeState(this.#machine.kernel);
    await this.#observe();
    if (!this.exists) return 1;
    const { status, action } = this.status.attention;
    const ways = findWays(this.status, this.newLeg);
    const way = ways[choice % ways.length];
    if (way === undefined) throw new Violation('advice', `nothing to do in: ${action}`);
    if (this.status.advice.length > 0)
      this.#transcript?.push(`  status: ${status}`, `  action: ${action}`);
    return await this.#followWay(way, isConfirmed);
  }

  async #followWay(way: Way, isConfirmed: boolean): Promise<number> {
    const advised = this.status;
    for (const line of way.lines) {
      if (!/^(return|free) /.test(line)) this.#transcript?.push(`  ${line}`);
      const ending = await this.#insist(line, isConfirmed);
      await this.#checkBackups(line);
      if (ending === 'done') continue;
      if (ending === 'declined') return 1;
      if (excuse('advice overtaken', this.#isOvertaken(ending, advised))) return 1;
      if (excuse('wrong guess', way.isGuess)) return 1 / this.status.legs.length;
      throw new Violation('advice', `\`${line}\` is advised, but refused: ${ending.line}`);
    }
    return 1;
  }

  /** The wait may be in vain only without a good source, or for a problem that was not known before. */
  async #awaitAsAdvised(): Promise<void> {
    const [lines, known] = [this.advisedWait, this.status.problems];
    for (const line of lines) {
      this.#transcript?.push(`  ${line}`);
      const limit = line.startsWith('wait ') ? ` --timeout ${ADVISED_WAIT_SECONDS}` : '';
      const ending = await this.#carryOut(parseStep(`${line}${limit} | yes`));
      if (typeof ending === 'string') continue;
      const isNew = (id: string): boolean => id !== 'out-of-sync' && !known.includes(id);
      const isHopeless = this.status.problems.some(isNew) || this.#oracle.findServingLeg() === null;
      if (excuse('wait in vain', isHopeless)) break;
      throw new Violation('advice', `\`${line}\` is advised, but: ${ending.line}`);
    }
    this.advisedWait = [];
  }

  /** An older state may know none of the legs. Its question about the source is a refusal. */
  async #insist(line: string, isConfirmed: boolean): Promise<Ending> {
    const ending = await this.#carryOut({ ...parseStep(line), isConfirmed });
    const asks = typeof ending !== 'string' && ending.code === 'CONFIRMATION_NEEDED';
    if (!asks || !line.includes('--source') || !this.#succession.isRestored) return ending;
    return isConfirmed ? await this.#carryOut(parseStep(`${line} --yes`)) : 'declined';
  }

  /**
   * True if a spare has just followed the advice itself, a restored leg has shown a newer label, or recovery
   * has found damage or a failed leg since the advice.
   */
  #isOvertaken({ code }: Refusal, advised: MirrorStatus): boolean {
    const now = this.status;
    const hasNewLeg = pathsOf(now).some((leg) => !pathsOf(advised).includes(leg));
    const hasWorseLeg = now.legs.some(
      ({ data, index }) => data !== 'complete' && data !== advised.legs[index]?.data,
    );
    if (code === 'MIRROR_BUSY')
      return hasNewLeg || hasWorseLeg || damageIn(now) !== damageIn(advised);
    const hasReturned = now.legs.some(
      ({ fault, index }) => advised.legs[index]?.fault === 'gone' && fault !== 'gone',
    );
    return code === 'LEG_CHANGED' && this.#succession.isRestored && hasReturned;
  }

  /** The administrator finds all legs again, and imports those with the label of a current one. */
  async #importAll(): Promise<void> {
    const mirrorOf = (leg = '') => labelOf(this.#machine.kernel, leg)?.mirror;
    const paths = pathsOf(this.status);
    for (const leg of paths) this.#changeDisk(leg, { isAway: false });
    const mirror = mirrorOf(this.#succession.currentLegs[0]);
    if (mirror === undefined) return;
    await this.#import(paths.filter((leg) => mirrorOf(leg) === mirror));
  }

  /** Of a fork, the administrator takes the side that the refusal names first. */
  async #import(legs: readonly string[]): Promise<void> {
    const line = `import m ${legs.join(' ')} | yes`;
    this.#transcript?.push(`  ${line}`);
    const ending = await this.#carryOut(parseStep(line));
    if (typeof ending === 'string' || ending.code === 'LEG_GIVEN_TWICE') return;
    const side =
      findCommands(ending.line)
        .find(([verb]) => verb === 'import')
        ?.slice(2) ?? legs;
    const isFork = examineOffer(this.#machine.kernel, legs)?.hasDiverged;
    if (isFork && side.length < legs.length) return await this.#import(side);
    throw new Violation('no service', `the legs cannot be imported: ${ending.line}`);
  }

  /** Check 4. If advice does not help, the administrator tries the next way that it offers. */
  async #mend(choice: number): Promise<void> {
    const tries = new Map<string, number>();
    for (let round = 0; ; ) {
      if (this.status.active) await this.#session.wait(SETTLE_MS);
      await this.#observe();
      const { active, health, attention, sizeBytes } = this.status;
      if (active && health === 'ok') return await this.#read({ offset: 0, length: sizeBytes });
      if (round >= roundsFor(this.status)) break;
      const count = tries.get(attention.action) ?? 0;
      tries.set(attention.action, count + 1);
      if (active) await this.#session.wait((WAIT_SECONDS[count] ?? 1) * 1000);
      round += await this.#followAdvice(choice + count, true);
    }
    const { health, attention } = this.status;
    const text = `the mirror stays ${health}: ${attention.status}; action: ${attention.action}`;
    throw new Violation('advice', text);
  }
}

/** The last advice may have left only a recovery to wait for. */
const roundsFor = ({ active, advice }: MirrorStatus): number =>
  ADVICE_ROUNDS_MAX + (active && advice.length === 0 ? WAIT_SECONDS.length : 0);

const pathOf = (leg: string): string => path.resolve(HOME, leg);

const damageIn = ({ legs }: MirrorStatus): string =>
  JSON.stringify(legs.map(({ damagedRanges, damage }) => [damagedRanges, damage?.unreadable]));
