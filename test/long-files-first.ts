/**
 * Vitest starts large files first. These are small but run for minutes, so the last of them would leave
 * the other cores idle. `.cache/ci/seconds` has the time of each file.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { needsOwnProcess } from './system-pool.ts';

const LONG =
  /\/test\/(scenarios\/.*|model\/.*|end-to-end\/(advice|alert-losses))\.system\.test\.ts$/;

export class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification): number => {
      if (LONG.test(moduleId)) return 0;
      // Between the others, each of these would end a process that is warm.
      return moduleId.includes('.system.') && needsOwnProcess(moduleId) ? 2 : 1;
    };
    return (await super.sort(files)).sort((one, other) => rankOf(one) - rankOf(other));
  }
}
