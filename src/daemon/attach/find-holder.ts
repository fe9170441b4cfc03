/** Finds out whether something uses an attached block device, before it is disconnected. */

import { closeSync, constants, openSync } from 'node:fs';
import type { DeviceIdentity } from '../../io/identity/device-identity.ts';
import { describeHolder, loopDevicesOver } from '../../io/open/device-holders.ts';

/** As a phrase; null: nothing uses it. */
export function findHolder(device: string, identity: DeviceIdentity): string | null {
  const holder = describeHolder(identity);
  if (holder !== null) return holder;
  const [loop] = loopDevicesOver(identity);
  if (loop !== undefined) return `used by ${loop}`;
  return isClaimed(device) ? 'probably mounted in a container, or unmounted with --lazy' : null;
}

/** The kernel refuses O_EXCL while the device or a partition is mounted in any namespace (open(2)). */
function isClaimed(device: string): boolean {
  try {
    closeSync(openSync(device, constants.O_RDONLY | constants.O_EXCL));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EBUSY';
  }
}
