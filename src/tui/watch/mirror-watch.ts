/**
 * Polls one mirror and keeps its latest status, events, rates and region states. The dashboard, the
 * wallboard and the screen reader read from here.
 *
 *   source ─open─▶ ask: map        10 times a second ─▶ regionMap ─▶ onMap
 *                  ask: status     every second    ┐
 *                  ask: counters                   ├▶ snapshot ─▶ onChange
 *                  ask: events                     ┘
 *   request failed ─▶ not active: 'stored', all from the files ─┬▶ open again, once a second
 *                     otherwise: 'failed', the last snapshot ───┘
 *
 * All numbers on a screen are those of one snapshot. While the watch is frozen, snapshot and region
 * map remain as they are, and events and samples are collected for the next snapshot.
 *
 * A running engine, a recording and a log on disk are sources that answer the same requests.
 */

import { command, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { printableValue } from '../../core/printable.ts';
import type { ControlAnswer, ControlRequest } from '../../daemon/control/protocol/messages.ts';
import type { CounterReading } from '../../daemon/control/protocol/region-map.ts';
import type { EngineEvent } from '../../schema/event.ts';
import { PROBLEM_IDS } from '../../schema/status/diagnosis.ts';
import { isOnline, type MirrorStatus, NO_IO } from '../../schema/status/mirror-status.ts';
import { unknownVerdict } from '../../status/verdict/verdict-words.ts';
import { type FindHoles, HoleWatch } from './hole-watch.ts';
import { type LogConnection, MachineWatch } from './machine-watch.ts';
import { calculateSample, type Sample } from './rate-samples.ts';
import { positionOf, shownCheck } from './recovery-estimate.ts';
import {
  countCopiesLeft,
  countRegions,
  damagedRegions,
  differsOnlyInFreeSpace,
  findReplacedLegs,
  withReplacementProgress,
} from './region-counts.ts';
import { RegionMap, type RegionMapListener } from './region-states.ts';
import { hasSameMap, mapOf, type StoredState } from './stored-state.ts';

export interface EngineConnection {
  ask(request: ControlRequest): Promise<ControlAnswer>;
  close(): void;
}

export interface Source {
  /** Name of the mirror or path of the log, for titles. */
  readonly name: string;
  /** Only `live` accepts commands. */
  readonly kind: 'live' | 'replay' | 'log';
  /** Length of a recording. */
  readonly seconds?: number;
  open(): EngineConnection;
  /** Takes no lock and writes nothing. Null: the mirror is active. */
  readStored?(): Promise<StoredState | null>;
  /** Reaches a log in etcd without a daemon. */
  openLog?(): Promise<LogConnection | undefined>;
  /** Asks no daemon. */
  readonly findHoles?: FindHoles;
}

export interface Snapshot {
  /** The time of the snapshot in seconds. */
  readonly at: number;
  readonly connection: 'connecting' | 'open' | 'stored' | 'failed';
  /** Set while the mirror is not active. Nothing that was seen earlier is in such a snapshot. */
  readonly stored: StoredState | null;
  /** Null unless the connection failed. */
  readonly connectionError: Pick<MirrorError, 'message' | 'hint' | 'advice' | 'facts'> | null;
  /** If the connection failed: what was known last, without claims about the present. */
  readonly status: MirrorStatus | null;
  readonly events: readonly EngineEvent[];
  /** Oldest first. */
  readonly samples: readonly Sample[];
  /** The last sample; null: there is none, or the connection failed. */
  readonly latest: Sample | null;
  /** Time in seconds of the alert for the present problem; null: there is none. */
  readonly alarmSince: number | null;
}

export const MAP_INTERVAL_MS = 100;
const STATUS_INTERVAL_MS = 1000;
const RETRY_MS = 1000;
/** A daemon that starts or ends has locked its mirror, but does not answer. That is no error yet. */
const TRANSITION_SECONDS = 5;
const SAMPLES_MAX = 720;
/** As many as a daemon keeps, so that a dashboard that is opened later has the same ones. */
const EVENTS_MAX = 256;

/** The clock of a watch, unless it runs in virtual time. */
export const secondsOfProcess = (): number => performance.now() / 1000;

/** Returns a function that cancels the timer. */
export type SetTimer = (milliseconds: number, callback: () => void) => () => void;

const setTimer: SetTimer = (milliseconds, callback) => {
  const timer = setTimeout(callback, milliseconds);
  return () => clearTimeout(timer);
};

interface MapListener extends RegionMapListener {
  /** Called when all changes of one answer have been applied. */
  updated(): void;
  /** Called when `regionMap` is a new object. */
  replaced(): void;
}

export class MirrorWatch {
  readonly source: Source;
  onChange: () => void = () => {};
  onMap: MapListener = { changed: () => {}, updated: () => {}, replaced: () => {} };
  readonly machines: MachineWatch = new MachineWatch(this);
  snapshot: Snapshot;
  regionMap: RegionMap | null = null;
  /** Larger on a slow terminal connection. */
  mapIntervalMs = MAP_INTERVAL_MS;
  /** Returns the time in seconds, above 0. */
  readonly clock: () => number;
  readonly #holes: HoleWatch | null;
  #connection: EngineConnection | null = null;
  #counters: CounterReading | null = null;
  #mapVersion = 0;
  /** What `regionMap` shows; null: the answers of a daemon. */
  #mapped: StoredState | null = null;
  /** Becomes `snapshot` unless the watch is frozen. */
  #next: Snapshot;
  /** How long `readStored` took last, up to a limit. A silent leg delays each call, and the status tells of it. */
  #readSeconds = 0;
  #isFrozen = false;
  readonly #setTimer: SetTimer;
  readonly #cancelTimers = new Set<() => void>();
  #isClosed = false;

  constructor(source: Source, clock = secondsOfProcess, startTimer = setTimer) {
    this.source = source;
    this.clock = clock;
    this.#holes = source.findHoles ? new HoleWatch(source.findHoles) : null;
    this.#setTimer = startTimer;
    this.snapshot = {
      ...{ at: this.now, connection: 'connecting', connectionError: null, status: null },
      ...{ events: [], samples: [], latest: null, alarmSince: null, stored: null },
    };
    this.#next = this.snapshot;
  }

  get now(): number {
    return this.clock();
  }

  start(): void {
    const connection = this.source.open();
    this.#connection = connection;
    this.#mapVersion = 0;
    this.#counters = null;
    void this.#pollMap(connection);
    void this.#pollStatus(connection);
  }

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  set isFrozen(isFrozen: boolean) {
    this.#isFrozen = isFrozen;
    this.#publish();
  }

  close(): void {
    this.#isClosed = true;
    this.machines.stop();
    for (const cancel of this.#cancelTimers) cancel();
    this.#connection?.close();
  }

  async #pollMap(connection: EngineConnection): Promise<void> {
    try {
      if (!this.#isFrozen) {
        const answer = await connection.ask({ ask: 'map', since: this.#mapVersion });
        if (connection !== this.#connection || this.#isClosed) return;
        // Frozen meanwhile: the next request asks for the same changes.
        if ('map' in answer && !this.#isFrozen) this.#applyMap(answer.map);
      }
      this.#startTimer(this.mapIntervalMs, () => void this.#pollMap(connection));
    } catch (error) {
      await this.#reconnect(connection, error);
    }
  }

  #applyMap(map: Extract<ControlAnswer, { map: unknown }>['map']): void {
    // After reconnecting the mirror may have another engine, and it may have grown.
    const isContinued = this.regionMap?.regionCount === map.regionCount && this.#mapVersion > 0;
    if (this.regionMap === null || !isContinued) {
      this.regionMap = new RegionMap(map.regionCount);
      this.onMap.replaced();
      this.#markFromStatus();
    }
    this.#mapVersion = map.version;
    this.#mapped = null;
    this.regionMap.setOnlineLegs(onlineLegs(this.#next.status), this.onMap);
    this.regionMap.apply(map, this.now, this.onMap);
    this.onMap.updated();
  }

  async #pollStatus(connection: EngineConnection): Promise<void> {
    this.#expireLater();
    try {
      const known = this.#counters === null ? [] : this.#next.events;
      const since = known.at(-1)?.number ?? 0;
      const [status, counters, events] = await Promise.all([
        connection.ask({ ask: 'status' }),
        connection.ask({ ask: 'counters' }),
        connection.ask({ ask: 'events', since, all: true }),
      ]);
      if (connection !== this.#connection || this.#isClosed) return;
      if ('status' in status && 'counters' in counters && 'events' in events) {
        const added = printableValue(events.events);
        const shown = withReplacementProgress(printableStatus(status.status));
        this.#updateSnapshot(shown, counters.counters, [...known, ...added]);
      }
      this.#startTimer(STATUS_INTERVAL_MS, () => void this.#pollStatus(connection));
    } catch (error) {
      await this.#reconnect(connection, error);
    }
  }

  /** A source may take long to fail, for example through etcd. Its last status must not reassure meanwhile. */
  #expireLater(): void {
    const last = this.#next;
    if (this.source.kind !== 'live' || !['open', 'stored'].includes(last.connection)) return;
    const usualSeconds = last.stored === null ? 0 : this.#readSeconds;
    this.#startTimer((usualSeconds + TRANSITION_SECONDS) * 1000, () => {
      if (this.#next !== last) return;
      const { name } = this.source;
      const hint = [step('to see what can be done: ', command`mirrorctl status ${name}`)];
      const silent = `${last.stored === null ? 'daemon' : 'storage'} of ${name}`;
      // The way to the daemon of another machine leads through etcd.
      const isShared = last.status?.log.type === 'etcd';
      const message = `${isShared ? 'etcd or a daemon' : `the ${silent}`} does not answer`;
      const headline = isShared ? message : `The ${silent} does not answer`;
      this.#showFailure(new MirrorError('ENGINE_UNREACHABLE', message, { headline }, hint));
    });
  }

  #updateSnapshot(
    status: MirrorStatus,
    counters: CounterReading,
    events: readonly EngineEvent[],
  ): void {
    const { samples } = this.#next;
    const before = this.#counters;
    this.#counters = counters;
    const at = this.now;
    const latest = before === null ? null : calculateSample(before, counters, status, at);
    this.#next = {
      at,
      connection: 'open',
      stored: null,
      connectionError: null,
      status,
      events: events.slice(-EVENTS_MAX),
      samples: (latest === null ? samples : [...samples, latest]).slice(-SAMPLES_MAX),
      latest,
      alarmSince: this.source.kind === 'live' ? findAlarmTime(status, events, at) : null,
    };
    this.#publish();
  }

  #publish(): void {
    if (this.#isFrozen) return;
    this.snapshot = this.#next;
    const { stored } = this.snapshot;
    if (stored !== null && (this.#mapped === null || !hasSameMap(this.#mapped, stored))) {
      this.#mapVersion = 0;
      this.#applyMap(mapOf(stored));
      this.#mapped = stored;
    }
    this.#markFromStatus();
    if (this.snapshot.connection === 'failed') this.regionMap?.stop(this.onMap);
    this.#searchHoles();
    this.onMap.updated();
    this.onChange();
  }

  /** A mirror with a problem is left alone, because a call on a failing disk may never return. */
  #searchHoles(): void {
    const { regionMap } = this;
    const { status, connection } = this.snapshot;
    if (regionMap === null || status === null || connection === 'failed') return;
    if (status.health !== 'ok' && !onlyRecovers(status)) return;
    void this.#holes?.update(regionMap, status, this.now, {
      changed: (first, count) => {
        if (regionMap === this.regionMap && !this.#isClosed) this.onMap.changed(first, count);
      },
    });
  }

  #markFromStatus(): void {
    const { status } = this.snapshot;
    if (status === null || this.regionMap === null) return;
    this.regionMap.regionSizeBytes = status.regionSizeBytes;
    this.regionMap.lacksCopy = countCopiesLeft(status) !== null;
    if (status.active) this.regionMap.setOnlineLegs(onlineLegs(status), this.onMap);
    this.regionMap.setReplacedLegs(findReplacedLegs(status), this.onMap);
    this.regionMap.setDiffersOnlyInFreeSpace(differsOnlyInFreeSpace(status), this.onMap);
    this.regionMap.setKept(status.keptRanges, status.regionSizeBytes, this.onMap);
    this.regionMap.setDamage(damagedRegions(status), this.onMap);
    const check = shownCheck(status);
    const [position, end] = check === null ? [0, 0] : [positionOf(check), check.endRegion];
    this.regionMap.shades.setUnchecked(position, end, (first, count) =>
      this.onMap.changed(first, count),
    );
  }

  async #reconnect(connection: EngineConnection, error: unknown): Promise<void> {
    if (connection !== this.#connection || this.#isClosed) return;
    const failure = expected(error);
    connection.close();
    this.#connection = null;
    const askedAt = this.now;
    const stored = this.source.readStored
      ? await this.source.readStored().catch(expected)
      : failure;
    this.#readSeconds = Math.min(this.now - askedAt, TRANSITION_SECONDS);
    if (this.#isClosed) return;
    if (stored instanceof MirrorError) this.#showFailure(stored);
    else if (stored !== null) this.#showStored(stored);
    else if (this.now - this.#next.at >= TRANSITION_SECONDS) this.#showFailure(failure);
    this.#startTimer(RETRY_MS, () => this.start());
  }

  #showStored(read: StoredState): void {
    const { status, events, outlook } = read;
    const stored = {
      ...read,
      ...printableValue({ events, outlook }),
      status: printableStatus(status),
    };
    this.#next = {
      at: this.now,
      connection: 'stored',
      connectionError: null,
      stored,
      status: stored.status,
      events: stored.events,
      samples: [],
      latest: null,
      alarmSince: null,
    };
    this.#publish();
  }

  #showFailure({ message, hint, advice, facts }: MirrorError): void {
    const { status } = this.#next;
    this.#next = {
      ...this.#next,
      at: this.now,
      connection: 'failed',
      stored: null,
      connectionError: { message, hint, advice, facts },
      status: status === null ? null : withoutEngine(status),
      latest: null,
    };
    this.#publish();
  }

  #startTimer(milliseconds: number, callback: () => void): void {
    const cancel = this.#setTimer(milliseconds, () => {
      this.#cancelTimers.delete(cancel);
      callback();
    });
    this.#cancelTimers.add(cancel);
  }
}

/** Names of files can contain control characters. Advice is run, so dialogs escape it themselves. */
function printableStatus<Status extends MirrorStatus>(status: Status): Status {
  return { ...printableValue(status), advice: status.advice };
}

/** `at`: the present time on the clock of the watch. */
function findAlarmTime(
  status: MirrorStatus,
  events: readonly EngineEvent[],
  at: number,
): number | null {
  const alert = events.findLast(
    ({ event, fields: { reason } }) => event === 'health-changed' && reason === 'change',
  );
  if (alert === undefined || status.health === 'ok' || !needsAction(status)) return null;
  const { health } = alert.fields;
  const seconds = (Date.now() - Date.parse(alert.at)) / 1000;
  return health === status.health && seconds >= 0 ? at - seconds : null;
}

/** The status without everything that only a running engine does or knows. */
function withoutEngine(status: MirrorStatus): MirrorStatus {
  const { recovery, check } = status;
  const unknown = { state: 'unknown', letter: 'U' } as const;
  return {
    ...status,
    active: false,
    pid: null,
    health: 'unknown',
    verdict: unknownVerdict('The status cannot be read'),
    activity: 'idle',
    keptRegions: null,
    keptRanges: [],
    recoveringRegions: 0,
    legs: status.legs.map((leg) => ({ ...leg, ...unknown, works: null, data: 'unknown' })),
    log: { ...status.log, ...unknown },
    recovery: { ...recovery, active: false, bytesPerSecond: null, etaSeconds: null },
    check: check?.state === 'running' ? { ...check, state: 'stopped' } : check,
    exports: [],
    io: NO_IO,
    attention: { status: '', action: '' },
    advice: [],
    problems: [],
    unknownProblems: PROBLEM_IDS,
    unknown: [...status.unknown, 'active', 'activity'],
  };
}

/** Returns true for a problem that does not end by itself, as recovery of online legs does. */
function needsAction({ health, attention }: MirrorStatus): boolean {
  return health === 'failed' || attention.action !== '';
}

/**
 * A mirror that only recovers is degraded, but needs nothing from the user: after its creation, or
 * when a leg has returned.
 */
export function onlyRecovers(status: MirrorStatus): boolean {
  return status.health === 'degraded' && status.activity === 'recovering' && !needsAction(status);
}

/** Bit i for leg i; all if no region waits for a leg. */
function onlineLegs(status: MirrorStatus | null): number {
  if (status === null || countRegions(status).legOffline === 0) return ~0;
  const usable = status.legs.filter((leg) => isOnline(leg) && (leg.primary || leg.works !== false));
  return usable.reduce((legs, leg) => legs | (1 << leg.index), 0);
}
