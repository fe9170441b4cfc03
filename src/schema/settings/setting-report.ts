/** The settings of a mirror as `set`, the dashboard and the library report them. */
import { findSetting, ROWS, requireSetting, type SettingPair } from './setting-rules.ts';

export interface SettingState {
  readonly key: string;
  /** What an activation without flags uses. Empty for a hook that is not set. */
  readonly value: string;
  /** What a new mirror has, and `KEY=` returns to. */
  readonly default: string;
  readonly source: 'default' | 'stored';
  /** What the daemon of this machine uses; null: there is none, or it does not tell. */
  readonly activeValue: string | null;
  /** `activeValue` comes from a flag or from `recovery throttle`. */
  readonly overridden: boolean;
  /** The daemon gets `value` only with its next activation. */
  readonly needsRestart: boolean;
}

export interface SettingsReport {
  /** All settings, and the hooks that are set. */
  readonly settings: readonly SettingState[];
  /** The keys that were given, with their earlier values. */
  readonly changes: readonly {
    readonly key: string;
    readonly before: string;
    readonly after: string;
  }[];
  /** Sentences without full stop. */
  readonly warnings: readonly string[];
}

export interface InEffect {
  readonly values: Readonly<Record<string, string>>;
  readonly overridden: readonly string[];
}

export function textOf(pairs: readonly SettingPair[], key: string): string {
  const setting = requireSetting(key);
  return new Map(pairs).get(key) ?? setting.format(setting.default);
}

/** `stored`: also the policies. `active`: null without a daemon that tells. `initial`: what a new mirror stores. */
export function reportSettings(
  stored: readonly SettingPair[],
  active: InEffect | null,
  initial: readonly SettingPair[] = [],
): SettingState[] {
  const running = Object.entries(active?.values ?? {});
  const others = [...stored, ...running].map(([key]) => key).sort();
  const keys = [...new Set([...ROWS.keys(), ...others])].filter((key) => findSetting(key));
  return keys.map((key) => {
    const [value, standard] = [textOf(stored, key), textOf(initial, key)];
    const activeValue = active && textOf(running, key);
    const overridden = active?.overridden.includes(key) ?? false;
    return {
      key,
      value,
      default: standard,
      source: stored.some(([one]) => one === key) ? 'stored' : 'default',
      activeValue,
      overridden,
      needsRestart: activeValue !== null && activeValue !== value && !overridden,
    };
  });
}
