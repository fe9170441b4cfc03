/**
 * Opens the legs and the log of a mirror.
 *
 * A leg is missing if it cannot be opened, for whatever reason. Then a stand-in takes its place:
 *
 *   open all ── leg i cannot be opened ──▶ may leg i be missing? ── yes: open the others
 *                                              └ no: throw the error
 *
 * Of two paths to one leg, the second is missing. A leg that the administrator took offline is not opened.
 */

import { step } from '../core/advice.ts';
import { aboutLeg, expected, MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { RegionGeometry } from '../core/region-geometry.ts';
import { byteCount } from '../core/units.ts';
import { logImageBytes } from '../engine/log/disk-format.ts';
import { findOverlap, isSilent } from '../io/identity/device-identity.ts';
import type { DeviceAccess, DeviceRequest, OpenDevice } from '../io/open/open-device.ts';
import { closeDevices, missingDevice, openDevices, overlapError } from '../io/open/open-device.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { describeOffline } from '../schema/event.ts';
import { isNbdUri } from '../schema/nbd-uri.ts';
import { refuseSameLeg } from './identity/same-leg.ts';
import { noAnswerError } from './local-leg.ts';
import { openLeg } from './local-or-remote.ts';
import { type Admission, askForAdmission, remoteDevice } from './remote/remote-leg.ts';

export interface AvailableDevices {
  /** In the order of the requests, with stand-ins for missing legs. */
  readonly devices: OpenDevice[];
  /** The errors of missing legs, by their index in the requests. */
  readonly missing: ReadonlyMap<number, MirrorError>;
}

/** Further legs can be left out. */
export interface OpenedDevices extends AvailableDevices {
  readonly missing: Map<number, MirrorError>;
}

/** Closes a leg that has turned out to be unusable, and puts a stand-in in its place. */
export function closeLeg(
  { devices, missing }: OpenedDevices,
  leg: number,
  error: MirrorError,
): void {
  const device = devices[leg] as OpenDevice;
  devices[leg] = missingDevice(device.path);
  missing.set(leg, error);
  if (!devices.includes(device)) closeDevices([device]);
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
    const message = aboutLeg(path, describeOffline(offline.since));
    const hint = [step('', commandTo.clear(name, String(leg)))];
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
  mayBeMissing: (index: number, error: MirrorError) => boolean,
  missing = new Map<number, MirrorError>(),
): Promise<OpenedDevices> {
  for (const [index, error] of missing) if (!mayBeMissing(index, error)) throw error;
  const leaveOut = (error: MirrorError): void => {
    const failed = findFailedLegs(error, requests, missing);
    if (failed.length === 0 || !failed.every((index) => mayBeMissing(index, error))) throw error;
    missing.set(failed.at(-1) as number, error);
    if (missing.size === requests.filter(({ role }) => role === 'leg').length) throw error;
  };
  const withoutFailing = async <Value>(step: () => Value | Promise<Value>): Promise<Value> => {
    for (;;) {
      try {
        return await step();
      } catch (cause) {
        leaveOut(expected(cause));
      }
    }
  };
  const wanted = () => requests.filter((_, index) => !missing.has(index));
  await withoutFailing(() => {
    const silent = wanted().find(({ path }) => isSilent(path));
    if (silent !== undefined) throw noAnswerError(silent.path);
    refuseOverlap(wanted());
  });
  const admissions = await Promise.allSettled(
    requests.map((request, index) =>
      isNbdUri(request.path) && !missing.has(index) ? askForAdmission(request) : null,
    ),
  );
  const admitted = () =>
    requests.flatMap(({ path }, index) => {
      const answer = admissions[index];
      if (missing.has(index) || answer?.status !== 'fulfilled') return [];
      return [{ path, mayAsk: answer.value?.owner != null }];
    });
  await withoutFailing(() => refuseSameLeg(admitted()));
  const devices = await withoutFailing(() => openExcept(missing, requests, admissions));
  return { devices, missing };
}

/**
 * The leg is not there yet, does not answer, or is locked by a request in flight or for another client
 * of its server.
 */
export function returnsByItself({ code, facts }: MirrorError): boolean {
  const { path, holder } = facts;
  const passes = holder === undefined || isNbdUri(String(path));
  return (
    code === 'LEG_NOT_FOUND' || code === 'LEG_UNREACHABLE' || (code === 'LEG_LOCKED' && passes)
  );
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

/** The legs that the error names; none if it lies with this process. */
function findFailedLegs(
  { code, facts: { path, otherPath } }: MirrorError,
  requests: readonly DeviceRequest[],
  missing: ReadonlyMap<number, unknown>,
): number[] {
  if (code === 'IO_UNAVAILABLE') return [];
  return requests.flatMap((request, index) => {
    const isNamed = request.path === path || request.path === otherPath;
    return request.role === 'leg' && isNamed && !missing.has(index) ? [index] : [];
  });
}
