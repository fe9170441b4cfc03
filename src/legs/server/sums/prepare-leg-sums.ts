/** Before a leg is served: moves its checksums to the directory that was chosen, and checks that they fit. */
import path from 'node:path';
import { command, retry, step } from '../../../core/advice.ts';
import { attempt } from '../../../core/errors.ts';
import { withReadOnly } from '../../../io/open/read-only-file.ts';
import { makeDirectory, type StatePaths } from '../../../state-dir/paths.ts';
import { spaceForSums } from '../../../state-dir/read-sums.ts';
import { readServedLeg } from '../../../state-dir/served-leg-file.ts';
import { hasSumsFile, moveSums, sumsPath } from '../../../state-dir/sums-place.ts';
import {
  findShortage,
  hasDisk,
  shortageError,
  warnOfShortage,
} from '../../../state-dir/sums-space.ts';

export interface LegSumsRequest {
  /** See `legPaths`. */
  readonly paths: StatePaths;
  readonly name: string;
  readonly path: string;
  /** Null: all of the file or device. */
  readonly sizeBytes: number | null;
  /** Null: they stay where they are. */
  readonly sumsDirectory: string | null;
}

/** The caller has locked the leg. Throws CANNOT_CREATE or a `FileError`. */
export function placeLegSums({ paths, name, sumsDirectory }: LegSumsRequest): void {
  if (sumsDirectory === null) return;
  const isOwn = [paths.stateDir, path.dirname(paths.stateDir)].includes(sumsDirectory);
  makeDirectory(paths.stateDir);
  moveSums(paths, name, isOwn ? null : path.join(sumsDirectory, `leg-${name}.sums`));
}

/**
 * Returns warnings. Throws CANNOT_CREATE only for a disk that is served for the first time, so that a full
 * system disk never keeps a leg from its mirror. `isService`: there is no `--no-checksums`.
 */
export function checkLegSums(request: LegSumsRequest, isService: boolean): string[] {
  const { paths, name, sumsDirectory } = request;
  const isNew = readServedLeg(paths, name) === null;
  const size = attempt(
    () => request.sizeBytes ?? withReadOnly(request.path, (leg) => leg.sizeBytes),
  );
  if (!size.ok || size.value === 0 || !(isNew || hasSumsFile(paths, name))) return [];
  const bytes = spaceForSums({ sizeBytes: size.value, regionSizeBytes: 0 });
  const shortage = findShortage(sumsPath(paths, name), bytes);
  if (shortage === null) return [];
  if (!isNew || !hasDisk([request]))
    return [`${warnOfShortage(shortage)}; to move them to another disk, add --checksums-dir DIR`];
  throw shortageError(shortage, [
    sumsDirectory === null
      ? retry('to keep them on another disk', command`--checksums-dir DIR`)
      : step('give another directory to --checksums-dir'),
    ...(isService ? [] : [retry('to do without them', command`--no-checksums`)]),
  ]);
}
