/** What mirrorctl refuses, or warns about: as the manual lists it, and as a command reports it. */

import { expect } from 'vitest';
import type { Ran } from '../end-to-end/support/scratch-mirror.ts';
import { REFUSALS } from './refusals.ts';

export interface Limit {
  /** The name of a scenario. */
  readonly command: string;
  readonly when: string;
  /** An error code, or `warning`. */
  readonly answer: string;
}

/** One for each command of each refusal. */
export const LIMITS: readonly Limit[] = REFUSALS.flatMap(([commands, when, answer]) =>
  commands.map((command) => ({ command, when, answer })),
);

/** Ends a scenario at the command that met a limit. */
export class LimitMet extends Error {
  readonly line: string;
  readonly answer: string;

  constructor(line: string, answer: string, { stdout, stderr }: Ran) {
    super(`mirrorctl ${line}\n${stderr || stdout}`);
    this.line = line;
    this.answer = answer;
  }
}

/** Null: the command has done what it was asked. A refusal must name cause, code and next step. */
export function answerOf({ exitCode, stdout, stderr }: Ran): string | null {
  // 1 reports findings.
  if (exitCode === 0 || exitCode === 1)
    return / has no effect.*: \S/.test(stderr) ? 'warning' : null;
  if (stdout.startsWith('{"error"')) {
    const { code, message, hint } = JSON.parse(stdout).error;
    return answerOf({ exitCode, stdout: '', stderr: `mirrorctl: ${message} [${code}]; ${hint}` });
  }
  // What `deactivate` is asked for is already so, and nothing is left to do.
  if (stderr === 'mirrorctl: m is not active [ENGINE_UNREACHABLE]') return 'ENGINE_UNREACHABLE';
  const refusal = /^mirrorctl: \S.* \[([A-Z_]+)\]; \S/m;
  expect(stderr).toMatch(refusal);
  return refusal.exec(stderr)?.[1] ?? null;
}
