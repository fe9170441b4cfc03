/**
 * Reads the legs of an inactive mirror, some of which are on other machines. Operations have a time
 * limit.
 */
import { RemoteBackend } from '../../nbd/remote/remote-backend.ts';
import { RemoteLegs } from '../../nbd/remote/remote-legs.ts';
import type { Backend } from '../../storage/backend.ts';
import type { Buffers } from '../../storage/copy/backend-comparer.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import { TimedBackend } from '../../storage/timed-backend.ts';
import type { ByteCount } from '../../units.ts';
import { openDataPath } from '../worker/data-path.ts';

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
