/**
 * Checks the legs of a mirror that is not active, with a read-only engine. Besides the report, only
 * the records of damage in the state file are written.
 */
import { existsSync } from 'node:fs';
import { IO_TIMEOUT_MS } from '../../core/time-limits.ts';
import { byteCount } from '../../core/units.ts';
import type { ActiveTable } from '../../daemon/active-table.ts';
import type {
  CheckedMirror,
  CheckResult,
  CheckWatcher,
} from '../../daemon/check/check-in-process.ts';
import { checkInProcess } from '../../daemon/check/check-in-process.ts';
import type { CheckOptions } from '../../daemon/check/check-recorder.ts';
import type { ResumedSums } from '../../engine/checksums/resume-sums.ts';
import type { PersistentState } from '../../engine/effect.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { closeDevices, missingDevice, openDevices } from '../../io/open/open-device.ts';
import type { IoOptions } from '../../legs/data-path.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { recordDamage } from '../../state-dir/state-file.ts';
import { sumsPath } from '../../state-dir/sums-place.ts';

const IO: IoOptions = {
  ...{ backend: 'fs', direct: false, timeoutMs: IO_TIMEOUT_MS },
  ...{ comparesCopies: false, faults: [] },
};

export interface ReadOnlyCheck
  extends Pick<CheckedMirror, 'paths' | 'table' | 'keepsReport' | 'report'> {
  /** Without `stateFile`, no damage is recorded. */
  readonly plan: CheckedMirror['plan'] & { readonly stateFile: StateFile | null };
  /** The blocks that are undecided are not verified. */
  readonly sums: ResumedSums | null;
}

export async function checkReadOnly(
  check: ReadOnlyCheck,
  options: CheckOptions,
  watcher: CheckWatcher,
): Promise<CheckResult> {
  const { paths, table, sums: stored } = check;
  const sums = stored && {
    device: openSums(paths, table),
    data: stored.table.data,
    doubt: stored.doubt,
  };
  const writeState = async (state: PersistentState): Promise<boolean> => {
    if (check.keepsReport) recordDamage(paths, table.definition, check.plan.stateFile, state);
    return true;
  };
  try {
    const mirror = { ...check, sums, io: IO, readOnly: true, writeState };
    return await checkInProcess(mirror, options, watcher);
  } finally {
    closeDevices(sums === null ? [] : [sums.device]);
  }
}

/** The sums of a new mirror need no file, because they are all blank. */
function openSums(paths: StatePaths, { definition }: ActiveTable): OpenDevice {
  const path = sumsPath(paths, definition.name);
  if (!existsSync(path)) return { ...missingDevice(path), isWritable: false };
  const whole = { offsetBytes: byteCount(0), lengthBytes: null };
  return openDevices([{ role: 'log', path, access: 'read', ...whole }])[0] as OpenDevice;
}
