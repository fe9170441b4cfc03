/**
 * Decides which keys of a status say nothing, because a daemon, etcd or a file has not answered. An
 * empty list or a `false` cannot become null without breaking scripts, so the status names them.
 */

import type { UnknownKey } from '../schema/status/mirror-status.ts';
import type { InactiveObservation, Observation } from './observation.ts';

/** By who alone knows them. */
const KEYS_OF = {
  daemon: ['activity', 'recovery', 'takeover', 'healedRanges', 'exports', 'clients'],
  localDaemon: ['backup.running', 'hooks.runningSeconds'],
  otherMachine: ['risks', 'checkSchedule.everySeconds', 'checkSchedule.lastCompleteAt'],
  etcd: ['active', 'nodes', 'standbys', 'risks', 'checkSchedule.lastCompleteAt'],
  plan: ['lostRanges', 'legs.damage'],
  sums: ['checksums.coveredBytes'],
  // The files of the state directory.
  settings: ['checkSchedule.everySeconds', 'backup', 'checksums', 'hooks'],
  check: ['check', 'checkSchedule.lastCompleteAt', 'uncomparedRegions'],
  backups: ['backup.lastSuccess', 'backup.failures', 'backup.overdue'],
  trouble: ['incidents', 'undeliveredAlerts'],
  health: ['hooks.failure', 'shouldBeActive'],
} as const satisfies Record<string, readonly UnknownKey[]>;

export type Source = keyof typeof KEYS_OF;

export function keysOf(sources: readonly Source[]): UnknownKey[] {
  return [...new Set(sources.flatMap((source) => KEYS_OF[source]))];
}

export function findUnknown(seen: Observation): UnknownKey[] {
  return keysOf([
    ...(seen.unreadableFiles ?? []),
    ...(seen.checkError === null ? [] : (['check'] as const)),
    ...(seen.source === 'store' ? silentSources(seen) : []),
  ]);
}

function silentSources(seen: InactiveObservation): Source[] {
  const { silentDaemon, plan, definition, checksums } = seen;
  const sources: Source[] = [];
  if (silentDaemon !== null) {
    sources.push('daemon', silentDaemon.remoteError === null ? 'localDaemon' : 'otherMachine');
  }
  if (!plan.ok) sources.push('plan');
  if (!plan.ok && definition.log.type === 'etcd') sources.push('etcd', 'daemon');
  // The file of a mirror that is in use tells only what a crash would leave of the sums.
  const hasRead = plan.ok && silentDaemon === null && checksums?.problem === null;
  if (checksums !== null && !hasRead) sources.push('sums');
  return sources;
}
