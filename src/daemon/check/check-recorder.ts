/**
 * Maintains the report of a check, with and without a daemon: its options, its position and the
 * mismatches.
 *
 * `differing` has one byte per region, 1 if it is mismatched. It is written where the legs are
 * compared; the constructor adds the mismatches of the previous report.
 */

import { type ByteRanges, endOf, joinRanges, overlaps } from '../../core/byte-ranges.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { valueRuns } from '../../core/value-runs.ts';
import { UNCOMPARED } from '../../engine/trust/sync-map.ts';
import type { CheckFinding, CheckReport, Damage } from '../../schema/check-report.ts';
import {
  CHECK_SCHEMA,
  EMPTY_TALLY,
  FINDINGS_MAX,
  isComplete,
  unrepairedIn,
} from '../../schema/check-report.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { Throttle } from '../../schema/throttle.ts';

/** The interval at which a running check writes its report. */
export const REPORT_EVERY_MS = 5_000;

export interface CheckOptions {
  readonly first: number;
  readonly end: number;
  readonly repairFrom: number | null;
  /** See `CheckReport`. */
  readonly repairs?: boolean | undefined;
  readonly scheduled?: boolean | undefined;
  readonly throttle: Throttle;
  /** Do not continue an unfinished check. */
  readonly anew: boolean;
}

type Progress = Pick<CheckReport, 'state' | 'next' | 'tally' | 'throttle' | 'scheduled'>;

export class CheckRecorder {
  readonly #definition: MirrorDefinition;
  readonly #differing: Uint8Array;
  readonly #now: () => Date;
  readonly #findings = new Map<number, CheckFinding>();
  /** By offset. `isEarlier`: an earlier check has found it, so it counts only while the legs differ. */
  readonly #damage = new Map<number, Damage & { readonly isEarlier?: true }>();
  /** By region: the damage that was known when this check began. */
  #earlierDamage = new Map<number, Damage[]>();
  #report: CheckReport | null;

  constructor(
    definition: MirrorDefinition,
    previous: CheckReport | null,
    differing: Uint8Array,
    now: () => Date,
  ) {
    this.#definition = definition;
    this.#differing = differing;
    this.#now = now;
    this.#report = previous;
    for (const finding of previous?.findings ?? []) this.#findings.set(finding.region, finding);
    this.addDamage(previous?.damage ?? []);
    fillRuns(differing, previous?.imported?.uncompared ?? [], UNCOMPARED);
    fillRuns(differing, previous?.differing ?? [], 1);
  }

  /** Null if the mirror was never checked. */
  get report(): CheckReport | null {
    if (this.#report === null) return null;
    const findings = [...this.#findings.values()]
      .filter(({ region, repaired }) => repaired || this.#differing[region] === 1)
      .sort((one, other) => one.region - other.region);
    const listed = [...this.#damage.values()]
      .filter((one) => this.#isListed(one))
      .map(({ isEarlier: _, ...damage }) => damage)
      .sort((one, other) => one.offset - other.offset);
    const damage = listed.length === 0 ? undefined : listed;
    const { imported: before, ...rest } = this.#report;
    // In this order, because the engine may turn an uncompared region into a mismatch meanwhile.
    const uncompared = before === undefined ? [] : runsOf(this.#differing, UNCOMPARED);
    const differing = runsOf(this.#differing, 1);
    const isOpen = before !== undefined && uncompared.length + differing.length > 0;
    return {
      ...rest,
      findings,
      damage,
      differing,
      ...(isOpen && { imported: { ...before, uncompared } }),
    };
  }

  /** Damage that another leg could repair is gone when the legs are equal. */
  #isListed({
    offset,
    repaired,
    rightLegs,
    isEarlier,
  }: Damage & { readonly isEarlier?: true }): boolean {
    if (repaired || (rightLegs.length === 0 && isEarlier !== true)) return true;
    return this.#differing[this.#regionOf(offset)] === 1;
  }

  #regionOf(offset: number): number {
    return Math.floor(offset / this.#definition.regionSizeBytes);
  }

  /** Replaces what was known of these blocks. */
  addDamage(damage: readonly Damage[]): void {
    const ranges = joinRanges(damage);
    for (const region of new Set(damage.map(({ offset }) => this.#regionOf(offset)))) {
      for (const { offset } of this.#earlierDamage.get(region) ?? []) {
        const known = this.#damage.get(offset);
        if (known?.isEarlier && overlaps(ranges, known)) this.#damage.delete(offset);
      }
    }
    for (const one of damage) {
      if (this.#damage.size < FINDINGS_MAX) this.#damage.set(one.offset, one);
    }
  }

  /** The wrong blocks of these regions were overwritten. */
  forgetDamageIn(regions: readonly number[]): void {
    const ended = new Set(regions);
    for (const { offset } of unrepairedIn(this.report)) {
      if (ended.has(this.#regionOf(offset))) this.#damage.delete(offset);
    }
  }

  /** Continues an unfinished check with the same regions and source, or starts a new one. */
  begin(options: CheckOptions): CheckReport {
    const { first, end, repairFrom, throttle, scheduled } = options;
    const previous = this.#report;
    if (
      previous !== null &&
      isSameCheck(previous, options) &&
      isUnfinished(previous) &&
      !options.anew
    ) {
      return this.#set({
        ...previous,
        state: 'running',
        throttle: throttle ?? previous.throttle,
        scheduled,
      });
    }
    for (const [region, { repaired }] of this.#findings) {
      if (repaired) this.#findings.delete(region);
    }
    for (const [offset, damage] of this.#damage) {
      if (damage.repaired || !this.#isListed(damage)) this.#damage.delete(offset);
      else this.#damage.set(offset, { ...damage, isEarlier: true });
    }
    this.#earlierDamage = Map.groupBy(this.#damage.values(), ({ offset }) =>
      this.#regionOf(offset),
    );
    const { uuid, legs, sizeBytes, regionSizeBytes } = this.#definition;
    const startedAt = this.#now().toISOString();
    return this.#set({
      schema: CHECK_SCHEMA,
      uuid,
      legs: legs.map(({ path }) => path),
      regionSizeBytes,
      regionCount: RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount,
      state: 'running',
      startedAt,
      updatedAt: startedAt,
      ...{ first, next: first, end, repairFrom, throttle, tally: EMPTY_TALLY },
      ...{ findings: [], damage: undefined, differing: [] },
      repairs: options.repairs || undefined,
      scheduled,
      imported: this.report?.imported,
    });
  }

  /** The legs may differ in these regions. False: there is none. The engine may be running. */
  awaitComparison(isInDoubt: (region: number) => boolean): boolean {
    const end = this.#differing.length;
    let hasDoubt = false;
    for (let region = 0; region < end; region += 1) {
      if (!isInDoubt(region)) continue;
      Atomics.compareExchange(this.#differing, region, 0, UNCOMPARED);
      hasDoubt = true;
    }
    if (!hasDoubt) return false;
    if (this.#report === null) {
      this.begin({ first: 0, end, repairFrom: null, throttle: null, anew: true });
      this.update({ state: 'paused' });
    }
    this.update({ imported: { uncompared: [], voters: [] } });
    return true;
  }

  add(finding: CheckFinding): void {
    const { region } = finding;
    if (this.#findings.size < FINDINGS_MAX || this.#findings.has(region)) {
      this.#findings.set(region, finding);
    }
  }

  update(progress: Partial<Progress & Pick<CheckReport, 'imported'>>): void {
    if (this.#report !== null) this.#set({ ...this.#report, ...progress });
  }

  #set(report: CheckReport): CheckReport {
    const updatedAt = this.#now().toISOString();
    const completedAt = isComplete(report) ? updatedAt : this.#report?.completedAt;
    this.#report = {
      ...report,
      updatedAt,
      ...(completedAt !== undefined && { completedAt }),
    };
    return this.#report;
  }
}

/** A check that the next activation continues. Until then the legs may differ in `ranges`, which are whole regions. */
export function orderComparison(
  definition: MirrorDefinition,
  previous: CheckReport | null,
  ranges: ByteRanges,
): CheckReport {
  const { sizeBytes, regionSizeBytes: unit } = definition;
  const { regionCount: end } = RegionGeometry.of(sizeBytes, unit);
  const flags = new Uint8Array(end);
  for (const range of ranges)
    flags.fill(UNCOMPARED, range.offset / unit, Math.ceil(endOf(range) / unit));
  const recorder = new CheckRecorder(definition, previous, flags, () => new Date());
  const begun = recorder.begin({ first: 0, end, repairFrom: null, throttle: null, anew: true });
  const imported = { uncompared: runsOf(flags, UNCOMPARED), voters: [] };
  return { ...(recorder.report ?? begun), state: 'paused', imported };
}

export const isRepair = ({
  repairFrom,
  repairs,
}: Pick<CheckOptions, 'repairFrom' | 'repairs'>): boolean =>
  repairFrom !== null || repairs === true;

/** True if they have the same regions, and repair in the same way. */
export function isSameCheck(report: CheckReport, options: CheckOptions): boolean {
  const { first, end, repairFrom, repairs = false } = options;
  const isSameRepair = report.repairFrom === repairFrom && (report.repairs ?? false) === repairs;
  return report.first === first && report.end === end && isSameRepair;
}

/** True for a check that was paused, or interrupted by a deactivation or crash. */
export function isUnfinished({ state, next, end }: CheckReport): boolean {
  // One that was interrupted after its last region must still finish.
  return state === 'running' || (state === 'paused' && next < end);
}

function fillRuns(flags: Uint8Array, runs: readonly number[], flag: number): void {
  for (let place = 0; place < runs.length; place += 2) {
    const first = runs[place] ?? 0;
    flags.fill(flag, first, first + (runs[place + 1] ?? 0));
  }
}

function runsOf(flags: Uint8Array, flag: number): number[] {
  const runs: number[] = [];
  for (const { first, count, value } of valueRuns(flags))
    if (value === flag) runs.push(first, count);
  return runs;
}
