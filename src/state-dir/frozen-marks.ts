/**
 * Marks the file systems that a backup job freezes, so that they are thawed if the job and its shell
 * are killed. A mark is a link RUNTIME_DIR/.frozen-BOOT-*. Its shell has locked the state directory
 * with flock(1), so a process that gets that lock knows that all marks were left behind.
 */

import path from 'node:path';
import { namesIn } from '../io/open/device-holders.ts';
import { bootId } from './attachment-file.ts';
import type { StatePaths } from './paths.ts';

/** The start of the path of each mark. No freeze outlasts a boot. */
export const markPrefix = ({ runtimeDir }: StatePaths): string =>
  path.join(runtimeDir, `.frozen-${bootId()}`);

export const hasFrozenMarks = (paths: StatePaths): boolean =>
  namesIn(paths.runtimeDir).some((file) => file.startsWith(path.basename(markPrefix(paths))));

/**
 * Defines the shell functions `thaw DIR` and `thaw_left PREFIX`. cron's PATH lacks the directory of
 * fsfreeze. A process without the right to thaw leaves the mark to one that has it.
 */
export const THAW_FUNCTIONS = `PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
thaw() { (trap '' HUP INT TERM; fsfreeze -u "$1"); }
thaw_left() {
  for link in "$1"-*; do
    [ -L "$link" ] || continue
    said=$(export LC_ALL=C; thaw "$link" 2>&1) && echo "thawed $(readlink "$link"), which a killed backup job had left frozen" >&2
    case $said in *'not permitted'*) ;; *) rm -f "$link"; esac
  done
}`;
