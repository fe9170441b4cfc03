/** A deleted image stays readable only while the daemon has it open. It may be the last good copy of some data. */
import { type ByteRanges, commonBytes, joinRanges, withoutBytes } from '../core/byte-ranges.ts';
import { doubtedBytes, isWidelyCorrupt, type LegDamage } from '../schema/damage-record.ts';

interface Legs {
  readonly inSync: readonly number[];
  readonly legs: readonly { readonly damage: LegDamage }[];
}

type Targets = readonly { readonly isDeleted?: boolean | undefined }[];

/** True if good data would be lost when the daemon ends. */
export function dependsOnDeletedLegs({ inSync, legs }: Legs, targets: Targets): boolean {
  const damageOf = (isDeleted: boolean): LegDamage[] =>
    inSync
      .filter((leg) => (targets[leg]?.isDeleted === true) === isDeleted)
      .flatMap((leg) => legs[leg]?.damage ?? []);
  const [deleted, kept] = [damageOf(true), damageOf(false)];
  if (deleted.length === 0) return false;
  if (kept.every(isWidelyCorrupt)) return true;
  return withoutBytes(badOnAll(kept), badOnAll(deleted)).length > 0;
}

const badOnAll = (records: readonly LegDamage[]): ByteRanges =>
  records
    .map((damage) => joinRanges([...doubtedBytes(damage), ...damage.unreadable]))
    .reduce((common, ranges) => commonBytes(common, ranges));
