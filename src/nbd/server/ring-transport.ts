/**
 * NBD connections over io_uring: receives into a window, and queues replies that the socket does
 * not accept yet.
 *
 *   kernel ─▶ window ─▶ session ─▶ batch │ batch │ batch ─▶ kernel
 *                                    └ the first one may have been sent partially
 *
 * Node.js accepts the connection. The transport duplicates the descriptor and destroys the Node.js
 * socket, so that Node's event loop does not poll it. Encrypted connections stay with Node.js
 * (socket-transport.ts).
 */
import type { Socket } from 'node:net';
import type { ConnectionParts } from '../../storage/uring/ring-connection.ts';
import { RingConnection, SendBufferQuota } from '../../storage/uring/ring-connection.ts';
import type { RingLoop } from '../../storage/uring/ring-loop.ts';
import type { NbdSession } from './nbd-session.ts';
import type { PayloadPool } from './payload-buffers.ts';
import { descriptorOf } from './peer.ts';
import { CopyingBuffer, ReceiveWindow } from './receive-buffer.ts';
import type { ReplyBatch } from './reply-queue.ts';
import { releaseBatch } from './reply-queue.ts';
import { SocketTransportFactory } from './socket-transport.ts';
import type { TlsSource } from './tls-server.ts';
import type { Connection, CreateSession, Transport, TransportFactory } from './transport.ts';

class RingTransport implements Transport, Connection {
  readonly session: NbdSession;
  readonly #loop: RingLoop;
  readonly #connection: RingConnection;
  readonly #window: ReceiveWindow;
  readonly #addressOf: (bytes: Uint8Array) => number;
  readonly #onClose: (session: NbdSession) => void;
  #unsent: ReplyBatch[] = [];
  #unsentBytes = 0;
  /** Bytes of the first batch that were sent. */
  #sentOfFirst = 0;
  #target: Uint8Array = new Uint8Array();
  #isPaused = false;
  #isEnding = false;
  #isProcessScheduled = false;

  constructor(
    parts: ConnectionParts,
    fd: number,
    quota: SendBufferQuota | null,
    createSession: CreateSession,
    onClose: (session: NbdSession) => void,
  ) {
    this.#loop = parts.loop;
    this.#onClose = onClose;
    this.#addressOf = (bytes) => parts.memory.addressOf(bytes) ?? 0;
    this.#window = new ReceiveWindow(parts.memory);
    const events = {
      received: (bytes: number) => this.#received(bytes),
      writable: () => this.#writable(),
      closed: () => this.#closed(),
    };
    this.#connection = new RingConnection(parts, fd, events, quota);
    this.session = createSession(this, this.#window, null);
    this.scheduleProcess();
  }

  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  send(batch: ReplyBatch): void {
    this.#unsent.push(batch);
    this.#unsentBytes += batch.bytes;
    this.#sendMore();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#receive();
  }

  scheduleProcess(): void {
    if (this.#isProcessScheduled) return;
    this.#isProcessScheduled = true;
    this.#loop.defer(() => this.#process());
  }

  end(): void {
    this.#isEnding = true;
    if (this.#unsentBytes === 0) this.destroy();
  }

  destroy(): void {
    this.#connection.close();
  }

  #process(): void {
    this.#isProcessScheduled = false;
    this.session.process();
    this.#receive();
  }

  #receive(): void {
    if (this.#isPaused || this.#isEnding || this.#connection.isBusy) return;
    this.#target = this.#window.target();
    const { length } = this.#target;
    if (this.#window.awaitsPayload) this.#loop.expectLongTransfer();
    this.#connection.receive(this.#addressOf(this.#target), length, this.#window.awaitsPayload);
  }

  #received(bytes: number): void {
    if (bytes === 0) {
      this.#isPaused = true;
      this.session.inputEnded();
      return;
    }
    this.session.receive(this.#target.subarray(0, bytes));
    this.#receive();
  }

  #writable(): void {
    this.#sendMore();
    if (this.#unsentBytes > 0) return;
    if (this.#isEnding) this.destroy();
    else this.session.process();
  }

  #sendMore(): void {
    while (this.#unsentBytes > 0 && !this.#connection.isFull) {
      const [first] = this.#unsent;
      if (first === undefined) return;
      const sent = this.#connection.send(first.pieces, this.#sentOfFirst);
      this.#sentOfFirst += sent;
      this.#unsentBytes -= sent;
      if (this.#sentOfFirst < first.bytes) continue;
      this.#sentOfFirst = 0;
      this.#unsent.shift();
      releaseBatch(first);
    }
  }

  #closed(): void {
    for (const batch of this.#unsent.splice(0)) releaseBatch(batch);
    this.#unsentBytes = 0;
    this.#window.release();
    this.session.connectionClosed();
    this.#onClose(this.session);
    this.#loop.visitNow();
  }
}

export class RingTransportFactory implements TransportFactory {
  readonly payloadPool: PayloadPool;
  readonly #parts: ConnectionParts;
  readonly #quota = new SendBufferQuota();
  /** For TLS, which Node.js implements. */
  readonly #sockets: SocketTransportFactory;

  constructor(parts: ConnectionParts) {
    this.payloadPool = parts.memory;
    this.#parts = parts;
    this.#sockets = new SocketTransportFactory({
      payloadPool: parts.memory,
      createBuffer: () => new CopyingBuffer(parts.memory),
      visitNow: () => parts.loop.visitNow(),
    });
  }

  open(
    socket: Socket,
    tls: TlsSource | null,
    createSession: CreateSession,
    onClose: (session: NbdSession) => void,
  ): Connection | null {
    if (tls !== null) return this.#sockets.open(socket, tls, createSession, onClose);
    const fd = this.#parts.calls.duplicate(descriptorOf(socket));
    // Only TCP sockets have a remote family. The kernel sizes their send buffers itself.
    const quota = socket.remoteFamily === undefined ? this.#quota : null;
    socket.destroy();
    if (fd < 0) return null;
    return new RingTransport(this.#parts, fd, quota, createSession, onClose);
  }
}
