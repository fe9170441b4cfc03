/** Puts the verdict of a status into words that fit into one line. */

import type { Attention } from '../../core/advice.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes } from '../../core/sizes.ts';
import { widthOf } from '../../core/text-width.ts';
import { shortLegNames, withShortNames } from '../../schema/leg-names.ts';
import type { AdviceStep } from '../../schema/status/advice-step.ts';
import type { Verdict } from '../../schema/status/verdict.ts';

/** Both leave room in 80 columns: for a margin, and for a label or a key before the step. */
export const TEXT_COLUMNS_MAX = 78;
export const STEP_COLUMNS_MAX = 70;

type Legs = Parameters<typeof shortLegNames>[0];

export type SafetyWords = Pick<Verdict, 'copies'> &
  (
    | {
        readonly safety: 'safe';
        readonly legs: readonly number[];
        readonly affectedBytes?: number | undefined;
        readonly unchecked?: boolean | undefined;
      }
    | { readonly safety: 'at-risk' | 'lost' | 'unknown'; readonly sentence: string }
  );

export const formatCopies = (copies: number): string =>
  copies === 1 ? '1 copy' : `${copies} copies`;

export const NOT_KNOWN: SafetyWords = {
  safety: 'unknown',
  copies: null,
  sentence: 'It is not known whether the data is safe.',
};

export interface News {
  readonly problem: string | null;
  /** What has happened, without a full stop; empty: nothing. `LEG` stands for the name of `leg`. */
  readonly headline: string;
  readonly leg?: number | undefined;
  readonly step: string;
}

/** What a row of status/problem-words.ts says about a mirror. */
export interface ProblemText extends Attention {
  /** Replaces the usual step of the problem, for advice that is too long for the verdict. */
  readonly step?: string;
  /** Replaces the headline of the row. */
  readonly headline?: string | undefined;
  /** The leg that the headline names. */
  readonly leg?: number | undefined;
}

/** For a screen that has no status from a daemon or a store. */
export const unknownVerdict = (headline: string, step = ''): Verdict =>
  wordVerdict({ problem: null, headline, step }, NOT_KNOWN, []);

/** If the line is too long, names are abbreviated first, then left out. A number is the last resort. */
export function wordVerdict(news: News, found: SafetyWords, legs: Legs): Verdict {
  const { problem, leg = null, step } = news;
  const word = (
    subjects: readonly string[],
    places: readonly string[] | null,
  ): Pick<Verdict, 'headline' | 'text'> => {
    const subject = leg === null ? 'A leg' : (subjects[leg] ?? `Leg ${leg}`);
    const headline = news.headline.replace('LEG', () => subject);
    const isAfterLoss = legs.length > 1 && !IS_BEING_COPIED.includes(problem);
    const answer = wordUnchecked(found, problem) ?? wordAnswer(found, places, isAfterLoss);
    return { headline, text: headline === '' ? answer : `${headline}. ${answer}` };
  };
  const names = shortLegNames(legs).map(printable);
  const ends = shortLegNames(legs, 0).map(printable);
  const choices = [word(names, names), word(ends, ends), word(names, null), word(ends, null)];
  const fitting = choices.find((one) => widthOf(one.text) <= TEXT_COLUMNS_MAX) ?? word([], null);
  const { safety, copies } = found;
  const { legs: safe = [], affectedBytes, unchecked } = found.safety === 'safe' ? found : {};
  return { safety, legs: safe, copies, affectedBytes, unchecked, problem, leg, ...fitting, step };
}

/** With these problems, there may never have been a second copy. */
const IS_BEING_COPIED: readonly (string | null)[] = ['out-of-sync', 'copy-planned', 'core-log'];

/** There is no all-clear between corruption and the next full check. Null: a lost copy is more important. */
function wordUnchecked(found: SafetyWords, problem: string | null): string | null {
  if (found.safety !== 'safe' || !found.unchecked) return null;
  if (problem === 'blocks-healed') return 'The rest is not checked yet.';
  const hasLostCopy = problem !== null && (found.copies ?? found.legs.length) === 1;
  return hasLostCopy ? null : 'No full check since corruption was found.';
}

/** The word "safe" needs two copies. `names`: of all legs; null: none is named. */
function wordAnswer(
  found: SafetyWords,
  names: readonly string[] | null,
  isAfterLoss: boolean,
): string {
  if (found.safety !== 'safe') return found.sentence;
  const copies = found.copies ?? found.legs.length;
  const place = names && listWords(found.legs.map((leg) => names[leg] ?? ''));
  if (copies === 1) {
    const one = wordOneCopy(found.affectedBytes, isAfterLoss);
    return place === null ? `${one}.` : `${one}, on ${place}.`;
  }
  return place === null || copies > found.legs.length
    ? `All data is safe, in ${copies} copies.`
    : `All data is safe on ${place}.`;
}

function wordOneCopy(affectedBytes: number | undefined, isAfterLoss: boolean): string {
  if (affectedBytes !== undefined) return `${formatBytes(affectedBytes)} has only one copy`;
  return isAfterLoss ? 'One copy is left' : 'There is one copy';
}

/** Keeps a verdict that is not `safe`, because its cause is more important. */
export function withNews(
  status: { readonly verdict: Verdict; readonly legs: Legs },
  news: News,
): Verdict {
  const { safety, legs, copies, affectedBytes, unchecked } = status.verdict;
  return safety === 'safe'
    ? wordVerdict(news, { safety, legs, copies, affectedBytes, unchecked }, status.legs)
    : status.verdict;
}

function listWords(words: readonly string[]): string {
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`;
}

/** The first step of the advice, if it fits. A command is never shortened, so that it works as printed. */
export function firstStep(
  [first]: readonly AdviceStep[],
  legs: Legs,
  columnsMax: number = STEP_COLUMNS_MAX,
): string | null {
  if (first === undefined) return null;
  const commands = first.text.slice(first.sentence.length);
  const step = printable(withShortNames(first.sentence, legs) + commands);
  return widthOf(step) <= columnsMax ? step : null;
}
