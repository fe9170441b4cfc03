/**
 * Vitest starts large files first. These are small but run for minutes, so the last of them would leave
 * the other cores idle. `.cache/ci/seconds` has the time of each file.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const LONG =
  /\/test\/(scenarios\/.*|model\/.*|end-to-end\/(advice|alert-losses))\.system\.test\.ts$/;

export class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification): number => (LONG.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).sort((one, other) => rankOf(one) - rankOf(other));
  }
}
