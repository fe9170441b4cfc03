/** An action is a command of mirrorctl with values for its arguments and flags. */

import { quoted } from '../../core/printable.ts';
import { formatPlace } from '../../schema/definition.ts';
import { shortNameOf, wordForLeg } from '../../schema/leg-names.ts';
import { isFit, type LegStatus, type MirrorStatus } from '../../schema/status/mirror-status.ts';

export interface Field {
  /** `LEG` for an argument, `--size` for a flag. */
  readonly key: string;
  readonly label: string;
  readonly help: string;
  /**
   * `fixed`: a switch that is on, and that no form shows. `disk`: offers the unused disks. `backups`:
   * a directory of backups. `backup`: offers those in that directory.
   */
  readonly kind: 'text' | 'disk' | 'backups' | 'backup' | 'switch' | 'fixed';
  readonly isLeg: boolean;
  readonly isRequired: boolean;
  /** Required, unless one of the other options stands for it, as `--from-table` does for disks. */
  readonly isNeeded: boolean;
  /** A form shows the other fields only on request. */
  readonly isUsual: boolean;
  /** The largest number of values. */
  readonly max: number;
  /** A switch that is on has the value `ON`. */
  readonly values: readonly string[];
  /** Values that the status suggests. They replace those of the shell's completion. */
  readonly suggestions?: readonly string[];
}

export const ON = 'yes';

export interface Action {
  readonly label: string;
  /** Why it is advised. */
  readonly advice?: string;
  /** The steps before it in the advice. They may be better, or be needed first. */
  readonly earlierSteps?: readonly string[];
  /** `leg add` */
  readonly command: string;
  /** Further text in which a search finds it. */
  readonly keywords: string;
  readonly fields: readonly Field[];
  /** It has a plan, which must be confirmed. */
  readonly changes: boolean;
  /** What stays half done if the command with these words is stopped; null: nothing. */
  readonly ifStopped: (words: readonly string[]) => string | null;
  /** Command lines that are offered afterwards, in order. A name alone stands for its usual form. */
  readonly next: readonly (readonly string[])[];
}

/** What the dashboard shows. */
export interface Selection {
  /** Empty: there is no mirror. */
  readonly name: string;
  /** Null: not known. */
  readonly status: MirrorStatus | null;
  /** Under the cursor. */
  readonly region: number | null;
}

export function isFlag({ key }: Field): boolean {
  return key.startsWith('--');
}

/** The words after `mirrorctl`. No value can be taken for a flag. */
export function wordsOf<Flag = string>(
  { command, fields }: Action,
  ...moreFlags: readonly Flag[]
): (string | Flag)[] {
  const args = fields.flatMap((field) => (isFlag(field) ? [] : field.values));
  const flags = fields.filter(isFlag).flatMap(({ key, kind, values }) =>
    values.flatMap((value) => {
      if (kind === 'switch' || kind === 'fixed') return [key];
      return value.startsWith('-') ? [`${key}=${value}`] : [key, value];
    }),
  );
  const rest = args.some((word) => word.startsWith('-'))
    ? [...flags, ...moreFlags, '--', ...args]
    : [...args, ...flags, ...moreFlags];
  return [...command.split(' '), ...rest];
}

/** As typed in a shell, with the name of each value that is still missing. */
export function formatCommand(action: Action): string {
  const fields = action.fields.map((field) => {
    const isMissing = field.values.length === 0 && (field.isRequired || field.isNeeded);
    return isMissing ? { ...field, values: [field.key.replace('--', '').toUpperCase()] } : field;
  });
  return ['mirrorctl', ...wordsOf({ ...action, fields }).map(quoted)].join(' ');
}

export function mirrorOf({ fields }: Action): string | undefined {
  return fields.find(({ key }) => key === 'NAME')?.values[0];
}

/** Fills an empty directory of backups with that of `backup-to` or the last backup, and suggests the standbys. */
export function withKnownValues(action: Action, status: MirrorStatus | null): Action {
  if (status === null || (mirrorOf(action) ?? status.name) !== status.name) return action;
  const known = status.backup?.directory ?? status.backup?.lastSuccess?.directory;
  const standbys = [...new Set(status.standbys.filter(isFit).map(({ host }) => host))];
  const fields = action.fields.map((field) => {
    if (action.command === 'move' && field.key === 'HOST')
      return { ...field, suggestions: standbys };
    const isEmpty = field.kind === 'backups' && field.values.length === 0;
    return isEmpty && known !== undefined ? { ...field, values: [known] } : field;
  });
  return { ...action, fields };
}

/**
 * Names a leg by its place, because its index can change while a dialog is open. But in the status
 * on the screen, the control characters of a path are escaped.
 */
export function legWord(leg: LegStatus): string {
  return /\\[nut]/.test(leg.path) ? String(leg.index) : formatPlace(leg);
}

/** Replaces each index, place or short name of a leg of `status` by what `wordOf` calls that leg. */
export function withLegsAs(
  action: Action,
  status: MirrorStatus | null,
  wordOf: (leg: LegStatus) => string,
): Action {
  if (status === null || status.name !== mirrorOf(action)) return action;
  const rename = (value: string): string => {
    const { legs } = status;
    const leg =
      legs.find((one) => [String(one.index), legWord(one)].includes(value)) ??
      legs.find((one) => [shortNameOf(one, legs), wordForLeg(legs, one.index)].includes(value));
    return leg === undefined ? value : wordOf(leg);
  };
  const fields = action.fields.map((field) =>
    field.isLeg ? { ...field, values: field.values.map(rename) } : field,
  );
  return { ...action, fields };
}
