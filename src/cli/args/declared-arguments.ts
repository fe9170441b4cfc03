/** How a command declares its arguments and flags, for the parser, the help and the completion. */

/** What the shell completes an argument or the value of a flag with. */
export type Completes = 'mirror' | 'file' | 'directory' | 'command' | 'setting' | 'nothing';

export interface Argument {
  /** In capitals, as the help shows it. */
  readonly name: string;
  readonly help: string;
  readonly min: number;
  /** `Infinity` without a limit. */
  readonly max: number;
  readonly completes: Completes;
  /** The name of a mirror may stand here, too. */
  readonly orMirror?: true;
  readonly choices?: readonly string[];
}

type ValueKind = 'none' | 'required' | 'optional';

export interface Flag {
  /** Default: see `valueKindOf`. Optional: only a duration that follows (`--watch 5`) is the value. */
  readonly value?: ValueKind;
  readonly help: string;
  readonly short?: string;
  /** Stands for the value in the help: SIZE, PATH. */
  readonly metavar?: string;
  readonly choices?: readonly string[];
  readonly completes?: Completes;
  /** The flag may be repeated. */
  readonly multiple?: boolean;
}

/** A flag requires a value if it names one, or lists its choices. */
export function valueKindOf({ value, metavar, choices }: Flag): ValueKind {
  return value ?? (metavar === undefined && choices === undefined ? 'none' : 'required');
}

export function takesPath(declared: Argument | Flag | undefined): boolean {
  if (declared === undefined) return false;
  const isLeg = 'metavar' in declared && declared.metavar === 'LEG';
  return isLeg || declared.completes === 'file' || declared.completes === 'directory';
}
