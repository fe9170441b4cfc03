/**
 * Lets what a machine remembers by the path of a leg follow the leg to another path: the name of its
 * disk, its incidents, the problems of the last alert, and its time of absence.
 *
 * Paths change in many ways: disks get other names at a boot or when they are plugged in again, two legs
 * exchange theirs, or a command moves one. All of them end in the state file, where each leg keeps its
 * uuid. So NAME.health stores the path of each uuid, and `findRenames` compares the two files.
 */

import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../core/errors.ts';
import { printable } from '../core/printable.ts';
import type { Absence } from '../engine/changes/spare-replacement.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { HealthRecord } from '../schema/health-record.ts';
import { legPathsIn, type StateFile } from '../schema/recorded-state.ts';
import type { Incident, TroubleRecord } from '../schema/trouble-record.ts';
import { readAbsences, writeAbsences } from '../state-dir/absence-file.ts';
import { whenThawed } from '../state-dir/frozen-directory.ts';
import type { HealthFiles } from '../state-dir/health-file.ts';
import { problemsAbout, withoutOldAdvice } from './events/alert-text.ts';

/** By the old path of a leg, its new one. All apply together, because legs may exchange their paths. */
export type Renames = ReadonlyMap<string, string>;

type LegPaths = HealthRecord['legPaths'];

/** Begins the path of a leg that has left the mirror, when another leg gets that path. */
const FORMER = 'former ';

export function findRenames(known: LegPaths, present: LegPaths): Renames {
  const pairs = Object.entries(present).map(([uuid, to]) => [known[uuid] ?? to, to] as const);
  return new Map(pairs.filter(([from, to]) => from !== to));
}

/** The new key of what was remembered under `path`. */
function renamed(path: string, renames: Renames): string {
  return renames.get(path) ?? ([...renames.values()].includes(path) ? FORMER + path : path);
}

export function withRenamedKeys<Value>(
  entries: Iterable<readonly [string, Value]>,
  renames: Renames,
): [string, Value][] {
  return [...entries].map(([path, value]) => [renamed(path, renames), value]);
}

export function renameAbsences(absences: readonly Absence[], renames: Renames): Absence[] {
  const all = absences.map((one) => ({ ...one, path: renamed(one.path, renames) }));
  return all.filter(({ path }) => !path.startsWith(FORMER));
}

/** So a leg that is still away, or away again, is no news for the next alert. */
export function renameProblem(problem: string, renames: Renames): string {
  const path = [...renames].flat().find((one) => problemsAbout(one).includes(problem));
  if (path === undefined) return problem;
  return problemsAbout(renamed(path, renames))[problemsAbout(path).indexOf(problem)] ?? problem;
}

/** The kinds whose `path` is that of a leg. */
const OF_LEG: readonly Incident['kind'][] = ['leg', 'sectors', 'checksums', 'saved', 'vote'];
const NOTE = /; the leg (.+?) is now .+$/;

/** A text keeps the path that the kernel's messages of that time have, and says what has become of it. */
function renameIncident<One extends Incident>(one: One, renames: Renames): One {
  if (one.path === null || !OF_LEG.includes(one.kind)) return one;
  const path = renamed(one.path, renames);
  if (path === one.path) return one;
  const [text, first] = [one.text.replace(NOTE, ''), NOTE.exec(one.text)?.[1] ?? one.path];
  if (!renames.has(one.path))
    return { ...one, path, text: `${text}; that leg has left the mirror` };
  return { ...one, path, text: first === path ? text : `${text}; the leg ${first} is now ${path}` };
}

/** Incidents and waiting alerts must not send anyone to the old path, where another disk may be by now. */
function renameInTrouble(name: string, trouble: TroubleRecord, renames: Renames) {
  const undelivered = trouble.undelivered.map((one) => {
    const named = [...renames].filter(([from]) => one.text.includes(from));
    const note = named.map(([from, to]) => `; the leg ${from} is now ${to}`).join('');
    return note === '' ? one : { ...one, ...withoutOldAdvice(name, one, printable(note)) };
  });
  const incidents = trouble.incidents.map((one) => renameIncident(one, renames));
  return { ...trouble, incidents, undelivered };
}

/** Brings the files up to date with `stateFile`. */
export function followLegs(
  files: HealthFiles,
  definition: MirrorDefinition,
  stateFile: StateFile | null | undefined,
): void {
  if (!stateFile) return;
  const legPaths = legPathsIn(stateFile);
  const renames = findRenames(files.file.read().legPaths, legPaths);
  storeRenames(files, definition, renames, legPaths);
}

/** NAME.health is written last and atomically, so no crash gives a leg the name of another disk. */
export function storeRenames(
  { file, trouble }: HealthFiles,
  definition: MirrorDefinition,
  renames: Renames,
  legPaths: LegPaths,
): void {
  const { paths, name, isReadOnly } = file;
  const known = file.read();
  if (renames.size === 0) {
    if (!isDeepStrictEqual(legPaths, known.legPaths)) file.update({ legPaths });
    return;
  }
  trouble.update(renameInTrouble(name, trouble.read(), renames));
  const storeAbsences = (): void => {
    const absences = readAbsences(paths, definition);
    if (absences.length > 0) writeAbsences(paths, definition, renameAbsences(absences, renames));
  };
  if (!isReadOnly) whenThawed(() => attempt(storeAbsences));
  const { alert, disks } = known;
  const problems = alert?.problems.map((one) => renameProblem(one, renames));
  file.update({
    legPaths,
    disks: Object.fromEntries(withRenamedKeys(Object.entries(disks), renames)),
    alert: alert && { ...alert, problems: problems ?? [] },
  });
}
