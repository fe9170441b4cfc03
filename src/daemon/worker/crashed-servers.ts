/**
 * Tells a leg's server when the leg is in sync again after a crash, so that it closes the zones that it has
 * kept open. A block that fails its checksum there is corrupt from then on, so the mirror needs another
 * way to find the right data: a second leg, or checksums of its own.
 */

import { expected } from '../../core/errors.ts';
import { type LegIndex, legIndex } from '../../core/units.ts';
import { union } from '../../engine/leg-mask.ts';
import type { LegConnections } from '../../legs/remote/leg-connections.ts';
import type { EffectRunner } from './effect-runner.ts';
import type { LogKeeper } from './log-keeper.ts';
import { findSyncState } from './sync-state.ts';

const ASK_EVERY_MS = 1_000;

interface Table {
  readonly keeper: Pick<LogKeeper, 'engine' | 'endReason' | 'confirmComplete'>;
  readonly runner: Pick<EffectRunner, 'isRunning'>;
}

type Server = Pick<LegConnections, 'crashToken' | 'confirmInSync'>;

export class CrashedServers {
  readonly #table: Table;
  readonly #servers: readonly (Server | null)[];
  /** Infinity while a request is in flight. */
  #askAt = 0;

  /** `servers`: for each leg; null: it is local. */
  constructor(table: Table, servers: readonly (Server | null)[]) {
    this.#table = table;
    this.#servers = servers;
  }

  tick(elapsed: number): void {
    if (elapsed < this.#askAt || !this.#servers.some((server) => server?.crashToken)) return;
    this.#askAt = Infinity;
    void this.tellAll().then(() => {
      this.#askAt = elapsed + ASK_EVERY_MS;
    });
  }

  async tellAll(): Promise<void> {
    await Promise.all(this.#servers.map((server, leg) => this.#tell(server, legIndex(leg))));
  }

  /** A token arrives with the attachment, which also tells the engine if the leg has lost its cache. */
  async #tell(server: Server | null, leg: LegIndex): Promise<void> {
    const token = server?.crashToken;
    const proof = token ? this.#findProof(leg) : null;
    if (!token || proof === null || !(await this.#table.keeper.confirmComplete(proof))) return;
    if (this.#findProof(leg) !== null) await server.confirmInSync(token).catch(expected);
  }

  /** The legs that must be complete for the server of `leg` to be told. Null: it is too early. */
  #findProof(leg: LegIndex): LegIndex[] | null {
    const { keeper, runner } = this.#table;
    const { trust, legs, sums, isReadOnly } = keeper.engine.state;
    if (!runner.isRunning || keeper.endReason !== null || isReadOnly) return null;
    const { inSync } = findSyncState(keeper.engine, union(trust.unflushedLegs, legs.awaitingFlush));
    if (!inSync.includes(leg)) return null;
    const other = inSync.find((one) => one !== leg);
    if (other !== undefined) return [leg, other];
    return sums !== null && trust.unsettled.isEmpty ? [leg] : null;
  }
}
