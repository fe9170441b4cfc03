/**
 * Makes a mirror in etcd ready for a rollback on this machine, and gives it back afterwards:
 *
 *   [activate] ─▶ units and disk end ─▶ hold ─▶ the rollback ─▶ release ─▶ disk and units return
 *
 * After an interruption the hold stays, and no machine serves the mirror (store/etcd/rollback-hold.ts).
 */

import { command, retry, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { every, pollUntil } from '../../io/timers.ts';
import type { Loss } from '../../schema/loss.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import type { MirrorHold, SharedStore } from '../../store/mirror-store.ts';
import { planActivation, startCommand } from '../activation/activate-mirror.ts';
import { deactivate } from '../activation/deactivate-mirror.ts';
import { isServedHere } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { cannotRollBack } from './start-for-rollback.ts';

const POLL_MS = 100;
const RENEW_MS = 2_000;
const TAKE_OVER_MS_MAX = 60_000;
const DISCONNECT_MS_MAX = 5_000;

/** Changes nothing. Throws MIRROR_ACTIVE, or what an activation would throw. */
export async function refuseOtherMachines(
  mirror: MirrorAccess,
  shared: SharedStore,
): Promise<void> {
  const { name } = mirror;
  const { isInSharedUse, otherHost: host } = await shared.readShared();
  if (isInSharedUse) {
    const stop = step('first, on each machine: ', commandTo.deactivate(name));
    throw cannotRollBack(name, 'MIRROR_ACTIVE', 'it is in shared use', stop);
  }
  if (host !== null) {
    const message = `cannot roll ${name} back: it is active on ${host}`;
    throw new MirrorError('MIRROR_ACTIVE', message, { mirror: name, host }, [
      step('run the command there'),
      step(
        'or first bring it to the machine with the backups: ',
        command`mirrorctl move ${name} HOST`,
      ),
    ]);
  }
  if (!mirror.isActiveHere()) await planActivation(mirror, true);
}

/**
 * `writeRecord` writes NAME.rollback. `run` calls its argument after it has told the daemon, and before
 * its first write.
 */
export async function whileHeld<Value>(
  mirror: MirrorAccess,
  shared: SharedStore,
  consent: Loss,
  writeRecord: () => void,
  run: (requireHold: () => Promise<void>) => Promise<Value>,
): Promise<Value> {
  return await shared.withHold(async (hold) => {
    if (['here', 'elsewhere'].includes(await hold.read())) {
      writeRecord();
      await hold.hold();
    }
    const isStarted = await bringHere(mirror, consent);
    let isRunning = true;
    const renew = () => hold.begin(true).catch(expected);
    try {
      await hold.begin(false);
      void every(RENEW_MS, () => isRunning, renew);
      await awaitEndOfService(mirror, hold);
      return await run(() => requireHold(mirror, hold));
    } finally {
      isRunning = false;
      // If etcd does not answer now, the first stage ends with its lease, and the daemon ends the second.
      await hold.release(true).catch(expected);
      if (isStarted) await deactivate(mirror, true).catch(expected);
    }
  });
}

/** True if it has started a daemon. */
async function bringHere(mirror: MirrorAccess, consent: Loss): Promise<boolean> {
  const { name } = mirror;
  if (!mirror.isActiveHere()) {
    const flags = ['--join=exclusive', '--progress=none'];
    await startCommand(mirror, 'activate', flags, undefined, consent);
    return true;
  }
  const serves = async (): Promise<boolean> => {
    mirror.caller.interruption().throwIfAborted();
    if (!(await isServedHere(mirror))) return false;
    return !((await mirror.activeStatus().catch(expected)) instanceof MirrorError);
  };
  if (await pollUntil(serves, { everyMs: POLL_MS, limitMs: TAKE_OVER_MS_MAX })) return false;
  const why = 'the standby of this machine has not taken it over';
  const show = step('to see why: ', command`mirrorctl status ${name}`);
  throw cannotRollBack(name, 'WAIT_TIMED_OUT', why, show);
}

/** Units may take long to stop, so there is no time limit. */
async function awaitEndOfService(mirror: MirrorAccess, hold: MirrorHold): Promise<void> {
  const { paths, name, caller } = mirror;
  const hasEnded = async (): Promise<boolean> => {
    caller.interruption().throwIfAborted();
    const attachment = readAttachment(paths, name);
    if (attachment === null || attachment.stale) return true;
    if ((await hold.read()) !== 'none' && findDaemon(paths, name, 'attach') !== null) return false;
    const stop = retry('stop what uses the disk and unmount it');
    throw cannotRollBack(name, 'MIRROR_BUSY', 'its disk is in use', stop);
  };
  await pollUntil(hasEnded, { everyMs: POLL_MS });
  const isUnused = async (): Promise<boolean> => !(await mirror.activeStatus()).clients?.length;
  await pollUntil(isUnused, { everyMs: POLL_MS, limitMs: DISCONNECT_MS_MAX });
}

/** The daemon writes the hold when it learns of the rollback. */
async function requireHold({ name }: MirrorAccess, hold: MirrorHold): Promise<void> {
  if ((await hold.read()) === 'here') return;
  const why = 'its daemon has not locked the other machines out';
  throw cannotRollBack(name, 'MIRROR_BUSY', why, retry('check etcd'));
}
