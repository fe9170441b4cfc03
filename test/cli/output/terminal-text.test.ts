import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { fitLine } from '../../../src/cli/output/fit-line.ts';
import { forReader } from '../../../src/cli/output/terminal-text.ts';
import { fitTable } from '../../../src/cli/output/text-layout.ts';
import { listFiles } from '../../list-files.ts';
import { Bench } from '../run-command.ts';

const SOURCE = path.resolve(import.meta.dirname, '../../../src');
const ESCAPE = '\u001b';

async function benchOnTerminal() {
  const bench = new Bench();
  bench.legs(4 * 2 ** 20);
  await bench.run('create', 'm0', 'a.img', 'b.img', '--yes');
  bench.stdoutIsTerminal = true;
  bench.stderrIsTerminal = true;
  return bench;
}

test('prose is wrapped, and a command moves to a line of its own', () => {
  const line = "the leg is gone; to replace it: mirrorctl leg replace m 'a; b' NEW; or wait for it";
  expect(fitLine(line, 40)).toEqual([
    'the leg is gone; to replace it:',
    "  mirrorctl leg replace m 'a; b' NEW; or",
    '  wait for it',
  ]);
});

test('no command of any program that advice names is broken', () => {
  const programs = listFiles(SOURCE, /\.ts$/).flatMap(
    (name) =>
      readFileSync(path.join(SOURCE, name), 'utf8').match(/(?<=command`)[a-z][\w.-]* /g) ?? [],
  );

  for (const program of new Set(programs).values()) {
    // These two continue a command.
    if (['add ', 'replace '].includes(program)) continue;
    const command = `${program}status of many more words than fit && true`;
    expect(fitLine(`to do it: ${command}`, 30)).toEqual(['to do it:', command]);
  }
});

test('the last cell of a row is wrapped in its column', () => {
  expect(fitLine('m0  idle  one two three four five six seven eight nine', 40)).toEqual([
    'm0  idle  one two three four five six',
    '          seven eight nine',
  ]);
});

test('a wide table wraps its cells, and gives a long path a line of its own', () => {
  const rows = [
    ['PATH', 'SIZE', 'CONTENT', 'USE'],
    ['/dev/sda', '1 GiB', 'an ext4 file system with a label', 'free'],
  ];
  const table = (...more) => fitTable([...rows, ...more], ['left', 'right', 'left', 'left'], 42);
  expect(table(['/dev/disk/by-id/ata-WDC_WD40EFRX', '4 TiB', 'no data', 'free'])).toEqual([
    'PATH       SIZE  CONTENT              USE',
    '/dev/sda  1 GiB  an ext4 file system  free',
    '                 with a label',
    '/dev/disk/by-id/ata-WDC_WD40EFRX',
    '          4 TiB  no data              free',
  ]);
  expect(table()).toHaveLength(3);
});

test('legs get their short names and times become local, but not in commands', () => {
  vi.stubEnv('TZ', 'Asia/Tokyo');
  onTestFinished(() => void vi.unstubAllEnvs());
  const legs = [{ path: '/data/a.img', offsetBytes: 0 }];
  const command = 'mirrorctl log dump /data/a.img --at 2027-01-04T05:03:38.694Z';
  expect(forReader(`/data/a.img failed at 2027-01-04T05:03:38.694Z; see: ${command}`, legs)).toBe(
    `a.img failed at 2027-01-04 14:03:38; see: ${command}`,
  );
  expect(forReader('alive 2027-01-04 05:03:38 UTC')).toBe('alive 2027-01-04 14:03:38');
});

test.each([['status'], ['list'], ['status', 'unknown']])(
  '%s has colours, unless they are switched off',
  async (...words) => {
    const bench = await benchOnTerminal();
    const printed = async (...more) => {
      const { out, aside } = await bench.run(...words, ...more);
      return out + aside;
    };
    expect(await printed()).toContain(ESCAPE);
    expect(await printed('--no-color')).not.toContain(ESCAPE);
    expect(await printed('--json')).not.toContain(ESCAPE);
    bench.env = { NO_COLOR: '1' };
    expect(await printed()).not.toContain(ESCAPE);
  },
);

test.each([
  ['status', '--verbose'],
  ['status', '--format', 'dm'],
  ['status', '--format', 'openmetrics'],
  ['table', 'm0'],
  ['completion', 'bash'],
])('%s %s prints the same on a narrow terminal as in a pipe', async (...words) => {
  const bench = await benchOnTerminal();
  bench.columns = 30;
  const { out } = await bench.run(...words);
  bench.stdoutIsTerminal = false;
  expect(out).toBe((await bench.run(...words)).out);
});
