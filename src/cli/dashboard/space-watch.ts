/** Finds out how full the file system on an attached mirror is, without ever waiting for it. */

import { statfs } from 'node:fs/promises';
import type { FileSystemSpace } from '../../schema/status/mirror-status.ts';

/** Each call keeps the file system busy for a moment, which would fail an `umount`. */
const ASK_EVERY_MS = 10_000;

export class SpaceWatch {
  #known: { readonly mountPoint: string; readonly space: FileSystemSpace } | null = null;
  /** Infinite during a call, because the file system may hang. */
  #nextAtMs = 0;

  /** Returns the last answer; undefined: there is none for this mount point. */
  look(mountPoint: string | null): FileSystemSpace | undefined {
    if (mountPoint !== null && performance.now() >= this.#nextAtMs) void this.#ask(mountPoint);
    return this.#known?.mountPoint === mountPoint ? this.#known.space : undefined;
  }

  async #ask(mountPoint: string): Promise<void> {
    this.#nextAtMs = Infinity;
    const found = await statfs(mountPoint).catch(() => null);
    this.#nextAtMs = performance.now() + ASK_EVERY_MS;
    this.#known = found && {
      mountPoint,
      space: {
        usedBytes: (found.blocks - found.bfree) * found.bsize,
        freeBytes: found.bavail * found.bsize,
      },
    };
  }
}
