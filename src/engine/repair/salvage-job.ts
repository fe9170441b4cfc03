/** The state of one salvage (salvage-path.ts), and what each of its transfers shows about the legs. */
import type { ByteRange } from '../../core/byte-ranges.ts';
import { isInOneUnit, overlaps } from '../../core/byte-ranges.ts';
import { marksDamage } from '../../core/sums.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { SectorRead } from '../input.ts';
import { has, intersection, type LegMask, maskOf, NO_LEGS, union, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { RejectedBlocks } from './rejected-blocks.ts';
import type { Transfer } from './salvage.ts';

export interface SalvageOutcome {
  /** Each sector was read from some leg, or is lost. */
  readonly isComplete: boolean;
  /** The legs whose data was used. */
  readonly suppliers: LegMask;
  /** The legs on which a write has failed, including legs in sync whose bad sector was not rewritten. */
  readonly failedTargets: LegMask;
}

export interface SalvageRequest {
  readonly region: RegionIndex;
  /** The leg that has failed. It is read first, so all its bad sectors are rewritten. */
  readonly suspect: LegIndex | null;
  /** Legs that are out of sync, and get the whole region. */
  readonly targets: LegMask;
  /** The administrator has asked for a repair, so the suspect also gets what it has wrong. */
  readonly repairs?: boolean;
  /** The owner may want the blocks that the suspect rejects, so they are only recorded. */
  readonly keepsRejected?: boolean;
  readonly isOfCheck?: boolean;
  readonly done: (outcome: SalvageOutcome) => void;
}

export interface Job extends SalvageRequest {
  /** Null: it is not of `mend`. */
  mends: 'heal' | 'repair' | null;
  /** The source is the winner of a verification. */
  isJudged: boolean;
  /** The targets that keep their version of the present finding, because it could not be saved. */
  keptTargets: LegMask;
  /** A client's read may wait for the job, so the job continues while recovery is paused. */
  readonly isUrgent: boolean;
  suppliers: LegMask;
  failedTargets: LegMask;
  /** Legs whose read error was counted. */
  failedSources: LegMask;
  /** Legs for which the event `repair` was emitted. */
  announced: LegMask;
  /** The leg that is being read although it is behind, because the administrator has chosen it. */
  chosen: LegIndex | null;
  /** The sectors that a stale leg could not supply either, for `BadBytes.ruleOut`. */
  readonly ruledOut: (ByteRange & { readonly leg: LegIndex })[];
  readonly rejected: RejectedBlocks;
  /** Continues after the transfer in flight. */
  resume: ((read: SectorRead, isUnsaved: boolean) => void) | null;
}

/** `sums`: those against which the data was verified. */
export function recordTransfer(
  state: MirrorState,
  job: Job,
  transfer: Transfer,
  read: SectorRead,
  sums: Int32Array | null,
): void {
  ruleOut(state, job, transfer, read, sums);
  if (transfer.source !== null) recordRead(state, job, transfer.source, read);
  recordRejection(state, job, transfer, read);
  recordDamage(state, job, transfer, read);
}

function recordRead(state: MirrorState, job: Job, source: LegIndex, read: SectorRead): void {
  if (read === 'ok') {
    job.suppliers = union(job.suppliers, maskOf(source));
  } else if (read !== 'damaged' && !has(job.failedSources, source)) {
    job.failedSources = union(job.failedSources, maskOf(source));
    state.members.recordError(source, 'read');
  }
}

function recordRejection(
  state: MirrorState,
  job: Job,
  { source, targets, ...range }: Transfer,
  read: SectorRead,
): void {
  const { damage, syncMap, sectorBytes, sums } = state;
  if (source === null) return;
  if (read === 'ok') job.rejected.noteSupply(range, source, without(targets, job.failedTargets));
  if (read !== 'rejected' || !isInOneUnit(range, sectorBytes)) return;
  const current = intersection(maskOf(source), syncMap.currentLegs(job.region));
  if (current === NO_LEGS) return;
  job.rejected.add(range, source);
  if (sums === null) damage.countRejected(range, source);
  else damage.countErrors(range, current);
  damage.removeUnreadable(range, current);
  damage.addWrong([range], current);
}

export function reportRejected(
  state: MirrorState,
  { region, rejected, isOfCheck = false }: Job,
): void {
  const damage = rejected.describe();
  if (damage.length === 0) return;
  for (const block of damage.filter(({ repaired }) => repaired)) {
    state.damage.recordHealed(region, block, block.legs);
  }
  state.emit({ kind: 'event', event: { event: 'damage', region, damage, isOfCheck } });
}

function recordDamage(
  state: MirrorState,
  { region, failedTargets }: Job,
  transfer: Transfer,
  read: SectorRead,
): void {
  const { damage, syncMap, sectorBytes } = state;
  const { source, targets, ...range } = transfer;
  const from = source === null ? NO_LEGS : maskOf(source);
  if (read === 'ok') {
    const isRepair = intersection(targets, syncMap.inSyncLegs(region)) !== NO_LEGS;
    if (isRepair) state.eras?.noteRepair(range);
    if (isRepair) state.trust.rewritten.noteWrite(region, range);
    damage.removeUnreadable(range, from);
    damage.remove(range, without(targets, failedTargets));
  } else if (isInOneUnit(range, sectorBytes)) {
    const inSync = intersection(from, syncMap.inSyncLegs(region));
    // An unconfirmed leg also counts as a copy of the data, so its bad sectors must be recorded, too.
    const current = intersection(from, syncMap.currentLegs(region));
    if (read === 'unreadable') damage.addUnreadable(range, current);
    if (read === 'damaged' && !overlaps(state.trust.unsettled.undecidedIn(region), range))
      damage.addWrong([range], inSync);
  }
}

/** Notes a sector that a stale leg cannot supply. One that only lacks a checksum may still be right. */
function ruleOut(
  state: MirrorState,
  job: Job,
  transfer: Transfer,
  read: SectorRead,
  sums: Int32Array | null,
): void {
  const { source: leg, offset, length } = transfer;
  const { syncMap, sectorBytes } = state;
  if (leg === null || !has(syncMap.behindLegs(job.region), leg)) return;
  const failsSum = read === 'rejected' || (read === 'damaged' && !sums?.some(marksDamage));
  const isBad = read === 'unreadable' || failsSum;
  if (isBad && isInOneUnit(transfer, sectorBytes)) job.ruledOut.push({ leg, offset, length });
}
