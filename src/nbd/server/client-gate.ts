/**
 * Asks the main thread about each client of a mirror, before its handshake ends
 * (daemon/known-clients.ts). A refused client is connected, but each of its requests fails: if the
 * connection were refused, it would go on waiting.
 */
import type { MessagePort } from 'node:worker_threads';
import type { Peer } from '../connection-peer.ts';
import type { ExportClient, ExportSet, NbdExport } from './nbd-export.ts';
import { singleExport, withSubmit } from './nbd-export.ts';

export type FromGate =
  | { readonly kind: 'arrived'; readonly id: number; readonly peer: Peer }
  /** The first write of a watched connection. */
  | { readonly kind: 'wrote'; readonly id: number }
  | { readonly kind: 'closed'; readonly id: number; readonly hasLeft: boolean };

export interface ToGate {
  readonly id: number;
  readonly admission: 'served' | 'watched' | 'refused';
}

interface Connection {
  readonly id: number;
  admission: ToGate['admission'] | null;
}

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
  return {
    ...singleExport(served),
    connect: (_, client) => {
      if (!connections.has(client)) {
        nextId += 1;
        connections.set(client, { id: nextId, admission: null });
        post({ kind: 'arrived', id: nextId, peer: client.peer });
      }
      const { id, admission } = connections.get(client) as Connection;
      if (admission === null) return 'later';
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
