/** The errors that each disk has had since it became a leg. Unlike the incidents, `acknowledge` keeps them. */

import type { HealthRecord } from '../schema/health-record.ts';
import type { HealthFile } from './health-file.ts';

/** The count stays with the disk if its path changes, and another disk at the same path starts at zero. */
function keyOf({ disks, legPaths }: HealthRecord, path: string): string {
  const { serial, isSerialShared } = disks[path] ?? {};
  if (serial && !isSerialShared) return `serial ${serial}`;
  const uuid = Object.keys(legPaths).find((one) => legPaths[one] === path);
  return uuid === undefined ? `path ${path}` : `leg ${uuid}`;
}

export const lifetimeErrorsOf = (record: HealthRecord, path: string): number =>
  record.lifetimeErrors?.[keyOf(record, path)] ?? 0;

export function addDiskErrors(file: HealthFile, path: string, count: number): void {
  if (count <= 0) return;
  const record = file.read();
  const total = lifetimeErrorsOf(record, path) + count;
  file.update({ lifetimeErrors: { ...record.lifetimeErrors, [keyOf(record, path)]: total } });
}
