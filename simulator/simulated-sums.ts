/**
 * Simulates the file of the checksums. The sum of a block is computed from the numbers in its sectors.
 */

import { type ByteRange, endOf, unitsOf } from '../src/core/byte-ranges.ts';
import { type Sum, ZERO_SUM } from '../src/core/sums.ts';
import { SECTOR_BYTES } from '../src/core/units.ts';
import { directoryRange, type FileParts } from '../src/engine/checksums/sum-directory.ts';
import { type Hash, type SumLayout, wholeBlocks } from '../src/engine/checksums/sum-layout.ts';
import type { Input } from '../src/engine/input.ts';
import type { SumsHeader } from '../src/schema/sums-header.ts';
import type { Scenario } from './scenario.ts';
import { SimulatedDevice } from './simulated-device.ts';

/** The data of a write that is in the wrong place, or should have been replaced. */
const STRAY_CONTENT = -5_000_000;
const WRITE_NUMBER_MAX = 500_000;

/** True for the data of a write, and for what the legs had at first. */
export const isOfClient = (content: number): boolean => Math.abs(content) < WRITE_NUMBER_MAX;

/** Has the sum of `content`, but tells the checks that no client may read it. */
export const strayContent = (content: number): number => STRAY_CONTENT + content;

/** Undoes `strayContent`. */
export const plainContent = (content: number): number =>
  isOfClient(content - STRAY_CONTENT) ? content - STRAY_CONTENT : content;

/** FNV-1a, made positive and odd, so that it is none of the special sums. */
function hashNumbers(numbers: Iterable<number>): number {
  let hash = 0x811c9dc5;
  for (const number of numbers) hash = Math.imul(hash ^ number, 0x01000193);
  return (hash & 0x3fffffff) * 2 + 1;
}

export const SIMULATED_HASH: Hash = hashNumbers;

/** `contents`: the sectors of whole blocks. */
export function sumsOf(
  { blockSectors, holeRegionsMax, freeSpace }: Scenario,
  contents: readonly number[],
): Sum[] {
  const hasZeroes = holeRegionsMax !== undefined || freeSpace !== undefined;
  const blocks = [...unitsOf({ offset: 0, length: contents.length }, blockSectors)];
  return blocks.map(({ offset, length }) => {
    const block = contents.slice(offset, offset + length).map(plainContent);
    const isHole = hasZeroes && block.every((content) => content === 0);
    return isHole ? ZERO_SUM : hashNumbers(block);
  });
}

/** Adds the sums of its payload to a write. Zeroes and discards also write their number here. */
export function withSums(
  input: Input,
  { scenario, sums }: { readonly scenario: Scenario; readonly sums: SimulatedSums | null },
): Input {
  if (sums === null || !('mayPunch' in input)) return input;
  const length = wholeBlocks(sums.layout, input).length / scenario.sectorBytes;
  return {
    ...input,
    sums: sumsOf(
      scenario,
      Array.from({ length }, () => input.request),
    ),
  };
}

export function layoutOf(scenario: Scenario, pageBlocks: number): SumLayout {
  const blockBytes = scenario.blockSectors * scenario.sectorBytes;
  const sizeBytes = scenario.sectorCount * scenario.sectorBytes;
  return { sizeBytes, blockBytes, pageBytes: pageBlocks * blockBytes };
}

const EMPTY_SECTOR = new Uint8Array(SECTOR_BYTES);

/** A file beside the state file that the engine writes in place. */
export class SimulatedFile {
  device: SimulatedDevice<Uint8Array>;

  constructor(device: SimulatedDevice<Uint8Array>) {
    this.device = device;
  }

  read({ offset, length }: ByteRange): Uint8Array {
    const bytes = new Uint8Array(length);
    for (const unit of unitsOf({ offset, length }, SECTOR_BYTES)) {
      const sector = this.device.read(unit.offset / SECTOR_BYTES);
      bytes.set(sector.subarray(0, unit.length), unit.offset - offset);
    }
    return bytes;
  }

  /** `lands` selects sectors by their position in `parts`. */
  write(parts: FileParts, write: number, lands: (index: number) => boolean): void {
    let index = 0;
    for (const { offset, bytes } of parts) {
      for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
        const content = new Uint8Array(SECTOR_BYTES);
        content.set(bytes.subarray(at, at + SECTOR_BYTES));
        if (lands(index)) this.device.write((offset + at) / SECTOR_BYTES, content, write);
        index += 1;
      }
    }
  }

  /** One of the `last` sectors gets zeroes, or a wrong byte. */
  tear(luck: number, last = 8): void {
    const { device } = this;
    const sector = device.sectorCount - 1 - (luck % Math.min(device.sectorCount, last));
    const flipped = device
      .read(sector)
      .map((byte, at) => (at === 4 * (luck % 3) ? byte ^ 2 : byte));
    device.corrupt(sector, luck % 5 === 0 ? EMPTY_SECTOR : flipped);
  }

  get contentKey(): string {
    return this.device.key((bytes) => (bytes === EMPTY_SECTOR ? '' : String(keyOf(bytes))));
  }
}

export class SimulatedSums extends SimulatedFile {
  readonly layout: SumLayout;
  /** Where the journal is. */
  place: ByteRange;
  /** Null before the first activation. */
  header: SumsHeader | null = null;
  /** The blocks that must have a sum, with the write that gave it (checksum-checker.ts). */
  guarded = new Map<number, number>();

  constructor(layout: SumLayout, journalSectors: number, device?: SimulatedDevice<Uint8Array>) {
    const first = Math.ceil(endOf(directoryRange(layout)) / SECTOR_BYTES);
    super(device ?? emptyFile(first + journalSectors));
    this.layout = layout;
    this.place = { offset: first * SECTOR_BYTES, length: journalSectors * SECTOR_BYTES };
  }

  clone(): SimulatedSums {
    const journalSectors = this.place.length / SECTOR_BYTES;
    const copy = new SimulatedSums(this.layout, journalSectors, this.device.clone());
    copy.place = this.place;
    copy.header = this.header;
    copy.guarded = new Map(this.guarded);
    return copy;
  }

  /** A table that is rewritten gets its journal at another place, with which the file ends. */
  moveJournal(place: ByteRange): void {
    if (place.offset === this.place.offset && place.length === this.place.length) return;
    const { contents } = this.device;
    const length = endOf(place) / SECTOR_BYTES;
    this.device = new SimulatedDevice(
      Array.from({ length }, (_, at) => contents[at] ?? EMPTY_SECTOR),
    );
    this.place = place;
  }

  erase(): void {
    this.device = emptyFile(this.device.sectorCount);
  }

  /** Equal for files that behave alike from now on. */
  get key(): string {
    return `${this.header?.isOpen} ${this.header?.activation} ${this.contentKey}`;
  }
}

const KEYS = new WeakMap<Uint8Array, number>();

function keyOf(sector: Uint8Array): number {
  const key = KEYS.get(sector) ?? hashNumbers(sector);
  KEYS.set(sector, key);
  return key;
}

export function emptyFile(sectors: number): SimulatedDevice<Uint8Array> {
  return new SimulatedDevice(Array.from({ length: sectors }, () => EMPTY_SECTOR));
}
