/**
 * Names the partitions and files that own bytes of a mirror. It reads a local leg that is in sync,
 * without a lock; without such a leg, the export of the active mirror. The damage may be in the
 * partition table or the file system of that leg, so the next one is read if owners stay unknown.
 */

import fs from 'node:fs';
import type { ByteRange } from '../../core/byte-ranges.ts';
import { formatCount } from '../../core/sizes.ts';
import { findMountPointsAbove } from '../../daemon/attach/attached-use.ts';
import { pathWithSbin } from '../../io/identity/device-content.ts';
import { pathAnswers } from '../../io/open/probe-device.ts';
import { formatCause } from '../../io/syscalls/io-error.ts';
import { whenLate } from '../../io/timers.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { Owner } from '../../schema/owner.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import type { Mirror } from '../mirror.ts';
import { type OpenedData, openExportAsFile, withData } from './fuse-file.ts';
import { findImageOwners, type Image, type ImageReport, isSearchable } from './image-owners.ts';
import type { OwnerReport } from './owner-report.ts';
import { LookupFailure, type Programs } from './run-program.ts';

const SECONDS_MAX = { usual: 20, thorough: 300 } as const;
export const RANGES_MAX = 100_000;

export interface OwnerOptions {
  /** The indices of legs that are known to be damaged. They are read last. */
  readonly avoid?: readonly number[];
  /** Ends the search early. For commands that handle signals themselves. */
  readonly interruption?: AbortSignal;
  /** For a command whose answer is the list of files: it waits longer, and may mount an overlay. */
  readonly isThorough?: boolean;
}

interface Source {
  readonly offsetBytes: number;
  open(): Promise<OpenedData>;
}

/** Never throws, because it only adds to the answer of a command: the notes say what has failed. */
export function findOwners(
  mirror: Mirror,
  ranges: readonly ByteRange[],
  options: OwnerOptions = {},
): Promise<OwnerReport> {
  const search: Search = async (programs, asked) => {
    const status = await mirror.status();
    const sources = legsToRead(status, options.avoid ?? []).map(legSource);
    if (sources.length === 0) sources.push(exportSource(mirror, status, programs));
    const { sizeBytes, active: isLive, attached } = status;
    const mountPoints = isLive && attached ? findMountPointsAbove(attached.device) : [];
    return await searchCopies(programs, sources, { sizeBytes, isLive, mountPoints }, asked);
  };
  return searchInTime(search, ranges, mirror.caller.env, options);
}

/** The same for legs, or copies of them, that need no mirror. The best one comes first. */
export function findOwnersInFiles(
  legs: readonly Pick<LegStatus, 'path' | 'offsetBytes'>[],
  data: MirrorData,
  ranges: readonly ByteRange[],
  env: Mirror['caller']['env'],
  options: OwnerOptions = {},
): Promise<OwnerReport> {
  const search: Search = (programs, asked) =>
    searchCopies(programs, legs.map(legSource), data, asked);
  return searchInTime(search, ranges, env, options);
}

type MirrorData = Pick<Image, 'sizeBytes' | 'isLive' | 'mountPoints'>;

type Search = (programs: Programs, ranges: readonly ByteRange[]) => Promise<OwnerReport>;

async function searchInTime(
  search: Search,
  ranges: readonly ByteRange[],
  env: Mirror['caller']['env'],
  { interruption, isThorough = false }: OwnerOptions,
): Promise<OwnerReport> {
  if (ranges.length === 0) return { ranges: [], notes: [] };
  const seconds = SECONDS_MAX[isThorough ? 'thorough' : 'usual'];
  const limit = new AbortController();
  const late = new LookupFailure(`the search was given up after ${seconds} seconds`);
  const programs: Programs = {
    searchPath: pathWithSbin(env),
    mayMount: isThorough,
    limit: AbortSignal.any([limit.signal, interruption ?? limit.signal]),
  };
  const asked = ranges.slice(0, RANGES_MAX);
  const found = search(programs, asked).catch(failed);
  const report = await whenLate(found, seconds * 1000, () => limit.abort(late));
  const surplus = `only the first ${formatCount(RANGES_MAX)} ranges of bytes were looked up`;
  return {
    ranges: ranges.map(({ offset, length }, index) => {
      return { offset, length, owners: report.ranges[index]?.owners ?? [] };
    }),
    notes: [...report.notes, ...(ranges.length > RANGES_MAX ? [surplus] : [])],
    partitionOffsets: report.partitionOffsets,
  };
}

function failed({ message }: Error): ImageReport {
  return {
    ranges: [],
    notes: [`partitions and files are not named: ${message}`],
    damagedVolumes: 0,
  };
}

async function searchCopies(
  programs: Programs,
  sources: readonly Source[],
  data: MirrorData,
  ranges: readonly ByteRange[],
): Promise<OwnerReport> {
  const reports: ImageReport[] = [];
  for (const { offsetBytes, open } of sources) {
    const search = (opened: OpenedData): Promise<ImageReport> =>
      withData(opened, (fd) => findImageOwners(programs, { fd, offsetBytes, ...data }, ranges));
    const report = await open().then(search).catch(failed);
    reports.push(report);
    if (gapsIn(report) === 0 || programs.limit.aborted) break;
  }
  return reports.reduce((best, report) => (gapsIn(report) < gapsIn(best) ? report : best));
}

/** Measures what another leg might tell better; 0: nothing. */
function gapsIn({ ranges, damagedVolumes }: ImageReport): number {
  if (ranges.length === 0) return Infinity;
  const gaps = ranges.map(({ owners }) =>
    owners.reduce((gap, one) => Math.max(gap, gapOf(one)), 0),
  );
  return gaps.reduce((sum, gap) => sum + gap, damagedVolumes);
}

function gapOf({ kind, content, partition, paths }: Owner): number {
  if (kind === 'file' || kind === 'directory') return paths.length === 0 ? 1 : 0;
  if (kind === 'unclaimed') return 2;
  if (kind !== 'unknown') return 0;
  if (content !== null) return isSearchable(content) ? 2 : 0;
  return partition === null ? 4 : 3;
}

/** The local legs that are in sync, the best one first. */
function legsToRead(status: MirrorStatus, avoid: readonly number[]): LegStatus[] {
  const { legs, inSyncRegions, regionCount } = status;
  // After legs were changed behind the mirror's back, none is known to be better than another.
  const isAnyGood = inSyncRegions === regionCount || !legs.some(({ primary }) => primary);
  const rank = ({ index, letter, primary }: LegStatus) =>
    (avoid.includes(index) ? 4 : 0) + (letter === 'A' ? 0 : 2) + (primary ? 0 : 1);
  return legs
    .filter(({ path, letter }) => !isNbdUri(path) && letter !== 'D')
    .filter(
      ({ primary, outOfSyncRegions }) => primary || (outOfSyncRegions ?? Number(!isAnyGood)) === 0,
    )
    .sort((one, other) => rank(one) - rank(other));
}

function legSource({ path, offsetBytes }: Pick<LegStatus, 'path' | 'offsetBytes'>): Source {
  const open = async (): Promise<OpenedData> => {
    if (!(await pathAnswers(path))) throw new LookupFailure(`leg ${path} does not answer`);
    const { O_RDONLY, O_NONBLOCK } = fs.constants;
    return await fs.promises.open(path, O_RDONLY | O_NONBLOCK).catch((cause) => {
      throw new LookupFailure(`cannot open leg ${path}: ${formatCause(cause)}`);
    });
  };
  return { offsetBytes, open };
}

function exportSource(mirror: Mirror, { name, exports }: MirrorStatus, programs: Programs): Source {
  const uri = exports.find((one) => one.startsWith('nbd+unix:'));
  if (uri === undefined || !mirror.isActiveHere()) {
    throw new LookupFailure(`no local leg is in sync, and ${name} is not active on this machine`);
  }
  return { offsetBytes: 0, open: () => openExportAsFile(programs, uri) };
}
