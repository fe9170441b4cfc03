/**
 * Stores a JSON document so that it can be replaced atomically without a free block. The file has two
 * preallocated slots of equal size, and each write puts the same content into both, one after the other:
 *
 *   {"schema":…,"slots":[ {"crc32":…,"bytes":…,"content":{…}} blanks │ , {"crc32":…} blanks ]}
 *
 * A crash tears at most one slot, and after a write either slot may go bad without loss. The whole file is
 * valid JSON, so a release that does not know the format sees a later version, and leaves it alone.
 *
 * A file that is missing, too small or failing is replaced by a new one. That needs free space, and so does
 * every write on a file system that copies on write.
 */

import { constants, fstatSync, fsyncSync, futimesSync, readSync } from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import { attempt, tryOrNull } from '../core/errors.ts';
import { findRoom } from '../io/files/spare-room.ts';
import { statOf } from '../io/identity/device-identity.ts';
import { withOpenFile, writeAt } from '../io/syscalls/file-calls.ts';
import { isOfFullDisk, writing } from './file-errors.ts';
import { replaceFile } from './write-file.ts';

const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK } = constants;
const PAGE_BYTES = 4096;
/** Enough for what surrounds the content in a slot. */
const FRAME_BYTES = 128;
const HEADER = /\{"crc32":(\d+),"bytes":(\d+),"content":/;
/** A reader takes no lock, so it can meet a writer in one slot, and again in the other. */
const READS_MAX = 3;

export interface SlotDocument {
  readonly schema: string;
  readonly [key: string]: unknown;
}

interface Content extends SlotDocument {
  readonly revision: number;
  /** The modification times of the file before and after the write, in seconds; see `detectsCopy`. */
  readonly mtimes?: readonly number[] | undefined;
}

interface Slot {
  readonly content: Content;
  readonly usedBytes: number;
}

interface Slots {
  readonly slotBytes: number;
  /** Null: the slot is torn, corrupt or unreadable. */
  readonly slots: readonly (Slot | null)[];
  /** The index of the slot that counts. */
  readonly newest: number;
  readonly content: Content;
  readonly isCopy: boolean;
}

export interface SlotOptions {
  /** The size that each slot should have at least. */
  readonly reservedBytes: number;
  /**
   * The file then contains its own modification time. A plain `cp` gives it another one, even if it writes
   * into the same inode.
   */
  readonly detectsCopy: boolean;
}

/** Null if the file cannot be read, or has no valid slot. */
export function readSlots(file: string): Pick<Slots, 'content' | 'isCopy'> | null {
  for (let count = 0; count < READS_MAX; count += 1) {
    const found = findSlots(file);
    if (found !== null) return found;
  }
  return null;
}

function findSlots(file: string): Slots | null {
  return tryOrNull(() =>
    withOpenFile(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, (fd) => {
      const { size, mtimeNs } = fstatSync(fd, { bigint: true });
      const slotBytes = Number(size) / 2;
      if (slotBytes === 0 || slotBytes % PAGE_BYTES !== 0) return null;
      const slots = [0, slotBytes].map((at) => tryOrNull(() => readSlot(fd, at, slotBytes)));
      const [first = -1, second = -1] = slots.map((slot) => slot?.content.revision);
      const newest = first > second ? 0 : 1;
      const content = slots[newest]?.content;
      if (content === undefined) return null;
      const isCopy = content.mtimes?.map(nanoseconds).includes(mtimeNs) === false;
      // A write that was interrupted may have left any time.
      return { slotBytes, slots, newest, content, isCopy: isCopy && first === second };
    }),
  );
}

function readSlot(fd: number, start: number, slotBytes: number): Slot | null {
  const read = (length: number): Buffer => {
    const bytes = Buffer.allocUnsafe(length);
    return bytes.subarray(0, readSync(fd, bytes, 0, length, start));
  };
  const page = read(PAGE_BYTES);
  const header = HEADER.exec(page.toString('latin1', 0, FRAME_BYTES));
  if (header === null) return null;
  const from = header.index + header[0].length;
  const end = from + Number(header[2]);
  if (end > slotBytes) return null;
  const json = (end > PAGE_BYTES ? read(end) : page).subarray(from, end);
  if (crc32(json) !== Number(header[1])) return null;
  return { content: JSON.parse(json.toString()), usedBytes: end + 1 };
}

/** Durable when it returns. The caller keeps other writers away. Throws STATE_WRITE_FAILED. */
export function writeSlots(file: string, document: SlotDocument, options: SlotOptions): void {
  const before = findSlots(file);
  // FAT stores only even seconds.
  const now = options.detectsCopy ? 2 * Math.floor(Date.now() / 2000) : undefined;
  const earlier = before?.content.mtimes?.at(-1);
  const mtimes = now === undefined ? undefined : [earlier ?? now, now];
  const revision = (before?.content.revision ?? 0) + 1;
  const json = Buffer.from(JSON.stringify({ revision, mtimes, ...document }));
  const write = { file, schema: document.schema, json, earlier: earlier ?? now, now };
  storeSlots(write, before, options.reservedBytes);
  // Where times cannot be set, each crash would pass for a copy.
  if (now !== undefined && statOf(file)?.mtimeNs !== nanoseconds(now))
    writeSlots(file, document, { ...options, detectsCopy: false });
}

interface SlotWrite {
  readonly file: string;
  readonly schema: string;
  readonly json: Buffer;
  /** The modification time that the file gets after its first slot, and after its second. */
  readonly earlier: number | undefined;
  readonly now: number | undefined;
}

/** The file grows long before it has to, while there is space. */
function storeSlots(write: SlotWrite, before: Slots | null, reservedBytes: number): void {
  const needed = wholePages(write.json.length + FRAME_BYTES);
  const roomy = wholePages(Math.max(reservedBytes, 4 * needed));
  if (before !== null && needed <= before.slotBytes) {
    const isTight = before.slotBytes < Math.max(reservedBytes, 2 * needed);
    const grows = isTight && findRoom(path.dirname(write.file)) >= 2 * roomy;
    if (grows && attempt(() => replaceSlots(write, roomy)).ok) return;
    if (attempt(() => overwriteSlots(write, before)).ok) return;
  }
  const replaced = attempt(() => replaceSlots(write, roomy));
  if (replaced.ok) return;
  if (!isOfFullDisk(replaced.error)) throw replaced.error;
  replaceSlots(write, needed);
}

/** Writes real blanks, because the first write into an extent from fallocate(2) can need a block. */
function replaceSlots(write: SlotWrite, slotBytes: number): void {
  const slots = [0, 1].map((slot) => encodeSlot(write, slot, slotBytes));
  replaceFile(write.file, Buffer.concat(slots), write.now);
}

/** The slot that counts is written last, because the other one may be torn. */
function overwriteSlots(write: SlotWrite, { slots, slotBytes, newest }: Slots): void {
  const overwrite = (fd: number, slot: number, mtime: number | undefined): void => {
    const used = Math.max(slots[slot]?.usedBytes ?? slotBytes, write.json.length + FRAME_BYTES);
    writeAt(fd, encodeSlot(write, slot, slotBytes).subarray(0, wholePages(used)), slot * slotBytes);
    // Some mounts let only their owner set times.
    if (mtime !== undefined) tryOrNull(() => futimesSync(fd, mtime, mtime));
    fsyncSync(fd);
  };
  writing(write.file, 'write', () =>
    withOpenFile(write.file, O_RDWR | O_NOFOLLOW, (fd) => {
      // A writer that was killed may have left the newest slot in the cache only.
      if (slots[0]?.content.revision !== slots[1]?.content.revision) fsyncSync(fd);
      overwrite(fd, 1 - newest, write.earlier);
      overwrite(fd, newest, write.now);
    }),
  );
}

function encodeSlot({ schema, json }: SlotWrite, slot: number, slotBytes: number): Buffer {
  const bytes = Buffer.alloc(slotBytes, ' ');
  const lead = slot === 0 ? `{"schema":"${schema}","slots":[` : ',';
  const start = bytes.write(`${lead}\n{"crc32":${crc32(json)},"bytes":${json.length},"content":`);
  bytes.write('}', start + json.copy(bytes, start));
  if (slot === 1) bytes.write(']}\n', slotBytes - 3);
  return bytes;
}

const wholePages = (bytes: number): number => Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;

const nanoseconds = (seconds: number): bigint => BigInt(seconds) * 1_000_000_000n;
