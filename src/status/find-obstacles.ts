/** Finds on this machine what keeps checksums, alerts and backups from protecting a mirror, before they are needed. */

import { attempt } from '../core/errors.ts';
import { readMounts } from '../io/identity/mount-table.ts';
import { disksOfPlace, isKnownAbsent, isKnownPresent } from '../io/identity/quiet-paths.ts';
import { isNbdUri } from '../schema/nbd-uri.ts';
import { recipientsOf } from '../schema/settings/setting-rules.ts';
import type { MirrorStatus, Obstacle } from '../schema/status/mirror-status.ts';
import { readAttachment } from '../state-dir/attachment-file.ts';
import type { StatePaths } from '../state-dir/paths.ts';
import { spaceForSums } from '../state-dir/read-sums.ts';
import { sendmailPaths } from '../state-dir/settings-file.ts';
import { areSumsElsewhere, sumsPath } from '../state-dir/sums-place.ts';
import { describeShortage, findShortage } from '../state-dir/sums-space.ts';
import { findRejectionQuietly, REMEDY_FOR_REJECTION } from './check-recipients.ts';
import { isAlertHook } from './protections.ts';

export interface ProtectionSetup {
  readonly name: string;
  readonly hooks: readonly { readonly event: string; readonly command: string }[];
  readonly backupDirectory: string | null;
  readonly legs: readonly { readonly path: string }[];
}

export function findObstacles(paths: StatePaths, setup: ProtectionSetup): Obstacle[] {
  const commands = setup.hooks.filter(isAlertHook).map(({ command }) => command);
  const ofAlerts = commands.flatMap((command) => {
    const recipients = recipientsOf(command);
    return recipients === null ? findMissingProgram(command) : findObstacleToMail(recipients);
  });
  return [...ofAlerts, ...findBackupsBesideData(paths, setup)];
}

/** For checksums whose space is not reserved. */
export function findLackOfRoom(paths: StatePaths, status: MirrorStatus): Obstacle[] {
  const { name, checksums, readOnly } = status;
  if (checksums?.problem !== null || readOnly) return [];
  const file = sumsPath(paths, name);
  const mayHang = areSumsElsewhere(paths, name) && !isKnownPresent(file, readMounts());
  const shortage = mayHang ? null : findShortage(file, spaceForSums(status));
  if (shortage === null) return [];
  const remedy = `${describeShortage(shortage)}; free space there, or move them: mirrorctl set ${name} checksums-dir=DIR`;
  return [{ protection: 'checksums', text: 'may run out of space', remedy }];
}

function findObstacleToMail(recipients: readonly string[]): Obstacle[] {
  const mounts = readMounts();
  if (sendmailPaths().every((one) => isKnownAbsent(one, mounts))) {
    const remedy = "install a program that provides it, such as Debian's exim4 or msmtp-mta";
    return [{ protection: 'alerts', text: 'sendmail is missing', remedy }];
  }
  const rejection = findRejectionQuietly(recipients);
  if (rejection === null) return [];
  const text = `sendmail cannot deliver to ${rejection.address}`;
  return [{ protection: 'alerts', text, remedy: REMEDY_FOR_REJECTION }];
}

/** Only the shell knows what other commands need. */
function findMissingProgram(command: string): Obstacle[] {
  const program = /^\/[\w./+-]+(?= |$)/.exec(command)?.[0];
  if (program === undefined || !isKnownAbsent(program, readMounts())) return [];
  const remedy = 'install it, or correct the hook';
  return [{ protection: 'alerts', text: `${program} is missing`, remedy }];
}

function findBackupsBesideData(paths: StatePaths, setup: ProtectionSetup): Obstacle[] {
  const { name, backupDirectory, legs } = setup;
  if (backupDirectory === null) return [];
  const mounts = readMounts();
  const disks = disksOfPlace(backupDirectory, mounts);
  const sharesDisk = (place: string): boolean =>
    !isNbdUri(place) && disksOfPlace(place, mounts).some((disk) => disks.includes(disk));
  const remedy = 'one failure can destroy both, so use a directory on another disk';
  const attached = attempt(() => readAttachment(paths, name));
  const device = attached.ok ? attached.value?.device : undefined;
  if (device?.startsWith('/dev/') && sharesDisk(device))
    return [{ protection: 'backups', text: 'on the mirror itself', remedy }];
  if (!legs.some((leg) => sharesDisk(leg.path))) return [];
  return [{ protection: 'backups', text: 'on the disk of a leg', remedy }];
}
