/** Looks up the hosts of remote legs, and tells whether requests to one stay on this machine. */

import { networkInterfaces } from 'node:os';
import { ATTACH_MS_MAX, SERVER_CALL_MS_MAX } from '../../core/time-limits.ts';
import { lookUpHost } from '../../io/sockets/look-up-host.ts';
import { within } from '../../io/timers.ts';
import { parseNbdUri } from '../../schema/nbd-uri.ts';

/** Afterwards a slow or dead name server does not count towards the time limits of these legs. */
export async function rememberAddresses(uris: readonly string[]): Promise<void> {
  const addresses = uris.map((uri) => parseNbdUri(uri).address);
  const hosts = addresses.flatMap((address) => ('host' in address ? [address.host] : []));
  await within(SERVER_CALL_MS_MAX, () => Promise.allSettled(hosts.map(lookUpHost)));
}

/** False also if that cannot be found out. */
export async function isOwnAddress(uri: string): Promise<boolean> {
  const { address } = parseNbdUri(uri);
  if ('path' in address) return true;
  const ask = (): Promise<boolean> => isOwnHost(address.host).catch(() => false);
  return (await within(ATTACH_MS_MAX, ask)) === true;
}

export async function isOwnHost(host: string): Promise<boolean> {
  const own = Object.values(networkInterfaces()).flatMap((list = []) => list);
  const found = await lookUpHost(host);
  // Debian gives the name of a machine the address 127.0.1.1, which no interface lists.
  return found.some(
    (address) => address.startsWith('127.') || own.some((one) => one.address === address),
  );
}
