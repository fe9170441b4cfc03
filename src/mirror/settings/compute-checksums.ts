/**
 * Starts the check that computes the checksums of existing data, after they were turned on. It runs
 * like a scheduled one: it follows `check-hours`, and gives way to a check of the administrator.
 */

import { attempt, expected } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { CheckRecorder, isUnfinished } from '../../daemon/check/check-recorder.ts';
import { isIdle, scheduledCheck } from '../../daemon/check/scheduled-checks.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { readCheckFile, writeCheckReport } from '../../state-dir/check-file.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { readStatus } from '../status/read-status.ts';

/** Returns sentences without full stop. The setting is stored already, so a failure is only reported. */
export async function computeChecksums(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
): Promise<string[]> {
  if (!definition.hasRun || definition.readOnly) return [];
  const { name } = definition;
  const computes = 'computes the checksums of the existing data';
  if (!mirror.isActiveHere()) {
    const ordered = attempt(() => orderCheck(mirror, definition));
    if (ordered.ok && ordered.value) return [`after the next activation, a check ${computes}`];
  } else if ((await startCheck(mirror).catch(expected)) === true) {
    return [`a check has started, which ${computes}; to watch it: mirrorctl check ${name}`];
  }
  return [`a complete check of the active mirror ${computes}: mirrorctl check ${name}`];
}

/** False if the mirror recovers, or has an unfinished check, which may have passed some regions. */
async function startCheck(mirror: MirrorAccess): Promise<boolean> {
  const status = await readStatus(mirror);
  if (!isIdle(status) || status.check?.state === 'paused') return false;
  await mirror.ask(scheduledCheck(status.regionCount), 'done');
  return true;
}

/** An activation continues a check whose report says `running`. False if there is an unfinished one. */
function orderCheck({ paths, name }: MirrorAccess, definition: MirrorDefinition): boolean {
  const lock = lockMirror(paths, name, 'change');
  try {
    const { report, error } = readCheckFile(paths, definition);
    if (error !== null || (report !== null && isUnfinished(report))) return false;
    const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
    const differing = new Uint8Array(regionCount);
    const recorder = new CheckRecorder(definition, report, differing, () => new Date());
    const begun = recorder.begin(scheduledCheck(regionCount));
    writeCheckReport(paths, name, recorder.report ?? begun);
    return true;
  } finally {
    lock.release();
  }
}
