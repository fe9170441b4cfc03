/**
 * Makes flushes that are submitted together run side by side.
 *
 * Each flush needs a worker thread of the kernel. For each request the kernel wakes the first idle worker,
 * but that worker counts as idle until it has begun to run. So flushes that are submitted together all
 * wake the same one. When it blocks it asks for another worker (`create_worker_cb`), but in Linux 6.12
 * none comes, so it runs the flushes in turn.
 *
 * So each flush follows an empty request. When that has completed, its worker is busy with the flush, and
 * one more empty request wakes another worker, which continues with the queue:
 *
 *   worker 1   ├ empty ┼───── flush of leg 0 ─────┤
 *   worker 2            └▶ ├ empty ┼───── flush of leg 1 ─────┤
 *
 * Source: Linux io_wq_enqueue, io_acct_activate_free_worker and io_wq_dec_running in io_uring/io-wq.c.
 */
import { IOSQE_ASYNC, type IoUring, OPERATION } from './io-uring.ts';

type Ring = Pick<IoUring, 'prepare'>;

/** `release`: as from uname(2). No feature of the ring tells; Linux 7 is known to start the other worker. */
export function mayRunFlushesInTurn(release: string): boolean {
  return Number.parseInt(release, 10) < 7;
}

export class ParallelFlushes {
  readonly #ring: Ring;
  /** Flushes that no worker has reached yet. */
  #queued = 0;

  constructor(ring: Ring) {
    this.#ring = ring;
  }

  /** Must be called directly before a flush is prepared. */
  announce(): void {
    this.#queued += 1;
    this.#runOnWorker(() => {
      this.#queued -= 1;
      if (this.#queued > 0) this.#runOnWorker(() => {});
    });
  }

  #runOnWorker(ended: () => void): void {
    this.#ring.prepare(OPERATION.NOP | IOSQE_ASYNC, -1, 0, 0, 0, 0, ended);
  }
}
