/**
 * Finds what ext2, ext3 or ext4 uses bytes for, with the programs of e2fsprogs. If its journal needs
 * a replay, e2fsck does that on an overlay.
 *
 *   dumpe2fs           metadata and free space
 *   debugfs icheck     the inodes of some of the other blocks ◀─┐
 *   debugfs stat       all blocks of these inodes ──────────────┘ until no block is left
 *   debugfs ncheck     their paths
 *
 * icheck compares each block of each file with each block that it is asked for. That is the fastest
 * way for a few blocks among small files, and the only one to a file that has lost its name. Otherwise
 * all files are walked.
 */

import { randomUUID } from 'node:crypto';
import { type ByteRanges, bytesIn, joinRanges, touchedUnits } from '../../core/byte-ranges.ts';
import {
  type ExtLayout,
  type InodeFacts,
  parseBlockOwners,
  parseEntries,
  parseExtents,
  parseInode,
  parseJournalState,
  parseLayout,
  parsePaths,
} from './ext-output.ts';
import { type FileTree, type FoundUses, walkFiles } from './found-uses.ts';
import { openOverlay, type VolumeData, withData } from './fuse-file.ts';
import {
  EXT_RECORD_BYTES,
  extExtentsIn,
  type InodeFormat,
  locateByRecords,
} from './inode-records.ts';
import { usedAs } from './owner-report.ts';
import { LookupFailure, type Programs, runLookup } from './run-program.ts';

/** debugfs cuts a command at 8,191 characters. */
const NUMBERS_MAX = 512;
const FIRST_ROUND_BLOCKS = 16;
/** A walk spends as much time on a file as icheck on so many blocks. */
const BLOCKS_PER_FILE = 500;
/** The programs of a walk take as long to start as it spends on so many files. */
const WALK_START_FILES = 10_000;

/** `content`: as blkid names it. */
export const isExt = (content: string | null): boolean => /^ext[234](dev)?$/.test(content ?? '');

/** Throws `LookupFailure`. */
export async function findExtUses(
  programs: Programs,
  volume: VolumeData,
  found: FoundUses,
): Promise<void> {
  const { fd, pieces, isLive } = volume;
  const startBytes = pieces[0]?.offset ?? 0;
  const header = await runLookup(programs, 'dumpe2fs', ['-h', deviceAt(startBytes)], { fd });
  const journal = parseJournalState(header.text);
  const search = (data: number, start: number, isSettled: boolean): Promise<void> =>
    new ExtSearch(programs, data, start, found).run(isSettled);
  const replay = async (overlay: number): Promise<void> => {
    const words = ['-y', '-E', 'journal_only', '/dev/fd/3'];
    const run = await runLookup(programs, 'e2fsck', words, { fd: overlay });
    // From 4 on, errors are left.
    if ((run.exitCode ?? 4) >= 4) throw new LookupFailure(`e2fsck failed: ${run.complaint}`);
  };
  const isClean = journal === 'clean';
  // e2fsck would look for that device on this machine, and write to it.
  const obstacle = journal === 'is-elsewhere' ? 'it is on another device' : null;
  const replayed = isClean ? null : await found.openReplayed(programs, volume, obstacle, replay);
  if (replayed !== null) return await withData(replayed, (data) => search(data, 0, !isLive));
  // Without a journal, only the state of the mirror shows that the file system may be mounted.
  const isSettled = isClean && (!isLive || /^Filesystem state: +clean/m.test(header.text));
  if (pieces.length === 1) return await search(fd, startBytes, isSettled);
  await withData(await openOverlay(programs, volume), (overlay) => search(overlay, 0, isSettled));
}

/** libext2fs takes all after the first ? as options, so the path of a leg cannot be used. */
const deviceAt = (startBytes: number): string => `/dev/fd/3?offset=${startBytes}`;

class ExtSearch {
  readonly #programs: Programs;
  readonly #fd: number;
  readonly #startBytes: number;
  readonly #device: string;
  readonly #found: FoundUses;
  readonly #files = new Map<number, InodeFacts>();
  readonly #paths = new Map<number, readonly string[]>([[2, ['/']]]);

  constructor(programs: Programs, fd: number, startBytes: number, found: FoundUses) {
    this.#programs = programs;
    this.#fd = fd;
    this.#startBytes = startBytes;
    this.#device = deviceAt(startBytes);
    this.#found = found;
  }

  /** `isSettled`: no write is on its way to the metadata, so it must be consistent. */
  async run(isSettled: boolean): Promise<void> {
    const found = this.#found;
    const layout = await this.#readLayout(isSettled);
    const isWalkFaster =
      found.left.length > FIRST_ROUND_BLOCKS ||
      layout.usedBlocks > (layout.usedInodes + WALK_START_FILES) * BLOCKS_PER_FILE;
    const first = isWalkFaster ? [] : [FIRST_ROUND_BLOCKS, 128];
    for (const round of [...first, 'walk', 16, 128, NUMBERS_MAX, NUMBERS_MAX] as const) {
      if (found.left.length === 0) return;
      if (round === 'walk') await walkFiles(this.#treeOf(layout), found);
      else await this.#findInodes(layout, spreadBlocks(found.left, layout.blockBytes, round));
    }
    if (found.left.length > 0) throw new LookupFailure('too many blocks belong to no named file');
  }

  #treeOf({ blockBytes, hasExtents, offsetOfInode }: ExtLayout): FileTree {
    const ask = (command: string, inodes: readonly number[]): Promise<string[]> =>
      this.#ask(
        inodes.map((inode) => `${command} <${inode}>`),
        true,
      );
    const format: InodeFormat = {
      recordBytes: EXT_RECORD_BYTES,
      offsetOf: (inode) => this.#startBytes + offsetOfInode(inode),
      extentsIn: (record) => extExtentsIn(record, blockBytes),
    };
    return {
      root: 2,
      list: async (inodes) => (await ask('ls -p', inodes)).map(parseEntries),
      // stat takes five times as long.
      locate: locateByRecords(this.#programs, this.#fd, format, async (inodes) =>
        hasExtents
          ? (await ask('dump_extents', inodes)).map((text) => parseExtents(text, blockBytes))
          : (await ask('stat', inodes)).map((text) => parseInode(text, blockBytes).ranges),
      ),
    };
  }

  async #readLayout(isSettled: boolean): Promise<ExtLayout> {
    const found = this.#found;
    const dump = await runLookup(this.#programs, 'dumpe2fs', [this.#device], { fd: this.#fd });
    const layout = parseLayout(dump.text);
    if (layout === null) throw new LookupFailure(`dumpe2fs failed: ${dump.complaint}`);
    for (const extent of layout.metadata) found.add([extent]);
    const beyond = { offset: layout.sizeBytes, length: Number.MAX_SAFE_INTEGER - layout.sizeBytes };
    // A damaged or outdated bitmap may call the blocks of a file free.
    const free = dump.hasSucceeded ? layout.free : [];
    found.add([{ use: usedAs('free'), ranges: [...free, beyond] }]);
    if (!dump.hasSucceeded && isSettled) {
      found.mayBeDamaged = true;
      found.notes.push(`the file system may be damaged: ${dump.complaint}`);
    }
    // It is large, and no directory lists it.
    const [journal] = [...layout.reserved].find(([, { kind }]) => kind === 'journal') ?? [];
    if (journal && found.left.length > 0) await this.#addInodes(layout, [journal], () => []);
    return layout;
  }

  async #findInodes(layout: ExtLayout, blocks: readonly number[]): Promise<void> {
    const { blockBytes } = layout;
    const [answer = ''] = await this.#ask([`icheck ${blocks.join(' ')}`]);
    const owners = parseBlockOwners(answer);
    const inodes = [...new Set(owners.flatMap(([, inode]) => inode ?? []))];
    const blocksOf = (inode: number | null): ByteRanges =>
      owners
        .filter(([, owner]) => owner === inode)
        .map(([block]) => ({ offset: block * blockBytes, length: blockBytes }));
    await this.#addInodes(layout, inodes, blocksOf);
    this.#found.add([{ use: usedAs('unclaimed'), ranges: joinRanges(blocksOf(null)) }]);
  }

  /** `blocksOf`: further blocks of an inode, such as those of its extended attributes. */
  async #addInodes(
    { blockBytes, reserved }: ExtLayout,
    inodes: readonly number[],
    blocksOf: (inode: number) => ByteRanges,
  ): Promise<void> {
    const stats = await this.#ask(inodes.map((inode) => `stat <${inode}>`));
    const all = inodes.map((inode, index) => {
      return { inode, facts: parseInode(stats[index] ?? '', blockBytes) };
    });
    for (const { inode, facts } of all) if (!reserved.has(inode)) this.#files.set(inode, facts);
    try {
      await this.#findPaths();
    } finally {
      this.#found.add(
        all.map(({ inode, facts }) => {
          const use = reserved.get(inode) ?? usedAs(facts.isDirectory ? 'directory' : 'file');
          const ranges = joinRanges([...facts.ranges, ...blocksOf(inode)]);
          return { use: { ...use, inode, paths: this.#paths.get(inode) ?? [] }, ranges };
        }),
      );
    }
  }

  async #findPaths(): Promise<void> {
    const inodes = [...this.#files.keys()].filter((inode) => !this.#paths.has(inode));
    if (inodes.length === 0) return;
    const hasSurplus = (found: ReadonlyMap<number, readonly string[]>) =>
      [...found].some(([inode, paths]) => paths.length > (this.#files.get(inode)?.names ?? 0));
    const keep = (found: ReadonlyMap<number, readonly string[]>) => {
      for (const [inode, paths] of found) this.#paths.set(inode, paths);
    };
    const [answer = ''] = await this.#ask([`ncheck ${inodes.join(' ')}`]);
    const together = parsePaths(answer, inodes);
    if (!hasSurplus(together)) return keep(together);
    // A name looks like the line of another file, so each file gets an answer of its own.
    const answers = await this.#ask(inodes.map((inode) => `ncheck ${inode}`));
    for (const [index, text] of answers.entries()) {
      const inode = inodes.slice(index, index + 1);
      keep(parsePaths(text, inode, hasSurplus(parsePaths(text, inode))));
    }
  }

  /** Returns the output of each command. */
  async #ask(commands: readonly string[], mayBeEmpty = false): Promise<string[]> {
    if (commands.length === 0) return [];
    // debugfs repeats comments and commands, and no file can have this comment in its name.
    const mark = `# ${randomUUID()}\n`;
    const input = commands.map((command) => `${mark}${command}\n`).join('');
    // -c opens read-only and without the bitmaps; -n accepts metadata with a wrong checksum.
    const words = ['-c', '-n', '-f', '-', this.#device];
    const run = await runLookup(this.#programs, 'debugfs', words, { fd: this.#fd, input });
    const [, ...parts] = run.text.split(mark);
    const answers = parts.map((part) => part.replace(/^debugfs: .*\n/, ''));
    // It exits with 0 after most failures, but then the command has printed nothing.
    const isAnswered = answers.length === commands.length && (mayBeEmpty || !answers.includes(''));
    if (run.hasSucceeded && isAnswered) return answers;
    throw new LookupFailure(`debugfs failed: ${run.complaint}`);
  }
}

/** At most `count` blocks of `ranges`, at even distances. */
function spreadBlocks(ranges: ByteRanges, blockBytes: number, count: number): number[] {
  const runs = touchedUnits(ranges, blockBytes);
  const step = Math.ceil(bytesIn(runs) / count);
  const blocks: number[] = [];
  let skip = 0;
  for (const { offset, length } of runs) {
    for (; skip < length; skip += step) blocks.push(offset + skip);
    skip -= length;
  }
  return blocks;
}
