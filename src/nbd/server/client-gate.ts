/**
 * Asks the main thread about each client of a mirror, before its handshake ends
 * (daemon/known-clients.ts). A refused client is connected, but each of its requests fails: if the
 * connection were refused, it would go on waiting.
 *
 * A rollback, or `attach --mkfs`, asks for the mirror under a name that is not listed, and is then its
 * only client.
 */
import type { MessagePort } from 'node:worker_threads';
import type { Peer } from '../connection-peer.ts';
import type { ExportClient, ExportSet, NbdExport } from './nbd-export.ts';
import { singleExport, withSubmit } from './nbd-export.ts';

export type FromGate =
  | {
      readonly kind: 'arrived';
      readonly id: number;
      readonly peer: Peer;
      readonly isRollback: boolean;
    }
  /** The first write of a watched connection. */
  | { readonly kind: 'wrote'; readonly id: number }
  | { readonly kind: 'closed'; readonly id: number; readonly hasLeft: boolean };

export interface ToGate {
  readonly id: number;
  /** With a `refusal`, the handshake fails. */
  readonly admission: 'served' | 'watched' | 'refused' | { readonly refusal: string };
}

interface Connection {
  readonly id: number;
  admission: ToGate['admission'] | null;
}

export const rollbackExportOf = (mirror: string): string => `${mirror}/rollback`;

export function gateClients(served: NbdExport, port: MessagePort): ExportSet {
  const connections = new Map<ExportClient, Connection>();
  const post = (message: FromGate): void => port.postMessage(message);
  let nextId = 0;
  port.on('message', ({ id, admission }: ToGate) => {
    for (const [client, connection] of connections) {
      if (connection.id !== id) continue;
      connection.admission = admission;
      client.retry();
    }
  });
  port.unref();
  const [single, rollback] = [singleExport(served), rollbackExportOf(served.exportName)];
  return {
    ...single,
    find: (name) => {
      const info = single.find(name === rollback ? served.exportName : name);
      return info && { ...info, name };
    },
    connect: (name, client) => {
      if (!connections.has(client)) {
        nextId += 1;
        connections.set(client, { id: nextId, admission: null });
        post({ kind: 'arrived', id: nextId, peer: client.peer, isRollback: name === rollback });
      }
      const { id, admission } = connections.get(client) as Connection;
      if (admission === null) return 'later';
      if (typeof admission === 'object') return admission;
      if (admission === 'served') return served;
      if (admission === 'watched') return watch(served, () => post({ kind: 'wrote', id }));
      return withSubmit(served, (request) => request.done('stale'));
    },
    disconnected: (client) => {
      const id = connections.get(client)?.id;
      connections.delete(client);
      if (id !== undefined) post({ kind: 'closed', id, hasLeft: client.hasLeft });
    },
  };
}

function watch(served: NbdExport, wrote: () => void): NbdExport {
  let hasWritten = false;
  return withSubmit(served, (request) => {
    if (!hasWritten && ['write', 'zero', 'discard'].includes(request.verb)) {
      hasWritten = true;
      wrote();
    }
    served.submit(request);
  });
}
