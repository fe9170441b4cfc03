/**
 * Checks a mirror that is not active. The mirror and its legs are locked, and one region after the
 * other is compared.
 *
 *   lock mirror ─▶ read its facts ─▶ open legs ─▶ compare … ─▶ write report ─▶ close
 *
 * Mismatches and damaged blocks are only reported: a daemon repairs them (repair-inactive.ts).
 */

import type { CheckOptions } from '../daemon/check/check-recorder.ts';
import { CheckRecorder, REPORT_EVERY_MS } from '../daemon/check/check-recorder.ts';
import { VOTERS_MIN } from '../engine/checksums/judge-blocks.ts';
import { RecoveryThrottle } from '../engine/recovery/recovery-throttle.ts';
import type { Comparer } from '../legs/inactive-legs.ts';
import { lockForReading, openComparer } from '../legs/inactive-legs.ts';
import { RegionGeometry } from '../region-geometry.ts';
import { readCheckFile, refuseLaterReport, writeCheckReport } from '../state/check-file.ts';
import { lockMirror } from '../state/mirror-lock.ts';
import type { StatePaths } from '../state/paths.ts';
import type { CheckReport, CheckTally } from '../state/schema/check-report.ts';
import type { MirrorDefinition } from '../state/schema/definition.ts';
import type { CompareJob, CompareOutcome } from '../storage/copy/copy-messages.ts';
import { closeDevices } from '../storage/open/open-device.ts';
import type { LegIndex, RegionIndex } from '../units.ts';
import { legIndex } from '../units.ts';
import type { InactiveEvidence, InactiveVerdict } from './verify-inactive.ts';
import { verifyInactive } from './verify-inactive.ts';

/** One region is compared while the next one is queued. */
const IN_FLIGHT_MAX = 2;
const THROTTLE_SLEEP_MS = 10;

export interface OfflineFacts {
  /** `complete`: the legs that have missed no write. */
  readonly evidence: Pick<InactiveEvidence, 'sums' | 'lost'> & {
    readonly complete: readonly LegIndex[];
  };
  /** True for regions that are out of sync: the next activation copies them anyway. */
  isSkipped(region: number): boolean;
}

export interface OfflineCheckOptions {
  readonly paths: StatePaths;
  readonly definition: MirrorDefinition;
  readonly options: CheckOptions;
  /** The legs to compare. The comparer numbers them by their place in this list. */
  readonly legs: readonly LegIndex[];
  /** Called when the mirror is locked, so that no activation outdates the facts. */
  readFacts(): Promise<OfflineFacts>;
  now(): Date;
  sleep(milliseconds: number): Promise<void>;
  /** Pauses the check. */
  readonly interruption: AbortSignal;
  /** Called after each region. */
  onProgress(report: CheckReport): void;
}

/** Throws MIRROR_ACTIVE, MIRROR_BUSY, STATE_WRITE_FAILED, or the error of opening a leg. */
export async function checkOffline(check: OfflineCheckOptions): Promise<CheckReport> {
  const { paths, definition } = check;
  const lock = lockMirror(paths, definition.name, 'change');
  try {
    const facts = await check.readFacts();
    const legs = definition.legs.filter((_, leg) => check.legs.includes(legIndex(leg)));
    const { devices, places } = await lockForReading(legs, definition.sizeBytes);
    const comparer = openComparer(places);
    try {
      return await new OfflineRun({ ...check, ...facts }, comparer).run();
    } finally {
      await comparer.close();
      closeDevices(devices);
    }
  } finally {
    lock.release();
  }
}

class OfflineRun {
  readonly #check: OfflineCheckOptions & OfflineFacts;
  readonly #comparer: Comparer;
  readonly #geometry: RegionGeometry;
  readonly #differing: Uint8Array;
  readonly #recorder: CheckRecorder;
  readonly #throttle = new RecoveryThrottle();
  readonly #inFlight = new Map<number, Promise<void>>();
  #tally: CheckTally;
  #next: number;
  #reportedAtMs = 0;

  constructor(check: OfflineCheckOptions & OfflineFacts, comparer: Comparer) {
    const { paths, definition, options } = check;
    this.#check = check;
    this.#comparer = comparer;
    this.#geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
    this.#differing = new Uint8Array(this.#geometry.regionCount);
    const file = readCheckFile(paths, definition);
    refuseLaterReport(file);
    this.#recorder = new CheckRecorder(definition, file.report, this.#differing, check.now);
    const { tally, next, throttle } = this.#recorder.begin(options);
    this.#tally = tally;
    this.#next = next;
    this.#throttle.setLimit(throttle, this.#nowMs);
  }

  async run(): Promise<CheckReport> {
    const { interruption, options } = this.#check;
    this.#writeReport();
    while (this.#next < options.end && !interruption.aborted) {
      const region = this.#next as RegionIndex;
      this.#next += 1;
      if (
        this.#check.legs.length < (this.#check.evidence.sums === null ? 2 : 1) ||
        this.#check.isSkipped(region)
      ) {
        this.#count('skipped');
        continue;
      }
      await this.#waitForThrottle();
      this.#throttle.recordStart(this.#geometry.lengthOf(region), this.#nowMs);
      this.#inFlight.set(region, this.#examine(region));
      if (this.#inFlight.size >= IN_FLIGHT_MAX) await [...this.#inFlight.values()][0];
      this.#progress('running');
    }
    await Promise.all(this.#inFlight.values());
    return this.#progress(this.#next === options.end ? 'finished' : 'paused');
  }

  async #waitForThrottle(): Promise<void> {
    while (!this.#throttle.allows(this.#nowMs, this.#inFlight.size)) {
      await Promise.all(this.#inFlight.values());
      await this.#check.sleep(THROTTLE_SLEEP_MS);
      if (this.#check.interruption.aborted) return;
    }
  }

  async #examine(region: RegionIndex): Promise<void> {
    const { legs, evidence } = this.#check;
    const verdict = evidence.sums === null ? null : await this.#verify(region);
    const isSettled = verdict?.isGood === true && evidence.complete.length === legs.length;
    if (isSettled) {
      this.#record(region, { unreadable: [], difference: null });
    } else if (legs.length === 1) {
      this.#count('unreadable');
      this.#count(verdict?.isUnreadable === false ? 'compared' : 'skipped');
    } else {
      const outcome = await this.#compare(region);
      const canVote = (outcome.difference?.hashes.length ?? 0) >= VOTERS_MIN;
      if (verdict === null && canVote) await this.#verify(region);
      this.#record(region, outcome);
    }
    this.#inFlight.delete(region);
    if (this.#inFlight.size === 0) this.#throttle.recordIdle(this.#nowMs);
  }

  #compare(region: RegionIndex): Promise<CompareOutcome> {
    const legs = this.#check.legs.map((_, place) => legIndex(place));
    return new Promise((resolve) =>
      this.#comparer.compare({ legs, ...this.#rangeOf(region) }, resolve),
    );
  }

  /** Null if no leg can be asked. */
  async #verify(region: RegionIndex): Promise<InactiveVerdict | null> {
    const { legs: all, evidence } = this.#check;
    const legs = all.flatMap((leg, place) =>
      evidence.complete.includes(leg) ? [legIndex(place)] : [],
    );
    if (legs.length === 0) return null;
    const verdict = await verifyInactive(
      { ...evidence, comparer: this.#comparer, legs },
      this.#rangeOf(region),
    );
    const numbered = (places: readonly number[]): number[] =>
      places.map((place) => all[place] as LegIndex);
    this.#recorder.addDamage(
      verdict.damage.map((one) => ({
        ...one,
        legs: numbered(one.legs),
        rightLegs: numbered(one.rightLegs),
      })),
    );
    return verdict;
  }

  #rangeOf(region: RegionIndex): Omit<CompareJob, 'legs'> {
    return { offset: this.#geometry.startOf(region), length: this.#geometry.lengthOf(region) };
  }

  #record(region: RegionIndex, { unreadable, difference }: CompareOutcome): void {
    const { legs } = this.#check;
    const readable = legs.length - unreadable.length;
    if (unreadable.length > 0) this.#count('unreadable');
    this.#count(readable < Math.min(2, legs.length) ? 'skipped' : 'compared');
    if (difference !== null) {
      this.#count('different');
      this.#differing[region] = 1;
      const hashes = difference.hashes.map((hash) => ({
        ...hash,
        leg: legs[hash.leg] as LegIndex,
      }));
      this.#recorder.add({ region, repaired: false, ...difference, hashes });
    } else if (unreadable.length === 0) {
      this.#differing[region] = 0;
    }
  }

  #count(what: keyof CheckTally): void {
    this.#tally = { ...this.#tally, [what]: this.#tally[what] + 1 };
  }

  #progress(state: CheckReport['state']): CheckReport {
    const next = Math.min(this.#next, ...this.#inFlight.keys());
    this.#recorder.update({ state, next, tally: this.#tally });
    if (state !== 'running' || this.#nowMs - this.#reportedAtMs >= REPORT_EVERY_MS)
      this.#writeReport();
    const report = this.#recorder.report as CheckReport;
    this.#check.onProgress(report);
    return report;
  }

  #writeReport(): void {
    this.#reportedAtMs = this.#nowMs;
    const { report } = this.#recorder;
    if (report !== null) writeCheckReport(this.#check.paths, this.#check.definition.name, report);
  }

  get #nowMs(): number {
    return this.#check.now().getTime();
  }
}
