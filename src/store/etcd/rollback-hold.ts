/**
 * Keeps a mirror in etcd on one machine during a rollback, through the key `next`, which standbys and
 * attachers obey:
 *
 *   `rollback`        leased. The attacher stops the units and removes the disk; nothing is written yet
 *   `rollback NODE`   not leased, so it outlasts each crash. Only NODE takes the mirror, and there
 *                     NAME.rollback keeps the clients out
 */

import {
  heldFor,
  holderIn,
  isForRollback,
  RESERVED,
  ROLLBACK_BEGINS,
} from '../../cluster/rules/reservation.ts';
import { PLACE_KEYS } from '../../cluster/rules/succession.ts';
import { all, find, isAsIn, isMissing, key } from '../../cluster/rules/transaction.ts';
import { type Advice, command, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { findRollback, rollbackRecord } from '../../state-dir/rollback-file.ts';
import type { MirrorHold } from '../mirror-store.ts';
import { hostOf, nodeName } from './node-name.ts';
import { reserve } from './read-place.ts';
import type { StoredMirror } from './stored-mirror.ts';

export class RollbackHold implements MirrorHold {
  readonly #paths: StatePaths;
  readonly #stored: StoredMirror;
  readonly #node: string;

  constructor(paths: StatePaths, stored: StoredMirror, node = nodeName(paths)) {
    this.#paths = paths;
    this.#stored = stored;
    this.#node = node;
  }

  /** A rollback of this machine is running, or was interrupted. */
  isWriting(): boolean {
    return findRollback(this.#paths, this.#stored.name) !== null;
  }

  async read(): Promise<'none' | 'begun' | 'here' | 'elsewhere'> {
    const snapshot = await this.#stored.commit({ reads: [RESERVED] });
    const holder = holderIn(snapshot);
    if (holder !== null) return holder === this.#node ? 'here' : 'elsewhere';
    return isForRollback(snapshot) ? 'begun' : 'none';
  }

  async begin(isRenewal: boolean): Promise<void> {
    const snapshot = await this.#stored.commit({ reads: PLACE_KEYS });
    if (isRenewal && !isForRollback(snapshot)) return;
    if (find(snapshot, `sess/${this.#node}`) === undefined) return;
    await reserve(this.#stored, snapshot, ROLLBACK_BEGINS);
  }

  async hold(): Promise<void> {
    const own = key(`sess/${this.#node}`);
    const snapshot = await this.#stored.commit({ reads: [own] });
    const hasMirror = find(snapshot, own.key) !== undefined;
    await this.#stored.commit({
      compares: [hasMirror ? isAsIn(snapshot, own.key) : isMissing(all('sess/'))],
      puts: [{ ...RESERVED, value: heldFor(this.#node) }],
    });
  }

  async release(ifBegun: boolean): Promise<void> {
    const snapshot = await this.#stored.commit({ reads: [RESERVED] });
    const value = find(snapshot, RESERVED.key)?.value;
    const isOwn = value === heldFor(this.#node) || (ifBegun && value === ROLLBACK_BEGINS);
    if (!isOwn || this.isWriting()) return;
    await this.#stored.commit({ compares: [isAsIn(snapshot, RESERVED.key)], deletes: [RESERVED] });
  }

  /** For an activation: only a node that keeps its clients out may have a mirror that is held. */
  async refuseActivation(): Promise<void> {
    const { name } = this.#stored;
    const obstacle = await this.findObstacle();
    if (obstacle === null) return;
    throw new MirrorError('MIRROR_BUSY', obstacle, { mirror: name }, adviseToComplete(name));
  }

  /** Why this node must not serve the mirror, as a sentence; null: it may. */
  async findObstacle(): Promise<string | null> {
    const { name } = this.#stored;
    const holder = holderIn(await this.#stored.commit({ reads: [RESERVED] }));
    if (holder === null || (holder === this.#node && this.isWriting())) return null;
    return `the rollback of ${name} on ${hostOf(holder)} is not complete, so its data may be partly old and partly new`;
  }

  /** The administrator takes a leg as it is. Does nothing while a machine has the mirror. */
  async abandon(): Promise<void> {
    await this.#stored.commit({ compares: [isMissing(all('sess/'))], deletes: [RESERVED] });
  }

  /** With a new session. Another machine may have completed a rollback that this one has begun. */
  async admitSession(): Promise<void> {
    await this.refuseActivation();
    if (this.isWriting() && (await this.read()) === 'none')
      rollbackRecord.remove(this.#paths, this.#stored.name);
  }
}

export function adviseToComplete(name: string): Advice {
  const again = command`mirrorctl backup rollback ${name} DIR --at BACKUP`;
  const asItIs = commandTo.activate(name, { source: ANY_LEG });
  return [
    step('complete it there, or if that machine is lost, here: ', again),
    step('if the backup is lost, too, stop the standbys, and take a leg as it is: ', asItIs),
  ];
}
