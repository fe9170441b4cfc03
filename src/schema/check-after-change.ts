/**
 * Carries the report of a check over a change of the mirror's legs or size. Its mismatches stay valid for
 * the remaining legs and regions, and an unfinished check continues with these.
 */

import {
  type ByteRanges,
  between,
  commonBytes,
  endOf,
  joinRanges,
  withoutBytes,
} from '../core/byte-ranges.ts';
import { RegionGeometry } from '../core/region-geometry.ts';
import {
  type CheckFinding,
  type CheckReport,
  type Damage,
  rangesOfRuns,
  unrepairedIn,
} from './check-report.ts';
import type { MirrorDefinition } from './definition.ts';

/**
 * `previous`: for each leg of `definition`, its index in the report. A leg without one takes over from the
 * leg that had its path, unless that leg is still in the mirror.
 */
export function checkAfterChange(
  report: CheckReport,
  { legs: places, sizeBytes, regionSizeBytes }: MirrorDefinition,
  previous: readonly (number | null)[] = [],
): CheckReport {
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  const legs = places.map(({ path }) => path);
  const known = withSamePaths(previous, report.legs, legs);
  const hasSameLegs = known.join() === [...report.legs.keys()].join();
  if (hasSameLegs && report.regionCount === regionCount) return { ...report, legs };
  const indexOf = (leg: number): number => known.indexOf(leg);
  const source = report.repairFrom === null ? -1 : indexOf(report.repairFrom);
  // A repair ends with the leg that it copies from.
  const goesOn = (report.repairFrom === null || source >= 0) && canGoOn(report, regionCount);
  const end = endAfterChange(report, regionCount, goesOn);
  const next = Math.min(report.next, end);
  return {
    ...report,
    ...{ legs, regionCount, end, next, first: Math.min(report.first, next, end - 1) },
    state: goesOn ? report.state : stateAfterChange(report, known.includes(-1)),
    repairFrom: source < 0 ? null : source,
    findings: report.findings.flatMap((finding) => adaptFinding(finding, indexOf, regionCount)),
    damage: report.damage?.flatMap((damage) => adaptDamage(damage, indexOf, sizeBytes)),
    // No check could clear a mismatch of the only leg.
    differing: legs.length === 1 ? [] : runsWithin(withoutExplained(report, indexOf), regionCount),
    imported: report.imported && {
      ...report.imported,
      uncompared:
        legs.length === 1 ? [] : runsWithin(rangesOfRuns(report.imported.uncompared), regionCount),
    },
  };
}

/** -1 for a leg that is new. */
function withSamePaths(
  previous: readonly (number | null)[],
  before: readonly string[],
  paths: readonly string[],
): number[] {
  const known = [...paths.keys()].map((leg) => previous[leg] ?? -1);
  for (const [leg, path] of paths.entries()) {
    if (known[leg] === -1)
      known[leg] = before.findIndex((one, old) => one === path && !known.includes(old));
  }
  return known;
}

const canGoOn = ({ state, next }: CheckReport, regionCount: number): boolean =>
  state === 'running' || (state === 'paused' && next < regionCount);

/** A check of all regions also compares those by which the mirror has grown meanwhile. */
function endAfterChange(report: CheckReport, regionCount: number, goesOn: boolean): number {
  const isWhole = report.end - report.first === report.regionCount;
  return goesOn && isWhole ? regionCount : Math.min(report.end, regionCount);
}

/** For a check that does not go on. */
function stateAfterChange({ state }: CheckReport, hasNewLeg: boolean): CheckReport['state'] {
  if (hasNewLeg) return 'outdated';
  return state === 'finished' || state === 'outdated' ? state : 'stopped';
}

/** Empty if the region is beyond the end, or fewer than two of the compared legs remain. */
function adaptFinding(
  finding: CheckFinding,
  indexOf: (leg: number) => number,
  regionCount: number,
): CheckFinding[] {
  const hashes = finding.hashes
    .map(({ leg, sha256 }) => ({ leg: indexOf(leg), sha256 }))
    .filter(({ leg }) => leg >= 0);
  return finding.region < regionCount && hashes.length > 1 ? [{ ...finding, hashes }] : [];
}

/** Empty if it is beyond the end, or its legs are gone. */
function adaptDamage(
  damage: Damage,
  indexOf: (leg: number) => number,
  sizeBytes: number,
): Damage[] {
  const [legs = [], rightLegs = []] = [damage.legs, damage.rightLegs].map((some) =>
    some.map(indexOf).filter((leg) => leg >= 0),
  );
  return legs.length > 0 && endOf(damage) <= sizeBytes ? [{ ...damage, legs, rightLegs }] : [];
}

/** The mismatches without those that were damage on legs which are gone. */
function withoutExplained(report: CheckReport, indexOf: (leg: number) => number): ByteRanges {
  const { differing, regionSizeBytes } = report;
  const regionsOf = (stays: boolean): ByteRanges =>
    joinRanges(
      unrepairedIn(report)
        .filter(({ legs }) => legs.some((leg) => indexOf(leg) >= 0) === stays)
        .map(({ offset }) => ({ offset: Math.floor(offset / regionSizeBytes), length: 1 })),
    );
  const explained = withoutBytes(regionsOf(false), regionsOf(true));
  return withoutBytes(rangesOfRuns(differing), explained);
}

function runsWithin(regions: ByteRanges, regionCount: number): number[] {
  const cut = commonBytes(regions, [between(0, regionCount)]);
  return cut.flatMap(({ offset, length }) => [offset, length]);
}
