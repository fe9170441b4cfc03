/**
 * Appends the versions that legs have lost to STATE_DIR/saved/NAME-TIME.tar, which has one member for each
 * run of blocks: `LEG/OFFSET`, with the offset in the mirror. So tar and dd get them back. If a name
 * recurs, its directory is `LEG.2`, and so on, because tar would overwrite the earlier version.
 *
 * The file may have the only right copy of a block, so it outlasts the mirror unless its owner asks otherwise.
 */
import { constants, fsyncSync } from 'node:fs';
import path from 'node:path';
import { tryOrNull } from '../core/errors.ts';
import { SUM_BLOCK_BYTES } from '../io/block-sums.ts';
import type { FreeSpace } from '../io/files/space-floor.ts';
import { readFreeSpace } from '../io/files/spare-room.ts';
import { namesIn } from '../io/open/device-holders.ts';
import { withOpenFile, writeAt } from '../io/syscalls/file-calls.ts';
import { readAllEvents } from './event-file.ts';
import { writing } from './file-errors.ts';
import { makeDirectory, type StatePaths } from './paths.ts';
import { replaceFile } from './write-file.ts';

/** For one activation. */
export const SAVED_BYTES_MAX = 256 * 2 ** 20;
/** The old data of a stale leg leaves the rest for corrupt blocks, and for those of a crash. */
const BULK_BYTES_MAX = 192 * 2 ** 20;
const TAR_BLOCK_BYTES = 512;
/** The name of a member has at most 100 bytes, an offset 16 digits, and a repetition 6. */
const LEG_NAME_MAX = 76;

export interface SavedPart {
  readonly offset: number;
  readonly data: Uint8Array;
}

export interface SavedVersion {
  /** That of the leg. */
  readonly path: string;
  readonly parts: readonly SavedPart[];
}

/** The directory of a leg in the file. Of a long path, the end tells legs apart. */
export function savedNameOf(legPath: string): string {
  return legPath
    .replaceAll(/[^\w.-]+/g, '_')
    .slice(-LEG_NAME_MAX)
    .replace(/^[_.-]+/, '');
}

export const savedDirectory = ({ stateDir }: StatePaths): string => path.join(stateDir, 'saved');

/**
 * The files that a mirror has saved. They keep their names when the mirror is renamed, so its events are
 * searched, too.
 */
export function findSavedFiles(paths: StatePaths, name: string): string[] {
  const directory = savedDirectory(paths);
  const files = namesIn(directory).sort();
  if (files.length === 0) return [];
  const events = tryOrNull(() => readAllEvents(paths, name).events) ?? [];
  const reported = events.filter(({ event }) => event === 'version-saved');
  const named = new Set(reported.map(({ fields: { file } }) => path.basename(String(file))));
  const isOwn = (file: string): boolean =>
    named.has(file) || /^(.+)-\d{8}T[\d.]+Z\.tar$/.exec(file)?.[1] === name;
  return files.filter(isOwn).map((file) => path.join(directory, file));
}

/** The checksums stop growing at the floor, and they protect more. But the first blocks are saved even then. */
function fits({ freeBytes, floorBytes }: FreeSpace, savedBytes: number, length: number): boolean {
  const isSmall = savedBytes + length <= floorBytes / 4;
  return freeBytes - length >= (isSmall ? floorBytes / 64 : 2 * floorBytes);
}

/** True if the state directory is too full for a single block, so none is healed. */
export function lacksRoomToSave({ stateDir }: StatePaths): boolean {
  const space = tryOrNull(() => readFreeSpace(stateDir));
  return space !== null && !fits(space, 0, TAR_BLOCK_BYTES + SUM_BLOCK_BYTES);
}

export class SavedFile {
  readonly path: string;
  #sizeBytes = 0;
  /** How often each `LEG/OFFSET` is in the file. */
  readonly #counts = new Map<string, number>();

  /** The file is created by the first `append`. */
  constructor(paths: StatePaths, name: string, now: Date) {
    const time = now.toISOString().replaceAll(/[-:]/g, '');
    this.path = path.join(savedDirectory(paths), `${name}-${time}.tar`);
  }

  /** Durable when it returns true. False: there is no room for all of them. Throws STATE_WRITE_FAILED. */
  append(versions: readonly SavedVersion[], isBulk = false): boolean {
    const parts = versions.flatMap((version) => version.parts);
    const length = parts.reduce((sum, { data }) => sum + TAR_BLOCK_BYTES + data.length, 0);
    if (this.#sizeBytes + length > (isBulk ? BULK_BYTES_MAX : SAVED_BYTES_MAX)) return false;
    const directory = path.dirname(this.path);
    makeDirectory(directory);
    const space = writing(this.path, 'write', () => readFreeSpace(directory));
    if (!fits(space, this.#sizeBytes, length)) return false;
    const members = Buffer.concat(versions.flatMap((version) => this.#encode(version)));
    if (this.#sizeBytes === 0) replaceFile(this.path, '');
    writing(this.path, 'write', () =>
      withOpenFile(this.path, constants.O_WRONLY | constants.O_NOFOLLOW, (fd) => {
        // Two empty blocks end an archive. The next members overwrite them.
        writeAt(
          fd,
          Buffer.concat([members], members.length + 2 * TAR_BLOCK_BYTES),
          this.#sizeBytes,
        );
        fsyncSync(fd);
      }),
    );
    this.#sizeBytes += members.length;
    return true;
  }

  #encode({ path: legPath, parts }: SavedVersion): Uint8Array[] {
    const leg = savedNameOf(legPath);
    return parts.flatMap(({ offset, data }) => {
      const count = (this.#counts.get(`${leg}/${offset}`) ?? 0) + 1;
      this.#counts.set(`${leg}/${offset}`, count);
      return encodeMember(count === 1 ? `${leg}/${offset}` : `${leg}.${count}/${offset}`, data);
    });
  }
}

/** The ustar format of POSIX. `data` has whole sectors, so it needs no padding. */
function encodeMember(name: string, data: Uint8Array): Uint8Array[] {
  const header = Buffer.alloc(TAR_BLOCK_BYTES);
  const writeOctal = (value: number, at: number, digits: number): void => {
    header.write(value.toString(8).padStart(digits, '0'), at);
  };
  header.write(name, 0);
  writeOctal(0o600, 100, 7);
  writeOctal(0, 108, 7);
  writeOctal(0, 116, 7);
  writeOctal(data.length, 124, 11);
  writeOctal(Math.floor(Date.now() / 1000), 136, 11);
  // The checksum counts its own field as blanks.
  header.write('        0', 148);
  header.write('ustar\u000000', 257);
  writeOctal(
    header.reduce((sum, byte) => sum + byte, 0),
    148,
    7,
  );
  return [header, data];
}
