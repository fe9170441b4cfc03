/** Finds where a mirror of this machine serves backups, and keeps their files off the mirror itself. */

import fs from 'node:fs';
import path from 'node:path';
import {
  type ChosenFreeze,
  type FreezeCommands,
  findFileOn,
  isFrozenBy,
  isMountPoint,
  refuseFreezing,
} from '../../backup/freeze/freeze-commands.ts';
import { command, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { findMountPointsAbove } from '../../daemon/attach/attached-use.ts';
import { deviceNumber, identityAt, statOf } from '../../io/identity/device-identity.ts';
import { disksHolding, namesIn } from '../../io/open/device-holders.ts';
import { O_PATH } from '../../io/sockets/socket-access.ts';
import { overlaps, rangesInUse } from '../../legs/identity/legs-in-use.ts';
import { logPlaceOf } from '../../schema/definition.ts';
import type { NbdUri } from '../../schema/nbd-uri.ts';
import type { Settings } from '../../schema/settings/setting-table.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { listMirrors, readDefinition } from '../../state-dir/definition-file.ts';
import { locateSockets } from '../../state-dir/locate-daemon.ts';
import { filePath, type StatePaths, withOwnSockets } from '../../state-dir/paths.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { admitByFiles } from '../../status/admit.ts';
import { sharedUseError } from '../../status/backup-problem.ts';
import type { SharedFacts } from '../../store/mirror-store.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** Throws MIRROR_UNKNOWN, USAGE or ENGINE_UNREACHABLE. */
export function findBackupSource(
  mirror: MirrorAccess,
  shared: SharedFacts | null = null,
): Pick<NbdUri, 'address' | 'tls'> {
  const { paths, name } = mirror;
  const definition = readDefinition(paths, name);
  const facts = { mirror: name };
  if (shared?.isInSharedUse) throw sharedUseError(name);
  if (shared?.otherHost) {
    const host = shared.otherHost;
    const message = `${name} is active on ${host}, and only that machine can back it up`;
    throw new MirrorError(
      'ENGINE_UNREACHABLE',
      message,
      { ...facts, host },
      'run this command there',
    );
  }
  if (!readSettings(paths, definition, shared?.pairs).backups) {
    throw new MirrorError('USAGE', `backups of ${name} are switched off`, facts, [
      step('', command`mirrorctl set ${name} backups=on`),
    ]);
  }
  admitByFiles('makeBackup', paths, name);
  if (!mirror.isActiveHere()) {
    const hint = [step('', commandTo.activate(name))];
    throw new MirrorError('ENGINE_UNREACHABLE', `${name} is not active`, facts, hint);
  }
  // The end of the last login deletes the first one.
  const socket = [locateSockets(paths, name), withOwnSockets(paths)]
    .map((one) => filePath(one, name, 'backupSocket'))
    .find((file) => fs.existsSync(file));
  if (socket !== undefined) return { address: { path: socket }, tls: null };
  const hint = [
    step('activate it again if it is read-only; otherwise: ', command`mirrorctl status ${name}`),
  ];
  throw new MirrorError(
    'ENGINE_UNREACHABLE',
    `the daemon of ${name} does not serve backups`,
    facts,
    hint,
  );
}

/** Throws USAGE if `directory`, which need not exist, is on the device that `attach` provides. */
export function refuseOnMirror({ paths, name }: MirrorAccess, directory: string): void {
  const attachment = readAttachment(paths, name);
  if (attachment === null || isBareMountPoint(attachment.device)) return;
  const identity = identityAt(attachment.device);
  const existing = fs.existsSync(directory) ? directory : path.dirname(directory);
  const stat = statOf(existing);
  if (identity === null || !stat?.isDirectory()) return;
  const own = disksHolding({ identity, fd: -1 });
  const storage = `file ${deviceNumber(stat.dev)}`;
  const fd = fs.openSync(existing, O_PATH);
  const disks = disksHolding({ identity: { ...identity, kind: 'file', storage }, fd });
  fs.closeSync(fd);
  if (!disks.some((disk) => own.includes(disk))) return;
  const message = `${directory} is on the mirror ${name} itself`;
  throw new MirrorError('USAGE', message, { path: directory }, 'use a directory on another disk');
}

/** The file of nbdfuse, as a process in another mount namespace sees it. */
function isBareMountPoint(device: string): boolean {
  const stat = statOf(device);
  return stat?.isFile() === true && stat.dev === statOf(path.dirname(device))?.dev;
}

/** Those that its daemon must be able to write while a view opens. */
function filesNeededBy({ paths, name }: MirrorAccess): string[] {
  const { legs, log } = readDefinition(paths, name);
  return [paths.stateDir, ...legs.map((leg) => leg.path)].concat(logPlaceOf(log) ?? []);
}

/** The job itself writes to these. */
const OWN_OUTPUT = ['/proc/self/fd/1', '/proc/self/fd/2'];

/** What a job is to freeze now, and what it must say about that. `stored`: the setting. Throws USAGE. */
export function chooseFreeze(
  mirror: MirrorAccess,
  commands: FreezeCommands,
  stored: string | null,
): ChosenFreeze {
  const { before, freeze: given = null } = commands;
  const freeze = given ?? (stored !== null && isMountPoint(stored) ? stored : null);
  const needed = filesNeededBy(mirror);
  refuseFreezing({ before, freeze }, needed);
  const device = readAttachment(mirror.paths, mirror.name)?.device;
  const mounts = (device === undefined ? [] : findMountPointsAbove(device)).filter(
    (place) => !isFrozenBy({ ...commands, freeze }, place),
  );
  const synced = mounts.filter((place) => findFileOn(place, [...needed, ...OWN_OUTPUT]));
  const ownMounts = mounts.filter((place) => !synced.includes(place));
  const notes = synced.map(
    (place) => `${place} was only synced and not frozen, because the job writes to a file on it`,
  );
  if (stored !== null && stored !== freeze && !ownMounts.includes(stored)) {
    const cause = given === null ? 'nothing is mounted there' : '--freeze is given';
    notes.push(`${stored} was not frozen, because ${cause}`);
  }
  return { freeze, ownMounts, synced, notes };
}

/** Checks the settings for backups that are among `keys`. Throws USAGE. */
export function refuseUnfitDirectories(
  mirror: MirrorAccess,
  settings: Settings,
  keys: readonly string[],
): void {
  if (keys.includes('backup-freeze')) {
    refuseFreezing({ before: null, freeze: settings['backup-freeze'] }, filesNeededBy(mirror));
  }
  for (const key of ['backup-scratch', 'backup-to'] as const) {
    const directory = settings[key];
    if (directory === null || !keys.includes(key)) continue;
    refuseOnMirror(mirror, directory);
    const isMadeByJob =
      key === 'backup-to' && !namesIn(path.dirname(directory)).includes(path.basename(directory));
    const needed = isMadeByJob ? path.dirname(directory) : directory;
    if (statOf(needed)?.isDirectory()) continue;
    const message = `invalid ${key}: ${needed} is not a directory`;
    throw new MirrorError(
      'USAGE',
      message,
      { key },
      'mount its disk, create it, or use another one',
    );
  }
}

/**
 * A leg may have an offset or another size, and its mirror would undo the restore. `backup`: the words
 * that choose it. Throws CANNOT_CREATE.
 */
export function refuseFileOfMirror(paths: StatePaths, file: string, backup: string[]): void {
  const id = identityAt(file)?.id;
  if (id === undefined) return;
  const whole = { role: 'leg', path: file, offsetBytes: 0, lengthBytes: Infinity } as const;
  const used = rangesInUse(paths).find((range) => overlaps(whole, range));
  const isDevice = (one: string): boolean =>
    identityAt(readAttachment(paths, one)?.device ?? '')?.id === id;
  const name = used?.mirror.name ?? listMirrors(paths).find(isDevice);
  if (name === undefined) return;
  const message = `${file} is ${used ? `a ${used.role}` : 'the device'} of mirror ${name}`;
  const hint = [
    step('choose another file or disk'),
    step('to restore into the mirror: ', command`mirrorctl backup rollback ${name} ${backup}`),
  ];
  throw new MirrorError('CANNOT_CREATE', message, { path: file }, hint);
}
