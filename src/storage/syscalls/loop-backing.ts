/**
 * Asks a loop device which file is behind it. sysfs has only the path, which leads to another file if
 * the device was attached in a container, or a file system was mounted over it.
 */
import type { BigIntStats } from 'node:fs';
import { open } from 'node:fs/promises';
import { libc } from './libc.ts';

const LOOP_GET_STATUS64 = 0x4c05;
/** Of struct loop_info64, which begins with the device and inode numbers of the file. */
const INFO_BYTES = 232;

/** Null: it cannot be asked, for example without permission. Waits for the file system of its file. */
export async function isBackedBy(
  device: string,
  { dev, ino }: BigIntStats,
): Promise<boolean | null> {
  const opened = await open(device, 'r').catch(() => null);
  if (opened === null) return null;
  const info = Buffer.alloc(INFO_BYTES);
  const result = await new Promise<number>((resolve) => {
    const address = libc().address(info);
    libc().ioctlAt.async(opened.fd, LOOP_GET_STATUS64, address, (_, value) => resolve(value));
  });
  await opened.close();
  return result === 0 ? info.readBigUInt64LE(0) === dev && info.readBigUInt64LE(8) === ino : null;
}
