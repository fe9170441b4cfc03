/**
 * Checks that what is not known is compared: where imported legs of one generation differ, or a leg
 * was used directly, each version stays until a client, the administrator or a checksum decides.
 */
import type { ByteRange } from '../../src/core/byte-ranges.ts';
import { endOf } from '../../src/core/byte-ranges.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { valueAt } from './disasters.ts';
import type { File } from './machine/files.ts';
import { PAGE, SECTOR, unitsIn } from './machine/files.ts';
import type { Kernel } from './machine/kernel.ts';
import { Violation } from './steps.ts';

/** They are no fault, and decide nothing. */
const CALM = /^(read .*|sleep .*|flush|check m|activate m --detach|deactivate m|save-state .*)$/;

interface Version {
  readonly offset: number;
  readonly value: number;
  readonly path: string;
  /** Written by another program, so an older sum may speak against it. */
  readonly isForeign?: true;
}

/** The offsets of the sectors in which readable legs differ. */
export function findDiffering(kernel: Kernel, paths: readonly string[], bytes: number): number[] {
  const files = paths.map((path) => kernel.files.get(path) as File);
  return unitsIn(0, bytes, SECTOR)
    .map((sector) => sector * SECTOR)
    .filter((offset) => {
      const values = files.map((file) => valueAt(file, offset)).filter(Number.isInteger);
      return new Set(values).size > 1;
    });
}

export class Differences {
  readonly #kernel: Kernel;
  #versions: Version[] = [];
  /** Only calm steps have followed the import of legs that work. */
  #isCalm = false;
  /** Of legs that were equal at the import. */
  #writeCounts = new Map<string, number>();
  /** By offset. */
  readonly #served = new Map<number, number>();

  constructor(kernel: Kernel) {
    this.#kernel = kernel;
  }

  get mustServe(): boolean {
    return this.#isCalm;
  }

  /** `peers`: the legs of the newest generation. */
  imported(peers: readonly string[], { sizeBytes, legs }: MirrorStatus): void {
    const differing = findDiffering(this.#kernel, peers, sizeBytes);
    this.#versions = differing.flatMap((offset) =>
      peers
        .map((path) => ({ path, offset, value: this.#valueOn(path, offset) }))
        .filter(({ value }) => !Number.isNaN(value)),
    );
    const works = ({ unreadable, isFull }: File): boolean => unreadable.size === 0 && !isFull;
    this.#isCalm = peers.length === legs.length && peers.every((one) => works(this.#fileOf(one)));
    const equal = differing.length === 0 ? peers : [];
    this.#writeCounts = new Map(equal.map((path) => [path, this.#fileOf(path).writeCount]));
  }

  /** Another program has written to a leg, and the mirror can tell. */
  used(path: string, { offset }: ByteRange): void {
    const value = this.#valueOn(path, offset);
    if (!Number.isNaN(value)) this.#versions.push({ path, offset, value, isForeign: true });
  }

  beginStep(words: readonly string[]): void {
    this.#isCalm &&= CALM.test(words.join(' '));
  }

  /** A write, a fault or a decision has ended the versions in `range`. */
  release(range: ByteRange): void {
    this.#versions = this.#versions.filter(
      ({ offset }) => offset < range.offset || offset >= endOf(range),
    );
  }

  /** The administrator has agreed to overwrite `legs`; with `isRepair`, also each block that fails its checksum. */
  confirm(legs: readonly string[], isRepair: boolean): void {
    this.#versions = this.#versions.filter(
      ({ path, isForeign }) => !legs.includes(path) && !(isForeign && isRepair),
    );
  }

  checkQuestion(question: string): void {
    if (this.#isCalm) throw new Violation('not compared', `after an import: ${question}`);
  }

  checkRead(range: ByteRange, data: Uint8Array): void {
    const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
    for (const { offset } of this.#isCalm ? this.#undecided() : []) {
      if (offset < range.offset || offset >= endOf(range)) continue;
      const value = bytes.readInt32LE(offset - range.offset);
      if ((this.#served.get(offset) ?? value) !== value) {
        throw new Violation('not compared', `two reads of byte ${offset} differ`);
      }
      this.#served.set(offset, value);
    }
  }

  #refuseOverwritten(status: MirrorStatus): void {
    const paths = status.legs.map(({ path }) => path);
    // A leg that has left keeps its data.
    for (const { path, offset } of this.#versions) {
      const block = { offset: offset - (offset % PAGE), length: PAGE };
      if (!paths.includes(path) || offset >= status.sizeBytes) this.release(block);
    }
    // Checksums survive an import, and may replace planted damage, which is negative, by good data.
    const isHealed = ({ offset, value }: Version): boolean =>
      value < 0 &&
      status.checksums !== null &&
      !paths.some((one) => this.#valueOn(one, offset) < 0);
    this.#versions = this.#versions.filter((version) => !isHealed(version));
    for (const { path, offset, value } of this.#versions) {
      if (paths.some((one) => this.#valueOn(one, offset) === value)) continue;
      const text = `byte ${offset} of ${path} was overwritten, but nothing has proved it wrong`;
      throw new Violation('not compared', text);
    }
  }

  observe(status: MirrorStatus): void {
    this.#refuseOverwritten(status);
    for (const [path, count] of this.#isCalm ? this.#writeCounts : []) {
      if (this.#fileOf(path).writeCount === count) continue;
      throw new Violation('not compared', `${path} was written, but the legs were equal`);
    }
    const [open] = this.#undecided();
    if (open && status.active && status.health === 'ok' && status.activity === 'idle') {
      throw new Violation('not compared', `the mirror is ok, but byte ${open.offset} differs`);
    }
  }

  #undecided(): Version[] {
    return this.#versions.filter(({ offset, value }, at) => {
      const next = this.#versions[at + 1];
      return next?.offset === offset && next.value !== value;
    });
  }

  /** One bad sector makes its whole page unreadable, which the mirror then rewrites. */
  #valueOn(path: string, offset: number): number {
    const file = this.#fileOf(path);
    const page = offset - (offset % PAGE);
    const isBad = unitsIn(page, page + PAGE, SECTOR).some((sector) => file.unreadable.has(sector));
    return isBad ? Number.NaN : valueAt(file, offset);
  }

  #fileOf(path: string): File {
    return this.#kernel.files.get(path) as File;
  }
}
