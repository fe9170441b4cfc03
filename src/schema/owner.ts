/** What owns bytes of a mirror: a partition, and in it a file or a part of the file system. */

import type { ByteRange } from '../core/byte-ranges.ts';
import { formatCount } from '../core/sizes.ts';

export type OwnerKind =
  | 'file'
  | 'directory'
  | 'journal'
  /** Of the file system; `detail` says which. */
  | 'metadata'
  | 'free'
  /** The file system neither lists the bytes as free, nor has an inode for them. */
  | 'unclaimed'
  | 'partition-table'
  | 'unpartitioned'
  /** At most the partition and its content are known. */
  | 'unknown';

/** The use of bytes inside a file system. */
export interface Use {
  readonly kind: OwnerKind;
  readonly detail: string | null;
  readonly inode: number | null;
  /** From the root of the file system, one for each hard link. Bytes that are not UTF-8 are `\xNN`. */
  readonly paths: readonly string[];
}

export interface Owner extends Use {
  /** As Linux numbers it; null: the bytes are in no partition. */
  readonly partition: number | null;
  readonly partitionName: string | null;
  /** `VG/LV`; absent unless the bytes are in a logical volume. */
  readonly volume?: string;
  /** What the volume, the partition or the whole mirror holds, as blkid names it. */
  readonly content: string | null;
}

export interface OwnedBytes extends ByteRange {
  readonly owners: readonly Owner[];
}

const PATHS_MAX = 3;

/** Empty if nothing is known. */
export function formatOwner(owner: Owner): string {
  const { partition, partitionName, volume } = owner;
  const name = partitionName === null ? '' : ` '${partitionName}'`;
  const parts = [
    partition === null ? null : `partition ${partition}${name}`,
    volume === undefined ? null : `volume ${volume}`,
    formatUse(owner),
  ];
  return parts.filter((part) => part !== null).join(', ');
}

const DIRECTORIES_MAX = 3;

/** Each owner once: the files, then the directories, which are only counted if there are many, then the rest. */
export function listOwners(owners: readonly Owner[], format = formatOwner): string[] {
  const namesOf = (isWanted: (kind: OwnerKind) => boolean): string[] => {
    const names = owners.filter(({ kind }) => isWanted(kind)).map((owner) => format(owner));
    return [...new Set(names)].filter((name) => name !== '');
  };
  const directories = namesOf((kind) => kind === 'directory');
  const count = `${formatCount(directories.length)} directories`;
  return [
    ...namesOf((kind) => kind === 'file'),
    ...(directories.length > DIRECTORIES_MAX ? [count] : directories),
    ...namesOf((kind) => kind !== 'file' && kind !== 'directory'),
  ];
}

function formatUse(owner: Owner): string | null {
  const { kind, content, detail } = owner;
  switch (kind) {
    case 'file':
      return formatPaths(owner);
    case 'directory':
      return `directory ${formatPaths(owner)}`;
    case 'journal':
      return `${content} journal`;
    case 'metadata':
      return `${content} metadata: ${detail}`;
    case 'free':
      return `free space of ${content}`;
    case 'unclaimed':
      return `${content}, blocks of no file`;
    case 'partition-table':
      return 'partition table';
    case 'unpartitioned':
      return 'space outside the partitions';
    case 'unknown':
      return content;
  }
}

function formatPaths({ inode, paths }: Owner): string {
  const [first, ...others] = paths.slice(0, PATHS_MAX);
  if (first === undefined) return `inode ${inode}, no name found`;
  const more = paths.length > PATHS_MAX ? ` and ${formatCount(paths.length - PATHS_MAX)} more` : '';
  return others.length === 0 ? first : `${first} (also ${others.join(', ')}${more})`;
}
