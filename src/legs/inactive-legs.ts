/**
 * Locks and compares the legs of an inactive mirror for the `log` commands. Some may be on
 * other machines. Operations have a time limit.
 */

import { type ByteRange, endOf } from '../core/byte-ranges.ts';
import { IO_TIMEOUT_MS } from '../core/time-limits.ts';
import { type ByteCount, type LegIndex, legIndex } from '../core/units.ts';
import type { CopyAccess, CopyLeg } from '../io/copy/copy-access.ts';
import { backendAccess, carryOut, release } from '../io/copy/copy-access.ts';
import { type ComparedLeg, compareStretch, type Stretch } from '../io/copy/leg-comparer.ts';
import { holeLength } from '../io/files/allocation.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import { TimedBackend } from '../io/timed-backend.ts';
import type { LegPlace } from '../schema/definition.ts';
import { openDataPath } from './data-path.ts';
import { openLegs } from './open-legs.ts';
import { RemoteLegs } from './remote/lost-connections.ts';
import { RemoteBackend, traitsOfLegs } from './remote/remote-backend.ts';

const TICK_MS = 100;

/** Excludes writers until the caller closes the devices. `lengthBytes` null: any size. */
export async function lockForReading(
  legs: readonly LegPlace[],
  lengthBytes: ByteCount | null,
): Promise<{ readonly devices: readonly OpenDevice[]; readonly places: readonly CopyLeg[] }> {
  const devices = await openLegs(
    legs.map(({ path, offsetBytes }) => ({
      role: 'leg',
      path,
      access: 'read',
      offsetBytes,
      lengthBytes,
    })),
  );
  const places = legs.map(({ offsetBytes }, leg) => {
    return { device: devices[leg] as OpenDevice, offsetBytes, direct: null, end: null };
  });
  return { devices, places };
}

export function openInactiveLegs(legs: readonly CopyLeg[]): {
  readonly access: CopyAccess;
  close(): void;
} {
  const path = openDataPath({ backend: 'fs', direct: false });
  const ignored = () => {};
  const timed = new TimedBackend(IO_TIMEOUT_MS, ignored);
  const host = { cacheLost: ignored, reconnected: ignored };
  const remoteLegs = new RemoteLegs(timed, path, host);
  const devices = legs.map(({ device }) => device);
  const connected = remoteLegs.use(devices);
  const backend = new RemoteBackend(path.openBackend(legs, null), connected);
  timed.replaceBackend(
    backend,
    legs.map(() => null),
  );
  const timer = setInterval(() => {
    timed.tick(performance.now());
    remoteLegs.tick(timed.elapsed);
  }, TICK_MS);
  const access = backendAccess(timed, path.payloadPool, {
    traitsOf: traitsOfLegs(devices, connected),
    isShort: () => false,
  });
  const holeAt = (leg: LegIndex, at: number): number => {
    const { device, offsetBytes } = legs[leg] as CopyLeg;
    return holeLength(device, offsetBytes + at, Infinity);
  };
  return {
    access: { ...access, holeAt },
    close: () => {
      clearInterval(timer);
      void remoteLegs.closeAll();
    },
  };
}

export interface ScannedStretch extends ByteRange {
  /** The data of each leg; null: equal, or not read. */
  readonly contents: readonly Uint8Array[] | null;
  readonly failure: string | null;
}

/**
 * Compares ranges of several legs, and yields one result per stretch (leg-comparer.ts).
 *
 *   legs    ████████░░░░░░░░████████████        ░ holes on all legs: equal without reading
 *   yields  equal   equal   differing, with contents …
 *
 * The next stretch is read while the caller handles the current one, whose contents are valid until
 * then. If a leg cannot be read, the stretch names the leg and the error, and the scan continues.
 * Each range has at least one byte. Stretches are in the order of `ranges`.
 */
export async function* scanLegs(
  access: CopyAccess,
  legCount: number,
  ranges: Iterable<ByteRange>,
): AsyncGenerator<ScannedStretch> {
  let previous: { readonly stretch: Stretch; readonly legs: readonly ComparedLeg[] } | null = null;
  for (const range of ranges) {
    const end = endOf(range);
    for (let at = range.offset; at < end; at = endOf(previous.stretch)) {
      const legs = Array.from({ length: legCount }, (_, leg) => ({
        leg: legIndex(leg),
        buffer: access.take(access.stretchBytes),
        error: null,
      }));
      const next = new Promise<Stretch>((resolve) =>
        carryOut(access, compareStretch(access, legs, at, end), resolve),
      );
      if (previous !== null) yield* handOver(previous.stretch, previous.legs);
      previous = { stretch: await next, legs };
    }
  }
  if (previous !== null) yield* handOver(previous.stretch, previous.legs);
}

function* handOver(
  { offset, length, contents, differing }: Stretch,
  legs: readonly ComparedLeg[],
): Generator<ScannedStretch> {
  const failed = legs.find(({ error }) => error !== null);
  yield {
    offset,
    length,
    contents: differing === null || failed !== undefined ? null : contents,
    failure: failed === undefined ? null : `leg ${failed.leg}: ${failed.error?.message}`,
  };
  for (const { buffer, error } of legs) release(buffer, [error]);
}
