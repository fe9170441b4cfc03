/** Prints the answer of a command: one JSON document with `--json`, otherwise lines of text. */
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';

export function printAnswer(
  environment: Environment,
  flags: Flags,
  document: object,
  lines: readonly string[],
): void {
  environment.print(`${flags.has('json') ? JSON.stringify(document) : lines.join('\n')}\n`);
}
