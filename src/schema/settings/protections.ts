/**
 * The protections whose names the labels carry, so that `import` can switch them on again, or say that
 * they are missing. Anyone who had a disk may have written its label, so a label only selects rows.
 * For the values that it has, see mirror/create/carry-settings.ts.
 */

import { BLOCK_BYTES_MAX } from '../../core/units.ts';
import { namesBytes } from '../damage-record.ts';
import type { MirrorDefinition } from '../definition.ts';
import type { LegLabel } from '../leg-label.ts';
import { isLoneLeg } from '../lone-leg.ts';
import { PARTIAL, partialSourceIncident } from '../partial-leg.ts';
import type { StateFile } from '../recorded-state.ts';
import { protectionIncident, type StoredIncident } from '../trouble-record.ts';
import type { SettingPair } from './setting-rules.ts';
import { SETTINGS } from './setting-table.ts';

interface Protection {
  readonly name: string;
  /** The words of the command that sets it again, around the name of the mirror. Absent: `import` sets `NAME=on`. */
  readonly remedy?: readonly [string, string];
  /** Default: the setting of this name has a value. */
  isOn?(values: ReadonlyMap<string, string>, definition: MirrorDefinition): boolean;
}

const CHECK_EVERY = SETTINGS['check-every'];

const PROTECTIONS: readonly Protection[] = [
  { name: 'checksums' },
  { name: 'backups' },
  { name: 'backup-to', remedy: ['set', 'backup-to=DIRECTORY'] },
  { name: 'mail', remedy: ['set', 'mail=ADDRESS'] },
  {
    name: 'hooks',
    remedy: ['set', 'on.EVENT=COMMAND'],
    isOn: (values) => [...values.keys()].some((key) => key.startsWith('on.')),
  },
  {
    name: 'check-every',
    remedy: ['set', 'check-every=PERIOD'],
    isOn: (values) =>
      values.has('check-every') &&
      CHECK_EVERY.parse(values.get('check-every') ?? '') !== CHECK_EVERY.default,
  },
  {
    name: 'hold-on-failure',
    remedy: ['set', 'hold-on-failure=on'],
    isOn: (_, { holdOnFailure }) => holdOnFailure,
  },
  {
    name: 'spares',
    remedy: ['leg add', 'NEW --spare'],
    isOn: (_, { spares = [] }) => spares.length > 0,
  },
];

/** The settings whose values a remote leg carries. The first of a group is a protection, and the others belong to it. */
export const CARRIED_GROUPS: readonly (readonly [string, ...string[]])[] = [
  ['mail'],
  ['backup-to', 'backup-every', 'backup-freeze'],
];

const hasValue = ([, value]: SettingPair): boolean => !['', 'off', 'none'].includes(value);

/** The `settings` of a label. */
export function findCarried(settings: readonly SettingPair[]): Record<string, string> | undefined {
  const on = new Map(settings.filter(hasValue));
  const keys = CARRIED_GROUPS.filter(([protection]) => on.has(protection)).flat();
  const carried = settings.filter(([key]) => keys.includes(key));
  return carried.length === 0 ? undefined : Object.fromEntries(carried);
}

/** Stands for what a short label does not say, and for a name of a later release. */
const UNKNOWN = 'settings';

/** Stands for the records of damage, lost bytes and mismatches, for which a label has no room. */
export const DAMAGE = 'damage';

/** Stands for `StateFile.unjournaled` while the state file cannot be written. */
export const VOID_JOURNAL = 'void-journal';

/** Stands for the record of a rollback that is not complete. */
const MIXED = 'mixed';

/** By the `protections` of a label. Undefined: a short one cannot say. */
const hasName = (labelled: string | undefined, name: string): boolean | undefined =>
  labelled?.split(' ').includes(name);

export const mayBeRollingBack = (labelled: string | undefined): boolean =>
  hasName(labelled, MIXED) ?? true;

export const mayHaveDamage = (labelled: string | undefined): boolean =>
  hasName(labelled, DAMAGE) ?? true;

export const hasVoidJournal = ({ protections }: LegLabel): boolean =>
  hasName(protections, VOID_JOURNAL) ?? false;

/** Whether the server of a leg with this label keeps checksums. With a log in etcd, a label is short. */
export const mayHaveChecksums = ({ protections, regionSizeBytes }: LegLabel): boolean =>
  hasName(protections, 'checksums') ?? regionSizeBytes >= BLOCK_BYTES_MAX;

export const hasDamageRecord = ({ lost = [], legs }: StateFile): boolean =>
  lost.length > 0 ||
  legs.some(({ damage }) => damage && (namesBytes(damage) || damage.unverified !== undefined));

/** The `protections` of a label. */
export function formatProtections(names: readonly string[], stateFile: StateFile): string {
  const all = new Set(names);
  if (hasDamageRecord(stateFile)) all.add(DAMAGE);
  return [...all].join(' ');
}

/** The names of those that are on, or that an incident still calls missing. */
export function findProtections(
  settings: readonly SettingPair[],
  definition: MirrorDefinition,
  incidents: readonly StoredIncident[] = [],
  isRollingBack = false,
): string[] {
  const values = new Map(settings.filter(hasValue));
  const on = PROTECTIONS.filter(({ name, isOn }) => isOn?.(values, definition) ?? values.has(name));
  const missing = incidents.flatMap(
    (one) => (one.kind === 'protection' && !isLoneLeg(one) && one.path) || [],
  );
  return [
    ...new Set([...on.map(({ name }) => name), ...missing, ...(isRollingBack ? [MIXED] : [])]),
  ];
}

/** The notice for a protection that `import` cannot restore. Null: `name` has none that names the mirror. */
export function describeUnrestored(name: string | null, mirror: string): string | null {
  if (name === MIXED)
    return `a rollback was not complete, so the data is partly old and partly new; repeat it after the activation, before any other use: mirrorctl backup rollback ${mirror} DIR --at BACKUP`;
  if (name === UNKNOWN)
    return `the labels do not say which settings were on, such as checksums, backups and mail; to review them: mirrorctl set ${mirror}`;
  const remedy = PROTECTIONS.find((row) => row.name === name)?.remedy;
  if (remedy === undefined) return null;
  return `the import could not restore ${name}; to set that again: mirrorctl ${remedy[0]} ${mirror} ${remedy[1]}`;
}

/** What `import` makes of the `protections` of a label, at the time `at`. */
export function restoreProtections(
  mirror: string,
  at: string,
  labelled: string = UNKNOWN,
): { readonly settings: SettingPair[]; readonly incidents: StoredIncident[] } {
  const names = new Set(labelled.match(/\S+/g));
  const rows = PROTECTIONS.filter(({ name }) => names.has(name));
  const noticeOf = (path: string): { path: string; text: string }[] => {
    const text = describeUnrestored(path, mirror);
    return text === null ? [] : [{ path, text }];
  };
  const notices = rows.flatMap(({ name }) => noticeOf(name));
  names.delete(VOID_JOURNAL);
  if (names.delete(DAMAGE)) {
    const text =
      'the mirror had damaged or lost bytes, or legs that differed, and the labels do not say which; reads may return them without an error, so compare your files with a backup';
    notices.push({ path: DAMAGE, text });
  }
  if (names.delete(MIXED)) notices.push(...noticeOf(MIXED));
  if (names.delete(PARTIAL))
    notices.push({ path: PARTIAL, text: partialSourceIncident('a leg', at).text });
  if (rows.length < names.size) notices.push(...noticeOf(UNKNOWN));
  return {
    settings: rows.filter(({ remedy }) => remedy === undefined).map(({ name }) => [name, 'on']),
    incidents: notices.map(({ path, text }) => protectionIncident(path, at, text)),
  };
}

/** For the settings that an import has restored. The status calls backups off until one is made or scheduled. */
export function describeRestored(settings: readonly SettingPair[]): string[] {
  const hasSchedule = settings.some(([key]) => key === 'backup-to');
  return settings.flatMap(([key, value]) => {
    if (CARRIED_GROUPS.flat().includes(key)) return `${key}=${value} is carried over`;
    if (key !== 'backups') return `${key} are switched ${value}`;
    return hasSchedule
      ? []
      : 'changes are recorded for backups again, but that alone makes no backup';
  });
}
