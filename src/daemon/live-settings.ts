/**
 * The settings of an activation, in the main thread of its daemon: those in NAME.settings, over
 * them the shared ones in etcd, and over these the flags.
 * Values never arrive in a request, so no other machine can send a command.
 */

import { isDeepStrictEqual } from 'node:util';
import { expected } from '../core/errors.ts';
import { textOf } from '../schema/settings/setting-report.ts';
import {
  findConflict,
  findSetting,
  overlay,
  type SettingPair,
  withShared,
} from '../schema/settings/setting-rules.ts';
import type { Settings } from '../schema/settings/setting-table.ts';
import { readDefinition } from '../state-dir/definition-file.ts';
import type { StatePaths } from '../state-dir/paths.ts';
import { readStoredSettings, settingsHere } from '../state-dir/settings-file.ts';

export type SettingsListener = (current: Settings, before: Settings) => void | Promise<void>;

const needsRestart = ([key]: SettingPair): boolean => findSetting(key)?.needsRestart === true;

export class LiveSettings {
  /** In effect. Those that need a restart keep their first value. */
  current: Settings;
  #applying = 0;
  readonly #paths: StatePaths;
  readonly #name: string;
  #stored: readonly SettingPair[];
  #shared: readonly SettingPair[] = [];
  #sharing: Promise<unknown> = Promise.resolve();
  #overrides: readonly SettingPair[];
  readonly #listeners: SettingsListener[] = [];

  /**
   * `overrides`: checked pairs; they also displace stored ones that conflict with them. Throws the errors
   * of `readDefinition` and `readStoredSettings`.
   */
  constructor(paths: StatePaths, name: string, overrides: readonly SettingPair[] = []) {
    this.#paths = paths;
    this.#name = name;
    this.#stored = this.#read();
    const displaced = this.#stored.filter((pair) => findConflict([pair, ...overrides], [pair[0]]));
    const defaults = displaced.map(([key]): SettingPair => [key, textOf([], key)]);
    this.#overrides = overlay(defaults, overrides);
    this.current = settingsHere(this.pairs);
  }

  /** The texts of `current`. */
  get pairs(): readonly SettingPair[] {
    return overlay(withShared(this.#stored, this.#shared), this.#overrides);
  }

  /** Listeners are still carrying out a change. */
  get isApplying(): boolean {
    return this.#applying > 0;
  }

  /** Without the flags. */
  get stored(): readonly SettingPair[] {
    return this.#stored;
  }

  /** The keys whose stored values do not apply. */
  get overridden(): readonly string[] {
    return this.#overrides.map(([key]) => key);
  }

  /** Until the deactivation, or until the key is set. */
  async override(pair: SettingPair): Promise<void> {
    this.#overrides = overlay(this.#overrides, [pair]);
    await this.#apply();
  }

  /** Before the mirror is active: takes those of the values in etcd that need a restart. */
  shareAtStart(pairs: readonly SettingPair[]): void {
    this.#shared = pairs.filter(needsRestart);
    this.current = settingsHere(this.pairs);
  }

  /** Takes the values in etcd. `reload` waits until they are carried out. */
  share(pairs: readonly SettingPair[]): void {
    const live = pairs.filter((pair) => !needsRestart(pair));
    this.#shared = [...this.#shared.filter(needsRestart), ...live];
    this.#sharing = Promise.all([this.#sharing, this.#apply().catch(expected)]);
  }

  /** `set` returns when the listeners have ended, and prints a `MirrorError` of theirs. */
  onChange(listener: SettingsListener): void {
    this.#listeners.push(listener);
  }

  /** Reads the file again. `changed`: the keys that were just set, which ends their override. */
  async reload(changed: readonly string[] = []): Promise<void> {
    const live = this.#read().filter((pair) => !needsRestart(pair));
    this.#stored = [...this.#stored.filter(needsRestart), ...live];
    this.#overrides = this.#overrides.filter(
      (pair) => needsRestart(pair) || !changed.includes(pair[0]),
    );
    await Promise.all([this.#apply(), this.#sharing]);
  }

  async #apply(): Promise<void> {
    const before = this.current;
    const current = settingsHere(this.pairs);
    if (isDeepStrictEqual(current, before)) return;
    this.current = current;
    this.#applying += 1;
    try {
      await Promise.all(this.#listeners.map(async (listener) => await listener(current, before)));
    } finally {
      this.#applying -= 1;
    }
  }

  #read(): readonly SettingPair[] {
    return readStoredSettings(this.#paths, readDefinition(this.#paths, this.#name));
  }
}
