/**
 * Sends the operations on remote legs to their servers, and all others to a local backend.
 *
 *   TimedBackend ─▶ RemoteBackend ─▶ LegConnections ─▶ server
 *                        └─────────▶ local backend ─▶ files, block devices
 */
import type { AllocationRun, Backend, Done, Operation } from '../../storage/backend.ts';
import type { ByteCount, ByteOffset, LegIndex } from '../../units.ts';
import type { LegConnections } from './leg-connections.ts';

export class RemoteBackend implements Backend {
  readonly #local: Backend;
  readonly #remoteLegs: readonly (LegConnections | null)[];

  /** `remoteLegs`: for each leg; null: it is local. */
  constructor(local: Backend, remoteLegs: readonly (LegConnections | null)[]) {
    this.#local = local;
    this.#remoteLegs = remoteLegs;
  }

  submit(operation: Operation, done: Done): void {
    const remote = operation.kind === 'writeLog' ? null : this.#remoteLegs[operation.leg];
    if (remote == null || operation.kind === 'writeLog') this.#local.submit(operation, done);
    else remote.submit(operation, done);
  }

  prefetch(leg: LegIndex, offset: ByteOffset, length: ByteCount): void {
    if (this.#remoteLegs[leg] == null) this.#local.prefetch(leg, offset, length);
  }

  allocation(
    leg: LegIndex,
    offset: ByteOffset,
    length: ByteCount,
    runsMax: number,
  ): AllocationRun[] {
    if (this.#remoteLegs[leg] != null) return [{ length, hole: false }];
    return this.#local.allocation(leg, offset, length, runsMax);
  }
}
