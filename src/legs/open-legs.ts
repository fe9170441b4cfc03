/**
 * Opens the legs and the log of a mirror.
 *
 * A leg may be missing: not found, unreadable or too small. Then a stand-in takes its place:
 *
 *   open all ── leg i cannot be opened ──▶ may leg i be missing? ── yes: open the others
 *                                              └ no: throw the error
 *
 * A leg that another process uses is not treated as missing, because that is a configuration error.
 * A leg that the administrator took offline is not opened.
 */

import { logImageBytes } from '../dirty-log/disk-format.ts';
import type { MirrorErrorCode } from '../errors.ts';
import { MirrorError } from '../errors.ts';
import { isNbdUri } from '../nbd/protocol/nbd-uri.ts';
import { RegionGeometry } from '../region-geometry.ts';
import type { MirrorDefinition } from '../state/schema/definition.ts';
import { findOverlap } from '../storage/open/device-identity.ts';
import type { DeviceAccess, DeviceRequest, OpenDevice } from '../storage/open/open-device.ts';
import { missingDevice, openDevices, overlapError } from '../storage/open/open-device.ts';
import { byteCount } from '../units.ts';
import { openLeg } from './choose-leg.ts';
import type { Admission } from './remote/remote-leg.ts';
import { askForAdmission, remoteDevice } from './remote/remote-leg.ts';
import { refuseSameLeg } from './remote/same-leg.ts';

const MISSING: ReadonlySet<MirrorErrorCode> = new Set([
  'LEG_NOT_FOUND',
  'LEG_UNREACHABLE',
  'LEG_UNUSABLE',
  'LEG_TOO_SMALL',
  'NOT_PERMITTED',
]);

export interface AvailableDevices {
  /** In the order of the requests, with stand-ins for missing legs. */
  readonly devices: OpenDevice[];
  /** The errors of missing legs, by their index in the requests. */
  readonly missing: ReadonlyMap<number, MirrorError>;
}

/** The legs, then the log if it is on disk. */
export function deviceRequests(
  definition: MirrorDefinition,
  access: DeviceAccess,
): DeviceRequest[] {
  const legs = definition.legs.map(({ path, offsetBytes }): DeviceRequest => {
    return { role: 'leg', path, access, offsetBytes, lengthBytes: definition.sizeBytes };
  });
  if (definition.log.type !== 'disk') return legs;
  const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const lengthBytes = logImageBytes(regionCount, byteCount(512));
  const offsetBytes = byteCount(0);
  return [...legs, { role: 'log', path: definition.log.path, access, offsetBytes, lengthBytes }];
}

/** Legs that the administrator took offline, with the error that says so. */
export function findOfflineLegs({ name, legs }: MirrorDefinition): Map<number, MirrorError> {
  const errors = legs.flatMap(({ path, offline }, leg): [number, MirrorError][] => {
    if (offline === undefined) return [];
    const message = `leg ${path} was taken offline by the administrator at ${offline.since}`;
    const hint = `mirrorctl leg clear ${name} ${leg}`;
    return [[leg, new MirrorError('LEG_OFFLINE', message, { leg, path }, hint)]];
  });
  return new Map(errors);
}

/**
 * Throws the error of a device that may not be missing, and that of the last leg if all are
 * missing. `missing`: legs that are not opened.
 */
export async function openAvailable(
  requests: readonly DeviceRequest[],
  mayBeMissing: (index: number) => boolean,
  missing = new Map<number, MirrorError>(),
): Promise<AvailableDevices> {
  const needed = [...missing.keys()].find((index) => !mayBeMissing(index));
  if (needed !== undefined) throw missing.get(needed);
  refuseOverlap(requests.filter((_, index) => !missing.has(index)));
  const admissions = await Promise.allSettled(
    requests.map((request, index) =>
      isNbdUri(request.path) && !missing.has(index) ? askForAdmission(request) : null,
    ),
  );
  const legs = requests.flatMap(({ path }, index) => {
    const answer = admissions[index];
    if (missing.has(index) || answer?.status !== 'fulfilled') return [];
    return [{ path, mayAsk: answer.value?.owner != null }];
  });
  await refuseSameLeg(legs);
  for (;;) {
    try {
      return { devices: openExcept(missing, requests, admissions), missing };
    } catch (error) {
      const index = findFailedLeg(error, requests, missing);
      if (index === -1 || !mayBeMissing(index)) throw error;
      missing.set(index, error as MirrorError);
      if (missing.size === requests.filter(({ role }) => role === 'leg').length) throw error;
    }
  }
}

/** All or none. Throws the errors of `openDevices`, or LEG_UNREACHABLE. */
export async function openLegs(requests: readonly DeviceRequest[]): Promise<OpenDevice[]> {
  return (await openAvailable(requests, () => false)).devices;
}

function openExcept(
  missing: ReadonlyMap<number, unknown>,
  requests: readonly DeviceRequest[],
  admissions: readonly PromiseSettledResult<Admission | null>[],
): OpenDevice[] {
  const remote = admissions.map((answer, index) => {
    if (answer.status === 'fulfilled') return answer.value;
    if (missing.has(index)) return null;
    throw answer.reason;
  });
  const local = openDevices(requests.filter((_, index) => !missing.has(index) && !remote[index]));
  return requests.map(({ path }, index) => {
    if (missing.has(index)) return missingDevice(path);
    const admission = remote[index];
    return admission ? remoteDevice(path, admission) : (local.shift() as OpenDevice);
  });
}

/** Throws LEG_GIVEN_TWICE. `open`: the devices that some of the requests have already. */
export function refuseOverlap(
  requests: readonly DeviceRequest[],
  open: readonly OpenDevice[] = [],
): void {
  const ranges = requests.flatMap((request, index) => {
    const extent = { ...request, lengthBytes: request.lengthBytes ?? Infinity };
    const identity = open[index]?.identity ?? openLeg(extent).identify();
    return identity === null ? [] : [{ ...extent, identity, request }];
  });
  const overlap = findOverlap(ranges);
  if (overlap !== null) throw overlapError(overlap[0].request, overlap[1].request);
}

/** -1 if the error does not mean that a leg is missing. */
function findFailedLeg(
  error: unknown,
  requests: readonly DeviceRequest[],
  missing: ReadonlyMap<number, unknown>,
): number {
  if (!(error instanceof MirrorError) || !MISSING.has(error.code)) return -1;
  const { path: failedPath } = error.facts;
  return requests.findIndex(({ role, path }, index) => {
    return role === 'leg' && path === failedPath && !missing.has(index);
  });
}
