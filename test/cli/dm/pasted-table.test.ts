import fc from 'fast-check';
import { expect, test } from 'vitest';
import { parsePastedTable } from '../../../src/cli/dm/pasted-table.ts';
import { parseTableLine } from '../../../src/cli/dm/table-line.ts';
import { attempt } from '../../../src/core/errors.ts';

const LINE = '0 16384 mirror disk 2 253:1 1024 2 253:2 0 253:3 0 1 handle_errors';
const OTHER = 'vg-lv_mlog: 0 8192 linear 8:16 2048';

test.each([
  '0 16384 mirror disk 3 253:1 1024 block_on_error 2 253:2 0 253:3 0',
  `[root@host ~]# dmsetup table\r\n${OTHER}\r\nvg-lv: ${LINE}\r\n${OTHER}\r\n`,
  `$ sudo dmsetup table vg-lv\n${LINE}`,
  `echo "${LINE}" | dmsetup create m`,
  `dmsetup create m --table '${LINE.replace(' 2 253:2', ' \\\n  2 253:2')}'`,
  `\ufeff${LINE.replaceAll(' ', '\u00a0')}`,
])('%j is read', (text) => {
  expect({ ...parsePastedTable(text), name: null }).toEqual(parseTableLine(LINE));
});

test.each(['core 3 1024 nosync block_on_error', 'disk 4 log 1024 nosync block_on_error'])(
  'the old log %s keeps its other arguments',
  (log) => {
    const table = parsePastedTable(`0 16384 mirror ${log} 2 a 0 b 0`);
    expect(table).toMatchObject({ syncIntent: 'nosync', handleErrors: true });
  },
);

test.each([
  [`a: ${LINE}\nb: ${LINE}`, 'the table has 2 mirrors'],
  [`a: ${LINE}\n${OTHER}\na: 16384 8192 linear 8:16 0`, 'several targets'],
  [`echo "${LINE}\n16384 8192 linear 8:16 0" | dmsetup create m`, 'several targets'],
  [
    '0 8192 mirror core 1 8 2 a 0 b 0\n8192 8192 mirror core 1 8 2 a 8192 b 8192',
    'several targets',
  ],
  ['0 16384 raid raid1 3 0 region_size 1024 2 - a - b', 'the format of md'],
  [`vg-lv: 0 8192 raid raid1 3 0 region_size 4096 2 a b c d\n${OTHER}`, 'import NAME --lvm'],
  [`${OTHER}\nswap: 0 8192 linear 8:16 0`, 'none of the 2 devices'],
  ['m: 0 16384 mirror 2 a b 16/16 1 AA 3 disk log A', 'a line of dmsetup status'],
])('%j is refused: %s', (text, reason) => {
  const result = attempt(() => parsePastedTable(text));
  expect(result.ok || `${result.error.message}; ${result.error.hint}`).toContain(reason);
});

test('a changed line is read as the kernel reads it, or refused with TABLE_MALFORMED', () => {
  const fields = LINE.split(' ');
  const word = fc.oneof(
    fc.string(),
    fc.constantFrom(...fields, 'block_on_error', '\n', '9'.repeat(30)),
  );
  fc.assert(
    fc.property(
      fc.nat(fields.length),
      fc.nat(2),
      fc.array(word, { maxLength: 2 }),
      (at, count, words) => {
        const text = fields.toSpliced(at, count, ...words).join(' ');
        const [exact, pasted] = [parseTableLine, parsePastedTable].map((parse) =>
          attempt(() => parse(text)),
        );
        if (exact?.ok) expect(pasted).toEqual(exact);
        else expect(pasted?.ok || pasted?.error.code === 'TABLE_MALFORMED').toBe(true);
      },
    ),
    { numRuns: 1000 },
  );
});
