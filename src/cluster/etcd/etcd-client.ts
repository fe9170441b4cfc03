/**
 * A client of an etcd cluster. A call is repeated, on one member after the other, until it is
 * answered or its time is over:
 *
 *   commit ─▶ member 1 ──no answer──▶ member 2 ──answer──▶ done
 *                 └─ may still process the transaction, later
 *
 * So a transaction can be processed twice, and after later ones. Its comparisons must exclude that
 * (../rules/).
 */

import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import type { ChannelCredentials, ClientOptions, VerifyOptions } from '@grpc/grpc-js';
import { Client, credentials, Metadata, status } from '@grpc/grpc-js';
import { step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { readPemFile } from '../../io/open/read-bounded.ts';
import { sleep } from '../../io/timers.ts';
import { checkAnswer } from '../rules/stored-values.ts';
import type {
  Answer,
  Change,
  Compare,
  Entry,
  KeyRange,
  Transaction,
} from '../rules/transaction.ts';
import { type EtcdAccess, usesProxy } from './etcd-access.ts';
import { type EtcdError, isTransient } from './etcd-errors.ts';
import type { Answers, Call, KeyValue, ListedMember } from './etcd-messages.ts';
import { DELETED, EQUAL, methodOf, TARGETS } from './etcd-messages.ts';

export type { EtcdError };

export interface CallLimits {
  /** How long the call is repeated; Infinity: until it is answered. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** Called with the reason of each attempt that etcd has neither answered nor refused. */
  readonly onFailure?: (reason: string) => void;
}

/** After this time without an answer the next member is asked, and gets twice the time. */
const ATTEMPT_MS = 1_000;
const ATTEMPT_MS_MAX = 8_000;
const RETRY_MS = 50;
const EXPLAIN_MS = 5_000;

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

export class EtcdClient {
  readonly #access: EtcdAccess;
  readonly #clients: readonly Client[];
  #current = 0;
  #token: string | null = null;
  #isClosed = false;

  constructor(access: EtcdAccess) {
    this.#access = access;
    const { tls, members } = access;
    this.#clients = members.map((member) => connectTo(member, tls));
  }

  /**
   * `prefix` is put before each key; `lease` is that of the keys with `isLeased`. Throws as `call`
   * does, and REGISTRY_INVALID for a value that it has read; it may have been committed then.
   */
  async commit(
    transaction: Transaction,
    prefix: string,
    lease: number,
    limits: CallLimits,
  ): Promise<Answer> {
    const request = requestFor(transaction, prefix, lease);
    const { header, succeeded, responses } = await this.call('Txn', request, limits);
    const found = responses.flatMap(({ responseRange }) => responseRange?.kvs ?? []);
    const entries = found.map((entry) => entryOf(entry, prefix));
    const answer = { isCommitted: succeeded, revision: header.revision, entries };
    checkAnswer(answer, transaction.reads, prefix);
    return answer;
  }

  get access(): EtcdAccess {
    return this.#access;
  }

  get addresses(): readonly string[] {
    return this.#access.members;
  }

  async listMembers(limits: CallLimits): Promise<readonly ListedMember[]> {
    return (await this.call('MemberList', {}, limits)).members;
  }

  /** Removes the history up to this revision. */
  async compact(revision: number, limits: CallLimits): Promise<void> {
    try {
      await this.call('Compact', { revision }, limits);
    } catch (error) {
      // Already compacted, for example by an attempt whose answer was lost.
      if ((error as EtcdError).code !== status.OUT_OF_RANGE) throw error;
    }
  }

  /**
   * Throws LOG_UNREACHABLE, LOG_NO_QUORUM or LOG_FULL after the time limit, NOT_PERMITTED, and an `EtcdError` if
   * etcd refuses the call.
   */
  async call<Name extends Call>(
    name: Name,
    request: object,
    { timeoutMs, signal, onFailure }: CallLimits,
  ): Promise<Answers[Name]> {
    const end = performance.now() + timeoutMs;
    for (let attemptMs = ATTEMPT_MS; ; attemptMs = Math.min(2 * attemptMs, ATTEMPT_MS_MAX)) {
      const member = this.#current;
      try {
        return await this.#attempt(member, name, request, attemptMs);
      } catch (error) {
        this.#reportFailure(error as EtcdError, onFailure);
        signal?.throwIfAborted();
        if (this.#isClosed) throw new MirrorError('LOG_UNREACHABLE', 'etcd is no longer used');
        this.#throwRefusal(error as EtcdError);
        if (performance.now() >= end) throw await this.#explain(error as EtcdError);
      }
      this.leave(member);
      await sleep(RETRY_MS);
    }
  }

  #reportFailure(error: EtcdError, onFailure: CallLimits['onFailure']): void {
    if (isTransient(error)) onFailure?.(isFull(error) ? FULL : this.#silence(error));
  }

  /** Throws if etcd has refused the call; returns if the call can be repeated. */
  #throwRefusal(error: EtcdError): void {
    const { code, details } = error;
    const isUnknown =
      code === status.UNAUTHENTICATED || /user name is empty|auth store is old/.test(details);
    const isExpired = isUnknown && this.#access.user !== null;
    if (isExpired) this.#token = null;
    if (isExpired || isTransient(error)) return;
    const isDenied = code === status.PERMISSION_DENIED || /authentication/.test(details);
    if (!isDenied && !isUnknown) throw error;
    const hint = 'set ETCDCTL_USER=NAME:PASSWORD to a user who may write /mirrorctl/';
    throw new MirrorError('NOT_PERMITTED', `etcd refuses the access: ${details}`, {}, hint, error);
  }

  /** Uses another member from now on, unless that was already done. */
  leave(member: number): void {
    if (member !== this.#current) return;
    this.#current = (member + 1) % this.#clients.length;
    // A member that was restarted does not know the token.
    this.#token = null;
  }

  /** Opens the stream of an `EtcdWatch` on the current member. */
  async openWatch(request: object) {
    const { path, encode, decode } = methodOf('Watch');
    const member = this.#current;
    const metadata = await this.#metadata(member, ATTEMPT_MS_MAX).catch((error: unknown) => {
      this.leave(member);
      throw error;
    });
    // Otherwise a member that is cut off from the others reports nothing, forever.
    metadata.set('hasleader', 'true');
    const client = this.#clients[member] as Client;
    const stream = client.makeBidiStreamRequest(path, encode, decode, metadata);
    stream.write(request);
    return { stream, member };
  }

  /** Calls in progress fail with LOG_UNREACHABLE. */
  close(): void {
    this.#isClosed = true;
    for (const client of this.#clients) client.close();
  }

  async #attempt<Name extends Call>(
    member: number,
    name: Name,
    request: object,
    timeoutMs: number,
  ): Promise<Answers[Name]> {
    const metadata = await this.#metadata(member, timeoutMs);
    return await this.#send(member, name, request, metadata, timeoutMs);
  }

  #send<Name extends Call>(
    member: number,
    name: Name,
    request: object,
    metadata: Metadata,
    timeoutMs: number,
  ): Promise<Answers[Name]> {
    const client = this.#clients[member] as Client;
    const { path, encode, decode } = methodOf(name);
    const options = { deadline: Date.now() + timeoutMs };
    const { promise, resolve, reject } = Promise.withResolvers<Answers[Name]>();
    if (name === 'LeaseKeepAlive') {
      const stream = client.makeBidiStreamRequest(path, encode, decode, metadata, options);
      stream.on('data', resolve).on('error', reject);
      stream.on('end', () => reject({ code: status.UNAVAILABLE }));
      stream.end(request);
    } else {
      client.makeUnaryRequest(path, encode, decode, request, metadata, options, (error, answer) => {
        if (error !== null) reject(error);
        else resolve(answer as Answers[Name]);
      });
    }
    return promise;
  }

  async #metadata(member: number, timeoutMs: number): Promise<Metadata> {
    const metadata = new Metadata();
    const { user } = this.#access;
    if (user === null) return metadata;
    this.#token ??= await this.#authenticate(member, user, timeoutMs);
    if (this.#token !== '') metadata.set('token', this.#token);
    return metadata;
  }

  /** Returns an empty token while etcd has no users. */
  #authenticate(member: number, user: object, timeoutMs: number): Promise<string> {
    return this.#send(member, 'Authenticate', user, new Metadata(), timeoutMs).then(
      ({ token }) => token,
      (error: Partial<EtcdError>) => {
        if (error.details?.includes('authentication is not enabled')) return '';
        throw error;
      },
    );
  }

  /**
   * Finds out why calls fail. A member without a quorum still answers reads that need not be
   * current.
   */
  async #explain(error: EtcdError): Promise<MirrorError> {
    if (isFull(error)) {
      const hint = 'etcdctl compact REVISION, etcdctl defrag --cluster, etcdctl alarm disarm';
      return new MirrorError('LOG_FULL', FULL, {}, hint);
    }
    const { members } = this.#access;
    const read = { key: Buffer.from('/'), serializable: true };
    // With new connections, because a broken one is not repaired immediately.
    const client = new EtcdClient({ ...this.#access, user: null });
    const answers = await Promise.allSettled(
      members.map((_, member) => client.#attempt(member, 'Range', read, EXPLAIN_MS)),
    );
    client.close();
    const count = answers.filter(
      (one) => one.status === 'fulfilled' || !isTransient(one.reason),
    ).length;
    if (count === 0) {
      const hint = [
        step('is it running? etcdctl endpoint health'),
        step('with TLS, set ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY'),
      ];
      return new MirrorError('LOG_UNREACHABLE', this.#silence(error), {}, hint);
    }
    const message = `${count} of ${members.length} etcd members answer, but they cannot decide`;
    const hint = 'start the others: more than half of all members must run';
    return new MirrorError('LOG_NO_QUORUM', message, { answering: count }, hint);
  }

  #silence({ details = '' }: EtcdError): string {
    const tls = /[\w /]*(certificate|alert|wrong version)[\w ']*/.exec(details)?.[0].trim();
    return `no answer from etcd at ${this.#access.members.join(', ')}${tls ? `: ${tls}` : ''}`;
  }
}

const FULL = 'the database of etcd has reached its quota';
const isFull = ({ details = '' }: EtcdError): boolean =>
  details.includes('database space exceeded');

function connectTo(member: string, tls: EtcdAccess['tls']): Client {
  const host = member.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  const port = Number(member.split(':').at(-1));
  const options = {
    ...CHANNEL_OPTIONS,
    'grpc.enable_http_proxy': usesProxy(host, port, process.env) ? 1 : 0,
  };
  if (tls === null || isIP(host) === 0) return new Client(member, securityOf(tls, {}), options);
  // grpc-js always sends a server name, and Node.js 25 refuses an address there, as RFC 6066 does.
  const security = securityOf(tls, {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  });
  return new Client(member, security, {
    ...options,
    'grpc.ssl_target_name_override': 'etcd.invalid',
  });
}

function securityOf(tls: EtcdAccess['tls'], verify: VerifyOptions): ChannelCredentials {
  if (tls === null) return credentials.createInsecure();
  try {
    return credentials.createSsl(pem(tls.authority), pem(tls.key), pem(tls.certificate), verify);
  } catch (cause) {
    const message = `the certificates for etcd cannot be used: ${(cause as Error).message}`;
    const hint = 'set ETCDCTL_CERT to a certificate and ETCDCTL_KEY to its key';
    throw new MirrorError('NOT_PERMITTED', message, {}, hint, cause);
  }
}

function pem(text: string | null): Buffer | null {
  return text === null ? null : Buffer.from(readPemFile(text));
}

function requestFor(
  { compares, puts, deletes, reads }: Transaction,
  prefix: string,
  lease: number,
) {
  const ranges = reads.map((range) => ({ requestRange: rangeOf(range, prefix) }));
  return {
    compare: compares.map((compare) => comparisonOf(compare, prefix)),
    success: [
      ...puts.map(({ key, value, isLeased }) => ({
        requestPut: {
          ...{ key: Buffer.from(prefix + key), value: Buffer.from(value) },
          lease: isLeased ? lease : 0,
        },
      })),
      ...deletes.map((range) => ({ requestDeleteRange: rangeOf(range, prefix) })),
      ...ranges,
    ],
    failure: ranges,
  };
}

function comparisonOf(compare: Compare, prefix: string) {
  const { target, equals } = compare;
  const value = typeof equals === 'string' ? Buffer.from(equals) : equals;
  return { result: EQUAL, target: TARGETS[target], [target]: value, ...rangeOf(compare, prefix) };
}

/** etcd takes a prefix as the range up to the next key that does not begin with it. */
function rangeOf({ key, isPrefix = false }: KeyRange, prefix: string) {
  const first = Buffer.from(prefix + key);
  if (!isPrefix) return { key: first };
  const end = Buffer.from(first);
  // Keys are ASCII, so the last byte can be incremented.
  end[end.length - 1] = (end.at(-1) ?? 0) + 1;
  return { key: first, rangeEnd: end };
}

function entryOf({ key, value, createRevision, modRevision }: KeyValue, prefix: string): Entry {
  const text = Buffer.from(key).toString().slice(prefix.length);
  return { key: text, value: Buffer.from(value).toString(), createRevision, modRevision };
}

const WATCH_RETRY_MS = 100;

export interface WatchHandlers {
  /** All changes of one or more revisions. */
  changed(changes: readonly Change[]): void;
  /** The changes after the last reported one are lost; the watch has ended. */
  compacted(): void;
}

/**
 * Reports the changes of all keys with a prefix, in order and without gaps, also when the watch
 * continues on another member. If etcd has removed the history meanwhile, the caller must read the
 * keys again.
 */
export class EtcdWatch {
  readonly #client: EtcdClient;
  readonly #prefix: string;
  readonly #handlers: WatchHandlers;
  #revision: number;
  #isClosed = false;
  #cancel: (() => void) | null = null;

  /** Begins after `revision`. */
  constructor(client: EtcdClient, prefix: string, revision: number, handlers: WatchHandlers) {
    this.#client = client;
    this.#prefix = prefix;
    this.#revision = revision;
    this.#handlers = handlers;
    void this.#run();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }

  async #run(): Promise<void> {
    while (!this.#isClosed) {
      const range = rangeOf({ key: '', isPrefix: true }, this.#prefix);
      const createRequest = { ...range, startRevision: this.#revision + 1 };
      const opened = await this.#client.openWatch({ createRequest }).catch(() => null);
      if (opened !== null) {
        const { stream, member } = opened;
        this.#cancel = () => stream.cancel();
        if (this.#isClosed) stream.cancel();
        await new Promise<void>((resolve) => {
          stream.on('data', (answer: Answers['Watch']) => this.#handle(answer));
          stream.on('error', () => resolve());
          stream.on('end', () => resolve());
        });
        if (!this.#isClosed) this.#client.leave(member);
      }
      if (!this.#isClosed) await sleep(WATCH_RETRY_MS);
    }
  }

  #handle({ canceled, compactRevision, events }: Answers['Watch']): void {
    if (this.#isClosed) return;
    if (canceled) {
      this.#cancel?.();
      if (compactRevision === 0) return;
      this.#isClosed = true;
      this.#handlers.compacted();
      return;
    }
    // A member can report a revision again.
    const news = events.filter(({ kv }) => kv.modRevision > this.#revision);
    if (news.length === 0) return;
    this.#revision = news.reduce((last, { kv }) => Math.max(last, kv.modRevision), 0);
    this.#handlers.changed(
      news.map(({ type, kv }) => ({
        key: Buffer.from(kv.key).toString().slice(this.#prefix.length),
        value: type === DELETED ? null : Buffer.from(kv.value).toString(),
        revision: kv.modRevision,
      })),
    );
  }
}
