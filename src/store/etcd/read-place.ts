/** Tells the attacher where the mirror is, and writes the key `next` for it and for the daemon. */

import { leasesIn } from '../../cluster/rules/lease-times.ts';
import { RESERVED } from '../../cluster/rules/node-session.ts';
import { PLACE_KEYS, placeOf } from '../../cluster/rules/succession.ts';
import { type Answer, isAsIn } from '../../cluster/rules/transaction.ts';
import { RESERVATION_SECONDS } from '../../core/time-limits.ts';
import type { Placement, PlaceReader } from '../../daemon/attach/promoter.ts';
import { settingsOf, withShared } from '../../schema/settings/setting-rules.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { nodeName, ownNodeIn } from './node-name.ts';
import { readShared } from './shared-settings.ts';
import type { StoredMirror } from './stored-mirror.ts';

/** Reserves the mirror for `node`, unless it has changed hands since `snapshot`, which has read `PLACE_KEYS`. */
export async function reserve(stored: StoredMirror, snapshot: Answer, node: string): Promise<void> {
  await stored.commitLeased(RESERVATION_SECONDS, {
    compares: [isAsIn(snapshot, 'alone'), isAsIn(snapshot, RESERVED.key)],
    puts: [{ ...RESERVED, value: node, isLeased: true }],
  });
}

export class PlaceInEtcd implements PlaceReader {
  readonly #paths: StatePaths;
  readonly #stored: StoredMirror;

  constructor(paths: StatePaths, stored: StoredMirror) {
    this.#paths = paths;
    this.#stored = stored;
  }

  async read(): Promise<Placement> {
    const { snapshot, pairs } = await readShared(this.#paths, this.#stored);
    const { run, lease } = settingsOf(withShared([], pairs));
    const [leaseSeconds = lease] = leasesIn(snapshot).values();
    return { place: placeOf(snapshot, ownNodeIn(snapshot, this.#paths)), units: run, leaseSeconds };
  }

  async awaitRestart(): Promise<void> {
    const snapshot = await this.#stored.commit({ reads: PLACE_KEYS });
    const isHere = placeOf(snapshot, ownNodeIn(snapshot, this.#paths)) === 'here';
    // Otherwise the session may be that of the next daemon, and nothing would end the reservation.
    const isDead = findDaemon(this.#paths, this.#stored.name) === null;
    if (isHere && isDead) await reserve(this.#stored, snapshot, nodeName(this.#paths));
  }

  async cancelMove(): Promise<void> {
    await this.#stored.commit({ deletes: [RESERVED] });
  }
}
