/**
 * Simulates one process that uses a shared mirror: the real log client and engine, its connections to
 * the legs, and the requests of its clients.
 */

import type { SessionOptions } from '../../cluster/rules/join-and-commit.ts';
import { LogClient } from '../../cluster/rules/log-client.ts';
import type { Effect } from '../../engine/effect.ts';
import { Engine } from '../../engine/engine.ts';
import type { Input } from '../../engine/input.ts';
import { maskOf, union } from '../../engine/leg-mask.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import type { ByteCount, LegIndex } from '../../units.ts';
import { byteCount } from '../../units.ts';
import type { LegOperation } from './simulated-leg.ts';

export interface ClientRequest {
  readonly kind: 'read' | 'write' | 'flush';
  readonly sector: number;
  readonly value: number;
}

export interface Connection {
  isOnline: boolean;
  life: number;
}

export class SimulatedNode {
  readonly name: string;
  /** Of its lease, which all sessions of a process use. */
  readonly id: string;
  readonly options: SessionOptions;
  readonly client: LogClient;
  readonly requests = new Map<number, ClientRequest>();
  readonly operations = new Set<LegOperation>();
  /** Requests that the previous engine of the process has not answered. */
  repeated: ClientRequest[] = [];
  connections: Connection[] = [];
  engine: Engine | null = null;
  /** False once the process has been killed, or has ended by itself. */
  isAlive = true;
  endedAt = 0;
  /** The revision from which the watch continues. */
  watchedTo = 0;
  #nextRequest = 0;

  constructor(options: SessionOptions, lease = options.id) {
    this.name = options.node;
    this.id = lease;
    this.options = options;
    this.client = new LogClient(options);
  }

  /** Creates the engine; `connections` says which legs can be used. */
  activate(connections: Connection[], regionBytes: ByteCount): Engine {
    const { log, primary, createSyncMap } = this.client.contents;
    const geometry = RegionGeometry.of(byteCount(log.regionCount * regionBytes), regionBytes);
    const syncMap = createSyncMap();
    const online = connections.flatMap(({ isOnline }, leg) => (isOnline ? [leg as LegIndex] : []));
    syncMap.setOnline(online.map(maskOf).reduce(union));
    this.connections = connections;
    this.engine = new Engine({
      geometry,
      log,
      syncMap,
      primary,
      states: new Uint8Array(geometry.regionCount),
      differing: new Uint8Array(geometry.regionCount),
      readPolicy: 'primary',
      handleErrors: true,
      onLogFailure: 'readonly',
      holdOnFailure: false,
      recoveriesMax: 4,
    });
    return this.engine;
  }

  addRequest(request: ClientRequest): number {
    const id = this.#nextRequest;
    this.#nextRequest += 1;
    this.requests.set(id, request);
    return id;
  }

  step(input: Input): Effect[] {
    return this.isAlive && this.engine !== null ? this.engine.step(input) : [];
  }
}
