/**
 * Changes of an active mirror: which requests are refused meanwhile, and when the log is trusted.
 */

import { renameSync } from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { byteCount, legIndex, regionCount } from '../../../src/core/units.ts';
import { NO_LEGS } from '../../../src/engine/leg-mask.ts';
import { openDevices } from '../../../src/io/open/open-device.ts';
import { deviceRequests } from '../../../src/legs/open-legs.ts';
import type { StateFile } from '../../../src/schema/recorded-state.ts';
import { viewBytes, viewOf } from '../../../src/schema/status/engine-counters.ts';
import { readStateFile } from '../../../src/state-dir/state-file.ts';
import type { EngineSnapshot } from '../../../src/status/observation.ts';
import { ActiveChanges } from '../../../src/store/files/change-active.ts';
import { CHANGES_FILE } from '../../../src/store/files/changes-file.ts';
import { KeptFile } from '../../../src/store/files/kept-file.ts';
import { StateAndLabels } from '../../../src/store/files/state-and-labels.ts';
import { SUMS_FILE } from '../../../src/store/files/sums-file.ts';
import { scratchFile } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { HOME, stateFileOf } from '../../state-dir/example-definition.ts';

/** No change gets further than to its first snapshot before `answer` is called. */
function heldChanges() {
  const view = viewOf(new SharedArrayBuffer(viewBytes(regionCount(128))), regionCount(128));
  const table = { definition: HOME, devices: [], missing: new Map(), view };
  const paths = { stateDir: '/nowhere', runtimeDir: '/nowhere' };
  const never = () => Promise.reject(new Error('the change is refused before'));
  const snapshot = Promise.withResolvers<EngineSnapshot>();
  const reload = new ActiveChanges(new StateAndLabels(paths, false, table, {} as StateFile, {}), {
    snapshot: () => snapshot.promise,
    ...{ acceptFailure: never, reattachLog: never, drain: never, reload: never },
    ...{ closeWhenUnused: () => {}, report: () => {}, recordHistory: () => {} },
  });
  const leg = { path: '/data/none.img', offsetBytes: HOME.sizeBytes };
  const change = { change: 'removeLeg', leg } as const;
  const all = [0, 1].map(legIndex);
  const known = { primary: legIndex(0), online: all, inSync: all, heldWrites: 0 };
  return {
    reload,
    removeUnknownLeg: () => reload.change({ change, growLegs: false }, false),
    answer: () => snapshot.resolve(known as unknown as EngineSnapshot),
  };
}

test('further changes are refused while a change is in progress', async () => {
  const { reload, removeUnknownLeg, answer } = heldChanges();
  reload.refuseIfRunning();
  const changed = removeUnknownLeg();
  expect(() => reload.refuseIfRunning()).toThrow('another change of home is in progress');
  await reload.finishReplacement();
  await expect(removeUnknownLeg()).rejects.toMatchObject({ code: 'MIRROR_BUSY' });
  answer();
  await expect(changed).rejects.toMatchObject({ code: 'LEG_NOT_FOUND' });
  expect(() => reload.refuseIfRunning()).not.toThrow();
});

test('a change of the administrator waits for the end of a replacement', async () => {
  const { reload, removeUnknownLeg, answer } = heldChanges();
  // The worker repeats its request.
  const finished = [reload.finishReplacement(), reload.finishReplacement()];
  const changed = removeUnknownLeg().catch((error: unknown) => error);
  await setImmediate();
  answer();
  expect(await changed).toMatchObject({ code: 'LEG_NOT_FOUND' });
  await Promise.all(finished);
});

test.each([
  ['is trusted once it is written', true],
  ['is not trusted if the write fails', false],
])('a log replaced by another file %s, and not before', async (_, logWritten) => {
  const directory = scratchDirectory();
  const [a, b] = ['a', 'b'].map((name) => scratchFile(directory, name, HOME.sizeBytes));
  const log = scratchFile(directory, 'log', 4096);
  const legs = [a, b].map((file) => ({ path: file as string, offsetBytes: byteCount(0) }));
  const definition = { ...HOME, legs, log: { type: 'disk', path: log, ours: true } } as const;
  const devices = openDevices(deviceRequests(definition, 'write'));
  const view = viewOf(new SharedArrayBuffer(viewBytes(regionCount(128))), regionCount(128));
  const paths = { stateDir: directory, runtimeDir: directory };
  const primary = legIndex(0);
  const stateFile = stateFileOf(definition, { open: true });
  const table = { definition, devices, missing: new Map(), view };
  const sums = new KeptFile(SUMS_FILE, paths, definition.name, false, () => false);
  const changes = new KeptFile(CHANGES_FILE, paths, definition.name, false, () => false);
  const files = new StateAndLabels(paths, false, table, stateFile, { sums, changes });
  const isTrusted = () => {
    const found = readStateFile(paths, definition);
    return found.ok && found.value?.logTrusted;
  };
  const state = {
    primary,
    missing: NO_LEGS,
    hasLostPrimary: false,
    logTrusted: true,
    lost: [],
    damage: [],
    intact: [],
  };
  const all = [0, 1].map(legIndex);
  const known = { primary, online: all, inSync: all, legs: [] };
  const whileLoaded: unknown[] = [];
  const reload = new ActiveChanges(files, {
    snapshot: async () => known as unknown as EngineSnapshot,
    acceptFailure: () => Promise.reject(new Error('no leg has failed')),
    reattachLog: () => Promise.reject(new Error('the log is another file')),
    drain: async () => known,
    reload: async (_load, loaded) => {
      await files.writeState(state);
      whileLoaded.push(isTrusted());
      const resumed = { kind: 'resumed', state, logWritten, online: all } as const;
      await loaded(resumed);
      return resumed;
    },
    ...{ closeWhenUnused: () => {}, report: () => {}, recordHistory: () => {} },
  });
  renameSync(log, path.join(directory, 'old'));
  scratchFile(directory, 'log', 4096);
  const change = { change: 'reattachLog' } as const;
  const changed = reload.change({ change, growLegs: false }, false);
  if (logWritten) await changed;
  else await expect(changed).rejects.toMatchObject({ code: 'LOG_WRITE_FAILED' });
  expect([whileLoaded, isTrusted()]).toEqual([[false], logWritten]);
});
