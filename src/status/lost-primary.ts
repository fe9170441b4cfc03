/**
 * The advice for a mirror whose only complete leg is lost. Any other leg may have data that exists nowhere
 * else, so the user chooses. No command has `--yes`, because its question names what would be overwritten.
 */

import { type Advice, type CommandWords, type Step, step } from '../core/advice.ts';
import { bytesIn, NO_BYTES } from '../core/byte-ranges.ts';
import { commandTo } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import { formatBytes } from '../core/sizes.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { isUnfilled, type LegRecord } from '../schema/recorded-state.ts';
import { LACKS } from './leg-problem.ts';

/** A leg that is at hand, and what the state file knows about it. */
export interface Survivor {
  readonly leg: number;
  readonly record: LegRecord;
}

/** `before`: what makes the mirror inactive. */
export function actionWithoutPrimary(
  { name, legs, sizeBytes }: MirrorDefinition,
  primary: number,
  survivors: readonly Survivor[],
  ...before: CommandWords[]
): Advice {
  const pathOf = (leg: number): string => quoted(legs[leg]?.path ?? '');
  const lookAt = ({ leg }: Survivor): Step =>
    step(
      `to look at ${pathOf(leg)}, until you deactivate the mirror: `,
      ...before,
      commandTo.activate(name, { readOnly: true, source: wordForLeg(legs, leg) }),
    );
  const isChoice = survivors.length > 1;
  const given = isChoice ? 'the other legs have' : `${pathOf(primary)} has`;
  const continueWith = ({ leg, record }: Survivor): Step =>
    step(
      `to give up what only ${given}, and continue with ${pathOf(leg)}, which ${formatLack(record, sizeBytes)}: `,
      ...before,
      commandTo.activate(name, { source: wordForLeg(legs, leg) }),
    );
  return [...(isChoice ? survivors.map(lookAt) : []), ...survivors.map(continueWith)];
}

/** The state file does not record how far a copy has got. */
function formatLack(record: LegRecord, sizeBytes: number): string {
  if (isUnfilled(record)) return `${LACKS.unfilled}, but may have recent writes`;
  if (record.missesSince === null) return 'is not known to have missed a write';
  const missedBytes = sizeBytes - bytesIn(record.intact ?? NO_BYTES);
  const extent =
    missedBytes > 0 && missedBytes < sizeBytes ? ` to at most ${formatBytes(missedBytes)}` : '';
  return `${LACKS.behind}${extent}`;
}
