/**
 * Formats the result of a check as text:
 *
 *   m0: 128 of 128 regions (64 MiB) compared in 0:00:01: the legs differ in 2 regions
 *   REGION   OFFSET  LENGTH  a.img         b.img
 *        5  2621440     512  3fe1a2b4c5d6  9c0d11aa22bb  copied from b.img
 *
 * The columns of the legs show the first digits of the SHA-256 of these bytes.
 */

import { type Advice, command, formatStep, step } from '../../core/advice.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes, formatCount, formatDuration, formatRegions } from '../../core/sizes.ts';
import type {
  CheckFinding,
  CheckReport,
  CheckStatus,
  CheckTally,
} from '../../schema/check-report.ts';
import { countChecked, countMismatches, unrepairedIn } from '../../schema/check-report.ts';
import { formatOneLeg } from '../../schema/definition.ts';
import { shortLegNames, typedName } from '../../schema/leg-names.ts';
import type { DamageGroup } from '../../status/damage-problem.ts';
import {
  actionForDamage,
  CHECK_SHARED_PARTS,
  formatDamage,
  groupDamage,
} from '../../status/damage-problem.ts';
import { localTimeOf } from '../../status/format-activity.ts';
import { formatShare, speedParts } from './progress.ts';
import { tableLines } from './text-layout.ts';

const HASH_DIGITS = 12;
/** A mismatch also ends when its bytes are given up, discarded or overwritten. */
const ENDED = ', but no mismatch is left';
const OBSTACLES = { recovery: 'the resync', leg: 'a second leg' } as const;

interface Repairs {
  /** Without checksums, a repair cannot heal the damage that the report lists. */
  readonly hasSums: boolean;
  /** For a read-only mirror, this takes the place of all advice to repair. */
  readonly ifReadOnly: Advice | null;
}

export function formatCheck(name: string, report: CheckReport, repairs: Repairs): string[] {
  return [
    `${name}: ${summaryOf(report)}`,
    ...findingLines(report),
    ...remarkLines(name, report),
    ...adviceLines(name, report, repairs),
  ];
}

/** A line for each kind of damage, with its bytes. */
export function describeDamage(
  name: string,
  report: CheckReport,
): (DamageGroup & { readonly title: string })[] {
  const names = namesOf(report.legs);
  return groupDamage(report.damage ?? []).map((group) => {
    return { ...group, title: printable(`${name}: ${formatDamage(group, names)}`) };
  });
}

/**
 * Formats the state, progress and result of a check as one line. `mismatched`: the regions in which
 * the legs still differ.
 */
export function formatCheckStatus(check: CheckStatus, mismatched: number | null): string {
  const { state, updatedAt, firstRegion, endRegion, bytesPerSecond } = check;
  const { comparedRegions, skippedRegions, differentRegions, unreadableRegions } = check;
  const tally = {
    compared: comparedRegions,
    different: differentRegions,
    unreadable: unreadableRegions,
    outdated: check.outdatedRegions,
    rewritten: check.rewrittenRegions,
    misread: check.misreadRegions,
  };
  const left = state === 'finished' ? mismatched : null;
  const since = check.repairedRegions >= differentRegions ? ', repaired since' : ENDED;
  const result = formatResult(tally, left ?? differentRegions, since);
  const skipped = skippedRegions === 0 ? '' : `, ${formatRegions(skippedRegions)} not compared`;
  const when = localTimeOf(updatedAt);
  if (state === 'finished') return `finished ${when}, ${result}${skipped}`;
  const share = formatShare(countChecked(check), endRegion - firstRegion);
  if (state === 'paused' && check.scheduled)
    return `waits for check-hours at ${share}, ${result} so far`;
  if (check.waitsFor !== undefined)
    return `waits for ${OBSTACLES[check.waitsFor]} at ${share}, ${result} so far`;
  return [
    state === 'running' && bytesPerSecond !== null ? share : `${state} at ${share} (${when})`,
    ...speedParts(check),
    `${result} so far`,
  ].join(', ');
}

function summaryOf(report: CheckReport): string {
  const { tally, first, next, end, regionSizeBytes, startedAt, updatedAt, state } = report;
  const amount = `${formatRegions(tally.compared, end - first)} (${formatBytes(tally.compared * regionSizeBytes)})`;
  const seconds = (Date.parse(updatedAt) - Date.parse(startedAt)) / 1000;
  const took = `compared in ${formatDuration(Math.max(0, seconds))}`;
  const reached = state === 'finished' ? '' : `, ${state} at region ${next}`;
  return `${amount} ${took}${reached}: ${resultOf(report)}`;
}

/**
 * The tally also counts healed regions as different, so the remaining ones come from the damage.
 */
function resultOf(report: CheckReport): string {
  const { tally, damage } = report;
  if (damage !== undefined || tally.different === 0)
    return formatResult(tally, countMismatches(report), '');
  const left = Math.min(tally.different - tally.repaired, countMismatches(report));
  return formatResult(
    tally,
    left,
    tally.repaired >= tally.different ? ', and are repaired' : ENDED,
  );
}

/** `left`: the regions in which the legs still differ. `since` is added if there is none. */
function formatResult(
  tally: Omit<CheckTally, 'skipped' | 'partial' | 'repaired'>,
  left: number,
  since: string,
): string {
  const { compared, different, unreadable, outdated = 0, rewritten = 0, misread = 0 } = tally;
  if (compared + unreadable === 0) return 'no result';
  return [
    ...(different > 0 || outdated + unreadable === 0
      ? [formatDifferences(different, left, since)]
      : []),
    ...(outdated > 0 ? [`no leg matched the checksums in ${formatRegions(outdated)}`] : []),
    ...(unreadable > 0 ? [`${formatRegions(unreadable)} could not be read`] : []),
    ...(rewritten > 0 ? [`bad sectors were rewritten in ${formatRegions(rewritten)}`] : []),
    ...(misread > 0 ? [`a read was wrong only once in ${formatRegions(misread)}`] : []),
  ].join(', ');
}

function formatDifferences(found: number, left: number, since: string): string {
  if (found === 0) return left === 0 ? 'no differences' : 'no new differences';
  if (left >= found) return `the legs differ in ${formatRegions(found)}`;
  if (left === 0) return `the legs differed in ${formatRegions(found)}${since}`;
  return `the legs differ in ${formatRegions(left)}, and differed in ${formatCount(found - left)} more`;
}

/** A report has no offsets, so legs on one device are numbered. */
function namesOf(paths: readonly string[]): string[] {
  if (new Set(paths).size < paths.length) return paths.map((_, leg) => `leg ${leg}`);
  return shortLegNames(paths.map((path) => ({ path, offsetBytes: 0 })));
}

function findingLines({ findings, legs, repairFrom }: CheckReport): string[] {
  if (findings.length === 0) return [];
  const names = namesOf(legs);
  const head = ['REGION', 'OFFSET', 'LENGTH', ...names.map(printable)];
  const source = names[repairFrom ?? 0] ?? '';
  const rows = findings.map((finding) => findingRow(finding, names, source));
  const numbers = ['right', 'right', 'right'] as const;
  const alignments = [...numbers, ...legs.map(() => 'left' as const), 'left' as const];
  return tableLines([[...head, ''], ...rows], alignments);
}

function findingRow(finding: CheckFinding, names: readonly string[], source: string): string[] {
  const { region, offset, length, hashes, repaired } = finding;
  const cells = names.map((_, leg) => {
    return hashes.find((hash) => hash.leg === leg)?.sha256.slice(0, HASH_DIGITS) ?? '-';
  });
  const remark = repaired ? `copied from ${source}` : formatAgreement(finding, names);
  return [String(region), String(offset), String(length), ...cells, remark];
}

/** `a.img = c.img`; empty if all legs differ. */
function formatAgreement({ hashes }: CheckFinding, names: readonly string[]): string {
  const groups = [...Map.groupBy(hashes, ({ sha256 }) => sha256).values()];
  return groups
    .filter((equal) => equal.length > 1)
    .map((equal) => equal.map(({ leg }) => printable(names[leg] ?? '')).join(' = '))
    .join(', ');
}

/** Sums cannot tell damage from what the owner has written in a rescue system. */
function adviseOnDamage(name: string, mayRepair: boolean): string {
  const action = actionForDamage(name, mayRepair);
  return mayRepair ? `unless you have changed a leg yourself, ${action}` : action;
}

function remarkLines(name: string, report: CheckReport): string[] {
  const { tally, findings, legs } = report;
  if (legs.length === 1) return tally.compared === 0 ? [`${name} has ${formatOneLeg(name)}`] : [];
  const mismatches = countMismatches(report);
  const unlisted = mismatches - findings.filter(({ repaired }) => !repaired).length;
  return [
    ...(tally.skipped > 0
      ? [
          `not compared, because out of sync, readable on one leg only, or in use by another machine: ${formatRegions(tally.skipped)}`,
        ]
      : []),
    ...(tally.partial
      ? [`checked without a leg that is out of sync or offline: ${formatRegions(tally.partial)}`]
      : []),
    ...(tally.unreadable > 0
      ? [
          `if another leg has the bytes that could not be read, --repair rewrites them, and so does ${name} itself while it is active`,
        ]
      : []),
    ...(tally.misread ? [`the disks have the right data; ${CHECK_SHARED_PARTS}`] : []),
    ...(unlisted > 0
      ? [`mismatches of earlier checks, not listed: ${formatRegions(unlisted)}`]
      : []),
  ];
}

function adviceLines(name: string, report: CheckReport, repairs: Repairs): string[] {
  const { hasSums, ifReadOnly } = repairs;
  const isDamaged = unrepairedIn(report).length > 0;
  if (!isDamaged && countMismatches(report) === 0) return [];
  if (ifReadOnly !== null) return ifReadOnly.map(formatStep);
  if (isDamaged) return [adviseOnDamage(name, hasSums && mayRepairHelp(report))];
  return report.legs.length === 1 ? [] : adviseOnMismatches(name, report);
}

/** False also if the report is that of a repair, which has tried it. */
function mayRepairHelp(report: CheckReport): boolean {
  if (report.repairs && report.state === 'finished') return false;
  return unrepairedIn(report).some(({ rightLegs }) => rightLegs.length > 0);
}

function adviseOnMismatches(name: string, report: CheckReport): string[] {
  if (report.repairFrom !== null && report.tally.skipped > 0) {
    return [
      'regions were left out; when they are in sync and no other machine writes them, repeat the repair',
    ];
  }
  if (report.repairFrom !== null && report.tally.partial) {
    return [
      `a leg was left out, so it may still differ; for the next step: mirrorctl status ${name}`,
    ];
  }
  return [
    `it is not known which leg is right; choose one, and repair from it: mirrorctl check ${name} --repair --from LEG`,
    ...adviseOnOneRegion(name, report),
  ];
}

/** The commands for the first mismatch, one for each leg that was compared there. */
function adviseOnOneRegion(name: string, report: CheckReport): string[] {
  const finding = report.findings.find(({ repaired }) => !repaired);
  if (finding === undefined || countMismatches(report) < 2) return [];
  const { region, hashes } = finding;
  const places = report.legs.map((path) => ({ path, offsetBytes: 0 }));
  const hasDistinctPaths = new Set(report.legs).size === places.length;
  const commands = hashes.map(({ leg }) => {
    const word = (hasDistinctPaths ? typedName(places, leg) : null) ?? leg;
    const repair = command`mirrorctl check ${name} --repair --from ${word} --regions ${region}`;
    return formatStep(step('    ', repair));
  });
  return [
    `or choose for each region; to keep the version of one leg in region ${region}:`,
    ...commands,
  ];
}
