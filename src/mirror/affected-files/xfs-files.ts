/**
 * Finds what XFS uses bytes for, with xfs_db. Only the kernel can replay the log of XFS, so after a
 * crash an overlay is first mounted and unmounted, in a mount namespace of its own. While the file
 * system is mounted, the kernel is asked instead (mounted-files.ts).
 */

import { randomUUID } from 'node:crypto';
import os from 'node:os';
import { type ByteRange, type ByteRanges, between, joinRanges } from '../../core/byte-ranges.ts';
import { type DirectoryEntry, type FileTree, type FoundUses, walkFiles } from './found-uses.ts';
import { openVolume, type VolumeData, withData } from './fuse-file.ts';
import {
  type InodeFormat,
  locateByRecords,
  XFS_RECORD_BYTES,
  xfsExtentsIn,
} from './inode-records.ts';
import { findMount, walkMount } from './mounted-files.ts';
import { usedAs } from './owner-report.ts';
import { LookupFailure, type Programs, runLookup } from './run-program.ts';

/** Throws `LookupFailure`. */
export async function findXfsUses(
  programs: Programs,
  volume: VolumeData,
  found: FoundUses,
): Promise<void> {
  await withData(await openVolume(programs, volume), async (fd) => {
    const replay = (overlay: number): Promise<void> => mountAndUnmount(programs, overlay);
    if (volume.isLive && (await searchMounted(programs, fd, volume, found))) return;
    const isDirty = await hasDirtyLog(programs, fd);
    const replayed = isDirty
      ? await found.openReplayed(programs, volume, obstacleToMount(programs, volume), replay)
      : null;
    if (replayed === null) await search(programs, fd, found, isDirty);
    else await withData(replayed, (overlay) => search(programs, overlay, found, false));
  });
}

async function hasDirtyLog(programs: Programs, fd: number): Promise<boolean> {
  // The state comes first, and then the whole log.
  const enough = new AbortController();
  let head = '';
  const onOutput = (text: string): void => {
    head += text;
    if (/state: <\w+>/.test(head)) enough.abort(new Error('enough'));
  };
  const limit = AbortSignal.any([programs.limit, enough.signal]);
  // With -f, it would take the whole file for the log.
  const words = ['-t', '/dev/fd/3'];
  await runLookup({ ...programs, limit }, 'xfs_logprint', words, { fd, onOutput }).catch(
    (error: unknown) => {
      if (!enough.signal.aborted) throw error;
    },
  );
  return !head.includes('state: <CLEAN>');
}

const MOUNT_AND_UNMOUNT =
  'mount -t xfs -o loop,nouuid,nosuid,nodev,noexec /dev/fd/3 "$0" && umount "$0"';

function obstacleToMount({ mayMount }: Programs, { isLive }: VolumeData): string | null {
  if (!mayMount) return 'only mirrorctl report and log dump --files read the XFS log';
  if (process.geteuid?.() !== 0) return 'on XFS that needs root';
  // The kernel would take a file system that changes beneath it for a corrupt one.
  return isLive ? 'the mirror is active, and its XFS cannot be read through a mount here' : null;
}

async function mountAndUnmount(programs: Programs, overlay: number): Promise<void> {
  const words = ['--mount', '--propagation=slave', 'sh', '-c', MOUNT_AND_UNMOUNT, os.tmpdir()];
  const { hasSucceeded } = await runLookup(programs, 'unshare', words, { fd: overlay });
  if (!hasSucceeded) throw new LookupFailure('the kernel cannot mount an overlay of this XFS');
}

/** False if the file system is not mounted here, or cannot be read there. */
async function searchMounted(
  programs: Programs,
  fd: number,
  { mountPoints }: VolumeData,
  found: FoundUses,
): Promise<boolean> {
  // The search keeps the file system busy, so no command does it in passing.
  if (!programs.mayMount || mountPoints.length === 0) return false;
  const layout = await readLayout(programs, fd, found);
  const mountPoint = await findMount(programs, mountPoints, layout.uuid);
  if (mountPoint === null) return false;
  try {
    await walkMount(programs, mountPoint, found);
  } catch (error) {
    if (!(error instanceof LookupFailure)) throw error;
    found.notes.push(error.message);
    return false;
  }
  const free = await runLookup(programs, 'xfs_spaceman', ['-c', 'freesp -d', mountPoint]);
  if (!free.hasSucceeded) throw new LookupFailure(`xfs_spaceman failed: ${free.complaint}`);
  addFree(layout, free.text, found);
  // XFS does not tell filefrag where a directory is.
  const use = usedAs('metadata', 'directories, inodes, B-trees or deleted files');
  found.add([{ use, ranges: found.left }]);
  return true;
}

interface XfsLayout {
  readonly uuid: string;
  field(name: (typeof FIELDS)[number]): number;
  /** Of a block number, which contains that of its allocation group. */
  offsetOf(block: number): number;
  /** `pattern` captures a group, a block in it, and a number of blocks. */
  placesIn(text: string, pattern: RegExp): ByteRanges;
}

/** Adds the log to `found`. */
async function readLayout(programs: Programs, fd: number, found: FoundUses): Promise<XfsLayout> {
  const [superblock = ''] = await askXfsDb(programs, fd, [`sb 0\nprint uuid ${FIELDS.join(' ')}`]);
  const textOf = (name: string) => new RegExp(`^${name} = (\\S+)$`, 'm').exec(superblock)?.[1];
  const field: XfsLayout['field'] = (name) => Number(textOf(name));
  const [blockBytes, groupBlocks] = [field('blocksize'), field('agblocks')];
  if (!(blockBytes > 0 && groupBlocks > 0)) throw new LookupFailure('xfs_db found no superblock');
  if (field('rblocks') > 0) throw new LookupFailure('this XFS has a realtime device');
  const place = (group: number, block: number, count: number): ByteRange => ({
    offset: (group * groupBlocks + block) * blockBytes,
    length: count * blockBytes,
  });
  const placesIn = (text: string, pattern: RegExp): ByteRanges =>
    joinRanges(
      Array.from(text.matchAll(pattern), ([, group, block, count]) =>
        place(Number(group), Number(block), Number(count)),
      ),
    );
  const [start, span] = [field('logstart'), 2 ** field('agblklog')];
  const offsetOf = (block: number) => place(Math.floor(block / span), block % span, 0).offset;
  const log = { offset: offsetOf(start), length: field('logblocks') * blockBytes };
  found.add([{ use: usedAs('journal'), ranges: start === 0 ? [] : [log] }]);
  return { uuid: textOf('uuid') ?? '', field, offsetOf, placesIn };
}

/** `free`: the output of `freesp -d`. */
function addFree({ field, placesIn }: XfsLayout, free: string, found: FoundUses): void {
  const beyond = between(field('dblocks') * field('blocksize'), Number.MAX_SAFE_INTEGER);
  const unused = [...placesIn(free, /^ *(\d+) +(\d+) +(\d+)$/gm), beyond];
  found.add([{ use: usedAs('free'), ranges: unused }]);
}

function inodeFormatOf({ field, offsetOf }: XfsLayout): InodeFormat {
  const [blockBytes, inodeBytes] = [field('blocksize'), field('inodesize')];
  const perBlock = blockBytes / inodeBytes;
  return {
    recordBytes: XFS_RECORD_BYTES,
    offsetOf: (inode) => offsetOf(Math.floor(inode / perBlock)) + (inode % perBlock) * inodeBytes,
    extentsIn: (record) => xfsExtentsIn(record, blockBytes, offsetOf),
  };
}

/** `isOutdated`: the log has changes that the rest of the file system lacks. */
async function search(
  programs: Programs,
  fd: number,
  found: FoundUses,
  isOutdated: boolean,
): Promise<void> {
  const ask = (commands: readonly string[]): Promise<string[]> => askXfsDb(programs, fd, commands);
  const layout = await readLayout(programs, fd, found);
  let isWhole = true;
  const entriesIn = (text: string): DirectoryEntry[] => {
    const entries = parseEntries(text);
    // A directory that cannot be read lists nothing, and an old XFS stores no types.
    isWhole &&=
      entries.some(({ name, isDirectory }) => name === '.' && isDirectory) &&
      !/ unknown +0x/.test(text);
    return entries;
  };
  const tree: FileTree = {
    root: layout.field('rootino'),
    list: async (inodes) => (await ask(inodes.map((one) => `inode ${one}\nls`))).map(entriesIn),
    locate: locateByRecords(programs, fd, inodeFormatOf(layout), async (inodes) =>
      (await ask(inodes.map((one) => `inode ${one}\nbmap`))).map((text) =>
        layout.placesIn(text, /\((\d+)\/(\d+)\) count (\d+)/g),
      ),
    ),
  };
  if (found.left.length > 0) await walkFiles(tree, found);
  // What looks unused may belong to a file that only the log knows.
  if (isOutdated) return;
  const [free = ''] = await ask(['freesp -d']);
  addFree(layout, free, found);
  if (!isWhole) throw new LookupFailure('xfs_db cannot list all directories');
  found.add([{ use: usedAs('metadata', 'inodes, B-trees or deleted files'), ranges: found.left }]);
}

const FIELDS = [
  'blocksize',
  'inodesize',
  'agblocks',
  'agblklog',
  'dblocks',
  'rblocks',
  'rootino',
  'logstart',
  'logblocks',
] as const;

/** Returns the output of each command. */
async function askXfsDb(
  programs: Programs,
  fd: number,
  commands: readonly string[],
): Promise<string[]> {
  const mark = randomUUID();
  const input = commands.map((command) => `echo ${mark}\n${command}\n`).join('');
  const run = await runLookup(programs, 'xfs_db', ['-r', '-f', '/dev/fd/3'], { fd, input });
  const [, ...answers] = run.text.split(`${mark} \n`);
  if (answers.length === commands.length) return answers;
  throw new LookupFailure(`xfs_db failed: ${run.complaint}`);
}

/** The output of `ls`. Names are not escaped, so each is skipped by its length. */
function parseEntries(text: string): DirectoryEntry[] {
  const entries: DirectoryEntry[] = [];
  const head = /^\d+ +(\d+) +(\w+) +0x[\da-f]+ +(\d+) /gm;
  for (let match = head.exec(text); match !== null; match = head.exec(text)) {
    const name = text.slice(head.lastIndex, head.lastIndex + Number(match[3]));
    head.lastIndex += name.length;
    entries.push({ inode: Number(match[1]), name, isDirectory: match[2] === 'directory' });
  }
  return entries;
}
