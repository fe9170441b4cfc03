/**
 * Finds what btrfs uses bytes for, without a mount:
 *
 *   chunk tree     where the logical addresses of btrfs lie on this device
 *   root tree      the subvolumes
 *   their trees    the extents and names of files
 *   log trees      the same for what was fsynced since the last commit, so no replay is needed
 */

import {
  type ByteRange,
  type ByteRanges,
  commonBytes,
  firstEndingAfter,
  joinRanges,
} from '../../core/byte-ranges.ts';
import { readTree, type TreeItem } from './btrfs-dump.ts';
import { decodeName, type Extent, type FoundUses, moved } from './found-uses.ts';
import { openVolume, type VolumeData, withData } from './fuse-file.ts';
import { usedAs } from './owner-report.ts';
import { LookupFailure, type Programs, runLookup } from './run-program.ts';

const SUPERBLOCKS = [2 ** 16, 2 ** 26, 2 ** 38].map((offset) => ({ offset, length: 4096 }));
const TOP_SUBVOLUME = '5';
const ROOT_DIRECTORY = 256;

type ReadTree = (tree: readonly string[], onItem: (item: TreeItem) => void) => Promise<void>;

/** One copy of a chunk on this device. */
interface Stripe extends ByteRange {
  readonly logical: number;
  readonly holdsData: boolean;
}

interface Link {
  readonly parent: number;
  readonly name: string;
}

interface Subvolume {
  isReadOnlySnapshot: boolean;
  /** Its directory entry in another subvolume. */
  place: (Link & { readonly subvolume: string }) | null;
  logBlock: string | null;
  readonly links: Map<number, Link[]>;
  /** By inode, in logical addresses; only the wanted bytes. */
  readonly extents: Map<number, ByteRange[]>;
}

type Subvolumes = ReadonlyMap<string, Subvolume>;

const numberAfter = (words: string, text: string): number =>
  Number(new RegExp(`${words}\\s+(\\d+)`).exec(text)?.[1]);

/** Throws `LookupFailure`. */
export async function findBtrfsUses(
  programs: Programs,
  volume: VolumeData,
  found: FoundUses,
): Promise<void> {
  await withData(await openVolume(programs, volume), async (fd) => {
    let isWhole = true;
    const read: ReadTree = async (tree, onItem) => {
      if (!(await readTree(programs, fd, tree, onItem))) isWhole = false;
    };
    const words = ['inspect-internal', 'dump-super', '/dev/fd/3'];
    const { text } = await runLookup(programs, 'btrfs', words, { fd });
    // The label comes earlier, and may contain any text.
    const superblock = text.slice(text.lastIndexOf('\nchunk_root\t'));
    const stripes = await readStripes(read, numberAfter('dev_item.devid', superblock));
    found.add([{ use: usedAs('metadata', 'superblock'), ranges: SUPERBLOCKS }]);
    const trees = joinRanges(stripes.filter(({ holdsData }) => !holdsData));
    found.add([{ use: usedAs('metadata', 'trees, and the data of small files'), ranges: trees }]);
    const subvolumes = await readSubvolumes(read, numberAfter('\nlog_root', superblock));
    await findFiles(read, subvolumes, stripes, found);
    if (!isWhole && found.left.length > 0) throw new LookupFailure('a tree of btrfs is corrupt');
    if (![...subvolumes.values()].some((one) => one.isReadOnlySnapshot))
      found.add([{ use: usedAs('free'), ranges: found.left }]);
    else if (found.left.length > 0)
      found.notes.push('the other bytes of btrfs are free, or belong only to read-only snapshots');
  });
}

async function readStripes(read: ReadTree, device: number): Promise<Stripe[]> {
  const chunks: TreeItem[] = [];
  await read(['-t', 'chunk'], (item) => item.type === 'CHUNK_ITEM' && chunks.push(item));
  return chunks.flatMap(({ offset: logical, text }) => {
    if (/RAID(0|10|5|6)\b/.test(text))
      throw new LookupFailure('this btrfs is striped across several devices');
    const chunk = { logical: Number(logical), length: numberAfter('length', text) };
    const holdsData = /type DATA/.test(text);
    const copies = text.matchAll(new RegExp(`devid ${device} offset (\\d+)`, 'g'));
    return Array.from(copies, ([, offset]) => ({ ...chunk, holdsData, offset: Number(offset) }));
  });
}

async function readSubvolumes(read: ReadTree, logRoot: number): Promise<Subvolumes> {
  const subvolumes = new Map<string, Subvolume>();
  await read(['-t', 'root'], ({ id: printed, type, offset, text, names: [entry] }) => {
    const id = printed === 'FS_TREE' ? TOP_SUBVOLUME : printed;
    // A deleted subvolume has no references, and waits for the cleaner.
    if (type === 'ROOT_ITEM' && /^\d+$/.test(id) && numberAfter('refs', text) > 0) {
      subvolumes.set(id, {
        isReadOnlySnapshot: /RDONLY/.test(text) && /parent_uuid [-0]*[1-9a-f]/.test(text),
        place: null,
        logBlock: null,
        links: new Map(),
        extents: new Map(),
      });
    }
    const subvolume = subvolumes.get(id);
    if (type !== 'ROOT_BACKREF' || subvolume === undefined || entry === undefined) return;
    const parent = numberAfter('dirid', entry.line);
    subvolume.place = { subvolume: offset, parent, name: entry.name };
  });
  if (logRoot > 0) {
    await read(['--follow', '-b', String(logRoot)], ({ type, offset, text }) => {
      const subvolume = type === 'ROOT_ITEM' ? subvolumes.get(offset) : undefined;
      if (subvolume !== undefined) subvolume.logBlock = String(numberAfter('bytenr', text));
    });
  }
  return subvolumes;
}

async function findFiles(
  read: ReadTree,
  subvolumes: Subvolumes,
  stripes: readonly Stripe[],
  found: FoundUses,
): Promise<void> {
  const touched = stripes.filter((stripe) => commonBytes(found.left, [stripe]).length > 0);
  const wanted = joinRanges(
    touched.flatMap((one) => moved(commonBytes(found.left, [one]), one.logical - one.offset)),
  );
  if (wanted.length === 0) return;
  // Chunks do not overlap in their logical addresses, but two can adjoin. So they are kept unjoined.
  const copiesOf = Map.groupBy(touched, ({ logical }) => logical);
  const chunks = [...copiesOf]
    .map(([offset, [first]]) => ({ offset, length: first?.length ?? 0 }))
    .sort((one, other) => one.offset - other.offset);
  const onDevice = (ranges: ByteRanges): ByteRanges =>
    joinRanges(
      commonBytes(chunks, ranges).flatMap((piece) =>
        (copiesOf.get(startOfChunk(chunks, piece.offset)) ?? []).flatMap(({ logical, offset }) =>
          moved([piece], offset - logical),
        ),
      ),
    );
  try {
    for (const [id, subvolume] of subvolumes) {
      // Nothing is written to them, and there may be hundreds.
      if (subvolume.isReadOnlySnapshot) continue;
      const onItem = (item: TreeItem): void => noteItem(subvolume, item, wanted);
      await read(['-t', id], onItem);
      if (subvolume.logBlock !== null) await read(['--follow', '-b', subvolume.logBlock], onItem);
    }
  } finally {
    // Also at the time limit.
    found.add(
      [...subvolumes].flatMap(([id, { extents, links }]) =>
        Array.from(extents, ([inode, ranges]): Extent => {
          const paths = new Set(links.get(inode)?.map((link) => pathOf(subvolumes, id, link)));
          const use = { ...usedAs('file'), inode, paths: [...paths] };
          return { use, ranges: onDevice(joinRanges(ranges)) };
        }),
      ),
    );
  }
}

const startOfChunk = (chunks: ByteRanges, logical: number): number =>
  chunks[firstEndingAfter(chunks, logical)]?.offset ?? 0;

function noteItem({ links, extents }: Subvolume, item: TreeItem, wanted: ByteRanges): void {
  const { type, text, names } = item;
  const inode = Number(item.id);
  if (type === 'INODE_REF' || type === 'INODE_EXTREF') {
    const more = names.map(({ line, name }) => {
      return { parent: Number(/parent (\d+)/.exec(line)?.[1] ?? item.offset), name };
    });
    // Those of the log are newer.
    links.set(inode, [...more, ...(links.get(inode) ?? [])]);
  }
  if (type !== 'EXTENT_DATA') return;
  const [, start = 0, stored = 0, skipped = 0, used = 0] =
    /disk byte (\d+) nr (\d+)\n.* offset (\d+) nr (\d+)/.exec(text)?.map(Number) ?? [];
  if (start === 0) return;
  const range = /compression [1-9]/.test(text)
    ? { offset: start, length: stored }
    : { offset: start + skipped, length: used };
  for (const common of commonBytes(wanted, [range])) {
    if (!extents.has(inode)) extents.set(inode, []);
    extents.get(inode)?.push(common);
  }
}

/** Ends the loop that a damaged tree may have. */
const DEPTH_MAX = 2048;

/** From the top subvolume, whichever one is mounted. */
function pathOf(subvolumes: Subvolumes, start: string, first: Link): string {
  let [id, link, path] = [start, first, ''];
  for (let depth = 0; depth < DEPTH_MAX; depth += 1) {
    path = `/${decodeName(link.name)}${path}`;
    const isAtRoot = link.parent === ROOT_DIRECTORY;
    if (isAtRoot && id === TOP_SUBVOLUME) return path;
    const { place = null, links } = subvolumes.get(id) ?? {};
    const next = isAtRoot ? place : links?.get(link.parent)?.[0];
    if (next == null) break;
    [id, link] = [isAtRoot ? (place?.subvolume ?? id) : id, next];
  }
  return `...${path}`;
}
