/**
 * Provides the devices of an active mirror after a change. Legs and a log that stay keep their open
 * devices, and with them their locks; only what the change adds is opened.
 */

import type { ActiveTable } from '../../daemon/active-table.ts';
import { previousLegs } from '../../engine/changes/change-rules.ts';
import { isGone } from '../../io/identity/disk.ts';
import type { DeviceRequest, OpenDevice } from '../../io/open/open-device.ts';
import { missingDevice, tooSmallError } from '../../io/open/open-device.ts';
import { refuseSameLeg } from '../../legs/identity/same-leg.ts';
import { heldLeg, openLeg } from '../../legs/local-or-remote.ts';
import { deviceRequests, findOfflineLegs, openLegs, refuseOverlap } from '../../legs/open-legs.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';

/**
 * Returns a device for each leg of `next`, then one for its log if that is on disk. A leg that is
 * missing or offline gets a placeholder, and so does `newFile`, which does not exist yet.
 *
 * `replacesLog`: the path of the log leads to another file now, which is opened.
 * `returning`: the leg of `clearLeg` or `moveLeg`, if its device must be opened again.
 */
export async function openNextDevices(
  { definition, devices, missing }: ActiveTable,
  next: MirrorDefinition,
  replacesLog: boolean,
  returning: LegPlace | null,
  newFile: string | undefined,
): Promise<readonly OpenDevice[]> {
  const logIndex = definition.legs.length;
  // For each device of `next`, its index in `devices`; null if it is new.
  const previous = [...previousLegs(definition, next), replacesLog ? null : logIndex];
  const requests = deviceRequests(next, 'write');
  const offline = findOfflineLegs(next);
  const staysClosed = (place: number) =>
    offline.has(place) || (newFile !== undefined && next.legs[place]?.path === newFile);
  const isReturning = (place: number) => {
    const leg = next.legs[place];
    return leg !== undefined && returning !== null && isSameLeg(leg, returning);
  };
  // Null for the devices that must be opened.
  const kept = requests.map((request, place): OpenDevice | null => {
    const index = previous[place];
    if (staysClosed(place)) {
      return missing.has(index ?? -1)
        ? (devices[index ?? -1] ?? null)
        : missingDevice(request.path);
    }
    return index == null || isReturning(place) ? null : (devices[index] ?? null);
  });
  const open = requests.flatMap((request, place) => {
    const device = kept[place] ?? null;
    const isMissing = staysClosed(place) || missing.has(previous[place] ?? -1);
    return device === null || isMissing ? [] : [{ request, device }];
  });
  // A returning leg may never have been closed, for example after a loop device wrote to it. This
  // process still holds its lock, so it could not be opened a second time.
  const stillOpen = devices.filter(({ kind }, leg) => {
    const place = definition.legs[leg];
    return kind !== 'remote' && place && returning !== null && isSameLeg(place, returning);
  });
  const added = requests.filter((_, place) => kept[place] === null);
  const opened = await openAddedDevices(added, open, stillOpen);
  return requests.map((request, place) => {
    return kept[place] ?? (opened[added.indexOf(request)] as OpenDevice);
  });
}

/**
 * Returns a device for each of `requests`. A device that is already open is not opened again, even
 * for another range. `open`: the devices that stay in use. `stillOpen`: those of a returning leg.
 * If an error is thrown, nothing was opened.
 */
async function openAddedDevices(
  requests: readonly DeviceRequest[],
  open: readonly { readonly request: DeviceRequest; readonly device: OpenDevice }[],
  stillOpen: readonly OpenDevice[],
): Promise<readonly OpenDevice[]> {
  // Another disk may have got the name and the number of one that is gone.
  const present = open.filter(({ device }) => !isGone(device));
  const devices = present.map(({ device }) => device);
  refuseOverlap([...present.map(({ request }) => request), ...requests], devices);
  if (requests.length > 0) {
    await refuseSameLeg([
      ...present.map(({ request: { path }, device }) => ({
        path,
        mayAsk: device.identity.owner != null,
      })),
      ...requests.map(({ path }) => ({ path, mayAsk: true })),
    ]);
  }
  const reused = requests.map((request) => {
    const id = openLeg({ ...request, lengthBytes: 0 }).identify()?.id;
    const isIt = (device: OpenDevice): boolean => device.identity.id === id && !isGone(device);
    return [...devices, ...stillOpen].find(isIt) ?? null;
  });
  // Disks and servers must be large enough now; image files are extended after the plan.
  for (const { request, device } of open) {
    if (device.kind !== 'file') await checkSize(request, device);
  }
  for (const [index, request] of requests.entries()) {
    const device = reused[index];
    if (device) await checkSize(request, device);
  }
  const opened = await openLegs(requests.filter((_, index) => reused[index] === null));
  return reused.map((device) => device ?? (opened.shift() as OpenDevice));
}

/** Throws unless the device has the requested range. It may have grown since it was opened. */
async function checkSize(request: DeviceRequest, device: OpenDevice): Promise<void> {
  const { offsetBytes } = request;
  const lengthBytes = request.lengthBytes ?? 1;
  if (device.kind !== 'file' && offsetBytes + lengthBytes <= device.sizeBytes) return;
  const size = await heldLeg(device, { offsetBytes, lengthBytes }).measure();
  if (offsetBytes + lengthBytes > size) throw tooSmallError(request, size);
}
