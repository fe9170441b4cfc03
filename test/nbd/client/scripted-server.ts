/** An NBD server for one connection that records what the client sends. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { scratchDirectory } from '../../scratch-directory.ts';

const GREETING = '4e42444d41474943 49484156454f5054';
const REPLY_TO_GO = '0003e889045565a9 00000007';
/** An export of 1 MiB that can flush. */
export const ADMITS = `${REPLY_TO_GO} 00000003 0000000c 0000 0000000000100000 0005 ${REPLY_TO_GO} 00000001 00000000`;
export const REFUSES = `${REPLY_TO_GO} 80000006 00000000`;
/** The answer to NBD_OPT_LIST_META_CONTEXT of a server that does not know it. */
export const NO_CONTEXTS = '0003e889045565a9 00000009 80000001 00000000';
/** NBD_CMD_DISC with any cookie, as the last message. */
export const ENDS_WITH_DISC = /2560951300000002[0-9a-f]{16}0{24}$/;

/** `flags` of the handshake and `answer` to the first option are hexadecimal, as is `received`. */
export async function scriptedServer(flags: string, answer: string) {
  const path = `${scratchDirectory()}/socket`;
  const server = createServer().listen(path);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const received = once(server, 'connection').then(([connection]) => {
    const socket = connection as Socket;
    socket.write(`${GREETING}${flags}${answer}`.replaceAll(' ', ''), 'hex');
    return text(socket.setEncoding('hex'));
  });
  return { path, received };
}
