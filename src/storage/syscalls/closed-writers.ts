/**
 * Reports files that were open for writing and have been closed, with inotify(7). `fs.watch` does not
 * offer that event. Without inotify, nothing is reported.
 */
import fs from 'node:fs';
import { libc } from './libc.ts';

const IN_CLOSE_WRITE = 0x8;
const IN_CLOEXEC = 0x80000;
/** Of struct inotify_event. Events of a watched file have no name after it. */
const EVENT_BYTES = 16;
const EVENTS_MAX = 256;

export class ClosedWriters {
  #fd = libc().inotifyInit(fs.constants.O_NONBLOCK | IN_CLOEXEC);
  readonly #events = Buffer.alloc(EVENTS_MAX * EVENT_BYTES);

  /** The number by which `take` reports the file; negative: it cannot be watched. */
  add(path: string): Promise<number> {
    return new Promise((resolve) => {
      libc().inotifyAdd.async(this.#fd, path, IN_CLOSE_WRITE, (_, watch) => resolve(watch));
    });
  }

  /** Since the previous call. */
  take(): ReadonlySet<number> {
    const closed = new Set<number>();
    const length = libc().read(this.#fd, this.#events, this.#events.length);
    for (let at = 0; at < length; at += EVENT_BYTES + this.#events.readUInt32LE(at + 12)) {
      const isClose = (this.#events.readUInt32LE(at + 4) & IN_CLOSE_WRITE) !== 0;
      if (isClose) closed.add(this.#events.readInt32LE(at));
    }
    return closed;
  }

  close(): void {
    if (this.#fd >= 0) fs.closeSync(this.#fd);
    this.#fd = -1;
  }
}
