/** One word and a colour for the condition of a mirror, the same on every screen. */

import type { MirrorError } from '../core/errors.ts';
import { widthOf } from '../core/text-width.ts';
import type { EngineEvent } from '../schema/event.ts';
import type { LegStatus, MirrorStatus } from '../schema/status/mirror-status.ts';
import { formatInactive } from '../status/format-activity.ts';
import { unknownVerdict } from '../status/verdict/verdict-words.ts';
import type { Meaning } from './ink-colours.ts';
import { onlyRecovers } from './watch/mirror-watch.ts';

export interface Condition {
  readonly text: string;
  readonly meaning: Meaning;
}

/** `isInactive`: its files say so. A daemon that does not answer may still be active. */
export function conditionOf(
  status: MirrorStatus,
  isInactive = false,
): Condition & { readonly word: string } {
  const { health, activity } = status;
  const word = health.toUpperCase();
  const parts = [word, ...(activity === 'idle' ? [] : [activity])];
  return {
    word,
    text: [...parts, ...(isInactive ? [formatInactive(status)] : [])].join(', '),
    meaning: MEANING_OF[health],
  };
}

/** Changes when there is something new to say of the mirror, but not with its counts and times. */
export function gistOf({ problems, verdict, legs, advice }: MirrorStatus): string {
  const states = legs.map(({ state, cause }) => [state, cause]);
  return JSON.stringify([problems, verdict.safety, states, advice.map(({ commands }) => commands)]);
}

/** The colour of the sentence that says whether the data is safe. */
export function meaningOfVerdict(status: MirrorStatus): Meaning {
  const { safety, step } = status.verdict;
  if (safety === 'lost' || safety === 'at-risk' || status.health === 'failed') return 'bad';
  if (safety === 'unknown') return 'warning';
  return onlyRecovers(status) ? 'accent' : step === '' ? 'good' : 'warning';
}

/** That sentence if no status can be read. An error may have a short form for it. */
export function verdictOfFailure(
  { message, facts }: Pick<MirrorError, 'message' | 'facts'>,
  width: number,
): string {
  const { headline = message } = facts;
  const { text } = unknownVerdict(String(headline));
  return widthOf(text) <= width ? text : unknownVerdict('The status cannot be read').text;
}

const MEANING_OF: Readonly<Record<MirrorStatus['health'], Meaning>> = {
  ok: 'good',
  degraded: 'warning',
  failed: 'bad',
  unknown: 'faint',
};

/** A change of health has the colour of the new health. */
export function meaningOfEvent({ event, kind, fields: { health } }: EngineEvent): Meaning | null {
  if (event === 'health-changed' && health === 'degraded') return MEANING_OF.degraded;
  return kind === 'plain' ? null : kind;
}

export function meaningOfLeg({ works, fault, state }: LegStatus): Meaning {
  if (fault === null) return works ? 'good' : 'faint';
  return state === 'alive' ? 'warning' : 'bad';
}
