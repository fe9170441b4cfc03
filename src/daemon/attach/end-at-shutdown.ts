/**
 * Disconnects the block device of a mirror in the last phase of a shutdown.
 *
 * In that phase systemd syncs, ends all processes, and then flushes each device of LUKS or LVM that is
 * still open. On a mirror, that flush would wait a day for a daemon that will not return.
 * The service ends its attacher earlier, so packaging/systemd/detach-at-shutdown does it there.
 */
import { readSysfs } from '../../io/identity/device-identity.ts';
import { kernelName } from './attacher.ts';
import { disconnectKernelDevice, findKernelDevice } from './kernel-device.ts';

/** The program that process 1 runs in that phase. Linux keeps 15 characters of its name. */
const LAST_PROGRAM = 'systemd-shutdow';

/** SIGTERM keeps its other effect: it ends the process, unless that has a handler for it. */
export function endDeviceAtShutdown(name: string): void {
  process.once('SIGTERM', () => {
    const isLastPhase = readSysfs('/proc/1/comm') === LAST_PROGRAM;
    const index = isLastPhase ? findKernelDevice(kernelName(name)) : null;
    if (index !== null) disconnectKernelDevice(index);
    if (process.listenerCount('SIGTERM') === 0) process.kill(process.pid, 'SIGTERM');
  });
}
