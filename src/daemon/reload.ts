/**
 * Replaces the table of an active mirror, as dm does. Clients stay connected, and their requests
 * wait:
 *
 *   quiesce ─▶ commit ─▶ load ─▶ serve
 *
 * The engine is drained for a change of this machine, and abandoned if a shared log contradicts it.
 * The store commits. The check, the region map and the history continue with the new table.
 */
import type { LegSyncState } from '../engine/changes/change-rules.ts';
import { closeDevices, type OpenDevice } from '../io/open/open-device.ts';
import { checkAfterChange } from '../schema/check-after-change.ts';
import type { ActiveStore } from './active-store.ts';
import { ActiveCheck, type CheckHost } from './check/active-check.ts';
import type { Notice } from './events/event-text.ts';
import type { HistoryWriter } from './region-map/history-writer.ts';
import { MapReader } from './region-map/map-reader.ts';
import type { Resumed, WorkerClient } from './worker/worker-client.ts';
import type { TableLoad } from './worker/worker-messages.ts';

interface ReloadParts {
  readonly activeStore: ActiveStore;
  /** It starts after the constructor. */
  worker(): WorkerClient;
  /** Null for a read-only mirror. */
  readonly history: HistoryWriter | null;
  report(notice: Notice): void;
}

export class Reload {
  /** Of the current table. */
  check: ActiveCheck;
  map: MapReader;
  /** Of the table that the engine has loaded; the store gets the next one earlier. */
  loadedView: ActiveStore['table']['view'];
  readonly #parts: ReloadParts;
  /** Devices of previous tables that operations still use, by their descriptors. */
  readonly #retired = new Map<number, { device: OpenDevice; unused: () => Promise<void> }>();
  #closing: Promise<unknown> = Promise.resolve();

  constructor(parts: ReloadParts) {
    this.#parts = parts;
    const { plan, table } = parts.activeStore;
    this.loadedView = table.view;
    this.check = this.#createCheck(plan.copyRegions === plan.geometry.regionCount);
    this.map = new MapReader(table.view, table.definition.legs.length);
  }

  /** Null if requests take too long; then the mirror continues to serve. */
  async drain(): Promise<LegSyncState | null> {
    await this.check.interrupt();
    const state = await this.#parts.worker().suspend();
    if (state === null) await this.resumeCheck();
    return state;
  }

  /** The store has the next table already. Clients are served again after `loaded`. */
  async load(load: TableLoad, loaded: (resumed: Resumed) => Promise<void>): Promise<Resumed> {
    const { activeStore, worker, history } = this.#parts;
    const { report, onlyLooks } = this.check;
    const previous = report && checkAfterChange(report, activeStore.table.definition, load.known);
    this.check.close();
    this.check = this.#createCheck(load.known.includes(null), { previous, onlyLooks });
    this.#writeReport();
    const resumed = await worker().load(load);
    this.loadedView = activeStore.table.view;
    await loaded(resumed);
    const { view, definition } = activeStore.table;
    this.map = this.map.continueWith(view, definition.legs.length);
    history?.continueWith(view.states);
    this.serve();
    await this.resumeCheck();
    return resumed;
  }

  /** The state of the engine is durable. */
  serve(): void {
    this.#parts.worker().post({ kind: 'serve' });
  }

  /** Continues a check that the last deactivation or reload has interrupted. */
  async resumeCheck(): Promise<void> {
    const mayResume =
      !this.#parts.activeStore.isReadOnly || this.check.onlyReads({ ask: 'resumeCheck' });
    if (!mayResume) return;
    if (this.check.report?.state === 'running') await this.check.askServers();
    await this.check.resumeInterrupted();
  }

  /** Calls `unused` and closes a device of the previous table, after its last operation has ended. */
  closeWhenUnused(device: OpenDevice, unused: () => Promise<void>): void {
    this.#retired.set(device.fd, { device, unused });
  }

  async handleUnused(fd: number): Promise<void> {
    const retired = this.#retired.get(fd);
    if (retired === undefined) return;
    this.#retired.delete(fd);
    const closed = retired.unused().finally(() => closeDevices([retired.device]));
    this.#closing = Promise.allSettled([this.#closing, closed]);
    await closed;
  }

  /** The worker has ended. */
  async close(): Promise<void> {
    this.check.close();
    this.#writeReport();
    closeDevices([...this.#retired.values()].map(({ device }) => device));
    await this.#closing;
  }

  #writeReport(): void {
    if (!this.#parts.activeStore.isReadOnly) this.check.writeReport();
  }

  #createCheck(
    copiesEverything: boolean,
    carried: Pick<CheckHost, 'previous' | 'onlyLooks'> = {},
  ): ActiveCheck {
    const { activeStore, worker, report } = this.#parts;
    const { definition, view } = activeStore.table;
    return new ActiveCheck({
      paths: activeStore.request.paths,
      definition,
      copiesEverything,
      ...carried,
      differing: view.differing,
      fixedSource: activeStore.fixedSource,
      run: (command) => worker().run(command),
      report,
    });
  }
}
