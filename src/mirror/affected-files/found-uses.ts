/** Collects what a file system uses the wanted bytes for. All offsets count from its start. */

import { isUtf8 } from 'node:buffer';
import { type ByteRanges, commonBytes, joinRanges, withoutBytes } from '../../core/byte-ranges.ts';
import type { Use } from '../../schema/owner.ts';
import { type OpenedData, openOverlay, type VolumeData } from './fuse-file.ts';
import { usedAs } from './owner-report.ts';
import { LookupFailure, type Programs } from './run-program.ts';

export interface Extent {
  readonly use: Use;
  readonly ranges: ByteRanges;
}

export const moved = (ranges: ByteRanges, distance: number): ByteRanges =>
  ranges.map(({ offset, length }) => ({ offset: offset + distance, length }));

export class FoundUses {
  readonly extents: Extent[] = [];
  readonly notes: string[] = [];
  mayBeDamaged = false;
  /** The wanted bytes whose use is not known yet. */
  left: ByteRanges;

  constructor(wanted: ByteRanges) {
    this.left = wanted;
  }

  /** Takes the bytes that are left. The extents of one call may share bytes, as reflinked files do. */
  add(extents: readonly Extent[]): void {
    const found = extents
      .map(({ use, ranges }) => ({ use, ranges: commonBytes(this.left, ranges) }))
      .filter(({ ranges }) => ranges.length > 0);
    for (const extent of found) this.extents.push(extent);
    this.left = withoutBytes(this.left, joinRanges(found.flatMap(({ ranges }) => ranges)));
  }

  /**
   * Opens an overlay, and lets `replay` write to it. Null if one of them throws `LookupFailure`, which
   * only becomes a note. `obstacle`: why it must not be tried.
   */
  async openReplayed(
    programs: Programs,
    volume: VolumeData,
    obstacle: string | null,
    replay: (overlay: number) => Promise<void>,
  ): Promise<OpenedData | null> {
    let overlay: OpenedData | null = null;
    try {
      if (obstacle !== null) throw new LookupFailure(obstacle);
      overlay = await openOverlay(programs, volume);
      await replay(overlay.fd);
      return overlay;
    } catch (error) {
      await overlay?.close();
      if (!(error instanceof LookupFailure)) throw error;
      this.notes.push(
        `the newest files may be missing, because the journal was not replayed: ${error.message}`,
      );
      return null;
    }
  }
}

export interface DirectoryEntry {
  readonly inode: number;
  /** One character for each byte. */
  readonly name: string;
  readonly isDirectory: boolean;
}

/** Each function answers for many inodes with one run of a program, in their order. */
export interface FileTree {
  readonly root: number;
  list(directories: readonly number[]): Promise<readonly (readonly DirectoryEntry[])[]>;
  locate(inodes: readonly number[]): Promise<readonly ByteRanges[]>;
}

const INODES_PER_RUN = 50_000;

/** Reads all directories, and then the extents of all files, so its time depends only on their number. */
export async function walkFiles(tree: FileTree, found: FoundUses): Promise<void> {
  const files = await listFiles(tree);
  const inodes = [...files.keys()];
  const extents: Extent[] = [];
  try {
    for (let first = 0; first < inodes.length; first += INODES_PER_RUN) {
      const batch = inodes.slice(first, first + INODES_PER_RUN);
      for (const [index, all] of (await tree.locate(batch)).entries()) {
        const [ranges, use] = [commonBytes(found.left, all), files.get(batch[index] ?? 0)];
        if (use !== undefined && ranges.length > 0) extents.push({ use, ranges });
      }
    }
  } finally {
    // Also at the time limit.
    found.add(extents);
  }
}

async function listFiles(tree: FileTree): Promise<Map<number, Use>> {
  const files = new Map<number, Use & { readonly paths: string[] }>();
  files.set(tree.root, { ...usedAs('directory'), inode: tree.root, paths: ['/'] });
  const queue = [tree.root];
  const add = (parent: string, { inode, name, isDirectory }: DirectoryEntry): void => {
    if (name === '.' || name === '..' || inode === 0) return;
    const path = `${parent === '/' ? '' : parent}/${decodeName(name)}`;
    const known = files.get(inode);
    known?.paths.push(path);
    if (known !== undefined) return;
    const kind = isDirectory ? 'directory' : 'file';
    files.set(inode, { kind, detail: null, inode, paths: [path] });
    if (isDirectory) queue.push(inode);
  };
  while (queue.length > 0) {
    const batch = queue.splice(0, INODES_PER_RUN);
    for (const [index, entries] of (await tree.list(batch)).entries()) {
      const parent = files.get(batch[index] ?? 0)?.paths[0] ?? '';
      for (const entry of entries) add(parent, entry);
    }
  }
  return files;
}

/** Bytes that are not UTF-8 become `\xNN`. */
export function decodeName(latin1: string): string {
  const sequences =
    /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;
  return latin1.replaceAll(sequences, (sequence) => {
    const bytes = Buffer.from(sequence, 'latin1');
    return isUtf8(bytes) ? bytes.toString() : bytes.toString('hex').replaceAll(/../g, '\\x$&');
  });
}
