/**
 * Parses and formats table lines of the device mapper's mirror target, as used by `dmsetup table`
 * and `dmsetup create`.
 *
 *   [NAME:] 0 LENGTH mirror  LOG  #legs (DEVICE OFFSET)×#legs  [#features FEATURE…]
 *
 *   LOG       core 1 REGION            core 2 REGION sync|nosync
 *             disk 2 DEVICE REGION     disk 3 DEVICE REGION sync|nosync
 *   FEATURE   handle_errors, keep_log (not without handle_errors)
 *
 * Lengths, offsets and region sizes are in sectors. A device is a path or MAJOR:MINOR.
 *
 * Source: Linux 6.12 drivers/md/dm-raid1.c (`mirror_ctr`, `parse_features`, `mirror_status`) and
 * dm-log.c (`core_ctr`, `disk_ctr`). The parser accepts and refuses the same lines as such a kernel
 * (fixtures/kernel-oracle). Difference: the start must be 0, because a mirror is a whole device.
 * Logs of a cluster daemon (`userspace`) are refused.
 */
import { attempt } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import {
  type ByteCount,
  byteCount,
  bytesToSectors,
  DM_LEG_COUNT_MIN,
  LEG_COUNT_MAX,
  SECTOR_BYTES,
} from '../../core/units.ts';
import type { MirrorDefinition, SyncIntent } from '../../schema/definition.ts';
import { escapeField, LineReader } from './line-reader.ts';

export interface TableLeg {
  /** A path or MAJOR:MINOR. */
  readonly device: string;
  readonly offsetBytes: ByteCount;
}

export type TableLog =
  | { readonly type: 'core' }
  | { readonly type: 'disk'; readonly device: string };

export interface MirrorTable {
  readonly name: string | null;
  readonly sizeBytes: ByteCount;
  readonly regionSizeBytes: ByteCount;
  readonly log: TableLog;
  readonly syncIntent: SyncIntent;
  readonly legs: readonly TableLeg[];
  readonly handleErrors: boolean;
  readonly keepLog: boolean;
}

/** Returns MAJOR:MINOR for a block device, and the path for a file. */
export type DeviceNamer = (path: string) => string;

const FEATURES = ['handle_errors', 'keep_log'] as const;
/** Logs of a cluster daemon: the current type, and those of kernels before 2.6.31. */
const DAEMON_LOGS = ['userspace', 'clustered-core', 'clustered-disk', 'cluster'];
/** The largest length whose bytes are a safe integer. */
const SECTORS_MAX = Math.floor(Number.MAX_SAFE_INTEGER / SECTOR_BYTES);
const REGION_SECTORS_MAX = 2 ** 31;
/** The kernel's limit for the number of features. */
const COUNT_MAX = 2 ** 32 - 1;

/** Throws TABLE_MALFORMED with the wrong field, its position and what was expected. */
export function parseTableLine(line: string): MirrorTable {
  const reader = new LineReader(line);
  takeStart(reader);
  const sizeBytes = takeSectors(reader, 'the length in sectors', 1);
  takeTarget(reader);
  const log = takeLog(reader, sizeBytes);
  const legs = takeLegs(reader);
  const features = takeFeatures(reader);
  reader.end();
  return { name: reader.name, sizeBytes, ...log, legs, ...features };
}

function takeStart(reader: LineReader): void {
  const expected = 'the start 0';
  if (reader.takeNumber(expected, 0, SECTORS_MAX) === 0) return;
  reader.refuse(expected, 'a mirror is a whole device; define one mirror for each target');
}

function takeTarget(reader: LineReader): void {
  const expected = 'the target type mirror';
  const type = reader.take(expected);
  if (type === 'mirror') return;
  const ofRaid =
    'dm-raid has the format of md; for a raid1 volume of LVM: mirrorctl import NAME --lvm PV…';
  reader.refuse(expected, type === 'raid' ? ofRaid : '');
}

function takeSectors(reader: LineReader, expected: string, min: number): ByteCount {
  return byteCount(reader.takeNumber(expected, min, SECTORS_MAX) * SECTOR_BYTES);
}

function takeLog(reader: LineReader, sizeBytes: ByteCount) {
  const expected = 'the log type core or disk';
  const type = reader.take(expected);
  if (DAEMON_LOGS.includes(type)) {
    reader.refuse(expected, `${type} logs are stored by a cluster daemon and not supported`);
  }
  if (/^\d$/.test(type)) {
    reader.refuse(expected, 'this looks like a line of dmsetup status; use that of dmsetup table');
  }
  if (type !== 'core' && type !== 'disk') reader.refuse(expected);
  const least = type === 'core' ? 1 : 2;
  const counted = `the number of ${type} log arguments, ${least} or ${least + 1}`;
  const count = reader.takeNumber(counted, least, least + 1);
  const log: TableLog =
    type === 'core' ? { type } : { type, device: reader.take('the log device') };
  const regionSizeBytes = takeRegionSize(reader, sizeBytes);
  const syncIntent = count > least ? reader.takeOneOf(['sync', 'nosync']) : null;
  return { log, regionSizeBytes, syncIntent };
}

function takeRegionSize(reader: LineReader, sizeBytes: ByteCount): ByteCount {
  const sectors = bytesToSectors(sizeBytes);
  const expected = `a region size: a power of two from 2 to ${sectors} sectors`;
  const regionBytes = byteCount(reader.takeNumber(expected, 2, REGION_SECTORS_MAX) * SECTOR_BYTES);
  const geometry = attempt(() => RegionGeometry.of(sizeBytes, regionBytes));
  return geometry.ok ? regionBytes : reader.refuse(expected, geometry.error.message);
}

function takeLegs(reader: LineReader): TableLeg[] {
  const counted = `the number of legs, ${DM_LEG_COUNT_MIN} to ${LEG_COUNT_MAX}`;
  const count = reader.takeNumber(counted, DM_LEG_COUNT_MIN, LEG_COUNT_MAX);
  return Array.from({ length: count }, (_, index) => ({
    device: reader.take(`the device of leg ${index}`),
    offsetBytes: takeSectors(reader, `the offset of leg ${index} in sectors`, 0),
  }));
}

function takeFeatures(reader: LineReader): Pick<MirrorTable, 'handleErrors' | 'keepLog'> {
  const count = reader.left === 0 ? 0 : reader.takeNumber('the number of features', 0, COUNT_MAX);
  const given = new Set<string>();
  for (let index = 0; index < count; index += 1) given.add(reader.takeOneOf(FEATURES));
  const handleErrors = given.has('handle_errors');
  const keepLog = given.has('keep_log');
  if (keepLog && !handleErrors) reader.refuse('handle_errors as well, which keep_log needs');
  return { handleErrors, keepLog };
}

/** Formats a line of `dmsetup table`, with the name in front. */
export function formatTableLine(definition: MirrorDefinition, nameDevice: DeviceNamer): string {
  return `${definition.name}: ${formatTarget(definition, nameDevice)}`;
}

/** Formats the line that `dmsetup create` reads. One leg is a linear target. */
export function formatTarget(definition: MirrorDefinition, nameDevice: DeviceNamer): string {
  const device = (path: string) => escapeField(nameDevice(path));
  const start = `0 ${bytesToSectors(definition.sizeBytes)}`;
  const legs = definition.legs.flatMap((leg) => [
    device(leg.path),
    bytesToSectors(leg.offsetBytes),
  ]);
  if (definition.legs.length < DM_LEG_COUNT_MIN) return [start, 'linear', ...legs].join(' ');
  const logArguments = [
    ...(definition.log.type === 'disk' ? [device(definition.log.path)] : []),
    bytesToSectors(definition.regionSizeBytes),
    ...(definition.syncIntent === null ? [] : [definition.syncIntent]),
  ];
  const features = [
    ...(definition.handleErrors ? ['handle_errors'] : []),
    ...(definition.onLogFailure === 'readonly' ? ['keep_log'] : []),
  ];
  return [
    `${start} mirror`,
    ...[definition.log.type, logArguments.length, ...logArguments],
    definition.legs.length,
    ...legs,
    ...(features.length === 0 ? [] : [features.length, ...features]),
  ].join(' ');
}
