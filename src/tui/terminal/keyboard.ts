/** Translates ink's key events into key names and runs what they are bound to. */
import type { Key } from 'ink';
import type { Dashboard } from '../dashboard.ts';
import { pressInOverlay } from '../overlays/overlay-keys.ts';
import { quit } from '../overlays/quit-questions.ts';
import { runKey } from './key-commands.ts';

/** `input` contains several characters if they were typed quickly. */
export function pressKeys(dashboard: Dashboard, input: string, key: Key): void {
  for (const name of keyNames(input, key)) pressKey(dashboard, name);
}

export function pressKey(dashboard: Dashboard, name: string): void {
  const { overlay } = dashboard;
  if (name === 'ctrl+z') runKey(dashboard, name);
  else if (overlay?.kind === 'choice' || overlay?.kind === 'job')
    pressInOverlay(dashboard, overlay, name);
  else if (name === 'ctrl+c') quit(dashboard);
  else if (overlay !== null) pressInOverlay(dashboard, overlay, name);
  else if (name === 'escape') pressEscape(dashboard);
  else runKey(dashboard, name);
}

/** Takes back one step: the overview, an enlarged panel, a selection, or the opening of a mirror. */
function pressEscape(dashboard: Dashboard): void {
  const hasSelection = dashboard.selectedRow >= 0 || dashboard.map.cursor !== null;
  if (dashboard.overview !== null) dashboard.overview.leave();
  else if (dashboard.panelMode !== 'all') dashboard.togglePanels('all');
  else if (hasSelection || !dashboard.settings.showMirrors) dashboard.selectLeg(-1);
  else runKey(dashboard, 'M');
  dashboard.changed();
}

type NamedKey = Exclude<keyof Key, 'ctrl' | 'shift' | 'meta' | 'super' | 'hyper' | 'eventType'>;

const KEY_NAMES: Readonly<Partial<Record<NamedKey, string>>> = {
  return: 'enter',
  escape: 'escape',
  backspace: 'backspace',
  delete: 'delete',
  home: 'home',
  end: 'end',
  upArrow: 'up',
  downArrow: 'down',
  leftArrow: 'left',
  rightArrow: 'right',
  pageUp: 'pageup',
  pageDown: 'pagedown',
};

/** Keys that ink does not recognize when they arrive together with others. */
const CHARACTER_NAMES: Readonly<Record<string, string>> = {
  '\r': 'enter',
  '\t': 'tab',
  '\x7f': 'backspace',
};

function keyNames(input: string, key: Key): readonly string[] {
  if (key.tab) return [key.shift ? 'shift+tab' : 'tab'];
  for (const [property, name] of Object.entries(KEY_NAMES)) {
    if (key[property as NamedKey]) return [name === 'escape' ? name : modifierOf(key) + name];
  }
  return characterNames(input, key);
}

function characterNames(input: string, key: Key): readonly string[] {
  if (key.ctrl) return [`ctrl+${input}`];
  if (key.meta && /^[bdf]$/.test(input)) return [`alt+${input}`];
  const names = [...input].map((character) => CHARACTER_NAMES[character] ?? nameOf(character));
  // A slow connection delivers Esc together with the next key, which looks like Alt.
  return key.meta ? ['escape', ...names] : names;
}

function modifierOf({ shift, ctrl, meta }: Key): string {
  if (shift) return 'shift+';
  if (ctrl) return 'ctrl+';
  return meta ? 'alt+' : '';
}

function nameOf(character: string): string {
  return character < ' '
    ? `ctrl+${String.fromCharCode(character.charCodeAt(0) + 0x60)}`
    : character;
}
