/** How a command declares its arguments and flags, for the parser, the help and the completion. */

/** What the shell completes an argument or the value of a flag with. */
export type Completes = 'mirror' | 'file' | 'directory' | 'command' | 'nothing';

export interface Argument {
  /** In capitals, as the help shows it. */
  readonly name: string;
  readonly help: string;
  readonly min: number;
  /** `Infinity` without a limit. */
  readonly max: number;
  readonly completes: Completes;
  readonly choices?: readonly string[];
}

export interface Flag {
  /** Optional: only a number that follows (`--watch 5`) is taken as the value. */
  readonly value: 'none' | 'required' | 'optional';
  readonly help: string;
  readonly short?: string;
  /** Stands for the value in the help: SIZE, PATH. */
  readonly metavar?: string;
  readonly choices?: readonly string[];
  readonly completes?: Completes;
  /** The flag may be repeated. */
  readonly multiple?: boolean;
}
