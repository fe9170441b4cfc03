/**
 * Reads and writes STATE_DIR/NAME.clients: the clients that use the mirror or may be waiting for it
 * (schema/waiting-clients.ts). The file exists only while there are any.
 */

import { readFileSync } from 'node:fs';
import { tryOrNull } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import { count, listOf, nullable, object, oneOf, text } from '../core/json-reader.ts';
import { quoted } from '../core/printable.ts';
import type { ClientIdentity, KnownClient } from '../schema/waiting-clients.ts';
import { ATTACHED_DEVICE, CLIENT_STATES, isSameClient } from '../schema/waiting-clients.ts';
import { bootId, readAttachment } from './attachment-file.ts';
import { record, withRepairHint } from './json-file.ts';
import type { StatePaths } from './paths.ts';

export interface ClientsFile {
  /** Of the mirror: the file outlives `remove`, because its clients would reconnect to a new one. */
  readonly uuid: string;
  readonly clients: readonly KnownClient[];
}

const client = object<KnownClient>({
  host: nullable(text),
  pid: nullable(count),
  startTicks: nullable(count),
  command: nullable(text),
  state: oneOf(...CLIENT_STATES),
  gapsSinceFirst: count,
  gapsSinceLast: count,
});
const clientsRecord = record({
  kind: 'clients',
  format: FORMATS.clients,
  reader: object({ uuid: text, bootId: text, clients: listOf(client) }),
  survivesFullDisk: true,
});

export const clientsPath = clientsRecord.path;

/** Without processes that have ended; null if no client is left. Throws a `FileError`. */
export function readClients(paths: StatePaths, name: string): ClientsFile | null {
  const file = quoted(clientsPath(paths, name));
  return withRepairHint(`stop all clients that wait for ${name}, then: rm ${file}`, () => {
    const found = clientsRecord.read(paths, name);
    if (found === null) return null;
    const isSameBoot = found.bootId === bootId();
    const possible = found.clients.filter(({ host }) => host !== null || isSameBoot);
    const clients = withoutEnded(paths, name, possible);
    return clients.length === 0 ? null : { uuid: found.uuid, clients };
  });
}

/** Throws STATE_WRITE_FAILED. */
export function writeClients(paths: StatePaths, name: string, file: ClientsFile): void {
  const clients = withoutEnded(paths, name, file.clients);
  if (clients.length === 0) clientsRecord.remove(paths, name);
  else clientsRecord.write(paths, name, { uuid: file.uuid, bootId: bootId(), clients });
}

/** Field 22 of /proc/PID/stat; the name in field 2 may contain blanks and parentheses. */
export function findStartTicks(pid: number): number | null {
  // The process may have ended, or the mount option `hidepid` may hide it.
  const stat = tryOrNull(() => readFileSync(`/proc/${pid}/stat`, 'latin1'));
  return stat === null ? null : Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19]);
}

/** Null: the mirror is not attached. */
export function findAttachedClient(paths: StatePaths, name: string): ClientIdentity | null {
  const attachment = readAttachment(paths, name);
  if (attachment === null) return null;
  const { device, attachedAt = 0 } = attachment;
  return { host: null, pid: ATTACHED_DEVICE, startTicks: attachedAt, command: device };
}

export function withoutEnded(
  paths: StatePaths,
  name: string,
  clients: readonly KnownClient[],
): KnownClient[] {
  return clients.filter((known) => {
    if (known.pid !== ATTACHED_DEVICE) return exists(known);
    const attached = findAttachedClient(paths, name);
    return attached !== null && isSameClient(known, attached);
  });
}

/** Whether the process of the client still runs; true if that is unknown. */
function exists(known: KnownClient): boolean {
  if (known.pid === null) return true;
  try {
    process.kill(known.pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
  }
  return isSameClient(known, { ...known, startTicks: findStartTicks(known.pid) });
}
