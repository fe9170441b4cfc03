/** Reads a file of pre-shared keys, for clients and servers. */
import { closeSync, openSync, readSync } from 'node:fs';
import type { KeyFile } from '../protocol/key-file.ts';
import { parseKeyFile } from '../protocol/key-file.ts';

const FILE_BYTES_MAX = 1024 * 1024;

/** Throws if the file cannot be read, or is too large: a disk may have been named by mistake. */
export function readKeyFile(file: string): KeyFile {
  const bytes = Buffer.allocUnsafe(FILE_BYTES_MAX + 1);
  const fd = openSync(file, 'r');
  try {
    for (let length = 0; length < bytes.length; ) {
      const count = readSync(fd, bytes, length, bytes.length - length, null);
      if (count === 0) return parseKeyFile(bytes.toString('utf8', 0, length));
      length += count;
    }
    throw new Error('it is larger than 1 MiB, so it is not a key file');
  } finally {
    closeSync(fd);
  }
}
