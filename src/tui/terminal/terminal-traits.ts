/** Detects what the terminal supports, and adapts the output of ink and blessed to that. */
import type { ColourDepth } from '../map/cell-styles.ts';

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
  const { NO_COLOR = '' } = env;
  return {
    depth: flags.noColour || NO_COLOR !== '' ? 0 : colourDepth(env),
    ascii: flags.ascii || !isUtf8(env),
  };
}

function colourDepth({ COLORTERM = '', TERM = '' }: Environment): ColourDepth {
  if (TERM === 'dumb' || TERM.startsWith('vt')) return 0;
  if (/truecolor|24bit/.test(COLORTERM) || /-direct/.test(TERM)) return 16_777_216;
  return /256/.test(TERM) ? 256 : 16;
}

/** POSIX: the first variable that is set decides. Without a locale, UTF-8 is assumed. */
function isUtf8({ LC_ALL, LC_CTYPE, LANG }: Environment): boolean {
  const locale = LC_ALL || LC_CTYPE || LANG || '';
  return locale === '' || /utf-?8/i.test(locale) || locale === 'C' || locale === 'POSIX';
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
