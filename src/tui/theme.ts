/**
 * Colour themes. Code names colours by their meaning. States that may cover the whole map have a
 * muted colour there, and a brighter one for marks, which are small.
 *
 * `safe` uses the palette of Okabe and Ito (2008), which is distinguishable with every common kind
 * of colour blindness, at different brightness for the states that matter.
 */
import type { RegionAppearance } from './watch/region-states.ts';

export type Rgb = readonly [number, number, number];

export interface ThemeColour {
  readonly rgb: Rgb;
  /** If marks have another colour. */
  readonly mark?: Rgb;
  /** SGR code on terminals with 16 colours: 30–37, or 90–97 for bright colours. */
  readonly ansi: number;
  /** On terminals with 256 colours, if the nearest one is grey or has another hue. */
  readonly indexed?: number;
}

export interface Theme {
  readonly name: string;
  readonly isLight: boolean;
  readonly regions: Readonly<Record<RegionAppearance, ThemeColour>>;
  /** Replaces the colour of regions that are in sync while a leg does not work. */
  readonly fewerCopies: ThemeColour;
  /** Replace the colour of clean regions that are empty, were written lately, or lie ahead of a check. */
  readonly empty: ThemeColour;
  readonly lately: ThemeColour;
  readonly unchecked: ThemeColour;
  /** For the map of legs that are out of sync. */
  readonly missing: {
    readonly none: ThemeColour;
    /** `LEG_COUNT_MAX` colours. */
    readonly legs: readonly ThemeColour[];
    readonly several: ThemeColour;
  };
  readonly head: Rgb;
  readonly cursor: Rgb;
  /** Marks the visible part in the overview. */
  readonly window: Rgb;
  readonly accent: Rgb;
  readonly good: Rgb;
  readonly warning: Rgb;
  readonly bad: Rgb;
  readonly faint: Rgb;
  readonly reads: Rgb;
  readonly writes: Rgb;
}

const DARK: Theme = {
  name: 'dark',
  isLight: false,
  regions: {
    clean: { rgb: [36, 92, 66], mark: [62, 140, 100], ansi: 32, indexed: 22 },
    kept: { rgb: [104, 108, 44], mark: [156, 160, 72], ansi: 37, indexed: 64 },
    dirty: { rgb: [190, 136, 36], ansi: 33 },
    writing: { rgb: [255, 238, 150], ansi: 93 },
    nosync: { rgb: [122, 62, 98], mark: [224, 124, 172], ansi: 35, indexed: 96 },
    recovering: { rgb: [70, 176, 255], ansi: 36 },
    legOffline: { rgb: [190, 58, 58], mark: [255, 128, 112], ansi: 31, indexed: 167 },
    mismatch: { rgb: [255, 76, 220], ansi: 95 },
    healed: { rgb: [96, 236, 200], ansi: 94 },
    damaged: { rgb: [255, 32, 32], ansi: 91 },
  },
  fewerCopies: { rgb: [98, 48, 30], ansi: 90, indexed: 52 },
  empty: { rgb: [36, 44, 44], ansi: 30, indexed: 236 },
  lately: { rgb: [76, 170, 112], ansi: 92, indexed: 71 },
  unchecked: { rgb: [58, 74, 112], ansi: 34, indexed: 60 },
  missing: {
    none: { rgb: [36, 66, 54], ansi: 32, indexed: 22 },
    legs: [
      { rgb: [74, 158, 232], ansi: 36 },
      { rgb: [232, 128, 56], ansi: 33 },
      { rgb: [196, 112, 214], ansi: 35 },
      { rgb: [222, 208, 72], ansi: 93 },
      { rgb: [92, 214, 190], ansi: 96 },
      { rgb: [255, 176, 196], ansi: 95 },
      { rgb: [92, 96, 226], ansi: 34 },
      { rgb: [170, 120, 80], ansi: 37 },
      { rgb: [224, 228, 236], ansi: 97 },
    ],
    several: { rgb: [240, 84, 84], ansi: 31 },
  },
  head: [196, 234, 255],
  cursor: [255, 255, 255],
  window: [150, 158, 172],
  accent: [96, 200, 214],
  good: [98, 204, 132],
  warning: [234, 184, 76],
  bad: [255, 107, 107],
  faint: [122, 130, 144],
  reads: [98, 204, 132],
  writes: [222, 140, 240],
};

const LIGHT: Theme = {
  name: 'light',
  isLight: true,
  regions: {
    clean: { rgb: [178, 218, 190], mark: [120, 184, 140], ansi: 32, indexed: 151 },
    kept: { rgb: [218, 220, 140], mark: [160, 164, 64], ansi: 96, indexed: 186 },
    dirty: { rgb: [238, 190, 84], ansi: 33 },
    writing: { rgb: [186, 112, 0], ansi: 93 },
    nosync: { rgb: [222, 168, 200], mark: [166, 40, 110], ansi: 35 },
    recovering: { rgb: [24, 120, 224], ansi: 36 },
    legOffline: { rgb: [214, 72, 72], mark: [150, 16, 24], ansi: 31 },
    mismatch: { rgb: [200, 0, 170], ansi: 35 },
    healed: { rgb: [0, 140, 120], ansi: 94 },
    damaged: { rgb: [110, 0, 0], ansi: 91 },
  },
  fewerCopies: { rgb: [250, 200, 172], ansi: 90, indexed: 223 },
  empty: { rgb: [232, 236, 234], ansi: 37, indexed: 254 },
  lately: { rgb: [84, 176, 116], ansi: 92, indexed: 71 },
  unchecked: { rgb: [184, 194, 228], ansi: 34, indexed: 146 },
  missing: {
    none: { rgb: [206, 226, 212], ansi: 32, indexed: 151 },
    legs: [
      { rgb: [24, 110, 200], ansi: 36 },
      { rgb: [206, 100, 10], ansi: 33 },
      { rgb: [150, 60, 170], ansi: 35 },
      { rgb: [150, 136, 0], ansi: 93 },
      { rgb: [0, 140, 130], ansi: 96 },
      { rgb: [230, 110, 150], ansi: 95 },
      { rgb: [60, 50, 190], ansi: 34 },
      { rgb: [120, 70, 30], ansi: 90 },
      { rgb: [50, 56, 66], ansi: 30 },
    ],
    several: { rgb: [200, 30, 40], ansi: 31 },
  },
  head: [0, 40, 120],
  cursor: [0, 0, 0],
  window: [96, 102, 114],
  accent: [0, 110, 130],
  good: [16, 122, 60],
  warning: [160, 98, 0],
  bad: [196, 30, 40],
  faint: [104, 110, 122],
  reads: [16, 122, 60],
  writes: [140, 50, 170],
};

const SAFE: Theme = {
  ...DARK,
  name: 'safe',
  regions: {
    clean: { rgb: [8, 62, 100], mark: [40, 100, 144], ansi: 34, indexed: 24 },
    kept: { rgb: [120, 112, 84], mark: [176, 166, 126], ansi: 37, indexed: 101 },
    dirty: { rgb: [230, 159, 0], ansi: 33 },
    writing: { rgb: [255, 226, 140], ansi: 93 },
    nosync: { rgb: [134, 78, 112], mark: [230, 160, 200], ansi: 35, indexed: 96 },
    recovering: { rgb: [240, 228, 66], ansi: 97 },
    legOffline: { rgb: [213, 94, 0], mark: [255, 150, 80], ansi: 31 },
    mismatch: { rgb: [255, 140, 210], ansi: 95 },
    healed: { rgb: [0, 190, 140], ansi: 92 },
    damaged: { rgb: [226, 226, 226], ansi: 91 },
  },
  empty: { rgb: [34, 38, 46], ansi: 30, indexed: 236 },
  lately: { rgb: [0, 114, 178], ansi: 94, indexed: 32 },
  unchecked: { rgb: [112, 112, 120], ansi: 37, indexed: 243 },
  missing: {
    ...DARK.missing,
    none: { rgb: [0, 52, 84], ansi: 34, indexed: 24 },
    legs: [
      { rgb: [86, 180, 233], ansi: 36 },
      { rgb: [230, 159, 0], ansi: 33 },
      { rgb: [204, 121, 167], ansi: 35 },
      { rgb: [240, 228, 66], ansi: 93 },
      { rgb: [0, 158, 115], ansi: 32 },
      { rgb: [0, 114, 178], ansi: 94 },
      { rgb: [150, 150, 150], ansi: 37 },
      { rgb: [255, 255, 255], ansi: 97 },
      { rgb: [140, 90, 40], ansi: 90 },
    ],
    several: { rgb: [213, 94, 0], ansi: 31 },
  },
  head: [255, 255, 255],
  accent: [86, 180, 233],
  good: [86, 180, 233],
  warning: [230, 159, 0],
  bad: [213, 94, 0],
  reads: [86, 180, 233],
  writes: [230, 159, 0],
};

export const THEMES: readonly Theme[] = [DARK, LIGHT, SAFE];
export const DEFAULT_THEME = DARK;

/** Returns the default theme for null. */
export function findTheme(name: string | null): Theme {
  return THEMES.find((theme) => theme.name === name) ?? DEFAULT_THEME;
}

export function themeFor(isLightBackground: boolean): Theme {
  return isLightBackground ? LIGHT : DARK;
}

export function toHex(rgb: Rgb): string {
  return `#${Buffer.from(rgb).toString('hex')}`;
}
