/**
 * Finds the addresses of a host, and remembers them for the time when its name server is slow or
 * away. A thread begins with what its parent remembers.
 */

import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { within } from '../timers.ts';

/** After this time the last addresses are used. The look-up goes on, for the next connection. */
const FRESH_MS_MAX = 100;

/** One for each name, because a look-up cannot be cancelled and occupies a thread of the pool. */
const running = new Map<string, Promise<readonly string[]>>();

const keyOf = (host: string): string => `mirrorctl: addresses of ${host}`;

/** Waits for the resolver, and rejects with its error, only if the name was never resolved. */
export function lookUpHost(host: string): Promise<readonly string[]> {
  if (isIP(host) !== 0) return Promise.resolve([host]);
  const found = running.get(host) ?? beginLookUp(host);
  running.set(host, found);
  return found;
}

async function beginLookUp(host: string): Promise<readonly string[]> {
  const last = getEnvironmentData(keyOf(host)) as readonly string[] | undefined;
  const fresh = askResolver(host).finally(() => running.delete(host));
  if (last === undefined) return await fresh;
  return (await within(FRESH_MS_MAX, () => fresh.catch(() => null))) ?? last;
}

async function askResolver(host: string): Promise<readonly string[]> {
  const found = await lookup(host, { all: true });
  const addresses = [...new Set(found.map(({ address }) => address))];
  setEnvironmentData(keyOf(host), addresses);
  return addresses;
}
