/** Checks that the checksums of a new or growing mirror fit, and reserves their space. */

import { type Advice, command, retry, step } from '../../core/advice.ts';
import { attempt } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import {
  initialSettings,
  overlay,
  type SettingPair,
  settingsOf,
} from '../../schema/settings/setting-rules.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { spaceForSums } from '../../state-dir/read-sums.ts';
import { wantsChecksums } from '../../state-dir/settings-file.ts';
import { requireSumsDirectory, sumsPath } from '../../state-dir/sums-place.ts';
import {
  findShortage,
  hasDisk,
  reserveSums,
  shortageError,
  warnOfShortage,
} from '../../state-dir/sums-space.ts';
import { placeSums, sumsFileIn } from '../../store/files/sums-file.ts';

export interface RoomForSums {
  /** Sentences without full stop. */
  readonly warnings: readonly string[];
  reserve(): void;
}

const NO_SUMS: RoomForSums = { warnings: [], reserve: () => {} };

/** An import only warns, because it may be a failover. Throws CANNOT_CREATE. */
export function planNewSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  chosen: readonly SettingPair[],
  isImport: boolean,
): RoomForSums {
  const { name } = definition;
  const settings = settingsOf(overlay(initialSettings(definition), chosen));
  const directory = settings['checksums-dir'];
  if (!settings.checksums || definition.readOnly) return NO_SUMS;
  if (directory !== null) requireSumsDirectory(directory);
  const file = sumsFileIn(directory, definition) ?? filePath(paths, name, 'sums');
  const ways = [
    directory === null
      ? retry('to keep them on another disk', command`--checksums-dir DIR`)
      : step('give another directory to --checksums-dir'),
    retry('to do without them', command`--no-checksums`),
  ];
  const room = planRoom(file, definition, isImport ? null : ways);
  const reserve = (): void => {
    if (attempt(() => placeSums(paths, definition, directory)).ok) room.reserve();
  };
  return { ...room, reserve };
}

/** `grown`: with the new size. Throws CANNOT_CREATE. */
export function planGrownSums(
  paths: StatePaths,
  grown: MirrorDefinition,
  isActive: boolean,
): RoomForSums {
  const { name } = grown;
  if (grown.log.type === 'etcd' || !wantsChecksums(paths, grown)) return NO_SUMS;
  const move = command`mirrorctl set ${name} checksums-dir=DIR`;
  const restart = [commandTo.deactivate(name), commandTo.activate(name)];
  return planRoom(sumsPath(paths, name), grown, [
    step('to move them to another disk first: ', move, ...(isActive ? restart : [])),
    step('to do without them: ', command`mirrorctl set ${name} checksums=off`),
  ]);
}

/** `ways`: the advice of a refusal; null: there is none. */
function planRoom(file: string, definition: MirrorDefinition, ways: Advice | null): RoomForSums {
  const [bytes, isOfDisk] = [spaceForSums(definition), hasDisk(definition.legs)];
  const shortage = findShortage(file, bytes);
  if (shortage === null)
    return { warnings: [], reserve: () => isOfDisk && reserveSums(file, bytes) };
  if (isOfDisk && ways !== null) throw shortageError(shortage, ways);
  const move = `to move them to another disk: mirrorctl set ${definition.name} checksums-dir=DIR`;
  return { ...NO_SUMS, warnings: [`${warnOfShortage(shortage)}; ${move}`] };
}
