/**
 * The room in which a leg keeps its copy of the checksums (legs/sum-copies/):
 *
 *   a disk                       ├──────── mirror ────────┤ … │ copy │ label │
 *   an image, or a loop device   the file IMAGE.sums; for a leg that starts later, IMAGE@OFFSET.sums
 */
import fs from 'node:fs';
import { tryOrNull } from '../../core/errors.ts';
import { pageAlignedBuffer, withOpenFile } from '../syscalls/file-calls.ts';
import { type LabelSteps, readAt, type WrittenBlock } from './label-steps.ts';

/** The length of the header, and the unit of all writes to a copy. */
export const COPY_BLOCK_BYTES = 4096;
/** Every copy starts with it, so that nothing else is overwritten or deleted. */
const COPY_MAGIC = '{"schema":"mirrorctl.sums-copy/';
/** For the header and for rounding. The checksums and their directory need 0.0992 % of the mirror. */
const EXTRA_BYTES = 32 * 1024;
const SHARE = 1 / 1000;
/** A smaller disk would lose too much of its size. */
const DISK_BYTES_MIN = 2 ** 20;

/** Where the room begins on a disk whose label is at `labelAt`. That is `labelAt` itself if it has none. */
export function copyPosition(labelAt: number): number {
  if (labelAt < DISK_BYTES_MIN) return labelAt;
  const blocks = Math.ceil((labelAt * SHARE + EXTRA_BYTES) / COPY_BLOCK_BYTES);
  return labelAt - blocks * COPY_BLOCK_BYTES;
}

/** The label of a disk that has room for a copy behind a mirror of this size is here, or later. */
export function earliestLabelBehind(mirrorBytes: number): number {
  return Math.floor(mirrorBytes / (1 - SHARE) / COPY_BLOCK_BYTES) * COPY_BLOCK_BYTES;
}

/** `offset`: where the leg begins in the image. */
export const copyFileOf = (image: string, offset: number): string =>
  `${image}${offset === 0 ? '' : `@${offset}`}.sums`;

export const isCopy = (start: Buffer): boolean =>
  start.toString('latin1', 0, COPY_MAGIC.length) === COPY_MAGIC;

/** A header that describes no checksums, and only says that the room is ours. */
export function claimAt(position: number): WrittenBlock {
  const bytes = pageAlignedBuffer(COPY_BLOCK_BYTES);
  bytes.write(COPY_MAGIC);
  return { position, bytes };
}

/** `kept`: the next copy may use it, although it is not blank. */
export type RoomAfterErasure = 'kept' | 'given up';

/** Clients may be waiting, and the bytes that a mirror gains on a disk need not be zeroes. */
const WIPED_BYTES_MAX = 16 * 2 ** 20;

/** Erases the copy before the label at `labelAt`, if there is one. A room that is kept loses only the header. */
export function* eraseCopyBefore(labelAt: number, room: RoomAfterErasure): LabelSteps<void> {
  const position = copyPosition(labelAt);
  if (position === labelAt || !isCopy(yield* readAt(position, COPY_BLOCK_BYTES))) return;
  const length = Math.min(labelAt - position, WIPED_BYTES_MAX);
  const block =
    room === 'kept' ? claimAt(position) : { position, bytes: pageAlignedBuffer(length) };
  yield { kind: 'writeDurably', blocks: [block] };
}

/** Leaves any other file of this name alone. A copy that stays does no harm, so errors are ignored. */
export function removeCopyFile(file: string): void {
  const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants;
  const start = Buffer.alloc(COPY_MAGIC.length);
  tryOrNull(() => {
    withOpenFile(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, (fd) =>
      fs.readSync(fd, start, 0, start.length, 0),
    );
    if (isCopy(start)) fs.unlinkSync(file);
  });
}
