/**
 * Sends the operations on remote legs to their servers, and all others to a local backend.
 *
 *   TimedBackend ─▶ RemoteBackend ─▶ LegConnections ─▶ server
 *                        └─────────▶ local backend ─▶ files, block devices
 */

import { performance } from 'node:perf_hooks';
import { expected, MirrorError } from '../../core/errors.ts';
import { IO_TICK_MS_MAX } from '../../core/time-limits.ts';
import type { ByteCount, ByteOffset, LegIndex } from '../../core/units.ts';
import type { Backend, Done, Operation } from '../../io/backend.ts';
import { type LegTraits, localTraits } from '../../io/copy/copy-access.ts';
import type { DiskProgress } from '../../io/open/device-properties.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { readRemoteLeg } from './ask-server.ts';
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
}

/** `remoteLegs` as for `RemoteBackend`. The traits of a remote leg may change when it reconnects. */
export function traitsOfLegs(
  devices: readonly OpenDevice[],
  remoteLegs: readonly (LegConnections | null)[],
): (leg: LegIndex) => LegTraits {
  return (leg) => remoteLegs[leg]?.traits ?? localTraits(devices[leg] as OpenDevice);
}

const ASK_EVERY_MS = 500;
/** An older answer belongs to an earlier wait, so its difference from the next one is no progress. */
const ANSWER_AGE_MS_MAX = 2 * IO_TICK_MS_MAX;

/**
 * The progress of the disk behind `leg serve`, which reports its count. The server is asked only while
 * a long operation waits, and each call returns the answer to an earlier question.
 */
export class RemoteProgress implements DiskProgress {
  showsAllWork = false;
  readonly #uri: string;
  #count = 0;
  /** Infinity while a question is not answered. */
  #askAt = 0;

  constructor(uri: string) {
    this.#uri = uri;
  }

  read(): number {
    const now = performance.now();
    if (now > this.#askAt + ANSWER_AGE_MS_MAX) this.#count = 0;
    if (now >= this.#askAt) void this.#ask();
    return this.#count;
  }

  async #ask(): Promise<void> {
    this.#askAt = Infinity;
    const answer = await readRemoteLeg(this.#uri).catch(expected);
    if (!(answer instanceof MirrorError)) {
      this.#count = answer.report?.diskCount ?? 0;
      this.showsAllWork = answer.report?.diskShowsAllWork ?? false;
    }
    this.#askAt = performance.now() + ASK_EVERY_MS;
  }
}
