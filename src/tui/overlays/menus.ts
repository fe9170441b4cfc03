/** The menus of actions and of settings. */

import { printable } from '../../core/printable.ts';
import { shortLegNames } from '../../schema/leg-names.ts';
import { findSetting, HOOK_PREFIX } from '../../schema/settings/setting-rules.ts';
import { HOOK } from '../../schema/settings/setting-table.ts';
import { type Action, formatCommand, withLegsAs } from '../actions/action.ts';
import { openAction, openUsual } from '../actions/action-flow.ts';
import { advisedActions } from '../actions/advised-actions.ts';
import type { Dashboard } from '../dashboard.ts';
import type { StateDirectory } from '../state-directory.ts';
import type { MenuItem } from './overlay.ts';

/** What is advised, then what else fits. An advised action gets the label of the same offer. */
export function fittingActions(dashboard: Dashboard): readonly Action[] {
  const { watch, map, settings } = dashboard;
  const selection = { name: watch.source.name, status: watch.snapshot.status, region: map.cursor };
  const offered = settings.directory?.commands.fitting(selection) ?? [];
  const advised = advisedActions(dashboard).map((action) => ({
    ...action,
    label: offered.find(isSameAs(action))?.label ?? action.label,
  }));
  return [...advised, ...offered].filter((action, _, all) => all.find(isSameAs(action)) === action);
}

function isSameAs(action: Action): (other: Action) => boolean {
  return (other) =>
    other.command === action.command && formatCommand(other) === formatCommand(action);
}

/** Guides to a mirror, if the dashboard starts without one or with several. */
export function openGuide(dashboard: Dashboard): void {
  const { firstCommand, showMirrors } = dashboard.settings;
  if (showMirrors) dashboard.showOverview(true);
  else if (firstCommand !== undefined) openUsual(dashboard, firstCommand);
  else if (dashboard.watch.source.name === '') openActionMenu(dashboard);
}

export function openActionMenu(dashboard: Dashboard): void {
  const { directory } = dashboard.settings;
  const { name } = dashboard.watch.source;
  if (directory === null) return;
  const fitting = fittingActions(dashboard);
  const others = directory.commands.all(name).filter((action) => !fitting.some(isSameAs(action)));
  const leg = dashboard.legWords[dashboard.selectedRow];
  const isListed = ({ fields }: Action): boolean =>
    leg === undefined || fields.some(({ isLeg, values }) => isLeg && values.includes(leg));
  const listed = fitting.filter(isListed);
  const items = [...new Set([...listed, ...fitting, ...others])].map((action) => ({
    ...itemOf(dashboard, action),
    needsSearch: !listed.includes(action),
  }));
  const { legs = [], spares = [] } = dashboard.watch.snapshot.status ?? {};
  const subject = shortLegNames([...legs, ...spares])[dashboard.selectedRow] ?? name;
  const title = name === '' ? 'First steps' : `Actions for ${subject}`;
  dashboard.showOverlay({ kind: 'menu', title, items, selected: 0, text: '' });
  if (name === '') void addImports(dashboard, directory, items);
}

function itemOf(dashboard: Dashboard, action: Action): MenuItem {
  const { status } = dashboard.watch.snapshot;
  return {
    label: printable(action.label),
    command: formatCommand(withLegsAs(action, status, ({ index }) => String(index))),
    keywords: action.keywords,
    isAdvised: action.advice !== undefined,
    run: () => openAction(dashboard, action),
  };
}

/** They come last, so that the selection stays where it is. */
async function addImports(
  dashboard: Dashboard,
  directory: StateDirectory,
  items: readonly MenuItem[],
): Promise<void> {
  // The item for `scan` shows why it fails.
  const { mirrors = [], sources = [] } = (await directory.scan().catch(() => null)) ?? {};
  const ofLegs = mirrors.map(({ name, legs }) => ({
    label: `Import ${name}, whose legs were found`,
    words: ['import', name, ...legs],
  }));
  const imports = [...ofLegs, ...sources].flatMap(({ label, words }) => {
    const action = directory.commands.read(words);
    return action === null ? [] : [{ ...itemOf(dashboard, { ...action, label }), isAdvised: true }];
  });
  const { overlay } = dashboard;
  if (overlay?.kind !== 'menu' || overlay.items !== items) return;
  dashboard.showOverlay({ ...overlay, items: [...items, ...imports] });
}

export async function openSettingsMenu(dashboard: Dashboard): Promise<void> {
  const { name } = dashboard.watch.source;
  try {
    const lines = (await dashboard.settings.directory?.settings(name)) ?? [];
    const items = lines.map(
      (label): MenuItem => ({
        label,
        run: () => openSettingForm(dashboard, name, label.split(' ')[0] ?? ''),
      }),
    );
    const title = `Settings of ${name}: value, default, meaning`;
    if (dashboard.overlay !== null) return;
    dashboard.showOverlay({ kind: 'menu', title, items, selected: 0, text: '' });
  } catch (error) {
    dashboard.showMessage(printable((error as Error).message), true);
  }
}

const NEW_HOOK = 'on.EVENT';

/** The form of `set`, for one setting. */
function openSettingForm(dashboard: Dashboard, name: string, key: string): void {
  const action = dashboard.settings.directory?.commands.read(['set', name, '']);
  if (!action || !dashboard.canChangeMirror) {
    dashboard.showMessage('this dashboard is read-only', true);
    return;
  }
  const { help, values } = findSetting(key) ?? HOOK;
  const setting = {
    help: `${help}: ${values}; empty: the default`,
    values: [key === NEW_HOOK ? HOOK_PREFIX : `${key}=`],
    max: 1,
  };
  const fields = action.fields.map((field) => (field.isUsual ? { ...field, ...setting } : field));
  openAction(dashboard, { ...action, label: `Set ${key}`, fields });
}
