/**
 * Follows the loop devices of this machine from one look to the next: what they cover, and whether
 * they have written. Locks do not exclude them, so this is how a leg gets mounted while it is in use.
 *
 * A look reads only /proc and /sys. The backing file of each loop device is identified once, in the
 * background, because its file system may hang.
 */
import fs from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { SECTOR_BYTES } from '../../units.ts';
import { isBackedBy } from '../syscalls/loop-backing.ts';
import { describeBlockHolder } from './device-holders.ts';
import type { DeviceIdentity, DeviceRange } from './device-identity.ts';
import {
  backingFileOf,
  deviceNumber,
  findOverlap,
  identityOf,
  readSysfs,
} from './device-identity.ts';

/** A loop device that covers bytes of a range. */
export interface LoopUse {
  /** For example `loop device /dev/loop3 (mounted at /mnt)`. */
  readonly text: string;
  readonly path: string;
  readonly isWritable: boolean;
  /** Also if that is unknown. It may have written outside the range. */
  readonly hasWritten: boolean;
  /** False: it was detached since the previous look. */
  readonly isAttached: boolean;
}

interface Counter {
  /** As 7:3. */
  readonly number: string;
  /** Changes with each write and discard, and is kept when the device is detached. */
  readonly writes: string;
}

interface Attachment {
  readonly name: string;
  readonly number: string;
  readonly file: string;
  /** The kernel gives each attachment another `diskseq`; null before Linux 5.15. */
  readonly sequence: string | null;
  readonly isWritable: boolean;
  /** At the last look before it was attached; null: writes are not counted. */
  writesBefore: string | null;
  /** Null: not identified yet, or not visible to this process. */
  backing: DeviceIdentity | null;
  offsetBytes: number;
  lengthBytes: number;
  isAttached: boolean;
}

const NO_WRITES = '0:0';

export class LoopWatch {
  #counters = readCounters();
  #attachments: Attachment[] = [];
  /**
   * Those that have written since the previous look, but were attached at neither. `look` sets it
   * before it waits.
   */
  unseenWriters: readonly string[] = [];

  /** Resolves when new backing files are identified, which may be never. `own`: devices in use. */
  async look(own: readonly DeviceIdentity[]): Promise<void> {
    const [before, known] = [this.#counters, this.#attachments.filter((one) => one.isAttached)];
    // First, so that writes of a device that is attached meanwhile count at the next look.
    this.#counters = readCounters();
    const attached = [...this.#counters].flatMap(([name, { number }]) => {
      const found = readAttachment(name, number, before.get(name)?.writes ?? NO_WRITES);
      if (found === null) return [];
      const same = known.find((one) => isSameAttachment(one, found));
      const { offsetBytes, lengthBytes } = found;
      return [same === undefined ? found : Object.assign(same, { offsetBytes, lengthBytes })];
    });
    for (const one of known) one.isAttached = attached.includes(one);
    const added = attached.filter((one) => !known.includes(one));
    this.#attachments = [...known, ...added];
    this.unseenWriters = [...this.#counters]
      .filter(([name, { writes }]) => writes !== (before.get(name)?.writes ?? NO_WRITES))
      .filter(([name]) => !this.#attachments.some((one) => one.name === name))
      .map(([name]) => `/dev/${name}`);
    await Promise.all(added.map((one) => identify(one, own)));
  }

  /** The most harmful one. `own`: devices in use; the loop devices that they consist of are ignored. */
  findUse(range: DeviceRange, own: readonly DeviceIdentity[]): LoopUse | null {
    const ignored = new Set(own.flatMap((identity) => this.#loopsBelow(identity)));
    const uses = this.#attachments
      .filter((one) => !ignored.has(one) && covers(one, range))
      .map(describeUse);
    const harm = (use: LoopUse): number =>
      2 * (Number(use.isWritable) + Number(use.hasWritten)) + Number(use.isAttached);
    const lasting = uses.filter(({ isAttached, hasWritten }) => isAttached || hasWritten);
    return lasting.sort((one, other) => harm(other) - harm(one))[0] ?? null;
  }

  #loopsBelow(identity: DeviceIdentity | null): Attachment[] {
    if (identity?.kind !== 'block') return [];
    const number = identity.id.slice('block '.length);
    const numbers = [number, readSysfs(`/sys/dev/block/${number}/../dev`)];
    const loops = this.#attachments.filter((one) => one.isAttached && numbers.includes(one.number));
    return loops.flatMap((one) => [one, ...this.#loopsBelow(one.backing)]);
  }
}

/** By name. Documentation/admin-guide/iostats.rst: the 7th and 14th value after the name. */
function readCounters(): ReadonlyMap<string, Counter> {
  const lines = (readSysfs('/proc/diskstats') ?? '').matchAll(/^ *(\d+) +(\d+) (loop\d+) (.*)$/gm);
  return new Map(
    [...lines].map(([, major, minor, name = '', values = '']) => {
      return [name, { number: `${major}:${minor}`, writes: writesIn(values) }];
    }),
  );
}

function writesIn(statistics: string): string {
  const values = statistics.split(/\s+/);
  return `${values[6]}:${values[13] ?? 0}`;
}

function readAttachment(name: string, number: string, writesBefore: string): Attachment | null {
  const read = (attribute: string): string | null => readSysfs(`/sys/block/${name}/${attribute}`);
  const file = fs.existsSync(`/sys/block/${name}/loop`) ? read('loop/backing_file') : null;
  if (file === null) return null;
  return {
    name,
    number,
    file,
    sequence: read('diskseq'),
    isWritable: read('ro') !== '1',
    writesBefore,
    backing: null,
    offsetBytes: Number(read('loop/offset')),
    lengthBytes: Number(read('size')) * SECTOR_BYTES,
    isAttached: true,
  };
}

function isSameAttachment(known: Attachment, found: Attachment): boolean {
  if (known.name !== found.name || known.sequence !== found.sequence) return false;
  // The backing file may be renamed or deleted.
  return known.file === found.file || (known.sequence !== null && known.backing !== null);
}

async function identify(attachment: Attachment, own: readonly DeviceIdentity[]): Promise<void> {
  const { name, file } = attachment;
  const isCounted = await readFile(`/sys/block/${name}/queue/iostats`, 'utf8').catch(() => '');
  if (isCounted.startsWith('0')) attachment.writesBefore = null;
  const found = await statDownwards(file);
  const backing = found && identityOf(found);
  // Other loop devices are not opened, because that would delay their detachment.
  const isLeg = own.some(({ storage }) => storage === backing?.storage);
  if (isLeg && found?.isFile() && (await isBackedBy(`/dev/${name}`, found)) === false) return;
  attachment.backing = backing;
}

/** Also waits for the files below a block device, for which `identityOf` would block the thread. */
async function statDownwards(file: string): Promise<fs.BigIntStats | null> {
  const found = await stat(file, { bigint: true }).catch(() => null);
  const below = found?.isBlockDevice() ? backingFileOf(deviceNumber(found.rdev)) : null;
  if (below !== null) await statDownwards(below);
  return found;
}

function covers({ backing, offsetBytes, lengthBytes }: Attachment, range: DeviceRange): boolean {
  if (backing === null) return false;
  return findOverlap([{ identity: backing, offsetBytes, lengthBytes }, range]) !== null;
}

function describeUse({ name, number, ...loop }: Attachment): LoopUse {
  const { isWritable, isAttached, writesBefore } = loop;
  const statistics = readSysfs(`/sys/block/${name}/stat`);
  const hasWritten = isWritable && (statistics === null || writesIn(statistics) !== writesBefore);
  const holder = isAttached ? describeBlockHolder(number) : null;
  const path = `/dev/${name}`;
  const text = `${isWritable ? '' : 'read-only '}loop device ${path}`;
  const facts = { path, isWritable, hasWritten, isAttached };
  return { ...facts, text: holder === null ? text : `${text} (${holder})` };
}
