/**
 * Reads and writes the settings that belong to this machine, STATE_DIR/NAME.settings.
 *
 * The definition is another file, or in etcd. So a change of both is first recorded here as `next`,
 * together with the policies that it sets, and counts once the definition has these:
 *
 *   settings with `next` ─▶ definition (commits both) ─▶ settings without `next`
 *
 * Keys of later versions are kept. A file with the uuid of another mirror is ignored.
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { command, step } from '../core/advice.ts';
import { attempt, expected } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import type { Reader } from '../core/json-reader.ts';
import { converted, JsonFault, object, optional, recordOf, text } from '../core/json-reader.ts';
import { quoted } from '../core/printable.ts';
import type { MirrorDefinition, Policies } from '../schema/definition.ts';
import { AUTO_MAIL } from '../schema/settings/setting-kinds.ts';
import { textOf } from '../schema/settings/setting-report.ts';
import {
  findSetting,
  overlay,
  type SettingPair,
  settingsOf,
  withShared,
} from '../schema/settings/setting-rules.ts';
import type { Settings } from '../schema/settings/setting-table.ts';
import { upgradeSettings, withExplicitDefaults } from '../upgrade/settings.ts';
import { record, withRepairHint } from './json-file.ts';
import { lockMirror } from './mirror-lock.ts';
import { filePath, makeDirectory, type StatePaths } from './paths.ts';

export const settingPairs: Reader<SettingPair[]> = converted(recordOf(text), (texts, at) => {
  for (const [key, given] of Object.entries(texts)) {
    const setting = findSetting(key);
    if (setting === undefined || setting.parse(given) !== undefined) continue;
    throw new JsonFault(`${at}.${key}`, `must be ${setting.values}`);
  }
  return Object.entries(texts);
});

const storedPairs: Reader<SettingPair[]> = converted(settingPairs, upgradeSettings);

const toStored = (pairs: readonly SettingPair[]): Record<string, string> =>
  Object.fromEntries(withExplicitDefaults(pairs));

const reader = object({
  uuid: text,
  values: storedPairs,
  next: optional(object({ values: storedPairs, policies: recordOf((value) => value) })),
});
const settingsRecord = record({
  kind: 'settings',
  format: FORMATS.settings,
  reader,
  isIndented: true,
  hasCommands: true,
});

/** The settings of the next activation without flags. `shared`: those in etcd. Throws like `readStoredSettings`. */
export function readSettings(
  paths: StatePaths,
  definition: MirrorDefinition,
  shared?: readonly SettingPair[],
): Settings {
  return settingsHere(withShared(readStoredSettings(paths, definition), shared));
}

/** Like `settingsOf`, with what `mail=auto` means on this machine. mdadm, smartd and zed mail root, too. */
export function settingsHere(pairs: readonly SettingPair[]): Settings {
  const { MIRRORCTL_NO_MAIL } = process.env;
  const isAuto = textOf(pairs, 'mail') === AUTO_MAIL && !MIRRORCTL_NO_MAIL;
  const mailsRoot = isAuto && process.geteuid?.() === 0 && sendmailPaths().some(existsSync);
  return settingsOf(mailsRoot ? overlay(pairs, [['mail', 'root']]) : pairs);
}

/** Where the hook of `mail` looks for its program. */
export function sendmailPaths(): string[] {
  const { PATH = '' } = process.env;
  const directories = [...PATH.split(':'), '/usr/sbin'].filter(path.isAbsolute);
  return directories.map((directory) => path.join(directory, 'sendmail'));
}

/** Throws REGISTRY_INVALID or NOT_PERMITTED. */
export function readStoredSettings(
  paths: StatePaths,
  definition: MirrorDefinition,
): readonly SettingPair[] {
  const found = readSettingsFile(paths, definition.name);
  if (found?.uuid !== definition.uuid) return upgradeSettings([]);
  const { values, next } = found;
  if (next === undefined) return values;
  const isCommitted = Object.entries(next.policies).every(
    ([field, value]) => definition[field as keyof Policies] === value,
  );
  return isCommitted ? next.values : values;
}

/**
 * Ends a change that was interrupted, before something else changes the policies on which it depends, and
 * writes a file that is missing. Does nothing if `set` still runs, or the file cannot be used.
 */
export async function settleSettings(
  paths: StatePaths,
  name: string,
  readDefinition: () => Promise<MirrorDefinition>,
): Promise<void> {
  const found = attempt(() => readSettingsFile(paths, name));
  if (!found.ok || (found.value !== null && found.value.next === undefined)) return;
  const lock = attempt(() => lockMirror(paths, name, 'set'));
  if (!lock.ok) return;
  try {
    const definition = await readDefinition();
    writeSettings(paths, definition, readStoredSettings(paths, definition));
  } catch (error) {
    expected(error);
  } finally {
    lock.value.release();
  }
}

function readSettingsFile(paths: StatePaths, name: string): ReturnType<typeof reader> | null {
  const file = quoted(filePath(paths, name, 'settings'));
  const hint = [
    step(`correct ${file}`),
    step('to discard its settings and hooks: ', command`mirrorctl set ${name} --reset`),
  ];
  return withRepairHint(hint, () => settingsRecord.read(paths, name));
}

export interface NextSettings {
  readonly values: readonly SettingPair[];
  /** Only those that change. */
  readonly policies: Partial<Policies>;
}

/** Durable when it returns. The caller has locked the settings. Throws STATE_WRITE_FAILED. */
export function writeSettings(
  paths: StatePaths,
  { name, uuid }: MirrorDefinition,
  values: readonly SettingPair[],
  next?: NextSettings,
): void {
  makeDirectory(paths.stateDir);
  settingsRecord.write(paths, name, {
    uuid,
    values: toStored(values),
    next: next && { ...next, values: toStored(next.values) },
  });
}

/** False if the settings cannot be read. */
export function wantsChecksums(paths: StatePaths, definition: MirrorDefinition): boolean {
  const settings = attempt(() => readSettings(paths, definition));
  return settings.ok && settings.value.checksums;
}
