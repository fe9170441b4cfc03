import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { noMounts, smallFileSystem, testUnless } from './io/scratch-devices.ts';

testUnless(noMounts)('what a test file mounts is not mounted for the others', () => {
  const directory = smallFileSystem(65_536);
  expect(readFileSync('/proc/self/mounts', 'utf8')).toContain(directory);
  expect(readFileSync(`/proc/${process.ppid}/mounts`, 'utf8')).not.toContain(directory);
});
