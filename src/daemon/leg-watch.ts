/**
 * Looks at the local legs of an active mirror each second, and for each status. The server of a remote
 * leg looks at that one itself (legs/server/served-leg-watch.ts), and is asked now and then.
 *
 *   found                               the leg                    recorded for the next activation
 *   ─────────────────────────────────── ────────────────────────── ────────────────────────────────
 *   its disk was unplugged              is away                    by store/files/returning-disks.ts
 *   its path leads elsewhere            stays in use               no
 *   under a read-only loop device       stays in use               no
 *   under one that cannot be asked      stays in use               no
 *   under a writable one                stays in use               until that is detached
 *   the loop device has written         offline until `leg clear`  yes
 *
 * Each is an event. A written leg is not used even if no other one is complete: it is unknown where
 * it is wrong, and recovery would spread that.
 */

import { formatAdvice } from '../core/advice.ts';
import { aboutLeg, expected, MirrorError } from '../core/errors.ts';
import { quoted } from '../core/printable.ts';
import {
  IDLE_LEG_WATCH_EVERY_MS,
  MISSING_SERVER_RETRY_MS,
  SERVER_WATCH_EVERY_MS,
} from '../core/time-limits.ts';
import type { Idleness } from '../io/idleness.ts';
import { type LoopUse, LoopWatch } from '../io/open/loop-watch.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import { sleep } from '../io/timers.ts';
import { LEG_WATCH_PACE, type PathTarget, PathWatch } from '../legs/identity/path-watch.ts';
import { type LegFinding, NOTHING_FOUND, readRemoteLeg } from '../legs/remote/ask-server.ts';
import type { LegDefinition } from '../schema/definition.ts';
import type { EngineEvent } from '../schema/event.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import type { LegSums } from '../schema/leg-sums.ts';
import {
  actionForAwayDisk,
  DISK_IS_AWAY,
  type LegPlace,
  loopProblem,
  targetProblem,
} from '../status/leg-problem.ts';
import type { AbsentLeg, EngineSnapshot, Findings } from '../status/observation.ts';
import { examineAbsentLegs } from './absent-legs.ts';
import type { ActiveStore } from './active-store.ts';
import { type Notice, notice } from './events/event-text.ts';
import type { EngineCommand } from './worker/worker-messages.ts';

const SERVER_PACE = { busyMs: SERVER_WATCH_EVERY_MS, idleMs: IDLE_LEG_WATCH_EVERY_MS.server };
/** A mirror with an absent leg is not idle. */
const ABSENT_PACE = { ...SERVER_PACE, busyMs: MISSING_SERVER_RETRY_MS };

interface WatchHost {
  /** Does not wait for the engine, which may be loading a table. */
  command(command: EngineCommand): void;
  report(notice: Notice): void;
  snapshot(): Promise<EngineSnapshot>;
}

interface LegLook {
  readonly device: OpenDevice;
  readonly target: PathTarget;
  readonly loop: LoopUse | null;
}

const MOVED: PathTarget = { leadsTo: 'other', isDeleted: false };

/** The definition follows the disk of an offline leg to a new name, but its stand-in keeps the old one. */
function hasMovedOffline(leg: LegDefinition | undefined, standIn: OpenDevice): boolean {
  return leg?.offline !== undefined && leg.path !== standIn.path;
}

export class LegWatch {
  readonly #activeStore: ActiveStore;
  readonly #host: WatchHost;
  readonly #paths = new PathWatch();
  readonly #loops = new LoopWatch();
  /** The previous finding for each leg, by its device and offset. */
  readonly #known = new WeakMap<OpenDevice, Map<number, LegFinding>>();
  /** The latest answers of servers. */
  readonly #answers = new WeakMap<OpenDevice, LegFinding>();
  readonly #sums = new WeakMap<OpenDevice, LegSums | undefined>();
  /** They have lost data, even if they get their size again. */
  readonly #shortened = new WeakSet<OpenDevice>();
  #absent: ReadonlyMap<OpenDevice, AbsentLeg> = new Map();
  #lastLook: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(activeStore: ActiveStore, host: WatchHost) {
    this.#activeStore = activeStore;
    this.#host = host;
  }

  /** Resolves after `close`. */
  async run(idleness: Idleness): Promise<void> {
    const isOpen = (): boolean => !this.#isClosed;
    await Promise.all([
      idleness.every(LEG_WATCH_PACE, isOpen, () => this.look(idleness.isIdle)),
      idleness.every(SERVER_PACE, isOpen, () => this.#askAll()),
      this.#watchAbsent(idleness, isOpen),
    ]);
  }

  /** A check or a copy changes what the checksums of the servers cover. */
  noteEvent({ event }: EngineEvent): void {
    if (event === 'check-finished' || event === 'in-sync') void this.#askAll();
  }

  #askAll(): Promise<unknown> {
    const devices = this.#isClosed ? [] : this.#activeStore.table.devices;
    return Promise.all(devices.map((device) => this.#ask(device)));
  }

  async #watchAbsent(idleness: Idleness, isOpen: () => boolean): Promise<void> {
    // The activation has just examined them.
    await sleep(MISSING_SERVER_RETRY_MS, { ref: false });
    await idleness.every(ABSENT_PACE, isOpen, () => this.#examineAbsent().catch(expected));
  }

  async #examineAbsent(): Promise<void> {
    const absent = await examineAbsentLegs(this.#activeStore, () => this.#host.snapshot());
    if (!this.#isClosed) this.#absent = absent;
  }

  /** The engine reports a server that does not answer. */
  async #ask(device: OpenDevice): Promise<void> {
    if (device.kind !== 'remote' || device.identity.owner === null) return;
    const answer = await readRemoteLeg(device.path).catch(expected);
    if (answer instanceof MirrorError || answer.report === null) return;
    this.#answers.set(device, answer.report.finding);
    if (answer.report.found.isShort) this.#shortened.add(device);
    this.#noteSums(device, answer.report.sums);
  }

  #noteSums(device: OpenDevice, sums: LegSums | undefined): void {
    const isNews = sums?.problem !== this.#sums.get(device)?.problem;
    this.#sums.set(device, sums);
    if (!isNews || !sums?.problem || this.#isClosed) return;
    const { path } = device;
    const leg = this.#activeStore.table.devices.indexOf(device);
    const text = `leg ${path}: its server cannot keep checksums: ${sums.problem}`;
    this.#host.report(notice('checksums-failed', 'bad', text, { leg, path }));
  }

  /** Also acts on what it finds. Does not wait long for legs that hang. */
  look(isIdle = false): Promise<Findings> {
    const found = this.#lastLook.then(() => this.#look(isIdle));
    this.#lastLook = found.catch(() => {});
    return found;
  }

  /** Throws LEG_LOCKED. */
  async refuseExposed(leg: number): Promise<void> {
    await this.#ask(this.#activeStore.table.devices[leg] as OpenDevice);
    const loop = (await this.look()).loops[leg];
    if (!loop?.isAttached || !loop.isWritable) return;
    const { path = '' } = this.#activeStore.table.definition.legs[leg] ?? {};
    const hint = `unmount it, or: losetup -d ${quoted(loop.path)}; then try again`;
    const facts = { path, holder: loop.path };
    throw new MirrorError('LEG_LOCKED', aboutLeg(path, `is under ${loop.text}`), facts, hint);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #look(isIdle: boolean): Promise<Findings> {
    const before = this.#activeStore.table;
    const local = before.devices.filter(({ kind }, at) => {
      return kind !== 'remote' && !before.missing.has(at);
    });
    const [found] = await Promise.all([
      this.#paths.targets(before.devices, isIdle),
      local.length === 0 || this.#isClosed
        ? null
        : this.#loops.poll(local.map(({ identity }) => identity)),
    ]);
    // A change may have loaded another table meanwhile.
    const { definition, devices } = this.#activeStore.table;
    const targets = devices.map((device, index): PathTarget => {
      if (hasMovedOffline(definition.legs[index], device)) return MOVED;
      const { leadsTo } = this.#answers.get(device) ?? NOTHING_FOUND;
      const own = device.kind === 'remote' ? undefined : found[before.devices.indexOf(device)];
      return own ?? { leadsTo, isDeleted: false };
    });
    const loops = definition.legs.map((leg, index) => {
      const [device, { path, offsetBytes }] = [devices[index] as OpenDevice, leg];
      const isLocal = local.includes(device);
      if (this.#isClosed || (!isLocal && !this.#answers.has(device))) return null;
      const loop = isLocal
        ? this.#loops.findUse({
            identity: device.identity,
            offsetBytes,
            lengthBytes: definition.sizeBytes,
          })
        : (this.#answers.get(device) as LegFinding).loop;
      const target = targets[index] as PathTarget;
      const finding = { leadsTo: target.leadsTo, loop };
      const known = this.#known.get(device) ?? new Map<number, LegFinding>();
      const previous = known.get(offsetBytes) ?? NOTHING_FOUND;
      this.#known.set(device, known.set(offsetBytes, finding));
      if (isLocal) this.#protect(device, leg, previous.loop, loop);
      this.#retryIfBack(previous, target);
      const place = { mirror: definition.name, word: wordForLeg(definition.legs, index), path };
      this.#report(index, place, previous, { target, loop, device });
      return loop;
    });
    return {
      targets,
      loops,
      legSums: devices.map((device) => this.#sums.get(device)),
      shortened: devices.map((device) => this.#shortened.has(device)),
      absent: devices.map((device) => this.#absent.get(device) ?? null),
    };
  }

  /** Reads that failed while the file system of a leg was away say nothing about its sectors. */
  #retryIfBack(previous: LegFinding, { leadsTo }: PathTarget): void {
    if (previous.leadsTo === 'gone' && leadsTo === 'same')
      this.#host.command({ command: 'decideBytes', input: { kind: 'retryUnreadable' } });
  }

  #protect(
    { fd }: OpenDevice,
    leg: LegDefinition,
    previous: LoopUse | null,
    loop: LoopUse | null,
  ): void {
    if (loop?.hasWritten) {
      const { offsetBytes } = leg;
      this.#host.command({ command: 'barLeg', fd, offsetBytes, writer: loop.text });
      this.#activeStore.recordOtherUse(leg, { by: loop.text, isSure: true });
    } else if ((loop?.isWritable ?? false) !== (previous?.isWritable ?? false)) {
      this.#activeStore.recordOtherUse(
        leg,
        loop?.isWritable ? { by: loop.text, isSure: false } : null,
      );
    }
  }

  /** The engine reports a written leg, when it has taken it offline. */
  #report(
    leg: number,
    place: LegPlace,
    previous: LegFinding,
    { target, loop, device }: LegLook,
  ): void {
    const { path } = place;
    const { leadsTo } = target;
    if (leadsTo !== 'same' && leadsTo !== previous.leadsTo) {
      const { cause, action } = device.isRemovable
        ? { cause: DISK_IS_AWAY, action: actionForAwayDisk(place) }
        : targetProblem(place, target);
      this.#host.report(
        notice('leg-gone', 'bad', `leg ${path}: ${cause}`, {
          leg,
          path,
          action: formatAdvice(action),
        }),
      );
    }
    if (loop !== null && !loop.hasWritten && loop.path !== previous.loop?.path) {
      const { cause, action } = loopProblem(place, loop);
      const fields = { leg, path, device: loop.path, action: formatAdvice(action) };
      this.#host.report(notice('leg-exposed', 'warning', `leg ${path}: ${cause}`, fields));
    }
    const hadProblem = previous.leadsTo !== 'same' || previous.loop?.hasWritten === false;
    if (hadProblem && leadsTo === 'same' && loop === null) {
      const isBack = device.isRemovable && previous.leadsTo !== 'same';
      const text = `leg ${path}: ${isBack ? 'its disk is back' : 'at its path, and under no loop device'}`;
      this.#host.report(notice('leg-undisturbed', 'good', text, { leg, path }));
    }
  }
}
