/**
 * The connection to one member of etcd. Whenever it has to be opened again, the certificates are
 * read and the name is looked up again.
 */

import { isIP } from 'node:net';
import { checkServerIdentity, createSecureContext, type SecureContext } from 'node:tls';
import type {
  ChannelCredentials,
  ClientDuplexStream,
  ClientOptions,
  ClientUnaryCall,
} from '@grpc/grpc-js';
import { Client, connectivityState, credentials, experimental, Metadata } from '@grpc/grpc-js';
import { MirrorError } from '../../core/errors.ts';
import { readPemFile } from '../../io/open/read-bounded.ts';
import { lookUpHost } from '../../io/sockets/look-up-host.ts';
import { type EtcdAccess, usesProxy } from './etcd-access.ts';
import { type EtcdError, isUnknownUser, unavailable } from './etcd-errors.ts';
import { type Answers, type Call, methodOf } from './etcd-messages.ts';

/** etcd gives a call up by itself after 5 s and two election timeouts. */
const CALL_MS_MAX = 30_000;
const REOPEN_MS = 1_000;
/** TCP would try for two minutes, with pauses in which it misses the return of a machine. */
const OPEN_MS_MAX = 10_000;

const CHANNEL_OPTIONS: ClientOptions = {
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Servers close connections on which pings arrive more often than every 5 s.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
  'grpc.max_receive_message_length': -1,
  // One member's connection must not be reused for another client's in the same process.
  'grpc.use_local_subchannel_pool': 1,
};

/** The connections of one client share their tokens, because each costs etcd a hash and a write. */
const tokensByAccess = new WeakMap<EtcdAccess, Map<string, string>>();

type WatchStream = ClientDuplexStream<object, Answers['Watch']>;

type TlsFiles = NonNullable<EtcdAccess['tls']>;
/** For the moment in which the files are being replaced, and do not fit together. */
const lastContexts = new WeakMap<TlsFiles, SecureContext>();

/** The calls in flight that somebody will cancel. */
export class CallGroup {
  isCancelled = false;
  readonly calls = new Set<Pick<ClientUnaryCall, 'cancel'>>();

  cancel(): void {
    this.isCancelled = true;
    for (const call of this.calls) outsideParser(() => call.cancel());
  }
}

/**
 * Node.js continues the promise of an answer within its parser of HTTP/2. If a stream is reset from
 * there, it may enter nghttp2 a second time, which then sends empty frames until memory is full, or uses
 * freed memory (nodejs/node#38964, #64113). So calls and connections are ended from the event loop.
 */
function outsideParser(end: () => void): void {
  setImmediate(end);
}

export class MemberConnection {
  /** HOST:PORT */
  readonly address: string;
  /** The end of the member's certificate; known after a call of `Status` with TLS. */
  certificateExpiresMs: number | null = null;
  /** True until the resolver has answered for the first time. */
  awaitsName = false;
  readonly #access: EtcdAccess;
  #security: ChannelCredentials;
  #client: Client | null = null;
  #openedAt = performance.now();
  /** By address; a token is empty while etcd has no users. */
  readonly #tokens: Map<string, string>;
  #isClosed = false;

  /** Connects at the first call. Throws NOT_PERMITTED. */
  constructor(address: string, access: EtcdAccess) {
    this.address = address;
    this.#access = access;
    this.#security = readCredentials(address, access.tls);
    this.#tokens = tokensByAccess.get(access) ?? new Map();
    tokensByAccess.set(access, this.#tokens);
    void this.#rememberName();
  }

  /** The name server may fail together with the member that is in use. */
  async #rememberName(): Promise<void> {
    const { host, port } = splitAddress(this.address);
    if (usesProxy(host, port, process.env)) return;
    this.awaitsName = true;
    await lookUpHost(host).catch(() => {});
    this.awaitsName = false;
  }

  /** Sends a call once. Rejects with an `EtcdError`. */
  async send<Name extends Call>(
    name: Name,
    request: object,
    group: CallGroup,
  ): Promise<Answers[Name]> {
    const { user } = this.#access;
    if (user !== null && !this.#tokens.has(this.address)) {
      this.#tokens.set(this.address, await this.#authenticate(user, group));
    }
    try {
      return await this.#send(name, request, group);
    } catch (error) {
      if (isUnknownUser(error as EtcdError)) this.#tokens.delete(this.address);
      throw error;
    }
  }

  /** Uses the token of the previous call. Only `group` ends the stream. */
  openWatch(request: object, group: CallGroup): Pick<WatchStream, 'on'> {
    const { path, encode, decode } = methodOf('Watch');
    const metadata = this.#metadata();
    // Otherwise a member that is cut off from the others reports nothing, forever.
    metadata.set('hasleader', 'true');
    const stream = this.#open().makeBidiStreamRequest(path, encode, decode, metadata);
    group.calls.add(stream);
    stream.write(request);
    return stream;
  }

  close(): void {
    this.#isClosed = true;
    this.#closeClient();
  }

  #closeClient(): void {
    const client = this.#client;
    this.#client = null;
    if (client !== null) outsideParser(() => client.close());
  }

  #send<Name extends Call>(name: Name, request: object, group: CallGroup): Promise<Answers[Name]> {
    if (group.isCancelled) throw unavailable('the call was cancelled');
    const client = this.#open();
    const { path, encode, decode } = methodOf(name);
    const metadata = this.#metadata();
    const options = { deadline: Date.now() + CALL_MS_MAX };
    const { promise, resolve, reject } = Promise.withResolvers<Answers[Name]>();
    const ended = (error: Error | null, answer?: Answers[Name]): void => {
      group.calls.delete(call);
      if (error !== null) reject(error);
      else resolve(answer as Answers[Name]);
    };
    // `LeaseKeepAlive` is a stream, but with one request it is the same on the wire.
    const call = client.makeUnaryRequest(path, encode, decode, request, metadata, options, ended);
    if (name === 'Status') call.on('metadata', () => this.#noteCertificate(call));
    group.calls.add(call);
    return promise;
  }

  #noteCertificate(call: ClientUnaryCall): void {
    const end = call.getAuthContext()?.sslPeerCertificate?.valid_to;
    this.certificateExpiresMs = end === undefined ? null : Date.parse(end);
  }

  #metadata(): Metadata {
    const metadata = new Metadata();
    const token = this.#tokens.get(this.address);
    if (token) metadata.set('token', token);
    return metadata;
  }

  async #authenticate(user: object, group: CallGroup): Promise<string> {
    try {
      return (await this.#send('Authenticate', user, group)).token;
    } catch (error) {
      if ((error as EtcdError).details?.includes('authentication is not enabled')) return '';
      throw error;
    }
  }

  #open(): Client {
    if (this.#isClosed) throw unavailable('the connection was closed');
    const state = this.#client?.getChannel().getConnectivityState(false);
    const limitMs = state === connectivityState.CONNECTING ? OPEN_MS_MAX : REOPEN_MS;
    if (state !== connectivityState.READY && performance.now() - this.#openedAt >= limitMs) {
      this.#closeClient();
      this.#openedAt = performance.now();
      this.#security = readCredentials(this.address, this.#access.tls);
    }
    this.#client ??= createClient(this.address, this.#security);
    return this.#client;
  }
}

/** `host` has no brackets. */
export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const host = address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  return { host, port: Number(address.split(':').at(-1)) };
}

function createClient(address: string, security: ChannelCredentials): Client {
  const { host, port } = splitAddress(address);
  const options: ClientOptions = {
    ...CHANNEL_OPTIONS,
    'grpc.enable_http_proxy': usesProxy(host, port, process.env) ? 1 : 0,
  };
  // grpc-js always sends a server name, and Node.js 25 refuses an address there, as RFC 6066 does.
  if (isIP(host) !== 0) options['grpc.ssl_target_name_override'] = 'etcd.invalid';
  return new Client(`${SCHEME}:${address}`, security, options);
}

function readCredentials(address: string, tls: EtcdAccess['tls']): ChannelCredentials {
  if (tls === null) return credentials.createInsecure();
  const { host } = splitAddress(address);
  return credentials.createFromSecureContext(readContext(tls), {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  });
}

/** Throws NOT_PERMITTED, unless the files could be used before. */
export function readContext(tls: TlsFiles): SecureContext {
  try {
    const [ca, cert, key] = [tls.authority, tls.certificate, tls.key].map((file) =>
      file === null ? undefined : Buffer.from(readPemFile(file)),
    );
    if (!cert !== !key) throw new Error('a certificate and its key must be given together');
    const context = createSecureContext({ ca, cert, key });
    lastContexts.set(tls, context);
    return context;
  } catch (cause) {
    const last = lastContexts.get(tls);
    if (last !== undefined) return last;
    const message = `the certificates for etcd cannot be used: ${(cause as Error).message}`;
    const hint = 'set ETCDCTL_CERT to a certificate and ETCDCTL_KEY to its key';
    throw new MirrorError('NOT_PERMITTED', message, {}, hint, cause);
  }
}

/** Gives grpc-js the addresses of `lookUpHost`, once for each `Client`. */
class HostResolver implements experimental.Resolver {
  readonly #address: string;
  #listener: experimental.ResolverListener | null;

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  constructor({ path }: experimental.GrpcUri, listener: experimental.ResolverListener) {
    this.#address = path;
    this.#listener = listener;
  }

  updateResolution(): void {
    const { host, port } = splitAddress(this.#address);
    lookUpHost(host).then(
      (found) => {
        const endpoints = found.map((address) => ({ addresses: [{ host: address, port }] }));
        this.#report(experimental.statusOrFromValue(endpoints));
      },
      ({ message }: Error) => this.#report(experimental.statusOrFromError(unavailable(message))),
    );
  }

  destroy(): void {
    this.#listener = null;
  }

  #report(endpoints: experimental.StatusOr<experimental.Endpoint[]>): void {
    const listener = this.#listener;
    this.#listener = null;
    listener?.(endpoints, {}, null, '');
  }
}

const SCHEME = 'mirrorctl';
experimental.registerResolver(SCHEME, HostResolver);
