/** Decides how many colours a terminal gets, for the commands and the dashboard alike. */

export type ColourDepth = 0 | 16 | 256 | 16_777_216;

/** `env`: the environment variables. */
export function colourDepth(env: Readonly<Record<string, string | undefined>>): ColourDepth {
  const { COLORTERM = '', NO_COLOR = '', TERM = '' } = env;
  if (NO_COLOR !== '' || TERM === 'dumb' || TERM.startsWith('vt')) return 0;
  if (/truecolor|24bit/.test(COLORTERM) || /-direct/.test(TERM)) return 16_777_216;
  return /256/.test(TERM) ? 256 : 16;
}
