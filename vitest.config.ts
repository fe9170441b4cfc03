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
import { COMPILER, QUICK_START } from './test/quick-start.ts';
import { IS_SAMPLE } from './test/sample.ts';

/** Only a test that hangs takes this long, even on a busy machine. */
const TIMEOUT_MS = IS_SAMPLE ? 120_000 : 1_200_000;
const ALL = ['test/**/*.test.{ts,tsx}'];
const SYSTEM = ['test/**/*.system.test.{ts,tsx}'];
const BUILT = `${import.meta.dirname}/dist/`.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');

export default defineConfig({
  root: import.meta.dirname,
  plugins: [PLAIN_EXPORTS],
  test: {
    projects: [
      // To start a process and load the sources takes longer than most of these files do.
      { extends: true, test: { name: 'quick', include: ALL, exclude: SYSTEM, isolate: false } },
      {
        extends: true,
        test: {
          name: 'system',
          include: SYSTEM,
          pool: OWN_MOUNTS,
          // They start the program thousands of times.
          env: { NODE_OPTIONS: `--require ${JSON.stringify(COMPILER)}` },
        },
      },
    ],
    sequence: { sequencer: LongFilesFirst },
    globalSetup: 'test/each-run.ts',
    setupFiles: ['test/loader/built-ins.ts', 'test/each-file.ts'],
    execArgv: LOADER,
    // Node.js loads the built program faster than vitest.
    server: { deps: { external: [new RegExp(`^${BUILT}`)] } },
    testTimeout: TIMEOUT_MS,
    hookTimeout: TIMEOUT_MS,
    // Half of the time is spent waiting for disks and for other processes.
    maxWorkers: 2 * os.availableParallelism(),
    env: QUICK_START,
  },
});
