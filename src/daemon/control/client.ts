/**
 * The client of a daemon's control socket. Answers arrive in the order of the requests. When the
 * connection breaks, all pending and later requests fail.
 */

import { createConnection, type Socket } from 'node:net';
import path from 'node:path';
import { type Advice, command, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { tooOldProcess } from '../../core/release.ts';
import { codeOf } from '../../io/syscalls/io-error.ts';
import { LineBuffer } from './line-buffer.ts';
import type { ControlAnswer, ControlRequest } from './protocol/messages.ts';
import { CONTROL_ANSWER_BYTES_MAX, decodeAnswer, encodeRequest } from './protocol/messages.ts';

/** The last two: the path is too long for a socket, so no daemon can have created it. */
const NOT_LISTENING = new Set([
  ...['ENOENT', 'ECONNREFUSED', 'ECONNRESET', 'EPIPE'],
  ...['EINVAL', 'ENAMETOOLONG'],
]);

interface PendingRequest {
  readonly resolve: (answer: ControlAnswer) => void;
  readonly reject: (error: unknown) => void;
  readonly timer: NodeJS.Timeout;
}

/**
 * Sends one request on a connection of its own. Throws the daemon's error, ENGINE_UNREACHABLE,
 * NOT_PERMITTED, RELEASE_TOO_OLD or ENGINE_REPLY_MALFORMED.
 */
export async function askDaemon(
  socketPath: string,
  request: ControlRequest,
  timeoutMs: number,
): Promise<ControlAnswer> {
  const client = new ControlClient(socketPath, timeoutMs);
  try {
    return await client.ask(request);
  } finally {
    client.close();
  }
}

export type AnswerKey = KeyOfUnion<ControlAnswer>;
export type AnswerWith<Key extends AnswerKey> = Extract<
  ControlAnswer,
  Readonly<Record<Key, unknown>>
>;
type KeyOfUnion<Union> = Union extends unknown ? keyof Union : never;

/** Throws ENGINE_REPLY_MALFORMED unless the answer has the key `key`. */
export function requireAnswer<Key extends AnswerKey>(
  mirror: string,
  answer: ControlAnswer,
  key: Key,
): AnswerWith<Key> {
  if (key in answer) return answer as AnswerWith<Key>;
  const message = `unexpected answer of the daemon of ${mirror}: no ${key}`;
  throw new MirrorError('ENGINE_REPLY_MALFORMED', message, { mirror });
}

export class ControlClient {
  readonly #socketPath: string;
  readonly #timeoutMs: number;
  readonly #socket: Socket;
  readonly #incoming = new LineBuffer(CONTROL_ANSWER_BYTES_MAX);
  readonly #pending: PendingRequest[] = [];
  #failure: MirrorError | null = null;

  /** Returns before the connection is established; `ask` fails if it cannot be. */
  constructor(socketPath: string, timeoutMs: number) {
    this.#socketPath = socketPath;
    this.#timeoutMs = timeoutMs;
    this.#socket = createConnection(socketPath);
    // Only a pending request keeps the process running, by its timer.
    this.#socket.unref();
    this.#socket.on('data', (chunk) => this.#receive(chunk));
    this.#socket.on('error', (error) => this.#fail(connectionError(socketPath, error)));
    this.#socket.on('close', () => this.#fail(noAnswer(socketPath, 'the connection was closed')));
  }

  ask(request: ControlRequest): Promise<ControlAnswer> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    const { promise, resolve, reject } = Promise.withResolvers<ControlAnswer>();
    const expire = () => this.#fail(noAnswer(this.#socketPath, `${this.#timeoutMs} ms`));
    this.#pending.push({ resolve, reject, timer: setTimeout(expire, this.#timeoutMs) });
    this.#socket.write(encodeRequest(request));
    return promise;
  }

  close(): void {
    this.#fail(noAnswer(this.#socketPath, 'closed'));
  }

  #receive(chunk: Buffer): void {
    try {
      for (const line of this.#incoming.push(chunk)) this.#completeRequest(line);
    } catch (cause) {
      const message = `the daemon's answer is longer than ${CONTROL_ANSWER_BYTES_MAX} bytes`;
      this.#fail(new MirrorError('ENGINE_REPLY_MALFORMED', message, {}, '', cause));
    }
  }

  #completeRequest(line: string): void {
    const request = this.#pending.shift();
    if (request === undefined) return;
    clearTimeout(request.timer);
    try {
      request.resolve(decodeAnswer(line));
    } catch (error) {
      request.reject(askForRestart(this.#socketPath, error));
    }
  }

  #fail(error: MirrorError): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.#socket.destroy();
    for (const { reject, timer } of this.#pending.splice(0)) {
      clearTimeout(timer);
      reject(error);
    }
  }
}

function mirrorOf(socketPath: string): string {
  return path.parse(socketPath).name;
}

/** A daemon keeps running while mirrorctl is upgraded or downgraded. */
function askForRestart(socketPath: string, error: unknown): unknown {
  if (!(error instanceof MirrorError)) return error;
  const mirror = mirrorOf(socketPath);
  if (error.code === 'RELEASE_TOO_OLD')
    return tooOldProcess(`the daemon of ${mirror}`, adviseRestart(socketPath));
  if (!['CONTROL_REQUEST_MALFORMED', 'ENGINE_REPLY_MALFORMED'].includes(error.code)) return error;
  const message = `the daemon of ${mirror} seems to be another version of mirrorctl: ${error.message}`;
  return new MirrorError(error.code, message, error.facts, adviseRestart(socketPath), error);
}

function adviseRestart(socketPath: string): Advice {
  const mirror = mirrorOf(socketPath);
  const deactivate = commandTo.deactivate(mirror);
  // Only the administrator knows the flags of an activation that waits, such as --standby.
  if (path.extname(socketPath) === '.waiting')
    return [step('end its wait, and then repeat the activation: ', deactivate)];
  return [step('restart it: ', deactivate, commandTo.activate(mirror))];
}

function noAnswer(socketPath: string, reason: string): MirrorError {
  const mirror = mirrorOf(socketPath);
  const message = `the daemon of ${mirror} does not answer (${reason})`;
  const hint = [step('to see what can be done: ', command`mirrorctl status ${mirror}`)];
  const headline = `The daemon of ${mirror} does not answer`;
  return new MirrorError('ENGINE_UNREACHABLE', message, { path: socketPath, headline }, hint);
}

function connectionError(socketPath: string, cause: NodeJS.ErrnoException): MirrorError {
  const mirror = mirrorOf(socketPath);
  const code = codeOf(cause) || 'unknown error';
  if (code === 'EACCES' || code === 'EPERM') {
    const message = `no permission to control ${mirror}`;
    const hint = 'run the command as the user who activated the mirror';
    return new MirrorError('NOT_PERMITTED', message, { path: socketPath }, hint, cause);
  }
  const message = NOT_LISTENING.has(code)
    ? `${mirror} is not active`
    : `cannot connect to the daemon of ${mirror}: ${code}`;
  const hint = [step('activate it first: ', commandTo.activate(mirror))];
  return new MirrorError('ENGINE_UNREACHABLE', message, { path: socketPath }, hint, cause);
}
