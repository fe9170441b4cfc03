/**
 * The connection below an NBD session: a Node.js socket (socket-transport.ts) or a socket in an
 * io_uring ring (ring-transport.ts). Node.js accepts the connections in both cases.
 *
 * The transport calls the session: `received` when it has put bytes into `input`, `process` when
 * the session scheduled it or when all replies were sent, `inputEnded`, and `connectionClosed`
 * last; never during a call by the session.
 */
import type { Socket } from 'node:net';
import type { SendBatch } from '../../storage/uring/ring-connection.ts';
import type { NbdSession, SessionParts } from './nbd-session.ts';
import type { TlsSource } from './tls-server.ts';

export interface Transport {
  /** Bytes passed to `send` that the socket has not accepted yet. */
  readonly unsentBytes: number;
  /**
   * Sends `batch` after all earlier ones, then releases its buffers, also if the connection breaks.
   */
  send(batch: SendBatch): void;
  /** Stops calling `received` until `resume`. */
  pause(): void;
  resume(): void;
  /** Makes the transport call `session.process()` once, soon. */
  scheduleProcess(): void;
  /** Closes the connection when everything was sent. */
  end(): void;
  /** Closes the connection immediately. */
  destroy(): void;
}

/**
 * Takes over `socket` and returns its session; null: the process has no free file descriptor, and
 * the socket is closed. `tls` null: the connection is not encrypted.
 */
export type TransportFactory = (
  socket: Socket,
  tls: TlsSource | null,
  parts: SessionParts,
) => NbdSession | null;
