/**
 * Opens a TCP connection to the first address of a host that answers. Node.js by itself abandons
 * an address when it tries the next one, so it never connects over a slow link.
 *
 * Source: RFC 8305, section 5.
 */

import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';
import { within } from '../timers.ts';
import { lookUpHost } from './look-up-host.ts';

const NEXT_ADDRESS_MS = 250;

interface ConnectOptions {
  readonly signal?: AbortSignal | undefined;
  /** False: the sockets do not keep the process or thread running. */
  readonly ref?: boolean;
}

/** Rejects with the resolver's error, an `AggregateError` of all addresses, or as `signal` does. */
export async function connectToHost(
  { host, port }: { readonly host: string; readonly port: number },
  { signal, ref = true }: ConnectOptions,
): Promise<Socket> {
  signal?.throwIfAborted();
  const { promise, resolve, reject } = Promise.withResolvers<Socket>();
  const sockets: Socket[] = [];
  let hasEnded = false;
  const tryAll = async (): Promise<void> => {
    const attempts: Promise<void>[] = [];
    for (const address of await lookUpHost(host)) {
      if (hasEnded) return;
      const socket = createConnection({ host: address, port, noDelay: true, keepAlive: true });
      sockets.push(ref ? socket : socket.unref());
      const attempt = once(socket, 'connect').then(() => resolve(socket));
      attempts.push(attempt);
      await within(NEXT_ADDRESS_MS, () => attempt.catch(() => {}), { ref: false });
    }
    await Promise.any(attempts);
  };
  const abort = (): void => reject(signal?.reason);
  signal?.addEventListener('abort', abort);
  tryAll().catch(reject);
  const first = await promise.catch(() => null);
  hasEnded = true;
  signal?.removeEventListener('abort', abort);
  for (const socket of sockets) if (socket !== first) socket.destroy();
  return await promise;
}
