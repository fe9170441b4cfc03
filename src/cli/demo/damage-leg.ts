/** Damages a leg of the demo as a failing disk would: without an error, and unknown to the mirror. */
import { closeSync, openSync, readSync, writeSync } from 'node:fs';

/** Flips one bit at each offset. */
export function flipBits(file: string, offsets: readonly number[]): void {
  const fd = openSync(file, 'r+');
  const byte = Buffer.alloc(1);
  try {
    for (const offset of offsets) {
      readSync(fd, byte, 0, 1, offset);
      writeSync(fd, Uint8Array.of(byte.readUInt8() ^ 1), 0, 1, offset);
    }
  } finally {
    closeSync(fd);
  }
}
