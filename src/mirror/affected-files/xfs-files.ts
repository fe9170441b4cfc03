/**
 * Finds what XFS uses bytes for, with xfs_db. Only the kernel can replay the log of XFS, so after a
 * crash an overlay is first mounted and unmounted, in a mount namespace of its own.
 */

import { randomUUID } from 'node:crypto';
import os from 'node:os';
import { type ByteRange, type ByteRanges, between, joinRanges } from '../../core/byte-ranges.ts';
import { type DirectoryEntry, type FileTree, type FoundUses, walkFiles } from './found-uses.ts';
import { openVolume, type VolumeData, withData } from './fuse-file.ts';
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
  const words = ['-f', '-t', '/dev/fd/3'];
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
  // The kernel would take a file system that changes beneath it for a corrupt one.
  if (isLive) return 'the mirror is active';
  if (!mayMount) return 'only mirrorctl report and log dump --files replay the XFS log';
  return process.geteuid?.() === 0 ? null : 'on XFS that needs root';
}

async function mountAndUnmount(programs: Programs, overlay: number): Promise<void> {
  const words = ['--mount', '--propagation=slave', 'sh', '-c', MOUNT_AND_UNMOUNT, os.tmpdir()];
  const { hasSucceeded } = await runLookup(programs, 'unshare', words, { fd: overlay });
  if (!hasSucceeded) throw new LookupFailure('the kernel cannot mount an overlay of this XFS');
}

/** `isOutdated`: the log has changes that the rest of the file system lacks. */
async function search(
  programs: Programs,
  fd: number,
  found: FoundUses,
  isOutdated: boolean,
): Promise<void> {
  const ask = (commands: readonly string[]): Promise<string[]> => askXfsDb(programs, fd, commands);
  const [superblock = '', free = ''] = await ask([`sb 0\nprint ${FIELDS.join(' ')}`, 'freesp -d']);
  const field = (name: (typeof FIELDS)[number]): number =>
    Number(new RegExp(`^${name} = (\\d+)$`, 'm').exec(superblock)?.[1]);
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
  const log =
    start === 0 ? [] : [place(Math.floor(start / span), start % span, field('logblocks'))];
  found.add([{ use: usedAs('journal'), ranges: log }]);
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
    root: field('rootino'),
    list: async (inodes) => (await ask(inodes.map((one) => `inode ${one}\nls`))).map(entriesIn),
    locate: async (inodes) =>
      (await ask(inodes.map((one) => `inode ${one}\nbmap`))).map((text) =>
        placesIn(text, /\((\d+)\/(\d+)\) count (\d+)/g),
      ),
  };
  if (found.left.length > 0) await walkFiles(tree, found);
  // What looks unused may belong to a file that only the log knows.
  if (isOutdated) return;
  const beyond = between(field('dblocks') * blockBytes, Number.MAX_SAFE_INTEGER);
  const unused = [...placesIn(free, /^ *(\d+) +(\d+) +(\d+)$/gm), beyond];
  found.add([{ use: usedAs('free'), ranges: unused }]);
  if (!isWhole) throw new LookupFailure('xfs_db cannot list all directories');
  found.add([{ use: usedAs('metadata', 'inodes, B-trees or deleted files'), ranges: found.left }]);
}

const FIELDS = [
  'blocksize',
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
