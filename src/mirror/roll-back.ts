/**
 * Gives an active mirror the data of a backup. It writes as an NBD client, so logs, legs, checksums
 * and later backups follow as after any write. The daemon admits no other client beside it.
 *
 *   connect ─▶ verify ─▶ [back up] ─▶ NAME.rollback ─▶ write what differs ─▶ flush ─▶ remove that file
 */

import { type BackupDirectory, withDirectory } from '../backup/backup-directory.ts';
import { nameOf } from '../backup/backup-series.ts';
import type { JobWatcher } from '../backup/job-watcher.ts';
import { CLUSTER_BYTES } from '../backup/qcow2-format.ts';
import type { ChosenBackup, OverwrittenTarget, RestoreWishes } from '../backup/restore-backup.ts';
import {
  chooseBackup,
  describeSectors,
  leftUnfinished,
  overwrite,
  PIECE_BYTES,
  verifyChosen,
} from '../backup/restore-backup.ts';
import { type Advice, command, retry, step } from '../core/advice.ts';
import {
  type ByteRange,
  type ByteRanges,
  between,
  endOf,
  joinRanges,
  unitsOf,
  withoutBytes,
} from '../core/byte-ranges.ts';
import { attempt, MirrorError } from '../core/errors.ts';
import { formatBytes } from '../core/sizes.ts';
import { areZeroes } from '../io/block-digests.ts';
import { NbdClient } from '../nbd/client/nbd-client.ts';
import { type ExportWishes, type OpenExport, openExport } from '../nbd/client/open-export.ts';
import { TRANSMISSION_FLAG } from '../nbd/protocol/constants.ts';
import { rollbackExportOf } from '../nbd/server/client-gate.ts';
import type { RollbackReport } from '../schema/backup.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { SETTINGS } from '../schema/settings/setting-table.ts';
import { readClients } from '../state-dir/clients-file.ts';
import { readDefinition } from '../state-dir/definition-file.ts';
import { BackupFile } from '../state-dir/health-file.ts';
import { filePath, refuseForeignState } from '../state-dir/paths.ts';
import { findUnfinishedRollback, rollbackRecord } from '../state-dir/rollback-file.ts';
import { readSettings } from '../state-dir/settings-file.ts';
import { describeBackups } from '../status/backup-schedule.ts';
import { formatClients } from '../status/format-peers.ts';
import { backUp, tellDaemon } from './back-up.ts';
import { findBackupSource } from './backup-source.ts';
import type { MirrorAccess } from './mirror-access.ts';
import { refuseAttached } from './remove-mirror.ts';

export interface RollbackRequest extends RestoreWishes {
  readonly directory: string;
  readonly dryRun: boolean;
  /** Whether the present state is backed up first. A function is asked if that is possible. */
  readonly backsUp: boolean | (() => Promise<boolean>);
}

export async function rollBack(
  mirror: MirrorAccess,
  request: RollbackRequest,
  watcher: JobWatcher,
): Promise<RollbackReport> {
  const { paths, name } = mirror;
  const { backsUp, dryRun, isPartial, at } = request;
  const definition = await refuseUnready(mirror, request);
  if (backsUp === true && !findUnfinishedRollback(paths, name)) findBackupSource(mirror);
  const canBackUp = attempt(() => findBackupSource(mirror)).ok;
  return await withDirectory(request.directory, async (directory) => {
    directory.load('read');
    const chosen = chooseOrResume(mirror, directory, request);
    const [backup, madeAt] = [nameOf(chosen.backup), chosen.madeAt.toISOString()];
    refuseLarger(chosen, name, definition.sizeBytes);
    const saves = canBackUp && (typeof backsUp === 'boolean' ? backsUp : await backsUp());
    const loss = describeLoss(mirror, definition, chosen, canBackUp ? saves : null);
    const plan = { mirror: name, backup, at: madeAt, loss, dryRun };
    if (dryRun) return { ...plan, savedAs: null, writtenBytes: 0, damagedRanges: [] };
    await watcher.confirm(loss);
    const client = new NbdClient(await openAlone(mirror, { allocation: true }));
    try {
      refuseLarger(chosen, name, client.sizeBytes);
      const damagedRanges = await verifyChosen(chosen, watcher);
      const savedAs = saves ? await backUpPresent(mirror, directory.path, watcher) : null;
      const source = { directory: directory.path, backup };
      rollbackRecord.write(paths, name, { ...source, at, isPartial });
      await tellDaemon(mirror, { ask: 'rollback', stage: 'started', ...source });
      const writtenBytes = await writeBackup(mirror, client, chosen, damagedRanges, watcher);
      rollbackRecord.remove(paths, name);
      await tellDaemon(mirror, { ask: 'rollback', stage: 'finished', ...source });
      return { ...plan, savedAs, writtenBytes, damagedRanges };
    } finally {
      client.close();
    }
  });
}

async function refuseUnready(
  mirror: MirrorAccess,
  { directory, at }: RollbackRequest,
): Promise<MirrorDefinition> {
  const { paths, name } = mirror;
  const definition = readDefinition(paths, name);
  const refusal = (code: MirrorError['code'], why: string, ...advice: Advice): MirrorError =>
    new MirrorError(code, `cannot roll ${name} back: ${why}`, { mirror: name }, advice);
  if (definition.log.type === 'etcd') {
    const image = `${name}-restored.img`;
    const instead = step(
      'restore to a file, and create a mirror from that: ',
      command`mirrorctl backup restore ${directory} ${image} ${at === null ? [] : ['--at', at]}`,
      command`mirrorctl create ${`${name}-restored`} ${image} ${`${name}-restored-2.img`}`,
    );
    throw refusal('USAGE', 'its log is in etcd, so other machines could write meanwhile', instead);
  }
  refuseForeignState(paths);
  refuseAttached(paths, name);
  if (!mirror.isActiveHere())
    throw refusal(
      'ENGINE_UNREACHABLE',
      'it is not active',
      ...adviseActivating(mirror, definition),
    );
  const { clients } = await mirror.activeStatus();
  if (clients?.length)
    throw refusal('MIRROR_BUSY', `it is in use by ${formatClients(clients)}`, retry('stop that'));
  const { socket, flags } = await openAlone(mirror, { onlyAsks: true });
  socket.destroy();
  if ((flags & TRANSMISSION_FLAG.READ_ONLY) === 0) return definition;
  throw refusal('USAGE', 'it is read-only', ...adviseActivating(mirror, definition));
}

/** A daemon makes up a missed job, which adds the unwanted data and may remove the wanted backup. */
function adviseActivating(mirror: MirrorAccess, definition: MirrorDefinition): Advice {
  const { paths, name, caller } = mirror;
  const commands = [
    ...(mirror.isActiveHere() ? [command`mirrorctl deactivate ${name}`] : []),
    command`mirrorctl activate ${name} ${definition.readOnly ? '--read-write' : []} --detach`,
  ];
  const [settings, nowMs] = [readSettings(paths, definition), caller.now().getTime()];
  const record = new BackupFile(paths, name).read();
  const facts = { record, settings, isReadOnly: false, running: false, sinceMs: nowMs };
  const isDue = Date.parse(describeBackups(facts, nowMs)?.dueAt ?? '') <= nowMs;
  if (!isDue || findUnfinishedRollback(paths, name)) return [step('', ...commands)];
  const pause = command`mirrorctl set ${name} backup-every=off`;
  const period = `backup-every=${SETTINGS['backup-every'].format(settings['backup-every'])}`;
  return [
    step('a job is due, and could remove the backup that you need, so: ', pause, ...commands),
    step('after the rollback: ', command`mirrorctl set ${name} ${period}`),
  ];
}

/** A repeated command means the same backup, although the newest one or "yesterday" is another by now. */
function chooseOrResume(
  { paths, name, caller }: MirrorAccess,
  directory: BackupDirectory,
  { at, isPartial }: RestoreWishes,
): ChosenBackup {
  const read = attempt(() => rollbackRecord.read(paths, name));
  const begun = read.ok ? read.value : null;
  const isSameSeries =
    begun?.directory === directory.path ||
    directory.backups.some((one) => nameOf(one) === begun?.backup);
  const resumes = begun !== null && isSameSeries && (at === null || at === begun.at);
  const wishes = { at: resumes ? begun.backup : at, isPartial };
  const chosen = attempt(() => chooseBackup(directory, wishes, caller.now()));
  if (chosen.ok) return chosen.value;
  const state = findUnfinishedRollback(paths, name);
  if (state === null) throw chosen.error;
  const other = step(
    'to use another backup: ',
    command`mirrorctl backup rollback ${name} DIR --at BACKUP`,
  );
  const advice = [...chosen.error.advice, other, ...state.advice.slice(1)];
  throw leftUnfinished(chosen.error, { message: state.message, advice });
}

function refuseLarger({ backup }: ChosenBackup, name: string, mirrorBytes: number): void {
  const { sizeBytes } = backup.image;
  if (sizeBytes <= mirrorBytes) return;
  const message = `backup ${nameOf(backup)} has ${formatBytes(sizeBytes)}, but ${name} only ${formatBytes(mirrorBytes)}`;
  const hint = [
    step('grow it first: ', command`mirrorctl resize ${name} ${sizeBytes} --grow-legs`),
  ];
  throw new MirrorError('USAGE', message, { mirror: name }, hint);
}

/** `backsUp` null: that is not possible. */
function describeLoss(
  { paths }: MirrorAccess,
  { name, uuid, sizeBytes, sectorBytes }: MirrorDefinition,
  chosen: ChosenBackup,
  backsUp: boolean | null,
): string {
  const { image } = chosen.backup;
  const fate = backsUp ? 'is backed up first' : 'will be lost';
  const offer = backsUp === false ? ' (--backup-first keeps it)' : '';
  // The daemon itself refuses a waiting process of this machine after the first write.
  const waiting = readClients(paths, name)?.clients.filter(({ pid }) => pid === null) ?? [];
  return [
    `${name} gets the data of backup ${chosen.title}, and its present data ${fate}${offer}${describeSectors(chosen, sectorBytes)}`,
    image.header.note.uuid !== uuid && 'the backup is of another mirror',
    image.sizeBytes < sizeBytes &&
      `the backup is smaller, so the last ${formatBytes(sizeBytes - image.sizeBytes)} become zeroes`,
    ...waiting.map(
      ({ host }) =>
        `a client on ${host ?? 'this machine'} may still be waiting to reconnect, and must be stopped`,
    ),
  ]
    .filter(Boolean)
    .join('; ');
}

async function openAlone(
  { paths, name, caller }: MirrorAccess,
  wishes: ExportWishes,
): Promise<OpenExport> {
  const signal = caller.interruption();
  const uri = { address: { path: filePath(paths, name, 'nbdSocket') }, tls: null };
  try {
    return await openExport(uri, rollbackExportOf(name), signal, wishes);
  } catch (cause) {
    signal.throwIfAborted();
    const { message, facts } = cause as MirrorError;
    const remedy =
      'exportName' in facts
        ? 'deactivate and activate it, because its daemon is of an earlier release'
        : 'make sure that it is active and has no clients';
    throw new MirrorError(
      'MIRROR_BUSY',
      `cannot roll ${name} back: ${message}`,
      { mirror: name },
      [retry(remedy)],
      cause,
    );
  }
}

/** Returns the name of the new backup. */
async function backUpPresent(
  mirror: MirrorAccess,
  directory: string,
  watcher: JobWatcher,
): Promise<string> {
  const { env, now } = mirror.caller;
  const wishes = { keep: null, prunes: false, isFull: false, bytesPerSecond: null } as const;
  const job = { ...wishes, directory, now, commands: { before: null, after: null, env } };
  try {
    return nameOf(await backUp(mirror, job, watcher));
  } catch (error) {
    // The job's own advice for a full disk would remove the wanted backup.
    const elsewhere = command`mirrorctl backup create ${mirror.name} DIR`;
    const advice = [
      step(
        'roll back without --backup-first; to keep the present data on another disk before that: ',
        elsewhere,
      ),
    ];
    const hasFailed = error instanceof MirrorError && error.code === 'BACKUP_FAILED';
    throw hasFailed
      ? leftUnfinished(error, { message: `${mirror.name} was not rolled back`, advice })
      : error;
  }
}

/** Durable when it returns the number of bytes that it has written. */
async function writeBackup(
  mirror: MirrorAccess,
  client: NbdClient,
  chosen: ChosenBackup,
  damage: ByteRanges,
  watcher: JobWatcher,
): Promise<number> {
  const close = (): void => client.close();
  watcher.interruption.addEventListener('abort', close);
  try {
    const { mismatchedRegions, uncomparedRegions } = await mirror.activeStatus();
    const target = new DifferenceWriter(client, !mismatchedRegions && !uncomparedRegions);
    await overwrite(chosen, withoutBytes([between(0, client.sizeBytes)], damage), target, watcher);
    await client.flush();
    return target.writtenBytes;
  } catch (error) {
    const state = findUnfinishedRollback(mirror.paths, mirror.name);
    throw state === null ? error : leftUnfinished(watcher.interruption.reason ?? error, state);
  } finally {
    watcher.interruption.removeEventListener('abort', close);
  }
}

/** What cannot be read differs. So does everything while the legs may differ, because a read sees only one. */
class DifferenceWriter implements OverwrittenTarget {
  writtenBytes = 0;
  readonly #client: NbdClient;
  readonly #compares: boolean;
  readonly #zeroes = Buffer.alloc(PIECE_BYTES);

  constructor(client: NbdClient, compares: boolean) {
    this.#client = client;
    this.#compares = compares;
  }

  async write(offset: number, data: Buffer): Promise<void> {
    const present =
      this.#compares && (await this.#client.read(offset, data.length).catch(() => null));
    const partOf = (bytes: Uint8Array, range: ByteRange): Uint8Array =>
      bytes.subarray(range.offset, endOf(range));
    const differing = [...unitsOf(between(0, data.length), CLUSTER_BYTES)].filter(
      (unit) => !present || Buffer.compare(partOf(data, unit), partOf(present, unit)) !== 0,
    );
    const writes = joinRanges(differing).map((run) => {
      const [at, part] = [offset + run.offset, partOf(data, run)];
      this.writtenBytes += run.length;
      return areZeroes(part) ? this.#client.zero(at, run.length) : this.#client.write(at, part);
    });
    await Promise.all(writes);
  }

  async zero({ offset, length }: ByteRange): Promise<void> {
    if (this.#compares && (await this.#client.readsAsZeroes(offset, length))) return;
    if (length <= PIECE_BYTES) return await this.write(offset, this.#zeroes.subarray(0, length));
    const half = Math.ceil(length / 2 / PIECE_BYTES) * PIECE_BYTES;
    await this.zero({ offset, length: half });
    await this.zero(between(offset + half, offset + length));
  }
}
