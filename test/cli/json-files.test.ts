/** Definitions and dumps as editors save them, and files that are far from being either. */
import fs from 'node:fs';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { HOME } from '../state-dir/example-definition.ts';
import { LogBench } from './log-bench.ts';
import { Bench } from './run-command.ts';

const SAVED: [string, (json: string) => Buffer][] = [
  ['a byte order mark', (json) => Buffer.from(`\uFEFF${json}`)],
  ['comments', (json) => Buffer.from(`# a\r\n{ // "b\r\n/* c\r\n*/${json.slice(1)}\r\n// d`)],
  ['UTF-16', (json) => Buffer.from(`\uFEFF${json}`, 'utf16le')],
  ['big-endian UTF-16', (json) => Buffer.from(`\uFEFF${json}`, 'utf16le').swap16()],
];
const DEEP = `{"schema":${'['.repeat(20_000)}${']'.repeat(20_000)}}`;

describe('a definition', () => {
  async function listAfter(change: (file: string) => void): Promise<string> {
    const bench = new Bench();
    bench.define(HOME);
    change(bench.at('state/home.json'));
    return (await bench.run('list')).out;
  }

  test.each(SAVED)('with %s is read', async (_, save) => {
    const out = await listAfter((file) =>
      fs.writeFileSync(file, save(fs.readFileSync(file, 'utf8'))),
    );
    expect(out).toContain('a.img b.img');
  });

  test.each([
    ['{\r\n  "a": 1,\r\n}', 'is not JSON: line 3, column 1: expected a key in double quotes'],
    [DEEP, 'is nested more than 64 levels deep'],
  ])('that is invalid is listed with the cause (%#)', async (content, cause) => {
    expect(await listAfter((file) => fs.writeFileSync(file, content))).toContain(cause);
  });

  test('of 100 GiB is refused for its size', async () => {
    const out = await listAfter((file) => fs.truncateSync(file, 100 * 2 ** 30));
    expect(out).toContain('it is larger than 64 MiB');
  });
});

describe('log restore', () => {
  let bench: LogBench;
  beforeEach(() => {
    bench = new LogBench();
    bench.kernelLog('dirty-inflight-crash');
  });
  afterEach(() => bench.remove());
  const dump = async () => (await bench.log('dump', 'dirty-inflight-crash.log', '--json')).out;

  test.each(SAVED)('reads a dump with %s', async (_, save) => {
    const json = await dump();
    bench.write('plain.json', Buffer.from(json));
    bench.write('saved.json', save(json));
    await bench.log('restore', 'plain.json', 'plain.log');
    await bench.log('restore', 'saved.json', 'saved.log');
    expect(bench.read('saved.log')).toEqual(bench.read('plain.log'));
  });

  test('refuses an endless device after its first bytes', async () => {
    const { aside } = await bench.log('restore', '/dev/zero', 'new.log');
    expect(aside).toContain('line 1, column 1: expected a value, found binary data');
  });

  test('names the fault of a dump with a very long value', async () => {
    const long = { ...JSON.parse(await dump()), headerHex: `${'00'.repeat(10_000_000)}xx` };
    bench.write('long.json', Buffer.from(`// edited\n${JSON.stringify(long)}`));
    const { aside } = await bench.log('restore', 'long.json', 'new.log');
    expect(aside).toContain('headerHex is not hexadecimal');
  });
});
