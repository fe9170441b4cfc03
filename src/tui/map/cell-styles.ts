/**
 * The colours and glyphs of the map. A map colour is a number below 64: a region appearance, the
 * legs that are out of sync, a marker such as the cursor, or the use by a machine. The painter's code
 * of a terminal cell contains one or two of them:
 *
 *   halves    upper colour × 64 + lower colour              ▀
 *   mark      colour × 64 + mark's colour, + MARK           ● •     a few regions are in this state
 *   glyph     colour, + FEW, + INVERSE                      X x     without colours, all or a few regions
 *   text      ASCII code + TEXT                             1G      the offsets in the margin
 *
 * The theme's RGB values are reduced to what the terminal supports.
 */
import type { ColourDepth } from '../../core/colour-depth.ts';
import { LEG_COUNT_MAX } from '../../core/units.ts';
import type { Rgb, Theme, ThemeColour } from '../theme.ts';
import { USE } from '../watch/machine-watch.ts';
import { SHADE } from '../watch/region-shades.ts';
import { REGION_APPEARANCES, type RegionMap } from '../watch/region-states.ts';
import type { RegionValues, SlotShape } from './map-slots.ts';
import type { CellStyles } from './painter.ts';

/** Legs out of sync: none, then one colour for each leg, then several legs. */
const NONE_MISSING = REGION_APPEARANCES.length;
const SEVERAL_MISSING = NONE_MISSING + 1 + LEG_COUNT_MAX;
export const EMPTY_COLOUR = SEVERAL_MISSING + 1;
export const CURSOR_COLOUR = EMPTY_COLOUR + 1;
/** Marks the visible part in the overview. */
export const WINDOW_COLOUR = EMPTY_COLOUR + 2;
/** Marks the position of recovery. */
export const HEAD_COLOUR = EMPTY_COLOUR + 3;
/** The first of the colours of `USE`. */
export const USE_COLOUR = HEAD_COLOUR + 1;
/** Replaces the first colour of each content while a leg does not work. */
export const FEWER_COPIES_COLOUR = USE_COLOUR + USE.count;
/** Replace the colour of clean regions. */
export const HOLE_COLOUR = FEWER_COPIES_COLOUR + 1;
export const LATELY_COLOUR = FEWER_COPIES_COLOUR + 2;
export const UNCHECKED_COLOUR = FEWER_COPIES_COLOUR + 3;
const COLOURS_MAX = 64;
const MARK = COLOURS_MAX * COLOURS_MAX;
const LARGE_MARK = 2 * MARK;
const TEXT = 3 * MARK;
const FEW = COLOURS_MAX;
const INVERSE = 2 * COLOURS_MAX;

/** Number of colours of the terminal; 0: none. */
export type { ColourDepth };

/** What the map shows: the states of regions, the legs that are out of sync, or who uses them. */
export type MapContent = 'states' | 'missing' | 'machines';

interface ContentType {
  readonly values: RegionValues;
  /** The map colour of each value. */
  readonly colours: readonly number[];
  /** So many of the first values mean that a region is in sync and unused. */
  readonly plainCount: number;
}

const coloursFrom = (first: number, length: number): number[] =>
  Array.from({ length }, (_, index) => first + index);

/** The shades take the place of `clean`, the first appearance, so the others move by this much. */
const SHIFT = SHADE.count - 1;

export const MAP_CONTENTS: Readonly<Record<MapContent, ContentType>> = {
  states: {
    values: {
      count: REGION_APPEARANCES.length + SHIFT,
      firstProblem: REGION_APPEARANCES.indexOf('healed') + SHIFT,
      of: (map: RegionMap, region) => {
        const appearance = map.appearances[region] ?? 0;
        if (appearance !== 0) return appearance + SHIFT;
        return map.isFreeSpace(region) ? SHADE.empty : map.shades.of(region);
      },
    },
    colours: [
      HOLE_COLOUR,
      0,
      LATELY_COLOUR,
      UNCHECKED_COLOUR,
      ...coloursFrom(1, REGION_APPEARANCES.length - 1),
    ],
    plainCount: SHADE.count,
  },
  missing: {
    values: {
      count: LEG_COUNT_MAX + 2,
      firstProblem: 1,
      of: ({ missing }: RegionMap, region) => missingColour(missing[region] ?? 0) - NONE_MISSING,
    },
    colours: coloursFrom(NONE_MISSING, LEG_COUNT_MAX + 2),
    plainCount: 1,
  },
  machines: {
    values: {
      count: USE.count,
      firstProblem: USE.marks,
      // No machine is worse than another, so each one gets all its dots.
      marksMax: 1,
      of: (map: RegionMap, region) =>
        map.users?.[region] || (map.isInSync(region) ? USE.inSync : USE.outOfSync),
    },
    colours: coloursFrom(USE_COLOUR, USE.count),
    plainCount: 1,
  },
};

/** `legs`: those that are out of sync, bit i for leg i. */
export function missingColour(legs: number): number {
  if (legs === 0) return NONE_MISSING;
  return (legs & (legs - 1)) === 0 ? NONE_MISSING + 1 + (31 - Math.clz32(legs)) : SEVERAL_MISSING;
}

/** A cell with two colours, or with a mark: what ● and • cover in DejaVu Sans Mono. */
export const COLOUR_CELL: SlotShape = { parts: 2, largeMark: 0.36, smallMark: 0.085 };
/** A cell with one glyph, or half a cell with one colour. */
export const SINGLE_CELL: SlotShape = { parts: 1, largeMark: 1, smallMark: 1 };

export function halfBlockCode(upper: number, lower: number): number {
  return upper * COLOURS_MAX + lower;
}

export function markCode(ground: number, mark: number, isLarge: boolean): number {
  return (isLarge ? LARGE_MARK : MARK) + ground * COLOURS_MAX + mark;
}

export function textCode(character: string): number {
  return TEXT + character.charCodeAt(0);
}

/** `isFew`: only a few regions of the cell have this colour. */
export function glyphCode(colour: number, isFew: boolean, isInverse: boolean): number {
  return colour + (isFew ? FEW : 0) + (isInverse ? INVERSE : 0);
}

/** By appearance, then by legs out of sync, then the markers, by use, fewer copies, and the shades. Lower case: a few regions. */
const UNICODE_GLYPHS = '·KDWHXROM!·ABCDEFGHIS   »·X123456789+ABCDEFGHI-_~?';
const ASCII_GLYPHS = '.KDWHXROM!.ABCDEFGHIS   >.X123456789+ABCDEFGHI-_~?';

export function glyphOf(colour: number, ascii: boolean): string {
  return (ascii ? ASCII_GLYPHS : UNICODE_GLYPHS)[colour] ?? '?';
}

/** Null: the terminal's default colour. */
export function themeColourOf(theme: Theme, colour: number): ThemeColour | null {
  return themeColours(theme)[colour] ?? null;
}

/** Parameters of the SGR sequence for text in a map colour. */
export function colourCode(theme: Theme, colour: number, depth: ColourDepth): string {
  const themeColour = themeColourOf(theme, colour);
  return themeColour === null ? '' : foregroundCode(themeColour, depth);
}

/** Shows two map colours in each cell; a half without a region has the terminal's background. */
export function halfBlockStyles(theme: Theme, depth: ColourDepth): CellStyles {
  const codes = (select: (colour: ThemeColour) => ThemeColour) =>
    themeColours(theme).map((colour) =>
      colour === null ? '' : foregroundCode(select(colour), depth),
    );
  const colours = codes((colour) => colour);
  const markColours = codes(({ rgb, mark = rgb, ansi }) => ({
    rgb: mark,
    ansi: ansi < 90 ? ansi + 60 : ansi,
  }));
  const textColour = foregroundCode({ rgb: theme.faint, ansi: 90 }, depth);
  const isMark = (code: number) => code >= MARK;
  const upper = (code: number) => Math.floor((code % MARK) / COLOURS_MAX);
  const lower = (code: number) => code % COLOURS_MAX;
  return {
    foreground(code) {
      if (code >= TEXT) return textColour;
      if (isMark(code)) return markColours[lower(code)] ?? '';
      const colour = upper(code) === EMPTY_COLOUR ? lower(code) : upper(code);
      const isBlank = upper(code) === lower(code) || colour === EMPTY_COLOUR;
      return isBlank ? '' : (colours[colour] ?? '');
    },
    background(code) {
      if (code >= TEXT) return '49';
      const isUpper = isMark(code) || upper(code) === EMPTY_COLOUR;
      const colour = isUpper ? upper(code) : lower(code);
      return colour === EMPTY_COLOUR ? '49' : toBackground(colours[colour] ?? '');
    },
    glyph(code) {
      if (code >= TEXT) return String.fromCharCode(code - TEXT);
      if (isMark(code)) return code >= LARGE_MARK ? '●' : '•';
      if (upper(code) === lower(code)) return ' ';
      return upper(code) === EMPTY_COLOUR ? '▄' : '▀';
    },
  };
}

/** Shows one map colour in each cell, as a glyph. */
export function glyphStyles(ascii: boolean): CellStyles {
  return {
    foreground: (code) => (code >= INVERSE && code < TEXT ? '7' : '27'),
    background: () => '',
    glyph(code) {
      if (code >= TEXT) return String.fromCharCode(code - TEXT);
      const glyph = glyphOf(code % COLOURS_MAX, ascii);
      return code % INVERSE >= FEW ? glyph.toLowerCase() : glyph;
    },
  };
}

/** The theme's colour for each map colour; null: the terminal's default. */
function themeColours(theme: Theme): (ThemeColour | null)[] {
  const { none, legs, several } = theme.missing;
  return [
    ...REGION_APPEARANCES.map((appearance) => theme.regions[appearance]),
    none,
    ...legs,
    several,
    null,
    { rgb: theme.cursor, ansi: theme.isLight ? 30 : 97 },
    { rgb: theme.window, ansi: 37 },
    { rgb: theme.head, ansi: theme.isLight ? 34 : 96 },
    ...coloursOfUse(theme),
    theme.fewerCopies,
    theme.empty,
    theme.lately,
    theme.unchecked,
  ];
}

/**
 * Machines have the colours that tell legs apart. A claim is the same colour with more contrast, and
 * regions that nobody uses are muted.
 */
function coloursOfUse({ missing, cursor, isLight }: Theme): ThemeColour[] {
  const claims = missing.legs.map(({ rgb, ansi }) => ({
    rgb: mix(rgb, cursor, 0.6),
    ansi: ansi < 90 ? ansi + 60 : ansi - 60,
  }));
  const outOfSync: ThemeColour = { rgb: isLight ? [168, 172, 182] : [72, 76, 88], ansi: 90 };
  return [missing.none, outOfSync, ...missing.legs, missing.several, ...claims];
}

function mix(one: Rgb, other: Rgb, share: number): Rgb {
  const part = (at: 0 | 1 | 2) => Math.round(one[at] + (other[at] - one[at]) * share);
  return [part(0), part(1), part(2)];
}

/** Parameters of an SGR sequence. */
function foregroundCode(colour: ThemeColour, depth: ColourDepth): string {
  const { rgb, ansi } = colour;
  if (depth === 16) return String(ansi > 97 ? ansi - 60 : ansi);
  if (depth === 256) return `38;5;${indexedColour(colour)}`;
  return `38;2;${rgb.join(';')}`;
}

/** 38;… becomes 48;…, 30–37 and 90–97 become 40–47 and 100–107. */
function toBackground(foreground: string): string {
  return foreground.startsWith('38;') ? `4${foreground.slice(1)}` : String(Number(foreground) + 10);
}

export const indexedColour = ({ rgb, indexed }: ThemeColour): number => indexed ?? nearest256(rgb);

const CUBE_STEPS = [0, 95, 135, 175, 215, 255] as const;

/** Returns the nearest colour of the 6 × 6 × 6 cube and the 24 greys of 256-colour terminals. */
function nearest256(rgb: Rgb): number {
  const steps = rgb.map((part) => indexOfNearest(CUBE_STEPS, part)) as [number, number, number];
  const cube = steps.map((step) => CUBE_STEPS[step] ?? 0) as [number, number, number];
  const grey = Math.max(0, Math.min(23, Math.round(((rgb[0] + rgb[1] + rgb[2]) / 3 - 8) / 10)));
  const greyRgb: Rgb = [8 + grey * 10, 8 + grey * 10, 8 + grey * 10];
  if (squaredDistance(rgb, greyRgb) < squaredDistance(rgb, cube)) return 232 + grey;
  return 16 + steps[0] * 36 + steps[1] * 6 + steps[2];
}

function indexOfNearest(values: readonly number[], value: number): number {
  let nearest = 0;
  for (const [index, candidate] of values.entries()) {
    if (Math.abs(candidate - value) < Math.abs((values[nearest] ?? 0) - value)) nearest = index;
  }
  return nearest;
}

function squaredDistance(a: Rgb, b: Rgb): number {
  return (a[0] - b[0]) ** 2 + (a[1] - b[1]) ** 2 + (a[2] - b[2]) ** 2;
}
