/**
 * Reads the status of mirrors: from the daemon if the mirror is active, otherwise from its files.
 * Both have the same form.
 */

import type { ControlAnswer, ControlRequest } from '../../control/protocol/messages.ts';
import type { MirrorStatus, ObservedStatus } from '../../control/protocol/mirror-status.ts';
import { MirrorError } from '../../errors.ts';
import { readAttachment } from '../../state/attachment-file.ts';
import { findValidDefinition, listMirrors, readDefinition } from '../../state/definition-file.ts';
import { findDaemon } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { findMountPoint } from '../../storage/open/device-holders.ts';
import { DaemonConnection, isEngineMissing, withOtherMachines } from './daemon-connection.ts';

/** The daemon needs no I/O to answer. */
export const ANSWER_MS_MAX = 10_000;

/**
 * Sends a request to the daemon and returns its answer, which must have the key `key`. `where`: the
 * machines whose daemon may answer.
 */
export async function ask<Key extends KeyOfUnion<ControlAnswer>>(
  paths: StatePaths,
  name: string,
  request: ControlRequest,
  key: Key,
  timeoutMs = ANSWER_MS_MAX,
  where: 'here' | 'anywhere' = 'anywhere',
): Promise<Extract<ControlAnswer, Readonly<Record<Key, unknown>>>> {
  const connection = new DaemonConnection(paths, name, timeoutMs, where === 'here');
  const answer = await connection.ask(request).finally(() => connection.close());
  if (key in answer) return answer as Extract<ControlAnswer, Readonly<Record<Key, unknown>>>;
  const message = `unexpected answer of the daemon of ${name}: no ${key}`;
  throw new MirrorError('ENGINE_REPLY_MALFORMED', message, { mirror: name });
}

/** Sends a request to the daemons of all machines that use the mirror. */
export async function askAll(
  paths: StatePaths,
  name: string,
  request: ControlRequest,
): Promise<void> {
  await ask(paths, name, request, 'done');
  // The daemon of this machine can be controlled without a definition.
  const definition = findValidDefinition(paths, name);
  if (definition === null) return;
  // One of them may have answered already, so the request must be one that can be repeated.
  await withOtherMachines(paths, definition, async (others) => {
    for (const node of await others.findNodes()) await others.ask(node, request, ANSWER_MS_MAX);
  });
}

type KeyOfUnion<Union> = Union extends unknown ? keyof Union : never;

export async function readStatus(
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<ObservedStatus> {
  const status = await readMirrorStatus(paths, definition);
  const attachment = readAttachment(paths, definition.name);
  if (attachment === null) return { ...status, attached: null };
  const { device } = attachment;
  return { ...status, attached: { device, mountPoint: findMountPoint(device) } };
}

async function readMirrorStatus(
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<MirrorStatus> {
  try {
    return (await ask(paths, definition.name, { ask: 'status' }, 'status')).status;
  } catch (error) {
    // `offlineFacts` reports the errors of etcd.
    const isOfEtcd = definition.log.type === 'etcd' && error instanceof MirrorError;
    if (!isEngineMissing(error) && !isOfEtcd) throw error;
    const daemon = findDaemon(paths, definition.name);
    // Loads the code that opens legs and logs.
    const { offlineFacts, offlineStatus } = await import('./offline-status.ts');
    const offline = offlineStatus(await offlineFacts(paths, definition));
    if (daemon !== null) return unresponsiveStatus(offline, daemon.pid);
    if (!offline.nodes.some(({ alive, local }) => alive && !local)) return offline;
    const { message: status, hint: action } = error as MirrorError;
    return { ...unresponsiveStatus(offline, null), attention: { status, action } };
  }
}

/** The status of a mirror, or the error that prevents reading it. */
export type Listed =
  | { readonly name: string; readonly status: ObservedStatus }
  | { readonly name: string; readonly fault: MirrorError };

/** Lists all mirrors, also if some definitions are damaged. */
export function listStatuses(paths: StatePaths): Promise<Listed[]> {
  return Promise.all(
    listMirrors(paths).map(async (name) => {
      try {
        return { name, status: await readStatus(paths, readDefinition(paths, name)) };
      } catch (fault) {
        if (fault instanceof MirrorError) return { name, fault };
        throw fault;
      }
    }),
  );
}

/** The mirror is locked by a daemon that does not answer: it is starting, stopping or hanging. */
function unresponsiveStatus(offline: MirrorStatus, pid: number | null): MirrorStatus {
  const daemon = pid === null ? 'the daemon' : `process ${pid}`;
  return {
    ...offline,
    active: true,
    pid,
    health: 'unknown',
    inSyncRegions: null,
    dirtyRegions: null,
    recoveringRegions: null,
    recovery: { ...offline.recovery, doneRegions: null },
    attention: {
      status: `${daemon} has activated ${offline.name}, but does not answer`,
      action: `wait until it has started or stopped; if that takes long, examine ${daemon}`,
    },
  };
}
