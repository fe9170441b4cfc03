/** The texts of `set`: all settings as a table, and what a change has done. */
import { printable } from '../../core/printable.ts';
import type { SettingState, SettingsReport } from '../../schema/settings/setting-report.ts';
import { findSetting } from '../../schema/settings/setting-rules.ts';
import { HOOK, type SettingContext } from '../../schema/settings/setting-table.ts';
import { findInapplicableKeys } from '../../schema/settings/without-effect.ts';
import { tableLines } from './text-layout.ts';

/** A longer cell, such as a command, shifts only the rest of its own line. */
const COLUMN_WIDTH_MAX = 20;

const shown = (value: string): string => (value === '' ? '-' : printable(value));

/** Leaves out the settings that cannot apply to the mirror, unless someone has changed them. */
export function formatSettings(
  { settings }: Pick<SettingsReport, 'settings'>,
  mirror: SettingContext,
): string[] {
  const inapplicable = findInapplicableKeys(settings, mirror);
  const listed = settings.filter(
    (one) =>
      !inapplicable.includes(one.key) || one.value !== one.default || formatState(one) !== '',
  );
  const rows = [
    ['SETTING', 'VALUE', 'DEFAULT', 'MEANING'],
    ...listed.map((one) => {
      const { summary } = findSetting(one.key) ?? HOOK;
      return [one.key, shown(one.value), shown(one.default), summary + formatState(one)];
    }),
    ['on.EVENT', '-', '-', HOOK.summary],
  ];
  return tableLines(rows, ['left', 'left', 'left', 'left'], COLUMN_WIDTH_MAX);
}

/** Empty if the value is the one in use. */
function formatState({ key, activeValue, overridden, needsRestart }: SettingState): string {
  const now = shown(activeValue ?? '');
  if (overridden) return `; this activation has ${now}`;
  if (!needsRestart) return '';
  return `; ${formatWait(key)}${activeValue === null ? '' : ` (now ${now})`}`;
}

export function formatSettingChanges(
  name: string,
  { settings, changes }: SettingsReport,
  dryRun: boolean,
): string[] {
  const waits = ({ key }: { readonly key: string }): boolean =>
    settings.some(
      (one) =>
        one.key === key && (one.needsRestart || (one.activeValue ?? one.value) !== one.value),
    );
  const lines = changes.map((change) => {
    const { key, before, after } = change;
    const [is, was] = dryRun ? ['would be', 'is'] : ['is', 'was'];
    const now = after === '' ? `${key} ${is} not set` : `${key} ${is} ${shown(after)}`;
    const earlier = before === after || before === '' ? '' : ` (${was} ${shown(before)})`;
    return `${name}: ${now}${earlier}${waits(change) ? `; ${formatWait(key)}` : ''}`;
  });
  const restart = `to restart it: mirrorctl deactivate ${name} && mirrorctl activate ${name} --detach`;
  const service = `if it is a service: systemctl restart mirrorctl@${name}`;
  const needsRestart = changes.some((change) => waits(change) && !guardsStart(change.key));
  return [...lines, ...(needsRestart && !dryRun ? [restart, service] : [])];
}

const guardsStart = (key: string): boolean => findSetting(key)?.guardsStart === true;

const formatWait = (key: string): string =>
  guardsStart(key) ? 'applies from the next activation on' : 'needs a restart';
