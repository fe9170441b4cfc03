/**
 * Adds to the answers of `check`, `why` and `recovery skip` the partitions and files that own the
 * bytes which differ, are unreadable or are lost.
 */

import {
  type ByteRange,
  type ByteRanges,
  commonBytes,
  joinRanges,
  overlaps,
} from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { findOwners, type OwnerOptions } from '../../mirror/affected-files/find-owners.ts';
import { formatOwners } from '../../mirror/affected-files/owner-report.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import type { CheckReport } from '../../schema/check-report.ts';
import type { Grade } from '../../schema/damage-record.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { describeDamage } from './format-check.ts';
import { commandsForVersions, type FileVersions, type NumberedLeg } from './read-versions.ts';

export interface ByteGroup {
  /** Printed above the owners, if any are known. */
  readonly title: string;
  /** The owners of a mismatch are shown beside its `region`. */
  readonly ranges: readonly (ByteRange & { readonly region?: number })[];
  /** The title is a part of the answer, so it is always printed. */
  readonly isAnswer?: boolean;
  /** The legs that have different versions of these bytes. The commands that read them are printed. */
  readonly versionsOn?: readonly NumberedLeg[];
}

/** The lines of the answer are printed before the search, which may take seconds. */
export async function printWithOwners(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
  answer: { readonly document: object; readonly lines: readonly string[] },
  groups: readonly ByteGroup[],
  options: OwnerOptions = {},
): Promise<void> {
  if (!flags.has('json')) printLines(environment, answer.lines);
  const { keys, lines } = await describeOwners(
    mirror,
    groups,
    options,
    environment.stdoutIsTerminal,
  );
  printLines(
    environment,
    flags.has('json') ? [JSON.stringify({ ...answer.document, ...keys })] : lines,
  );
}

export async function describeMismatchOwners(mirror: Mirror): Promise<readonly string[]> {
  const ranges = (await lastReportOf(mirror))?.findings.filter(({ repaired }) => !repaired) ?? [];
  const title = `the bytes of ${mirror.name} that differ belong to:`;
  return (await describeOwners(mirror, [{ title, ranges }])).lines;
}

export function gradedBytesOf(status: MirrorStatus, grade: Grade): ByteGroup {
  const title = `the ${grade} bytes of ${status.name} belong to:`;
  return { title, ranges: status[`${grade}Ranges`] };
}

/** Empty if the status already names all of these files. */
export async function describeGradedOwners(
  mirror: Mirror,
  status: MirrorStatus,
  grade: Grade,
): Promise<readonly string[]> {
  const { lines } = await describeOwners(mirror, [gradedBytesOf(status, grade)]);
  const isTold = (line: string): boolean => status.attention.status.includes(line.trim());
  return grade === 'unverified' && lines.length > 1 && lines.slice(1).every(isTold) ? [] : lines;
}

const lastReportOf = (mirror: Mirror): Promise<CheckReport | null> =>
  mirror
    .check()
    .then((check) => check.lastReport())
    .catch(nullIfUnreadable);

function printLines(environment: Environment, lines: readonly string[]): void {
  if (lines.length > 0) environment.print(`${lines.join('\n')}\n`);
}

/** `keys` are added to a JSON document, `lines` to text. */
export async function describeOwners(
  mirror: Mirror,
  groups: readonly ByteGroup[],
  options: OwnerOptions = {},
  isTerminal = true,
): Promise<{ readonly keys: object; readonly lines: readonly string[] }> {
  const wanted = groups.flatMap(({ ranges }) => ranges);
  const { ranges: found, notes, partitionOffsets } = await findOwners(mirror, wanted, options);
  const owners = found.map((range, index) => {
    const region = wanted[index]?.region;
    return region === undefined ? range : { ...range, region };
  });
  let end = 0;
  const lines = groups.flatMap(({ title, ranges, isAnswer, versionsOn = [] }) => {
    end += ranges.length;
    const report = { ranges: owners.slice(end - ranges.length, end), notes: [], partitionOffsets };
    const named = formatOwners(report, isTerminal);
    if (named.length === 0 && !isAnswer) return [];
    const versions =
      versionsOn.length === 0 ? [] : commandsForVersions(report, versionsOn, mirror.caller.env);
    return [title, ...named.map(indented), ...versions.flatMap(formatVersions)];
  });
  return {
    keys: { owners, ownerNotes: notes },
    lines: [...lines, ...formatOwners({ ranges: [], notes })],
  };
}

const indented = (line: string): string => `    ${line}`;

function formatVersions({ file, commands }: FileVersions): string[] {
  const title = `to copy each leg's version of ${printable(file)} into the current directory:`;
  return [title, ...commands.map(indented)];
}

export function unreadableBytes(ranges: ByteRanges): ByteGroup {
  return { title: 'the bytes that no leg can read belong to:', ranges };
}

/** The mismatches of `report`, and the bytes that are unreadable or lost. */
export async function checkedBytes(
  mirror: Mirror,
  report: CheckReport | null,
): Promise<ByteGroup[]> {
  const status = await mirror.status().catch(nullIfUnreadable);
  const damage = report === null ? [] : describeDamage(mirror.name, report);
  const damaged = joinRanges(report?.damage ?? []);
  const mismatches = (isRepaired: boolean): ByteGroup['ranges'] =>
    (report?.findings ?? []).filter(
      (one) => one.repaired === isRepaired && !overlaps(damaged, one),
    );
  const unrepaired = (report?.findings ?? []).filter(({ repaired }) => !repaired);
  const compared = unrepaired.flatMap(({ hashes }) => hashes.map(({ leg }) => report?.legs[leg]));
  const versionsOn = (status?.legs ?? []).filter(({ path }) => compared.includes(path));
  return [
    ...damage.map(({ title, ranges }) => ({ title, ranges, isAnswer: true })),
    unreadableBytes(status?.unreadableRanges ?? []),
    { title: 'the lost bytes belong to:', ranges: status?.lostRanges ?? [] },
    { title: 'the unverified bytes belong to:', ranges: status?.unverifiedRanges ?? [] },
    { title: 'the bytes that differ belong to:', ranges: mismatches(false), versionsOn },
    { title: 'the repaired bytes belong to:', ranges: mismatches(true) },
  ];
}

/**
 * What a check or a failure has found in `region`, and the byte at `offset`. With neither, the
 * whole region.
 */
export async function explainedBytes(
  mirror: Mirror,
  region: ByteRange,
  offset: number | null,
): Promise<ByteGroup[]> {
  const report = await lastReportOf(mirror);
  const groups = (await checkedBytes(mirror, report))
    .map(({ title, ranges }) => ({ title: `  ${title}`, ranges: commonBytes(ranges, [region]) }))
    .filter(({ ranges }) => ranges.length > 0);
  if (offset !== null) {
    groups.push({ title: `  byte ${offset} belongs to:`, ranges: [{ offset, length: 1 }] });
  }
  return groups.length > 0 ? groups : [{ title: '  the region belongs to:', ranges: [region] }];
}

/** The answer of the command must not depend on what is only added to it. */
function nullIfUnreadable(error: unknown): null {
  if (error instanceof MirrorError) return null;
  throw error;
}
