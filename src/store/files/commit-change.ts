/**
 * Commits a planned change to the files of a mirror, active (reload-table.ts) or not
 * (change-inactive.ts). The order of these durable writes makes a crash safe:
 *
 *   grow log ─▶ [ state ─▶ move labels ] ─▶ definition and state, in one commit
 *                only if disks are resized
 *
 * Everything before the commit is also valid for the previous definition. An added leg is `joining` until
 * the log on disk records that it is out of sync, so no crash can make it count as in sync. A removed leg
 * keeps its data; the caller erases its label afterwards.
 */

import { MirrorError } from '../../core/errors.ts';
import { pathOfDescriptor, statOf } from '../../io/identity/device-identity.ts';
import { fitLabel, type LegRange, losesLabel } from '../../io/identity/label-storage.ts';
import { legIdentity, legStamp } from '../../io/identity/leg-identity.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { formatCause } from '../../io/syscalls/io-error.ts';
import { within } from '../../io/timers.ts';
import { isSameLeg, type LegDefinition, type MirrorDefinition } from '../../schema/definition.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { growLog } from '../grow-devices.ts';
import type { PlannedChange } from '../plan-change.ts';

/** The mirror before the change. Nothing writes to its legs or its log meanwhile. */
interface StoppedMirror {
  readonly definition: MirrorDefinition;
  /** Begins with one for each leg; only a resize uses them. */
  readonly devices: readonly OpenDevice[];
  readonly log: OpenDevice | undefined;
  /** Null before the first activation. */
  readonly stateFile: StateFile | null;
  /** Other legs are not touched: their labels and stamps are the evidence against them. */
  isProved(leg: number): boolean;
  /** How long clients may wait for the move of a label. Absent: the mirror has no clients. */
  readonly labelLimitMs?: number;
  writeStateFile(stateFile: StateFile): void;
  /** Called when log and labels have been changed, with the new stamps. */
  commit(stateFile: StateFile | null): void;
}

/** Durable when it resolves. Throws LEG_WRITE_FAILED, LOG_WRITE_FAILED or STATE_WRITE_FAILED. */
export async function commitChange(
  mirror: StoppedMirror,
  { definition, logGrowth }: PlannedChange,
): Promise<void> {
  if (mirror.log !== undefined && logGrowth !== null) growLog(mirror.log, logGrowth);
  mirror.commit(await moveLabels(mirror, definition.sizeBytes));
}

export function removedLegs(before: MirrorDefinition, next: MirrorDefinition): LegDefinition[] {
  return before.legs.filter((leg) => !next.legs.some((one) => isSameLeg(one, leg)));
}

type Disk = LegRange & OpenDevice;

/**
 * Moves the labels of disks out of the way of the data, and returns the state file with their new
 * stamps. After a crash the legs must be recognized with the previous size. So the state file that is
 * written first has no stamps of these disks, and expects no label on a disk that the mirror will fill.
 */
async function moveLabels(mirror: StoppedMirror, nextBytes: number): Promise<StateFile | null> {
  const { definition, devices, stateFile } = mirror;
  if (nextBytes === definition.sizeBytes) return stateFile;
  const disks = definition.legs.map(({ offsetBytes }, leg): Disk | null => {
    const device = devices[leg];
    if (device?.kind !== 'block' || !mirror.isProved(leg)) return null;
    return { ...device, offsetBytes, lengthBytes: definition.sizeBytes };
  });
  if (disks.every((disk) => disk === null)) return stateFile;
  const records = (stateFile?.legs ?? []).map((record, leg) => {
    const disk = disks[leg];
    return disk ? onDisk(disk, () => recordDuringMove(record, disk, nextBytes)) : record;
  });
  if (stateFile !== null) mirror.writeStateFile({ ...stateFile, legs: records });
  for (const disk of disks)
    if (disk !== null) await moveLabel(disk, nextBytes, mirror.labelLimitMs);
  const legs = records.map((record, leg) => {
    const stat = disks[leg] && stateFile?.legs[leg]?.stamp ? statOfDisk(disks[leg]) : null;
    return stat === null ? record : { ...record, stamp: legStamp(stat) };
  });
  return stateFile && { ...stateFile, legs };
}

function recordDuringMove(record: LegRecord, disk: Disk, nextBytes: number): LegRecord {
  if (!losesLabel(disk, nextBytes)) return { ...record, stamp: null };
  // A disk without a serial number may have another identity by now.
  const stat = statOfDisk(disk);
  return { ...record, stamp: null, generation: null, identity: stat && legIdentity(stat) };
}

const statOfDisk = ({ fd }: Disk) => statOf(pathOfDescriptor(fd));

async function moveLabel(disk: Disk, nextBytes: number, limitMs?: number): Promise<void> {
  const move = (limit?: AbortSignal): Promise<void> =>
    fitLabel(disk, nextBytes, limit).catch((cause) => failMove(disk, cause));
  if (limitMs === undefined) await move();
  else if ((await within(limitMs, move)) === null)
    throw moveError(disk, `it does not respond within ${limitMs / 1000} s`);
}

function onDisk<Value>(disk: Disk, step: () => Value): Value {
  try {
    return step();
  } catch (cause) {
    return failMove(disk, cause);
  }
}

function failMove(disk: Disk, cause: unknown): never {
  if ((cause as NodeJS.ErrnoException).errno === undefined) throw cause;
  throw moveError(disk, formatCause(cause), cause);
}

function moveError({ path }: Disk, reason: string, cause?: unknown): MirrorError {
  const message = `cannot move the label of ${path}: ${reason}`;
  return new MirrorError('LEG_WRITE_FAILED', message, { path }, 'the size is unchanged', cause);
}
