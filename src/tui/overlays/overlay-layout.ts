/** Position and text of the open overlay. */
import { quoted } from '../../core/printable.ts';
import type { Dashboard } from '../dashboard.ts';
import { wrapText } from '../format-values.ts';
import { EMPTY_RECT, type Rect } from '../map/painter.ts';
import { availableCommands, findCommands, formatCommandHelp } from '../terminal/key-commands.ts';
import { mirrorLines } from './mirror-list.ts';
import { type Overlay, type OverlayLine, type OverlayOf, offersDevices } from './overlay.ts';

export interface OverlayLayout {
  readonly title: string;
  readonly rect: Rect;
  /** True if data may be lost after its confirmation. */
  readonly isDangerous: boolean;
  readonly lines: readonly OverlayLine[];
}

const BORDER = 2;
const PADDING = 2;
const WIDTH_MIN = 40;
const WIDTH_MAX = 74;
const LIST_WIDTH_MAX = 120;

/** The part of the screen that the painter must not overwrite. */
export function overlayRect(dashboard: Dashboard): Rect {
  return dashboard.overlay === null ? EMPTY_RECT : layOutOverlay(dashboard, dashboard.overlay).rect;
}

export function layOutOverlay(dashboard: Dashboard, overlay: Overlay): OverlayLayout {
  const { columns, rows } = dashboard.layout;
  const heightMax = Math.max(1, rows - 2 - BORDER - 1);
  const isList = overlay.kind === 'mirrors' || (overlay.kind === 'form' && offersDevices(overlay));
  const widthMax = Math.min(columns - 2, isList ? LIST_WIDTH_MAX : WIDTH_MAX);
  const size = { width: widthMax - BORDER - PADDING, height: heightMax };
  const { title, lines } = contentOf(dashboard, overlay, size);
  const visible = lines.slice(0, heightMax);
  const longest = Math.max(title.length + 2, WIDTH_MIN, ...visible.map(({ text }) => text.length));
  const width = Math.min(widthMax, longest + BORDER + PADDING);
  const height = visible.length + BORDER;
  const x = Math.floor((columns - width) / 2);
  const y = Math.max(1, Math.floor((rows - height) / 2));
  const isDangerous =
    overlay.kind === 'question' ||
    (overlay.kind === 'confirm' && overlay.action.confirmation !== null);
  return { title, lines: visible, rect: { x, y, width, height }, isDangerous };
}

const LIST_HEADING_LINES = 1;
const HINT_LINES = 1;

/** Returns the index of the menu item or mirror in a row of the terminal; null if there is none. */
export function itemAt(dashboard: Dashboard, y: number): number | null {
  const { overlay } = dashboard;
  if (overlay?.kind !== 'menu' && overlay?.kind !== 'mirrors') return null;
  const { rect, lines } = layOutOverlay(dashboard, overlay);
  const headings = overlay.kind === 'mirrors' ? LIST_HEADING_LINES : 0;
  const index = y - rect.y - 1 - headings;
  const count = lines.length - headings - HINT_LINES;
  if (index < 0 || index >= count) return null;
  return overlay.kind === 'menu' ? index + firstShown(overlay.selected, count) : index;
}

/** The space for the text of an overlay, in characters. */
interface Size {
  readonly width: number;
  readonly height: number;
}

interface Content {
  readonly title: string;
  readonly lines: readonly OverlayLine[];
}

function contentOf(dashboard: Dashboard, overlay: Overlay, size: Size): Content {
  switch (overlay.kind) {
    case 'help':
      return { title: 'Keys', lines: helpLines(dashboard, overlay, size.height) };
    case 'confirm':
      return { title: overlay.action.title, lines: confirmLines(overlay, size.width) };
    case 'question':
      return { title: 'Continue?', lines: questionLines(overlay, size.width) };
    case 'choice':
      return { title: overlay.title, lines: choiceLines(overlay) };
    case 'text':
      return { title: overlay.title, lines: textLines(overlay, size.width) };
    case 'menu':
      return { title: overlay.title, lines: menuLines(overlay, size) };
    case 'mirrors':
      return { title: 'Mirrors', lines: mirrorLines(dashboard, overlay, size) };
    case 'command':
      return { title: 'Command', lines: commandLines(dashboard, overlay.text) };
    case 'form':
      return { title: overlay.form.title, lines: formLines(overlay, size) };
    case 'goto':
      return {
        title: 'Go to region',
        lines: promptLines('a number, as 4711, or an offset in bytes, as @8GiB', overlay.text),
      };
    case 'filter':
      return {
        title: 'Filter events',
        lines: promptLines('text that an event must contain; empty: all events', overlay.text),
      };
  }
}

function promptLines(hint: string, text: string): OverlayLine[] {
  return [
    { text: `> ${text}_`, style: 'strong' },
    { text: hint, style: 'faint' },
    { text: 'enter: apply   esc: cancel', style: 'faint' },
  ];
}

function helpLines(
  dashboard: Dashboard,
  { text, scroll }: OverlayOf<'help'>,
  height: number,
): OverlayLine[] {
  const found = availableCommands(dashboard)
    .map(formatCommandHelp)
    .filter((line) => line.toLowerCase().includes(text.toLowerCase()));
  const otherLines = 3;
  const count = Math.max(1, height - otherLines);
  const first = Math.min(scroll, Math.max(0, found.length - count));
  const visible = found.slice(first, first + count);
  const position =
    found.length > count ? `${first + 1} to ${first + visible.length} of ${found.length}, ` : '';
  return [
    { text: text === '' ? 'type to search' : `search: ${text}_`, style: 'strong' },
    ...visible.map((line): OverlayLine => ({ text: line, style: 'plain' })),
    { text: 'mouse: click a region, panel or key; the wheel zooms or scrolls', style: 'faint' },
    { text: `${position}arrows: scroll   esc: close`, style: 'faint' },
  ];
}

function formLines(overlay: OverlayOf<'form'>, size: Size): OverlayLine[] {
  const { form, values, text } = overlay;
  const { label = '', hint = '' } = form.fields[values.length] ?? {};
  const isLast = values.length === form.fields.length - 1;
  return [
    ...values.map(
      (value, index): OverlayLine => ({
        text: `${form.fields[index]?.label}: ${value}`,
        style: 'plain',
      }),
    ),
    { text: `${label}: ${text}_`, style: 'strong' },
    ...(offersDevices(overlay) ? deviceLines(overlay, size) : []),
    ...wrapLine(hint, size.width, 'faint'),
    { text: `enter: ${isLast ? 'show what it does' : 'next'}   esc: cancel`, style: 'faint' },
  ];
}

/** The other lines of a form: values, prompt and hints. */
const FORM_LINES_MAX = 6;

function deviceLines({ devices }: OverlayOf<'form'>, { width, height }: Size): OverlayLine[] {
  if (devices === null) return [{ text: 'Looking for disks and images …', style: 'faint' }];
  return devices.lines.slice(0, Math.max(0, height - FORM_LINES_MAX)).map((line, index) => ({
    text: line.slice(0, width),
    style: index === 0 ? 'faint' : 'plain',
  }));
}

const DRY_RUN_LINES_MAX = 8;

function confirmLines(
  { action, text, dryRun }: OverlayOf<'confirm'>,
  width: number,
): OverlayLine[] {
  const { args, consequences, confirmation } = action;
  const command = wrapLine(`$ mirrorctl ${args.map(quoted).join(' ')}`, width, 'command');
  const isRefused = dryRun?.isDone === false;
  const output = (dryRun?.lines ?? [])
    .slice(0, DRY_RUN_LINES_MAX)
    .flatMap((line) => wrapLine(line, width, isRefused ? 'bad' : 'faint'));
  if (isRefused) return [...command, ...output, { text: 'esc: close', style: 'faint' }];
  const prompt: OverlayLine[] =
    confirmation === null
      ? [{ text: 'y: run   any other key: cancel', style: 'faint' }]
      : [
          { text: `type ${confirmation} and enter to run: ${text}_`, style: 'strong' },
          { text: 'esc: cancel', style: 'faint' },
        ];
  return [
    ...command,
    ...consequences.flatMap((line) => wrapLine(line, width, 'plain')),
    ...output,
    ...prompt,
  ];
}

function questionLines({ text }: OverlayOf<'question'>, width: number): OverlayLine[] {
  return [
    ...wrapLine(text, width, 'plain'),
    { text: 'y: continue   any other key: cancel', style: 'faint' },
  ];
}

function textLines({ paragraphs }: OverlayOf<'text'>, width: number): OverlayLine[] {
  return [
    ...paragraphs.flatMap((text) => wrapLine(text, width, 'plain')),
    { text: 'any key: close', style: 'faint' },
  ];
}

function choiceLines({ choices }: OverlayOf<'choice'>): OverlayLine[] {
  return [
    ...choices.map(
      ({ keys, label }): OverlayLine => ({ text: `${keys[0]}: ${label}`, style: 'plain' }),
    ),
    { text: 'any other key: cancel', style: 'faint' },
  ];
}

/** A menu that is too long scrolls with its selection. */
function firstShown(selected: number, count: number): number {
  return Math.max(0, selected - count + 1);
}

function menuLines({ items, selected }: OverlayOf<'menu'>, { height }: Size): OverlayLine[] {
  const count = height - HINT_LINES;
  const first = firstShown(selected, count);
  const position = items.length > count ? `${selected + 1} of ${items.length}   ` : '';
  const enter = items[selected]?.command === undefined ? 'change' : 'show what it does';
  const labelWidth = Math.max(...items.map(({ label }) => label.length));
  return [
    ...items.slice(first, first + count).map(
      ({ label, command }, index): OverlayLine => ({
        text: command === undefined ? label : `${label.padEnd(labelWidth)}   mirrorctl ${command}`,
        style: first + index === selected ? 'selected' : 'plain',
      }),
    ),
    { text: `${position}arrows: select   enter: ${enter}   esc: close`, style: 'faint' },
  ];
}

const COMPLETIONS_MAX = 6;

function commandLines(dashboard: Dashboard, text: string): OverlayLine[] {
  const found = findCommands(dashboard, text).slice(0, COMPLETIONS_MAX);
  return [
    { text: `: ${text}_`, style: 'strong' },
    ...found.map(
      (command, index): OverlayLine => ({
        text: formatCommandHelp(command),
        style: index === 0 ? 'plain' : 'faint',
      }),
    ),
    { text: 'tab: complete   enter: run the first   esc: cancel', style: 'faint' },
  ];
}

/** Continuation lines are indented. */
function wrapLine(text: string, width: number, style: OverlayLine['style']): OverlayLine[] {
  return wrapText(text, width - 2).map((line, index) => ({
    text: index === 0 ? line : `  ${line}`,
    style,
  }));
}
