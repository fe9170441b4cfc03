/**
 * Reads the status of a mirror: from a daemon if it is active, otherwise from its store. Both have
 * the same form.
 */

import { attempt, expected, isOfLegOrLog, MirrorError, tryOrNull } from '../../core/errors.ts';
import { findMountOf } from '../../daemon/attach/attached-use.ts';
import { checkEveryMs, describeSchedule } from '../../daemon/check/scheduled-checks.ts';
import { describeHook } from '../../daemon/events/alerts.ts';
import { readMounts } from '../../io/identity/mount-table.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type {
  ConnectedClient,
  MirrorStatus,
  ObservedStatus,
} from '../../schema/status/mirror-status.ts';
import { describeTrouble } from '../../schema/trouble-record.ts';
import { ATTACHED_DEVICE } from '../../schema/waiting-clients.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { readCheckFile } from '../../state-dir/check-file.ts';
import { readClients } from '../../state-dir/clients-file.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import {
  BackupFile,
  findUnknownFiles,
  HealthFile,
  TroubleFile,
} from '../../state-dir/health-file.ts';
import { examineDaemon, findDaemon } from '../../state-dir/mirror-lock.ts';
import { findEnabledService } from '../../state-dir/service-unit.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { withWayOfStatus } from '../../status/backup-advice.ts';
import { describeBackups, withSeries } from '../../status/backup-schedule.ts';
import { verdictWithoutDaemon } from '../../status/daemon-problem.ts';
import type { MonitorFacts } from '../../status/observation.ts';
import { seenFromHere } from '../../status/seen-from-here.ts';
import { withTrimAdvice } from '../../status/trim-advice.ts';
import { keysOf } from '../../status/unknown-facts.ts';
import type { MirrorFacts, SharedFacts } from '../../store/mirror-store.ts';
import { withPause } from '../check/refuse-repair-in-use.ts';
import { askWaiting, isEngineMissing, isTooOld } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** `observe`: for a caller that has just read the facts of the store. */
export async function readStatus(
  mirror: MirrorAccess,
  observe = async (): Promise<MirrorFacts> => await (await mirror.store()).observe(),
): Promise<ObservedStatus> {
  const { paths, name } = mirror;
  // A damaged definition is an error, also while a daemon answers.
  const definition = readDefinition(paths, name);
  const waiting = await askWaiting(mirror);
  const known = await mirror.activeStatus().then(
    (answer) => completeAnswer(mirror, definition, answer),
    (error: unknown) => {
      if (isTooOld(error) && waiting === null && mirror.isActiveHere()) throw error;
      return readFromStore(mirror, definition, error, waiting !== null, observe);
    },
  );
  const service = findEnabledService(paths, name);
  const attached = readAttached(mirror);
  // The programs that use an attached device wait for its daemon.
  const isAwaited = attached !== null && !known.active && waiting === null;
  const shouldBeActive = isAwaited || new HealthFile(paths, name).shouldBeActive(service !== null);
  const status = seenFromHere(paths, known, waiting, (advice) => withPause(mirror, advice));
  const waitingClients =
    known.pid === null || !mirror.isActiveHere() ? findWaitingClients(mirror) : [];
  const observed = {
    ...status,
    shouldBeActive,
    service,
    waiting,
    attached,
    ...(waitingClients.length > 0 && { waitingClients }),
  };
  return withTrimAdvice({ ...observed, verdict: verdictWithoutDaemon(observed) }, typeMountedAt);
}

/** A file that cannot be read is reported by the next activation. */
function findWaitingClients({ paths, name }: MirrorAccess): ConnectedClient[] {
  const known = tryOrNull(() => readClients(paths, name))?.clients ?? [];
  // The status shows the attached device anyway.
  const waiting = known.filter(({ state, pid }) => state !== 'stale' && pid !== ATTACHED_DEVICE);
  return waiting.map(({ host, pid, command }) => ({ address: host, pid, command }));
}

/** A sentence without full stop; null: this machine knows of none. */
export function describeLastBackup({ paths, name }: MirrorAccess): string | null {
  const last = new BackupFile(paths, name).read().series.at(-1);
  return last === undefined ? null : `${last.directory} has backup ${last.name}`;
}

/** Adds to the refusal of an activation or a change the way to the backup, if the status has one. */
export async function withBackupAdvice(mirror: MirrorAccess, error: unknown): Promise<unknown> {
  if (!(error instanceof MirrorError)) return error;
  if (!isOfLegOrLog(error) && error.code !== 'CONFIRMATION_NEEDED') return error;
  const backup = describeLastBackup(mirror);
  // Legs that do not answer would delay the error a second time.
  if (backup === null) return error;
  const status = await readStatus(mirror).catch(expected);
  if (status instanceof MirrorError) return error;
  const advice = withWayOfStatus(error.advice, status.advice);
  if (advice === error.advice) return error;
  return new MirrorError(error.code, `${error.message}; ${backup}`, error.facts, advice, error);
}

export function readAttached({ paths, name }: MirrorAccess): ObservedStatus['attached'] {
  const attachment = readAttachment(paths, name);
  if (attachment === null) return null;
  const { device, stale } = attachment;
  const mountPoint = findMountOf(device);
  return { device, mountPoint, ...(stale && { stale }) };
}

/** The daemon of another machine omits its hooks. Incidents are those of this machine. */
function completeAnswer(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
  answer: MirrorStatus,
): MirrorStatus {
  if (answer.hooks !== null) return answer;
  const { hooks, unreadableFiles } = readHooksAndSchedule(mirror, definition, false);
  // Backups, checks and checksums are in the answer.
  const unread = keysOf(unreadableFiles).filter((key) => !/^(backup|check)/.test(key));
  return {
    ...answer,
    ...describeTrouble(new TroubleFile(mirror.paths, mirror.name).read()),
    hooks,
    unknown: [...new Set([...answer.unknown, ...unread])],
  };
}

/**
 * `error`: why no daemon has answered. `isWaiting`: the process that has locked the mirror is no
 * daemon yet.
 */
async function readFromStore(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
  error: unknown,
  isWaiting: boolean,
  observe: () => Promise<MirrorFacts>,
): Promise<MirrorStatus> {
  if (!(error instanceof MirrorError)) throw error;
  const daemon = isWaiting ? null : findDaemon(mirror.paths, mirror.name);
  const { inactiveStatus } = await import('./inactive-status.ts');
  const facts = await observe();
  // The status names the errors of the store.
  const isOfStore = !facts.plan.ok && facts.plan.error.code === error.code;
  const isElsewhere = isActiveElsewhere(facts);
  if (!isEngineMissing(error) && !isOfStore && !isElsewhere) throw error;
  const { checkRoom, examineSpares } = await import('../../legs/examine-spares.ts');
  const { legs, source, sizeBytes } = facts.definition;
  const primary = facts.primary ?? source;
  const path = facts.faults[primary] === null ? legs[primary]?.path : undefined;
  const examined = await examineSpares(facts.definition);
  const spares = await Promise.all(examined.map((spare) => checkRoom(spare, path, sizeBytes)));
  const pid = daemon?.pid ?? null;
  const silentDaemon =
    daemon === null && !isElsewhere
      ? null
      : { pid, process: examineDaemon(mirror.name, pid), remoteError: daemon ? null : error };
  const shared = await readShared(mirror, facts);
  const monitored = readHooksAndSchedule(mirror, definition, !silentDaemon?.remoteError, shared);
  return inactiveStatus(mirror.paths, facts, { silentDaemon, spares, ...monitored });
}

/** Does not wait a second time for an etcd that has not answered. */
async function readShared(mirror: MirrorAccess, facts: MirrorFacts): Promise<SharedFacts | null> {
  const found = facts.plan.ok ? await mirror.readShared().catch(expected) : null;
  return found instanceof MirrorError ? null : found;
}

/** A standby that waits for a leg has a session, but serves nothing. */
export function isActiveElsewhere({
  nodes,
  standbys = [],
}: Pick<MirrorFacts, 'nodes' | 'standbys'>): boolean {
  const others = nodes.filter(({ alive, local }) => alive && !local);
  return others.some(({ node }) => standbys.every((one) => one.node !== node));
}

/**
 * Reads them from the files of this machine. `followsSettings` is false for a daemon that has the
 * settings of another machine.
 */
function readHooksAndSchedule(
  { paths, name, caller }: MirrorAccess,
  definition: MirrorDefinition,
  followsSettings: boolean,
  shared: SharedFacts | null = null,
): Required<Pick<MonitorFacts, 'hooks' | 'checkSchedule' | 'backup' | 'unreadableFiles'>> {
  const files = {
    health: new HealthFile(paths, name),
    backups: new BackupFile(paths, name),
    trouble: new TroubleFile(paths, name),
  };
  const { firstActiveMs, hookFailures, corruptionFoundMs } = files.health.read();
  const read = attempt(() => readSettings(paths, definition, shared?.pairs));
  const settings = read.ok ? read.value : null;
  const { report } = readCheckFile(paths, definition);
  const everyMs =
    followsSettings && settings ? checkEveryMs(settings, definition, definition.readOnly) : null;
  const hours = (followsSettings && settings?.['check-hours']) || null;
  const facts = { report, everyMs, hours, firstActiveMs, corruptionFoundMs, elsewhereMs: [] };
  const record = withSeries(files.backups.read(), shared?.series);
  const jobs = { record, isReadOnly: definition.readOnly, running: false, sinceMs: 0 };
  return {
    backup: settings && describeBackups({ ...jobs, settings }, caller.now().getTime()),
    hooks: settings?.hooks.map((hook) => describeHook(hook, hookFailures, null)) ?? null,
    checkSchedule: describeSchedule(facts, caller.now().getTime()),
    unreadableFiles: [...findUnknownFiles(files), ...(read.ok ? [] : (['settings'] as const))],
  };
}

function typeMountedAt(mountPoint: string): string | undefined {
  return readMounts().findLast((mount) => mount.point === mountPoint)?.type;
}
