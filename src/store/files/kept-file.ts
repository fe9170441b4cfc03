/**
 * Opens and closes NAME.sums or NAME.changes, for each table that the engine worker loads.
 *
 *   plan ─▶ open, before the state file names the activation ─▶ next table … ─▶ close
 *
 * If the file cannot be used, the mirror runs without it. The file is then removed, or its header
 * does not name this activation, so the next one knows that it lacks writes.
 */

import { step } from '../../core/advice.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { SideHeader } from '../../schema/sums-header.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import {
  isInPlace,
  type SideContent,
  SideDevices,
  writeSideFile,
} from '../../state-dir/side-file.ts';

/** What differs between the files. `Start` is what the engine worker gets. */
export interface FileKind<Start, Content = FileContent<Start>> {
  readonly noun: string;
  pathOf(paths: StatePaths, name: string): string;
  remove(paths: StatePaths, name: string): void;
  /** The activation continues without the file, which must not pass for current. Absent: it is removed. */
  leave?(paths: StatePaths, name: string, activation: string): void;
  /** Throws for a file of a later version. */
  read(paths: StatePaths, name: string): unknown;
  /** `isBlank`: all legs read as zeroes. */
  create(definition: MirrorDefinition, isBlank: boolean): Content;
  /** Returns why the stored content is discarded, which continues "because …". */
  resume(
    paths: StatePaths,
    input: PlanInput,
    plan: ActivationPlan,
    isReadOnly: boolean,
  ): Content | string;
  /** Absent or null: another size discards the content. */
  resize?(paths: StatePaths, next: MirrorDefinition): Content | null;
}

export interface FileContent<Start> {
  /** The keys of the header that only this kind has. */
  readonly format: object;
  /** The next activation must not take the content for current until this one is recorded. */
  readonly isAdopted?: boolean;
  takeChanges(file: string, definition: MirrorDefinition): SideContent;
  startWith(device: OpenDevice): Start;
  /** For a read-only mirror. Absent: the engine needs the file. */
  readonly inMemory?: Start;
}

export class KeptFile<Start, Content extends FileContent<Start> = FileContent<Start>> {
  /** Why a mirror that should use the file does not. */
  error: MirrorError | null = null;
  /** For the administrator, about the activation. */
  readonly notes: string[] = [];
  /** After `plan`: why the stored content is discarded, which continues "because …"; null: it is not. */
  discardedBecause: string | null = null;
  readonly #kind: FileKind<Start, Content>;
  readonly #paths: StatePaths;
  readonly #name: string;
  readonly #isReadOnly: boolean;
  readonly #isWanted: () => boolean;
  /** What the activation keeps, until `open`. */
  #resumed: Content | null = null;
  #start: Start | null = null;
  #inUse: { readonly header: SideHeader; readonly device: OpenDevice } | null = null;
  readonly #devices = new SideDevices();

  constructor(
    kind: FileKind<Start, Content>,
    paths: StatePaths,
    name: string,
    isReadOnly: boolean,
    isWanted: () => boolean,
  ) {
    this.#kind = kind;
    this.#paths = paths;
    this.#name = name;
    this.#isReadOnly = isReadOnly;
    this.#isWanted = isWanted;
  }

  /** True if the engine uses the file exactly if the settings ask for it. */
  get followsSettings(): boolean {
    return this.#isWanted() === (this.#inUse !== null);
  }

  get isInUse(): boolean {
    return this.#inUse !== null;
  }

  /** Between `plan` and `open`: the stored content that is kept. */
  get resumed(): Content | null {
    return this.#resumed;
  }

  /** Between `plan` and `open`: the mirror should have stored content, but starts without. */
  get isLost(): boolean {
    return this.#isWanted() && this.#resumed === null;
  }

  /** `error`, or that the file of the sums in use is gone. */
  findProblem(): MirrorError | null {
    if (this.#inUse === null || isInPlace(this.#inUse.device)) return this.error;
    const [{ path }, name] = [this.#inUse.device, this.#name];
    const message = `${path} was deleted or replaced, so they end with this activation`;
    // They heal a last time, so that their successors are computed from right data.
    const hint = [step('', commandTo.check(name))];
    return new MirrorError('STATE_WRITE_FAILED', message, { path }, hint);
  }

  /** Changes no file. Without this call, `open` discards the stored content. */
  plan(input: PlanInput, plan: ActivationPlan): void {
    if (!this.#isWanted()) return;
    this.#try(() => {
      const resumed = this.#kind.resume(this.#paths, input, plan, this.#isReadOnly);
      if (typeof resumed !== 'string') {
        this.#resumed = resumed;
      } else if (!isEmpty(input) && input.stateFile !== null) {
        this.discardedBecause = resumed;
        const fill = this.#isReadOnly ? '' : '; recovery and the next check compute them';
        this.notes.push(
          `${this.#name}: starting without stored ${this.#kind.noun}, because ${resumed}${fill}`,
        );
      }
    });
    if (this.error !== null)
      this.notes.push(`${this.#name}: no ${this.#kind.noun}: ${this.error.message}`);
  }

  open(input: PlanInput, activation: string): void {
    const resumed = this.#resumed;
    this.#resumed = null;
    if (this.error !== null) return;
    const { definition, stateFile } = input;
    const previous = resumed && !resumed.isAdopted ? (stateFile?.activation ?? null) : null;
    this.#start = this.#try(() => {
      if (!this.#isWanted()) return null;
      const content = resumed ?? this.#kind.create(definition, isEmpty(input));
      if (this.#isReadOnly && (content.inMemory || !resumed)) return content.inMemory ?? null;
      return this.#use(definition, { activation, previous }, content, resumed === null);
    });
    // The header may already name this activation.
    if (this.#start === null && !this.#isReadOnly) this.#leave(activation);
  }

  /** For the first table. Called once, so that this thread does not keep the content. */
  takeStart(): Start | null {
    const start = this.#start;
    this.#start = null;
    return start;
  }

  /** For the next table, while no engine runs. `isStored`: the previous engine has stored everything. */
  next(definition: MirrorDefinition, activation: string, isStored = false): Start | 'same' | null {
    const before = this.#inUse;
    if (this.#isWanted() && before?.header.sizeBytes === definition.sizeBytes) return 'same';
    this.#inUse = null;
    this.error = null;
    const start = this.#try(() => {
      if (!this.#isWanted()) return null;
      const isKept = before !== null && isStored && isInPlace(before.device);
      const resized = isKept && this.#kind.resize?.(this.#paths, definition);
      if (resized) return this.#use(definition, before.header, resized, false, before.device);
      this.#remove(before?.device);
      const content = this.#kind.create(definition, false);
      return this.#use(definition, { activation, previous: null }, content, true);
    });
    // Writes from now on would not reach a file whose header names this activation.
    if (start === null) this.#leave(activation, before?.device);
    return start;
  }

  /** The engine has stopped, and has stored everything. A failure costs that at the next activation. */
  close(): void {
    const inUse = this.#inUse;
    if (inUse === null || this.#isReadOnly || !isInPlace(inUse.device)) return;
    attempt(() => writeSideFile(inUse.device.path, { ...inUse.header, isOpen: false }));
  }

  release(): void {
    this.#devices.close();
  }

  #use(
    definition: MirrorDefinition,
    { activation, previous }: Pick<SideHeader, 'activation' | 'previous'>,
    content: FileContent<Start>,
    isNew: boolean,
    open?: OpenDevice,
  ): Start {
    const [{ uuid, sizeBytes }, file] = [definition, this.#kind.pathOf(this.#paths, this.#name)];
    const header = { ...content.format, uuid, activation, previous, isOpen: true, sizeBytes };
    // A file of a later version is not replaced.
    if (isNew) this.#kind.read(this.#paths, this.#name);
    if (!this.#isReadOnly)
      writeSideFile(file, header, content.takeChanges(file, definition), isNew);
    const device = open ?? this.#devices.open(file, this.#isReadOnly ? 'read' : 'write');
    this.#inUse = { header, device };
    return content.startWith(device);
  }

  #leave(activation: string, device?: OpenDevice): void {
    const { leave } = this.#kind;
    const isKept = leave !== undefined && this.#isWanted();
    if (isKept && attempt(() => leave(this.#paths, this.#name, activation)).ok) return;
    attempt(() => this.#remove(device));
  }

  /** Throws for a file of a later version. `device`: it stays open, so its space is freed here. */
  #remove(device?: OpenDevice): void {
    this.#devices.truncate(device);
    this.#kind.read(this.#paths, this.#name);
    this.#kind.remove(this.#paths, this.#name);
  }

  #try<Result>(step: () => Result): Result | null {
    const result = attempt(step);
    if (!result.ok) this.error = result.error;
    return result.ok ? result.value : null;
  }
}

export const isEmpty = ({ found }: Pick<PlanInput, 'found'>): boolean =>
  found.every((leg) => leg?.isEmpty);
