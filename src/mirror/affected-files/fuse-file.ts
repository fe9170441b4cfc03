/** Opens an NBD export, or a writable overlay on a leg, as a file. Both use nbdfuse, which needs no root. */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { ByteRange } from '../../core/byte-ranges.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { pollUntil } from '../../io/timers.ts';
import { LookupFailure, type Programs, runLookup } from './run-program.ts';

const POLL_MS = 10;
const UNMOUNT_MS_MAX = 5_000;

export interface OpenedData {
  readonly fd: number;
  close(): Promise<void>;
}

/** A partition, a logical volume or a whole mirror: these pieces of `fd`, one after another. */
export interface VolumeData {
  readonly fd: number;
  readonly pieces: readonly ByteRange[];
  /** Its mirror is active, so it may change while it is read. */
  readonly isLive: boolean;
  /** Where the file systems of the active mirror are mounted on this machine. */
  readonly mountPoints: readonly string[];
}

/** Throws `LookupFailure`. */
export const openExportAsFile = (programs: Programs, uri: string): Promise<OpenedData> =>
  openWithFuse(programs, (file) => ['--readonly', file, uri]);

/**
 * Presents a volume as one file. qemu-nbd opens the leg read-only, and keeps all writes in a temporary
 * file that has no name. A VMDK descriptor is its way to join pieces. Throws `LookupFailure`.
 */
export async function openOverlay(programs: Programs, volume: VolumeData): Promise<OpenedData> {
  await runLookup(programs, 'qemu-nbd', ['--version']);
  const leg = `/proc/${process.pid}/fd/${volume.fd}`;
  const extents = volume.pieces.map(({ offset, length }) => {
    return `RW ${Math.floor(length / SECTOR_BYTES)} FLAT "${leg}" ${offset / SECTOR_BYTES}\n`;
  });
  const head = 'version=1\nCID=0\nparentCID=ffffffff\ncreateType="monolithicFlat"\n';
  return await openWithFuse(programs, (file, scratch) => {
    fs.writeFileSync(scratch, head + extents.join(''));
    const options = [
      `driver=vmdk,file.filename=${scratch.replaceAll(',', ',,')}`,
      ...extents.map((_, index) => `extents.${index}.locking=off`),
    ];
    const server = ['qemu-nbd', '--snapshot', '--image-opts', options.join(',')];
    // Otherwise each program that opens the file would empty its cache.
    return ['-o', 'kernel_cache', file, '--socket-activation', ...server];
  });
}

/** For programs that take no offset. A volume at the start of its leg needs no overlay. */
export async function openVolume(programs: Programs, volume: VolumeData): Promise<OpenedData> {
  const isAtStart = volume.pieces.length === 1 && volume.pieces[0]?.offset === 0;
  return isAtStart ? { fd: volume.fd, close: async () => {} } : openOverlay(programs, volume);
}

export async function withData<Value>(
  data: OpenedData,
  use: (fd: number) => Promise<Value>,
): Promise<Value> {
  try {
    return await use(data.fd);
  } finally {
    await data.close();
  }
}

/**
 * The mount is detached as soon as the file is open. So nbdfuse ends when the file is closed, also
 * if this process is killed. `scratch` names a file that is deleted at that point.
 */
async function openWithFuse(
  programs: Programs,
  wordsFor: (file: string, scratch: string) => readonly string[],
): Promise<OpenedData> {
  // Without it the mount would stay.
  await runLookup(programs, 'fusermount3', ['--version']);
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'mirrorctl-'));
  const scratch = `${directory}.${randomUUID()}`;
  // A program that resolves /dev/fd/3 gets this name in the root directory, where it must not exist.
  const file = path.join(directory, randomUUID());
  let failure: string | null = null;
  try {
    const ended = runLookup(programs, 'nbdfuse', ['--connections=1', ...wordsFor(file, scratch)])
      .then(({ complaint }) => `nbdfuse failed: ${complaint}`)
      .catch((error: Error) => error.message)
      .then((reason) => {
        failure = reason;
      });
    await pollUntil(() => failure !== null || fs.existsSync(file), { everyMs: POLL_MS });
    if (failure !== null) throw new LookupFailure(failure);
    const fd = fs.openSync(file, 'r');
    const close = async (): Promise<void> => {
      fs.closeSync(fd);
      await ended;
    };
    return { fd, close };
  } finally {
    const limit = AbortSignal.timeout(UNMOUNT_MS_MAX);
    await runLookup({ ...programs, limit }, 'fusermount3', ['-u', '-z', directory]);
    fs.rmSync(scratch, { force: true });
    fs.rmdirSync(directory);
  }
}
