/**
 * Says whether checksums, alerts and backups protect a mirror, in the line that `status` and the
 * dashboard always show:
 *
 *   checksums on, but cover nothing yet   alerts on, but sendmail is missing   backups off
 */

import { BLOCK_BYTES_MAX } from '../core/units.ts';
import type { BackupFailure } from '../schema/backup-record.ts';
import { shortNameOf } from '../schema/leg-names.ts';
import { hasLapsed } from '../schema/leg-sums.ts';
import { isUnknown, type MirrorStatus, type Obstacle } from '../schema/status/mirror-status.ts';
import { findFlawOfCopies } from './checksum-copies.ts';

export interface Protection {
  readonly name: 'checksums' | 'alerts' | 'backups';
  readonly state: 'on' | 'off' | 'unknown';
  /** Why it does not protect, although it is on; null: it does. */
  readonly flaw: string | null;
}

export const isAlertHook = ({ event }: { readonly event: string }): boolean =>
  event === 'health-changed' || event === 'any';

export function protectionsOf(status: MirrorStatus): Protection[] {
  return [checksumsOf(status), alertsOf(status), backupsOf(status)];
}

export function formatProtection({ name, state, flaw }: Protection): string {
  return flaw === null ? `${name} ${state}` : `${name} on, but ${flaw}`;
}

/** For the command that has switched the protection on. */
export function formatObstacle({ protection, text, remedy }: Obstacle): string {
  const what = protection === 'alerts' ? 'alerts cannot be sent, because' : 'the backups are';
  return `${what} ${text}; ${remedy}`;
}

const obstacleTo = (name: Obstacle['protection'], { obstacles }: MirrorStatus): string | null =>
  obstacles?.find(({ protection }) => protection === name)?.text ?? null;

function checksumsOf(status: MirrorStatus): Protection {
  const name = 'checksums';
  const ofLegs = firstOf([findFlawOfLegs(status), findFlawOfCopies(status)]);
  if (status.checksums === null) {
    const areOfLegs = status.log.type === 'etcd' && status.legs.some(({ sums }) => sums);
    if (areOfLegs) return { name, state: 'on', flaw: ofLegs };
    const isKnown = !isUnknown(status, name) && (status.log.type !== 'etcd' || hasAnswered(status));
    return { name, state: isKnown ? 'off' : 'unknown', flaw: null };
  }
  const { problem, healingStopped, coveredBytes } = status.checksums;
  if (problem !== null) return { name, state: 'on', flaw: 'unusable' };
  if (healingStopped) return { name, state: 'on', flaw: 'healing has stopped' };
  const isEmpty = coveredBytes === 0 && !isUnknown(status, 'checksums.coveredBytes');
  const flaws = [obstacleTo(name, status), isEmpty && 'cover nothing yet', ofLegs];
  return { name, state: 'on', flaw: firstOf(flaws) };
}

const firstOf = (flaws: readonly (string | false | null)[]): string | null =>
  flaws.find((flaw) => typeof flaw === 'string') ?? null;

const hasAnswered = ({ legs }: MirrorStatus): boolean => legs.some(({ works }) => works);

/** With a log in etcd, a leg is protected only by the checksums of its server. */
function findFlawOfLegs({ legs, log, sizeBytes }: MirrorStatus): string | null {
  const lacking = legs.filter(({ sums, works }) =>
    sums === undefined
      ? log.type === 'etcd' && works
      : sums.problem !== null || hasLapsed(sums, sizeBytes),
  );
  if (lacking.length === 0) return null;
  return `incomplete on ${lacking.map((leg) => shortNameOf(leg, legs)).join(' and ')}`;
}

function alertsOf(status: MirrorStatus): Protection {
  const name = 'alerts';
  const hooks = status.hooks?.filter(isAlertHook);
  if (hooks === undefined) return { name, state: 'unknown', flaw: null };
  if (hooks.length === 0) return { name, state: 'off', flaw: null };
  const failed = hooks.some(({ failure }) => failure !== null) ? 'a hook has failed' : null;
  return { name, state: 'on', flaw: obstacleTo(name, status) ?? failed };
}

/** A job that has failed at `prune` has made its backup. */
function describeFailures(failures: readonly BackupFailure[]): string | null {
  if (failures.length === 0) return null;
  return failures.every(({ task }) => task === 'prune') ? 'need attention' : 'a job has failed';
}

/** Backups that are made by hand, or by a timer of the administrator, also count. */
function backupsOf(status: MirrorStatus): Protection {
  const name = 'backups';
  const { backup } = status;
  const isLastUnknown = isUnknown(status, 'backup.lastSuccess');
  if (backup === null || (backup.directory ?? backup.lastSuccess) === null) {
    const isKnown = !isUnknown(status, 'backup') && !isLastUnknown;
    return { name, state: isKnown ? 'off' : 'unknown', flaw: null };
  }
  const flaws = [
    status.problems.includes('backups-failed') && 'not served',
    describeFailures(backup.failures),
    backup.overdue && 'overdue',
    obstacleTo(name, status),
    backup.lastSuccess === null && !isLastUnknown && 'none is made yet',
    backup.everySeconds === null && 'not scheduled',
  ];
  return { name, state: 'on', flaw: firstOf(flaws) };
}

/** For a mirror that has no checksums, but could have them; otherwise null. */
export function adviseChecksums(status: MirrorStatus): string | null {
  const isPossible = status.log.type !== 'etcd' && status.regionSizeBytes >= BLOCK_BYTES_MAX;
  if (!isPossible || checksumsOf(status).state !== 'off') return null;
  return `to detect and heal damaged blocks: mirrorctl set ${status.name} checksums=on`;
}

export const countsFailedChecksums = ({ checksums, legs }: MirrorStatus): boolean =>
  checksums !== null || legs.some(({ sums }) => sums !== undefined);
