/**
 * The rules for a leg on another machine: which requests are unanswered, on which connection each
 * one is sent, and what happens after an interruption.
 *
 *   connect ─▶ attached ──a connection ends──▶ disconnect all, connect again ─▶ attached ─▶ …
 *                 │ requests are sent                │ requests wait                │ unanswered ones
 *                 ▼                                  ▼                              ▼ are repeated
 *
 * An attachment is a set of connections. It ends with its first connection, and `leg serve` grants
 * the next one only after all requests of earlier ones have ended. So a repeated request never
 * races with itself, and no write arrives late.
 *
 * Each server has an incarnation, which changes when it may have lost writes that were not flushed,
 * like the write verifier of NFS. Other servers than `leg serve` do not say that, so theirs changes
 * with each attachment. After a change the effect `cacheLost` precedes all repeated requests.
 *
 * The engine never has overlapping writes in flight, and flushes only cover writes that were
 * answered. So requests may use any connection, in any order.
 */
import { invariant } from '../../core/invariant.ts';
import { RECONNECT_PAUSE_MS } from '../../core/time-limits.ts';

/** The properties of a server that was connected. */
export interface LegServer {
  /** Null: the server does not say whether it has lost writes. */
  readonly incarnation: string | null;
  /** A flush on one connection covers the writes of all. */
  readonly hasMultiConn: boolean;
  readonly hasFua: boolean;
  readonly hasWriteZeroes: boolean;
  /** A longer request is sent in parts, one after the other. */
  readonly commandBytesMax: number;
}

export type LegRequest =
  | { readonly kind: 'read' | 'write' | 'zero'; readonly length: number; readonly fua: boolean }
  /** `query`: for holes or digests. It is never sent in parts. */
  | { readonly kind: 'flush' | 'query'; readonly length: 0; readonly fua: false };

export type SessionInput =
  | { readonly kind: 'request'; readonly id: number; readonly request: LegRequest }
  | { readonly kind: 'connected'; readonly place: ConnectionPlace; readonly server: LegServer }
  /** There is no connection, or it has ended. */
  | { readonly kind: 'disconnected'; readonly place: ConnectionPlace }
  /** `error` 0: success; else an error number of NBD. */
  | { readonly kind: 'replied'; readonly id: number; readonly error: number };

export interface ConnectionPlace {
  readonly attachment: number;
  /** 0 to `CONNECTIONS_MAX` - 1. */
  readonly connection: number;
}

export type SessionEffect =
  | { readonly kind: 'connect'; readonly place: ConnectionPlace; readonly delayMs: number }
  /** Closes all connections of the current attachment. */
  | { readonly kind: 'disconnect' }
  | {
      readonly kind: 'send';
      readonly connection: number;
      readonly id: number;
      readonly command: LegCommand;
    }
  | { readonly kind: 'ended'; readonly id: number; readonly error: number }
  /** Writes that were not flushed are lost, or, if that is not certain, may be. */
  | { readonly kind: 'cacheLost'; readonly isCertain: boolean };

/** One NBD request: the whole `LegRequest`, or a part of it. */
export interface LegCommand {
  /** `writeZeroes`: a write whose data is zeroes. */
  readonly kind: 'read' | 'write' | 'zero' | 'writeZeroes' | 'flush' | 'query';
  /** The first byte, from the start of the request's range. */
  readonly start: number;
  readonly length: number;
  readonly fua: boolean;
}

interface Unanswered {
  readonly request: LegRequest;
  /** The command in flight; null: none, because there is no connection. */
  command: LegCommand | null;
  connection: number;
}

export const CONNECTIONS_MAX = 4;
/** Another connection is used when the others have so many bytes in flight. */
const BUSY_BYTES = 1024 * 1024;
/** What a request without data counts. */
const COMMAND_BYTES = 64 * 1024;
const WRITTEN_ZEROES_MAX = 1024 * 1024;
const ESHUTDOWN = 108;

export class ReconnectRules {
  readonly #unanswered = new Map<number, Unanswered>();
  /** For each connection: the bytes in flight; null: it is not connected. */
  readonly #inFlight: (number | null)[] = Array.from({ length: CONNECTIONS_MAX }, () => null);
  #server: LegServer | null = null;
  /** Undefined before the first attachment. */
  #incarnation: string | null | undefined;
  #attachment: number;
  #failedAttempts = 0;
  #effects: SessionEffect[] = [];

  /** `attachment`: higher than all numbers used before. */
  constructor(attachment = 1) {
    this.#attachment = attachment;
  }

  /** The number of the current or next attachment. */
  get attachment(): number {
    return this.#attachment;
  }

  get isAttached(): boolean {
    return this.#server !== null;
  }

  /** Must be called once, before the first input. */
  start(): readonly SessionEffect[] {
    this.#connect(0, 0);
    return this.#takeEffects();
  }

  step(input: SessionInput): readonly SessionEffect[] {
    switch (input.kind) {
      case 'request':
        this.#begin(input.id, input.request);
        break;
      case 'replied':
        this.#replied(input.id, input.error);
        break;
      case 'connected':
        if (input.place.attachment === this.#attachment) {
          this.#connected(input.place.connection, input.server);
        }
        break;
      case 'disconnected':
        if (input.place.attachment === this.#attachment) {
          this.#disconnected(input.place.connection);
        }
        break;
    }
    return this.#takeEffects();
  }

  #takeEffects(): readonly SessionEffect[] {
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  #begin(id: number, request: LegRequest): void {
    const unanswered: Unanswered = { request, command: null, connection: 0 };
    this.#unanswered.set(id, unanswered);
    if (this.#server !== null) this.#send(id, unanswered, this.#server);
  }

  #replied(id: number, error: number): void {
    const unanswered = this.#unanswered.get(id);
    invariant(unanswered?.command != null, 'only a request in flight is answered');
    if (error === ESHUTDOWN) {
      // The request was not carried out; the server will be back.
      this.#detach();
      return;
    }
    this.#count(unanswered.connection, -weightOf(unanswered.command));
    if (error === 0 && this.#server !== null) {
      const next = nextCommand(unanswered.request, unanswered.command, this.#server);
      if (next !== null) {
        this.#sendCommand(id, unanswered, next);
        return;
      }
    }
    this.#unanswered.delete(id);
    this.#effects.push({ kind: 'ended', id, error });
  }

  #connected(connection: number, server: LegServer): void {
    this.#inFlight[connection] = 0;
    if (connection > 0) return;
    this.#server = server;
    this.#failedAttempts = 0;
    const isSameIncarnation =
      server.incarnation !== null && server.incarnation === this.#incarnation;
    if (this.#incarnation !== undefined && !isSameIncarnation) {
      this.#effects.push({ kind: 'cacheLost', isCertain: server.incarnation !== null });
    }
    this.#incarnation = server.incarnation;
    for (const [id, unanswered] of this.#unanswered) this.#send(id, unanswered, server);
    if (!server.hasMultiConn) return;
    for (let other = 1; other < CONNECTIONS_MAX; other += 1) this.#connect(other, 0);
  }

  #disconnected(connection: number): void {
    // A server may accept fewer connections than offered.
    if (connection === 0 || this.#inFlight[connection] !== null) this.#detach();
  }

  #detach(): void {
    this.#effects.push({ kind: 'disconnect' });
    this.#server = null;
    this.#inFlight.fill(null);
    for (const unanswered of this.#unanswered.values()) unanswered.command = null;
    this.#attachment += 1;
    const delayMs =
      this.#failedAttempts === 0
        ? 0
        : RECONNECT_PAUSE_MS.min * 2 ** Math.min(this.#failedAttempts, 10);
    this.#failedAttempts += 1;
    this.#connect(0, Math.min(delayMs, RECONNECT_PAUSE_MS.max));
  }

  #connect(connection: number, delayMs: number): void {
    const place = { attachment: this.#attachment, connection };
    this.#effects.push({ kind: 'connect', place, delayMs });
  }

  #send(id: number, unanswered: Unanswered, server: LegServer): void {
    const first = nextCommand(unanswered.request, null, server);
    invariant(first !== null, 'a request has at least one command');
    this.#sendCommand(id, unanswered, first);
  }

  #sendCommand(id: number, unanswered: Unanswered, command: LegCommand): void {
    const connection = this.#chooseConnection();
    unanswered.command = command;
    unanswered.connection = connection;
    this.#count(connection, weightOf(command));
    this.#effects.push({ kind: 'send', connection, id, command });
  }

  /** The first connection that is not busy, because a busy one sends and receives in batches. */
  #chooseConnection(): number {
    let chosen = 0;
    for (const [connection, bytes] of this.#inFlight.entries()) {
      if (bytes === null) continue;
      if (bytes < BUSY_BYTES) return connection;
      if (bytes < (this.#inFlight[chosen] ?? 0)) chosen = connection;
    }
    return chosen;
  }

  #count(connection: number, change: number): void {
    this.#inFlight[connection] = (this.#inFlight[connection] ?? 0) + change;
  }
}

function weightOf({ kind, length }: LegCommand): number {
  return COMMAND_BYTES + (kind === 'zero' ? 0 : length);
}

/** Returns the command after `previous`, null: the request is complete. */
function nextCommand(
  { kind, length, fua }: LegRequest,
  previous: LegCommand | null,
  server: LegServer,
): LegCommand | null {
  const start = previous === null ? 0 : previous.start + previous.length;
  if (previous === null || start < length) {
    const part = Math.min(length - start, server.commandBytesMax);
    if (kind !== 'zero' || server.hasWriteZeroes) {
      return { kind, start, length: part, fua: fua && server.hasFua };
    }
    const written = Math.min(part, WRITTEN_ZEROES_MAX);
    return { kind: 'writeZeroes', start, length: written, fua: fua && server.hasFua };
  }
  if (!fua || server.hasFua || previous.kind === 'flush') return null;
  return { kind: 'flush', start, length: 0, fua: false };
}
