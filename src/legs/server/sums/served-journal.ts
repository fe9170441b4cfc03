/** Runs the journal of a served leg, as the engine does for a mirror: its file, its clock and its flushes. */

import type { FileParts } from '../../../engine/checksums/sum-directory.ts';
import type { SumTable } from '../../../engine/checksums/sum-table.ts';
import type { OpenDevice } from '../../../io/open/open-device.ts';
import { formatErrno } from '../../../io/syscalls/io-error.ts';
import { sleep } from '../../../io/timers.ts';
import type { DataPath } from '../../data-path.ts';
import { SumsIo, type SumsStart } from '../../sums-io.ts';

/** A request may wait this long for the system disk. Then the journal is void. */
const FILE_MS_MAX = 3_000;
const TICK_MS = 50;
/** A disk that fails a flush is left alone for so long. */
const FLUSH_PAUSE_MS = 60_000;

export interface JournalHost {
  readonly path: Pick<DataPath, 'openBackend' | 'wakeWithin'>;
  /** Resolves with false if the leg could not be made durable. */
  flush(): Promise<boolean>;
  /** The journal has become void, or works again. Writes wait for the result. */
  recordVoid(isVoid: boolean): Promise<unknown>;
}

export class ServedJournal {
  readonly table: SumTable;
  readonly device: OpenDevice;
  readonly #io: SumsIo;
  readonly #host: JournalHost;
  /** Null: the journal has no work, so the process can sleep. */
  #timer: NodeJS.Timeout | null = null;
  /** Infinity while a flush is in flight. */
  #flushAt = 0;
  #isRetired = false;

  constructor(start: SumsStart, host: JournalHost) {
    this.#io = new SumsIo(start, FILE_MS_MAX, host.path.openBackend([], start.device));
    this.#host = host;
    this.device = start.device;
    this.table = this.#io.table;
    const { file } = this.table;
    file.emit = (effect) => {
      if (this.#isRetired) return file.ended(effect.operation, 'failed');
      if (this.#timer === null) this.#schedule(performance.now());
      this.#io.carryOut(effect, ({ operation, outcome }) => file.ended(operation, outcome));
    };
    this.#attach();
  }

  /** Null: the file works. */
  get problem(): string | null {
    const [{ journal, file, content }, { path }] = [this.table, this.device];
    if (journal.isVoid) return `cannot write ${path}: ${formatErrno(this.#io.failure ?? 'EIO')}`;
    if (file.lacksRoom) return `the file system of ${path} is nearly full`;
    return content.unreadable.size > 0 ? `cannot read parts of ${path}` : null;
  }

  /** Call it before the journal changes, which takes its time from the last tick. */
  wake(): void {
    if (this.#timer !== null) return;
    const now = performance.now();
    this.#schedule(now);
    this.table.journal.tick(now);
  }

  /** Resolves with true if they are durable. */
  write(parts: FileParts): Promise<boolean> {
    return new Promise((done) =>
      this.table.file.write('table', parts, (one) => done(one === 'ok')),
    );
  }

  /** Resolves with true when the file has all sums, and changes no more until the leg is used again. */
  async settle(): Promise<boolean> {
    const { journal } = this.table;
    if (journal.zones.hasUnheld) await this.#flush();
    await this.#untilIdle();
    const isDurable = await new Promise<boolean>((done) => journal.close(done));
    await this.#untilIdle();
    this.#attach();
    return isDurable;
  }

  /** The file is not used any more. Requests that wait for it go on. */
  retire(): void {
    this.#isRetired = true;
    this.wake();
  }

  #attach(): void {
    const { journal } = this.table;
    journal.attach({
      flushLegs: (ended) => void this.#flush().then(ended),
      recordVoid: (recorded) => {
        if (this.#isRetired) return recorded();
        this.#host.path.wakeWithin(0);
        void this.#host.recordVoid(journal.isVoid).then(recorded);
      },
    });
  }

  #schedule(now: number): void {
    this.#timer = setTimeout(() => this.#tick(), TICK_MS).unref();
    this.#host.path.wakeWithin(TICK_MS);
    this.#io.tick(now);
  }

  #tick(): void {
    const [{ journal }, now] = [this.table, performance.now()];
    this.#io.tick(now);
    journal.tick(now);
    if (journal.zones.wantsFlush && now >= this.#flushAt) void this.#flush();
    this.#timer = null;
    if (this.#isRetired ? !journal.isIdle : journal.isActive) this.#schedule(now);
  }

  async #flush(): Promise<boolean> {
    if (this.#isRetired) return false;
    const { zones } = this.table.journal;
    const point = zones.beginFlush();
    this.#flushAt = Infinity;
    // Promises would otherwise wait for the ring (io/uring/ring-loop.ts).
    this.#host.path.wakeWithin(0);
    const isFlushed = await this.#host.flush();
    this.#flushAt = isFlushed ? 0 : performance.now() + FLUSH_PAUSE_MS;
    this.wake();
    if (isFlushed) zones.endFlush(point);
    return isFlushed;
  }

  async #untilIdle(): Promise<void> {
    while (!this.table.journal.isIdle) await sleep(TICK_MS);
  }
}
