/**
 * Finds out whether all legs have room for a larger mirror. `status` asks this each time, so it stops at
 * the first leg that has none, and looks at a disk only if sysfs says that it is large enough.
 */

import { expected, MirrorError } from '../../core/errors.ts';
import { hasTooManyRegions, RegionGeometry } from '../../core/region-geometry.ts';
import { BLOCK_BYTES_MAX, byteCount } from '../../core/units.ts';
import { logImageBytes } from '../../engine/log/disk-format.ts';
import { copyPosition } from '../../io/identity/copy-room.ts';
import { deviceNumber, sizeInSysfs, statOf } from '../../io/identity/device-identity.ts';
import { labelPosition } from '../../io/identity/label-storage.ts';
import { pathAnswers } from '../../io/open/probe-device.ts';
import { examineRemoteLeg } from '../../legs/remote/remote-leg.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';

/** Disks of one nominal size differ a little, and people leave a margin for that. */
const GAIN_SHARE_MIN = 0.1;
const GAIN_BYTES_MIN = 1024 * 1024;
const SERVER_MS_MAX = 1000;

/** The size that `resize NAME max` would give; null: it would gain little, or might not work. */
export async function findUnusedRoom(
  paths: StatePaths,
  status: MirrorStatus,
): Promise<number | null> {
  if (status.health !== 'ok') return null;
  // Another NBD server may accept no connection beside that of the mirror.
  if (status.legs.some(({ connection }) => connection?.trusted === false)) return null;
  const found = await findSize(paths, status).catch(expected);
  return found instanceof MirrorError ? null : found;
}

async function findSize(paths: StatePaths, status: MirrorStatus): Promise<number | null> {
  // With a log in etcd, the definition on this machine may be older than the status.
  const legs = status.legs.map(({ path, offsetBytes }) => {
    return { path, offsetBytes: byteCount(offsetBytes) };
  });
  const sizeBytes = byteCount(status.sizeBytes);
  const definition = { ...readDefinition(paths, status.name), legs, sizeBytes };
  if (definition.readOnly) return null;
  const wantedBytes = sizeBytes + Math.max(GAIN_BYTES_MIN, sizeBytes * GAIN_SHARE_MIN);
  if (legs.some((leg) => sizeOfDisk(leg.path) < leg.offsetBytes + wantedBytes)) return null;
  // Whole disks are not read, so they may sleep.
  const wholeBytes = Math.min(
    ...legs.map((leg) => (leg.offsetBytes > 0 ? 0 : sizeOfDisk(leg.path))),
  );
  if (legs.every((leg) => Number.isFinite(sizeOfDisk(leg.path))) && wholeBytes > 0) {
    const grownBytes = byteCount(copyPosition(labelPosition(wholeBytes)));
    return fitsLog({ ...definition, sizeBytes: grownBytes }) ? grownBytes : null;
  }
  const local = legs.filter(({ path }) => !isNbdUri(path));
  for (const leg of [...local, ...legs.filter((one) => !local.includes(one))])
    if (!(await mayHaveRoom(leg, wantedBytes))) return null;
  const { findLargestSize } = await import('../changes/largest-size.ts');
  const largest = await findLargestSize(definition, false);
  const next = { ...definition, sizeBytes: byteCount(largest.sizeBytes) };
  return next.sizeBytes >= wantedBytes && fitsLog(next) ? next.sizeBytes : null;
}

/** Asks only the kernel, so it neither waits for a disk nor wakes one. Infinity: it is no disk. */
function sizeOfDisk(path: string): number {
  const stat = path.startsWith('/dev/') ? statOf(path) : null;
  return (stat?.isBlockDevice() ? sizeInSysfs(deviceNumber(stat.rdev)) : null) ?? Infinity;
}

/** False also for a leg that does not answer immediately. */
async function mayHaveRoom({ path, offsetBytes }: LegPlace, wantedBytes: number): Promise<boolean> {
  if (isNbdUri(path)) return (await examineRemoteLeg(path, SERVER_MS_MAX)).sizeBytes >= wantedBytes;
  if (!(await pathAnswers(path))) return false;
  const stat = statOf(path);
  return stat !== null && (!stat.isFile() || stat.size >= offsetBytes + wantedBytes);
}

function fitsLog({ log, sizeBytes, regionSizeBytes }: MirrorDefinition): boolean {
  if (hasTooManyRegions(sizeBytes, regionSizeBytes)) return false;
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  const logBytes = logImageBytes(regionCount, byteCount(BLOCK_BYTES_MAX));
  return log.type !== 'disk' || sizeOfDisk(log.path) >= logBytes;
}
