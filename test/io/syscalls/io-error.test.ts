import os from 'node:os';
import { expect, test } from 'vitest';
import { fileFailed, isFullDisk } from '../../../src/backup/backup-directory.ts';
import {
  codeOf,
  formatCause,
  ioErrorOfCause,
  isMediumError,
  isNoSpace,
} from '../../../src/io/syscalls/io-error.ts';
import { cannotWrite } from '../../../src/state-dir/file-errors.ts';

/** The synchronous calls of Node.js 20 have the first code, the others the second. */
const unnamed = (number: number) =>
  ['UNKNOWN', `Unknown system error -${number}`].map((code) =>
    Object.assign(new Error(`${code}: unknown error, write`), { errno: -number, code }),
  );

test('each error of the system gets the name of its number', () => {
  for (const number of Object.values(os.constants.errno))
    for (const cause of unnamed(number)) expect(os.constants.errno[codeOf(cause)]).toBe(number);
  expect(formatCause(unnamed(200)[0])).toBe('errno 200');
  expect(codeOf({ errno: -3008, code: 'ENOTFOUND' })).toBe('ENOTFOUND');
});

test.each(unnamed(122))('a quota ($code) is a full disk for legs, backups and state', (cause) => {
  expect(isNoSpace(ioErrorOfCause(cause, 'write').code)).toBe(true);
  expect(isFullDisk(cause)).toBe(true);
  for (const error of [fileFailed('/a/b', cause), cannotWrite('/a/b', 'write', cause)]) {
    expect(error.message).toContain('/a/b: disk quota exceeded (EDQUOT)');
    expect(error.hint).toContain('quota');
  }
});

test('a failed checksum of a file system is lost data, but a stale handle of NFS is not', () => {
  expect([74, 117, 116].map((number) => isMediumError(unnamed(number)[0]))).toEqual([
    true,
    true,
    false,
  ]);
});
