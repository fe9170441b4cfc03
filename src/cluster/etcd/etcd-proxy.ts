/**
 * Decides whether a member of etcd is reached through the proxy of the environment. grpc-js alone
 * would use it for more connections than etcdctl does.
 *
 * Source: Go's golang.org/x/net/http/httpproxy, which etcdctl uses.
 */
import { BlockList, isIP } from 'node:net';

type Environment = Readonly<Record<string, string | undefined>>;

const LOCAL = 'localhost,127.0.0.0/8,::1';

/** `host`: a name, or an address without brackets. */
export function usesProxy(host: string, port: number, env: Environment): boolean {
  const { https_proxy, grpc_proxy, NO_PROXY, no_proxy } = env;
  if (!https_proxy && !grpc_proxy) return false;
  const exceptions = [LOCAL, NO_PROXY, no_proxy].join(',').toLowerCase().split(',');
  return !exceptions.some((exception) => covers(exception.trim(), host.toLowerCase(), port));
}

/** `exception`: `*`, a domain, an address or a network; a domain or address may have a port. */
function covers(exception: string, host: string, port: number): boolean {
  const place = isIP(exception) === 0 ? exception.replace(new RegExp(`:${port}$`), '') : exception;
  if (place === '*') return true;
  if (isIP(host) !== 0) return isInNetwork(host, place.replace(/^\[(.*)\]$/, '$1'));
  return place !== '' && `.${host}`.endsWith(`.${place.replace(/^\*?\./, '')}`);
}

function isInNetwork(address: string, network: string): boolean {
  const [family, bitsMax] =
    isIP(address) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const);
  const [, first = '', bits = bitsMax] = /^([^/]*)(?:\/(\d+))?$/.exec(network) ?? [];
  if (isIP(first) !== isIP(address) || Number(bits) > bitsMax) return false;
  const list = new BlockList();
  list.addSubnet(first, Number(bits), family);
  return list.check(address, family);
}
