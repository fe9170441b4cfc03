/**
 * Vitest starts large files first. These are small but run for minutes, so the last of them would leave
 * the other cores idle. `.cache/ci/seconds` has the processor time of each file.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** In this order, so that the files which mostly wait run beside those which keep the cores busy. */
const LONG = [
  /\/test\/scenarios\/.*\.system\./,
  /\/test\/end-to-end\/.*\/(cluster-health|demo|service|silent-leg)\.system\./,
  /\/test\/(model\/.*|setup\/cluster|end-to-end\/advice\/(advice|long-input))\.system\./,
];

function rankOf({ moduleId }: TestSpecification): number {
  const rank = LONG.findIndex((files) => files.test(moduleId));
  return rank < 0 ? LONG.length : rank;
}

export class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).sort((one, other) => rankOf(one) - rankOf(other));
  }
}
