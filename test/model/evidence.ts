/**
 * Checks what a command must say when the state directory is lost, outdated or removed: missing
 * members, labels that contradict, and what it forgets or overwrites.
 */

import { isCurrent } from '../../src/engine/activation/restore-state.ts';
import type { LegLabel } from '../../src/schema/leg-label.ts';
import { descendsFrom, NO_LINEAGE } from '../../src/schema/lineage.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { findDiffering } from './differences.ts';
import { identityOf, isCopy, labelOf, readState } from './disasters.ts';
import type { Kernel } from './machine/kernel.ts';
import { namesPath } from './printed.ts';
import { Violation } from './steps.ts';

/** What a command has told the administrator. */
export interface Dialogue {
  readonly words: readonly string[];
  readonly questions: string[];
  /** Its notes and errors. */
  printed: string;
}

/** The labels of the legs that `import` is given. */
export interface Offer {
  /** The legs that have all writes, by their labels. The oracle checks that against their data. */
  readonly current: readonly string[];
  /** The originals among them; without any, all of them. */
  readonly peers: readonly string[];
  /** The others. */
  readonly overwritten: readonly string[];
  readonly lacksMember: boolean;
  readonly hasDiverged: boolean;
  readonly isOfCopies: boolean;
}

export const pathsOf = ({ legs }: MirrorStatus): string[] => legs.map(({ path }) => path);

/** Null unless all have labels of one mirror. */
export function examineOffer(kernel: Kernel, paths: readonly string[]): Offer | null {
  const labels = paths.flatMap((path) => labelOf(kernel, path) ?? []);
  const mirrors = new Set(labels.map(({ mirror }) => mirror));
  if (labels.length < paths.length || mirrors.size !== 1) return null;
  const newest = labels.reduce((one, other) => (other.generation > one.generation ? other : one));
  const current = paths.filter((path, at) =>
    isCurrent(labels[at] as LegLabel, identityOf(kernel, path), newest),
  );
  const originals = current.filter((path) => !isCopy(kernel, path));
  return {
    current,
    peers: originals.length > 0 ? originals : current,
    overwritten: paths.filter((path) => !current.includes(path)),
    lacksMember: newest.legs.some((uuid) => labels.every(({ leg }) => leg !== uuid)),
    hasDiverged: labels.some((label) => !descendsFrom(newest, label)),
    isOfCopies: paths.every((path) => isCopy(kernel, path)),
  };
}

export function checkImport(
  { lacksMember, overwritten, hasDiverged }: Offer,
  { questions }: Dialogue,
): void {
  if (hasDiverged) throw new Violation('last copy', 'import has taken both sides of a fork');
  if (lacksMember && questions.length === 0) {
    throw new Violation(
      'evidence',
      'a leg of the newest label is not given, and nothing has asked',
    );
  }
  const unasked = overwritten.find((path) => !namesPath(questions.join(), path));
  if (unasked !== undefined) {
    throw new Violation('last copy', `import will overwrite ${unasked} without a question`);
  }
}

/** A leg at hand whose label the state directory does not know. */
export function findContradiction(kernel: Kernel, status: MirrorStatus): string | null {
  const state = readState(kernel);
  const contradicts = ({ path, state: use }: MirrorStatus['legs'][number]): boolean => {
    const label = labelOf(kernel, path);
    if (label === null || label.mirror !== state?.uuid || use === 'out') return false;
    return !descendsFrom({ ...NO_LINEAGE, ...state }, label);
  };
  return status.legs.find(contradicts)?.path ?? null;
}

/** The command has activated the mirror, or written to a leg. */
export function checkContradictionNamed(path: string, { questions, printed }: Dialogue): void {
  if (namesPath([...questions, printed].join(), path)) return;
  throw new Violation('evidence', `the label of ${path} contradicts the state, which is not said`);
}

/** `status`: the last one of a mirror that was removed without a question. */
export function checkSilentRemoval({ lostRanges, legs, mismatchedRegions }: MirrorStatus): void {
  const isDamaged = legs.some(({ damagedRanges }) => damagedRanges.length > 0);
  if (lostRanges.length === 0 && !isDamaged && !mismatchedRegions) return;
  throw new Violation('last copy', 'remove has forgotten wrong or lost bytes without a question');
}

/** A new mirror overwrites all legs but its source. */
export function checkCreation(kernel: Kernel, status: MirrorStatus, dialogue: Dialogue): void {
  const source = status.legs.find(({ primary }) => primary)?.path as string;
  for (const path of dialogue.words.includes('--nosync') ? [] : pathsOf(status)) {
    if (!kernel.require(path).bytes.some(Boolean)) continue;
    if (findDiffering(kernel, [source, path], status.sizeBytes).length === 0) continue;
    if (dialogue.questions.some((question) => namesPath(question, path))) continue;
    throw new Violation('last copy', `create will overwrite ${path} without a question`);
  }
}
