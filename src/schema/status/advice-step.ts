/** A step of advice (core/advice.ts) as a status reports it. */

import { type Advice, formatStep, type Step, type Word } from '../../core/advice.ts';
import type { Reader, ValueOf } from '../../core/json-reader.ts';
import { flag, listOf, nullable, object, optional, text } from '../../core/json-reader.ts';
import { withMirror } from '../../core/operation.ts';

const placeholder = object({ placeholder: text });
const word: Reader<Word> = (value, at) =>
  typeof value === 'string' ? value : placeholder(value, at);

/** The steps of an error, as a daemon sends them. */
export const adviceReader = listOf(
  object<Step>({
    sentence: text,
    commands: listOf(listOf(word)),
    separator: optional(text),
    retryWith: optional(listOf(word)),
    returnsToBackup: optional(flag),
  }),
);

const adviceStep = object({
  /** The whole step in words. */
  text,
  /**
   * The words after `mirrorctl` of the first of `commands`, with the empty string for a placeholder.
   * Null: there is none, or the step needs another program.
   */
  command: nullable(listOf(text)),
  /** The start of `text`, up to the commands. */
  sentence: text,
  /** With the names of their programs. The step is done when all of them have run, in this order. */
  commands: listOf(listOf(word)),
  returnsToBackup: optional(flag),
});
export type AdviceStep = Omit<ValueOf<typeof adviceStep>, 'returnsToBackup'> &
  Pick<Step, 'returnsToBackup'>;

export const adviceSteps = listOf<AdviceStep>(adviceStep);

export function describeAdvice(advice: Advice): readonly AdviceStep[] {
  return advice.map((step) => {
    const [text, { commands, returnsToBackup }] = [formatStep(step), step];
    const [first] = commands.every(([program]) => program === 'mirrorctl') ? commands : [];
    const command = first?.slice(1).map((one) => (typeof one === 'string' ? one : '')) ?? null;
    const sentence = commands.length === 0 ? text : step.sentence;
    return { text, command, sentence, commands, ...(returnsToBackup && { returnsToBackup }) };
  });
}

/** For the stored advice of a mirror that may have been renamed since. */
export const adviceForMirror = (
  steps: readonly AdviceStep[],
  mirror: string,
): readonly AdviceStep[] =>
  describeAdvice(
    steps.map((one) => ({
      ...one,
      commands: one.commands.map((words) => withMirror(words, mirror)),
    })),
  );
