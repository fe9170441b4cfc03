/** `log dump` and `log diff` of logs with more runs than the heap can hold. */
import fs from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { logBytes } from '../dirty-log/inspect/log-bytes.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const PROGRAM = path.join(import.meta.dirname, '../../dist/cli/start.js');
const REGIONS = 800_000;
const cwd = scratchDirectory();
for (const [name, byte] of Object.entries({ half: 0x55, dirty: 0 })) {
  const header = logBytes(REGIONS, []).subarray(0, 1024);
  fs.writeFileSync(path.join(cwd, name), Buffer.concat([header, Buffer.alloc(128 << 10, byte)]));
}

test.each([
  ['dump ./half', `and ${REGIONS / 2 - 20} more runs`],
  ['dump ./half --format csv', `\n${REGIONS - 1},1,dirty,,`],
  ['dump ./half --json', `{"first":${REGIONS - 1},"count":1}],`],
  ['diff ./dirty ./half', `, ${REGIONS - 2}`],
])('log %s needs a heap of at most 24 MiB', async (words, end) => {
  const line = ['--max-old-space-size=24', PROGRAM, 'log', ...words.split(' ')];
  const env = { MIRRORCTL_STATE_DIR: cwd };
  const { stdout, stderr } = await execa(process.execPath, line, { cwd, env, reject: false });
  expect(stderr).toBe('');
  expect(stdout.slice(-1000)).toContain(end);
});
