/** Finds the owners of bytes in one copy of a mirror's data. */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import { commonBytes, endOf, joinRanges, withoutBytes } from '../../core/byte-ranges.ts';
import { type DeviceContent, parseProbe } from '../../io/identity/device-content.ts';
import {
  type Partition,
  type PartitionTable,
  type ReadBytes,
  readPartitionTables,
} from '../../legs/sources/partition-table.ts';
import type { Owner, Use } from '../../schema/owner.ts';
import { findBtrfsUses } from './btrfs-files.ts';
import { findExtUses, isExt } from './ext-files.ts';
import { FoundUses, moved } from './found-uses.ts';
import type { VolumeData } from './fuse-file.ts';
import { readLogicalVolumes } from './logical-volumes.ts';
import { type OwnerReport, usedAs } from './owner-report.ts';
import { LookupFailure, type Programs, runLookup } from './run-program.ts';
import { findXfsUses } from './xfs-files.ts';

/** The data of a mirror, open for reading. */
export interface Image {
  readonly fd: number;
  readonly offsetBytes: number;
  readonly sizeBytes: number;
  /** Its mirror is active. */
  readonly isLive?: boolean;
  readonly mountPoints?: VolumeData['mountPoints'];
}

/** A partition, a logical volume, or the whole of a mirror without a table. */
interface Volume {
  readonly place: Pick<Owner, 'partition' | 'partitionName' | 'volume'>;
  /** Bytes of the mirror, in the order of the volume. */
  readonly pieces: readonly ByteRange[];
  /** Why its content cannot be read. */
  readonly obstacle?: string | null;
}

interface OwnedBytes {
  readonly owner: Owner;
  readonly ranges: ByteRanges;
}

export interface ImageReport extends OwnerReport {
  /** How many of its file systems may be damaged. */
  readonly damagedVolumes: number;
}

const OUTSIDE = { partition: null, partitionName: null } as const;

/** Throws `LookupFailure`. */
export async function findImageOwners(
  programs: Programs,
  image: Image,
  ranges: readonly ByteRange[],
): Promise<ImageReport> {
  const table = await chooseTable(programs, image);
  const whole = [{ offset: 0, length: image.sizeBytes }];
  const search = new ImageSearch(programs, image, joinRanges(ranges));
  search.assign({ ...OUTSIDE, content: null, ...usedAs('partition-table') }, table?.own ?? []);
  if (table === null) await search.searchVolume({ place: OUTSIDE, pieces: whole });
  for (const { number, name, offset, length } of table?.partitions ?? []) {
    const place = { partition: number, partitionName: name };
    await search.searchVolume({ place, pieces: [{ offset, length }] });
  }
  search.assign({ ...OUTSIDE, content: null, ...usedAs('unpartitioned') }, whole);
  const ownersIn = indexOwners(search.owned);
  return {
    ranges: ranges.map(({ offset, length }) => {
      return { offset, length, owners: ownersIn({ offset, length }) };
    }),
    notes: [...search.notes],
    partitionOffsets: new Map(table?.partitions.map(({ number, offset }) => [number, offset])),
    damagedVolumes: search.damagedVolumes,
  };
}

/** `content`: as blkid names it. */
export const isSearchable = (content: string): boolean =>
  content === 'LVM2_member' || finderFor(content) !== null;

function finderFor(content: string | null): typeof findExtUses | null {
  if (isExt(content)) return findExtUses;
  if (content === 'xfs') return findXfsUses;
  return content === 'btrfs' ? findBtrfsUses : null;
}

class ImageSearch {
  readonly owned: OwnedBytes[] = [];
  readonly notes = new Set<string>();
  damagedVolumes = 0;
  readonly #programs: Programs;
  readonly #image: Image;
  #left: ByteRanges;

  constructor(programs: Programs, image: Image, wanted: ByteRanges) {
    this.#programs = programs;
    this.#image = image;
    this.#left = wanted;
  }

  /** Takes those of `bytes` that have no owner yet. */
  assign(owner: Owner, bytes: ByteRanges): void {
    const common = commonBytes(this.#left, bytes);
    if (common.length > 0) this.owned.push({ owner, ranges: common });
    this.#left = withoutBytes(this.#left, common);
  }

  async searchVolume(volume: Volume): Promise<void> {
    const { place, pieces, obstacle = null } = volume;
    const [first] = pieces;
    if (first === undefined || commonBytes(this.#left, joinRanges(pieces)).length === 0) return;
    let content: string | null = null;
    try {
      if (obstacle !== null) throw new LookupFailure(obstacle);
      const probed = await contentOf(this.#programs, this.#image, first);
      content = probed?.type ?? null;
      if (content === 'LVM2_member' && place.volume === undefined)
        await this.#searchLvm(place, first);
      else if (probed !== null) await this.#searchContent(volume, probed);
    } catch (error) {
      // What was found before, also in other volumes, is kept.
      if (!(error instanceof LookupFailure)) throw error;
      this.notes.add(`not all files are named: ${error.message}`);
    }
    this.assign({ ...place, content, ...usedAs('unknown') }, joinRanges(pieces));
  }

  async #searchLvm(place: Volume['place'], { offset, length }: ByteRange): Promise<void> {
    const read = readerOf(this.#programs, this.#image);
    const volumes = await readLogicalVolumes((at, count) => read(offset + at, count), length);
    for (const { name, pieces, obstacle } of volumes) {
      const volume = { place: { ...place, volume: name }, pieces: moved(pieces, offset), obstacle };
      await this.searchVolume(volume);
    }
  }

  async #searchContent({ place, pieces }: Volume, { type, usage }: KnownContent): Promise<void> {
    const find = finderFor(type);
    if (usage === 'crypto')
      throw new LookupFailure(`${type} is encrypted, and the legs hold only its ciphertext`);
    if (usage === 'partitions' && (place.volume ?? place.partition) !== null)
      throw new LookupFailure(
        'a volume has a partition table of its own, as the disk of a guest does',
      );
    if (find === null && (usage === 'filesystem' || usage === 'raid'))
      throw new LookupFailure(`mirrorctl reads ext2 to ext4, XFS, btrfs and LVM, but not ${type}`);
    if (find === null) return;
    let end = 0;
    const spans = pieces.map(({ offset, length }) => {
      end += length;
      return { inMirror: { offset, length }, inVolume: { offset: end - length, length } };
    });
    const convert = (ranges: ByteRanges, from: Side, to: Side): ByteRanges =>
      joinRanges(
        spans.flatMap((one) =>
          moved(commonBytes(ranges, [one[from]]), one[to].offset - one[from].offset),
        ),
      );
    const found = new FoundUses(convert(this.#left, 'inMirror', 'inVolume'));
    const { fd, offsetBytes, isLive = false, mountPoints = [] } = this.#image;
    try {
      await find(
        this.#programs,
        { fd, pieces: moved(pieces, offsetBytes), isLive, mountPoints },
        found,
      );
    } finally {
      const ownerOf = (use: Use): Owner => ({ ...place, content: type, ...use });
      const owned = found.extents.map(({ use, ranges }) => {
        return { owner: ownerOf(use), ranges: convert(ranges, 'inVolume', 'inMirror') };
      });
      for (const one of owned) this.owned.push(one);
      this.#left = withoutBytes(this.#left, joinRanges(owned.flatMap(({ ranges }) => ranges)));
      for (const note of found.notes) this.notes.add(note);
      if (found.mayBeDamaged) this.damagedVolumes += 1;
    }
  }
}

type Side = 'inMirror' | 'inVolume';
type KnownContent = Extract<DeviceContent, { readonly kind: 'known' }>;

/** Null if blkid recognizes nothing. With the size, it ignores the ends of other partitions. */
async function contentOf(
  programs: Programs,
  { fd, offsetBytes }: Image,
  { offset, length }: ByteRange,
): Promise<KnownContent | null> {
  const place = [`--offset=${offsetBytes + offset}`, `--size=${length}`, '/dev/fd/3'];
  const words = ['--probe', '--output=udev', ...place];
  const content = parseProbe((await runLookup(programs, 'blkid', words, { fd })).text);
  return content?.kind === 'known' ? content : null;
}

export interface FoundPartition extends Partition {
  readonly content: KnownContent | null;
}

/** Empty without a partition table. Throws `LookupFailure`. */
export async function findPartitions(programs: Programs, image: Image): Promise<FoundPartition[]> {
  const found: FoundPartition[] = [];
  for (const partition of (await chooseTable(programs, image))?.partitions ?? []) {
    found.push({ ...partition, content: await contentOf(programs, image, partition) });
  }
  return found;
}

async function chooseTable(programs: Programs, image: Image): Promise<PartitionTable | null> {
  // The first sector of FAT or NTFS looks like an MBR, and mkfs may leave the end of an old GPT.
  const content = await contentOf(programs, image, { offset: 0, length: image.sizeBytes });
  if (content !== null && content.usage !== 'partitions') return null;
  const tables = await readPartitionTables(readerOf(programs, image), image.sizeBytes);
  for (const table of tables.length > 1 ? tables : []) {
    for (const partition of table.partitions) {
      if ((await contentOf(programs, image, partition)) !== null) return table;
    }
  }
  return tables[0] ?? null;
}

/** Reads in another process, which can be left behind if the leg hangs. */
function readerOf(programs: Programs, { fd, offsetBytes, sizeBytes }: Image): ReadBytes {
  return async (offset, length) => {
    const bytes = Buffer.alloc(length);
    if (offset < 0 || offset + length > sizeBytes) return bytes;
    const place = [`skip=${offsetBytes + offset}`, `count=${length}`];
    const words = ['if=/dev/fd/3', 'bs=64K', 'iflag=skip_bytes,count_bytes,fullblock', ...place];
    bytes.write((await runLookup(programs, 'dd', words, { fd })).text, 'latin1');
    return bytes;
  };
}

/** Returns a search for the owners of a range: in the order of their first bytes in it, each once. */
function indexOwners(owned: readonly OwnedBytes[]): (range: ByteRange) => Owner[] {
  const pieces = owned
    .flatMap(({ owner, ranges }) => {
      const key = JSON.stringify(owner);
      return ranges.map((range) => ({ range, owner, key, reach: 0 }));
    })
    .sort((one, other) => one.range.offset - other.range.offset);
  // Files can share bytes, so the ends of the pieces do not ascend, but their maximum so far does.
  for (const [index, piece] of pieces.entries())
    piece.reach = Math.max(pieces[index - 1]?.reach ?? 0, endOf(piece.range));
  const firstReaching = (offset: number): number => {
    let [low, high] = [0, pieces.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((pieces[middle]?.reach ?? 0) > offset) high = middle;
      else low = middle + 1;
    }
    return low;
  };
  return (wanted) => {
    const owners = new Map<string, Owner>();
    for (let at = firstReaching(wanted.offset); ; at += 1) {
      const piece = pieces[at];
      if (piece === undefined || piece.range.offset >= endOf(wanted)) return [...owners.values()];
      if (endOf(piece.range) > wanted.offset) owners.set(piece.key, piece.owner);
    }
  };
}
