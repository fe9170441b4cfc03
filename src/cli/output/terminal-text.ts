/**
 * The one way in which commands print for a person. If a stream is a terminal, its text gets local
 * times, lines that fit, and colours for health and errors. Pipes, JSON and data pass unchanged,
 * because programs read them.
 */

import { type ColourDepth, colourDepth } from '../../core/colour-depth.ts';
import { escapeControls } from '../../core/printable.ts';
import { withShortNames } from '../../schema/leg-names.ts';
import { localTimeOf } from '../../status/format-activity.ts';
import type { Environment, TextKind } from '../environment.ts';
import { fitLine, outsideCommands } from './fit-line.ts';

export type Tone = 'good' | 'warning' | 'bad' | 'strong';
export type Paint = (tone: Tone | null, text: string) => string;

/** The usual yellow and green are pale on white. Those of the 256 colours suit both backgrounds. */
const SGR: Readonly<Record<Tone, readonly [of16: string, of256: string]>> = {
  good: ['32', '38;5;28'],
  warning: ['1;33', '1;38;5;166'],
  bad: ['1;31', '1;38;5;160'],
  strong: ['1', '1'],
};

export function painterFor(depth: ColourDepth): Paint {
  return (tone, text) =>
    tone === null || depth === 0 || text === ''
      ? text
      : `\u001b[${SGR[tone][depth === 16 ? 0 : 1]}m${text}\u001b[0m`;
}

const TONE_OF_WORD: Readonly<Record<string, Tone>> = {
  OK: 'good',
  DEGRADED: 'warning',
  UNKNOWN: 'warning',
  FAILED: 'bad',
  INVALID: 'bad',
};
const HEALTH = new RegExp(`(?<=^| )(?:${Object.keys(TONE_OF_WORD).join('|')})(?=$|[ ,:])`, 'g');
const ERROR_CODE = /(?<=^| )\[[A-Z][A-Z_]+\](?=$|;)/g;

/** A time that stands alone, and so is no part of a name. */
const UTC_TIME =
  /(?<=^|[ (])(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:\.\d+)?(?:Z| UTC)(?=$|[ ,;:)]|\.(?: |$))/g;

/** In a table, the time keeps its width. */
function withTerminalTimes(prose: string): string {
  return prose.replaceAll(UTC_TIME, (found, day: string, time: string, at: number) => {
    const local = localTimeOf(`${day}T${time}Z`);
    return prose.startsWith('  ', at + found.length) ? local.padEnd(found.length) : local;
  });
}

/** Gives a text local times, and calls `legs` by their short names. Commands stay as they are. */
export function forReader(line: string, legs: Parameters<typeof withShortNames>[1] = []): string {
  const hasWork = legs.length > 0 || line.search(UTC_TIME) >= 0;
  const rewrite = (prose: string): string => withTerminalTimes(withShortNames(prose, legs));
  return hasWork ? outsideCommands(line, rewrite) : line;
}

const fitText = (text: string, width: number): string =>
  escapeControls(text)
    .split('\n')
    .flatMap((line) => fitLine(forReader(line), width))
    .join('\n');

function paintText(text: string, paint: Paint): string {
  const paintLine = (line: string): string =>
    line
      .replaceAll(HEALTH, (word) => paint(TONE_OF_WORD[word] ?? null, word))
      .replaceAll(ERROR_CODE, (code) => paint('bad', code));
  return text.split('\n').map(paintLine).join('\n');
}

/** With `--no-color`, the result has $NO_COLOR set. */
export function forTerminal(
  environment: Environment,
  options: { readonly isJson: boolean; readonly noColour: boolean },
): Environment {
  const { stdoutIsTerminal, stderrIsTerminal } = environment;
  if (!stdoutIsTerminal && !stderrIsTerminal) return environment;
  const env = options.noColour ? { ...environment.env, NO_COLOR: '1' } : environment.env;
  const paint = painterFor(colourDepth(env));
  const fitted =
    (print: Environment['print'], columns: () => number) =>
    (text: string, kind: TextKind = 'text'): void => {
      if (kind === 'text') print(paintText(fitText(text, columns()), paint), 'drawing');
      else print(kind === 'message' ? fitText(text, columns()) : text, kind);
    };
  const { print, printError, columns, stderrColumns, confirm } = environment;
  if (options.isJson) return { ...environment, env };
  return {
    ...environment,
    env,
    print: stdoutIsTerminal ? fitted(print, columns) : print,
    printError: stderrIsTerminal ? fitted(printError, stderrColumns) : printError,
    confirm: (question) => confirm(fitText(question, stderrColumns() - ' [y/N] '.length)),
  };
}
