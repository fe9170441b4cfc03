/** A deleted image stays readable only while the daemon has it open. It may be the last good copy of some data. */
import { type ByteRanges, commonBytes, joinRanges, withoutBytes } from '../core/byte-ranges.ts';
import { namedBytes } from '../engine/changes/last-copy.ts';
import { isWidelyCorrupt, type LegDamage, mayVerify } from '../schema/damage-record.ts';
import type { EngineSnapshot } from './observation.ts';

type Legs = Pick<EngineSnapshot, 'inSync' | 'legs' | 'unreadable' | 'differingRegions'>;
type Targets = readonly { readonly isDeleted?: boolean | undefined }[];

/**
 * True if good data may be lost when the daemon ends. A deleted leg counts even if it is stale or offline,
 * because it still has most blocks. It is ruled out only where it is known to be corrupt.
 */
export function dependsOnDeletedLegs(engine: Legs, targets: Targets): boolean {
  const { inSync, legs, unreadable, differingRegions } = engine;
  const isDeleted = (leg: number): boolean => targets[leg]?.isDeleted === true;
  const deleted = legs.filter((_, leg) => isDeleted(leg)).map(({ damage }) => damage);
  if (deleted.length === 0) return false;
  const kept = inSync
    .filter((leg) => !isDeleted(leg))
    .flatMap((leg) => legs[leg]?.damage ?? [])
    .filter((damage) => !isWidelyCorrupt(damage));
  if (kept.length === 0 || differingRegions > 0 || deleted.some(hasOwnVersion)) return true;
  const atRisk = joinRanges([...unreadable, ...badOnAll(kept)]);
  return deleted.some(({ wrong }) => withoutBytes(atRisk, wrong).length > 0);
}

const hasOwnVersion = (damage: LegDamage): boolean =>
  damage.disputed !== undefined || mayVerify(damage).length > 0;

const badOnAll = (records: readonly LegDamage[]): ByteRanges =>
  records.map(namedBytes).reduce((common, ranges) => commonBytes(common, ranges));
