/** What a single request leads to. The simulator checks interruptions (planted-bugs.ts). */
import { expect, test } from 'vitest';
import type { LegRequest, LegServer } from '../../../src/nbd/reconnect/reconnect-rules.ts';
import { ReconnectRules } from '../../../src/nbd/reconnect/reconnect-rules.ts';

const MIB = 1024 * 1024;
const SERVER: LegServer = {
  incarnation: 'one',
  hasMultiConn: false,
  hasFua: true,
  hasWriteZeroes: true,
  commandBytesMax: Number.POSITIVE_INFINITY,
};

function attach(session: ReconnectRules, server: Partial<LegServer> = {}, connection = 0) {
  const place = { attachment: session.attachment, connection };
  return session.step({ kind: 'connected', place, server: { ...SERVER, ...server } });
}

/** Returns the commands that the server receives until the request ends. */
function commandsOf(request: LegRequest, server: Partial<LegServer>) {
  const session = new ReconnectRules();
  session.start();
  attach(session, server);
  const commands = [];
  let [effect] = session.step({ kind: 'request', id: 7, request });
  while (effect?.kind === 'send') {
    commands.push(effect.command);
    [effect] = session.step({ kind: 'replied', id: 7, error: 0 });
  }
  expect(effect).toEqual({ kind: 'ended', id: 7, error: 0 });
  return commands;
}

test('a FUA write to a server without FUA is followed by a flush', () => {
  const write = { kind: 'write', length: 4096, fua: true } as const;
  expect(commandsOf(write, {})).toMatchObject([{ kind: 'write', fua: true }]);
  expect(commandsOf(write, { hasFua: false })).toMatchObject([
    { kind: 'write', fua: false },
    { kind: 'flush' },
  ]);
});

test('a server that cannot write zeroes receives them as data, in parts', () => {
  const zero = { kind: 'zero', length: 2 * MIB + 512, fua: false } as const;
  expect(commandsOf(zero, {})).toMatchObject([{ kind: 'zero', start: 0, length: zero.length }]);
  expect(commandsOf(zero, { hasWriteZeroes: false })).toMatchObject([
    { kind: 'writeZeroes', start: 0, length: MIB },
    { kind: 'writeZeroes', start: MIB, length: MIB },
    { kind: 'writeZeroes', start: 2 * MIB, length: 512 },
  ]);
});

test.each(['read', 'write', 'zero'] as const)('a long %s is sent in parts', (kind) => {
  const request = { kind, length: 2 * MIB + 1, fua: kind !== 'read' };
  expect(commandsOf(request, { commandBytesMax: MIB, hasFua: false })).toMatchObject([
    { kind, start: 0, length: MIB },
    { kind, start: MIB, length: MIB },
    { kind, start: 2 * MIB, length: 1 },
    ...(request.fua ? [{ kind: 'flush' }] : []),
  ]);
});

test('further connections are used only if the server allows it and the first one is busy', () => {
  const session = new ReconnectRules();
  session.start();
  expect(attach(session)).toEqual([]);
  const multi = new ReconnectRules();
  multi.start();
  expect(attach(multi, { hasMultiConn: true })).toHaveLength(3);
  attach(multi, { hasMultiConn: true }, 2);
  const read = { kind: 'read', length: MIB, fua: false } as const;
  const connections = [1, 2].map((id) => multi.step({ kind: 'request', id, request: read })[0]);
  expect(connections).toMatchObject([{ connection: 0 }, { connection: 2 }]);
});

test('a request that a stopping server refuses is repeated after the next attachment', () => {
  const session = new ReconnectRules();
  session.start();
  attach(session);
  session.step({ kind: 'request', id: 1, request: { kind: 'flush', length: 0, fua: false } });
  const effects = session.step({ kind: 'replied', id: 1, error: 108 });
  expect(effects).toMatchObject([{ kind: 'disconnect' }, { kind: 'connect' }]);
  expect(attach(session)).toMatchObject([{ kind: 'send', id: 1 }]);
});

test('failed attempts to connect are repeated after growing pauses of at most a second', () => {
  const session = new ReconnectRules();
  let effects = session.start();
  const delays = Array.from({ length: 9 }, () => {
    const connect = effects.find((effect) => effect.kind === 'connect');
    if (connect === undefined) throw new Error('the session does not connect');
    effects = session.step({ kind: 'disconnected', place: connect.place });
    return connect.delayMs;
  });
  expect(delays).toEqual([0, 0, 40, 80, 160, 320, 640, 1000, 1000]);
});
