/**
 * What to do about a problem or an error, as values. `formatAdvice` puts them into words:
 *
 *   [step('put it back'), step('to replace it: ', command`mirrorctl leg replace ${name} 1 NEW`)]
 *   put it back; to replace it: mirrorctl leg replace m0 1 NEW
 */

import { quoted } from './printable.ts';

/** A placeholder stands for a value that the user supplies. */
export type Word = string | { readonly placeholder: string };
/** A program and its arguments, unquoted. */
export type CommandWords = readonly Word[];

export interface Step {
  /** The text before the commands, with its punctuation. */
  readonly sentence: string;
  /** Each one runs if the one before has succeeded. */
  readonly commands: readonly CommandWords[];
  /** The text between the commands, if it is not ` && `. */
  readonly separator?: string | undefined;
  /** The command that has failed is to be repeated, with these further options. */
  readonly retryWith?: readonly Word[] | undefined;
  /** The step gives up the present data, and returns to the last backup. */
  readonly returnsToBackup?: boolean | undefined;
}

/** Mostly alternatives, the best one first. */
export type Advice = readonly Step[];

/** A problem, and what to do about it. */
export interface Attention {
  readonly status: string;
  readonly action: Advice;
}

/** A word of the template in capitals is a placeholder. A value is one word, whatever it contains. */
export function command(
  template: TemplateStringsArray,
  ...values: readonly (string | number | readonly Word[])[]
): CommandWords {
  return template.flatMap((part, index) => {
    const words = part.match(/\S+/g) ?? [];
    const value = values[index] ?? [];
    return [
      ...words.map((word) => (/^[A-Z]+$/.test(word) ? { placeholder: word } : word)),
      ...(typeof value === 'object' ? value : [String(value)]),
    ];
  });
}

export function step(sentence: string, ...commands: readonly CommandWords[]): Step {
  return { sentence, commands };
}

/** `SENTENCE, add OPTIONS`, or without options `SENTENCE, then try again`. */
export function retry(sentence: string, options: readonly Word[] = []): Step {
  return { sentence, commands: [], retryWith: options };
}

/** `SENTENCE, add --yes` */
export const confirm = (sentence = 'to confirm'): Step => retry(sentence, ['--yes']);

/** For a reader who has not typed the command: `SENTENCE, add OPTIONS` becomes a whole command. */
export function withRetriesAs(
  advice: Advice,
  commandWith: (options: readonly Word[]) => CommandWords,
): Advice {
  return advice.map((way) =>
    way.retryWith?.length ? step(`${way.sentence}: `, commandWith(way.retryWith)) : way,
  );
}

/** A text becomes one step without commands. */
export function toAdvice(hint: string | Advice): Advice {
  if (typeof hint !== 'string') return hint;
  return hint === '' ? [] : [step(hint)];
}

/** Puts `words` before the sentence of the first step. */
export function prefixed(words: string, [first, ...others]: Advice): Advice {
  return first === undefined ? [] : [{ ...first, sentence: words + first.sentence }, ...others];
}

const formatWords = (words: readonly Word[]): string =>
  words.map((word) => (typeof word === 'string' ? quoted(word) : word.placeholder)).join(' ');

export function formatStep({ sentence, commands, separator = ' && ', retryWith }: Step): string {
  if (retryWith === undefined) return sentence + commands.map(formatWords).join(separator);
  return `${sentence}, ${retryWith.length === 0 ? 'then try again' : `add ${formatWords(retryWith)}`}`;
}

export const formatAdvice = (advice: Advice): string => advice.map(formatStep).join('; ');
