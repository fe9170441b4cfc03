/** Finds where an attached mirror is mounted, and what its deactivation would do to its users. */

import { existsSync, realpathSync } from 'node:fs';
import { attempt } from '../../core/errors.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { deviceNumber, readSysfs, statOf } from '../../io/identity/device-identity.ts';
import { findMountPoint, devicesOn as holdersOf, namesIn } from '../../io/open/device-holders.ts';
import type { ProblemLists } from '../../schema/status/diagnosis.ts';
import type { ConnectedClient } from '../../schema/status/mirror-status.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { admit } from '../../status/admit.ts';
import { formatAttached, formatClients, formatDisconnection } from '../../status/format-peers.ts';
import { resolveFuseFile } from './fuse-paths.ts';

/** A block device that shows the bytes of another device, or of a file, from `offset` on. */
interface DeviceOnTop {
  readonly device: string;
  readonly offset: number;
}

interface Mount extends DeviceOnTop {
  readonly mountPoint: string;
}

/** The first of `findMountsOf`; null: none. */
export function findMountOf(device: string): string | null {
  return findMountsOf(device)[0]?.mountPoint ?? null;
}

/** The mounts of an attached device or file, and of its partitions. */
export function findMountsOf(attached: string): Mount[] {
  const itself = isFuseFile(attached) ? [] : [{ device: attached, offset: 0 }];
  return [...itself, ...devicesOn(attached)].flatMap((one) => {
    const mountPoint = findMountPoint(one.device);
    return mountPoint === null ? [] : [{ ...one, mountPoint }];
  });
}

/** As `findMountsOf`, but also through LUKS, LVM and other devices on top; one for each file system. */
export function findMountPointsAbove(device: string): string[] {
  const stat = isFuseFile(device) ? null : statOf(device);
  const stacked = stat?.isBlockDevice() ? holdersOf(deviceNumber(stat.rdev)) : [];
  const above = [...devicesOn(device).map((one) => one.device), ...stacked];
  const own = stat === null ? null : findMountPoint(device);
  return [...new Set([own ?? [], ...above.map(findMountPointsAbove)].flat())];
}

/** By its name, because `stat` on it would wait for the mirror. */
export function isFuseFile(device: string): boolean {
  return !device.startsWith('/dev/mirrorctl/') && device.endsWith('.disk');
}

/** The partitions and the loop devices on a device or file. */
export function devicesOn(below: string): DeviceOnTop[] {
  const resolved = (file: string): string => (existsSync(file) ? realpathSync(file) : file);
  const backing = isFuseFile(below) ? resolveFuseFile(below) : resolved(below);
  const loops = namesIn('/sys/block')
    .filter((name) => readSysfs(`/sys/block/${name}/loop/backing_file`) === backing)
    .map((name) => ({
      device: `/dev/${name}`,
      offset: Number(readSysfs(`/sys/block/${name}/loop/offset`)),
    }));
  return [...partitionDevicesOf(below), ...loops];
}

/** The partitions for which the kernel has made devices. */
export function partitionDevicesOf(disk: string): DeviceOnTop[] {
  const stat = isFuseFile(disk) ? null : statOf(disk);
  if (!stat?.isBlockDevice()) return [];
  const directory = `/sys/dev/block/${deviceNumber(stat.rdev)}`;
  return namesIn(directory).flatMap((name) => {
    const start = readSysfs(`${directory}/${name}/start`);
    const device = `/dev/${name}`;
    // A container may lack the node.
    if (start === null || !existsSync(device)) return [];
    return [{ device, offset: Number(start) * SECTOR_BYTES }];
  });
}

/** All that a deactivation would lose, because one answer accepts all of it. Null: nothing. */
export function describeDeactivationLoss(
  paths: StatePaths,
  name: string,
  clients: readonly ConnectedClient[],
  known: ProblemLists,
): string | null {
  const { answer, because } = admit('deactivate', known);
  const were = because.length > 0 ? 'were' : 'may have been';
  const deleted = `the last good legs of ${name} ${were} deleted; their data would be lost`;
  const losses = [
    ...(answer === 'allow' ? [] : [deleted]),
    ...(clients.length > 0 ? [describeDisconnection(paths, name, clients)] : []),
  ];
  return losses.length === 0 ? null : losses.join('; ');
}

function describeDisconnection(
  paths: StatePaths,
  name: string,
  clients: readonly ConnectedClient[],
): string {
  const attachment = attempt(() => readAttachment(paths, name));
  if (!attachment.ok || attachment.value === null) return formatDisconnection(name, clients);
  const { device } = attachment.value;
  const attacher = findDaemon(paths, name, 'attach')?.pid;
  const others = clients.filter(({ pid }) => pid === null || pid !== attacher);
  const where = formatAttached({ device, mountPoint: findMountOf(device) });
  const also = others.length === 0 ? '' : `, and this would disconnect ${formatClients(others)}`;
  return `${name} is in use: it is attached as ${where}; unless you detach it first, programs that use it would hang until the next activation${also}`;
}
