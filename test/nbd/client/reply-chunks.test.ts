/** Structured replies to a read of four bytes at offset 16, received byte by byte. */
import { expect, test } from 'vitest';
import type { StreamReceiver } from '../../../src/nbd/client/nbd-connection.ts';
import { NbdConnection } from '../../../src/nbd/client/nbd-connection.ts';

const hex = (value: number, bytes: number) => value.toString(16).padStart(2 * bytes, '0');
const chunk = (type: number, payload: string) => ({ type, payload });
const data = (offset: number, bytes: string) => chunk(1, hex(offset, 8) + bytes);
const hole = (offset: number, length: number) => chunk(2, hex(offset, 8) + hex(length, 4));

/** Returns the data in hexadecimal digits, the error number, or 'closed'. */
function answer(chunks: readonly ReturnType<typeof chunk>[]): string | number | null {
  let [cookie, result]: [string, string | number | null] = ['', null];
  const receivers: StreamReceiver[] = [];
  const connection = new NbdConnection(
    (receiver) => {
      receivers.push(receiver);
      return {
        descriptor: () => -1,
        allocate: (bytes) => new Uint8Array(bytes),
        send: ([header = new Uint8Array()]) => {
          cookie = Buffer.from(header).toString('hex', 8, 16);
        },
        close: () => {
          result = 'closed';
        },
      };
    },
    () => {},
  );
  const into = Buffer.alloc(4, 0xff);
  const ended = (error: number) => {
    result = error || into.toString('hex');
  };
  connection.send({ command: 0, flags: 0, offset: 16, length: 4, from: null, into, ended });
  const replies = chunks.map(({ type, payload }, place) => {
    const flags = hex(place === chunks.length - 1 ? 1 : 0, 2);
    return `668e33ef${flags}${hex(type, 2)}${cookie}${hex(payload.length / 2, 4)}${payload}`;
  });
  for (const byte of Buffer.from(replies.join(''), 'hex')) {
    receivers[0]?.target().set([byte]);
    receivers[0]?.received(1);
  }
  return result;
}

test.each([
  ['parts in any order', [data(18, 'abcd'), hole(16, 2), chunk(0, '')], '0000abcd'],
  ['an error after data', [data(16, 'abcd'), chunk(0x8001, `${hex(28, 4)}0000`)], 28],
  ['a missing part', [data(16, 'abcd')], 5],
  ['a part twice instead of another', [data(16, 'abcd'), hole(16, 2)], 5],
  ['a part outside of the read', [data(18, 'abcdef')], 'closed'],
  ['an unknown type', [chunk(9, '')], 'closed'],
])('a structured reply with %s ends its read accordingly', (_, chunks, expected) => {
  expect(answer(chunks)).toBe(expected);
});
