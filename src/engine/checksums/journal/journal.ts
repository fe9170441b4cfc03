/**
 * Makes the checksums survive a crash. The daemon and `leg serve` use it alike (DECISIONS.md):
 *
 *   beginWrite ─ zone durably open ─▶ legs written, sums recorded ─▶ endWrite ─▶ flush ─▶ zone closed
 *
 * If the file cannot be written, the journal is *void*: its owner records that, and it goes on in memory
 * until a retry succeeds.
 */
import { type ByteRange, type ByteRanges, NO_BYTES } from '../../../core/byte-ranges.ts';
import type { PageSource } from '../read-bases.ts';
import { Checkpoint } from './checkpoint.ts';
import type { JournalRing } from './journal-ring.ts';
import { JournalWriter } from './journal-writer.ts';
import { OpenZones, type ZoneWrite } from './open-zones.ts';

/** A void journal that has grown to this multiple of its ring gives up its oldest sums. */
const VOID_SHARE_MAX = 2;

/** What the journal needs from the engine or the server that uses it. */
export interface JournalOwner {
  /** The flush must call `zones.beginFlush` and `zones.endFlush`, and must not wait for the journal. */
  flushLegs(ended: (isFlushed: boolean) => void): void;
  /** `isVoid` has changed. After it has become true, writes wait until `recorded` is called. */
  recordVoid(recorded: () => void): void;
  /** The owner calls `advance` itself, after each batch of requests and results. */
  readonly advancesItself?: boolean;
}

export class Journal {
  readonly zones: OpenZones;
  /** The file may lack writes in any zone. */
  isVoid = false;
  readonly #ring: JournalRing;
  readonly #source: PageSource;
  readonly #writer: JournalWriter;
  readonly #checkpoint: Checkpoint;
  readonly #isWritable: boolean;
  #owner: JournalOwner | null = null;
  /** The ticket of the last record. */
  #recorded = 0;
  #isVoidRecorded = false;
  /** The file works again, and is about to have all records. */
  #isRecovering = false;
  #isAdvancing = false;
  #isAdvanceDue = false;
  #awaitingRoom: (() => void)[] = [];
  readonly #awaitingFailure = new Set<() => void>();

  /** `dropPage`: the sums of that page have changed without a record. */
  constructor(source: PageSource, isWritable: boolean, dropPage: (page: number) => void) {
    const { ring, layout } = source.content;
    this.#ring = ring;
    this.#source = source;
    this.#isWritable = isWritable;
    this.zones = new OpenZones(ring, layout);
    this.#writer = new JournalWriter(ring, source.file);
    this.#checkpoint = new Checkpoint(source, this.#writer, dropPage);
    this.#writer.setVoid(!isWritable);
    this.#writer.onWanted = () => this.#advanceSoon();
    this.#checkpoint.onProgress = () => this.#advanceSoon();
    this.#writer.onFailure = () => this.#fail();
    this.#checkpoint.onFailure = () => this.#fail();
    ring.keepCandidates();
  }

  attach(owner: JournalOwner): void {
    this.#owner = owner;
    this.#checkpoint.flushLegs = (ended) => owner.flushLegs(ended);
    this.#checkpoint.isPaused = false;
  }

  get isIdle(): boolean {
    return this.#source.file.isIdle && this.#checkpoint.isIdle;
  }

  get waitingCount(): number {
    return this.#writer.handedOver.waiters.length + this.#writer.durable.waiters.length;
  }

  /** New records would only wait in memory. */
  get isFull(): boolean {
    return this.#ring.usedShare >= 1 && this.#isWritable && !this.isVoid;
  }

  /** A checkpoint will soon end the older candidates of the blocks that a crash has left undecided. */
  get awaitsDecisions(): boolean {
    return this.#ring.kept.length > 0 && this.#checkpoint.isDue;
  }

  /** These bytes await a decision: their zones stay open, and the present candidates stay until none is left. */
  setUndecided(ranges: ByteRanges): void {
    this.zones.hold(ranges);
    if (ranges.length === 0) this.#ring.kept = NO_BYTES;
  }

  /** The legs may have lost writes that were not flushed, so the next flush must not end their candidates. */
  keepCandidates(): void {
    this.#ring.keepCandidates();
  }

  /** The table has appended a record. */
  noteRecord(): void {
    this.#recorded = this.#ring.changes;
  }

  /** Calls `start` when the legs may be written; usually immediately. Each write ends with `zones.endWrite`. */
  beginWrite(range: ByteRange, start: (write: ZoneWrite) => void): void {
    const write = this.zones.beginWrite(range);
    const writer = this.#writer;
    if (writer.has(writer.durable, write.ticket)) start(write);
    else writer.when(writer.durable, write.ticket, () => start(write));
  }

  /** As `beginWrite`, for a caller that waits itself until the ticket of the result is durable. */
  open(range: ByteRange): ZoneWrite {
    const write = this.zones.beginWrite(range);
    this.#writer.request(this.#writer.durable, write.ticket);
    return write;
  }

  /** Call it before the records of a write that is still in flight. No flush covers them until it has ended. */
  beginRecords(write: ZoneWrite): void {
    write.position = this.#ring.end;
  }

  /** Starts to store the records so far, and returns the ticket for `whenStored`. */
  store(isDurable: boolean): number {
    const writer = this.#writer;
    writer.request(isDurable ? writer.durable : writer.handedOver, this.#recorded);
    return this.#recorded;
  }

  isStored(ticket: number, isDurable: boolean): boolean {
    const writer = this.#writer;
    return writer.has(isDurable ? writer.durable : writer.handedOver, ticket);
  }

  /** Also calls `done` if the journal is void. */
  whenStored(ticket: number, isDurable: boolean, done: () => void): void {
    const writer = this.#writer;
    writer.when(isDurable ? writer.durable : writer.handedOver, ticket, done);
  }

  /** `done` gets false if the journal is void. */
  whenDurable(done: (isDurable: boolean) => void): void {
    this.whenStored(this.#recorded, true, () => done(!this.isVoid));
  }

  /** For the record of a void journal itself, which `whenDurable` would wait for. */
  whenDurableOrFailed(done: () => void): void {
    const once = (): void => {
      if (this.#awaitingFailure.delete(once)) done();
    };
    this.#awaitingFailure.add(once);
    if (this.isVoid) once();
    else this.whenDurable(once);
  }

  /** For work that can wait, such as a check that computes sums. */
  whenNotFull(done: () => void): void {
    if (this.isFull) this.#awaitingRoom.push(done);
    else done();
  }

  /**
   * Ends the use of the file, after the legs were flushed. One more sector says that all others are durable,
   * so that the next start can tell damage from the end of the journal. Wait for `isIdle` afterwards.
   */
  close(done: (isDurable: boolean) => void): void {
    const [ring, writer] = [this.#ring, this.#writer];
    this.zones.closeAll();
    writer.when(writer.durable, ring.changes, () => {
      this.#checkpoint.isPaused = true;
      const hasPlace = ring.lastSector + 1 < ring.tail + ring.sectorCount;
      if (!hasPlace || ring.isLastEmpty || this.isVoid) return done(!this.isVoid);
      ring.beginSector();
      writer.when(writer.durable, ring.changes, () => done(!this.isVoid));
    });
  }

  tick(now: number): void {
    if (!this.#isWritable) return;
    this.zones.tick(now);
    this.#writer.tick(now);
    this.#checkpoint.tick(now);
    if (this.isVoid) this.#tickVoid();
    this.#advanceSoon();
  }

  /** True while `tick` has work, so that it should be called about ten times a second. */
  get isActive(): boolean {
    const hasChanges = !this.#writer.has(this.#writer.durable, this.#ring.changes);
    return hasChanges || this.isVoid || this.zones.hasUnheld || !this.isIdle;
  }

  /** A loop, because an operation may end before it returns. */
  advance(): void {
    this.#isAdvanceDue = this.#isWritable;
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    while (this.#isAdvanceDue) {
      this.#isAdvanceDue = false;
      this.#checkpoint.advance();
      this.#writer.advance();
    }
    this.#isAdvancing = false;
    if (this.#owner?.advancesItself !== true) this.resumeWaiting();
  }

  /** Continues what waits for `whenNotFull`. */
  resumeWaiting(): void {
    if (this.#awaitingRoom.length === 0 || this.isFull) return;
    for (const resume of this.#awaitingRoom.splice(0)) resume();
  }

  #advanceSoon(): void {
    if (this.#isAdvancing || this.#owner?.advancesItself !== true) this.advance();
  }

  #fail(): void {
    this.#writer.fail();
    this.#isRecovering = false;
    const wasVoid = this.isVoid;
    this.isVoid = true;
    for (const resume of this.#awaitingFailure) resume();
    const recorded = (): void => this.#writer.setVoid(this.isVoid && !this.#isRecovering);
    if (wasVoid && this.#isVoidRecorded) recorded();
    if (wasVoid) return;
    this.#isVoidRecorded = false;
    this.#owner?.recordVoid(() => {
      this.#isVoidRecorded = true;
      recorded();
    });
  }

  #tickVoid(): void {
    const [ring, writer, checkpoint] = [this.#ring, this.#writer, this.#checkpoint];
    if (ring.usedShare >= VOID_SHARE_MAX) checkpoint.discardOlderHalf();
    if (writer.hasFailed || checkpoint.hasFailed || this.#isRecovering) return;
    this.#isRecovering = true;
    writer.setVoid(false);
    writer.when(writer.durable, ring.changes, () => {
      if (!this.#isRecovering) return;
      [this.isVoid, this.#isRecovering] = [false, false];
      this.#owner?.recordVoid(() => {});
    });
  }
}
