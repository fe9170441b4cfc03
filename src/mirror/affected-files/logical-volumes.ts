/** Lists the logical volumes on a physical volume of LVM, from its metadata. None is activated. */

import type { ByteRange } from '../../core/byte-ranges.ts';
import type { LvmLogicalVolume } from '../../forensics/foreign/lvm-metadata.ts';
import { findLvmLabel, LABEL_BYTES, readLvm } from '../../forensics/foreign/lvm-volume.ts';
import type { ReadBytes } from '../../legs/sources/partition-table.ts';
import { LookupFailure } from './run-program.ts';

/** A metadata area normally has 1 MiB. */
const AREA_BYTES_MAX = 32 * 1024 * 1024;

export interface LogicalVolume {
  /** `VG/LV` */
  readonly name: string;
  /** Its bytes on this physical volume, in its own order. */
  readonly pieces: readonly ByteRange[];
  /** Why these pieces are not its content; null: they are. */
  readonly obstacle: string | null;
}

/** Throws `LookupFailure`. */
export async function readLogicalVolumes(
  read: ReadBytes,
  sizeBytes: number,
): Promise<LogicalVolume[]> {
  const start = await read(0, LABEL_BYTES);
  const fetched = new Map<number, Uint8Array>([[0, start]]);
  for (const { offset, length } of findLvmLabel(start)?.metadataAreas ?? [])
    fetched.set(offset, await read(offset, Math.min(length, AREA_BYTES_MAX)));
  const { group, pv } =
    readLvm({ sizeBytes, read: (offset) => fetched.get(offset) ?? new Uint8Array() }) ?? {};
  if (!group || !pv) throw new LookupFailure('this physical volume has no readable LVM metadata');
  return group.logicalVolumes.map((lv) => {
    const name = `${group.name}/${lv.name}`;
    const pieces = lv.segments
      .toSorted((one, other) => one.startBytes - other.startBytes)
      .flatMap((one) =>
        one.type === 'linear' && one.pv === pv.name
          ? [{ offset: one.offsetBytes, length: one.lengthBytes }]
          : [],
      );
    return { name, pieces, obstacle: findObstacle(name, lv, pieces.length) };
  });
}

function findObstacle(name: string, lv: LvmLogicalVolume, pieceCount: number): string | null {
  if (pieceCount < lv.segments.length)
    return `${name} is striped, or continues on another physical volume`;
  const isPlain = lv.status.includes('VISIBLE') || /_mimage_\d+$/.test(lv.name);
  return isPlain ? null : `${name} is a part of a thin pool, a cache or a RAID volume`;
}
