/**
 * Follows the name m from one mirror to the next: through the loss of the state directory, its return
 * from a copy, `remove`, `import` and `create`. Each of them ends an oracle, or begins one.
 */

import { isDeepStrictEqual } from 'node:util';
import type { ByteRange } from '../../src/core/byte-ranges.ts';
import { EXIT } from '../../src/core/errors.ts';
import type { StateFile } from '../../src/schema/recorded-state.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { CrashVersions } from './crash-versions.ts';
import { Differences } from './differences.ts';
import {
  copyState,
  isDefined,
  isOpen,
  readState,
  replaceState,
  writeCachesBack,
} from './disasters.ts';
import type { Dialogue, Offer } from './evidence.ts';
import {
  checkContradictionNamed,
  checkCreation,
  checkImport,
  checkSilentRemoval,
  examineOffer,
  findContradiction,
  pathsOf,
} from './evidence.ts';
import { excuse } from './excuses.ts';
import type { Files } from './machine/files.ts';
import type { Kernel } from './machine/kernel.ts';
import type { Machine } from './machine/machine.ts';
import { Oracle } from './oracle.ts';
import { findNamedBytes, namesPath } from './printed.ts';
import { Protections, refuseSilentLapse } from './protections.ts';
import type { Session } from './session.ts';
import { parseRange, Violation } from './steps.ts';

/** A command, and what held when it began. */
interface Typed {
  readonly dialogue: Dialogue;
  readonly offer: Offer | null;
  /** A leg whose label contradicts the state directory. */
  readonly contradiction: string | null;
  readonly writeCount: number;
  readonly stateFile: StateFile | null;
  exitCode: number | null;
}

export class Succession {
  oracle: Oracle;
  differences: Differences;
  crashVersions: CrashVersions;
  exists = true;
  /** False once an older state is in use that nothing at hand can tell from the last one. */
  canKnowChanges = true;
  readonly #kernel: Kernel;
  readonly #session: Session;
  readonly #saved = new Map<string, Files>();
  #protections: Protections;
  #typed: Typed | null = null;
  /** The bytes of a repair from a named leg that recovery may not have copied yet. */
  #overruled: ByteRange[] = [];
  /** How the mirror came to be; null once it was active, and has labelled its legs. */
  #origin: 'defined' | 'restored' | null = null;
  /** Of a restored state: the legs that the last deactivation could mark. */
  #witnesses: readonly string[] = [];
  /** It was created with the default settings, and nobody has switched its checksums off. */
  #owesSums: boolean;
  #hasBackups = false;
  /** It was imported from copies, and the directory has backups of the original. */
  #isStrangerToBackups = false;

  constructor(machine: Machine, session: Session, status: MirrorStatus, creation: string) {
    [this.#kernel, this.#session] = [machine.kernel, session];
    this.oracle = new Oracle(this.#kernel, status);
    this.differences = new Differences(this.#kernel);
    this.#protections = new Protections(this.#kernel);
    this.crashVersions = new CrashVersions(this.#kernel);
    this.#owesSums = !creation.includes('--no-checksums');
    this.#protections.follow(true, []);
  }

  /** The legs that have missed no write, and whose labels can say so. */
  get currentLegs(): string[] {
    return this.#origin === null ? this.oracle.currentLegs : [];
  }

  /** The state is from a copy, and the mirror was not active since. */
  get isRestored(): boolean {
    return this.exists && this.#origin === 'restored';
  }

  /** After a crash. */
  get isHalfRemoved(): boolean {
    return this.#typed?.dialogue.words[0] === 'remove' && isDefined(this.#kernel);
  }

  /** A deactivation has recorded the time of modification of this current leg. */
  isStamped(path: string): boolean {
    const state = readState(this.#kernel);
    const record = state?.legs.find((leg) => leg.path === path);
    return state?.open === false && record?.stamp != null && this.currentLegs.includes(path);
  }

  saveState(name: string): void {
    if (this.exists) this.#saved.set(name, copyState(this.#kernel));
  }

  /** Without a copy of that name, the state is lost. No process runs. */
  async replaceState(name: string | null): Promise<void> {
    const saved = this.#saved.get(name ?? '');
    this.#witnesses = this.currentLegs.filter((path) => this.isStamped(path));
    replaceState(this.#kernel, saved ?? new Map());
    if (saved === undefined) return this.#end();
    const status = await this.#session.status();
    this.#begin(this.oracle.successor(status, pathsOf(status), false), 'restored');
  }

  beginCommand(dialogue: Dialogue): void {
    const [verb, , ...legs] = dialogue.words;
    const [kernel, { status }] = [this.#kernel, this.oracle];
    const paths = legs.filter((word) => !word.startsWith('--')).map((leg) => kernel.resolve(leg));
    const offer = verb === 'import' ? examineOffer(kernel, paths) : null;
    if (dialogue.words.includes('checksums=off')) this.#owesSums = false;
    this.#collectVersions();
    const { isRestored } = this;
    const contradiction = isRestored ? findContradiction(kernel, status) : null;
    this.#typed = {
      dialogue,
      offer,
      contradiction,
      writeCount: this.#countWrites(),
      stateFile: readState(kernel),
      exitCode: null,
    };
    if (!isRestored || contradiction !== null || !/^(activate|check)$/.test(verb ?? '')) return;
    const isWitness = ({ path, state }: MirrorStatus['legs'][number]): boolean =>
      this.#witnesses.includes(path) && state !== 'out' && kernel.find(path) !== undefined;
    if (status.legs.some(isWitness)) return;
    excuse('old state trusted');
    this.canKnowChanges = false;
    this.oracle.doubtAll();
  }

  #collectVersions(): void {
    const { active, sizeBytes } = this.oracle.status;
    if (!this.exists || active || !isOpen(this.#kernel)) return;
    this.crashVersions.collect(this.#origin === null ? this.oracle.workingLegs : [], sizeBytes);
    for (const range of this.#overruled) this.crashVersions.release(range);
  }

  /** A write, a fault or a decision has ended the versions in `range`. */
  release(range: ByteRange): void {
    this.differences.release(range);
    this.crashVersions.release(range);
  }

  /** The leg has left, filled up or was taken offline. */
  disturb(path: string): void {
    this.oracle.disturb(path);
    this.crashVersions.disturb(path);
  }

  /** Null: it was interrupted, or goes on. */
  endCommand(exitCode: number | null): void {
    (this.#typed as Typed).exitCode = exitCode;
  }

  /** The administrator has confirmed a question of the command `words`. */
  confirm(words: readonly string[], question: string): void {
    if (!this.exists) return;
    const named = findNamedBytes(question);
    // Unless it names bytes, the question of `leg clear` is about all data of the leg that it names.
    const isAboutLeg = words[0] === 'leg' && words[1] === 'clear' && named.length === 0;
    const legs = pathsOf(this.oracle.status).filter(
      (path) => isAboutLeg && namesPath(question, path),
    );
    this.oracle.confirm(named, legs);
    if (words[0] === 'resize') this.oracle.confirmCut(parseRange(words[2] ?? '').offset);
    for (const range of named) this.release(range);
    for (const path of legs) this.crashVersions.releaseLeg(path);
    this.differences.confirm(legs, words.includes('--repair') && !words.includes('--from'));
  }

  /** The administrator has named the right leg. */
  overrule(regions = '0-Infinity'): void {
    const [first = 0, last = first] = regions.split('-').map(Number);
    const bytes = this.oracle.status.regionSizeBytes;
    const range = { offset: first * bytes, length: (last + 1 - first) * bytes };
    this.release(range);
    this.#overruled.push(range);
  }

  /** Checks the last command, before the oracle sees its result. */
  async follow(): Promise<void> {
    const typed = this.#typed;
    this.#typed = null;
    if (typed === null) return;
    if (this.#hasUpdated(typed)) this.removed();
    if (!this.exists) return isDefined(this.#kernel) ? await this.#define(typed) : undefined;
    const { words, questions } = typed.dialogue;
    if (words[0] !== 'remove') return this.#checkCommand(typed);
    if (isDefined(this.#kernel)) return;
    if (questions.length === 0) checkSilentRemoval(this.oracle.status);
    this.removed();
  }

  /** An import has replaced the state of a mirror that existed. The state file is its last write. */
  #hasUpdated({ dialogue, stateFile }: Typed): boolean {
    if (!this.exists || dialogue.words[0] !== 'import') return false;
    const present = readState(this.#kernel);
    return present !== null && !isDeepStrictEqual(present, stateFile);
  }

  removed(): void {
    writeCachesBack(this.#kernel);
    this.#end();
  }

  observe(): void {
    const { status } = this.oracle;
    this.differences.observe(status);
    this.crashVersions.observe(status);
    if (status.health === 'ok') this.#overruled = [];
    if (this.#owesSums) refuseSilentLapse(status);
    if (!status.active || this.#origin === null) return;
    this.#origin = null;
    this.#protections.follow(true, this.#untoldLegs());
  }

  #checkCommand({ dialogue, contradiction, writeCount, exitCode }: Typed): void {
    const [[verb], [question]] = [dialogue.words, dialogue.questions];
    const isDone = exitCode === EXIT.ok;
    if (question !== undefined) this.differences.checkQuestion(question);
    const hasActed = (verb === 'activate' && isDone) || this.#countWrites() > writeCount;
    if (contradiction !== null && hasActed && exitCode !== null) {
      checkContradictionNamed(contradiction, dialogue);
    }
    if (verb === 'set') this.#protections.follow(isDone, this.#untoldLegs(), dialogue.printed);
    if (verb !== 'backup') return;
    if (question !== undefined) this.#isStrangerToBackups = false;
    if (isDone && this.#isStrangerToBackups) {
      throw new Violation('evidence', 'a copy continues the backups of the original unasked');
    }
    this.#hasBackups ||= isDone;
  }

  async #define({ dialogue, offer }: Typed): Promise<void> {
    const status = await this.#session.status();
    if (offer !== null) return this.#import(offer, dialogue, status);
    checkCreation(this.#kernel, status, dialogue);
    const isNosync = dialogue.words.includes('--nosync');
    const sources = status.legs
      .filter(({ primary }) => primary || isNosync)
      .map(({ path }) => path);
    this.#begin(this.oracle.successor(status, sources, false), 'defined');
  }

  #import(offer: Offer, dialogue: Dialogue, status: MirrorStatus): void {
    checkImport(offer, dialogue);
    const paths = pathsOf(status);
    const { peers } = offer;
    const isContinued = this.currentLegs.some((leg) => paths.includes(leg));
    for (const path of isContinued ? peers : []) {
      const offset = this.oracle.findMissedWrite(path, status.sizeBytes);
      if (offset === null) continue;
      throw new Violation('evidence', `${path} has the newest label, but lacks byte ${offset}`);
    }
    if (dialogue.words.includes('--no-checksums')) this.#protections.waiveChecksums();
    if (isContinued) this.#protections.checkImport(peers, status);
    this.#begin(
      this.oracle.successor(status, offer.current, peers.length === paths.length),
      'defined',
    );
    this.differences.imported(peers, status);
    this.#isStrangerToBackups = offer.isOfCopies && this.#hasBackups;
  }

  #begin(oracle: Oracle, origin: 'defined' | 'restored'): void {
    [this.oracle, this.#origin, this.exists] = [oracle, origin, true];
    this.differences = new Differences(this.#kernel);
    this.#protections = new Protections(this.#kernel);
    this.crashVersions = new CrashVersions(this.#kernel);
    this.#owesSums = oracle.status.checksums !== null && origin === 'defined';
    this.#isStrangerToBackups = false;
  }

  #end(): void {
    this.exists = false;
    this.oracle.status = { ...this.oracle.status, active: false };
  }

  /** The legs whose labels cannot be written now. */
  #untoldLegs(): string[] {
    const isTold = ({ path, state }: MirrorStatus['legs'][number]): boolean =>
      state === 'alive' && this.currentLegs.includes(path) && this.#kernel.find(path) !== undefined;
    return this.oracle.status.legs.filter((leg) => !isTold(leg)).map(({ path }) => path);
  }

  #countWrites(): number {
    const files = pathsOf(this.oracle.status).map((path) => this.#kernel.files.get(path));
    return files.reduce((sum, file) => sum + (file?.writeCount ?? 0), 0);
  }
}
