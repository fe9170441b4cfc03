/**
 * The state file lists free space that must read as zeroes (engine/free-space/foreign-list.ts). Another program
 * may have stored files there since, so the list is dropped at any sign of that: a leak is better than a loss.
 * Disks have no stamp that outlasts a reboot, so the heads of their file systems show whether they were mounted:
 * by a hash after a deactivation, and by their checksums after a crash. If some heads are hidden, as under LUKS,
 * only a stamp keeps the list.
 */

import { createHash } from 'node:crypto';
import { tryOrNull } from '../../core/errors.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import type { ResumedSums } from '../../engine/checksums/resume-sums.ts';
import { compareStamps, type FoundLeg } from '../../engine/identity/judge-leg.ts';
import { readVolume } from '../../legs/sources/volumes.ts';
import {
  findFailingHeads,
  findHeads,
  headsShowMounts,
} from '../../legs/sum-copies/failing-head.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { isLogRestored } from './restored-log.ts';

/** For a deactivation. `online`: the legs that respond. */
export function withHeadHash(stateFile: StateFile, online: readonly number[]): StateFile {
  const { foreign, legs, sizeBytes } = stateFile;
  const local = legs.find((record, leg) => online.includes(leg) && isCompleteHere(record));
  if (foreign === undefined || local === undefined) return stateFile;
  return { ...stateFile, foreign: { ...foreign, headHash: hashHead(local, sizeBytes) } };
}

export function withoutOutdatedList(
  definition: MirrorDefinition,
  stateFile: StateFile,
  found: readonly (FoundLeg | null)[],
): StateFile {
  const { foreign, legs, sizeBytes } = stateFile;
  if (foreign === undefined) return stateFile;
  const local = legs.find((record, leg) => found[leg] && isCompleteHere(record));
  const isBlind = local !== undefined && !headsShowMounts({ ...local, lengthBytes: sizeBytes });
  const isWritten = (record: LegRecord, leg: number): boolean => {
    const stamps = compareStamps(record.stamp, found[leg]?.stamp ?? null);
    if (stamps !== 'unknown') return stamps === 'other';
    if (isBlind && found[leg]) return true;
    const hasHead = foreign.headHash !== undefined && Boolean(found[leg]) && isCompleteHere(record);
    return hasHead && hashHead(record, sizeBytes) !== foreign.headHash;
  };
  const isOutdated = isLogRestored({ definition, stateFile }) || legs.some(isWritten);
  return isOutdated ? { ...stateFile, foreign: undefined } : stateFile;
}

/** Stricter than rescued-legs.ts: a block also counts if the crash could explain it. */
export function withoutListIfMounted(
  { found }: PlanInput,
  plan: ActivationPlan,
  sums: Pick<ResumedSums, 'table'>,
): ActivationPlan {
  if (plan.foreign === undefined || plan.crash?.isLast !== true) return plan;
  const present =
    plan.stateFile?.legs.filter((one, leg) => found[leg] && isCompleteHere(one)) ?? [];
  const isUnchanged = (leg: LegRecord): boolean =>
    tryOrNull(() => findFailingHeads(leg, sums.table))?.length === 0;
  return present.every(isUnchanged) ? plan : { ...plan, foreign: undefined };
}

const isCompleteHere = ({ path, missesSince }: LegRecord): boolean =>
  missesSince === null && !isNbdUri(path);

function hashHead(record: LegRecord, sizeBytes: number): string | undefined {
  const [leg, hash] = [{ ...record, lengthBytes: sizeBytes }, createHash('sha256')];
  const digest = tryOrNull(() =>
    readVolume(leg, ({ read }) => {
      for (const { offset, length } of findHeads(leg).ranges) hash.update(read(offset, length));
      return hash.digest('hex');
    }),
  );
  return digest ?? undefined;
}
