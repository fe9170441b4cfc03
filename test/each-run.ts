/** Runs once, before all test files. */
import { execFileSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import { COMPILER } from './quick-start.ts';
import { SEED } from './sample.ts';

export function setup(project: TestProject): void {
  if (project.name === 'system')
    execFileSync(process.env.MIRRORCTL_NODE ?? process.execPath, [COMPILER]);
  if (!project.isRootProject()) return;
  console.error(`Node.js ${process.versions.node}; properties run with MIRRORCTL_SEED=${SEED}`);
}
