/**
 * Makes the engine of an active mirror in files load the table of a planned change:
 *
 *   drain ─▶ commit (commit-change.ts) ─▶ load ─▶ state file, labels ─▶ serve
 *     │        └ a write failed: load the previous table again
 *     └ takes too long: continue with the previous table
 */

import { step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { LABEL_MS_MAX } from '../../core/time-limits.ts';
import type { StoreHost } from '../../daemon/active-store.ts';
import { type ActiveTable, createNextTable, loadOf } from '../../daemon/active-table.ts';
import { notice } from '../../daemon/events/event-text.ts';
import type { Resumed } from '../../daemon/worker/worker-client.ts';
import { applyState, saveStateFile } from '../../engine/activation/record-order.ts';
import type { LegSyncState } from '../../engine/changes/change-rules.ts';
import {
  changeDefinition,
  clearJoining,
  previousLegs,
  withMovedLeg,
} from '../../engine/changes/change-rules.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { deviceAnswers } from '../../io/open/probe-device.ts';
import { formatErrno } from '../../io/syscalls/io-error.ts';
import { eraseLabels } from '../../legs/examine-legs.ts';
import { identifyLog } from '../../legs/identity/lost-log.ts';
import { heldLeg } from '../../legs/local-or-remote.ts';
import { isSameLeg, type MirrorDefinition } from '../../schema/definition.ts';
import { isUnfilled, type LegRecord, type StateFile } from '../../schema/recorded-state.ts';
import { withFlag } from '../../schema/stamp-notes.ts';
import { nextStateFile, type PlannedChange } from '../plan-change.ts';
import { commitChange, removedLegs } from './commit-change.ts';
import type { StateAndLabels } from './state-and-labels.ts';

export class TableReloader {
  /** Resolves when the labels of removed legs are erased, as far as these legs are unused. */
  erased: Promise<unknown> = Promise.resolve();
  readonly #files: StateAndLabels;
  readonly #host: StoreHost;
  /** The removed legs, by `markOf`. */
  readonly #formerLegs = new Set<string>();
  /** Null unless the engine is being drained. `edits`: see `overtake`. */
  #draining: { readonly edits: Promise<unknown>[] } | null = null;

  constructor(files: StateAndLabels, host: StoreHost) {
    this.#files = files;
    this.#host = host;
  }

  /** True if these bytes of the device were a leg of this mirror, and it was not written since. */
  isFormerLeg(device: OpenDevice, offsetBytes: number, sizeBytes: number): boolean {
    return this.#formerLegs.has(markOf(contentMarkOf(device), offsetBytes, sizeBytes));
  }

  /**
   * Commits the change, and loads its table. Returns the state of the legs when no request was in
   * flight and all had been flushed. `whileDrained` is called at that time.
   */
  change(
    planned: PlannedChange,
    adjust: (syncState: LegSyncState) => LegSyncState,
    comparesCopies = false,
    whileDrained?: () => Promise<void>,
  ): Promise<LegSyncState> {
    // The mirror may grow over the copies of the checksums, or take the stamp of a leg.
    const change = () => this.#change(planned, adjust, comparesCopies, whileDrained);
    return this.#files.copies.copier.without(change);
  }

  async #change(
    planned: PlannedChange,
    adjust: (syncState: LegSyncState) => LegSyncState,
    comparesCopies: boolean,
    whileDrained?: () => Promise<void>,
  ): Promise<LegSyncState> {
    const { change } = planned;
    const host = this.#host;
    const before = this.#files.table;
    const moved = { ...before, definition: withMovedLeg(before.definition, change) };
    if (change.change === 'resize') await refuseHangingDevices(before);
    const { suspended, isOvertaken } = await this.#drain();
    if (isOvertaken) {
      await this.#resumeUnchanged(this.#files.table, suspended);
      throw overtakenError(before.definition);
    }
    let next: ActiveTable;
    try {
      const { legs, sums } = await host.snapshot();
      planned.refuseFurtherLoss(legs.map(({ damage }) => damage));
      if (change.change === 'resize' && sums?.isVoid) throw unstoredSumsError(before.definition);
      // The primary may have changed since the plan.
      const definition = changeDefinition(before.definition, change, adjust(suspended));
      next = createNextTable(moved, definition, planned.devices);
      await whileDrained?.();
      await this.#stampOfflineLegs(moved, next, suspended);
      await this.#files.inTurn(() => this.#commit(moved, next, planned));
    } catch (error) {
      await this.#resumeUnchanged(before, suspended);
      throw error;
    }
    const isLogWritten = await this.#resume(moved, next, comparesCopies);
    if (change.change === 'reattachLog') {
      if (!isLogWritten) throw await this.logNotWritten();
      const text = 'dirty log: replaced by another file and written';
      host.report(notice('log-reattached', 'good', text));
    }
    return suspended;
  }

  /** Loads the same table again. */
  async reload(): Promise<void> {
    const { suspended } = await this.#drain();
    await this.#resumeUnchanged(this.#files.table, suspended);
  }

  /**
   * Edits the definition while a change waits for the flush of the legs, which lasts as long as the last
   * complete disk is away. That change is then refused, because its plan is outdated. Does nothing at any
   * other time.
   */
  async overtake(edit: () => Promise<void>): Promise<void> {
    if (this.#draining === null) return;
    const edited = edit().catch(expected);
    this.#draining.edits.push(edited);
    await edited;
  }

  async #drain(): Promise<{ readonly suspended: LegSyncState; readonly isOvertaken: boolean }> {
    const edits: Promise<unknown>[] = [];
    this.#draining = { edits };
    const suspended = await this.#host.drain().finally(() => {
      this.#draining = null;
    });
    await Promise.all(edits);
    if (suspended !== null) return { suspended, isOvertaken: edits.length > 0 };
    const { name } = this.#files.table.definition;
    const message = `${name} cannot be changed now: requests in flight take too long`;
    const hint = `try again when the legs respond; to see which one does not: mirrorctl status ${name}`;
    throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
  }

  async #resumeUnchanged(before: ActiveTable, { primary }: LegSyncState): Promise<void> {
    const definition = { ...before.definition, source: primary };
    await this.#resume(before, createNextTable(before, definition, before.devices));
  }

  /** Records the stamps of legs that go offline, so that a write to them is noticed when they return. */
  async #stampOfflineLegs(
    before: ActiveTable,
    next: ActiveTable,
    { online }: LegSyncState,
  ): Promise<void> {
    const files = this.#files;
    const previous = previousLegs(before.definition, next.definition);
    for (const leg of next.missing.keys()) {
      const index = previous[leg] ?? null;
      if (index === null || before.missing.has(index)) continue;
      const found = await files.findStamp(index, online);
      const known = found === undefined ? (files.stateFile.legs[index]?.stamp ?? null) : found;
      // A disk is taken out to be carried elsewhere.
      const stamp = before.devices[index]?.isRemovable ? withFlag(known, 'unwatched') : known;
      const legs = files.stateFile.legs.map((record, at) =>
        at === index ? { ...record, stamp } : record,
      );
      files.stateFile = { ...files.stateFile, legs };
    }
  }

  /** The engine is stopped, and its state is durable. No label may be written meanwhile. */
  async #commit(before: ActiveTable, next: ActiveTable, planned: PlannedChange): Promise<void> {
    const files = this.#files;
    if (planned.change.change === 'resize') await files.marks.ended();
    const log = before.devices[before.definition.legs.length];
    files.isLogWritten &&= next.devices[next.definition.legs.length] === log;
    const commit = (moved: StateFile | null): void => {
      const known = moved ?? files.stateFile;
      const state = nextStateFile(known, before.definition, next.definition, planned.formerCopies);
      files.commit(this.#withAgreement(next), state);
      files.table = next;
      this.#retireDevices(before, next, known.legs);
    };
    await commitChange(
      {
        ...before,
        log,
        labelLimitMs: LABEL_MS_MAX,
        stateFile: files.stateFile,
        isProved: (leg) => !before.missing.has(leg),
        writeStateFile: (stateFile) => files.writeStateFile(stateFile),
        commit,
      },
      planned,
    );
  }

  /** Loads `next`. False if the log could not be written; the state file then says so. */
  async #resume(before: ActiveTable, next: ActiveTable, comparesCopies = false): Promise<boolean> {
    const host = this.#host;
    const areStored = (await host.snapshot()).sums?.isVoid !== true;
    this.#files.table = next;
    const sums = this.#files.sums.next(
      next.definition,
      this.#files.stateFile.activation,
      areStored,
    );
    const changes = this.#files.changes.next(next.definition, this.#files.stateFile.activation);
    const { legs } = this.#files.stateFile;
    const records = legs.map(({ damage }) => damage);
    const load = { ...loadOf(before, next), comparesCopies, sums, changes, records };
    const { logWritten } = await host.reload(load, async (resumed) => {
      try {
        await this.#recordResumed(before, next, resumed);
      } catch (error) {
        // The files on disk are still valid: they claim more regions out of sync than there are.
        host.report(notice('changed', 'bad', expected(error).message));
      }
    });
    return logWritten;
  }

  async #recordResumed(
    before: ActiveTable,
    table: ActiveTable,
    { state, logWritten: isLogWritten, online }: Resumed,
  ): Promise<void> {
    const files = this.#files;
    const { sizeBytes, regionSizeBytes } = table.definition;
    const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
    files.isLogWritten ||= isLogWritten;
    const logIdentity = identifyLog(files.paths, table.devices[table.definition.legs.length]);
    const ofLog = isLogWritten ? { sizeBytes, regionSizeBytes, regionCount, logIdentity } : {};
    await files.carryOutForEngine(() => {
      const legs = files.stateFile.legs.map((leg, index) => ({
        ...leg,
        missesSince: leg.missesSince || null,
        unfilled: isUnfilled(leg) || undefined,
        identity: this.#identityOf(table, index) ?? leg.identity,
        stamp: files.isAbsent(index, table) ? leg.stamp : null,
        ...this.#arrivalOf(before, table, index),
      }));
      // The labels of all legs name the legs and the size, so all are written again.
      const generation = files.stateFile.generation + 1;
      const stateFile = applyState({ ...files.stateFile, legs, generation }, state);
      return saveStateFile(table.definition, { ...stateFile, ...ofLog });
    });
    await files.markPartial(online);
    if (isLogWritten) files.writeDefinition(clearJoining(table.definition));
  }

  async logNotWritten(): Promise<MirrorError> {
    const { name } = this.#files.table.definition;
    const { logFailure } = await this.#host.snapshot();
    const message = `the log of ${name} cannot be written: ${formatErrno(logFailure ?? undefined)}`;
    const hint = `make it writable, then: mirrorctl log reattach ${name}`;
    return new MirrorError('LOG_WRITE_FAILED', message, { mirror: name }, hint);
  }

  /** Closes the devices that `next` does not use, and erases the labels of removed legs. */
  #retireDevices(
    { definition, devices }: ActiveTable,
    next: ActiveTable,
    records: readonly LegRecord[],
  ): void {
    const removed = removedLegs(definition, next.definition);
    for (const device of new Set(devices)) {
      if (next.devices.some(({ fd }) => fd === device.fd)) continue;
      const legs = removed.filter((leg) => devices[definition.legs.indexOf(leg)] === device);
      const hasOtherUse = records.some((record) => {
        return record.otherUse !== undefined && legs.some((leg) => isSameLeg(leg, record));
      });
      this.#host.closeWhenUnused(device, async () => {
        // A leg that hangs keeps its label.
        const answer = this.#files.marks.ended().then(() => deviceAnswers(device));
        const erased = answer.then(async (answers) => {
          if (answers) await eraseLabels({ ...definition, legs }, records);
        });
        this.erased = Promise.allSettled([this.erased, erased]);
        await erased;
        const mark = (await answer) ? contentMarkOf(device) : null;
        if (mark === null || hasOtherUse) return;
        for (const { offsetBytes } of legs)
          this.#formerLegs.add(markOf(mark, offsetBytes, definition.sizeBytes));
      });
    }
  }

  /**
   * The administrator has agreed to lose what new legs contain. If the engine dies before it
   * overwrites them, the next activation need not ask again.
   */
  #withAgreement(table: ActiveTable): MirrorDefinition {
    const legs = table.definition.legs.map((leg, index) => {
      const identity = leg.stage === 'joining' ? this.#identityOf(table, index) : null;
      return identity === null ? leg : { ...leg, mayOverwrite: identity };
    });
    return { ...table.definition, legs };
  }

  /** Empty unless the leg was opened for `table`. */
  #arrivalOf(before: ActiveTable, table: ActiveTable, leg: number): Partial<LegRecord> {
    const wasOpen = before.devices.some(({ fd }) => fd === table.devices[leg]?.fd);
    if (wasOpen || this.#files.isAbsent(leg, table)) return {};
    return { ...this.#files.heldLeg(leg, table).arrival(), isWitness: undefined };
  }

  /** Null for a leg that is absent. */
  #identityOf(table: ActiveTable, leg: number): string | null {
    return this.#files.isAbsent(leg, table) ? null : this.#files.heldLeg(leg, table).identity();
  }
}

/** The checksums for the new size are made from their file. */
function unstoredSumsError({ name }: MirrorDefinition): MirrorError {
  const message = `${name} cannot be resized while its checksums cannot be stored`;
  const hint = `to see why: mirrorctl status ${name}`;
  return new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}

function overtakenError({ name }: MirrorDefinition): MirrorError {
  const message = `${name} was not changed: a disk has returned under another name meanwhile`;
  return new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
}

/** A resize reads labels and extends the log while clients wait, with calls that block. */
async function refuseHangingDevices({ definition, devices }: ActiveTable): Promise<void> {
  const leg = (await Promise.all(devices.map(deviceAnswers))).indexOf(false);
  if (leg === -1) return;
  const { name, legs } = definition;
  const message = `${name} cannot be resized now: ${devices[leg]?.path} does not respond`;
  const remove = step('or remove it: ', commandTo.remove(name, String(leg)));
  const hint = [step('try again when it responds'), ...(leg < legs.length ? [remove] : [])];
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}

/** Other bytes of the same disk may hold other data, such as another partition. */
const markOf = (contentMark: string | null, offsetBytes: number, sizeBytes: number): string =>
  `${contentMark} ${offsetBytes} ${sizeBytes}`;

function contentMarkOf(device: OpenDevice): string | null {
  return heldLeg(device, { offsetBytes: 0, lengthBytes: device.sizeBytes }).contentMark();
}
