/** Detects what the terminal supports, and adapts the output of ink and blessed to that. */
import { type ColourDepth, colourDepth } from '../../core/colour-depth.ts';
import { findTheme, type Theme, themeFor } from '../theme.ts';

export interface TerminalTraits {
  readonly depth: ColourDepth;
  /** Only ASCII characters: no blocks, Braille patterns or box drawing. */
  readonly ascii: boolean;
}

export type Environment = Readonly<Record<string, string | undefined>>;

export function terminalTraits(
  env: Environment,
  flags: { readonly noColour: boolean; readonly ascii: boolean },
): TerminalTraits {
  return {
    depth: flags.noColour ? 0 : colourDepth(env),
    ascii: flags.ascii || !isUtf8(env),
  };
}

/**
 * POSIX: the first variable that is set decides. Containers and ssh often set none under a
 * terminal that has UTF-8, so then only the types of serial terminals count as without it.
 */
function isUtf8({ LC_ALL, LC_CTYPE, LANG, TERM = '' }: Environment): boolean {
  const locale = LC_ALL || LC_CTYPE || LANG || '';
  return locale === '' ? !/^(vt\d|ansi$)/.test(TERM) : /utf-?8/i.test(locale);
}

export interface ThemeChoice {
  readonly theme: Theme;
  /** The terminal is asked for its background, and its answer replaces `theme`. */
  readonly asksBackground: boolean;
}

/** `name`: the value of --theme. $COLORFGBG ends with the number of the background's colour. */
export function chooseTheme(
  env: Environment,
  { depth }: TerminalTraits,
  name: string | null,
): ThemeChoice {
  const { COLORFGBG = '', TERM = '' } = env;
  return {
    theme: name === null ? themeFor(/;(7|9|1[0-5])$/.test(COLORFGBG)) : findTheme(name),
    // The console of Linux does not know the question.
    asksBackground: name === null && depth !== 0 && !TERM.startsWith('linux'),
  };
}

/** Reads `rgb:R/G/B`, with one to four hexadecimal digits each. Null: it is no such colour. */
export function isLightColour(colour: string): boolean | null {
  const parts = /^rgba?:([\da-f]{1,4})\/([\da-f]{1,4})\/([\da-f]{1,4})/i.exec(colour)?.slice(1);
  if (parts === undefined) return null;
  const [red = 0, green = 0, blue = 0] = parts.map(
    (part) => Number.parseInt(part, 16) / (16 ** part.length - 1),
  );
  // The luma of ITU-R BT.601.
  return 0.299 * red + 0.587 * green + 0.114 * blue > 0.5;
}

const CHALK_LEVEL = { 0: '0', 16: '1', 256: '2', 16777216: '3' } as const;

/** Sets the environment variables for ink and React, which read them when they are imported. */
export function configureInk({ depth }: TerminalTraits): void {
  Object.assign(process.env, { FORCE_COLOR: CHALK_LEVEL[depth], NODE_ENV: 'production' });
  if (depth === 0) return;
  // Even if they are empty, Node.js would print onto the screen that FORCE_COLOR overrides them.
  for (const name of ['NO_COLOR', 'NODE_DISABLE_COLORS']) delete process.env[name];
}

/** Returns `output` with another `write`, for a library that writes to the terminal itself. */
export function withWrite(
  output: NodeJS.WriteStream,
  write: (text: string, ...rest: never[]) => boolean,
): NodeJS.WriteStream {
  return new Proxy(output, {
    get(target, key) {
      if (key === 'write') return write;
      const value = Reflect.get(target, key);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}
