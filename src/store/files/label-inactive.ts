/** Writes changed protections to the labels of a mirror that is not active. The caller has locked it. */

import { judgeLeg } from '../../engine/identity/judge-leg.ts';
import { closeDevices, type OpenDevice } from '../../io/open/open-device.ts';
import { heldLeg } from '../../legs/local-or-remote.ts';
import { deviceRequests, findOfflineLegs, openAvailable } from '../../legs/open-legs.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { findCarried, formatProtections } from '../../schema/settings/protections.ts';
import { TroubleFile } from '../../state-dir/health-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readStoredSettings } from '../../state-dir/settings-file.ts';
import { findStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { labelLeg } from './label-leg.ts';

/**
 * Only legs that are current are written: the labels and stamps of the others are evidence. Returns the
 * paths of those others that `import` would count among the newest.
 */
export async function labelInactive(
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<readonly string[]> {
  const settings = readStoredSettings(paths, definition);
  const names = new TroubleFile(paths, definition.name).findProtections(settings, definition);
  let devices: readonly OpenDevice[] = [];
  try {
    const recorded = findStateFile(paths, definition);
    if (recorded === null) return [];
    const requests = deviceRequests(definition, 'write').filter(({ role }) => role === 'leg');
    const available = await openAvailable(requests, () => true, findOfflineLegs(definition));
    devices = available.devices;
    let stateFile = recorded;
    const left: { path: string; generation: number }[] = [];
    const present = [...stateFile.legs.entries()].filter(([leg]) => !available.missing.has(leg));
    for (const [leg, record] of present) {
      const held = heldLeg(devices[leg] as OpenDevice, {
        ...record,
        lengthBytes: definition.sizeBytes,
      });
      const found = await held.recognize();
      if (found.label?.protections === undefined) continue;
      if (judgeLeg(stateFile, record, found).kind !== 'current') {
        left.push({ path: record.path, generation: found.label.generation });
        continue;
      }
      const protections = formatProtections(names, stateFile);
      const carried = isNbdUri(record.path) ? findCarried(settings) : undefined;
      await labelLeg(held, record, { ...found.label, protections, settings: carried });
      // A label on a disk counts as a write. After a crash here, the activation compares the legs.
      const stamp = record.stamp && (await held.recognize()).stamp;
      stateFile = { ...stateFile, legs: stateFile.legs.with(leg, { ...record, stamp }) };
      if (stamp !== record.stamp) writeStateFile(paths, definition, stateFile);
    }
    return left.filter((leg) => leg.generation >= stateFile.generation).map(({ path }) => path);
  } finally {
    closeDevices(devices);
  }
}
