/**
 * Builds a report from its evidence, with the analyses of `events --incidents`, `log dump --files`
 * and `log verify --legs`. A `Report` is the output of `report --json`.
 */

import os from 'node:os';
import { type ByteRange, type ByteRanges, bytesIn, joinRanges } from '../../core/byte-ranges.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { RELEASE } from '../../core/release.ts';
import { formatBytes } from '../../core/sizes.ts';
import { describeDump, type ScannedLog, scanLog } from '../../forensics/log/log-dump.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import { rasterOf, terminalLines } from '../../forensics/log/log-formats.ts';
import { type LogVerification, verifyLog } from '../../forensics/log/log-verify.ts';
import { findOwners, findOwnersInFiles } from '../../mirror/affected-files/find-owners.ts';
import type { OwnerReport } from '../../mirror/affected-files/owner-report.ts';
import type { Account } from '../../schema/account.ts';
import { formatPlace } from '../../schema/definition.ts';
import type { Owner } from '../../schema/owner.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { type ComparedLegs, compareWithLog } from '../log/compare-legs.ts';
import { dirtyBytes, isInUse } from '../log/dirty-files.ts';
import type { Evidence } from './evidence.ts';
import { describeMirror, type PublicFacts, publicEvents, withoutSecrets } from './public-facts.ts';

/** A leg that was away for long may differ in terabytes. */
const COMPARED_BYTES_MAX = 4 * 2 ** 30;
const MAP_COLUMNS = 64;
const MAP_ROWS = 8;
const RUNS_SHOWN_MAX = 20;

export interface NamedBytes {
  readonly bytes: number;
  readonly ranges: ByteRanges;
  /** Null: no leg could be read. */
  readonly owners: readonly Owner[] | null;
}

export interface Report {
  readonly schema: 'mirrorctl.report/1';
  /** The name of the mirror, or the path of the log. */
  readonly subject: string;
  readonly source: Evidence['source'];
  readonly createdAt: string;
  /** Where the report was made. */
  readonly madeWith: Readonly<Record<'mirrorctl' | 'node' | 'kernel' | 'arch', string>>;
  /** The last incident has left a log that no activation has used yet, or the log is all there is. */
  readonly isUnresolved: boolean;
  /** The dirty regions after the last crash. Null: there was none, or its log is not known. */
  readonly atRisk: NamedBytes | null;
  /** Where the legs differ now, within `atRisk`. Null: they were not compared. */
  readonly differing: (NamedBytes & { readonly comparedBytes: number }) | null;
  /** Damage, and blocks that a crash has left without proof, as far as the status still lists them. */
  readonly doubtful: NamedBytes | null;
  /** As in `events --incidents --json`; the conclusion is about the last one. */
  readonly incidents: readonly Account[];
  /** Those that were given, or else the mirror's. `index`: in the mirror; null: not known. */
  readonly legs: readonly { readonly index: number | null; readonly place: string }[];
  readonly log: ReportedLog | null;
  readonly mirror: PublicFacts | null;
  readonly events: ReturnType<typeof publicEvents>;
  readonly notes: readonly string[];
}

interface ReportedLog
  extends Pick<ScannedLog, 'path' | 'dirtyRegions' | 'kernelOnResume' | 'mirrorctlOnResume'> {
  readonly modifiedAt: string | null;
  /** The lines of `log dump`, and of its map. */
  readonly summary: readonly string[];
  readonly map: readonly string[];
  readonly verification: LogVerification;
}

export async function buildReport(
  environment: Environment,
  flags: Flags,
  evidence: Evidence,
): Promise<Report> {
  const { source, definition, accounts, log, status } = evidence;
  const notes = [...evidence.notes];
  const dump = log && scanLog(log.excerpt, log.facts);
  const isUnresolved =
    source === 'log' || (accounts.at(-1)?.causes.some((one) => one.foundAt === null) ?? false);
  const dirty = dump && dirtyAtCrash(evidence, dump, isUnresolved);
  const compared = isUnresolved ? await compare(environment, flags, evidence, dirty, notes) : null;
  const doubtful = status && doubtfulBytes(status);
  const groups = groupsToName(accounts, [compared?.differing, doubtful], dirty);
  const found = await searchOwners(environment, evidence, dump, groups.flat());
  const named = nameGroups(groups, found);
  return withoutSecrets<Report>({
    schema: 'mirrorctl.report/1',
    subject: definition?.name ?? dump?.path ?? '',
    source,
    createdAt: environment.now().toISOString(),
    madeWith: {
      mirrorctl: RELEASE,
      node: process.version,
      kernel: os.release(),
      arch: process.arch,
    },
    isUnresolved,
    atRisk: dirty && named(dirty),
    differing: compared && { ...named(compared.differing), comparedBytes: compared.bytes },
    doubtful: doubtful && named(doubtful),
    incidents: accounts.map((account) => ({
      ...account,
      differences: account.differences.map((one) => ({ ...one, owners: named(one.ranges).owners })),
    })),
    legs: legsOf(evidence),
    log: dump && describeLog(log, dump, compared),
    mirror: describeMirror(evidence, compared?.differing),
    events: publicEvents(evidence.events),
    notes: [...notes, ...(found?.notes ?? [])],
  });
}

/** Null unless `dump` is a log as a crash has left it. */
function dirtyAtCrash(
  { log, status }: Evidence,
  dump: ScannedLog,
  isUnresolved: boolean,
): ByteRanges | null {
  const isOfCrash = log?.place.kind === 'history' || (isUnresolved && !status?.active);
  const isReadable = dump.magicOk && dump.dirtyRegions !== null && dump.regionSizeBytes !== null;
  return isOfCrash && isReadable ? dirtyBytes(dump) : null;
}

/** A leg's label knows its index. Without one, only a full list of legs tells it, by its order. */
function legsOf({ images, definition }: Evidence): Report['legs'] {
  const own = definition?.legs.map(formatPlace) ?? [];
  if (images.length === 0) return own.map((place, index) => ({ index, place }));
  const isFull = images.length >= Math.max(own.length, 2);
  return images.map((image, position) => {
    const place = formatPlace(image);
    const known = image.label ? image.label.legs.indexOf(image.label.leg) : own.indexOf(place);
    if (known >= 0) return { index: known, place };
    return { index: isFull ? position : null, place };
  });
}

const doubtfulBytes = (status: NonNullable<Evidence['status']>): ByteRanges =>
  joinRanges([
    ...status.unverifiedRanges,
    ...status.interruptedRanges,
    ...status.lostRanges,
    ...(status.unreadableRanges ?? []),
    ...status.legs.flatMap(({ damagedRanges }) => damagedRanges),
  ]);

/** Null if that is impossible; `notes` then gets the reason. */
async function compare(
  environment: Environment,
  flags: Flags,
  { source, log, images, definition }: Evidence,
  dirty: ByteRanges | null,
  notes: string[],
): Promise<(ComparedLegs & { readonly bytes: number }) | null> {
  const ownLegs = source === 'mirror' ? (definition?.legs.length ?? 0) : 0;
  if (log === null || !dirty?.length || (images.length || ownLegs) < 2) return null;
  // It would differ in each file that was written while it was away.
  if (log.facts.stateFile?.legsThatMiss.length) {
    notes.push('the legs were not compared, because one was already stale before the crash');
    return null;
  }
  const only: ByteRange[] = [];
  let left = COMPARED_BYTES_MAX;
  for (const { offset, length } of dirty) {
    if (left > 0) only.push({ offset, length: Math.min(length, left) });
    left -= length;
  }
  const result = await compareWithLog(
    environment,
    log,
    examine(log.excerpt, log.facts),
    images.map(({ word }) => word),
    flags,
    { sampleShare: null, receiptPath: null, only },
  ).catch(expected);
  environment.interruption().throwIfAborted();
  if (result instanceof MirrorError) {
    notes.push(`the legs were not compared: ${result.message}`);
    return null;
  }
  const unread = result.comparison.runs.filter(({ verdict }) => verdict === 'unreadable');
  const unreadBytes =
    unread.reduce((sum, { count }) => sum + count, 0) * result.comparison.geometry.regionBytes;
  if (unreadBytes > 0) notes.push(`a leg could not be read in ${formatBytes(unreadBytes)}`);
  return { ...result, bytes: Math.max(0, bytesIn(only) - unreadBytes) };
}

/** The most important first, because a search takes a limited number of ranges. */
function groupsToName(
  accounts: readonly Account[],
  first: readonly (ByteRanges | null | undefined)[],
  last: ByteRanges | null,
): ByteRanges[] {
  const differences = accounts.toReversed().flatMap((account) => account.differences);
  return [...first, ...differences.map(({ ranges }) => ranges), last].map((group) => group ?? []);
}

/** Null without a leg that may be read. */
async function searchOwners(
  { env, interruption }: Environment,
  { source, mirror, definition, images, status }: Evidence,
  dump: ScannedLog | null,
  ranges: readonly ByteRange[],
): Promise<OwnerReport | null> {
  const options = { isThorough: true, interruption: interruption() };
  const sizeBytes = definition?.sizeBytes ?? dump?.mirrorSizeBytes ?? images[0]?.roomBytes ?? 0;
  const isLive = Boolean(status?.active) || images.some(isInUse);
  let found: OwnerReport | null = null;
  if (images.length > 0)
    found = await findOwnersInFiles(images, { sizeBytes, isLive }, ranges, env, options);
  else if (source === 'mirror' && mirror) found = await findOwners(mirror, ranges, options);
  options.interruption.throwIfAborted();
  return found;
}

/** One search has served all groups. Returns the answer for each of them. */
function nameGroups(
  groups: readonly ByteRanges[],
  found: OwnerReport | null,
): (group: ByteRanges) => NamedBytes {
  let end = 0;
  const owners = new Map(
    groups.map((group) => {
      end += group.length;
      const all = found?.ranges.slice(end - group.length, end).flatMap((one) => one.owners);
      return [group, all && [...new Set(all)]];
    }),
  );
  return (ranges) => ({ bytes: bytesIn(ranges), ranges, owners: owners.get(ranges) ?? null });
}

function describeLog(
  { excerpt, facts, modifiedAtMs, place }: NonNullable<Evidence['log']>,
  dump: ScannedLog,
  compared: ComparedLegs | null,
): ReportedLog {
  const { path, dirtyRegions, kernelOnResume, mirrorctlOnResume } = dump;
  const level = compared === null ? 'plausibility' : 'legs';
  const verified = verifyLog(excerpt, facts, level, compared?.comparison ?? null);
  // There may be thousands of these, and `differing` says the same.
  const findings = verified.findings.filter(({ id }) => id !== 'LOG_DIRTY_BUT_EQUAL');
  const hasMap = dump.magicOk && Boolean(dirtyRegions);
  return {
    path,
    dirtyRegions: dump.magicOk ? dirtyRegions : null,
    kernelOnResume,
    mirrorctlOnResume,
    modifiedAt: modifiedAtMs === null ? null : new Date(modifiedAtMs).toISOString(),
    // The last two lines are a forecast, which an earlier log has outlived.
    summary: describeDump(dump, RUNS_SHOWN_MAX).slice(0, place.kind === 'history' ? -2 : undefined),
    map: hasMap ? terminalLines(rasterOf(dump, MAP_COLUMNS * MAP_ROWS, MAP_COLUMNS)) : [],
    verification: { ...verified, findings },
  };
}
