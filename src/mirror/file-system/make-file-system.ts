/**
 * Makes a file system on an active mirror that is empty. On the attached device, any program could write
 * between the proof of that and mkfs. So, as in a rollback, the daemon admits no other client from the first
 * read to the last write, and mkfs runs on a sparse image, STATE_DIR/NAME.mkfs, which also needs no root:
 *
 *   connect ─▶ compare the legs ─▶ read all ─▶ mkfs on the image ─▶ copy it, the superblock last ─▶ remove the image
 *
 * After an interruption, the image tells which sectors the earlier attempt has written. Only these
 * may be other than zeroes, and they are cleared first.
 */

import fs from 'node:fs';
import { constants } from 'node:os';
import type { JobWatcher } from '../../backup/job-watcher.ts';
import { retry } from '../../core/advice.ts';
import { type ByteRange, between, endOf, joinRanges, unitsOf } from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { areZeroes } from '../../io/block-digests.ts';
import { seekData, syncDirectory, withOpenFile } from '../../io/syscalls/file-calls.ts';
import { NbdClient } from '../../nbd/client/nbd-client.ts';
import { openExport } from '../../nbd/client/open-export.ts';
import { TRANSMISSION_FLAG } from '../../nbd/protocol/constants.ts';
import { rollbackExportOf } from '../../nbd/server/client-gate.ts';
import { cannotWrite } from '../../state-dir/file-errors.ts';
import { locateSockets } from '../../state-dir/locate-daemon.ts';
import { filePath } from '../../state-dir/paths.ts';
import { removeFile } from '../../state-dir/write-file.ts';
import { openCheck } from '../check/check-legs.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { type FileSystemType, formatImage } from './mkfs-programs.ts';
import { holdsData, refusal, refuseReadOnly, refuseUncertain } from './plan-file-system.ts';

/** The first piece has the superblock of each file system. */
const PIECE_BYTES = 2 ** 20;
/** Blocks of zeroes are not written, so that thin legs stay thin. */
const BLOCK_BYTES = 4096;
const HOLE_BYTES_MAX = 2 ** 30;
/** A write that is cut off may end at any sector. */

export async function makeFileSystem(
  mirror: MirrorAccess,
  type: FileSystemType,
  watcher: JobWatcher,
): Promise<void> {
  const { paths, name } = mirror;
  const image = filePath(paths, name, 'mkfs');
  const client = await connectAlone(mirror);
  try {
    await refuseReadOnly(mirror, type, (client.flags & TRANSMISSION_FLAG.READ_ONLY) !== 0);
    await compareLegs(mirror, watcher);
    await refuseUncertain(mirror, await mirror.activeStatus());
    for (const { offset, length } of await proveEmpty(name, client, image, watcher))
      await client.zero(offset, length);
    await client.flush();
    await prepareImage(mirror, type, image);
    await copyImage(client, image, watcher).catch((cause: Error) => {
      const message = `the file system on ${name} is not complete: ${cause.message}`;
      const code = cause instanceof MirrorError ? cause.code : 'CANNOT_CREATE';
      throw new MirrorError(code, message, { mirror: name }, 'repeat the command', cause);
    });
    removeFile(image);
  } finally {
    client.close();
  }
}

async function connectAlone({ paths, name, caller }: MirrorAccess): Promise<NbdClient> {
  const signal = caller.interruption();
  const address = { path: filePath(locateSockets(paths, name), name, 'nbdSocket') };
  try {
    return new NbdClient(
      await openExport({ address, tls: null }, rollbackExportOf(name), signal, {
        allocation: true,
      }),
    );
  } catch (cause) {
    signal.throwIfAborted();
    const remedy = retry('make sure that it has no clients, and a daemon of this release');
    throw refusal(name, 'MIRROR_BUSY', (cause as Error).message, remedy);
  }
}

/** A read asks one leg, but a write overwrites all. The status then has the regions that differ. */
async function compareLegs(mirror: MirrorAccess, watcher: JobWatcher): Promise<void> {
  const { legs, regionCount: end, regionSizeBytes, sizeBytes } = await mirror.activeStatus();
  // Just after the activation a remote leg may not be connected yet. The check waits for it.
  if (legs.filter(({ state }) => state === 'alive').length < 2) return;
  const check = await openCheck(mirror);
  const options = { repairFrom: null, repairs: undefined, throttle: null, anew: false };
  await check.start({ ask: 'startCheck', first: 0, end, ...options });
  const advance = watcher.begin('comparing the legs', sizeBytes);
  await check.finish(({ next }) => advance(Math.min(next * regionSizeBytes, sizeBytes)));
}

/** Returns the pieces that an earlier attempt has written. Throws CANNOT_CREATE if there is other data. */
async function proveEmpty(
  name: string,
  client: NbdClient,
  image: string,
  watcher: JobWatcher,
): Promise<ByteRange[]> {
  const advance = watcher.begin('making sure that it is empty', client.sizeBytes);
  const written: ByteRange[] = [];
  const examine = async (range: ByteRange): Promise<void> => {
    const { offset, length } = range;
    watcher.interruption.throwIfAborted();
    advance(offset);
    if (await client.readsAsZeroes(offset, length)) return;
    if (length > PIECE_BYTES) {
      const middle = offset + Math.ceil(length / 2 / PIECE_BYTES) * PIECE_BYTES;
      await examine(between(offset, middle));
      return await examine(between(middle, endOf(range)));
    }
    const data = await client.read(offset, length);
    if (areZeroes(data)) return;
    const own = readPiece(image, range);
    for (const sector of unitsOf(between(0, length), SECTOR_BYTES)) {
      const found = data.subarray(sector.offset, endOf(sector));
      if (!areZeroes(found) && !own.subarray(sector.offset, endOf(sector)).equals(found))
        throw holdsData(name, `data, from byte ${offset + sector.offset} on`);
    }
    written.push(range);
  };
  for (const range of unitsOf(between(0, client.sizeBytes), HOLE_BYTES_MAX)) await examine(range);
  return written;
}

/** Zeroes where there is no image. */
function readPiece(image: string, { offset, length }: ByteRange): Buffer {
  const piece = Buffer.alloc(length);
  if (!fs.existsSync(image)) return piece;
  withOpenFile(image, 'r', (fd) => fs.readSync(fd, piece, 0, length, offset));
  return piece;
}

/** The image is durable when it returns. */
async function prepareImage(
  mirror: MirrorAccess,
  type: FileSystemType,
  image: string,
): Promise<void> {
  const definition = await mirror.definition();
  removeFile(image);
  try {
    fs.writeFileSync(image, '', { flag: 'wx', mode: 0o600 });
    fs.truncateSync(image, definition.sizeBytes);
    await formatImage(mirror, type, image, definition);
    fs.writeFileSync(image, '', { flag: 'a', flush: true });
    syncDirectory(mirror.paths.stateDir);
  } catch (cause) {
    removeFile(image);
    throw cause instanceof MirrorError ? cause : cannotWrite(image, 'write', cause);
  }
}

async function copyImage(client: NbdClient, image: string, watcher: JobWatcher): Promise<void> {
  const { sizeBytes } = client;
  const advance = watcher.begin('writing the file system', sizeBytes);
  const copy = async (offset: number): Promise<void> => {
    watcher.interruption.throwIfAborted();
    const piece = readPiece(image, between(offset, Math.min(offset + PIECE_BYTES, sizeBytes)));
    const blocks = [...unitsOf(between(0, piece.length), BLOCK_BYTES)];
    const used = blocks.filter((block) => !areZeroes(piece.subarray(block.offset, endOf(block))));
    for (const run of joinRanges(used).toReversed())
      await client.write(offset + run.offset, piece.subarray(run.offset, endOf(run)));
  };
  const fd = fs.openSync(image, 'r');
  try {
    for (let at = PIECE_BYTES; at < sizeBytes; at += PIECE_BYTES) {
      const next = seekData(fd, at);
      if (next === -constants.errno.ENXIO) break;
      at = Math.max(at, next - (next % PIECE_BYTES));
      await copy(at);
      advance(at);
    }
  } finally {
    fs.closeSync(fd);
  }
  await client.flush();
  await copy(0);
  await client.flush();
}
