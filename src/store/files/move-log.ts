/** Gives a mirror whose log is lost (legs/identity/lost-log.ts) a new one in the state directory. */

import { existsSync } from 'node:fs';
import { byteCount, SECTOR_BYTES } from '../../core/units.ts';
import type { LogImage } from '../../engine/activation/activation-plan.ts';
import { createImage } from '../../io/open/create-files.ts';
import type { DeviceRequest, OpenDevice } from '../../io/open/open-device.ts';
import { missingDevice, openDevices } from '../../io/open/open-device.ts';
import { findLostLog, mayBeLogOfOther } from '../../legs/identity/lost-log.ts';
import { deviceRequests } from '../../legs/open-legs.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { logImage } from './read-log-device.ts';

export interface PlacedLog {
  /** The session stores it before it writes the log. */
  readonly definition: MirrorDefinition;
  readonly notes: readonly string[];
  /** The content of a log whose file is made only when the activation is confirmed; otherwise null. */
  readonly newLog: LogImage | null;
}

/** Throws the refusal of `findLostLog`, unless this activation copies everything anyway. */
export function placeLog(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  wantsNewLog: boolean,
): PlacedLog {
  const lost = findLostLog(paths, definition, stateFile);
  if (lost === null && mayBeLogOfOther(paths, definition, stateFile)) {
    const note = `${definition.name}: the disk of the log has no serial number, and may be that of another mirror, so every region is copied`;
    return { definition: { ...definition, syncIntent: 'sync' }, notes: [note], newLog: null };
  }
  if (lost === null) return { definition, notes: [], newLog: null };
  if (!wantsNewLog) throw lost;
  const path = filePath(paths, definition.name, 'defaultLog');
  const moved: MirrorDefinition = { ...definition, log: { type: 'disk', path, ours: true } };
  const bytes = new Uint8Array(requestOfLog(moved).lengthBytes ?? 0);
  return {
    definition: moved,
    notes: [`${definition.name}: ${lost.message}; the new log is ${path}`],
    // An activation that was interrupted may have made the file.
    newLog: existsSync(path) ? null : logImage(path, bytes, SECTOR_BYTES),
  };
}

/** A read-only mirror writes no log, so it gets a stand-in. */
export function openNewLog(
  definition: MirrorDefinition,
  { path, bytes }: LogImage,
  isReadOnly: boolean,
): OpenDevice[] {
  if (isReadOnly) return [missingDevice(path)];
  createImage(path, byteCount(bytes.length));
  return openDevices([requestOfLog(definition)]);
}

const requestOfLog = (definition: MirrorDefinition): DeviceRequest =>
  deviceRequests(definition, 'write').at(-1) as DeviceRequest;
