/**
 * Gives a mirror the data of a backup. It writes as an NBD client, so logs, legs, checksums
 * and later backups follow as after any write. The daemon admits no other client beside it.
 *
 *   connect ─▶ verify ─▶ [back up] ─▶ NAME.rollback ─▶ write what differs ─▶ flush ─▶ remove that file
 *
 * An inactive mirror is activated after the verification, and deactivated at the end. One in etcd is
 * held on this machine meanwhile (hold-for-rollback.ts).
 */

import { type BackupDirectory, withDirectory } from '../../backup/backup-directory.ts';
import { nameOf } from '../../backup/backup-series.ts';
import type { JobWatcher } from '../../backup/job-watcher.ts';
import { CLUSTER_BYTES } from '../../backup/qcow2-format.ts';
import {
  type ChosenBackup,
  chooseBackup,
  describeSectors,
  leftUnfinished,
  NOTHING_RESTORED,
  type OverwrittenTarget,
  overwrite,
  PIECE_BYTES,
  type RestoreWishes,
  rangesAfterRestore,
  verifyChosen,
} from '../../backup/restore-backup.ts';
import { command, retry, type Step, step } from '../../core/advice.ts';
import {
  type ByteRange,
  type ByteRanges,
  between,
  endOf,
  joinRanges,
  unitsOf,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { formatBytes } from '../../core/sizes.ts';
import { areZeroes } from '../../io/block-digests.ts';
import { pollUntil } from '../../io/timers.ts';
import { NbdClient } from '../../nbd/client/nbd-client.ts';
import { type ExportWishes, type OpenExport, openExport } from '../../nbd/client/open-export.ts';
import { TRANSMISSION_FLAG } from '../../nbd/protocol/constants.ts';
import { rollbackExportOf } from '../../nbd/server/client-gate.ts';
import type { RollbackReport } from '../../schema/backup.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { etcdUriOf } from '../../schema/etcd-uri.ts';
import { type Loss, refuseFurtherLoss } from '../../schema/loss.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import { locateSockets } from '../../state-dir/locate-daemon.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { filePath, refuseForeignState } from '../../state-dir/paths.ts';
import { findRollback, rollbackRecord } from '../../state-dir/rollback-file.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { admit } from '../../status/admit.ts';
import { formatClients } from '../../status/format-peers.ts';
import { viewWith } from '../../status/mirror-view.ts';
import { findRefusal } from '../../status/planner.ts';
import { isOpenEtcd } from '../../store/etcd-trust.ts';
import type { SharedStore } from '../../store/mirror-store.ts';
import { deactivate } from '../activation/deactivate-mirror.ts';
import { refuseAttached } from '../changes/remove-mirror.ts';
import { isServedHere } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { backUp, tellDaemon } from './back-up.ts';
import { findBackupSource } from './backup-source.ts';
import { findOtherOwner } from './backup-target.ts';
import { refuseOtherMachines, whileHeld } from './hold-for-rollback.ts';
import {
  cannotRollBack,
  findWaitingClients,
  lossOfRollback,
  needlessLeg,
  type PlannedStart,
  planStart,
} from './start-for-rollback.ts';

export interface RollbackRequest extends RestoreWishes {
  /** Null: that of an unfinished rollback, of `backup-to`, or of the last backup. */
  readonly directory: string | null;
  /** Takes the place of a lost leg. */
  readonly newLeg: LegPlace | null;
  readonly dryRun: boolean;
  /** Whether the present state is backed up first. A function is asked if that is possible. */
  readonly backsUp: boolean | (() => Promise<boolean>);
}

/** What the administrator has confirmed. */
interface Rollback {
  readonly chosen: ChosenBackup;
  readonly record: RestoreWishes & { readonly directory: string; readonly backup: string };
  readonly saves: boolean;
  readonly losses: Loss;
}

type Outcome = Pick<
  RollbackReport,
  'savedAs' | 'writtenBytes' | 'damagedRanges' | 'doubtfulRanges' | 'unverifiedRanges'
>;

const LAST_TRIM_MS_MAX = 30_000;
const RECOVERY_POLL_MS = 100;

export async function rollBack(
  mirror: MirrorAccess,
  request: RollbackRequest,
  watcher: JobWatcher,
): Promise<RollbackReport> {
  const { name } = mirror;
  const { dryRun, isPartial, at, newLeg } = request;
  const place = request.directory ?? findDirectory(mirror);
  const { shared } = await mirror.store();
  refuseForeignState(mirror.paths);
  const definition = await mirror.definition();
  if (shared === null) await refuseUnready(mirror, definition, request, place);
  else await refuseUnreadyShared(mirror, definition, shared, newLeg);
  const needsStart = (): boolean => shared === null && !mirror.isActiveHere();
  const direct = shared === null ? carryOut : carryOutShared.bind(null, shared);
  return await withDirectory(place, async (directory) => {
    directory.load('read');
    const chosen = chooseOrResume(mirror, directory, request);
    const [backup, madeAt] = [nameOf(chosen.backup), chosen.madeAt.toISOString()];
    const plan = (): Promise<PlannedStart> =>
      planStart(mirror, chosen.backup.image.sizeBytes, newLeg);
    const start = needsStart() ? await plan() : null;
    refuseLarger(chosen, name, (start ?? definition).sizeBytes);
    const saves = await decideSaving(mirror, request, place, start, shared !== null);
    const describe = (legs: PlannedStart | null): string =>
      describeLoss(mirror, definition, chosen, saves, shared !== null) +
      (legs?.loss ? `; ${legs.loss}` : '');
    const planned = { mirror: name, backup, at: madeAt, loss: describe(start), dryRun };
    if (dryRun) return { ...planned, savedAs: null, writtenBytes: 0, ...NOTHING_RESTORED };
    const losses = lossOfRollback(mirror);
    await watcher.confirm(planned.loss);
    const record = { directory: directory.path, backup, at, isPartial };
    const rollback = { chosen, record, saves: saves === true, losses };
    if (start === null) return { ...planned, ...(await direct(mirror, rollback, watcher)) };
    const damage = await verifyChosen(chosen, watcher);
    // A leg may have returned during the verification.
    const planAgain = async (): Promise<PlannedStart> => {
      const now = await plan();
      if (saves && now.refusal) throw now.refusal;
      return now;
    };
    let [confirmed, current] = [start, await planAgain()];
    if (current.loss !== start.loss) {
      await watcher.confirm(describe(current));
      [confirmed, current] = [current, await planAgain()];
    }
    if (current.loss !== null) refuseFurtherLoss(current.losses, confirmed.losses, current.loss);
    const outcome = await whileActive(mirror, current, record, (onConnected) =>
      carryOut(mirror, rollback, watcher, { damage, onConnected, awaitsRecovery: true }),
    );
    return { ...planned, ...outcome };
  });
}

export function findDirectory({ paths, name }: MirrorAccess): string {
  const definition = readDefinition(paths, name);
  // The record of the backups comes from etcd.
  const isTrusted = !isOpenEtcd(etcdUriOf(definition));
  const directory =
    findRollback(paths, name)?.begun?.directory ??
    readSettings(paths, definition)['backup-to'] ??
    (isTrusted ? new BackupFile(paths, name).read().series.at(-1)?.directory : undefined);
  if (directory !== undefined) return directory;
  const message = `${name} has no backup-to${isTrusted ? ', and knows of no backup' : ' on this machine'}`;
  const hint = [step('name the directory: ', command`mirrorctl backup rollback ${name} DIR`)];
  throw new MirrorError('USAGE', message, { mirror: name }, hint);
}

async function refuseUnready(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
  { at, newLeg }: RollbackRequest,
  directory: string,
): Promise<void> {
  const { paths, name } = mirror;
  const backup = [directory, ...(at === null ? [] : ['--at', at])];
  refuseAttached(paths, name);
  const stop = mirror.isActiveHere() ? [commandTo.deactivate(name)] : [];
  refuseReadOnly(definition, stop.length > 0);
  if (stop.length === 0) return;
  await refuseActive(
    mirror,
    step('', ...stop, command`mirrorctl backup rollback ${name} ${backup}`),
  );
  if (newLeg !== null) throw needlessLeg(name);
}

/** The disk that follows the mirror is no obstacle, because its attacher removes it. */
async function refuseUnreadyShared(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
  shared: SharedStore,
  newLeg: LegPlace | null,
): Promise<void> {
  const { paths, name } = mirror;
  if (newLeg !== null) {
    const replace = step('instead: ', commandTo.replace(name, ANY_LEG));
    throw cannotRollBack(name, 'USAGE', 'with a log in etcd it takes no --new-leg', replace);
  }
  refuseReadOnly(definition, false);
  if (readAttachment(paths, name)?.units === undefined) refuseAttached(paths, name);
  await refuseOtherMachines(mirror, shared);
  if (!(await isServedHere(mirror))) return;
  const status = await mirror.activeStatus();
  const attacher = findDaemon(paths, name, 'attach')?.pid;
  refuseClients(
    name,
    status.clients?.filter(({ pid }) => pid === null || pid !== attacher),
  );
  if (admit('rollBackActive', status).answer === 'refuse')
    throw cannotRollBack(name, 'LEG_NEEDED', status.attention.status, ...status.advice);
}

function refuseReadOnly(definition: MirrorDefinition, isActive: boolean): void {
  const refusal = findRefusal(viewWith(definition, { isActive }), { verb: 'backup rollback' });
  if (refusal) throw cannotRollBack(definition.name, 'USAGE', 'it is read-only', ...refusal.advice);
}

function refuseClients(name: string, clients: MirrorStatus['clients'] = null): void {
  if (!clients?.length) return;
  const why = `it is in use by ${formatClients(clients)}`;
  throw cannotRollBack(name, 'MIRROR_BUSY', why, retry('stop that'));
}

/** `inactive`: the same rollback after a deactivation. */
async function refuseActive(mirror: MirrorAccess, inactive: Step): Promise<void> {
  const { name } = mirror;
  const status = await mirror.activeStatus();
  const { clients, attention, advice } = status;
  refuseClients(name, clients);
  // Each rollback asks, so only a refusal matters here.
  const { answer, because } = admit('rollBackActive', status);
  if (because.includes('legs-deleted'))
    throw cannotRollBack(name, 'LEG_NEEDED', attention.status, ...advice);
  if (answer === 'refuse')
    throw cannotRollBack(name, 'LEG_NEEDED', 'it has no usable leg', inactive);
  const { socket, flags } = await openAlone(mirror, { onlyAsks: true });
  socket.destroy();
  if ((flags & TRANSMISSION_FLAG.READ_ONLY) !== 0)
    throw cannotRollBack(name, 'USAGE', 'it is read-only', inactive);
}

/** Whether the present data is backed up first; null: that is not possible. */
async function decideSaving(
  mirror: MirrorAccess,
  { backsUp }: RollbackRequest,
  place: string,
  start: PlannedStart | null,
  isShared: boolean,
): Promise<boolean | null> {
  if (findRollback(mirror.paths, mirror.name)) return null;
  if (!isOwnDirectory(mirror, place, backsUp === true)) return null;
  if (start?.refusal) {
    if (backsUp !== true) return null;
    const { code, message, facts } = start.refusal;
    const hint = 'roll back without --backup-first';
    throw new MirrorError(code, `the present data cannot be backed up: ${message}`, facts, hint);
  }
  const source = attempt(() => findBackupSource(mirror));
  // An inactive mirror serves backups as soon as it is started.
  if (source.ok || ((start !== null || isShared) && source.error.code === 'ENGINE_UNREACHABLE'))
    return typeof backsUp === 'boolean' ? backsUp : await backsUp();
  if (backsUp === true) throw source.error;
  return null;
}

/** False for the `backup-to` of another mirror, which would take the saved data for its own. Throws USAGE instead if `isNeeded`. */
function isOwnDirectory(mirror: MirrorAccess, place: string, isNeeded: boolean): boolean {
  const owner = findOtherOwner(mirror, place);
  if (owner === undefined) return true;
  if (!isNeeded) return false;
  const why = `--backup-first would make its data the newest backup of ${owner}, in ${place}`;
  const own = 'back it up to a directory of its own, then roll back without --backup-first';
  throw cannotRollBack(mirror.name, 'USAGE', why, step(own));
}

/** The record keeps clients and scheduled jobs away from the mirror until the rollback is connected. */
async function whileActive(
  mirror: MirrorAccess,
  start: PlannedStart,
  record: Rollback['record'],
  run: (onConnected: () => void) => Promise<Outcome>,
): Promise<Outcome> {
  const { paths, name } = mirror;
  const findGeneration = (): number | undefined =>
    findStateFile(paths, readDefinition(paths, name))?.generation;
  const [wasBegun, generation] = [findRollback(paths, name) !== null, findGeneration()];
  const withdrawIfIntact = (): void => {
    const isIntact = start.refusal === null || findGeneration() === generation;
    if (isIntact && !wasBegun) rollbackRecord.remove(paths, name);
  };
  rollbackRecord.write(paths, name, record);
  await start.apply().catch((error: unknown) => {
    withdrawIfIntact();
    throw error;
  });
  const outcome = await run(withdrawIfIntact).catch(async (error: unknown) => {
    await deactivate(mirror, true).catch(expected);
    throw error;
  });
  await deactivate(mirror, true);
  return outcome;
}

/** The service keeps running during the verification. */
async function carryOutShared(
  shared: SharedStore,
  mirror: MirrorAccess,
  rollback: Rollback,
  watcher: JobWatcher,
): Promise<Outcome> {
  const { paths, name } = mirror;
  const damage = await verifyChosen(rollback.chosen, watcher);
  const writeRecord = (): void => rollbackRecord.write(paths, name, rollback.record);
  return await whileHeld(mirror, shared, rollback.losses, writeRecord, (requireHold) => {
    const wasBegun = findRollback(paths, name) !== null;
    const beforeWriting = (): Promise<void> =>
      requireHold().catch((error: unknown) => {
        if (!wasBegun) rollbackRecord.remove(paths, name);
        throw error;
      });
    const saves = rollback.saves && !wasBegun;
    return carryOut(mirror, { ...rollback, saves }, watcher, { damage, beforeWriting });
  });
}

/** What the caller has done already, or does in between. */
interface Preparation {
  /** The result of the verification. */
  readonly damage?: ByteRanges;
  onConnected?(): void;
  beforeWriting?(): Promise<void>;
  /** The mirror was activated for this rollback. */
  readonly awaitsRecovery?: boolean;
}

async function carryOut(
  mirror: MirrorAccess,
  { chosen, record, saves }: Rollback,
  watcher: JobWatcher,
  { damage, onConnected, beforeWriting, awaitsRecovery }: Preparation = {},
): Promise<Outcome> {
  const { paths, name } = mirror;
  const source = { directory: record.directory, backup: record.backup };
  const opened = await openAlone(mirror, { allocation: true }).finally(onConnected);
  const client = new NbdClient(opened);
  try {
    refuseLarger(chosen, name, client.sizeBytes);
    const damagedRanges = damage ?? (await verifyChosen(chosen, watcher));
    const savedAs = saves ? await backUpPresent(mirror, record.directory, watcher) : null;
    rollbackRecord.write(paths, name, record);
    await tellDaemon(mirror, { ask: 'rollback', stage: 'started', ...source, checkpoint: null });
    await beforeWriting?.();
    const writtenBytes = await writeBackup(mirror, client, chosen, damagedRanges, watcher);
    rollbackRecord.remove(paths, name);
    const checkpoint =
      damagedRanges.length === 0 ? chosen.backup.image.header.note.checkpoint : null;
    await tellDaemon(mirror, { ask: 'rollback', stage: 'finished', ...source, checkpoint });
    if (awaitsRecovery) await awaitRecovery(mirror, watcher);
    return { savedAs, writtenBytes, ...rangesAfterRestore(chosen, damagedRanges) };
  } finally {
    client.close();
  }
}

/** After an interruption, the next activation copies the rest. */
async function awaitRecovery(mirror: MirrorAccess, watcher: JobWatcher): Promise<void> {
  let advance: ((doneBytes: number) => void) | undefined;
  while (!watcher.interruption.aborted) {
    const { activity, inSyncRegions, regionSizeBytes, sizeBytes } = await mirror.activeStatus();
    if (activity !== 'recovering') return;
    advance ??= watcher.begin('copying to the other legs', sizeBytes);
    advance((inSyncRegions ?? 0) * regionSizeBytes);
    await mirror.caller.sleep(RECOVERY_POLL_MS);
  }
}

/** A repeated command means the same backup, although the newest one or "yesterday" is another by now. */
function chooseOrResume(
  { paths, name, caller }: MirrorAccess,
  directory: BackupDirectory,
  { at, isPartial }: RestoreWishes,
): ChosenBackup {
  const { begun = null, error: state = null } = findRollback(paths, name) ?? {};
  const isSameSeries =
    begun?.directory === directory.path ||
    directory.backups.some((one) => nameOf(one) === begun?.backup);
  const resumes = begun !== null && isSameSeries && (at === null || at === begun.at);
  const wishes = { at: resumes ? begun.backup : at, isPartial };
  const chosen = attempt(() => chooseBackup(directory, wishes, caller.now()));
  if (chosen.ok) return chosen.value;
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
  mirror: MirrorAccess,
  { name, uuid, sizeBytes, sectorBytes }: MirrorDefinition,
  chosen: ChosenBackup,
  backsUp: boolean | null,
  isShared: boolean,
): string {
  const { image } = chosen.backup;
  const fate = backsUp ? 'is backed up first' : 'will be lost';
  const offer = backsUp === false ? ' (--backup-first keeps it)' : '';
  return [
    `${name} gets the data of backup ${chosen.title}, and its present data ${fate}${offer}${describeSectors(chosen, sectorBytes)}`,
    ...chosen.warnings,
    isShared && 'its disk and the units of its setting run are stopped meanwhile',
    image.header.note.uuid !== uuid && 'the backup is of another mirror',
    image.sizeBytes < sizeBytes &&
      `the backup is smaller, so the last ${formatBytes(sizeBytes - image.sizeBytes)} become zeroes`,
    ...findWaitingClients(mirror).map(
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
  const path = filePath(locateSockets(paths, name), name, 'nbdSocket');
  const uri = { address: { path }, tls: null };
  try {
    return await openExport(uri, rollbackExportOf(name), signal, wishes);
  } catch (cause) {
    signal.throwIfAborted();
    const { message } = cause as MirrorError;
    throw new MirrorError(
      'MIRROR_BUSY',
      `cannot roll ${name} back: ${message}`,
      { mirror: name },
      [retry('make sure that it is active and has no clients')],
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
    // The daemon has dropped the trims that waited, but one may be in flight.
    const status = await pollUntil(() => mirror.activeStatus(), {
      until: ({ trimRegions }) => !trimRegions,
      everyMs: RECOVERY_POLL_MS,
      pausesMsMax: LAST_TRIM_MS_MAX,
      sleep: mirror.caller.sleep,
    });
    const target = new DifferenceWriter(client, isReadLasting(status));
    await overwrite(chosen, withoutBytes([between(0, client.sizeBytes)], damage), target, watcher);
    await client.flush();
    return target.writtenBytes;
  } catch (error) {
    const state = findRollback(mirror.paths, mirror.name)?.error;
    throw state === undefined ? error : leftUnfinished(watcher.interruption.reason ?? error, state);
  } finally {
    watcher.interruption.removeEventListener('abort', close);
  }
}

/** False if another leg may take over with other bytes than a read returns, or a trim will replace them. */
function isReadLasting(status: MirrorStatus): boolean {
  const { mismatchedRegions, uncomparedRegions, trimRegions, legs } = status;
  if (mismatchedRegions || uncomparedRegions || trimRegions) return false;
  return legs.every(({ unconfirmedRegions }) => !unconfirmedRegions);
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
