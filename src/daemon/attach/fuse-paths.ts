/**
 * Finds the mount behind a file of fuse-file.ts. No function asks nbdfuse, which may wait for the
 * mirror, or have been killed.
 *
 *   NAME.disk ─▶ NAME.disk.fuse/nbd      a link into the directory on which nbdfuse is mounted
 *   NAME.disk                            up to 0.5.0: nbdfuse is mounted on the file itself
 */

import { existsSync, readlinkSync, realpathSync, rmSync, unlinkSync } from 'node:fs';
import path from 'node:path';
import { codeOf } from '../../io/syscalls/io-error.ts';

/** The name that nbdfuse gives its file in a directory. */
export const NBDFUSE_FILE = 'nbd';

export const fuseDirectory = (file: string): string => `${file}.fuse`;

/** What `fusermount3 -u` takes. */
export function fuseMountPoint(file: string): string {
  return isOwnMountPoint(file) ? file : fuseDirectory(file);
}

/** The path without links, as a loop device names it. */
export function resolveFuseFile(file: string): string {
  const parent = path.dirname(file);
  const resolved = path.join(
    existsSync(parent) ? realpathSync(parent) : parent,
    path.basename(file),
  );
  return isOwnMountPoint(file) ? resolved : path.join(fuseDirectory(resolved), NBDFUSE_FILE);
}

/** After the unmount. A program may have created the file in the directory since. */
export function removeFuseFile(file: string): void {
  rmSync(fuseDirectory(file), { recursive: true, force: true });
  // Some versions of rmSync skip a link whose target is missing.
  if (findKind(file) !== 'missing') unlinkSync(file);
}

const isOwnMountPoint = (file: string): boolean => findKind(file) === 'file';

/** Unlike lstat, readlink sends no request to a mount on the file. */
function findKind(file: string): 'link' | 'file' | 'missing' {
  try {
    readlinkSync(file);
    return 'link';
  } catch (error) {
    return codeOf(error) === 'ENOENT' ? 'missing' : 'file';
  }
}
