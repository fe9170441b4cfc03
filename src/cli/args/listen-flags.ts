/**
 * The flags that determine where and how an NBD server listens, for `activate` and `leg serve`:
 *
 *   address             without TLS flags                                   with TLS flags
 *   unix:PATH           plain: the file mode protects the socket            plain
 *   tcp:, loopback      plain                                               TLS
 *   tcp:, other hosts   TLS with nbdkit's default certificates,             TLS
 *                       plain with --plain, otherwise refused
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { MirrorError } from '../../errors.ts';
import { isLoopback } from '../../legs/leg-address.ts';
import type { ListenAddress } from '../../nbd/server/nbd-listener.ts';
import type { TlsSource } from '../../nbd/server/tls-server.ts';
import type { Flag } from '../command.ts';
import type { Environment } from '../environment.ts';
import type { Flags } from './parse-arguments.ts';
import { conflict, invalidFlag } from './usage-errors.ts';

export const TLS_FLAGS = {
  'tls-certificates': {
    metavar: 'DIR',
    completes: 'directory',
    help: 'encrypt TCP connections with the certificates in DIR: ca-cert.pem, server-cert.pem, server-key.pem; clients need one of the same authority',
  },
  'tls-psk': {
    metavar: 'FILE',
    completes: 'file',
    help: 'encrypt TCP connections with the keys in FILE, lines of USER:HEXKEY; clients need one of them',
  },
  plain: { help: 'serve other hosts without encryption, to any client' },
} as const satisfies Readonly<Record<string, Flag>>;

type ListenEnvironment = Pick<Environment, 'cwd' | 'env' | 'uid'>;

/** The addresses of `--listen`. Throws USAGE, and NOT_PERMITTED for other hosts without TLS. */
export function listenAddresses(environment: ListenEnvironment, flags: Flags): ListenAddress[] {
  const tls = tlsFrom(environment, flags);
  return flags.values('listen').map((text) => {
    const address = parseListen(text, environment.cwd);
    if ('unix' in address) return address;
    if (tls !== null || isLoopback(address.host) || flags.has('plain')) return { ...address, tls };
    const found = findCertificates(environment);
    if (found === null) throw needsTls(text);
    return { ...address, tls: { certificates: found, pskFile: null } };
  });
}

/** Null: no TLS was asked for. */
export function tlsFrom({ cwd }: Pick<Environment, 'cwd'>, flags: Flags): TlsSource | null {
  const [certificates, pskFile] = [flags.value('tls-certificates'), flags.value('tls-psk')];
  if (certificates !== null && pskFile !== null) throw conflict('--tls-certificates', '--tls-psk');
  if (certificates === null && pskFile === null) return null;
  if (flags.has('plain')) {
    throw conflict('--plain', certificates === null ? '--tls-psk' : '--tls-certificates');
  }
  return certificates === null
    ? { certificates: null, pskFile: path.resolve(cwd, pskFile as string) }
    : { certificates: path.resolve(cwd, certificates), pskFile: null };
}

/** nbdkit-tls(1), "Default location of certificates". Null: there are none. */
export function findCertificates({ env, uid }: Pick<Environment, 'env' | 'uid'>): string | null {
  const { HOME = '/' } = env;
  const user = [path.join(HOME, '.pki/nbdkit'), path.join(HOME, '.config/pki/nbdkit')];
  const directories = uid === 0 ? ['/etc/pki/nbdkit'] : user;
  return directories.find((found) => existsSync(path.join(found, 'server-cert.pem'))) ?? null;
}

const PORT_MAX = 65_535;
const TCP = /^tcp:(?:\[([^\]]+)\]|([^:]+)):(\d+)$/;

/** Parses `unix:PATH` or `tcp:HOST:PORT`. Throws USAGE. */
function parseListen(text: string, cwd: string): ListenAddress {
  if (text.startsWith('unix:') && text.length > 'unix:'.length) {
    return { unix: path.resolve(cwd, text.slice('unix:'.length)) };
  }
  const [, six, four, digits] = TCP.exec(text) ?? [];
  const host = six ?? four;
  const port = Number(digits);
  if (host === undefined || port > PORT_MAX) {
    const hint = 'use unix:PATH or tcp:127.0.0.1:10809';
    throw invalidFlag('listen', text, hint);
  }
  return { host, port, tls: null };
}

function needsTls(text: string): MirrorError {
  const message = `--listen ${text}: other hosts could read and change the data, because there is no TLS`;
  const hint =
    'add --tls-certificates DIR or --tls-psk FILE; in a trusted network --plain permits it without';
  return new MirrorError('NOT_PERMITTED', message, { value: text }, hint);
}
