/** Finds the directory of `backup-to`, and checks it when it is set, so that its job does not fail at night. */

import fs from 'node:fs';
import path from 'node:path';
import { BackupDirectory, fileFailed, refuseTooLarge } from '../../backup/backup-directory.ts';
import {
  findMissingDisk,
  findUnmountedDisk,
  realPlace,
  registerDirectory,
} from '../../backup/missing-disk.ts';
import { findLoss } from '../../backup/plan-backup.ts';
import { BASE } from '../../backup/qcow2-format.ts';
import { type Advice, command, step } from '../../core/advice.ts';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import { lockFile } from '../../io/open/file-locks.ts';
import { LARGER_FILES, openNameless } from '../../io/open/file-size-limit.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import { listMirrors, readDefinition } from '../../state-dir/definition-file.ts';
import { reasonOf } from '../../state-dir/file-errors.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import type { SharedFacts } from '../../store/mirror-store.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** Throws USAGE if the mirror has no `backup-to`, or the error of etcd if only that could tell. */
export async function findTarget(mirror: MirrorAccess): Promise<string> {
  const { paths, name } = mirror;
  const definition = readDefinition(paths, name);
  const shared = await mirror.readShared().catch(expected);
  const pairs = shared instanceof MirrorError ? undefined : shared?.pairs;
  const target = readSettings(paths, definition, pairs)['backup-to'];
  if (target !== null) return target;
  if (shared instanceof MirrorError) throw shared;
  const last = new BackupFile(paths, name).read().series.at(-1)?.directory;
  const known = last === undefined ? '' : `, such as ${quoted(last)}`;
  const setting = [{ placeholder: 'backup-to=DIR' }];
  throw new MirrorError('USAGE', `${name} has no backup-to`, { mirror: name }, [
    step(`give the directory of its backups${known}`),
    step('for daily backups: ', command`mirrorctl set ${name} ${setting}`),
  ]);
}

/** `given`: checked pairs, whose directory or its parent exists. Returns warnings. Throws USAGE or BACKUP_FAILED. */
export function prepareTarget(
  mirror: MirrorAccess,
  { uuid, sizeBytes }: MirrorDefinition,
  given: readonly SettingPair[],
  shared: SharedFacts | null,
  isDryRun: boolean,
): string[] {
  const { paths, name } = mirror;
  const place = new Map(given).get('backup-to') || 'none';
  if (place === 'none') return [];
  const elsewhere = shared?.series.map((one) => one.directory);
  const missing = findUnmountedDisk(place) ?? findMissingDisk(paths, place, elsewhere);
  if (missing !== null) return [`${missing}; no backup is made there until it is mounted`];
  const unfit = whyTaken(mirror, place) ?? whyUnwritable(place);
  if (unfit !== null) throw invalid(`${place} ${unfit}`, 'use another directory');
  refuseTooLarge(path.join(place, BASE), sizeBytes, `use a directory on ${LARGER_FILES}`);
  const directory = new BackupDirectory(place);
  try {
    directory.load('list');
    const loss = findLoss(directory, { uuid, mirror: name });
    if (loss !== null) throw invalid(loss, adviseConfirming(mirror, place));
    if (!isDryRun) registerDirectory(paths, directory);
  } catch (cause) {
    throw fileFailed(place, cause);
  } finally {
    directory.close();
  }
  return [];
}

const invalid = (why: string, hint: string | Advice): MirrorError =>
  new MirrorError('USAGE', `invalid backup-to: ${why}`, { key: 'backup-to' }, hint);

function adviseConfirming(mirror: MirrorAccess, place: string): Advice {
  const { name } = mirror;
  const activate = mirror.isActiveHere() ? [] : [commandTo.activate(name)];
  const confirm = command`mirrorctl backup create ${name} ${place} --yes`;
  const on = command`mirrorctl set ${name} backups=on`;
  return [
    step('use another directory'),
    step('to accept that, make one backup before you set it: ', on, ...activate, confirm),
  ];
}

function whyTaken(mirror: MirrorAccess, place: string): string | null {
  if (`${realPlace(place)}/`.startsWith(`${realPlace(mirror.paths.stateDir)}/`))
    return 'is in the state directory, and would fill its disk';
  const other = findOtherOwner(mirror, place);
  return other === undefined ? null : `is that of mirror ${other}`;
}

/** The name of another mirror whose `backup-to` is this directory. */
export function findOtherOwner({ paths, name }: MirrorAccess, place: string): string | undefined {
  const real = realPlace(place);
  return listMirrors(paths).find((one) => {
    const read = attempt(() => readSettings(paths, readDefinition(paths, one))['backup-to']);
    // Without a look at the other directories, whose disks may hang.
    return one !== name && read.ok && (read.value === place || read.value === real);
  });
}

function whyUnwritable(place: string): string | null {
  try {
    const fd = openNameless(fs.existsSync(place) ? place : path.dirname(place));
    const hasLocks = lockFile(fd, 'write') === 0;
    fs.closeSync(fd);
    return hasLocks ? null : 'is on a file system without locks';
  } catch (cause) {
    return `cannot be written: ${reasonOf(cause)}`;
  }
}
