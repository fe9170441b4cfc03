/**
 * Prepares the table that an active mirror uses after a change: opens the devices that are added,
 * takes over the others, and estimates how much has to be copied.
 */

import { statSync } from 'node:fs';
import { viewBytes, viewOf } from '../../control/protocol/engine-counters.ts';
import { maskOfLegs } from '../../engine/leg-mask.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import { previousLegs } from '../../state/schema/change-definition.ts';
import type { LegPlace, MirrorDefinition } from '../../state/schema/definition.ts';
import { isSameLeg } from '../../state/schema/definition.ts';
import type { DeviceRange } from '../../storage/open/device-identity.ts';
import { findOverlap, identityAt } from '../../storage/open/device-identity.ts';
import { blockDeviceSize } from '../../storage/open/device-properties.ts';
import type { DeviceRequest, OpenDevice } from '../../storage/open/open-device.ts';
import {
  missingDevice,
  openDevices,
  overlapError,
  tooSmallError,
} from '../../storage/open/open-device.ts';
import { waitForRemote } from '../../storage/remote/wait-for-remote.ts';
import type { RegionIndex } from '../../units.ts';
import { legIndex } from '../../units.ts';
import { deviceRequests, findOfflineLegs } from '../activate/open-devices.ts';
import type { ActiveTable } from '../activate/session-files.ts';
import type { TableLoad } from '../worker/worker-messages.ts';
import type { CopyEstimate } from './plan-change.ts';

/**
 * The devices of `next`: open ones for the legs that stay, newly opened ones for the others, and
 * stand-ins for legs that are missing or offline. `returning`: the leg of `clearLeg`.
 */
export function openNextDevices(
  { definition, devices, missing }: ActiveTable,
  next: MirrorDefinition,
  replacesLog: boolean,
  returning: LegPlace | null,
): readonly OpenDevice[] {
  const logPlace = definition.legs.length;
  const previous = [...previousLegs(definition, next), replacesLog ? null : logPlace];
  const requests = deviceRequests(next, 'write');
  const offline = findOfflineLegs(next);
  const isReturning = (place: number) => {
    const leg = next.legs[place];
    return leg !== undefined && returning !== null && isSameLeg(leg, returning);
  };
  const kept = requests.map((request, place): OpenDevice | null => {
    const index = previous[place];
    if (offline.has(place)) {
      return missing.has(index ?? -1)
        ? (devices[index ?? -1] ?? null)
        : missingDevice(request.path);
    }
    return index == null || isReturning(place) ? null : (devices[index] ?? null);
  });
  const open = requests.flatMap((request, place) => {
    const device = kept[place] ?? null;
    const isMissing = offline.has(place) || missing.has(previous[place] ?? -1);
    return device === null || isMissing ? [] : [{ request, device }];
  });
  const added = requests.filter((_, place) => kept[place] === null);
  const opened = openAddedDevices(added, open);
  return requests.map((request, place) => {
    return kept[place] ?? (opened[added.indexOf(request)] as OpenDevice);
  });
}

/** The table with new shared memory; `devices` are those of `next`. */
export function createNextTable(
  before: ActiveTable,
  next: MirrorDefinition,
  devices: readonly OpenDevice[],
): ActiveTable {
  const { regionCount } = RegionGeometry.of(next.sizeBytes, next.regionSizeBytes);
  const stillMissing = previousLegs(before.definition, next).flatMap((previous, leg) => {
    const error = previous === null ? undefined : before.missing.get(previous);
    const isOpened = devices[leg] !== before.devices[previous ?? -1];
    return error === undefined || isOpened ? [] : [[leg, error] as const];
  });
  return {
    definition: next,
    devices,
    missing: new Map([...stillMissing, ...findOfflineLegs(next)]),
    view: viewOf(new SharedArrayBuffer(viewBytes(regionCount)), regionCount),
  };
}

/** What the engine worker needs of `next`. */
export function loadOf(before: ActiveTable, next: ActiveTable): TableLoad {
  const { definition, devices, missing, view } = next;
  return {
    definition,
    known: previousLegs(before.definition, definition),
    missing: [...missing.keys()].map(legIndex),
    view: view.counters.buffer as SharedArrayBuffer,
    legs: devices.slice(0, definition.legs.length),
    log: devices[definition.legs.length] ?? null,
  };
}

/**
 * Counts the regions that are out of sync now, those beyond the current size, and all for an added
 * leg.
 */
export function estimateCopy(
  {
    definition: before,
    view,
  }: { readonly definition: MirrorDefinition; readonly view: Pick<ActiveTable['view'], 'missing'> },
  next: MirrorDefinition,
): CopyEstimate {
  const current = RegionGeometry.of(before.sizeBytes, before.regionSizeBytes);
  const geometry = RegionGeometry.of(next.sizeBytes, next.regionSizeBytes);
  const previous = previousLegs(before, next);
  const addedLeg = next.legs[previous.indexOf(null)];
  const remainingLegs = maskOfLegs(
    previous.flatMap((leg, index) =>
      leg === null || next.legs[index]?.offline !== undefined ? [] : [leg],
    ),
  );
  let copyRegions = 0;
  let copyBytes = 0;
  for (let number = 0; number < geometry.regionCount; number += 1) {
    const region = number as RegionIndex;
    const hasSameLength =
      current.contains(region) && current.lengthOf(region) === geometry.lengthOf(region);
    const isOutOfSync = ((view.missing[region] ?? 0) & remainingLegs) !== 0;
    if (addedLeg === undefined && hasSameLength && !isOutOfSync) continue;
    copyRegions += 1;
    copyBytes += geometry.lengthOf(region);
  }
  const isLarger = next.sizeBytes > before.sizeBytes;
  const where = next.legs.some(({ offline }) => offline) ? ' on the legs that are online' : '';
  const reason =
    copyRegions === 0 ? `all regions are in sync${where}` : reasonFor(addedLeg?.path, isLarger);
  return { copyRegions, copyBytes, sourcePath: next.legs[next.source]?.path ?? '', reason };
}

function reasonFor(addedLeg: string | undefined, isLarger: boolean): string {
  if (addedLeg !== undefined) return `leg ${addedLeg} is new`;
  return isLarger ? 'the added regions are out of sync' : 'they were already out of sync';
}

/**
 * Returns a device for each of `requests`. A device that is already open is not opened again, even
 * for another range. If an error is thrown, nothing was opened.
 */
function openAddedDevices(
  requests: readonly DeviceRequest[],
  open: readonly { readonly request: DeviceRequest; readonly device: OpenDevice }[],
): readonly OpenDevice[] {
  const added = requests.flatMap((request) => {
    const identity = identityAt(request.path);
    return identity === null ? [] : [rangeOf(request, identity)];
  });
  const overlap = findOverlap([
    ...open.map(({ request, device }) => rangeOf(request, device.identity)),
    ...added,
  ]);
  if (overlap !== null) throw overlapError(overlap[0].request, overlap[1].request);
  const findOpen = (request: DeviceRequest) => {
    const id = added.find((one) => one.request === request)?.identity.id;
    return open.find(({ device }) => device.identity.id === id)?.device ?? null;
  };
  // Files in use may be too short: they are extended later.
  for (const { request, device } of open) if (device.kind !== 'file') checkSize(request, device);
  for (const request of requests) {
    const device = findOpen(request);
    if (device !== null) checkSize(request, device);
  }
  const opened = openDevices(requests.filter((request) => findOpen(request) === null));
  return requests.map((request) => findOpen(request) ?? (opened.shift() as OpenDevice));
}

function rangeOf(
  request: DeviceRequest,
  identity: DeviceRange['identity'],
): DeviceRange & { readonly request: DeviceRequest } {
  const { offsetBytes, lengthBytes } = request;
  return { request, identity, offsetBytes, lengthBytes: lengthBytes ?? Number.POSITIVE_INFINITY };
}

/** `sizeBytes` is the size when the device was opened, which may have grown since. */
function checkSize(request: DeviceRequest, device: OpenDevice): void {
  const end = request.offsetBytes + (request.lengthBytes ?? 1);
  if (device.kind !== 'file' && end <= device.sizeBytes) return;
  const size = findSize(device);
  if (end > size) throw tooSmallError(request, size);
}

function findSize({ kind, path, fd, sizeBytes }: OpenDevice): number {
  if (kind === 'file') return statSync(path).size;
  if (kind === 'remote') return waitForRemote('readRemoteLeg', path).sizeBytes;
  const size = blockDeviceSize(fd);
  return typeof size === 'number' ? sizeBytes : size.sizeBytes;
}
