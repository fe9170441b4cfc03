/**
 * Follows the loop devices of this machine from one poll to the next: what they cover, and whether
 * they have written. Locks do not exclude them, so this is how a leg gets mounted while it is in use.
 *
 * A write counts only if it is certain that it went through a loop device over the leg: the device has
 * confirmed its file, and has had no other one meanwhile. One that no poll has seen is not noticed.
 *
 * A poll reads only /proc and /sys. The backing file of each loop device is identified once, in the
 * background, because its file system may hang.
 */

import type { BigIntStats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { SECTOR_BYTES } from '../../core/units.ts';
import {
  backingFileOf,
  blockNumberIn,
  type DeviceIdentity,
  type DeviceRange,
  deviceNumber,
  findOverlap,
  identityOf,
  readSysfs,
} from '../identity/device-identity.ts';
import { isBackedBy } from '../syscalls/loop-backing.ts';
import { within } from '../timers.ts';
import { describeBlockHolder, isAttachedLoop, namesIn } from './device-holders.ts';

/** A file system that hangs must not delay what else a poll finds. */
const ANSWER_MS_MAX = 500;

/** A loop device that covers bytes of a range. */
export interface LoopUse {
  /** For example `loop device /dev/loop3 (mounted at /mnt)`. */
  readonly text: string;
  readonly path: string;
  /** False also if the device has not confirmed its file. */
  readonly isWritable: boolean;
  /** It may have written outside the range. */
  readonly hasWritten: boolean;
  /** False: it was detached since the previous poll. */
  readonly isAttached: boolean;
}

interface Counter {
  /** As 7:3. */
  readonly number: string;
  /** Sectors written and discarded. It is kept when the device is detached, but not when it is removed. */
  readonly writes: number;
}

interface Attachment {
  readonly name: string;
  readonly number: string;
  readonly file: string;
  /** The kernel gives each attachment another `diskseq`; null before Linux 5.15. */
  readonly sequence: string | null;
  readonly isWritable: boolean;
  /** The value of the counter from which on all writes are those of this attachment. */
  writesBefore: number;
  hasWritten: boolean;
  /** What the path leads to; null: not identified yet, or not visible to this process. */
  backing: DeviceIdentity | null;
  /** Whether the device says that `backing` is its file; null: it was not asked yet. */
  answer: 'yes' | 'none' | null;
  offsetBytes: number;
  lengthBytes: number;
  isAttached: boolean;
}

export class LoopWatch {
  #sequences = readSequences();
  #counters = readCounters();
  /** The counters by which the last update has judged the attachments. */
  #counted = this.#counters;
  #attachments: Attachment[] = [];
  #own: readonly DeviceIdentity[] = [];
  /** The result of `readSign` before the last update. */
  #sign: string | null = null;

  /** Reads the state of all loop devices; calls must not overlap. `own`: the devices in use. */
  async poll(own: readonly DeviceIdentity[], limitMs: number = ANSWER_MS_MAX): Promise<void> {
    this.#own = own;
    const added = this.#hasNews() ? this.#update() : [];
    // Other loop devices are not opened, because that would delay their detachment.
    const unasked = this.#attachments.filter(
      ({ answer, backing }) => answer === null && backing !== null && sharesStorage(backing, own),
    );
    const asked = [...added, ...unasked];
    await within(limitMs, () => Promise.all(asked.map((one) => identify(one, own))));
  }

  /** An update reads several files for each disk of the machine, and this usually only two. */
  #hasNews(): boolean {
    const before = this.#sign;
    this.#sign = readSign();
    if (before === null || before !== this.#sign) return true;
    return this.#attachments.some(({ name, isAttached, backing }) => {
      if (!isAttached) return true;
      if (backing === null || !sharesStorage(backing, this.#own)) return false;
      const writes = writesIn(readSysfs(`/sys/block/${name}/stat`) ?? '');
      return writes !== this.#counted.get(name)?.writes;
    });
  }

  /** Reads the attachments and their counters from the kernel. Returns the new attachments. */
  #update(): Attachment[] {
    const [countersBefore, sequencesBefore] = [this.#counters, [...this.#sequences.values()]];
    const known = this.#attachments.filter((one) => one.isAttached);
    // The counters are read twice, so that no attachment begins or ends unseen within what is counted.
    const counters = readCounters();
    this.#counted = counters;
    this.#sequences = readSequences();
    const attached = [...counters].flatMap(([name, { number }]) => {
      const found = readAttachment(name, number, countersBefore.get(name)?.writes ?? 0);
      if (found === null) return [];
      const same = known.find((one) => isSameAttachment(one, found));
      const { offsetBytes, lengthBytes } = found;
      return [same === undefined ? found : Object.assign(same, { offsetBytes, lengthBytes })];
    });
    this.#counters = readCounters();
    const added = attached.filter((one) => !known.includes(one));
    this.#attachments = [...known, ...added];
    for (const one of this.#attachments) {
      one.isAttached = attached.includes(one);
      const hasStayed = one.isAttached && known.includes(one);
      const writes = counters.get(one.name)?.writes ?? 0;
      // The device was removed, and may have been created again.
      if (writes < one.writesBefore) one.writesBefore = 0;
      if (hasStayed || this.#wasAlone(one, sequencesBefore)) {
        one.hasWritten ||= writes > one.writesBefore;
      } else one.writesBefore = this.#counters.get(one.name)?.writes ?? 0;
    }
    return added;
  }

  /** True if the loop device of `attachment` has had no other one since the previous poll. */
  #wasAlone(attachment: Attachment, sequencesBefore: readonly number[]): boolean {
    const { name, isAttached } = attachment;
    if (this.#attachments.some((one) => one.name === name && one !== attachment)) return false;
    const sequence = Number((isAttached ? attachment.sequence : this.#sequences.get(name)) ?? NaN);
    return !mayHideAttachment(sequence, sequencesBefore, [...this.#sequences.values()]);
  }

  /**
   * The most harmful loop device over `range` at the last poll. Loop devices that the devices in use
   * consist of are ignored.
   */
  findUse(range: DeviceRange): LoopUse | null {
    const ignored = new Set(this.#own.flatMap((identity) => this.#loopsBelow(identity)));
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
    const number = blockNumberIn(identity.id);
    const numbers = [number, readSysfs(`/sys/dev/block/${number}/../dev`)];
    const loops = this.#attachments.filter((one) => one.isAttached && numbers.includes(one.number));
    return loops.flatMap((one) => [one, ...this.#loopsBelow(one.backing)]);
  }
}

/**
 * Whether a device that has the `diskseq` `sequence` now may have been attached and detached between two
 * polls, which found the numbers `before` and `present` on all disks. Linux takes them from one counter,
 * at each attachment and detachment, so that leaves two numbers that no disk has.
 */
export function mayHideAttachment(
  sequence: number,
  before: readonly number[],
  present: readonly number[],
): boolean {
  const last = Math.max(0, ...before);
  const taken = present.filter((one) => one > last && one < sequence);
  return Number.isNaN(sequence) || sequence - last - 1 - taken.length >= 2;
}

/**
 * Changes with each attachment and detachment; null: unknown. The count of uevents alone would miss
 * attachments on Linux 5.19 to 6.14, and the list of devices that have a size would miss an exchange.
 */
function readSign(): string | null {
  const [uevents, devices] = ['/sys/kernel/uevent_seqnum', '/proc/partitions'].map(readSysfs);
  return uevents === null || devices === null ? null : `${uevents}\n${devices}`;
}

/** The `diskseq` of all disks, by name. */
function readSequences(): ReadonlyMap<string, number> {
  return new Map(
    namesIn('/sys/block').flatMap((name) => {
      const sequence = readSysfs(`/sys/block/${name}/diskseq`);
      return sequence === null ? [] : [[name, Number(sequence)] as const];
    }),
  );
}

/**
 * The counters of all loop devices, by name. Documentation/admin-guide/iostats.rst: the 7th and
 * 14th value after the name.
 */
function readCounters(): ReadonlyMap<string, Counter> {
  const lines = (readSysfs('/proc/diskstats') ?? '').matchAll(/^ *(\d+) +(\d+) (loop\d+) (.*)$/gm);
  return new Map(
    [...lines].map(([, major, minor, name = '', values = '']) => {
      return [name, { number: `${major}:${minor}`, writes: writesIn(values) }];
    }),
  );
}

function writesIn(statistics: string): number {
  const values = statistics.split(/\s+/);
  return Number(values[6]) + Number(values[13] ?? 0);
}

function readAttachment(name: string, number: string, writesBefore: number): Attachment | null {
  const read = (attribute: string): string | null => readSysfs(`/sys/block/${name}/${attribute}`);
  const file = isAttachedLoop(name) ? read('loop/backing_file') : null;
  if (file === null) return null;
  return {
    name,
    number,
    file,
    sequence: read('diskseq'),
    isWritable: read('ro') !== '1',
    writesBefore,
    hasWritten: false,
    backing: null,
    answer: null,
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

function sharesStorage({ storage }: DeviceIdentity, own: readonly DeviceIdentity[]): boolean {
  return own.some((one) => one.storage === storage);
}

async function identify(attachment: Attachment, own: readonly DeviceIdentity[]): Promise<void> {
  // One call at a time for each device, because each one that hangs occupies a thread.
  attachment.backing = null;
  const found = await statDownwards(attachment.file);
  const backing = found && identityOf(found);
  if (backing !== null && sharesStorage(backing, own)) {
    const isBacked = await askDownwards(`/dev/${attachment.name}`, attachment.file, own);
    if (isBacked === false) return;
    attachment.answer = isBacked ? 'yes' : 'none';
  }
  attachment.backing = backing;
}

/** As `isBackedBy`. If `file` is a loop device that is not in use itself, it is asked too. */
async function askDownwards(
  device: string,
  file: string,
  own: readonly DeviceIdentity[],
): Promise<boolean | null> {
  const found = await stat(file, { bigint: true }).catch(() => null);
  const isBacked = found && (await isBackedBy(device, found));
  if (!isBacked || !found?.isBlockDevice()) return isBacked;
  const number = deviceNumber(found.rdev);
  const below = own.some(({ id }) => id === `block ${number}`) ? null : backingFileOf(number);
  return below === null || (await askDownwards(file, below, own));
}

/** Also waits for the files below a block device, for which `identityOf` would block the thread. */
async function statDownwards(file: string): Promise<BigIntStats | null> {
  const found = await stat(file, { bigint: true }).catch(() => null);
  const below = found?.isBlockDevice() ? backingFileOf(deviceNumber(found.rdev)) : null;
  if (below !== null) await statDownwards(below);
  return found;
}

function covers({ backing, offsetBytes, lengthBytes }: Attachment, range: DeviceRange): boolean {
  if (backing === null) return false;
  return findOverlap([{ identity: backing, offsetBytes, lengthBytes }, range]) !== null;
}

function describeUse({ name, number, isAttached, answer, ...loop }: Attachment): LoopUse {
  const path = `/dev/${name}`;
  const isWritable = loop.isWritable && answer === 'yes';
  const notes = [
    isAttached ? describeBlockHolder(number) : null,
    answer === 'yes' ? null : 'judging by the path of its file',
  ].filter((note) => note !== null);
  const device = `${loop.isWritable ? '' : 'read-only '}loop device ${path}`;
  const text = notes.length === 0 ? device : `${device} (${notes.join('; ')})`;
  return { text, path, isWritable, hasWritten: isWritable && loop.hasWritten, isAttached };
}
