/**
 * Reads the legs of an inactive mirror, some of which are on other machines. Operations have a time
 * limit.
 */

import type { Backend } from '../storage/backend.ts';
import type { Buffers } from '../storage/copy/backend-comparer.ts';
import { compareThrough } from '../storage/copy/backend-comparer.ts';
import type { CompareJob, CopyLeg } from '../storage/copy/copy-messages.ts';
import type { CompareDone } from '../storage/copy/copy-pool.ts';
import { CopyPool } from '../storage/copy/copy-pool.ts';
import type { ScannedLeg } from '../storage/copy/leg-scan.ts';
import type { OpenDevice } from '../storage/open/open-device.ts';
import { TimedBackend } from '../storage/timed-backend.ts';
import type { ByteCount, LegIndex } from '../units.ts';
import { byteOffset, legIndex } from '../units.ts';
import { openDataPath } from './data-path.ts';
import { RemoteLegs } from './remote/interruptions.ts';
import { RemoteBackend } from './remote/remote-backend.ts';

const LIMIT_MS = 30_000;
const TICK_MS = 100;

interface Leg {
  readonly device: OpenDevice;
  readonly offsetBytes: ByteCount;
}

export interface InactiveLegs {
  readonly backend: Backend;
  readonly buffers: Buffers;
  close(): void;
}

export function openInactiveLegs(legs: readonly Leg[]): InactiveLegs {
  const path = openDataPath({ backend: 'fs', direct: false });
  const ignored = () => {};
  const timed = new TimedBackend(LIMIT_MS, ignored);
  const host = { cacheLost: ignored, reconnected: ignored };
  const remoteLegs = new RemoteLegs(timed, path, host);
  const ranges = legs.map((leg) => ({ ...leg, writePolicy: null, direct: null }));
  const connected = remoteLegs.use(legs.map(({ device }) => device));
  const backend = new RemoteBackend(path.openBackend(ranges, null), connected);
  timed.replaceBackend(
    backend,
    legs.map(() => null),
  );
  const timer = setInterval(() => {
    timed.tick(performance.now());
    remoteLegs.tick(timed.elapsed);
  }, TICK_MS);
  return {
    backend: timed,
    buffers: path.payloadPool,
    close: () => {
      clearInterval(timer);
      void remoteLegs.closeAll();
    },
  };
}

export interface Comparer {
  compare(job: CompareJob, done: CompareDone): void;
  close(): unknown;
}

/** A thread compares local legs. */
export function openComparer(legs: readonly CopyLeg[]): Comparer {
  if (legs.every(({ device }) => device.kind !== 'remote')) return new CopyPool(legs, 1);
  const { backend, buffers, close } = openInactiveLegs(legs);
  return { compare: (job, done) => void compareThrough(backend, buffers, job).then(done), close };
}

/** The legs for `scanLegs`, which reads local ones itself. */
export function scannedLegs(legs: readonly Leg[], backend: Backend): ScannedLeg[] {
  return legs.map(({ device, offsetBytes }, leg) => {
    const local = { fd: device.fd, offsetBytes };
    return device.kind === 'remote' ? { ...local, read: readerOf(backend, legIndex(leg)) } : local;
  });
}

function readerOf(backend: Backend, leg: LegIndex) {
  return (offset: number, into: Buffer) =>
    new Promise<string | null>((resolve) => {
      backend.submit({ kind: 'read', leg, offset: byteOffset(offset), into }, (error) =>
        resolve(error?.message ?? null),
      );
    });
}
