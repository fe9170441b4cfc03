/**
 * The answer with which every status begins: what has happened, whether the data is safe, and one
 * step. status/safety.ts decides it, and status/verdict/ puts it into words.
 */

import type { Reader, ValueOf } from '../../core/json-reader.ts';
import {
  count,
  flag,
  listOf,
  nullable,
  object,
  oneOf,
  optional,
  text,
} from '../../core/json-reader.ts';

const stored = object({
  /**
   *   safe      each of `legs` has all data
   *   at-risk   nothing is known to be lost, but no leg that works is sure to have all data
   *   lost      some bytes cannot be read from any leg
   *   unknown   those who know do not answer, or the legs must be compared first
   */
  safety: oneOf('safe', 'at-risk', 'lost', 'unknown'),
  /** The indexes of the legs that have all data; empty unless it is safe. */
  legs: listOf(count),
  /** The fewest good copies of any byte; null: not known. */
  copies: nullable(count),
  /** Damage has left only so many bytes with `copies`, and all others have more. Otherwise absent. */
  affectedBytes: optional(count),
  /** Corruption was found, and no complete check has followed. Otherwise absent. */
  unchecked: optional(flag),
  /** The id of the problem that `text` names; null: none. */
  problem: nullable(text),
  /** The index of the leg that this problem concerns; null: none. */
  leg: nullable(count),
  /** The first sentence of `text`, without its full stop; empty if nothing has happened. */
  headline: text,
  /** `b.img is gone. One copy is left, on a.img.` */
  text,
  /** The first thing to do; empty if there is no problem. */
  step: text,
});
export type Verdict = Omit<ValueOf<typeof stored>, 'affectedBytes' | 'unchecked'> &
  Partial<Pick<ValueOf<typeof stored>, 'affectedBytes' | 'unchecked'>>;

export const verdict: Reader<Verdict> = stored;
