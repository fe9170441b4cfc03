/** Tells commands without a daemon which checksums depend on a log. */

import { existsSync } from 'node:fs';
import { findLastCopies, recordedCopies } from '../../engine/changes/last-copy.ts';
import { identityAt } from '../../io/identity/device-identity.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { findValidDefinition, listMirrors } from '../../state-dir/definition-file.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { wantsChecksums } from '../../state-dir/settings-file.ts';
import { removeSideFile } from '../../state-dir/side-file.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { hasSumsFile } from '../../state-dir/sums-place.ts';
import { formatLossOfSums } from '../../status/damage-advice.ts';
import { outdateSums } from '../../store/files/sums-file.ts';

export interface SumsOfLog {
  /** What `discard` does, for a plan. */
  readonly steps: readonly string[];
  /** The right data that this loses; null: none. */
  readonly loss: string | null;
  /** The caller has locked the log. */
  discard(): void;
}

/**
 * The checksums and eras of the mirror that has this log: after a crash it says which of them count.
 * `onlyMarks`: the change makes no region clean, so no undecided block counts as decided, and the checksums stay current.
 */
export function findSumsOfLog(
  paths: StatePaths,
  file: string,
  onlyMarks = false,
): SumsOfLog | null {
  for (const name of listMirrors(paths)) {
    const hasFiles = existsSync(filePath(paths, name, 'changes')) || hasSumsFile(paths, name);
    const definition = hasFiles ? findValidDefinition(paths, name) : null;
    if (definition?.log.type !== 'disk') continue;
    if (identityAt(definition.log.path)?.id === identityAt(file)?.id)
      return sumsOf(paths, definition, onlyMarks);
  }
  return null;
}

function sumsOf(paths: StatePaths, definition: MirrorDefinition, onlyMarks: boolean): SumsOfLog {
  const { name } = definition;
  const [changes, stateFile] = [filePath(paths, name, 'changes'), findStateFile(paths, definition)];
  // After a deactivation they count in full only if the next activation finds the legs unchanged (resume-sums.ts).
  const hasCrashed = stateFile?.open === true;
  const outdates = hasCrashed && !onlyMarks && hasSumsFile(paths, name);
  const isAtRisk = wantsChecksums(paths, definition) && !(onlyMarks && hasCrashed);
  const answer = findLastCopies(recordedCopies(definition, stateFile), { change: 'dropChecksums' });
  return {
    loss: isAtRisk ? formatLossOfSums(definition, answer) : null,
    steps: [
      ...(outdates ? [`have the checksums of ${name} compared with its legs`] : []),
      ...(existsSync(changes) ? [`discard the backup checkpoints of ${name}`] : []),
    ],
    discard: () => {
      if (outdates) outdateSums(paths, name);
      removeSideFile(changes);
    },
  };
}
