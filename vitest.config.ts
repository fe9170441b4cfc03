/**
 * The tests have one division, by the name of their file:
 *
 *   NAME.test.ts          npm test              needs only Node.js, and seconds
 *   NAME.system.test.ts   npm run test:system   needs root, other programs, minutes or its own process
 */
import os from 'node:os';
import { defineConfig } from 'vitest/config';
import { LOADER } from './test/loader/options.ts';
import { LongFilesFirst } from './test/long-files-first.ts';
import { OWN_MOUNTS } from './test/own-mounts.ts';
import { PLAIN_EXPORTS } from './test/plain-exports.ts';
import { COMPILER, HUGE_PAGES, QUICK_START, TEST_PROCESS_FLAGS } from './test/quick-start.ts';
import { timeLimitOf } from './test/sample.ts';

/** Only a test that hangs takes this long, even on a busy machine. */
const TIMEOUT_MS = timeLimitOf(120_000);
const CORES = os.availableParallelism();
const ALL = ['test/**/*.test.{ts,tsx}'];
const SYSTEM = ['test/**/*.system.test.{ts,tsx}'];
const BUILT = `${import.meta.dirname}/dist/`.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');

export default defineConfig({
  root: import.meta.dirname,
  plugins: [PLAIN_EXPORTS],
  test: {
    projects: [
      // These mostly compute, and each further process would load and optimize the sources again.
      {
        extends: true,
        test: {
          name: 'quick',
          include: ALL,
          exclude: SYSTEM,
          isolate: false,
          maxWorkers: CORES + 1,
        },
      },
      {
        extends: true,
        test: {
          name: 'system',
          include: SYSTEM,
          pool: OWN_MOUNTS,
          // More than half of the time is spent waiting for disks and for other processes.
          maxWorkers: Math.ceil(2.5 * CORES),
          sequence: { groupOrder: 1 },
          // They start the program thousands of times.
          env: { NODE_OPTIONS: `--require ${JSON.stringify(COMPILER)}` },
        },
      },
    ],
    sequence: { sequencer: LongFilesFirst },
    globalSetup: 'test/each-run.ts',
    setupFiles: ['test/loader/built-ins.ts', 'test/each-file.ts'],
    execArgv: [...TEST_PROCESS_FLAGS, ...LOADER],
    // Node.js loads the built program faster than vitest.
    server: { deps: { external: [new RegExp(`^${BUILT}`)] } },
    testTimeout: TIMEOUT_MS,
    hookTimeout: TIMEOUT_MS,
    env: { ...QUICK_START, GLIBC_TUNABLES: HUGE_PAGES },
  },
});
