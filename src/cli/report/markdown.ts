/** Puts untrusted text into Markdown, so that it cannot become a link, a tag or a mention. */

import { printable } from '../../core/printable.ts';

/** These reorder or break a line in a browser. */
const INVISIBLE = /[\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

const plain = (text: string): string =>
  printable(text).replaceAll(
    INVISIBLE,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

/** Longer than each run of backticks in `text`. */
function fenceFor(text: string, least: number): string {
  const runs = text.match(/`+/g) ?? [];
  return '`'.repeat(runs.reduce((most, { length }) => Math.max(most, length + 1), least));
}

export function code(text: string): string {
  const fence = fenceFor(text, 1);
  const gap = fence.length > 1 ? ' ' : '';
  return `${fence}${gap}${plain(text)}${gap}${fence}`;
}

const PLAIN_WORD = /^(?:[a-z\d’-]*|[\d.,]+%?)$/i;

/** For our own sentences. Only a word that Markdown might interpret, such as a path, becomes code. */
export const prose = (text: string): string =>
  text.replaceAll(/[^ ]+/g, (word) => {
    const [, before, core = '', after] = /^(\(?)(.*?)([),.;:]{0,2})$/s.exec(word) ?? [];
    return PLAIN_WORD.test(core) ? word : `${before}${code(core)}${after}`;
  });

export function block(lines: readonly string[]): string {
  const text = lines.map(plain).join('\n');
  const fence = fenceFor(text, 3);
  return `${fence}text\n${text}\n${fence}`;
}
