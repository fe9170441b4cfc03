/**
 * The table in use: an engine, the legs and log that it refers to by index, and the runner of its
 * effects. A change of an active mirror replaces the table, as dm does when a table is loaded and
 * resumed. The connections of clients and the ring outlive it (engine-worker.ts).
 *
 *   EffectRunner ─▶ TimedBackend ─▶ injected faults ─▶ backend ─▶ legs, log
 *        └────────▶ GuardedCopier ─▶ CopyPool ────────────────▶ local legs (io/copy/copy-tasks.ts)
 */

import { invariant } from '../../core/invariant.ts';
import type { LegIndex } from '../../core/units.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Backend } from '../../io/backend.ts';
import { backendAccess, type CopyLeg } from '../../io/copy/copy-access.ts';
import { CopyPool } from '../../io/copy/copy-pool.ts';
import { type Copier, GuardedCopier, legsOfTask, TaskRunner } from '../../io/copy/copy-tasks.ts';
import type { CopyOptions } from '../../io/copy/leg-copier.ts';
import { type FaultPlan, FaultyBackend } from '../../io/injected-faults.ts';
import { LegEnds } from '../../io/leg-ends.ts';
import { type DiskProgress, diskProgressOf } from '../../io/open/device-properties.ts';
import { type DirectAccess, enableDirectIo, enableDirectLog } from '../../io/open/direct-io.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { fadviseSync } from '../../io/syscalls/file-calls.ts';
import type { TimedBackend } from '../../io/timed-backend.ts';
import type { RingLeg } from '../../io/uring/ring-backend.ts';
import type { DataPath } from '../../legs/data-path.ts';
import type { LegConnections } from '../../legs/remote/leg-connections.ts';
import type { RemoteLegs } from '../../legs/remote/lost-connections.ts';
import { RemoteBackend, RemoteProgress, traitsOfLegs } from '../../legs/remote/remote-backend.ts';
import type { SumsIo } from '../../legs/sums-io.ts';
import { BLOCK_BYTES_MIN } from '../../nbd/protocol/constants.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { DirectLegs } from '../../schema/settings/setting-kinds.ts';
import type { ChangesIo } from '../views/changes-io.ts';
import { CrashedServers } from './crashed-servers.ts';
import { EffectRunner, type EngineHost } from './effect-runner.ts';
import type { FailureCauses } from './failure-causes.ts';
import type { LogKeeper } from './log-keeper.ts';
import type { RemovableLegs } from './removable-legs.ts';
import type { TableLoad } from './worker-messages.ts';

/**
 * One copier waits for one leg while the other waits for the next, also on a single processor. More
 * would wait for each other's locks.
 */
const COPIERS = 2;

export interface TableOptions extends Pick<TableLoad, 'definition' | 'legs' | 'known'> {
  /** Null for a core log, and if the mirror is read-only. */
  readonly log: OpenDevice | null;
  /** The log is on another device than in the previous table. */
  readonly isOtherLog: boolean;
  readonly keeper: LogKeeper;
  /** Null: the mirror has no checksums. */
  readonly sums: SumsIo | null;
  /** Null: the mirror has no backups. */
  readonly changes: ChangesIo | null;
}

/** What all tables of the worker share. */
export interface TableContext extends EngineHost {
  readonly path: DataPath;
  readonly faults: FaultPlan;
  readonly failures: FailureCauses;
  /** Knows which operations have exceeded their time limit, also those of previous tables. */
  readonly timed: TimedBackend;
  readonly remoteLegs: RemoteLegs;
  readonly disks: RemovableLegs;
  readonly readOnly: boolean;
  readonly copyOptions: CopyOptions;
  /** The legs that bypass the page cache where they can. */
  readonly direct: DirectLegs;
}

export class LiveTable {
  readonly definition: MirrorDefinition;
  readonly legs: readonly OpenDevice[];
  readonly log: OpenDevice | null;
  readonly runner: EffectRunner;
  readonly ends: LegEnds;
  readonly keeper: LogKeeper;
  readonly sums: SumsIo | null;
  readonly changes: ChangesIo | null;
  readonly hasDirectLegs: boolean;
  readonly crashedServers: CrashedServers;
  readonly #copyPool: CopyPool;
  readonly #timed: TimedBackend;

  constructor(options: TableOptions, context: TableContext) {
    const { definition, legs, log, known, isOtherLog, keeper, sums, changes } = options;
    this.changes = changes;
    this.sums = sums;
    this.definition = definition;
    this.legs = legs;
    this.log = log;
    this.keeper = keeper;
    const ranges = rangesOf(options);
    const { path, faults, timed, failures, readOnly } = context;
    this.#timed = timed;
    const accesses = switchToDirect(ranges, options, context);
    this.hasDirectLegs = accesses.some((access) => access !== null);
    if (log !== null) enableDirectLog(log, legs);
    this.ends = new LegEnds(ranges, definition.sizeBytes, (leg) => context.handleLostData(leg));
    const ringLegs = ringLegsOf(ranges, accesses, this.ends);
    const remoteLegs = context.remoteLegs.use(legs);
    const local = context.disks.use(options, path.openBackend(ringLegs, log));
    const backend = injectFaults(new RemoteBackend(local, remoteLegs), context);
    timed.replaceBackend(backend, known, isOtherLog);
    // An injected fault does not reach the disk.
    timed.watchDisks(faults.isEmpty ? legs.map(progressOf) : []);
    const access = backendAccess(timed, path.payloadPool, {
      traitsOf: traitsOfLegs(legs, remoteLegs),
      isShort: (leg) => this.ends.isShort(leg),
    });
    const throughBackend = new TaskRunner(access, context.copyOptions);
    this.#copyPool = new CopyPool(ringLegs, COPIERS, context.copyOptions, timed, throughBackend);
    const pool = context.disks.guard(this.#copyPool, throughBackend);
    const copier = chooseCopier(remoteLegs, pool, throughBackend);
    this.runner = new EffectRunner(
      {
        engine: keeper.engine,
        ...{ keeper, sums, changes },
        legs: timed,
        ends: this.ends,
        devices: legs,
        failures,
        copier: new GuardedCopier(copier, faults, (leg) => timed.refusal(leg)),
        buffers: path.payloadPool,
        view: keeper.view,
        exportName: definition.name,
        minimumBytes: definition.sectorBytes ?? BLOCK_BYTES_MIN,
        readOnly,
        hasFastZeroes: legs.every(({ kind, traits }) => kind === 'file' && !traits.mayStall),
        zeroesByWriting: () => [...legs, ...remoteLegs].some((leg) => leg?.zeroesByWriting),
        isRotational: () => [...legs, ...remoteLegs].some((leg) => leg?.isRotational),
        wakeWithin: (delayMs) => path.wakeWithin(delayMs),
      },
      context,
    );
    this.crashedServers = new CrashedServers(this, remoteLegs);
    // Recovery starts when the state of the engine is durable.
    this.runner.feed({ kind: 'pauseRecovery' });
  }

  get engine(): Engine {
    return this.keeper.engine;
  }

  /** Called after `TimedBackend.tick`, with its elapsed time. */
  tick(elapsed: number): void {
    this.#copyPool.tick(elapsed);
    this.ends.tick(elapsed);
    this.sums?.tick(elapsed);
    this.changes?.tick(elapsed);
    this.crashedServers.tick(elapsed);
  }

  isCopyStalled(leg: LegIndex): boolean {
    return this.#copyPool.isStalled(leg);
  }

  oldestCopyMs(leg: LegIndex): number {
    return this.#copyPool.oldestMs(leg, this.#timed.elapsed);
  }

  /** Called after the engine has stopped. */
  async close(): Promise<void> {
    await this.#copyPool.close();
    this.ends.close();
  }
}

/** Returns the access to each leg; null: through the page cache. */
function switchToDirect(
  ranges: readonly Pick<CopyLeg, 'device' | 'offsetBytes'>[],
  { definition, log, known }: TableOptions,
  { direct, path }: TableContext,
): (DirectAccess | null)[] {
  // Only the backend of io_uring aligns its requests.
  const wanted = ranges.filter(({ device }) =>
    direct === 'disks' ? device.kind === 'block' && path.name === 'uring' : direct,
  );
  const accesses = enableDirectIo(wanted, [definition.sizeBytes, definition.regionSizeBytes], log);
  const all = ranges.map((range) => accesses[wanted.indexOf(range)] ?? null);
  // An earlier daemon may have used direct I/O, which can leave stale pages (io/open/direct-io.ts).
  const isActivation = known.every((before) => before === null);
  for (const [leg, { device }] of ranges.entries()) {
    if (isActivation && device.kind === 'block' && all[leg] === null)
      fadviseSync(device.fd, 'dontNeed', 0, 0);
  }
  return all;
}

/** Copy workers access only local legs, so a task with a remote leg goes through the backend. */
function chooseCopier(
  remoteLegs: readonly (LegConnections | null)[],
  pool: Copier,
  throughBackend: Copier,
): Copier {
  return {
    run(task) {
      const { read, written } = legsOfTask(task);
      const isLocal = [...read, ...written].every((leg) => remoteLegs[leg] === null);
      (isLocal ? pool : throughBackend).run(task);
    },
  };
}

function rangesOf({ definition, legs }: TableOptions): Pick<CopyLeg, 'device' | 'offsetBytes'>[] {
  return definition.legs.map(({ offsetBytes }, index) => {
    const device = legs[index];
    invariant(device !== undefined, `leg ${index} is open`);
    return { device, offsetBytes };
  });
}

/** Among the servers of remote legs only `leg serve` reports progress. Only its legs have an owner. */
function progressOf(device: OpenDevice): DiskProgress | null {
  return device.identity.owner ? new RemoteProgress(device.path) : diskProgressOf(device);
}

function injectFaults(backend: Backend, { path, faults }: TableContext): Backend {
  if (faults.isEmpty) return backend;
  return new FaultyBackend(backend, faults, (delayMs) => path.wakeWithin(delayMs));
}

function ringLegsOf(
  ranges: ReturnType<typeof rangesOf>,
  accesses: ReturnType<typeof enableDirectIo>,
  { ends }: LegEnds,
): (RingLeg & CopyLeg)[] {
  return ranges.map((range, leg) => ({
    ...range,
    direct: accesses[leg] ?? null,
    end: ends[leg] ?? null,
  }));
}
