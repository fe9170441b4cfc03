/** What to do about a process that has locked a mirror, and does not answer. */

import type { DaemonProcess } from '../state-dir/mirror-lock.ts';

/** `lacksLegs`: the process may have the only copy, in files that were deleted. */
export function actionForSilentDaemon(
  { pid, isStopped, isZombie }: DaemonProcess,
  lacksLegs = false,
): string {
  if (isStopped) return `it was stopped by a signal; to continue it: kill -CONT ${pid}`;
  if (isZombie) return 'it ends when its last request does; let the disk answer, or disconnect it';
  const wait = 'if it is starting or stopping, wait';
  const save = lacksLegs
    ? `; if legs were deleted, first copy them from /proc/${pid ?? 'PID'}/fd`
    : '';
  const end =
    pid === null
      ? 'otherwise kill it in the container or as the user that has started it'
      : `to deactivate it: kill ${pid}; if it hangs: kill -KILL ${pid}`;
  return `${wait}${save}; ${end}`;
}
