/**
 * What the dashboard can read and do beyond watching one mirror. cli/dashboard/ implements it with
 * the command table.
 */

import type { Advice } from '../core/advice.ts';
import type { ByteRanges } from '../core/byte-ranges.ts';
import type { MirrorStatus, ObservedStatus } from '../schema/status/mirror-status.ts';
import type { Action, Selection } from './actions/action.ts';
import type { Source } from './watch/mirror-watch.ts';

/** A value that a field can take. */
export interface Candidate {
  readonly value: string;
  readonly detail: string;
}

export interface Scan {
  /** Disks and images that nothing uses. */
  readonly disks: readonly (Candidate & { readonly sizeBytes: number })[];
  /** Mirrors that are not defined here, but whose legs were found. */
  readonly mirrors: readonly { readonly name: string; readonly legs: readonly string[] }[];
  /** Other data, and the words after `mirrorctl` that make a mirror of it; '' is to be filled in. */
  readonly sources?: readonly { readonly label: string; readonly words: readonly string[] }[];
}

export interface CommandProgress {
  /** From 0 to 1. */
  readonly share: number;
  readonly text: string;
}

export interface CommandError {
  readonly message: string;
  readonly advice: Advice;
  /** Message, code and hint. */
  readonly text: string;
}

/** A line of `mirrorctl why`. */
export interface ExplainedRow {
  readonly label: string;
  readonly text: string;
  /** It may have a command, whose paths must not be shortened. */
  readonly isAdvice?: boolean;
}

/** Asks for the files in a region of a mirror, or for those with its unverified bytes. */
export type FileQuery = { readonly name: string } & (
  | { readonly region: number }
  | { readonly unverified: ByteRanges }
);

export type CommandMessage =
  | { readonly output: string }
  | { readonly progress: CommandProgress | null }
  /** The error with which it ends. That is also the last line of its output. */
  | { readonly error: CommandError }
  /** The command waits for `answer`. */
  | { readonly question: string }
  /** From a dry run: the question that the command would ask. */
  | { readonly foreseen: string };

export interface RunningCommand {
  readonly exitCode: Promise<number>;
  answer(isYes: boolean): void;
  /** As Ctrl-C in a shell, unless another signal is given. */
  cancel(signal?: 'SIGKILL'): void;
}

export interface Commands {
  /** What fits the selection, the likeliest first. */
  fitting(selection: Selection): readonly Action[];
  /** One action for each command. */
  all(mirror: string): readonly Action[];
  /** Reads the words after `mirrorctl`; the form asks for empty ones. Null: it is not offered. */
  read(words: readonly string[]): Action | null;
}

export interface StateDirectory {
  readonly commands: Commands;
  /** The mirrors that are defined now. Throws if the directory cannot be read. */
  names(): readonly string[];
  /** It may take as long as the mirror needs to answer. */
  status(name: string): Promise<MirrorStatus & Partial<ObservedStatus>>;
  /** Rejects if the disks cannot be listed. */
  scan(): Promise<Scan>;
  /** The backups in a directory, the newest first. Rejects if they cannot be listed. */
  backups(directory: string, signal: AbortSignal): Promise<readonly Candidate[]>;
  /** The engine of a mirror, whether it runs or not. */
  source(name: string): Source;
  /** The lines of `mirrorctl why` below its title; none if the mirror does not answer. */
  explain(name: string, region: number): Promise<readonly ExplainedRow[]>;
  /** The files first, then other owners, then why some or all are unknown. Never rejects. */
  files(query: FileQuery, signal: AbortSignal): Promise<readonly string[]>;
  /** The lines of `mirrorctl set` below its heading; each begins with its key. May reject. */
  settings(name: string): Promise<readonly string[]>;
  /** What a shell would offer for the last word. */
  complete(words: readonly string[]): Promise<readonly Candidate[]>;
  /** `columns`: the width for its output. */
  run(
    words: readonly string[],
    columns: number,
    onMessage: (message: CommandMessage) => void,
  ): RunningCommand;
}

/** Shown while the state directory has no mirror, or the shown one was removed. */
export const NO_MIRROR: Source = {
  name: '',
  kind: 'live',
  open: () => ({ ask: () => new Promise(() => {}), close: () => {} }),
};
