/**
 * Tells a new directory of backups from one whose disk is not mounted. The state directory lists all
 * that have had backups, also on a host that only fetches them and has no mirror.
 */

import fs from 'node:fs';
import path from 'node:path';
import { attempt } from '../core/errors.ts';
import { namesIn } from '../io/open/device-holders.ts';
import { readText } from '../state-dir/json-file.ts';
import { makeStateDirectory, type StatePaths } from '../state-dir/paths.ts';
import { appendLine } from '../state-dir/write-file.ts';
import { BASE } from './qcow2-format.ts';

/** Each line is a path as a JSON string. */
const listIn = ({ stateDir }: StatePaths): string => path.join(stateDir, '.backup-directories');

function readList(paths: StatePaths): string[] {
  const read = attempt(() => readText(listIn(paths)));
  return read.ok ? (read.value ?? '').split('\n') : [];
}

/** Follows the links in the part of the path that exists. */
export function realPlace(place: string): string {
  let part = place;
  while (part !== path.dirname(part) && !fs.existsSync(part)) part = path.dirname(part);
  return path.join(fs.realpathSync(part), path.relative(part, place));
}

/** Both spellings, because a link may lead to the disk, or be on it. */
const linesOf = (directory: string): string[] =>
  [...new Set([directory, realPlace(directory)])].map((one) => JSON.stringify(one));

const hasBackups = (directory: string): boolean =>
  namesIn(directory).some((file) => file === BASE || file.endsWith('.qcow2'));

/** A backup does not depend on a state directory that can be written. */
export function rememberDirectory(paths: StatePaths, directory: string): void {
  if (!hasBackups(directory)) return;
  const known = readList(paths);
  for (const line of linesOf(directory).filter((one) => !known.includes(one))) {
    attempt(() => {
      makeStateDirectory(paths);
      appendLine(listIn(paths), `${line}\n`);
    });
  }
}

/**
 * What the administrator must accept before a job writes there; null: nothing. `elsewhere`: the
 * directories in which other machines have made backups.
 */
export function findMissingDisk(
  paths: StatePaths,
  directory: string,
  elsewhere: readonly string[] = [],
): string | null {
  const known = [...readList(paths), ...elsewhere.map((one) => JSON.stringify(one))];
  if (hasBackups(directory) || !linesOf(directory).some((one) => known.includes(one))) return null;
  return `${directory} had backups and shows none now, so its disk may not be mounted, and a new series could fill another disk`;
}
