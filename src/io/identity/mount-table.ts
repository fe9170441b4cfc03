/**
 * Reads the mounts of a process from mountinfo (proc_pid_mountinfo(5)). A line has any number of
 * optional fields before its `-`:
 *
 *   36 35 98:0 /root /mnt options shared:1 - ext4 /dev/sda1 options
 *   id    number     point                   type source
 */

import { readSysfs } from './device-identity.ts';

export interface Mount {
  /** As `mnt_id` in fdinfo. */
  readonly id: string;
  /** Identifies the file system, as 8:1. For btrfs it is not the number of a device. */
  readonly number: string;
  readonly point: string;
  readonly type: string;
  readonly source: string;
}

/** The mounts of this process, the oldest first. Empty without /proc. */
export function readMounts(): Mount[] {
  return parseMounts(readSysfs('/proc/self/mountinfo') ?? '');
}

export function parseMounts(mountinfo: string): Mount[] {
  const lines = mountinfo.split('\n').filter((line) => line !== '');
  return lines.map((line) => {
    const fields = line.split(' ').map(unescapeOctal);
    const [id = '', , number = '', , point = ''] = fields;
    const [type = '', source = ''] = fields.slice(fields.indexOf('-') + 1);
    return { id, number, point, type, source };
  });
}

/** In the tables of /proc, a space is `\040`. */
export function unescapeOctal(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, digits) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}
