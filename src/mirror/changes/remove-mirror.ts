/**
 * Removes a mirror: its definition, its state and the log that `create` made. The data on the legs is
 * not changed.
 */

import { existsSync, lstatSync } from 'node:fs';
import { command, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { formatAmount } from '../../core/sizes.ts';
import { findLastCopies } from '../../engine/changes/last-copy.ts';
import { announceDisks } from '../../io/open/notify-udev.ts';
import { joinLosses } from '../../legs/examine-legs.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { readDisputed } from '../../state-dir/check-file.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import { filePath, recordPaths, type StatePaths } from '../../state-dir/paths.ts';
import { findSavedFiles } from '../../state-dir/saved-file.ts';
import { areSumsElsewhere, sumsPath } from '../../state-dir/sums-place.ts';
import { removeFile } from '../../state-dir/write-file.ts';
import { admit } from '../../status/admit.ts';
import { formatByteRanges } from '../../status/bytes-problem.ts';
import { formatLastCopies } from '../../status/damage-advice.ts';
import type { MirrorFacts } from '../../store/mirror-store.ts';
import { findUnneeded, unseal } from '../file-system/seal-mount-point.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { inactiveStatus } from '../status/inactive-status.ts';
import { copiesIn } from './find-last-copies.ts';

/** The mirror stays locked until `close`. */
export interface PlannedRemoval {
  /** Paths and URIs. */
  readonly removed: readonly string[];
  readonly kept: readonly string[];
  /** Those of `kept` that are saved versions, and so contain data of the mirror. */
  readonly keptSaved: readonly string[];
  /** If the legs differ, only what is removed says which one is current. */
  readonly loss: string | null;
  /** The mount points that stop being immutable. */
  readonly unsealed: readonly string[];
  /** Returns sentences for the user. */
  apply(): Promise<readonly string[]>;
  close(): void;
}

export interface RemovalOptions {
  readonly keepsLog: boolean;
  /** Also deletes the versions that resyncs and repairs have saved. */
  readonly deletesSaved: boolean;
}

/** Throws MIRROR_ACTIVE or MIRROR_BUSY. */
export async function prepareRemoval(
  mirror: MirrorAccess,
  { keepsLog, deletesSaved }: RemovalOptions,
): Promise<PlannedRemoval> {
  const { paths, name } = mirror;
  const store = await mirror.store();
  const lock = lockMirror(paths, name, 'change');
  try {
    refuseAttached(paths, name);
    const facts = await store.read();
    const stored = store.prepareRemoval(facts, keepsLog);
    const saved = findSavedFiles(paths, name);
    const [deleted, keptSaved] = deletesSaved ? [saved, []] : [[], saved];
    const files = [...deleted, ...filesOf(paths, facts.definition, keepsLog)];
    const disputed = facts.mismatches ?? readDisputed(paths, facts.definition, true);
    const answer = findLastCopies({ ...copiesIn(facts), disputed }, { change: 'removeMirror' });
    const status = inactiveStatus(paths, facts);
    const unsealed = findUnneeded(mirror);
    return {
      unsealed,
      removed: [...stored.removed, ...files],
      kept: [...keptFiles(facts.definition, files), ...keptSaved],
      keptSaved,
      loss: joinLosses(
        stored.forgetsPrimary ? lossOf(status, formatLastCopies(facts.definition, answer)) : null,
        admit('removeMirror', status).answer === 'allow'
          ? null
          : 'without the mirror nothing records that its rollback is not complete',
        formatLossOfSaved(deleted),
      ),
      apply: async () => {
        await stored.apply(answer, findReleased(facts, status));
        const notes = unseal(unsealed);
        for (const file of files) removeFile(file);
        announceDisks(facts.definition.legs.map(({ path }) => path));
        return notes;
      },
      close: () => lock.release(),
    };
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** A leg that may differ from the primary keeps its label, by which `create --nosync` notices that. */
function findReleased(
  { definition, stateFile, faults }: MirrorFacts,
  status: MirrorStatus,
): LegPlace[] {
  const recorded = stateFile.ok ? stateFile.value : null;
  const isInSync =
    definition.log.type === 'core'
      ? recorded?.open === false && recorded.legs.every(({ missesSince }) => missesSince === null)
      : status.inSyncRegions === status.regionCount;
  const areEqual = isInSync && !status.mismatchedRegions && formatDamage(status) === null;
  return definition.legs.filter(
    (_, leg) => (areEqual && faults[leg] === null) || status.legs[leg]?.primary,
  );
}

/** Programs that use the block device would wait for a mirror that cannot be activated. */
export function refuseAttached(paths: StatePaths, name: string): void {
  if (readAttachment(paths, name) === null) return;
  const hint = [step('', command`mirrorctl detach ${name}`)];
  throw new MirrorError('MIRROR_BUSY', `${name} is attached`, { mirror: name }, hint);
}

/** The definition is last, so that an interrupted removal can be repeated. */
function filesOf(paths: StatePaths, { name, log }: MirrorDefinition, keepLog: boolean): string[] {
  return [
    ...(log.type === 'disk' && log.ours && !keepLog ? [log.path] : []),
    ...(areSumsElsewhere(paths, name) ? [sumsPath(paths, name)] : []),
    ...recordPaths(paths, name),
    filePath(paths, name, 'definition'),
  ].filter((file) => existsSync(file) || lstatSync(file, { throwIfNoEntry: false }));
}

function keptFiles({ legs, log }: MirrorDefinition, removed: readonly string[]): string[] {
  const logs = log.type === 'disk' && !removed.includes(log.path) ? [log.path] : [];
  return [...legs.map(({ path }) => path), ...logs];
}

function formatLossOfSaved(files: readonly string[]): string | null {
  if (files.length === 0) return null;
  return `the saved versions in ${files.join(', ')} will be deleted, and may be the only good copy of some blocks`;
}

/** Null if the legs are equal and right. */
function lossOf(status: MirrorStatus, forgotten: string | null): string | null {
  return joinLosses(formatDifference(status), formatDamage(status), forgotten);
}

function formatDifference(status: MirrorStatus): string | null {
  const { name, inSyncRegions, regionCount } = status;
  if (inSyncRegions === regionCount) return null;
  const source = status.legs.find(({ primary }) => primary)?.path;
  if (source === undefined) return `it is unknown which leg of ${name} is current`;
  return `the legs of ${name} differ ${extentOf(status)}, and without the mirror nothing records that ${source} is current`;
}

function formatDamage({ legs }: MirrorStatus): string | null {
  const places = legs.flatMap(({ path, damagedRanges }) =>
    damagedRanges.length === 0 ? [] : [`${formatByteRanges(damagedRanges)} on ${path}`],
  );
  if (places.length === 0) return null;
  return `without the mirror nothing records the damage of ${places.join(', and of ')}`;
}

function extentOf(status: MirrorStatus): string {
  const { inSyncRegions, regionCount } = status;
  if (inSyncRegions === null) return 'in unknown regions';
  const count = regionCount - inSyncRegions;
  return `in up to ${formatAmount(count, status)}`;
}
