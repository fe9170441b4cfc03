/**
 * Finds out whether the path of a log outside the state directory still leads to that log. The kernel's
 * format does not name the mirror, so the state file records the disk or file, as it does for legs.
 */

import fs from 'node:fs';
import { dirname } from 'node:path';
import { step } from '../../core/advice.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { compareMedia, isWeakIdentity } from '../../engine/identity/judge-leg.ts';
import { isSilent, statOf } from '../../io/identity/device-identity.ts';
import { legIdentity } from '../../io/identity/leg-identity.ts';
import { closeDevices, type OpenDevice, openDevices } from '../../io/open/open-device.ts';
import { withReadOnly } from '../../io/open/read-only-file.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { mediumKind, parseMedium } from '../../schema/medium.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { findValidDefinition, listMirrors } from '../../state-dir/definition-file.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { canCreate } from '../check-new-legs.ts';
import { deviceRequests } from '../open-legs.ts';
import { beginsAsLog } from './log-place.ts';

/** A log in the state directory is moved and restored together with the state file. */
const isApart = ({ stateDir }: StatePaths, path: string): boolean => dirname(path) !== stateDir;

/** For `StateFile.logIdentity`. `log`: the open log; undefined for a core log. */
export function identifyLog(paths: StatePaths, log: OpenDevice | undefined): string | undefined {
  if (log === undefined || !isApart(paths, log.path)) return undefined;
  return legIdentity(fs.fstatSync(log.fd, { bigint: true })) ?? undefined;
}

/**
 * The refusal of an activation whose log is gone, or whose path leads to something else; otherwise null.
 * Nothing at that path may be believed or written then, and `--init-log` moves the log.
 */
export function findLostLog(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile | null,
): MirrorError | null {
  const { name, log } = definition;
  if (log.type !== 'disk' || !isApart(paths, log.path) || isSilent(log.path)) return null;
  const wayOn = step(
    `to go on with a new log in ${quoted(filePath(paths, name, 'defaultLog'))}, and copy every region: `,
    commandTo.activate(name, { initLog: true }),
  );
  const reconnect = step('or connect the disk of the log again, under its old name');
  const read = attempt(() => readStart(definition, log.path));
  if (!read.ok) {
    const { error } = read;
    if (!['LOG_NOT_FOUND', 'LOG_READ_FAILED'].includes(error.code)) return null;
    return error.withHint([wayOn, ...(canCreate(paths, log.path) ? error.advice : [reconnect])]);
  }
  const other =
    describeOther(definition, stateFile, log.path, read.value) ??
    describeOwner(paths, name, log.path, read.value);
  if (other === null) return null;
  const facts = { mirror: name, path: log.path };
  return new MirrorError('LOG_NOT_FOUND', `log ${log.path} ${other}`, facts, [wayOn, reconnect]);
}

/** Completes "log PATH …". A mirror that is new or was imported has not recorded the disk of its log yet. */
function describeOwner(
  paths: StatePaths,
  name: string,
  path: string,
  start: Uint8Array,
): string | null {
  const stat = statOf(path);
  if (!stat?.isBlockDevice() || !beginsAsLog(start)) return null;
  const found = legIdentity(stat);
  if (isWeakIdentity(found)) return null;
  const owner = findOtherMirror(paths, name, (log) => compareMedia(log, found) === 'same');
  return owner === undefined ? null : `is the disk that has the log of mirror ${owner}`;
}

/**
 * True after a crash if the disk of the log has no serial number, and nothing tells it from that of another
 * mirror's log. After a deactivation, the hash of the log does.
 */
export function mayBeLogOfOther(
  paths: StatePaths,
  { name, log }: MirrorDefinition,
  stateFile: StateFile | null,
): boolean {
  if (stateFile?.open !== true || log.type !== 'disk') return false;
  const stat = isApart(paths, log.path) && !isSilent(log.path) ? statOf(log.path) : null;
  const found = stat && legIdentity(stat);
  if (found === null || mediumKind(found) !== 'nameless') return false;
  if (compareMedia(stateFile.logIdentity ?? null, found) === 'same') return false;
  const isAlike = (other: string): boolean =>
    mediumKind(other) === 'nameless' && parseMedium(other).start === parseMedium(found).start;
  return findOtherMirror(paths, name, isAlike) !== undefined;
}

/** A mirror other than `name` whose log was last written to a file or disk with such an identity. */
function findOtherMirror(
  paths: StatePaths,
  name: string,
  isLog: (identity: string) => boolean,
): string | undefined {
  return listMirrors(paths).find((other) => {
    const definition = other === name ? null : findValidDefinition(paths, other);
    const recorded = definition && findStateFile(paths, definition)?.logIdentity;
    return typeof recorded === 'string' && isLog(recorded);
  });
}

function readStart(definition: MirrorDefinition, path: string): Uint8Array {
  if (statOf(path) === null) {
    // This throws the error that tells the size of a new file.
    const requests = deviceRequests(definition, 'peek').filter(({ role }) => role === 'log');
    closeDevices(openDevices(requests));
  }
  return withReadOnly(path, (file) => file.read(0, SECTOR_BYTES));
}

/** Completes "log PATH …". Null: it is the log, as far as anything tells. */
function describeOther(
  { hasRun, logIntent }: MirrorDefinition,
  stateFile: StateFile | null,
  path: string,
  start: Uint8Array,
): string | null {
  const stat = statOf(path);
  if (stat === null || hasRun !== true) return null;
  const isLog = beginsAsLog(start);
  if (isLog && logIntent === 'accept') return null;
  const found = legIdentity(stat);
  const match = compareMedia(stateFile?.logIdentity ?? null, found);
  if (!stat.isBlockDevice()) {
    // A file may be restored or made anew. After a deactivation, its hash tells whether it is the same.
    const isUnproved = match === 'other' && isLog && stateFile?.logHash === null;
    return isUnproved ? 'is another file than in the last session' : null;
  }
  return describeOtherDisk(match, found, isLog);
}

function describeOtherDisk(
  match: ReturnType<typeof compareMedia>,
  found: string | null,
  isLog: boolean,
): string | null {
  const isNameless = mediumKind(found) === 'nameless';
  // A disk without a serial number has another identity whenever it is connected.
  if (match === 'other' && !isNameless) return 'is another disk than in the last session';
  const isProved = match === 'same' && !isWeakIdentity(found);
  return isLog || isProved
    ? null
    : 'holds no log, and may be another disk than in the last session';
}
