/** Runs once, before all test files. */
import { execFileSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import { COMPILER, TEST_PROCESS_FLAGS } from './quick-start.ts';
import { SEED } from './sample.ts';

export function setup(project: TestProject): void {
  // Otherwise `--maxWorkers` would not reach the projects.
  project.config.maxWorkers = project.vitest.config.maxWorkers ?? project.config.maxWorkers;
  if (project.name === 'system') {
    execFileSync(process.env.MIRRORCTL_NODE ?? process.execPath, [COMPILER]);
    execFileSync(process.execPath, [...TEST_PROCESS_FLAGS, COMPILER]);
  }
  if (!project.isRootProject()) return;
  console.error(`Node.js ${process.versions.node}; properties run with MIRRORCTL_SEED=${SEED}`);
}
