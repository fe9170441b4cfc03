/** Position and text of the open overlay. */
import { padEnd, widthOf } from '../../core/text-width.ts';
import { formLines } from '../actions/form-lines.ts';
import { jobLines, jobTitle } from '../actions/job-lines.ts';
import type { Dashboard } from '../dashboard.ts';
import { truncateApart, truncateEnd } from '../format-values.ts';
import { EMPTY_RECT, type Rect } from '../map/painter.ts';
import { availableCommands, findCommands, formatCommandHelp } from '../terminal/key-commands.ts';
import {
  BLANK,
  dialogSize,
  FRAME,
  firstShown,
  inputLine,
  keyLine,
  lineOf,
  type Size,
  wrapLine,
} from './dialog-lines.ts';
import { type Overlay, type OverlayLine, type OverlayOf, visibleItems } from './overlay.ts';
import type { TextInput } from './text-input.ts';

export interface OverlayLayout {
  readonly title: string;
  readonly rect: Rect;
  /** True if data may be lost after its confirmation. */
  readonly isDangerous: boolean;
  readonly lines: readonly OverlayLine[];
}

const WIDTH_MIN = 40;
const WIDTH_MAX = 74;

/** The part of the screen that the painter must not overwrite. */
export function overlayRect(dashboard: Dashboard): Rect {
  return dashboard.overlay === null ? EMPTY_RECT : layOutOverlay(dashboard, dashboard.overlay).rect;
}

export function layOutOverlay(dashboard: Dashboard, overlay: Overlay): OverlayLayout {
  const { columns, rows } = dashboard.layout;
  // These change with each key, so they keep their width and their upper edge.
  const isSteady = ['menu', 'form', 'job'].includes(overlay.kind);
  const widthMax = Math.min(columns - 2, WIDTH_MAX);
  const size = dialogSize(dashboard.layout, isSteady ? undefined : widthMax);
  const { title, lines } = contentOf(dashboard, overlay, size);
  const visible = lines.slice(0, size.height);
  const longest = Math.max(
    title.length + 2,
    WIDTH_MIN,
    ...visible.map(({ text }) => widthOf(text)),
  );
  const width = Math.min(size.width, isSteady ? Infinity : longest) + FRAME.width;
  const height = visible.length + FRAME.height;
  const job = overlay.kind === 'job' ? overlay.job : null;
  const top = Math.floor(isSteady ? rows / 4 : (rows - height) / 2);
  const x = Math.floor((columns - width) / 2);
  // Long work leaves the map free.
  const y = Math.max(1, Math.min(job?.progress ? rows : top, rows - 1 - height));
  return {
    title: truncateEnd(title, width - FRAME.width - 2),
    lines: visible,
    rect: { x, y, width, height },
    isDangerous: job?.confirmation?.question != null,
  };
}

/** A blank line, the search and the keys. */
const MENU_FOOTER_LINES = 3;

/** Returns the index of the menu item in a row of the terminal; null if there is none. */
export function itemAt(dashboard: Dashboard, y: number): number | null {
  const { overlay } = dashboard;
  if (overlay?.kind !== 'menu') return null;
  const { rect, lines } = layOutOverlay(dashboard, overlay);
  const index = y - rect.y - 1;
  const count = lines.length - MENU_FOOTER_LINES;
  return index < 0 || index >= count ? null : index + firstShown(overlay.selected, count);
}

interface Content {
  readonly title: string;
  readonly lines: readonly OverlayLine[];
}

function contentOf(dashboard: Dashboard, overlay: Overlay, size: Size): Content {
  switch (overlay.kind) {
    case 'help':
      return { title: 'Keys', lines: helpLines(dashboard, overlay, size.height) };
    case 'job':
      return { title: jobTitle(overlay.job), lines: jobLines(dashboard, overlay.job, size) };
    case 'choice':
      return { title: overlay.title, lines: choiceLines(overlay, size.width) };
    case 'text':
      return { title: overlay.title, lines: textLines(overlay, size.width) };
    case 'menu':
      return { title: overlay.title, lines: menuLines(overlay, size) };
    case 'command':
      return { title: 'Command', lines: commandLines(dashboard, overlay, size.width) };
    case 'form':
      return { title: overlay.form.action.label, lines: formLines(overlay.form, size) };
    case 'goto':
      return {
        title: 'Go to region',
        lines: promptLines(
          'a number, as 4711, or an offset in bytes, as @8GiB',
          overlay,
          size.width,
        ),
      };
    case 'filter':
      return {
        title: 'Filter events',
        lines: promptLines(
          'text that an event must contain; empty: all events',
          overlay,
          size.width,
        ),
      };
  }
}

function promptLines(hint: string, input: TextInput, width: number): OverlayLine[] {
  return [
    inputLine('> ', input, width),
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
    {
      text: text === '' ? 'type to search' : `search: ${text}_`,
      style: 'strong',
      isInput: text !== '',
    },
    ...visible.map((line): OverlayLine => ({ text: line, style: 'plain' })),
    { text: 'mouse: click a region, panel or key; the wheel zooms or scrolls', style: 'faint' },
    { text: `${position}arrows: scroll   esc: close`, style: 'faint' },
  ];
}

function textLines({ paragraphs }: OverlayOf<'text'>, width: number): OverlayLine[] {
  return [
    ...paragraphs.flatMap((text) => wrapLine(text, width, 'plain')),
    { text: 'any key: close', style: 'faint' },
  ];
}

function choiceLines(
  { paragraphs, choices, otherwise }: OverlayOf<'choice'>,
  width: number,
): OverlayLine[] {
  return [
    ...paragraphs.flatMap((text) => [...wrapLine(text, width, 'warning'), BLANK]),
    ...choices.map(
      ({ keys, label }): OverlayLine => ({ text: `${keys[0]}: ${label}`, style: 'plain' }),
    ),
    { text: `any other key: ${otherwise.label}`, style: 'plain' },
  ];
}

function menuLines(overlay: OverlayOf<'menu'>, { width, height }: Size): OverlayLine[] {
  const { selected } = overlay;
  const items = visibleItems(overlay);
  const count = height - MENU_FOOTER_LINES;
  const first = firstShown(selected, count);
  const shown = items.slice(first, first + count);
  const labelWidth = Math.min(
    Math.floor(width / 2),
    Math.max(...items.map(({ label }) => widthOf(label))),
  );
  const labels = truncateApart(
    items.map(({ label }) => label),
    labelWidth,
  );
  const commands = truncateApart(
    items.map(({ command = '' }) => command),
    width - labelWidth - 2,
  );
  const lines = shown.map(({ label, command, isAdvised }, index): OverlayLine => {
    const left =
      command === undefined ? label : padEnd(labels[first + index] ?? '', labelWidth + 2);
    const line = lineOf(
      { text: left, style: isAdvised ? 'warning' : 'plain' },
      { text: commands[first + index] ?? '', style: 'faint' },
    );
    return first + index === selected ? { text: line.text, style: 'selected' } : line;
  });
  const position = items.length > count && `${selected + 1} of ${items.length}`;
  const searchesAll = overlay.items.some(({ needsSearch }) => needsSearch);
  return [
    ...lines,
    items.length === 0 ? { text: 'nothing matches', style: 'faint' } : BLANK,
    inputLine(searchesAll ? 'search all commands: ' : 'search: ', overlay, width),
    keyLine(['arrows', 'select'], ['enter', 'open'], ['esc', 'close'], position),
  ];
}

const COMPLETIONS_MAX = 6;

function commandLines(dashboard: Dashboard, input: TextInput, width: number): OverlayLine[] {
  const found = findCommands(dashboard, input.text).slice(0, COMPLETIONS_MAX);
  return [
    inputLine(': ', input, width),
    ...found.map(
      (command, index): OverlayLine => ({
        text: formatCommandHelp(command),
        style: index === 0 ? 'plain' : 'faint',
      }),
    ),
    { text: 'tab: complete   enter: run the first   esc: cancel', style: 'faint' },
  ];
}
