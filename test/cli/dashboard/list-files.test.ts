import { expect, test } from 'vitest';
import { listFiles } from '../../../src/cli/dashboard/open-state-directory.ts';

function filesAfter(output: string, exitCode: number): Promise<string[]> {
  const run = (_words, _columns, onMessage) => {
    onMessage({ output });
    return { exitCode: Promise.resolve(exitCode), cancel() {} };
  };
  return listFiles(run as never, { name: 'm', region: 1 }, new AbortController().signal);
}

test.each([
  ['{"error":{"message":"m does not answer"}}', 'm does not answer'],
  ['out of memory\n', 'out of memory'],
  ['', 'exit code 70'],
])('a search that prints %j and fails says why', async (output, cause) => {
  expect(await filesAfter(output, 70)).toEqual([`the search failed: ${cause}`]);
});

test('a search that has found a file system, but not its files, says why', async () => {
  const owner = { kind: 'unknown', content: 'xfs', partition: null, paths: [], inode: null };
  const document = { owners: [{ owners: [owner] }], ownerNotes: ['xfs_db is not installed'] };
  expect(await filesAfter(JSON.stringify(document), 0)).toContain('xfs_db is not installed');
});
