/** A socket of Node.js as a `Stream`. Works for plain and encrypted connections. */
import type { Socket } from 'node:net';
import type { OpenStream } from './nbd-connection.ts';
import { reuseChunks } from './reused-chunks.ts';

/** `socket`: as returned by `openExport`. */
export function socketStream(socket: Socket): OpenStream {
  return (receiver) => {
    let reason = 'the server closed the connection';
    socket.on('data', (chunk: Buffer) => {
      for (let rest: Uint8Array = chunk; rest.length > 0; ) {
        const target = receiver.target();
        const count = Math.min(target.length, rest.length);
        target.set(rest.subarray(0, count));
        rest = rest.subarray(count);
        receiver.received(count);
      }
    });
    socket.on('error', (error) => {
      reason = error.message;
    });
    if (socket.closed) setImmediate(() => receiver.closed(reason));
    else socket.on('close', () => receiver.closed(reason));
    if ('encrypted' in socket) reuseChunks(socket);
    socket.resume();
    return {
      descriptor: () => (socket.destroyed ? -1 : descriptorOf(socket)),
      allocate: (bytes) => Buffer.allocUnsafeSlow(bytes),
      send: (pieces) => {
        socket.cork();
        for (const piece of pieces) socket.write(piece);
        socket.uncork();
      },
      close: () => socket.destroy(),
    };
  };
}

/** Node.js has no public interface for the descriptor of a socket. */
export function descriptorOf(socket: Socket): number {
  const { _handle: handle } = socket as unknown as { readonly _handle: { readonly fd: number } };
  return handle.fd;
}
