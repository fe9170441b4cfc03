/**
 * Prints the answer of a command: one JSON document with `--json`, otherwise lines of text. Answers
 * that may be larger than the memory are made and printed piece by piece.
 */

import { printable } from '../../core/printable.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment, TextKind } from '../environment.ts';

export function printAnswer(
  environment: Environment,
  flags: Flags,
  document: object,
  lines: readonly string[],
  kind?: TextKind,
): void {
  environment.print(`${flags.has('json') ? JSON.stringify(document) : lines.join('\n')}\n`, kind);
}

/** Prints plans and warnings to stderr, a line each, after the name of the mirror if it is given. */
export function printNotes(
  environment: Environment,
  notes: readonly string[],
  name?: string,
): void {
  const prefix = name === undefined ? '' : `${name}: `;
  for (const note of notes) environment.printError(`${printable(prefix + note)}\n`);
}

const PIECE_LENGTH = 64 * 1024;

export function* linesText(lines: Iterable<string>): Generator<string> {
  let piece = '';
  for (const line of lines) {
    piece += `${line}\n`;
    if (piece.length < PIECE_LENGTH) continue;
    yield piece;
    piece = '';
  }
  yield piece;
}

/** As `JSON.stringify`, with a newline. A value of `document` that is iterable becomes a list. */
export function* jsonText(document: object): Generator<string> {
  let piece = '{';
  for (const [index, [key, value]] of Object.entries(document).entries()) {
    piece += `${index === 0 ? '' : ','}${JSON.stringify(key)}:`;
    if (typeof value !== 'object' || value?.[Symbol.iterator] === undefined) {
      piece += JSON.stringify(value);
      continue;
    }
    let separator = '';
    piece += '[';
    for (const item of value) {
      piece += separator + JSON.stringify(item);
      separator = ',';
      if (piece.length < PIECE_LENGTH) continue;
      yield piece;
      piece = '';
    }
    piece += ']';
  }
  yield `${piece}}\n`;
}

/** Waits for a slow reader, and ends early when the output is closed. */
export async function printPieces(
  environment: Environment,
  pieces: Iterable<string>,
  kind?: TextKind,
): Promise<void> {
  for (const piece of pieces) {
    // Waits only now: a fast reader has emptied the pipe while this piece was made.
    if ((await environment.drainOutput?.()) === false) return;
    environment.print(piece, kind);
  }
}
