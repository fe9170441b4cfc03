/**
 * Changes an active mirror as dm reloads a table: suspend, load another table, resume. Clients stay
 * connected; their requests wait meanwhile.
 *
 *   plan ─▶ suspend ─▶ state file ─▶ definition ─▶ load ─▶ resumed ─▶ serve
 *     │        │            └────────────┴ write failed: load the previous table again
 *     │        └ takes too long: continue with the previous table
 *     └ --dry-run: stop here
 *
 * Writing the definition commits the change. The state file written before it is valid for both
 * definitions. An added leg is `joining` in the definition until the log on disk records that it is
 * out of sync, so a crash between any two of these writes cannot make it count as in sync. A
 * removed leg keeps its data.
 */
import { fstatSync } from 'node:fs';
import type { ChangePlan } from '../../control/protocol/change-plan.ts';
import { counterOf } from '../../control/protocol/engine-counters.ts';
import { isReturningLeg } from '../../engine/activation/recognize-legs.ts';
import { applyState, saveStateFile } from '../../engine/activation/session-state.ts';
import type { MirrorEvent, PersistentState } from '../../engine/effect.ts';
import { MirrorError } from '../../errors.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import { writeDefinition } from '../../state/definition-file.ts';
import type { LegSyncState, MirrorChange } from '../../state/schema/change-definition.ts';
import {
  changeDefinition,
  clearJoining,
  findLegIndex,
  findReplacedLeg,
  previousLegs,
} from '../../state/schema/change-definition.ts';
import type { LegPlace, MirrorDefinition } from '../../state/schema/definition.ts';
import { isSameLeg } from '../../state/schema/definition.ts';
import { matchLegs } from '../../state/state-file.ts';
import { legIdentity, legStamp, openLegIdentity } from '../../storage/open/leg-identity.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import { closeDevices } from '../../storage/open/open-device.ts';
import { findPathTarget } from '../../storage/open/path-target.ts';
import { readRemoteLeg } from '../../storage/remote/remote-leg.ts';
import { formatErrno } from '../../storage/syscalls/io-error.ts';
import type { LegIndex } from '../../units.ts';
import { eraseLabels, findInactiveLegs } from '../activate/find-legs.ts';
import type { ActiveTable, SessionFiles } from '../activate/session-files.ts';
import type { Notice } from '../events/event-text.ts';
import { changeNotice, formatEvent, notice, replacedNotice } from '../events/event-text.ts';
import type { Resumed } from '../worker/worker-client.ts';
import type { EngineSnapshot, TableLoad } from '../worker/worker-messages.ts';
import { growFiles, growLog } from './grow-devices.ts';
import { createNextTable, estimateCopy, loadOf, openNextDevices } from './next-table.ts';
import type { ChangeRequest, PlannedChange } from './plan-change.ts';
import { isCompleteCopy, planChange, withNextPrimary } from './plan-change.ts';

/** The active mirror as `Reload` uses it. */
export interface ReloadHost {
  readonly files: SessionFiles;
  snapshot(): Promise<EngineSnapshot>;
  /**
   * The administrator knows that the leg failed: writes are no longer blocked because of it, and
   * recovery tries again.
   */
  acceptFailure(leg: LegIndex): Promise<EngineSnapshot>;
  /** Writes the log again on its current device. False if that fails. */
  reattachLog(): Promise<boolean>;
  /** Null if requests take too long; then the mirror continues to serve. */
  suspend(): Promise<LegSyncState | null>;
  load(load: TableLoad): Promise<Resumed>;
  serve(): void;
  /**
   * Calls `unused` and closes a device that the next table does not use, after the last operation
   * on it has ended.
   */
  closeWhenUnused(device: OpenDevice, unused: () => void): void;
  report(notice: Notice): void;
  /** Records the log in its history, as after this event of the engine. */
  recordHistory(event: MirrorEvent['event']): void;
}

interface CompletedChange {
  readonly change: MirrorChange;
  /**
   * The leg of `clearLeg` if its file or device must be opened; null: it is in use. Then the change
   * says whether it has the data of the leg.
   */
  readonly returning: LegPlace | null;
}

export class Reload {
  readonly #host: ReloadHost;
  #isRunning = false;
  /** What identifies the removed legs and their content. */
  readonly #removedLegs = new Set<string>();

  constructor(host: ReloadHost) {
    this.#host = host;
  }

  /**
   * A change renumbers the legs, so requests that name a leg by its index are refused meanwhile.
   */
  refuseIfRunning(): void {
    if (!this.#isRunning) return;
    const { name } = this.#host.files.table.definition;
    const message = `another change of ${name} is in progress`;
    throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
  }

  /** Resolves when the changed mirror serves; with `dryRun`, once the plan is known. */
  async change(request: ChangeRequest, dryRun: boolean): Promise<ChangePlan> {
    this.refuseIfRunning();
    this.#isRunning = true;
    try {
      const { table, stateFile } = this.#host.files;
      const plan = await this.#change(request, dryRun);
      if (!dryRun) this.#reportChange(request.change, table.definition, stateFile.primary);
      return plan;
    } finally {
      this.#isRunning = false;
    }
  }

  /**
   * The next engine starts without a leg that `leg fail` took offline, so it emits no events for it.
   */
  #reportChange(change: MirrorChange, before: MirrorDefinition, primary: LegIndex): void {
    const host = this.#host;
    if (change.change !== 'reattachLog') host.report(changeNotice(change, before));
    if (change.change !== 'failLeg') return;
    host.recordHistory('legOffline');
    const { table, stateFile } = host.files;
    if (stateFile.primary === primary) return;
    host.report(formatEvent({ event: 'primaryMoved', leg: stateFile.primary }, table.definition));
    host.recordHistory('primaryMoved');
  }

  /** Removes a leg whose replacement is in sync. After a failure the worker asks for it again. */
  finishReplacement(): Promise<void> {
    return this.#attempt(async () => {
      const { inSync } = await this.#host.snapshot();
      const leg = findReplacedLeg(this.#host.files.table.definition, inSync);
      if (leg === null) return;
      const { path, offsetBytes } = leg;
      const change = { change: 'removeLeg', leg: { path, offsetBytes } } as const;
      await this.#change({ change, growLegs: false }, false);
      this.#host.report(replacedNotice(path));
    });
  }

  /**
   * Takes back legs whose servers could not be reached at the activation. Those with other data stay
   * offline until `leg clear`, which asks first.
   */
  async returnRemoteLegs(): Promise<void> {
    const { definition, missing } = this.#host.files.table;
    const isLost = (_: unknown, leg: number) => missing.get(leg)?.code === 'LEG_UNREACHABLE';
    for (const { path, offsetBytes } of definition.legs.filter(isLost)) {
      if (!(await isReachable(path))) continue;
      await this.#attempt(async () => {
        const leg = { path, offsetBytes };
        const change = { change: 'clearLeg', leg, isBlank: false } as const;
        const completed = await this.#completeChange(change);
        const isBlank = 'isBlank' in completed.change && completed.change.isBlank;
        if (!isBlank) await this.#carryOut(completed, false, false);
      });
    }
  }

  /** Makes a change without a request of the administrator, unless another one is in progress. */
  async #attempt(change: () => Promise<void>): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      await change();
    } catch (error) {
      if (!(error instanceof MirrorError)) throw error;
    } finally {
      this.#isRunning = false;
    }
  }

  async #change({ change, growLegs }: ChangeRequest, dryRun: boolean): Promise<ChangePlan> {
    return this.#carryOut(await this.#completeChange(change), growLegs, dryRun);
  }

  async #carryOut(
    { change, returning }: CompletedChange,
    growLegs: boolean,
    dryRun: boolean,
  ): Promise<ChangePlan> {
    const { files } = this.#host;
    const { table } = files;
    const adjust = await this.#acceptFailures(change, dryRun);
    const oldLog = table.devices[table.definition.legs.length];
    const replacesLog = change.change === 'reattachLog' && (await this.#isOtherFile(oldLog));
    let devices: readonly OpenDevice[] = [];
    try {
      const planned = planChange(
        {
          paths: files.paths,
          definition: table.definition,
          stateFile: files.stateFile,
          syncState: adjust(await this.#host.snapshot()),
          openDevices: (next) => {
            refuseChange(table, change, next);
            devices = openNextDevices(table, next, replacesLog, returning);
            return devices;
          },
          estimateCopy: ({ definition }) => estimateCopy(table, definition),
        },
        { change, growLegs },
      );
      const isFormerLeg = devices.some(
        (device) =>
          !table.devices.includes(device) && this.#removedLegs.has(contentOf(device) ?? ''),
      );
      if (dryRun) return { ...planned.plan, isFormerLeg };
      growFiles(devices, planned.fileGrowth);
      if (change.change === 'clearLeg' && returning === null) {
        await this.#host.acceptFailure(findLegIndex(table.definition, change.leg));
      } else if (change.change !== 'reattachLog' || replacesLog) {
        const suspended = await this.#exchange(change, planned, adjust);
        const isComplete = isCompleteCopy(table.definition, change, suspended);
        return { ...planned.plan, isCompleteCopy: isComplete };
      } else if (!(await this.#host.reattachLog())) {
        throw await this.#logNotWritten();
      }
      return planned.plan;
    } finally {
      const inUse = [...table.devices, ...files.table.devices];
      closeDevices(devices.filter((device) => !inUse.includes(device)));
    }
  }

  /** Adds what only the mirror knows. */
  async #completeChange(change: MirrorChange): Promise<CompletedChange> {
    const { files } = this.#host;
    const { definition, devices, missing } = files.table;
    if (change.change === 'failLeg') {
      const { uuid = null } = files.stateFile.legs[findLegIndex(definition, change.leg)] ?? {};
      return { change: { ...change, uuid }, returning: null };
    }
    if (change.change !== 'clearLeg') return { change, returning: null };
    const leg = findLegIndex(definition, change.leg);
    const device = devices[leg] as OpenDevice;
    const { connection } = (await this.#host.snapshot()).legs[leg] ?? {};
    const isOpen = !missing.has(leg);
    const isConnected = connection?.connected !== false;
    if (isOpen && isConnected && (await findPathTarget(device)).leadsTo === 'same') {
      return { change, returning: null };
    }
    const { sizeBytes } = definition;
    const [found = null] = findInactiveLegs({ legs: [change.leg], sizeBytes });
    // A copy of the open file has its label, too, but not what was written since.
    const isCopy = isOpen && device.kind !== 'block';
    const isBlank = found !== null && (isCopy || !isReturningLeg(files.stateFile, leg, found));
    return { change: { ...change, isBlank }, returning: change.leg };
  }

  /** True if the path of an open device leads to another file, for example after a remount. */
  async #isOtherFile(device: OpenDevice | undefined): Promise<boolean> {
    return device !== undefined && (await findPathTarget(device)).leadsTo === 'other';
  }

  /**
   * If writes are blocked, taking away a leg also accepts its failure, so that they are
   * acknowledged. The leg then counts as offline, which the returned function adds.
   */
  async #acceptFailures(
    change: MirrorChange,
    dryRun: boolean,
  ): Promise<(syncState: LegSyncState) => LegSyncState> {
    const snapshot = await this.#host.snapshot();
    const takesLeg = ['removeLeg', 'replaceLeg', 'failLeg'].includes(change.change);
    if (dryRun || !takesLeg || !('leg' in change) || snapshot.blockedWrites === 0) {
      return (syncState) => syncState;
    }
    const { definition } = this.#host.files.table;
    changeDefinition(definition, change, snapshot);
    const failed = findLegIndex(definition, change.leg);
    await this.#host.acceptFailure(failed);
    return ({ primary, online, inSync }) => ({
      primary,
      online: online.filter((leg) => leg !== failed),
      inSync: inSync.filter((leg) => leg !== failed),
    });
  }

  /** Returns the state of the legs when no request was in flight and all had been flushed. */
  async #exchange(
    change: MirrorChange,
    planned: PlannedChange,
    adjust: (syncState: LegSyncState) => LegSyncState,
  ): Promise<LegSyncState> {
    const host = this.#host;
    const before = host.files.table;
    const { name } = before.definition;
    const suspended = await host.suspend();
    if (suspended === null) {
      const message = `${name} cannot be changed now: requests in flight take too long`;
      const hint = 'try again when the legs respond; a leg that does not goes offline by itself';
      throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
    }
    let next: ActiveTable;
    try {
      // The primary may have changed since the plan.
      const definition = changeDefinition(before.definition, change, adjust(suspended));
      next = createNextTable(before, definition, planned.devices);
      await this.#stampOfflineLegs(before, next);
      this.#commit(before, next, planned);
    } catch (error) {
      const definition = { ...before.definition, source: suspended.primary };
      await this.#resume(before, createNextTable(before, definition, before.devices));
      throw error;
    }
    const isLogWritten = await this.#resume(before, next);
    if (change.change === 'reattachLog') {
      if (!isLogWritten) throw await this.#logNotWritten();
      const text = 'dirty log: replaced by another file and written';
      host.report(notice('log-reattached', 'good', text));
    }
    return suspended;
  }

  /** So that a later change of a leg that goes offline is noticed when it returns. */
  async #stampOfflineLegs(before: ActiveTable, next: ActiveTable): Promise<void> {
    const { files } = this.#host;
    const previous = previousLegs(before.definition, next.definition);
    for (const leg of next.missing.keys()) {
      const index = previous[leg] ?? null;
      if (index === null || before.missing.has(index)) continue;
      const stamp = (await files.findStamp(index)) ?? null;
      const legs = files.stateFile.legs.map((record, at) =>
        at === index ? { ...record, stamp } : record,
      );
      files.stateFile = { ...files.stateFile, legs };
    }
  }

  /** The engine is stopped, and its state is durable. */
  #commit(before: ActiveTable, next: ActiveTable, { logGrowth }: PlannedChange): void {
    const { files } = this.#host;
    const log = before.devices[before.definition.legs.length];
    files.isLogWritten &&= next.devices[next.definition.legs.length] === log;
    if (log !== undefined && logGrowth !== null) growLog(log, logGrowth);
    files.writeStateFile(withNextPrimary(files.stateFile, before.definition, next.definition));
    writeDefinition(files.paths, withAgreement(next));
  }

  /** False if the log could not be written; the state file then says so. */
  async #resume(before: ActiveTable, next: ActiveTable): Promise<boolean> {
    const host = this.#host;
    this.#retireDevices(before, next);
    host.files.table = next;
    host.files.stateFile = matchLegs(next.definition, host.files.stateFile);
    const { state, logWritten } = await host.load(loadOf(before, next));
    try {
      await this.#recordResumed(next, state, logWritten);
    } catch (error) {
      if (!(error instanceof MirrorError)) throw error;
      // The files on disk are still valid: they claim more regions out of sync than there are.
      host.report(notice('changed', 'bad', error.message));
    }
    host.serve();
    return logWritten;
  }

  async #recordResumed(
    table: ActiveTable,
    state: PersistentState,
    isLogWritten: boolean,
  ): Promise<void> {
    const { files } = this.#host;
    const { sizeBytes, regionSizeBytes } = table.definition;
    const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
    files.isLogWritten ||= isLogWritten;
    const size = isLogWritten ? { sizeBytes, regionSizeBytes, regionCount } : {};
    await files.carryOut(() => {
      const legs = files.stateFile.legs.map((leg, index) => ({
        ...leg,
        missesSince: leg.missesSince || null,
        identity: identityOf(table, index) ?? leg.identity,
        stamp: table.missing.has(index) ? leg.stamp : null,
      }));
      // The labels of all legs name the legs and the size, so all are written again.
      const generation = files.stateFile.generation + 1;
      const stateFile = applyState({ ...files.stateFile, legs, generation }, state);
      return saveStateFile(table.definition, { ...stateFile, ...size });
    });
    if (isLogWritten) files.writeDefinition(clearJoining(table.definition));
  }

  async #logNotWritten(): Promise<MirrorError> {
    const { name } = this.#host.files.table.definition;
    const { logFailure } = await this.#host.snapshot();
    const message = `the log of ${name} cannot be written: ${formatErrno(logFailure ?? undefined)}`;
    const hint = `make it writable, then: mirrorctl log reattach ${name}`;
    return new MirrorError('LOG_WRITE_FAILED', message, { mirror: name }, hint);
  }

  #retireDevices({ definition, devices }: ActiveTable, next: ActiveTable): void {
    for (const device of new Set(devices)) {
      if (next.devices.includes(device)) continue;
      const isRemoved = (leg: LegPlace) => !next.definition.legs.some((one) => isSameLeg(one, leg));
      const legs = definition.legs.filter((leg, at) => devices[at] === device && isRemoved(leg));
      this.#host.closeWhenUnused(device, () => {
        eraseLabels({ ...definition, legs });
        const content = contentOf(device);
        if (content !== null) this.#removedLegs.add(content);
      });
    }
  }
}

function refuseChange(
  { definition, missing, view }: ActiveTable,
  { change }: MirrorChange,
  next: MirrorDefinition,
): void {
  const { name } = definition;
  const [missingLeg] = missing.values();
  if (next.sizeBytes > definition.sizeBytes && missingLeg !== undefined) throw missingLeg;
  const connections = counterOf(view, 'connections');
  if (next.sizeBytes < definition.sizeBytes && connections > 0) {
    const message = `${connections} connected ${connections === 1 ? 'client knows' : 'clients know'} the current size of ${name}`;
    throw new MirrorError('MIRROR_BUSY', message, { connections }, 'disconnect them first');
  }
  if (change === 'reattachLog' && definition.log.type === 'core') {
    throw new MirrorError('USAGE', `${name} has a core log`, { mirror: name });
  }
}

/** Changes with every write to the file or device. Null for a remote leg, where that is not known. */
function contentOf({ fd, identity }: OpenDevice): string | null {
  if (identity.kind === 'remote') return null;
  const stat = fstatSync(fd, { bigint: true });
  return `${legIdentity(stat)} ${legStamp(stat)}`;
}

/**
 * The administrator has agreed to lose what new legs contain. If the engine dies before it overwrites
 * them, the next activation need not ask again.
 */
function withAgreement(table: ActiveTable): MirrorDefinition {
  const legs = table.definition.legs.map((leg, index) => {
    const identity = leg.stage === 'joining' ? identityOf(table, index) : null;
    return identity === null ? leg : { ...leg, mayOverwrite: identity };
  });
  return { ...table.definition, legs };
}

/** Null for a missing leg. */
function identityOf({ devices, missing }: ActiveTable, leg: number): string | null {
  const device = missing.has(leg) ? undefined : devices[leg];
  return device === undefined ? null : openLegIdentity(device);
}

function isReachable(uri: string): Promise<boolean> {
  return readRemoteLeg(uri).then(
    () => true,
    () => false,
  );
}
