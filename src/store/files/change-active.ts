/**
 * Changes an active mirror whose facts are in files, one change at a time: those of the
 * administrator, the end of a replacement, and the return of a remote leg. Most of them load another
 * table (reload-table.ts).
 */

import { step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import type { LegIndex } from '../../core/units.ts';
import type { StoreHost } from '../../daemon/active-store.ts';
import type { ActiveTable } from '../../daemon/active-table.ts';
import type { ChangePlan, ChangeRequest } from '../../daemon/control/protocol/change-plan.ts';
import { changeNotice, formatEvent, replacedNotice } from '../../daemon/events/event-text.ts';
import type { LegSyncState, MirrorChange } from '../../engine/changes/change-rules.ts';
import {
  changeDefinition,
  changeSpares,
  clearedPlace,
  findLegIndex,
  findReplacedLeg,
  withMovedLeg,
} from '../../engine/changes/change-rules.ts';
import { disputedBytes } from '../../engine/changes/last-copy.ts';
import { isServing, type Service } from '../../engine/identity/may-serve.ts';
import { createImage } from '../../io/open/create-files.ts';
import { isLockedElsewhere } from '../../io/open/file-locks.ts';
import { closeDevices, type OpenDevice } from '../../io/open/open-device.ts';
import { pathAnswers, peekDevice } from '../../io/open/probe-device.ts';
import { examineLegs, findOnlineLegs } from '../../legs/examine-legs.ts';
import { refuseLegsInUse } from '../../legs/identity/legs-in-use.ts';
import { findPathTarget } from '../../legs/identity/path-watch.ts';
import { returnsByItself } from '../../legs/open-legs.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import { counterOf } from '../../schema/status/engine-counters.ts';
import { growFiles } from '../grow-devices.ts';
import { estimateFromMap, isCompleteCopy, type PlannedChange, planChange } from '../plan-change.ts';
import { openNextDevices } from './devices-after-change.ts';
import { judgeReturn, recordDoubt } from './judge-return.ts';
import { TableReloader } from './reload-table.ts';
import type { StateAndLabels } from './state-and-labels.ts';
import { withinSummedPages } from './sums-file.ts';

/** The leg of `clearLeg` or `moveLeg`, if its file or device must be opened because it is not in use. */
interface ReturningLeg {
  readonly leg: LegPlace;
  /** True if the leg needs a complete copy; null if it cannot be examined. */
  readonly isBlank: boolean | null;
  /** It is not proved, but has the label of the leg, so most of its blocks are right. */
  readonly isCopy?: boolean;
  /** Absent: it was not judged, or others have written it. */
  readonly service?: Service;
}

export class ActiveChanges {
  readonly #files: StateAndLabels;
  readonly #host: StoreHost;
  readonly #reloader: TableReloader;
  #isRunning = false;
  /** The latest change that the administrator has not asked for. */
  automatic: Promise<unknown> = Promise.resolve();
  /** The latest of them that only writes labels. */
  renewal: Promise<unknown> = Promise.resolve();

  constructor(files: StateAndLabels, host: StoreHost) {
    this.#files = files;
    this.#host = host;
    this.#reloader = new TableReloader(files, host);
  }

  refuseIfRunning(): void {
    if (!this.#isRunning) return;
    const { name } = this.#files.table.definition;
    const message = `another change of ${name} is in progress`;
    throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
  }

  /** Waits for an automatic change, but is refused during another one of the administrator. */
  async change(request: ChangeRequest, dryRun: boolean): Promise<ChangePlan> {
    const { change } = request;
    if (this.#isRunning) await this.automatic;
    const changed = this.#exclusively(async () => {
      const found = await this.#findReturning(change);
      const isNew = found !== null && found.leg.path === request.newFile;
      const returning = isNew ? { leg: found.leg, isBlank: true } : found;
      const { table, stateFile } = this.#files;
      const plan = await this.#planAndApply(request, returning, dryRun, null);
      if (!dryRun) this.#reportChange(change, table.definition, stateFile.primary);
      return plan;
    });
    if (change.change === 'replaceLeg' && change.isSpare) this.automatic = changed.catch(() => {});
    return await changed;
  }

  /**
   * The next engine starts without a leg that `leg fail` took offline, so it emits no events for it.
   */
  #reportChange(change: MirrorChange, before: MirrorDefinition, primary: LegIndex): void {
    const host = this.#host;
    if (change.change !== 'reattachLog') host.report(changeNotice(change, before));
    if (change.change !== 'failLeg') return;
    host.recordHistory('legOffline');
    const { table, stateFile } = this.#files;
    if (stateFile.primary === primary) return;
    host.report(formatEvent({ event: 'primaryMoved', leg: stateFile.primary }, table.definition));
    host.recordHistory('primaryMoved');
  }

  /** Makes the engine use checksums or eras, or do without, as the settings say now. */
  async followSetting(key: 'checksums' | 'backups'): Promise<void> {
    const { isReadOnly, sums, changes, table } = this.#files;
    const kept = key === 'checksums' ? sums : changes;
    if (isReadOnly) {
      const { name } = table.definition;
      const message = `${name} is active read-only, so ${key} change at its next activation`;
      const hint = [step('', commandTo.deactivate(name))];
      throw new MirrorError('NOT_PERMITTED', message, { mirror: name }, hint);
    }
    if (this.#isRunning) await this.automatic;
    if (!kept.followsSettings || kept.error !== null)
      await this.#exclusively(() => this.#reloader.reload());
    if (kept.error !== null) throw kept.error;
  }

  /** Does nothing during a change, which writes the labels itself. */
  async renewLabels(): Promise<void> {
    if (this.#files.isReadOnly) return;
    await this.automatic;
    if (!this.#isRunning) this.renewal = this.runAutomatic(() => this.#advance());
    await this.renewal;
  }

  async #advance(): Promise<void> {
    await this.#files.advance((await this.#host.snapshot()).online);
  }

  finishReplacement(): Promise<void> {
    return this.runAutomatic(async () => {
      const { inSync } = await this.#host.snapshot();
      const { definition } = this.#files.table;
      const leg = findReplacedLeg(definition, inSync);
      if (leg === null) return;
      const { path, offsetBytes } = leg;
      const change = { change: 'removeLeg', leg: { path, offsetBytes } } as const;
      await this.#planAndApply({ change, growLegs: false }, null, false, (flushed) => {
        if (findReplacedLeg(definition, flushed.inSync) !== leg) throw notReplaced(leg);
        return flushed;
      });
      this.#host.report(replacedNotice(path));
    });
  }

  /**
   * Takes back legs that did not exist or answer at the activation. Those with other data stay
   * offline until `leg clear`, which asks first.
   */
  async returnUnreachableLegs(): Promise<void> {
    const { definition } = this.#files.table;
    for (const { path, offsetBytes } of definition.legs.filter((leg) => this.#isUnreachable(leg))) {
      const leg = { path, offsetBytes };
      // Not within the change, which would keep other changes from running meanwhile.
      if (path.startsWith('/') && !(await isFree(path))) continue;
      const [found] = await findOnlineLegs({ legs: [leg], sizeBytes: definition.sizeBytes });
      // The administrator may have taken it offline while its server was asked.
      if (found) await this.returnLeg(leg, () => this.#isUnreachable(leg));
    }
  }

  /** Opens the leg again if `isAbsent` still holds, and if it has no data that would be lost. */
  returnLeg({ path, offsetBytes }: LegPlace, isAbsent: () => boolean): Promise<void> {
    return this.runAutomatic(async () => {
      if (!isAbsent()) return;
      const change = { change: 'clearLeg', leg: { path, offsetBytes }, isBlank: false } as const;
      const returning = await this.#findReturning(change);
      if (!isServing(returning?.service) && returning?.service !== 'is-repaired') return;
      // Unlike `leg clear`, this releases no leg that is held.
      await this.#planAndApply({ change, growLegs: false }, returning, false, (state) => state);
    });
  }

  /** Loads the same table again. The caller is a change. */
  reload(): Promise<void> {
    return this.#reloader.reload();
  }

  #isUnreachable(place: LegPlace): boolean {
    const { definition, missing } = this.#files.table;
    const leg = definition.legs.findIndex((one) => isSameLeg(one, place));
    const error = missing.get(leg);
    return error !== undefined && returnsByItself(error);
  }

  /** Makes a change without a request of the administrator, unless another one is in progress. */
  async runAutomatic(change: () => Promise<void>): Promise<void> {
    if (this.#isRunning) return;
    this.automatic = this.#exclusively(change).catch(expected);
    await this.automatic;
  }

  /** Like `runAutomatic`, but overtakes a change that still waits for the legs. `edit` loads no table. */
  runFirst(edit: () => Promise<void>): Promise<void> {
    return this.#isRunning ? this.#reloader.overtake(edit) : this.runAutomatic(edit);
  }

  /** Runs `change`, or throws MIRROR_BUSY if another one is running. */
  async #exclusively<Value>(change: () => Promise<Value>): Promise<Value> {
    this.refuseIfRunning();
    this.#isRunning = true;
    try {
      // Otherwise a leg that is added again could lose its new label.
      await this.#reloader.erased;
      return await change();
    } finally {
      this.#isRunning = false;
    }
  }

  /**
   * Plans the change and, unless `dryRun`, applies it. Only an automatic change has `review`, which
   * gets the state of the legs for the plan, and again when they are flushed. It may throw.
   */
  async #planAndApply(
    request: ChangeRequest,
    returning: ReturningLeg | null,
    dryRun: boolean,
    review: ((syncState: LegSyncState) => LegSyncState) | null,
  ): Promise<ChangePlan> {
    const { paths, table, stateFile } = this.#files;
    const { change } = request;
    const adjust = review ?? (await this.#acceptFailures(change, dryRun));
    const oldLog = table.devices[table.definition.legs.length];
    if (change.change === 'reattachLog' && !dryRun) await createIfGone(oldLog);
    const replacesLog = change.change === 'reattachLog' && (await isOtherFile(oldLog));
    let devices: readonly OpenDevice[] = [];
    try {
      const snapshot = await this.#host.snapshot();
      // The state file lists undecided blocks until its next write.
      const unsettled = snapshot.inSync.length > 1 ? undefined : stateFile.hints;
      const planned = await planChange(
        {
          definition: table.definition,
          stateFile,
          refuseLegsInUse: (next) => refuseLegsInUse(paths, next),
          syncState: adjust(snapshot),
          damage: snapshot.legs.map(({ damage }) => damage),
          disputed: () => disputedBytes(table.definition, table.view.differing),
          hasSums: snapshot.sums !== null,
          undecided: withinSummedPages(paths, table.definition.name, unsettled),
          outOfSync: table.view.missing,
          isAutomatic: review !== null,
          isBlank: async () => returning?.isBlank === true,
          isFormerLeg: (...place) => this.#reloader.isFormerLeg(...place),
          openDevices: async (next) => {
            refuseChange(table, change, next);
            const moved = movedTable(table, change, returning === null);
            const leg = returning?.leg ?? null;
            devices = await openNextDevices(moved, next, replacesLog, leg, request.newFile);
            if (returning?.isBlank === null) throw notExamined(returning.leg);
            return devices;
          },
          estimateCopy: (next) => estimateFromMap(next.before, table.view.missing, next.definition),
        },
        request,
      );
      // Throws if the mirror was deactivated, and has closed its devices, while servers were asked.
      await this.#host.snapshot();
      const isFormerLeg = this.#addsFormerLeg(planned);
      if (dryRun) return { ...planned.plan, isFormerLeg };
      const plan = await this.#apply(planned, returning, replacesLog, adjust);
      if (change.change === 'clearLeg' && !review && planned.answer.ranges.length > 0) {
        await this.#host.acceptFailure(findLegIndex(table.definition, change.leg));
      }
      return plan;
    } finally {
      const inUse = [...table.devices, ...this.#files.table.devices];
      closeDevices(devices.filter((device) => !isAmong(inUse, device)));
    }
  }

  #addsFormerLeg({ definition: { legs, sizeBytes }, devices }: PlannedChange): boolean {
    return legs.some(({ offsetBytes }, leg) => {
      const device = devices[leg] as OpenDevice;
      if (isAmong(this.#files.table.devices, device)) return false;
      return this.#reloader.isFormerLeg(device, offsetBytes, sizeBytes);
    });
  }

  /** A spare, and a leg or log that keeps its device, need no other table. */
  async #apply(
    planned: PlannedChange,
    returning: ReturningLeg | null,
    replacesLog: boolean,
    adjust: (syncState: LegSyncState) => LegSyncState,
  ): Promise<ChangePlan> {
    const { change, plan } = planned;
    const { definition } = this.#files.table;
    const hasOtherDevice = returning !== null || replacesLog;
    growFiles(planned.devices, planned.fileGrowth);
    if (change.change === 'clearLeg' && !hasOtherDevice) {
      await this.#host.acceptFailure(findLegIndex(definition, change.leg));
    } else if ('spare' in change) {
      this.#files.writeDefinition(changeSpares(definition, change));
      await this.#advance().catch(expected);
    } else if (change.change === 'reattachLog' && !hasOtherDevice) {
      if (!(await this.#host.reattachLog())) throw await this.#reloader.logNotWritten();
    } else {
      const isInDoubt = returning?.service === 'serves-in-doubt' && 'leg' in change;
      const record = isInDoubt
        ? () => recordDoubt(this.#files, this.#host, findLegIndex(definition, change.leg))
        : undefined;
      const suspended = await this.#reloader.change(planned, adjust, returning?.isCopy, record);
      return { ...plan, isCompleteCopy: isCompleteCopy(definition, change, suspended) };
    }
    return plan;
  }

  /** Examines the leg of `clearLeg` or `moveLeg`. Null for other changes, or if it keeps its device. */
  async #findReturning(change: MirrorChange): Promise<ReturningLeg | null> {
    const place = clearedPlace(change);
    if (place === null || !('leg' in change)) return null;
    const { definition, devices, missing } = this.#files.table;
    const leg = findLegIndex(definition, change.leg);
    const device = devices[leg] as OpenDevice;
    await this.#host.refuseExposed(leg);
    const snapshot = await this.#host.snapshot();
    const { connection, servedData = null, writtenBy = null } = snapshot.legs[leg] ?? {};
    if (writtenBy !== null) return { leg: place, isBlank: true };
    const isOpen = !missing.has(leg);
    const isThere = connection?.connected !== false && (await isOpenAt(device, place.path));
    if (isOpen && isThere && place.offsetBytes === change.leg.offsetBytes) return null;
    const [facts] = await examineLegs({ ...definition, legs: [place] });
    if (facts === undefined || facts instanceof MirrorError || facts.found === null) {
      return { leg: place, isBlank: null };
    }
    // A leg that is open has no stamp, but its server knows whether others could write to it
    // since it was last attached.
    const isWritten = isOpen && servedData !== null && facts.server?.data !== servedData;
    const disk = { path: place.path, found: facts.found };
    const { verdict, service } = judgeReturn(this.#files, snapshot, leg, disk);
    const isCopy = verdict.kind === 'unproved';
    if (isWritten) return { leg: place, isBlank: true, isCopy };
    return { leg: place, isBlank: !isServing(service), isCopy, service };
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
    const { definition } = this.#files.table;
    changeDefinition(definition, change, snapshot);
    const failed = findLegIndex(definition, change.leg);
    await this.#host.acceptFailure(failed, true);
    return ({ primary, online, inSync, current }) => ({
      primary,
      online: online.filter((leg) => leg !== failed),
      inSync: inSync.filter((leg) => leg !== failed),
      current: current?.filter((leg) => leg !== failed),
    });
  }
}

/** Opening a local leg blocks this thread while it hangs, and for seconds while it is locked. */
async function isFree(path: string): Promise<boolean> {
  if (!(await pathAnswers(path))) return false;
  return peekDevice(path, 'r', ({ fd }) => !isLockedElsewhere(fd, 'write')) === true;
}

/** With the leg of `moveLeg` at its new place. `keepsDevice`: it stays open under the new name. */
function movedTable(table: ActiveTable, change: MirrorChange, keepsDevice: boolean): ActiveTable {
  const definition = withMovedLeg(table.definition, change);
  if (change.change !== 'moveLeg' || !keepsDevice) return { ...table, definition };
  const device = table.devices[findLegIndex(table.definition, change.leg)] as OpenDevice;
  const renamed = { ...device, path: change.to.path };
  const devices = table.devices.map((one) => (one === device ? renamed : one));
  return { ...table, definition, devices };
}

function notReplaced({ path }: LegPlace): MirrorError {
  const message = `the leg that replaces ${path} is no longer in sync`;
  return new MirrorError('MIRROR_BUSY', message, { path }, 'try again');
}

/** The leg has appeared between its examination and its opening. */
function notExamined({ path }: LegPlace): MirrorError {
  return new MirrorError('MIRROR_BUSY', `leg ${path} could not be examined`, { path }, 'try again');
}

const isAmong = (devices: readonly OpenDevice[], { fd }: OpenDevice): boolean =>
  devices.some((device) => device.fd === fd);

async function isOpenAt(device: OpenDevice, path: string): Promise<boolean> {
  if (device.kind === 'remote') return device.path === path;
  return (await findPathTarget({ ...device, path })).leadsTo === 'same';
}

/** Makes a new file in the place of a log that was deleted or renamed. */
async function createIfGone(log: OpenDevice | undefined): Promise<void> {
  if (log?.kind !== 'file' || (await findPathTarget(log)).leadsTo !== 'gone') return;
  createImage(log.path, log.sizeBytes);
}

/** True if the path of an open device leads to another file, for example after a remount. */
async function isOtherFile(device: OpenDevice | undefined): Promise<boolean> {
  return device !== undefined && (await findPathTarget(device)).leadsTo === 'other';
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
    const clients = connections === 1 ? 'client knows' : 'clients know';
    const message = `${connections} connected ${clients} the current size of ${name}`;
    throw new MirrorError('MIRROR_BUSY', message, { connections }, 'disconnect them first');
  }
  if (change === 'reattachLog' && definition.log.type === 'core') {
    const hint = `it cannot fail; to see what has: mirrorctl status ${name}`;
    throw new MirrorError('USAGE', `${name} has a core log`, { mirror: name }, hint);
  }
}
