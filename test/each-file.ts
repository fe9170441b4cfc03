/**
 * Runs before each test file. Most files share their process with others (vitest.config.ts), so a
 * module that they import is evaluated only once, and cannot register a hook for each of them.
 */
import fc from 'fast-check';
import { afterAll, expect, vi } from 'vitest';
import './equal-buffers.ts';
import { startMeasuring } from './processor-seconds.ts';
import { SEED } from './sample.ts';
import { cleanUp } from './scratch-directory.ts';

// A property that fails prints this seed with its smallest input.
fc.configureGlobal({ seed: SEED });

// As without vitest, which records 100 frames for each missing file that the program looks for.
Error.stackTraceLimit = 10;

// The programs that tests start allocate memory as they do for users.
delete process.env.GLIBC_TUNABLES;

const endMeasuring = startMeasuring();

afterAll(() => {
  vi.useRealTimers().restoreAllMocks().unstubAllEnvs().unstubAllGlobals();
  cleanUp();
  endMeasuring(expect.getState().testPath);
});
