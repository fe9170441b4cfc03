/** The choice between io_uring and fs, and the reasons for it. */
import os from 'node:os';
import { expect, test } from 'vitest';
import type { MirrorError } from '../../src/core/errors.ts';
import type { RingCalls } from '../../src/io/syscalls/io-uring-calls.ts';
import { ringCalls } from '../../src/io/syscalls/io-uring-calls.ts';
import type { IoOptions } from '../../src/legs/data-path.ts';
import { openDataPath } from '../../src/legs/data-path.ts';

const { EPERM, ENOSYS, EINVAL, EMFILE } = os.constants.errno;
const calls = ringCalls();
if (calls === null) console.log('skipped: kernels that refuse (needs koffi)');

type Options = Pick<IoOptions, 'backend' | 'direct'>;
const open = (options: Options, withCalls: RingCalls | null) => openDataPath(options, withCalls);

function refusing(errno: number): RingCalls {
  return { ...(calls as RingCalls), setup: () => -errno };
}

function failureOf(options: Options, withCalls: RingCalls | null): MirrorError {
  try {
    open(options, withCalls);
  } catch (error) {
    return error as MirrorError;
  }
  throw new Error('no error');
}

test('without koffi the data path is fs', () => {
  const path = open({ backend: 'auto', direct: false }, null);
  expect(path.name).toBe('fs');
  expect(path.reason).toContain('koffi');
});

if (calls === null) console.log('skipped: why a ring is not to be had (needs koffi)');
test.skipIf(calls === null).each([
  [EPERM, 'not permitted'],
  [ENOSYS, 'not supported'],
  [EINVAL, 'older than Linux 6.1'],
  [EMFILE, 'EMFILE'],
])(
  'if io_uring fails with errno %i the data path is fs, and the reason is explained',
  (errno, text) => {
    const path = open({ backend: 'auto', direct: false }, refusing(errno));
    expect(path.name).toBe('fs');
    expect(path.reason).toContain(text);
  },
);

test('--io uring and --direct fail without io_uring', () => {
  for (const wanted of [
    { backend: 'uring', direct: false },
    { backend: 'auto', direct: true },
  ] as const) {
    const failure = failureOf(wanted, null);
    expect(failure.code).toBe('IO_UNAVAILABLE');
    expect(failure.hint).toContain(wanted.direct ? 'omit --direct,' : '--io');
  }
});

test('--io fs does not open a ring', () => {
  let asked = false;
  const setup = () => {
    asked = true;
    return -1;
  };
  const path = open({ backend: 'fs', direct: false }, { ...(calls as RingCalls), setup });
  expect(path.name).toBe('fs');
  expect(path.reason).toBe('--io fs');
  expect(asked).toBe(false);
});
