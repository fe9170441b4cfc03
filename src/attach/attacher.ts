/**
 * The process that keeps a mirror attached. `attach` starts it in the background.
 *
 *   kernel's nbd driver ─▶ /dev/nbdN ◀─ /dev/mirrorctl/NAME      block device
 *   nbdfuse, nbdkit     ─▶ RUNTIME_DIR/NAME.disk                 file, without root or the driver
 *
 * Both wait while the mirror is not active. If this process is killed, the block device remains;
 * `attach` then takes it over.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { DaemonParent } from '../daemon/process/background-process.ts';
import { MirrorError } from '../errors.ts';
import type { StatePaths } from '../state/paths.ts';
import { fuseDiskPath, messagesPath, nbdSocketPath } from '../state/paths.ts';
import { checkDriver, keepKernelDevice } from './kernel-device.ts';

/** The name of the device in /dev and for the driver. */
export const kernelName = (name: string) => `mirrorctl/${name}`;
export const devicePath = (name: string) => `/dev/${kernelName(name)}`;

const CHECK_EVERY_MS = 20;
/** The retry filter of nbdkit tries once per second. */
const RETRIES = 24 * 60 * 60;

/** Runs in the child process; returns when the mirror is detached. */
export async function keepAttached(
  paths: StatePaths,
  name: string,
  parent: DaemonParent,
): Promise<void> {
  const isReady = (device: string) => parent.reportServing({ exports: [device], notes: [] });
  if (checkDriver() !== null) return await keepFuseFile(paths, name, isReady);
  const address = { path: nbdSocketPath(paths, name) };
  await keepKernelDevice(kernelName(name), address, name, (index) => {
    link(devicePath(name), `../nbd${index}`);
    isReady(devicePath(name));
  });
}

/** udev may have made the link. */
function link(device: string, target: string): void {
  mkdirSync(path.dirname(device), { recursive: true });
  rmSync(device, { force: true });
  symlinkSync(target, device);
}

async function keepFuseFile(
  paths: StatePaths,
  name: string,
  isReady: (file: string) => void,
): Promise<void> {
  const file = fuseDiskPath(paths, name);
  // nbdfuse mounts its file over this one.
  writeFileSync(file, '');
  const server = [
    ...['nbdkit', '--exit-with-parent', '--filter=retry'],
    ...['nbd', `socket=${nbdSocketPath(paths, name)}`, `export=${name}`],
    ...[`retries=${RETRIES}`, 'retry-delay=1', 'retry-exponential=no'],
  ];
  const nbdfuse = spawn('nbdfuse', [file, '[', ...server, ']'], { stdio: 'inherit' });
  const ended = once(nbdfuse, 'exit');
  await Promise.race([ended, hasContent(file)]).catch((cause: unknown) => {
    const message = `cannot run nbdfuse: ${(cause as Error).message}`;
    const hint = 'install nbdfuse and nbdkit (Debian: libnbd-bin, nbdkit)';
    throw new MirrorError('IO_UNAVAILABLE', message, {}, hint, cause);
  });
  if (nbdfuse.exitCode !== null) {
    const message = `nbdfuse ended with exit code ${nbdfuse.exitCode}`;
    throw new MirrorError('NBD_CLIENT_FAILED', message, {}, `read ${messagesPath(paths, name)}`);
  }
  isReady(file);
  await ended;
}

/** Resolves when nbdfuse provides the file. */
async function hasContent(file: string): Promise<void> {
  while (statSync(file).size === 0) await setTimeout(CHECK_EVERY_MS);
}
