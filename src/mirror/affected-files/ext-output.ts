/** Parses what dumpe2fs and debugfs print. */

import { type ByteRange, type ByteRanges, joinRanges } from '../../core/byte-ranges.ts';
import type { Use } from '../../schema/owner.ts';
import { type DirectoryEntry, decodeName, type Extent } from './found-uses.ts';
import { usedAs } from './owner-report.ts';

/** What dumpe2fs prints. Ranges are bytes from the start of the file system. */
export interface ExtLayout {
  readonly blockBytes: number;
  readonly sizeBytes: number;
  readonly usedBlocks: number;
  readonly usedInodes: number;
  readonly hasExtents: boolean;
  offsetOfInode(inode: number): number;
  readonly metadata: readonly Extent[];
  readonly free: ByteRanges;
  /** The inodes that the file system uses itself. */
  readonly reserved: ReadonlyMap<number, Use>;
}

/** By the words of dumpe2fs. */
const METADATA = {
  'superblock at': 'superblock',
  'Group descriptors? at': 'group descriptors',
  'Reserved GDT blocks at': 'reserved group descriptors',
  'Block bitmap at': 'block bitmap',
  'Inode bitmap at': 'inode bitmap',
  'Inode table at': 'inode table',
} as const;

const RESERVED_INODES = {
  'Journal inode': usedAs('journal'),
  'User quota inode': usedAs('metadata', 'quotas'),
  'Group quota inode': usedAs('metadata', 'quotas'),
  'Project quota inode': usedAs('metadata', 'quotas'),
  'Orphan file inode': usedAs('metadata', 'orphan file'),
} as const;

/** `12` or `12-15`. `lastBlocks`: the blocks that the last number stands for. */
function rangeOf(blocks: string, blockBytes: number, lastBlocks = 1): ByteRange {
  const [first = 0, last = first] = blocks.split('-').map(Number);
  return { offset: first * blockBytes, length: (last - first + lastBlocks) * blockBytes };
}

const capturesOf = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, capture = '']) => capture);

/** The output of dumpe2fs. Null if it could not open the file system. */
export function parseLayout(text: string): ExtLayout | null {
  // The label and the mount point come earlier, and may contain any text.
  const dump = text.slice(text.lastIndexOf('\nFilesystem magic number:'));
  const field = (name: string) => Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(dump)?.[1]);
  const blockBytes = field('Block size');
  if (!(blockBytes >= 1024)) return null;
  const clusterBlocks = (field('Cluster size') || blockBytes) / blockBytes;
  const metadata = Object.entries(METADATA).map(([words, detail]) => {
    const runs = capturesOf(dump, new RegExp(`${words} ([\\d-]+)`, 'g'));
    const ranges = joinRanges(runs.map((run) => rangeOf(run, blockBytes)));
    return { use: usedAs('metadata', detail), ranges };
  });
  const boot = { use: usedAs('metadata', 'boot sector'), ranges: [{ offset: 0, length: 1024 }] };
  const free = capturesOf(dump, /^ {2}Free blocks: (\d.*)$/gm).flatMap((runs) => runs.split(', '));
  const tables = capturesOf(dump, /Inode table at (\d+)/g).map(Number);
  const [perGroup, inodeBytes] = [field('Inodes per group'), field('Inode size')];
  return {
    blockBytes,
    offsetOfInode: (inode) =>
      (tables[Math.floor((inode - 1) / perGroup)] ?? 0) * blockBytes +
      ((inode - 1) % perGroup) * inodeBytes,
    sizeBytes: field('Block count') * blockBytes,
    usedBlocks: field('Block count') - field('Free blocks'),
    usedInodes: field('Inode count') - field('Free inodes'),
    hasExtents: /^Filesystem features:.* extent\b/m.test(dump),
    metadata: [boot, ...metadata],
    free: joinRanges(free.map((run) => rangeOf(run, blockBytes, clusterBlocks))),
    reserved: new Map([
      [1, usedAs('metadata', 'bad blocks')],
      [7, usedAs('metadata', 'resize inode')],
      ...Object.entries(RESERVED_INODES).map(([name, use]) => [field(name), use] as const),
    ]),
  };
}

/** The output of `icheck`: each block with its inode; null: none. */
export function parseBlockOwners(text: string): (readonly [block: number, inode: number | null])[] {
  const lines = text.matchAll(/^(\d+)\t(\d*)/gm);
  return Array.from(lines, ([, block, inode]) => [Number(block), Number(inode) || null]);
}

export interface InodeFacts {
  readonly isDirectory: boolean;
  /** The number of its paths. */
  readonly names: number;
  readonly ranges: ByteRanges;
}

/** The output of `stat`. */
export function parseInode(text: string, blockBytes: number): InodeFacts {
  const type = /^Inode: \d+ +Type: (\w+)/.exec(text)?.[1];
  // The target of a symbolic link is printed as it is, and may look like a list of blocks.
  const list = type === 'symlink' ? '' : (/^(?:EXTENTS|BLOCKS):\n(.*)/m.exec(text)?.[1] ?? '');
  const isDirectory = type === 'directory';
  return {
    isDirectory,
    names: isDirectory ? 1 : Number(/^Links: (\d+)/m.exec(text)?.[1] ?? 1),
    ranges: joinRanges(capturesOf(list, /\):([\d-]+)/g).map((run) => rangeOf(run, blockBytes))),
  };
}

/**
 * The output of `ncheck`: the paths of each inode. debugfs does not escape names, so a directory
 * whose name ends in a newline, a number and a tab adds a path that does not exist. With
 * `isOnePath`, all the output is one path.
 */
export function parsePaths(
  text: string,
  inodes: readonly number[],
  isOnePath = false,
): Map<number, string[]> {
  const paths = new Map<number, string[]>(inodes.map((inode) => [inode, []]));
  const body = text.replace(/^Inode\tPathname\n/, '').replace(/\n$/, '');
  const next = new RegExp(`\\n(?=(?:${inodes.join('|')})\\t(?:|<\\d+>|\\.\\.\\.)/)`);
  for (const record of isOnePath ? [body] : body.split(next)) {
    const [, inode, path = ''] = /^(\d+)\t(.*)$/s.exec(record) ?? [];
    paths.get(Number(inode))?.push(decodeName(path.replace(/^\/\//, '/')));
  }
  return paths;
}

/** The output of `ls -p`. No name contains a slash. */
export function parseEntries(text: string): DirectoryEntry[] {
  const entries = text.matchAll(/^\/(\d+)\/(\d+)\/\d+\/\d+\/([^/]*)\/\d*\/$/gm);
  return Array.from(entries, ([, inode, mode = '', name = '']) => {
    return { inode: Number(inode), name, isDirectory: mode.startsWith('04') };
  });
}

/** The output of `dump_extents`. An inner node has one block, and a leaf a range of them. */
export function parseExtents(text: string, blockBytes: number): ByteRanges {
  const rows = text.matchAll(/^[ \d]+\/[ \d]+\/ *\d+ +\d+ - +\d+ +(\d+)(?: - +(\d+))?/gm);
  return joinRanges(
    Array.from(rows, ([, first, last = first]) => rangeOf(`${first}-${last}`, blockBytes)),
  );
}

/** `is-elsewhere`: it needs a replay, but is on another device. */
export function parseJournalState(header: string): 'clean' | 'dirty' | 'is-elsewhere' {
  const fields = header.slice(header.lastIndexOf('\nFilesystem magic number:'));
  if (!/^Filesystem features:.* needs_recovery/m.test(fields)) return 'clean';
  const isInside = /^Journal inode:/m.test(fields) && !/^Journal (UUID|device):/m.test(fields);
  return isInside ? 'dirty' : 'is-elsewhere';
}
