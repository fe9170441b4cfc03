/** A state directory whose file system has turned read-only, as Linux makes it after an error of its disk. */

import { closeSync, constants, openSync } from 'node:fs';
import { type Step, step } from '../core/advice.ts';
import { attempt, MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import { isOfReadOnlyDisk, writing } from './file-errors.ts';
import { filePath, type StatePaths } from './paths.ts';

/** Changes nothing. access(2) would not do: after an error, ext4 may refuse writes without that flag. */
export function isStateReadOnly(paths: StatePaths, name: string): boolean {
  const file = filePath(paths, name, 'definition');
  const flags = constants.O_WRONLY | constants.O_NOFOLLOW;
  const opened = attempt(() => writing(file, 'open', () => closeSync(openSync(file, flags))));
  return !opened.ok && isOfReadOnlyDisk(opened.error);
}

export const stepToMendStateDisk = (stateDir: string): Step =>
  step(`repair the file system of ${quoted(stateDir)} (dmesg shows why it is read-only)`);

/** For a mirror that is not active. */
export function readOnlyStateError({ stateDir }: StatePaths, mirror: string): MirrorError {
  const message = `the state directory ${stateDir} is on a read-only file system`;
  return new MirrorError('STATE_WRITE_FAILED', message, { path: stateDir, errno: 'EROFS' }, [
    stepToMendStateDisk(stateDir),
    step('to rescue the data: ', commandTo.activate(mirror, { readOnly: true })),
  ]);
}
