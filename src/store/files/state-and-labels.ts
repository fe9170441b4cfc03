/**
 * Writes the state file, the labels of the legs and the definition of an active mirror, in the order
 * of engine/activation/record-order.ts. All methods are durable when they return.
 */

import { isDeepStrictEqual } from 'node:util';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { type LegIndex, legIndex } from '../../core/units.ts';
import type { ActiveTable } from '../../daemon/active-table.ts';
import type { ChangesStart } from '../../daemon/worker/worker-messages.ts';
import { type ActivationPlan, HINT_SOURCE } from '../../engine/activation/activation-plan.ts';
import {
  applyState,
  beginSession,
  endSession,
  openSession,
  presentLabels,
  type RecordWrites,
  saveStateFile,
} from '../../engine/activation/record-order.ts';
import type { Answer } from '../../engine/changes/last-copy.ts';
import type { PersistentState } from '../../engine/effect.ts';
import { isGone } from '../../io/identity/disk.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { identifyLog } from '../../legs/identity/lost-log.ts';
import type { HeldLeg } from '../../legs/leg.ts';
import { heldLeg } from '../../legs/local-or-remote.ts';
import { recordLocalUse } from '../../legs/server/served-records.ts';
import type { CheckReport } from '../../schema/check-report.ts';
import { isHeldEverywhere } from '../../schema/damage-record.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { formatProtections, VOID_JOURNAL } from '../../schema/settings/protections.ts';
import { flushedHead, withHead } from '../../schema/stamp-notes.ts';
import { withCheck } from '../../state-dir/check-file.ts';
import { thawed } from '../../state-dir/frozen-directory.ts';
import { TroubleFile } from '../../state-dir/health-file.ts';
import { withLegs, withState } from '../../state-dir/mirror-record.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { commitRecord } from '../../state-dir/record-file.ts';
import { withStateOf } from '../../state-dir/state-file.ts';
import { withDepartures } from './awaited-legs.ts';
import { withHeadHash } from './foreign-evidence.ts';
import type { KeptFile } from './kept-file.ts';
import type { KeptSums } from './kept-sums.ts';
import { labelLeg, ownsEndOfDisk, withinLimit } from './label-leg.ts';
import { LegCopies } from './leg-copies.ts';
import { needsMark, PartialMarks } from './partial-marks.ts';
import { readLogArea } from './read-log-device.ts';

export class StateAndLabels {
  readonly paths: StatePaths;
  /** A read-only mirror acknowledges no writes, so nothing needs to be recorded. */
  readonly isReadOnly: boolean;
  readonly sums: KeptSums;
  readonly changes: KeptFile<ChangesStart>;
  readonly marks = new PartialMarks();
  readonly copies: LegCopies = new LegCopies(this);
  table: ActiveTable;
  stateFile: StateFile;
  /** False after the log was replaced by another file, until it is completely written. */
  isLogWritten = true;
  /** The error of the last write of the state file; null: it succeeded. */
  writeError: MirrorError | null = null;
  /** For the labels. */
  findProtections: () => readonly string[] = () => [];
  findCarried: () => LegLabel['settings'] = () => undefined;
  findMismatches: () => CheckReport | null = () => null;
  #hasVoidLabels = false;
  /** For the next commit, which follows at once. */
  #check: CheckReport | null = null;
  #lastWrites: Promise<void> = Promise.resolve();
  /** The legs whose use is recorded. They stay locked, so no server can end that record. */
  readonly #recordedUses = new WeakSet<OpenDevice>();

  constructor(
    paths: StatePaths,
    isReadOnly: boolean,
    table: ActiveTable,
    stateFile: StateFile,
    { sums, changes }: Pick<StateAndLabels, 'sums' | 'changes'>,
  ) {
    this.changes = changes;
    this.sums = sums;
    this.paths = paths;
    this.isReadOnly = isReadOnly;
    this.table = table;
    this.stateFile = stateFile;
  }

  /** Records what was decided, before the log is written. */
  async open(plan: ActivationPlan, _answer: Answer<'activate'>): Promise<void> {
    if (this.isReadOnly) return;
    const { name } = this.table.definition;
    if (plan.isSourcePartial)
      new TroubleFile(this.paths, name).recordPartialSource(plan.sourcePath);
    await this.carryOut(() => openSession(this.table.definition, this.stateFile, plan));
  }

  /** Starts the session, when the log on disk agrees with the engine. */
  async begin(state: PersistentState): Promise<void> {
    if (this.isReadOnly) return;
    const missing = [...this.table.missing.keys()].map(legIndex);
    const { definition, devices } = this.table;
    const logIdentity = identifyLog(this.paths, devices[definition.legs.length]);
    await this.carryOutForEngine(() =>
      beginSession(definition, { ...this.stateFile, logIdentity }, state, missing),
    );
    await this.markPartial([...definition.legs.keys()]);
  }

  /**
   * Marks those of `legs` that have missed writes, because they get new ones from now on. Resolves when
   * that has succeeded or failed.
   */
  async markPartial(legs: readonly number[]): Promise<void> {
    if (this.isReadOnly) return;
    // Another table may be loaded before the turn comes.
    const uuids = legs.flatMap((leg) => this.stateFile.legs[leg]?.uuid ?? []);
    const ended = (): Promise<unknown> => Promise.all(uuids.map((uuid) => this.marks.ended(uuid)));
    // An earlier attempt may be about to fail.
    await ended();
    await this.inTurn(async () => {
      const { definition, devices } = this.table;
      for (const record of this.stateFile.open ? this.stateFile.legs : []) {
        const leg = definition.legs.findIndex((place) => isSameLeg(place, record));
        const isDue = needsMark(record, definition.sizeBytes);
        if (!isDue || !uuids.includes(record.uuid) || leg < 0 || this.isAbsent(leg)) continue;
        this.marks.begin(record, devices[leg] as OpenDevice, this.heldLeg(leg));
      }
    });
    await ended();
    await this.#endDepartures().catch(expected);
  }

  /** No start waits for a leg whose label calls it partial. */
  async #endDepartures(): Promise<void> {
    const isBack = ({ hasLeftComplete, uuid }: LegRecord): boolean =>
      hasLeftComplete === true && this.marks.isWritten(uuid);
    if (!this.stateFile.legs.some(isBack)) return;
    await this.changeRecords((one) => (isBack(one) ? { ...one, hasLeftComplete: undefined } : one));
  }

  /** False if the state could not be written; then the engine must not acknowledge the write. */
  async writeState(state: PersistentState): Promise<boolean> {
    if (this.isReadOnly) return true;
    const { definition } = this.table;
    const isHeld = (leg: number): boolean =>
      isHeldEverywhere(this.stateFile.legs[leg]?.damage, definition.sizeBytes);
    const held = [...this.stateFile.legs.keys()].filter(isHeld);
    const save = () => {
      const next = applyState(this.stateFile, state);
      return saveStateFile(definition, withDepartures(this.stateFile, next, this.table.missing));
    };
    this.writeError = await this.carryOutForEngine(save).then(() => null, expected);
    if (this.writeError !== null && state.isJournalVoid) await this.#labelVoidJournal();
    if (this.writeError === null) this.#hasVoidLabels = false;
    // A leg whose hold has ended begins to catch up. No write waits for its mark.
    const released = held.filter((leg) => !isHeld(leg));
    if (released.length > 0) this.markPartial(released).catch(expected);
    return this.writeError === null;
  }

  /** Writes go on without the journal, so the next activation must learn of that somehow. */
  async #labelVoidJournal(): Promise<void> {
    if (this.#hasVoidLabels) return;
    this.#hasVoidLabels = true;
    const labels = presentLabels(this.table.definition, this.stateFile);
    await this.#writeLabels(labels).catch(expected);
  }

  /** After a failed write: writes the last durable content again, to see whether that works now. */
  retryWrite(): void {
    if (this.writeError === null) return;
    if (attempt(() => this.writeStateFile(this.stateFile)).ok) this.writeError = null;
  }

  /**
   * Begins a generation, so that the labels show each earlier copy of the state directory to be outdated.
   * A leg that is not `online` may hang, and keeps its label.
   */
  advance(online: readonly number[]): Promise<void> {
    return this.carryOut(() => {
      const generation = this.stateFile.generation + 1;
      return saveStateFile(this.table.definition, { ...this.stateFile, generation });
    }, online);
  }

  /** Ends the session after a deactivation. */
  async close(online: readonly number[]): Promise<void> {
    if (this.isReadOnly) return;
    const { definition, devices } = this.table;
    const log = devices[definition.legs.length];
    const logHash = log === undefined ? null : readLogArea(definition, log).hash;
    // Before the stamps are taken, because a label on a disk changes them. The last write reports errors.
    await this.advance(online).catch(expected);
    await this.copies.finish(online, this.writeError === null);
    const stamps = await Promise.all(definition.legs.map((_, leg) => this.findStamp(leg, online)));
    this.sums.close();
    this.changes.close();
    await this.carryOut(() => endSession(withHeadHash(this.stateFile, online), stamps, logHash));
  }

  /**
   * Flushes the leg first. Undefined for a leg that is absent. Null if it cannot be flushed, or is not
   * `online`: a write that lands late would look like one of another program.
   */
  async findStamp(leg: number, online: readonly number[]): Promise<string | null | undefined> {
    if (this.isAbsent(leg)) return undefined;
    if (!online.includes(leg)) return null;
    const held = this.heldLeg(leg);
    await this.marks.ended(this.stateFile.legs[leg]?.uuid);
    if (!held.hasStamp || !(await withinLimit((limit) => held.flush(limit)))) return null;
    const { stamp, head } = await held.recognize();
    return head === undefined ? stamp : withHead(stamp, flushedHead(head));
  }

  /** True for a leg that is missing, or whose disk is gone. What is recorded of it must stay. */
  isAbsent(leg: number, { missing, devices } = this.table): boolean {
    return missing.has(leg) || isGone(devices[leg] as OpenDevice);
  }

  changeStamp(uuid: string, change: (stamp: string | null) => string | null): Promise<void> {
    return this.changeRecords((one) =>
      one.uuid === uuid ? { ...one, stamp: change(one.stamp) } : one,
    );
  }

  /** A read-only mirror has the result only in memory. */
  changeRecords(change: (record: LegRecord) => LegRecord): Promise<void> {
    return this.carryOut(() => this.#changeRecords(change));
  }

  *#changeRecords(change: (record: LegRecord) => LegRecord): RecordWrites {
    const before = this.stateFile.legs;
    const legs = before.map(change);
    if (isDeepStrictEqual(legs, before)) return;
    if (this.isReadOnly) this.stateFile = { ...this.stateFile, legs };
    else yield { kind: 'stateFile', stateFile: { ...this.stateFile, legs } };
  }

  /** Gives what is defined at one of the paths the other one. A read-only mirror does so only in memory. */
  exchangePaths(one: string, other: string): Promise<void> {
    const exchange = <Place extends LegPlace>(place: Place): Place => {
      if (place.path === one) return { ...place, path: other };
      return place.path === other ? { ...place, path: one } : place;
    };
    return this.inTurn(async () => {
      const { legs, spares } = this.table.definition;
      const definition = {
        ...this.table.definition,
        legs: legs.map(exchange),
        ...(spares && { spares: spares.map(exchange) }),
      };
      const stateFile = withLegs(this.stateFile, definition.legs);
      if (!this.isReadOnly) this.commit(definition, stateFile);
      [this.table, this.stateFile] = [{ ...this.table, definition }, stateFile];
    });
  }

  writeStateFile(stateFile: StateFile): void {
    this.commit(null, stateFile);
  }

  writeDefinition(definition: MirrorDefinition): void {
    this.commit(definition, this.stateFile);
    this.table = { ...this.table, definition };
  }

  /** Stores both or neither. `definition`: null if it stays. The caller updates `table`. */
  commit(definition: MirrorDefinition | null, stateFile: StateFile): void {
    const logTrusted = stateFile.logTrusted && this.isLogWritten;
    const hasSums = this.sums.isInUse || undefined;
    const stored = { ...stateFile, logTrusted, hasSums };
    const present = this.table.definition;
    const check = this.#check;
    this.#check = null;
    commitRecord(this.paths, present, (before) => {
      if (definition !== null) return withState(before, definition, stored);
      const next = withStateOf(before, present, stored);
      return check === null ? next : withCheck(next, present, check);
    });
    this.stateFile = stateFile;
  }

  /** Waits for the writes of earlier calls, then calls `create`. */
  carryOut(create: () => RecordWrites, online?: readonly number[]): Promise<void> {
    return this.inTurn(() => this.#carryOut(create(), online));
  }

  /** For a state of the engine, with which mismatches may have begun or ended. They are in the same commit. */
  carryOutForEngine(create: () => RecordWrites): Promise<void> {
    return this.carryOut(() => {
      this.#check = this.findMismatches();
      return create();
    });
  }

  /** Calls `write` after the writes of earlier calls. Those of later calls wait for it. */
  inTurn(write: () => Promise<void>): Promise<void> {
    const ended = this.#lastWrites.then(thawed).then(write);
    this.#lastWrites = ended.catch(() => {});
    return ended;
  }

  async #carryOut(writes: RecordWrites, online?: readonly number[]): Promise<void> {
    let labelled: readonly LegIndex[] = [];
    for (let next = writes.next(labelled); next.done !== true; next = writes.next(labelled)) {
      const write = next.value;
      if (write.kind === 'stateFile') this.writeStateFile(write.stateFile);
      else if (write.kind === 'definition') this.writeDefinition(write.definition);
      else if (write.kind === 'flushLeg') await this.#flush(write.leg);
      else labelled = await this.#writeLabels(write.labels, online);
    }
  }

  async #flush(leg: LegIndex): Promise<void> {
    if (await withinLimit((limit) => this.heldLeg(leg).flush(limit))) return;
    const { path } = this.table.devices[leg] as OpenDevice;
    const message = `the source ${path} cannot be flushed`;
    throw new MirrorError('LEG_FLUSH_FAILED', message, { path }, HINT_SOURCE);
  }

  /** Returns the legs whose labels were written. */
  async #writeLabels(
    labels: ReadonlyMap<LegIndex, LegLabel>,
    online?: readonly number[],
  ): Promise<readonly LegIndex[]> {
    this.#recordLocalUse();
    const names = [...this.findProtections(), ...(this.#hasVoidLabels ? [VOID_JOURNAL] : [])];
    const protections = formatProtections(names, this.stateFile);
    const now = `${new Date().toISOString().slice(0, 19)}Z`;
    const written = await Promise.all(
      [...labels].map(async ([leg, label]) => {
        if (this.isAbsent(leg) || online?.includes(leg) === false) return [];
        const record = this.stateFile.legs[leg] as LegRecord;
        const ownsEnd = ownsEndOfDisk(this.paths, this.table.definition.legs[leg], record);
        const held = this.heldLeg(leg, this.table, ownsEnd);
        await this.marks.forget(record.uuid);
        const syncedAt = record.missesSince === null ? now : undefined;
        const settings = isNbdUri(record.path) ? this.findCarried() : undefined;
        const whole = { ...label, protections, syncedAt, settings };
        return (await labelLeg(held, record, whole)) ? [leg] : [];
      }),
    );
    return written.flat();
  }

  /** Like a label, this tells the mirror of another machine that its leg has been used here. */
  #recordLocalUse(): void {
    for (const [leg, { path }] of this.table.definition.legs.entries()) {
      const device = this.table.devices[leg] as OpenDevice;
      if (isNbdUri(path) || this.isAbsent(leg) || this.#recordedUses.has(device)) continue;
      const identity = this.stateFile.legs[leg]?.identity ?? null;
      recordLocalUse(this.paths, identity);
      if (identity !== null) this.#recordedUses.add(device);
    }
  }

  heldLeg(leg: number, { definition, devices } = this.table, ownsEnd = false): HeldLeg {
    const { offsetBytes } = definition.legs[leg] as LegPlace;
    const range = { offsetBytes, lengthBytes: definition.sizeBytes, ownsEnd };
    return heldLeg(devices[leg] as OpenDevice, range);
  }
}
