/**
 * Lets the mirrors of a state directory take turns with their scheduled checks. While a daemon checks,
 * it locks one file for each disk below its local legs; the kernel unlocks them when it dies.
 */

import path from 'node:path';
import { attempt } from '../../core/errors.ts';
import { disksHolding } from '../../io/open/device-holders.ts';
import { isFrozen } from '../../state-dir/frozen-directory.ts';
import { type MirrorLock, tryLock } from '../../state-dir/mirror-lock.ts';
import type { ActiveStore } from '../active-store.ts';

export class CheckTurn {
  readonly #activeStore: Pick<ActiveStore, 'request' | 'table' | 'isReadOnly'>;
  /** By the number of the disk. */
  readonly #locks = new Map<string, MirrorLock>();

  constructor(activeStore: Pick<ActiveStore, 'request' | 'table' | 'isReadOnly'>) {
    this.#activeStore = activeStore;
  }

  /**
   * True if a check that `isDue` may start. One that `isRunning` may have been started by a command, so
   * it takes the disks that are free, and does not wait for the others.
   */
  update(isRunning: boolean, isDue: boolean): boolean {
    // A read-only mirror has no schedule, and writes no files. A frozen directory would block.
    if (this.#activeStore.isReadOnly || isFrozen()) return false;
    const disks = isRunning || isDue ? this.#findDisks() : [];
    // In order, so that of two daemons that try at the same time one gets all.
    const hasAll = isRunning ? disks.map(this.#take).every(Boolean) : disks.every(this.#take);
    const mayStart = isDue && hasAll;
    if (!isRunning && !mayStart) this.release();
    return mayStart;
  }

  release(): void {
    for (const lock of this.#locks.values()) lock.release();
    this.#locks.clear();
  }

  #findDisks(): string[] {
    const { definition, devices } = this.#activeStore.table;
    return [...new Set(devices.slice(0, definition.legs.length).flatMap(disksHolding))].sort();
  }

  /** A file that cannot be made must not prevent checks. */
  readonly #take = (disk: string): boolean => {
    if (this.#locks.has(disk)) return true;
    const file = path.join(this.#activeStore.request.paths.stateDir, `.check-of-${disk}`);
    const lock = attempt(() => tryLock(file, 'activate'));
    if (lock.ok && lock.value !== null) this.#locks.set(disk, lock.value);
    return !lock.ok || lock.value !== null;
  };
}
