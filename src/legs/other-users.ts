/**
 * Finds out whether others can write to the open legs of this machine, or have done so. Locks and
 * O_EXCL exclude all that respect them, which loop devices do not.
 *
 * A loop device that comes and goes between two looks leaves two traces: it has written, and a
 * writer has closed the leg. A leg counts as written if both appear together, unless its file has
 * kept its time of modification.
 */
import { stat } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import type { DeviceRange } from '../storage/open/device-identity.ts';
import { backingFileOf } from '../storage/open/device-identity.ts';
import type { LoopUse } from '../storage/open/loop-watch.ts';
import { LoopWatch } from '../storage/open/loop-watch.ts';
import type { OpenDevice } from '../storage/open/open-device.ts';
import { pathOfDescriptor } from '../storage/open/side-flush.ts';
import { ClosedWriters } from '../storage/syscalls/closed-writers.ts';

/** The pause between looks, and so the time for which a leg that others have written may be read. */
export const LOOK_EVERY_MS = 1_000;
/** A file system that hangs must not delay what else a look finds. */
const ANSWER_MS_MAX = 500;
/** If both traces have appeared, a time of modification that comes late costs the leg. */
const VERDICT_MS_MAX = 3_000;
/** The kernel closes the backing file a moment after the loop device is gone. */
const CLOSE_MS_MAX = 2 * LOOK_EVERY_MS;

export class OtherUsers {
  readonly #loops = new LoopWatch();
  readonly #writers = new ClosedWriters();
  /** The numbers of `ClosedWriters` for each device. */
  readonly #watches = new WeakMap<OpenDevice, number[]>();
  #devices: readonly OpenDevice[] = [];
  #closed: ReadonlySet<number> = new Set();
  #unseen: { readonly path: string; readonly atMs: number; readonly look: number } | null = null;
  readonly #asked = new WeakSet<OpenDevice>();
  /** Counts the looks. */
  #look = 0;
  /**
   * The time of modification of each file, and the first and last look that have found it. The time
   * that a file had when its watch began counts as older than all looks.
   */
  readonly #times = new WeakMap<OpenDevice, { mtimeNs: bigint; first: number; last: number }>();

  /** One call at a time. `devices`: all that are in use. */
  async look(devices: readonly OpenDevice[]): Promise<void> {
    this.#devices = devices;
    this.#look += 1;
    // Before the loop devices, so that their counters include what a closed writer has done.
    this.#closed = this.#writers.take();
    const own = devices.map(({ identity }) => identity);
    const answers = [this.#loops.look(own), ...devices.map((device) => this.#watch(device))];
    this.#noteUnseen();
    const isSuspected = this.#closed.size > 0 && this.#unseen !== null;
    const [limit, limitMs] = [new AbortController(), isSuspected ? VERDICT_MS_MAX : ANSWER_MS_MAX];
    await Promise.race([
      Promise.all(answers),
      setTimeout(limitMs, null, { signal: limit.signal }).catch(() => {}),
    ]);
    limit.abort();
  }

  /** As of the last look. */
  findUse(device: OpenDevice, range: Omit<DeviceRange, 'identity'>): LoopUse | null {
    if (!this.#devices.includes(device)) return null;
    const own = this.#devices.map(({ identity }) => identity);
    const use = this.#loops.findUse({ ...range, identity: device.identity }, own);
    const wasClosed = this.#watches.get(device)?.some((watch) => this.#closed.has(watch));
    if (use?.hasWritten || !wasClosed || this.#unseen === null) return use;
    const { path, look } = this.#unseen;
    const times = this.#times.get(device);
    // The previous look may have read the time after the loop device had written.
    if (times?.last === this.#look && times.first < look - 1) return use;
    const text = `loop device ${path} (attached for a moment)`;
    return { text, path, isWritable: true, hasWritten: true, isAttached: false };
  }

  close(): void {
    this.#writers.close();
  }

  /** Remembers it for the next look in any case, however late that comes. */
  #noteUnseen(): void {
    const [[path], atMs, look] = [this.#loops.unseenWriters, performance.now(), this.#look];
    const known = this.#unseen;
    if (path !== undefined) this.#unseen = { path, atMs, look };
    else if (known !== null && known.look < look - 1 && atMs - known.atMs > CLOSE_MS_MAX)
      this.#unseen = null;
  }

  async #watch(device: OpenDevice): Promise<void> {
    const { kind, id } = device.identity;
    const backing = kind === 'block' ? backingFileOf(id.slice('block '.length)) : null;
    const files = [pathOfDescriptor(device.fd), ...(backing === null ? [] : [backing])];
    const timed = this.#readTime(device, files.at(-1) as string);
    if (!this.#watches.has(device)) {
      this.#watches.set(device, []);
      this.#watches.set(device, await Promise.all(files.map((file) => this.#writers.add(file))));
    }
    await timed;
  }

  /** One call at a time for each device, because each one that hangs occupies a thread. */
  async #readTime(device: OpenDevice, file: string): Promise<void> {
    if (this.#asked.has(device)) return;
    const last = this.#look;
    this.#asked.add(device);
    const found = await stat(file, { bigint: true }).catch(() => null);
    this.#asked.delete(device);
    if (!found?.isFile()) return;
    const before = this.#times.get(device);
    const isModified = before !== undefined && before.mtimeNs !== found.mtimeNs;
    const first = isModified ? this.#look : (before?.first ?? Number.NEGATIVE_INFINITY);
    this.#times.set(device, { mtimeNs: found.mtimeNs, first, last });
  }
}
