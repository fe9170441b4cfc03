/**
 * The checksums of an activation (kept-file.ts). If their file cannot be used, the mirror runs without them.
 * The file stays, and a later activation adopts it (engine/checksums/resume-sums.ts).
 */

import path from 'node:path';
import { attempt } from '../../core/errors.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import { chooseJournalBytes } from '../../engine/checksums/journal/replay.ts';
import { findRoom } from '../../io/files/spare-room.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import type { SumsStart } from '../../legs/sums-io.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isOfFullDisk } from '../../state-dir/file-errors.ts';
import { TroubleFile } from '../../state-dir/health-file.ts';
import { hasSumsFile, sumsPath } from '../../state-dir/sums-place.ts';
import { KeptFile } from './kept-file.ts';
import { restoreLostSums } from './restore-sums.ts';
import { isInterim, placeSums, SUMS_FILE, type SumsContent, sumsFileIn } from './sums-file.ts';

export class KeptSums extends KeptFile<SumsStart, SumsContent> {
  readonly #request: ActivationRequest;
  readonly #isReadOnly: boolean;
  /** The file in `checksums-dir`, if it was missing at the start. */
  readonly #absent: string | null;
  /** The table could not be restored from a leg. An empty one would replace the copies on the legs. */
  #awaitsRestore = false;

  /** Moves the file first, if its setting has changed. */
  constructor(request: ActivationRequest, definition: MirrorDefinition, isReadOnly: boolean) {
    const { paths, name, settings, dryRun } = request;
    super(SUMS_FILE, paths, name, isReadOnly, () => settings.current.checksums);
    this.#request = request;
    this.#isReadOnly = isReadOnly;
    const target = sumsFileIn(settings.current['checksums-dir'], definition);
    this.#absent = target !== null && statOf(target) === null ? target : null;
    if (isReadOnly || dryRun) return;
    const moved = attempt(() => placeSums(paths, definition, settings.current['checksums-dir']));
    if (!moved.ok) this.notes.push(`${name}: the checksums are not moved: ${moved.error.message}`);
  }

  /** The file on a missing disk for which an interim table is in use; null: there is none. */
  findAwaitedFile(): string | null {
    const { paths, name } = this.#request;
    return this.isInUse && isInterim(paths, name, this.#absent) ? this.#absent : null;
  }

  /** Between `plan` and `open`: the stored checksums lack no flushed write. */
  get isCurrent(): boolean {
    return this.resumed?.isAdopted === false;
  }

  /** True if a full disk has prevented new checksums, and now has room for their journal. */
  mayBegin({ sizeBytes }: MirrorDefinition): boolean {
    const { paths, name } = this.#request;
    if (this.#awaitsRestore) return false;
    if (this.error === null || !isOfFullDisk(this.error) || hasSumsFile(paths, name)) return false;
    return findRoom(path.dirname(sumsPath(paths, name))) > 2 * chooseJournalBytes(sizeBytes);
  }

  /** Before `plan`: takes the checksums from a copy on a leg if their table is lost. That changes the state file. */
  restore<Input extends Pick<PlanInput, 'definition' | 'stateFile'>>(
    input: Input,
    missing: ReadonlyMap<number, unknown>,
  ): Input {
    const [{ paths, settings, dryRun }, { definition, stateFile }] = [this.#request, input];
    if (this.#isReadOnly || dryRun || !settings.current.checksums || !stateFile) return input;
    const directory = settings.current['checksums-dir'];
    const restored = restoreLostSums(paths, definition, stateFile, missing, directory);
    if (restored === null) return input;
    this.notes.push(restored.note);
    this.error = restored.error;
    this.#awaitsRestore = restored.error !== null;
    return { ...input, stateFile: restored.stateFile };
  }

  override plan(input: PlanInput, plan: ActivationPlan): void {
    // The owner wants to see what that leg has, and not what the other legs have instead.
    if (this.#isReadOnly && input.source !== null) return;
    if (this.#awaitsRestore) return;
    super.plan(input, plan);
    const reason = this.resumed?.adoptedBecause;
    if (reason === undefined) return;
    const text = `the checksums are compared with the legs before they count, because ${reason}`;
    this.notes.push(`${input.definition.name}: ${text}`);
  }

  /** Records a loss before the state file forgets that there were checksums. */
  override open(input: PlanInput, activation: string): void {
    const [reason, table] = [this.discardedBecause, this.resumed?.table];
    const computed = 'new ones are computed from the legs as they are now';
    if (input.stateFile?.hasSums && reason !== null)
      this.#recordLoss(`the checksums were lost, because ${reason}; ${computed}`);
    else if (table?.content.directory.hasLostSectors || table?.isDamaged)
      this.#recordLoss(`some checksums were lost, because their file is damaged; ${computed}`);
    super.open(input, activation);
  }

  /** Only an activation can adopt a file that was left out, so a new one must not replace it. */
  override next(
    definition: MirrorDefinition,
    activation: string,
    isStored = false,
  ): SumsStart | 'same' | null {
    const { paths, name, settings } = this.#request;
    const hasTable = this.#awaitsRestore || hasSumsFile(paths, name);
    const isLeftOut = !this.isInUse && this.error !== null && hasTable;
    if (isLeftOut && settings.current.checksums) return null;
    return super.next(definition, activation, isStored);
  }

  #recordLoss(text: string): void {
    const { paths, name } = this.#request;
    if (!this.#isReadOnly) new TroubleFile(paths, name).recordLostSums(text);
  }
}
