/** Refuses a new file system for the reasons that are known without reading the whole mirror. */

import { withDirectory } from '../../backup/backup-directory.ts';
import { nameOf } from '../../backup/backup-series.ts';
import type { JobWatcher } from '../../backup/job-watcher.ts';
import { chooseBackup, overwrite } from '../../backup/restore-backup.ts';
import { type Advice, command, type Step, step } from '../../core/advice.ts';
import { between } from '../../core/byte-ranges.ts';
import { expected, MirrorError, type MirrorErrorCode } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { areZeroes } from '../../io/block-digests.ts';
import { describeContent } from '../../io/identity/device-content.ts';
import { whyTooLarge } from '../../io/open/file-size-limit.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { ProblemId } from '../../schema/status/diagnosis.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { commandsToFinishCopy } from '../../schema/status/wait-advice.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { admit, admitByFiles } from '../../status/admit.ts';
import { formatClients } from '../../status/format-peers.ts';
import { viewWith } from '../../status/mirror-view.ts';
import { findRefusal } from '../../status/planner.ts';
import { refuseAttached } from '../changes/remove-mirror.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { readStatus } from '../status/read-status.ts';
import { type FileSystemType, requireProgram } from './mkfs-programs.ts';

export const refusal = (
  name: string,
  code: MirrorErrorCode,
  why: string,
  ...advice: Advice
): MirrorError =>
  new MirrorError(code, `no file system is made on ${name}: ${why}`, { mirror: name }, advice);

const BY_HAND = step('if you are sure, attach it without --mkfs, and run mkfs on its device');

export function holdsData(name: string, what: string): MirrorError {
  const use = step('to use that: ', command`mirrorctl attach ${name} --mount DIR`);
  return refusal(name, 'CANNOT_CREATE', `it holds ${what}`, use, BY_HAND);
}

export async function checkFileSystem(
  mirror: MirrorAccess,
  type: FileSystemType,
  watcher: JobWatcher,
): Promise<void> {
  const { paths, name } = mirror;
  const definition = await mirror.definition();
  admitByFiles('makeFileSystem', paths, name);
  await requireProgram(mirror, type);
  const status = await readStatus(mirror);
  // Before any advice to detach it, which would be in vain.
  await refuseSignature(definition, status);
  await refuseLostData(mirror, watcher);
  await refuseReadOnly(mirror, type, definition.readOnly);
  await refuseUncertain(mirror, status);
  refuseAttached(paths, name);
  if (status.clients?.length) {
    const why = `it is in use by ${formatClients(status.clients)}`;
    throw refusal(name, 'MIRROR_BUSY', why, step('stop that, then try again'));
  }
}

/** Throws if the state directory cannot hold the image on which the file system is prepared. */
export async function checkRoomForImage(mirror: MirrorAccess): Promise<void> {
  const { paths, name } = mirror;
  const why = whyTooLarge(paths.stateDir, (await mirror.definition()).sizeBytes);
  if (why === null) return;
  const cause = `it is prepared as a sparse file in ${paths.stateDir}, and ${why}`;
  throw refusal(name, 'CANNOT_CREATE', cause, BY_HAND);
}

export async function refuseReadOnly(
  mirror: MirrorAccess,
  mkfs: FileSystemType,
  isReadOnly: boolean,
): Promise<void> {
  const view = viewWith(await mirror.definition(), { isActive: mirror.isActiveHere(), isReadOnly });
  const found = findRefusal(view, { verb: 'attach', mkfs });
  if (found) throw refusal(mirror.name, 'USAGE', 'it is read-only', ...found.advice);
}

/** Throws unless what this machine reads is all that the mirror holds, and stays so. */
export async function refuseUncertain(mirror: MirrorAccess, status: MirrorStatus): Promise<void> {
  const { paths, name } = mirror;
  const shared = await mirror.readShared();
  const definition = await mirror.definition();
  const willShare = !status.active && readSettings(paths, definition).join === 'shared';
  if (shared?.isInSharedUse || willShare) {
    const alone = step(
      'deactivate it on all machines, then: ',
      command`mirrorctl activate ${name} --join exclusive --detach`,
    );
    throw refusal(name, 'USAGE', 'in shared use, other machines could write meanwhile', alone);
  }
  const show = command`mirrorctl status ${name}`;
  // Recovery would overwrite it on its return.
  const away = status.legs.find(({ fault }) => fault !== null);
  if (away !== undefined) {
    const why = `its leg ${away.path} cannot be read, and may hold data`;
    throw refusal(name, 'CANNOT_CREATE', why, step('to see how to bring it back: ', show), BY_HAND);
  }
  const { answer, because } = admit('makeFileSystem', status);
  // An inactive mirror is examined again after its activation, which may clear up what is not known.
  if (answer === 'allow' || (answer === 'ask' && !status.active)) return;
  const needsCheck = because.length > 0 && because.every((id) => ENDED_BY_CHECK.includes(id));
  const next = needsCheck ? command`mirrorctl check ${name}` : show;
  const why = 'its legs may differ, so one of them may hold data';
  throw refusal(name, 'CANNOT_CREATE', why, step('', next), BY_HAND);
}

const ENDED_BY_CHECK: readonly ProblemId[] = ['legs-differ', 'legs-may-differ', 'legs-uncompared'];

/** A read of the mirror asks one leg, but a write overwrites all. So each leg is looked at, the primary first. */
async function refuseSignature(definition: MirrorDefinition, status: MirrorStatus): Promise<void> {
  const { name, legs, sizeBytes } = definition;
  const usable = status.legs.filter((leg) => leg.fault === null);
  const others = usable.filter((leg) => !leg.primary);
  for (const { index, path, primary } of [...usable.filter((leg) => leg.primary), ...others]) {
    const leg = legs[index];
    if (leg === undefined) continue;
    const content = await openLeg({ ...leg, lengthBytes: sizeBytes })
      .readContent()
      .catch(expected);
    if (content instanceof MirrorError || content.kind !== 'known') continue;
    if (primary) throw holdsData(name, describeContent(content));
    const why = `its legs differ: ${path} holds ${describeContent(content)}`;
    throw refusal(name, 'CANNOT_CREATE', why, settleLegs(definition, status), BY_HAND);
  }
}

/** A recovery that is due ends the difference; otherwise a check shows it, and how to repair it. */
function settleLegs(definition: MirrorDefinition, status: MirrorStatus): Step {
  const { name, active, inSyncRegions, regionCount } = status;
  const start = active ? [] : [commandTo.activate(name)];
  return inSyncRegions === regionCount
    ? step('', ...start, command`mirrorctl check ${name}`)
    : step('', ...commandsToFinishCopy(definition, status));
}

/** New backups would displace those that have the data. A backup of the mirror while it was empty does not count. */
async function refuseLostData(
  { paths, name, caller }: MirrorAccess,
  watcher: JobWatcher,
): Promise<void> {
  const wayTo = (backup: readonly string[]): Step =>
    step('to get the data back: ', command`mirrorctl backup rollback ${name} ${backup}`);
  for (const { directory } of new BackupFile(paths, name).read().series.toReversed()) {
    const found = await findBackupWithData(directory, caller.now(), watcher).catch(expected);
    watcher.interruption.throwIfAborted();
    if (found === null) continue;
    const [why, words] =
      found instanceof MirrorError
        ? [`its backups in ${directory} may hold data: ${found.message}`, [directory]]
        : [`it had data, which is in backup ${found} of ${directory}`, [directory, '--at', found]];
    throw refusal(name, 'CANNOT_CREATE', why, wayTo(words), BY_HAND);
  }
}

/** The name of the newest one. */
function findBackupWithData(place: string, now: Date, watcher: JobWatcher): Promise<string | null> {
  return withDirectory(place, async (directory) => {
    directory.load('read');
    directory.find(null);
    for (const at of directory.backups.map(nameOf).toReversed()) {
      const chosen = chooseBackup(directory, { at, isPartial: false }, now);
      const hasData = new AbortController();
      const target = {
        zero: async () => {},
        write: async (_: number, data: Buffer) => void (areZeroes(data) || hasData.abort()),
      };
      const interruption = AbortSignal.any([hasData.signal, watcher.interruption]);
      const silent = { ...watcher, interruption, begin: () => () => {} };
      await overwrite(chosen, [between(0, chosen.backup.image.sizeBytes)], target, silent).catch(
        (error: unknown) => {
          if (!hasData.signal.aborted) throw error;
        },
      );
      if (hasData.signal.aborted) return at;
    }
    return null;
  });
}
