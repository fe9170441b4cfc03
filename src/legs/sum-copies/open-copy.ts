/**
 * Opens the copy of the checksums on a leg for writing, and decides whether its room may be used. A label proves
 * only that the last block of a disk was free, so the bytes before it need a proof of their own.
 *
 * Nothing here blocks the thread for long, because the leg may hang.
 */
import fs from 'node:fs';
import { promisify } from 'node:util';
import { between, unitsOf } from '../../core/byte-ranges.ts';
import { JsonFault } from '../../core/json-reader.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { askForRoom } from '../../io/files/space-floor.ts';
import { COPY_BLOCK_BYTES, claimAt, isCopy } from '../../io/identity/copy-room.ts';
import {
  type LabelSteps,
  readAt,
  runInPool,
  type WrittenBlock,
} from '../../io/identity/label-steps.ts';
import {
  type CopyRoom,
  findCopyRoom,
  type LegRange,
  NO_LABEL,
} from '../../io/identity/label-storage.ts';
import { legStamp } from '../../io/identity/leg-identity.ts';
import type { FlushedDevice } from '../../io/open/side-flush.ts';
import { duplicate, pageAlignedBuffer } from '../../io/syscalls/file-calls.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import { decodeLabel } from '../../upgrade/label.ts';
import { readLayouts } from '../sources/data-layout.ts';

const PIECE_BYTES = 1024 * 1024;
const ZEROES = Buffer.alloc(PIECE_BYTES);
export const ROOM_IN_USE = 'the end of its disk may hold other data';

export interface CopyTarget {
  /** The uuid of the leg. */
  readonly leg: string;
  /** Its length is that of the mirror. */
  readonly range: LegRange;
  /** False if something else may use the disk from this byte on. `isOurs`: it has a copy there already. */
  mayUseDisk(position: number, isOurs: boolean): boolean;
}

/** Positions count from the header. */
export class OpenCopy {
  readonly label: LegLabel;
  readonly room: CopyRoom;
  readonly #device: FlushedDevice;
  readonly #signal: AbortSignal;

  constructor(label: LegLabel, room: CopyRoom, device: FlushedDevice, signal: AbortSignal) {
    this.label = label;
    this.room = room;
    this.#device = device;
    this.#signal = signal;
  }

  get #start(): number {
    return 'file' in this.room ? 0 : this.room.offset;
  }

  read(position: number, length: number): Promise<Buffer> {
    return runInPool(this.#device, () => readAt(this.#start + position, length), this.#signal);
  }

  /** Durable when it resolves, so that a client's flush never has much of the copy to write. */
  async write(blocks: readonly WrittenBlock[]): Promise<void> {
    const placed = blocks.map((one) => ({ ...one, position: this.#start + one.position }));
    if ('file' in this.room) {
      const bytes = blocks.reduce((sum, block) => sum + block.bytes.length, 0);
      if (bytes > COPY_BLOCK_BYTES)
        await requireSpace({ fd: this.#device.fd, path: this.room.file }, bytes);
    }
    await runInPool(this.#device, () => writeDurably(placed), this.#signal);
  }

  /** Leaves only the claim, and zeroes in the `length` bytes at `offset`, with which the copy will end. */
  async clear(offset: number, length: number): Promise<void> {
    await this.write([claimAt(0)]);
    if ('file' in this.room) {
      for (const size of [COPY_BLOCK_BYTES, offset + length])
        await promisify(fs.ftruncate)(this.#device.fd, size);
      return;
    }
    for (const piece of unitsOf({ offset, length }, PIECE_BYTES))
      await this.write([{ position: piece.offset, bytes: pageAlignedBuffer(piece.length) }]);
  }

  /** That of an image; null for a disk, whose stamp this copy changes. */
  async findStamp(): Promise<string | null> {
    if (!('file' in this.room)) return null;
    return legStamp(await fs.promises.stat(this.room.image, { bigint: true }));
  }

  close(): Promise<unknown> {
    return new Promise((done) => fs.close(this.#device.fd, done));
  }
}

function* writeDurably(blocks: readonly WrittenBlock[]): LabelSteps<void> {
  yield { kind: 'writeDurably', blocks };
}

/** The image may be sparse, and must not fail for want of the space that its copy has taken. */
async function requireSpace(file: Parameters<typeof askForRoom>[0], bytes: number): Promise<void> {
  if (bytes <= (await new Promise<number>((answer) => askForRoom(file, answer)))) return;
  throw Object.assign(new Error('its file system is nearly full'), { code: 'ENOSPC' });
}

/** Resolves with the reason if the leg has no room. Rejects as Node.js does. */
export async function openCopy(
  target: CopyTarget,
  signal: AbortSignal,
): Promise<OpenCopy | string> {
  signal.throwIfAborted();
  // The leg's descriptor may be closed meanwhile, or get another disk.
  const range = { ...target.range, fd: duplicate(target.range.fd) };
  let copy: OpenCopy | null = null;
  try {
    const room = await runInPool(range, findCopyRoom, signal);
    if (typeof room === 'string') return room;
    const label = decodeLabel(room.label);
    if (label instanceof JsonFault || label.leg !== target.leg) return NO_LABEL;
    if ('file' in room) return await openFile(label, room, signal);
    const onDisk = new OpenCopy(label, room, range, signal);
    if (label.sizeBytes > room.offset || !(await isFree(onDisk, room, target))) return ROOM_IN_USE;
    copy = onDisk;
    return copy;
  } finally {
    if (copy === null) await new Promise((done) => fs.close(range.fd, done));
  }
}

async function isFree(
  copy: OpenCopy,
  { offset, length }: Extract<CopyRoom, { offset: number }>,
  { mayUseDisk }: CopyTarget,
): Promise<boolean> {
  const isOurs = isCopy(await copy.read(0, COPY_BLOCK_BYTES));
  if (!mayUseDisk(offset, isOurs)) return false;
  // A file system may have been grown on the plain disk, or be larger than its mirror.
  const read = (at: number, bytes: number): Promise<Buffer> => copy.read(at - offset, bytes);
  const layouts = await readLayouts({ read, sizeBytes: offset, sectorBytes: SECTOR_BYTES });
  if (layouts.some(({ endBytes }) => (endBytes ?? 0) > offset)) return false;
  // A mirror ends exactly there if it was made to leave the room. But LUKS does not say where its data ends, so
  // that may have been cut off by a mirror that has shrunk.
  const isEndKnown = layouts.every(({ endBytes }) => endBytes !== null);
  if (isOurs || (copy.label.sizeBytes === offset && isEndKnown)) return true;
  for (const piece of unitsOf(between(0, length), PIECE_BYTES)) {
    const bytes = await copy.read(piece.offset, piece.length);
    if (!bytes.equals(ZEROES.subarray(0, piece.length))) return false;
  }
  return true;
}

async function openFile(
  label: LegLabel,
  room: Extract<CopyRoom, { file: string }>,
  signal: AbortSignal,
): Promise<OpenCopy | string> {
  const { O_RDWR, O_CREAT, O_EXCL, O_NOFOLLOW, O_NONBLOCK } = fs.constants;
  const image = await fs.promises.stat(room.image);
  const found = await fs.promises.lstat(room.file).catch(() => null);
  const taken = `${room.file} is another file`;
  if (found !== null && !mayBeCopyOf(found, image)) return taken;
  signal.throwIfAborted();
  // Checksums tell something about the data, so nobody else may read them.
  const flags = O_RDWR | O_NOFOLLOW | O_NONBLOCK | (found === null ? O_CREAT | O_EXCL : 0);
  const fd = await promisify(fs.open)(room.file, flags, image.mode & 0o660);
  if (found === null && image.uid !== process.geteuid?.())
    await new Promise((done) => fs.fchown(fd, image.uid, image.gid, done));
  const copy = new OpenCopy(label, room, { fd }, signal);
  let isOurs = false;
  try {
    const start = await copy.read(0, COPY_BLOCK_BYTES);
    // A crash may leave a new file without its first block.
    const isNew = (found?.size ?? 0) <= COPY_BLOCK_BYTES && start.every((byte) => byte === 0);
    isOurs = isNew || isCopy(start);
    return isOurs ? copy : taken;
  } finally {
    if (!isOurs) await copy.close();
  }
}

/** In a shared directory, anyone may have put a file there. */
export function mayBeCopyOf(file: fs.Stats, image: fs.Stats): boolean {
  return file.isFile() && [0, image.uid, process.geteuid?.()].includes(file.uid);
}
