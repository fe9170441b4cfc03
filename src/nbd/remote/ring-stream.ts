/**
 * A socket in the io_uring ring as a `Stream`. Requests that need not be sent immediately are sent
 * with one system call, before the thread waits.
 */
import type { Socket } from 'node:net';
import type { NativeSlot } from '../../storage/syscalls/native-memory.ts';
import type { ConnectionParts } from '../../storage/uring/ring-connection.ts';
import { RingConnection, SendBufferQuota } from '../../storage/uring/ring-connection.ts';
import type { OpenStream, Stream, StreamReceiver } from '../client/nbd-connection.ts';
import { clientFailed } from '../client/open-export.ts';
import { descriptorOf } from '../server/peer.ts';

/**
 * `socket`: as returned by `openExport`, not encrypted. Node.js does not use it afterwards. Throws
 * NBD_CLIENT_FAILED if it is closed already.
 */
export function ringStream(parts: ConnectionParts, socket: Socket): OpenStream {
  // Only TCP sockets have a remote family. The kernel sizes their send buffers itself.
  const quota = socket.remoteFamily === undefined ? new SendBufferQuota() : null;
  const fd = socket.destroyed ? -1 : parts.calls.duplicate(descriptorOf(socket));
  socket.destroy();
  if (fd < 0) throw clientFailed('the server closed the connection');
  return (receiver) => new RingStream(parts, fd, quota, receiver);
}

class RingStream implements Stream {
  readonly #parts: ConnectionParts;
  readonly #receiver: StreamReceiver;
  readonly #connection: RingConnection;
  readonly #slots: NativeSlot[] = [];
  #unsent: Uint8Array[] = [];
  /** Bytes of the first piece that were sent. */
  #sentOfFirst = 0;
  #isSendScheduled = false;

  constructor(
    parts: ConnectionParts,
    fd: number,
    quota: SendBufferQuota | null,
    receiver: StreamReceiver,
  ) {
    this.#parts = parts;
    this.#receiver = receiver;
    const events = {
      received: (bytes: number) => this.#received(bytes),
      writable: () => this.#sendAll(),
      closed: () => this.#closed(),
    };
    this.#connection = new RingConnection(parts, fd, events, quota);
    parts.loop.defer(() => this.#receive());
  }

  allocate(bytes: number): Uint8Array {
    const slot = this.#parts.memory.take(bytes);
    this.#slots.push(slot);
    return slot.data(bytes);
  }

  send(pieces: readonly Uint8Array[], mayWait: boolean): void {
    this.#unsent.push(...pieces);
    if (!mayWait) {
      this.#sendAll();
    } else if (!this.#isSendScheduled) {
      this.#isSendScheduled = true;
      this.#parts.loop.defer(() => this.#sendAll());
    }
  }

  close(): void {
    this.#connection.close();
  }

  #receive(): void {
    if (this.#connection.isBusy) return;
    const target = this.#receiver.target();
    const address = this.#parts.memory.addressOf(target) ?? 0;
    this.#connection.receive(address, target.length, this.#receiver.needsWholeTarget);
  }

  #received(bytes: number): void {
    if (bytes === 0) {
      this.close();
      return;
    }
    this.#receiver.received(bytes);
    this.#receive();
  }

  #sendAll(): void {
    this.#isSendScheduled = false;
    while (this.#unsent.length > 0 && !this.#connection.isFull) {
      let sent = this.#sentOfFirst + this.#connection.send(this.#unsent, this.#sentOfFirst);
      let done = 0;
      for (; done < this.#unsent.length; done += 1) {
        const { length } = this.#unsent[done] as Uint8Array;
        if (sent < length) break;
        sent -= length;
      }
      this.#sentOfFirst = sent;
      this.#unsent.splice(0, done);
    }
  }

  #closed(): void {
    for (const slot of this.#slots.splice(0)) slot.release();
    this.#receiver.closed('the connection ended');
    this.#parts.loop.visitNow();
  }
}
