/** Reads logs from NBD exports. */

import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { singleExport } from '../../../src/nbd/server/nbd-export.ts';
import { NbdListener } from '../../../src/nbd/server/nbd-listener.ts';
import { openPath } from '../../nbd/server/data-paths.ts';
import { MemoryMirror } from '../../nbd/server/memory-mirror.ts';
import { LogBench } from '../log-bench.ts';

const MIB = 1 << 20;

let bench: LogBench;
beforeEach(() => {
  bench = new LogBench();
});
afterEach(() => bench.remove());

describe('a log on an NBD export', () => {
  const path = openPath('fs');
  let listener: NbdListener;
  let uri = '';

  beforeEach(async () => {
    const mirror = new MemoryMirror({ sizeBytes: 2 * MIB + 512, readOnly: true });
    const log = fs.readFileSync(bench.kernelLog('dirty-inflight-crash'));
    log.copy(mirror.bytes, 0);
    log.copy(mirror.bytes, MIB);
    mirror.bytes[1024] = 0xff;
    listener = new NbdListener(singleExport(mirror), () => {}, path.transports);
    uri = await listener.listen({ unix: bench.at('socket') });
  });
  afterEach(async () => {
    await listener.close(1_000);
  });

  test('is read from the start or from an offset', async () => {
    const whole = await bench.json('dump', uri, '--size', '64m');
    expect(whole.report).toMatchObject({ path: uri, regionCount: 128, dirtyRegions: 7 });
    const inside = await bench.json('dump', `${uri}@1m`);
    expect(inside.report).toMatchObject({ regionCount: 128, dirtyRegions: 8 });
    expect((await bench.json('verify', uri)).code).toBe(0);
  });

  test('ends where the export ends', async () => {
    const { report } = await bench.json('verify', `${uri}@2m`);
    expect(report.findings[0]).toMatchObject({ id: 'LOG_EMPTY' });
    expect((await bench.json('verify', `${uri}@3m`)).report.findings[0].id).toBe('LOG_TRUNCATED');
  });

  test('cannot be changed', async () => {
    const { code, aside } = await bench.log('edit', uri, '--set-dirty', '1', '--yes');
    expect([code, aside]).toEqual([64, expect.stringContaining('cannot be changed')]);
  });

  test('with an unknown name is an error', async () => {
    const { code, aside } = await bench.log('dump', uri.replace('/m0?', '/other?'));
    expect([code, aside]).toEqual([74, expect.stringContaining('[NBD_CLIENT_FAILED]')]);
  });
});

test('a server that is not running or disconnects is an error', async () => {
  const socket = bench.at('socket');
  const dump = () => bench.log('dump', `nbd+unix:///m0?socket=${socket}`);
  expect((await dump()).aside).toContain('[NBD_CLIENT_FAILED]');
  const server = net.createServer((connection) => connection.destroy()).listen(socket);
  await once(server, 'listening');
  expect((await dump()).code).toBe(74);
  server.close();
});

test('a server that does not answer within the time limit is an error, and is left', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const server = net.createServer();
  server.listen(bench.at('socket'));
  await once(server, 'listening');
  const dump = bench.log('dump', `nbd+unix:///m0?socket=${bench.at('socket')}`);
  const [connection] = await once(server, 'connection');
  const closed = once(connection.resume(), 'close');
  await vi.advanceTimersByTimeAsync(10_000);
  expect((await dump).aside).toContain('for 10 seconds');
  await closed;
  server.close();
});
