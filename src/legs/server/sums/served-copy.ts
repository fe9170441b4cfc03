/**
 * Keeps the copy of the checksums on a served leg (legs/sum-copies/).
 *
 * The export of a disk includes the room of the copy, so that a mirror which needs those bytes can have them.
 * Its label may tell of that too late. So a write to the room waits until the copy is given up, and the server
 * begins a copy only after a mirror has told it its present size.
 *
 * The copy is never sealed: a mirror may keep writing under the same label when the next server has started.
 */
import { between } from '../../../core/byte-ranges.ts';
import type { Backend, Done, Operation } from '../../../io/backend.ts';
import { copyPosition } from '../../../io/identity/copy-room.ts';
import {
  DISK_FILLED,
  eraseCopy,
  findLabelPlace,
  type LegRange,
  NO_LABEL,
} from '../../../io/identity/label-storage.ts';
import type { Idleness } from '../../../io/idleness.ts';
import type { LegLabel } from '../../../schema/leg-label.ts';
import { isPartial } from '../../../schema/partial-leg.ts';
import { type ChecksumCopy, noRoomForCopy } from '../../../schema/sums-copy.ts';
import type { CopyTarget } from '../../sum-copies/open-copy.ts';
import { type Snapshot, SumCopier } from '../../sum-copies/sum-copier.ts';
import type { SummedWrites } from './summed-writes.ts';

export interface CopyHost {
  range(): LegRange;
  /** The label on the leg; null if it has none, or must not be written now. */
  label(): LegLabel | null;
  writes(): SummedWrites;
  /** The file of the table. */
  file(): string;
  /** True if something else on this machine uses the disk from this byte on. */
  isUsedFrom(position: number): boolean;
  /** Calls `update`, which changes the stamp of a disk. */
  hideFromStamp(update: () => Promise<void>): Promise<void>;
  warn(text: string): void;
}

export class ServedCopy implements Backend {
  readonly prefetch: Backend['prefetch'];
  /** Where the room begins on a disk; undefined for an image. */
  readonly position: number | undefined;
  readonly #leg: Backend;
  readonly #host: CopyHost;
  readonly #copier: SumCopier;
  /** A write that ends behind this byte must wait until the copy is given up. */
  #guardedFrom: number;
  /** Not null since a mirror has written to the room. */
  #yielding: Promise<unknown> | null = null;
  /** In the last label that a mirror has sent to this process. */
  #offeredBytes: number | null = null;
  #tables = new WeakMap<object, number>();
  #tableCount = 0;

  constructor(leg: Backend, host: CopyHost) {
    const labelAt = findLabelPlace(host.range());
    this.position = labelAt === null ? undefined : copyPosition(labelAt);
    this.#guardedFrom = this.position ?? Infinity;
    this.#leg = leg;
    this.#host = host;
    this.prefetch = (index, offset, length) => leg.prefetch(index, offset, length);
    this.#copier = new SumCopier({
      findVersion: () => this.#findVersion(),
      findTargets: () => this.#findTargets(),
      takeSnapshot: () => this.#takeSnapshot(),
      around: (update) => (labelAt === null ? update() : host.hideFromStamp(update)),
      warn: (_, problem) => host.warn(`cannot copy the checksums to the leg: ${problem}`),
    });
  }

  get status(): ChecksumCopy {
    const label = this.#host.label();
    if (this.#yielding !== null) return noRoomForCopy(DISK_FILLED);
    if (label === null && this.#offeredBytes !== null) return noRoomForCopy(NO_LABEL);
    return this.#copier.statusOf(label?.leg ?? '');
  }

  submit(operation: Operation, done: Done): void {
    if (endOfWrite(operation) > this.#guardedFrom) this.#submitToRoom(operation, done);
    else this.#leg.submit(operation, done);
  }

  /** A mirror is about to write this label. */
  noteLabel({ sizeBytes }: LegLabel): void {
    if (sizeBytes === this.#offeredBytes) return;
    // The mirror has shrunk, or another one has begun.
    if (this.#guardedFrom === Infinity && sizeBytes <= (this.position ?? -1))
      [this.#guardedFrom, this.#yielding] = [this.position as number, null];
    if (sizeBytes > this.#guardedFrom) void this.#yieldRoom();
    this.#offeredBytes = sizeBytes;
    this.#copier.renew();
  }

  /** Resolves after `finish`. */
  run(idleness: Idleness): Promise<void> {
    return this.#copier.run(idleness);
  }

  /** For a leg that is to have no checksums. */
  async erase(): Promise<void> {
    const lengthBytes = this.#host.label()?.sizeBytes;
    if (lengthBytes === undefined || this.#yielding !== null) return;
    const erase = () => eraseCopy({ ...this.#host.range(), lengthBytes }).catch(() => {});
    await this.#copier.without(() => this.#host.hideFromStamp(erase));
  }

  /** `isFlushed`: the leg works, so its copy is updated a last time. */
  finish(isFlushed: boolean): Promise<void> {
    return this.#copier.finish(isFlushed ? this.#findTargets() : [], false);
  }

  #submitToRoom(write: Operation, done: Done): void {
    void this.#yieldRoom().then(() => this.#leg.submit(write, done));
  }

  /** Once the label includes the room, even what looks like a copy there is data of the mirror. */
  async #yieldRoom(): Promise<void> {
    const lengthBytes = this.position as number;
    const isOurs = (this.#host.label()?.sizeBytes ?? Infinity) <= lengthBytes;
    // Its turn comes after a write of the copy that is still in flight.
    const erase = async (): Promise<void> => {
      if (isOurs) await eraseCopy({ ...this.#host.range(), lengthBytes }, 'given up');
    };
    this.#yielding ??= this.#copier.without(erase).catch(() => {});
    await this.#yielding;
    this.#guardedFrom = Infinity;
  }

  #findVersion(): string | null {
    const { table } = this.#host.writes();
    if (table === null) return null;
    if (!this.#tables.has(table)) this.#tables.set(table, ++this.#tableCount);
    return `${this.#tables.get(table)} ${table.content.ring.end}`;
  }

  #findTargets(): CopyTarget[] {
    const label = this.#host.label();
    if (label === null || label.generation === 0 || isPartial(label) || this.#yielding !== null)
      return [];
    const range = { ...this.#host.range(), lengthBytes: label.sizeBytes };
    const mayUseDisk = (position: number, isOurs: boolean): boolean => {
      const isSizeKnown = isOurs || (this.#offeredBytes ?? Infinity) <= position;
      if (!isSizeKnown || position !== this.position || this.#host.isUsedFrom(position))
        return false;
      // If the mirror grows, it reads what the copy has left there.
      const room = between(position, this.#host.range().lengthBytes);
      if (!isOurs && room.length > 0) this.#host.writes().forget(room, () => {});
      return true;
    };
    return [{ leg: label.leg, range, mayUseDisk }];
  }

  #takeSnapshot(): Snapshot | null {
    const { table } = this.#host.writes();
    const file = this.#host.file();
    return table && { content: table.content, file, isOfServer: true, table, isSettled: false };
  }
}

function endOfWrite(operation: Operation): number {
  if (operation.kind === 'zero') return operation.offset + operation.length;
  return operation.kind === 'write' ? operation.offset + operation.from.length : 0;
}
