/**
 * Says for each operation which problems allow it, make it ask, or refuse it. The table has no
 * default, so a new problem or operation does not compile until that is decided.
 *
 * Which bytes a change of legs or a removal would lose does not follow from a problem.
 * engine/changes/last-copy.ts works that out, under the lock of the change. Nor does an unfinished
 * rollback restrict the operations without a row, such as a change of legs: it may need them to be
 * completed, and the daemon refuses all clients meanwhile.
 */

import {
  DANGERS,
  PROBLEM_IDS,
  PROBLEMS,
  type ProblemId,
  type ProblemLists,
} from '../schema/status/diagnosis.ts';
import type { StatePaths } from '../state-dir/paths.ts';
import { findRollback } from '../state-dir/rollback-file.ts';

type Rule = 'allow' | 'ask' | 'refuse';
/** A rule for each of `DANGERS`, and one for a restricting problem that is not known. */
type Row = readonly [Rule, Rule, Rule, Rule, Rule, Rule, Rule];

/** The code of these operations calls `admit` or `admitByFiles` when it has the facts. */
// biome-ignore format: the columns are aligned
export const RULES = {
  //               damage    unseen    versions  noCopy    deleted   rollback  not known
  attach:         ['allow',  'allow',  'allow',  'allow',  'allow',  'refuse', 'allow'],
  makeFileSystem: ['allow',  'refuse', 'refuse', 'refuse', 'refuse', 'refuse', 'ask'],
  makeBackup:     ['allow',  'allow',  'allow',  'allow',  'allow',  'refuse', 'allow'],
  removeBackups:  ['ask',    'allow',  'ask',    'ask',    'ask',    'ask',    'ask'],
  rollBackActive: ['allow',  'allow',  'allow',  'refuse', 'refuse', 'allow',  'ask'],
  convert:        ['allow',  'allow',  'allow',  'allow',  'allow',  'refuse', 'allow'],
  handToKernel:   ['refuse', 'refuse', 'refuse', 'refuse', 'refuse', 'refuse', 'refuse'],
  deactivate:     ['allow',  'allow',  'allow',  'allow',  'ask',    'allow',  'ask'],
  removeMirror:   ['allow',  'allow',  'allow',  'allow',  'allow',  'ask',    'ask'],
} as const satisfies Record<string, Row>;

type Operation = keyof typeof RULES;

export interface Admission {
  readonly answer: Rule;
  /** The problems that cause the answer. Empty if the cause is that problems are not known. */
  readonly because: readonly ProblemId[];
}

export function admit(operation: Operation, known: ProblemLists): Admission {
  const row: Row = RULES[operation];
  const ruleOf = (id: ProblemId): Rule => {
    const { danger } = PROBLEMS[id];
    return danger === null ? 'allow' : (row[DANGERS.indexOf(danger)] as Rule);
  };
  const relevant = PROBLEM_IDS.filter((id) => ruleOf(id) !== 'allow');
  const found = relevant.filter((id) => known.problems.includes(id));
  const refusing = found.filter((id) => ruleOf(id) === 'refuse');
  if (refusing.length > 0) return { answer: 'refuse', because: refusing };
  const ifUnknown = row[DANGERS.length];
  const isUnsure = relevant.some((id) => known.unknownProblems.includes(id));
  if (isUnsure && ifUnknown === 'refuse') return { answer: 'refuse', because: [] };
  if (found.length > 0) return { answer: 'ask', because: found };
  return { answer: isUnsure ? ifUnknown : 'allow', because: [] };
}

/** For a caller that has looked for one problem, and knows nothing of the others. */
export const knowingOnly = (id: ProblemId, isFound: boolean): ProblemLists => ({
  problems: isFound ? [id] : [],
  unknownProblems: PROBLEM_IDS.filter((other) => other !== id),
});

/** Asks neither the daemon nor a leg, which may hang. Throws MIRROR_BUSY. */
export function admitByFiles(operation: Operation, paths: StatePaths, name: string): void {
  const rollback = findRollback(paths, name);
  if (rollback === null) return;
  const row: Row = RULES[operation];
  if (row[DANGERS.indexOf('rollback')] === 'refuse') throw rollback.error;
}
