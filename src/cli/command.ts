/**
 * The description of a command, from which its parser, help, manual page, completion and line in
 * docs/commands.md follow, and the function that runs it.
 *
 *   command-table.ts   CommandEntry   name, aliases, summary, load()      loaded at every start
 *                          │ load()
 *   commands/VERB.ts   Command        arguments, flags, examples, run()   loaded when it is needed
 *
 * The help loads a command's module, too, so the module imports heavy packages (dashboard, system
 * calls) with `await import()` inside `run`.
 *
 * To add a command, write commands/VERB.ts that exports `command: Command`, and add it to
 * command-table.ts.
 */

import type { ExitCode } from '../core/errors.ts';
import type { ShownStatus } from '../schema/status/mirror-status.ts';
import type { Argument, Flag } from './args/declared-arguments.ts';
import type { Flags, Input } from './args/parse-arguments.ts';
import type { Environment } from './environment.ts';

export type { Argument, Flag };

export interface Example {
  /** The command line. */
  readonly words: string;
  /** Starts with a verb, no full stop: "serve m0 in the background". */
  readonly does: string;
}

/** An item in the dashboard's menu of actions. */
export interface Offer {
  /** Default: the label of the command. */
  readonly label?: string;
  /** The words after the name of the mirror; the form asks for empty ones. Default: the usual form. */
  readonly words?: readonly string[];
  /** Fields that the form shows, although the words are complete. */
  readonly usual?: readonly string[];
  /** The order of the menu. Items without a rank come before `last`. */
  readonly rank?: 'needed' | 'selected' | 'often' | 'sometimes' | 'last';
}

/** How the dashboard offers a command. Arguments are named as `LEG`, flags as `--size`. */
interface DashboardUse {
  /** Default: the summary. */
  readonly label?: string;
  /** Default: one item if the first argument is a mirror. A search finds the command in any case. */
  readonly offers?: (status: ShownStatus, region: number | null) => readonly (Offer | false)[];
  /** It is offered with and without a mirror. */
  readonly isFirstStep?: boolean;
  /** On a terminal, the command without any arguments opens its form. */
  readonly guides?: boolean;
  /** What the form shows besides the required arguments. */
  readonly usual?: readonly string[];
  /** Usual fields without which it cannot run, unless one of the other options stands for them. */
  readonly needs?: readonly string[];
  /** What stays half done if it is stopped, as a sentence; the dashboard then asks first. */
  readonly ifStopped?: (words: readonly string[]) => string | null;
  /** The argument for which unused disks are listed. */
  readonly disks?: string;
  /** Switches without which the command would not end. */
  readonly always?: readonly string[];
  /** Flags that need the terminal. */
  readonly never?: readonly string[];
  /** Commands that are offered afterwards. */
  readonly next?: readonly string[];
  /** The dashboard does not offer it. */
  readonly needsTerminal?: boolean;
}

export interface Command {
  readonly args: readonly Argument[];
  /** Replaces the usage that follows from `args`. */
  readonly usage?: string;
  /** The flags by their names after `--`; a negation is a flag of its own (`no-handle-errors`). */
  readonly flags: Readonly<Record<string, Flag>>;
  /** It changes something, and so has `-n/--dry-run`. */
  readonly changes: boolean;
  /** Adds `--yes`: the command asks on a terminal, and elsewhere it requires the flag. */
  readonly losesData?: boolean;
  readonly dashboard?: DashboardUse;
  readonly examples: readonly Example[];
  /** Paragraphs for the help and the manual page. */
  readonly notes: readonly string[];
  /** Exit codes that have a special meaning for this command. */
  readonly exitCodes?: Partial<Record<ExitCode, string>>;
  /**
   * Throws `MirrorError` for expected failures. `table` is for commands that describe or demonstrate others.
   */
  run(
    environment: Environment,
    input: Input,
    flags: Flags,
    table: readonly CommandEntry[],
  ): Promise<ExitCode>;
}

export interface CommandEntry {
  /** One word or two: `status`, `log dump`. */
  readonly name: string;
  readonly aliases: readonly string[];
  /** One line that starts with a verb, no full stop. */
  readonly summary: string;
  /** The heading under which the help and the manual list the command. */
  readonly task: string;
  /** Left out of the help, the manual page and the completion. */
  readonly hidden?: boolean;
  readonly load: () => Promise<{ readonly command: Command }>;
}
