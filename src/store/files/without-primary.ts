/**
 * Finds the way on for an inactive mirror whose primary is lost, and which no leg in use can replace.
 * `activate` and `status` print the same one.
 */

import { type Advice, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import type { PlanInput } from '../../engine/activation/activation-plan.ts';
import { type FoundLeg, isProved, type LegJudgement } from '../../engine/identity/judge-leg.ts';
import { isMissing, recognizeLegs } from '../../engine/identity/recognize-legs.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import { wordForLeg } from '../../schema/leg-names.ts';
import { isUnfilled } from '../../schema/recorded-state.ts';
import { actionWithoutPrimary } from '../../status/lost-primary.ts';

export type KnownLegs = Pick<PlanInput, 'definition' | 'stateFile' | 'found' | 'offline'>;

/** A leg that was taken offline counts like any other. Empty if no leg at hand has data of the mirror. */
export function adviseWithoutPrimary(known: KnownLegs): Advice {
  const { name, legs, handleErrors } = known.definition;
  const present = legs.map((_, leg) => known.found[leg] ?? known.offline?.[leg] ?? null);
  const { stateFile, verdicts, outdated } = recognizeLegs(
    known.definition,
    known.stateFile,
    present,
  );
  if (stateFile === null || outdated.length > 0) return [];
  const survivors = stateFile.legs.flatMap((record, leg) =>
    leg !== stateFile.primary && hasMirrorData(present[leg], verdicts[leg])
      ? [{ leg, record }]
      : [],
  );
  const current = survivors.find(
    ({ leg, record }) =>
      !isUnfilled(record) && legs[leg]?.offline && verdicts[leg]?.kind === 'current',
  )?.leg;
  if (current !== undefined && handleErrors) {
    const sentence = `to continue with ${quoted(legs[current]?.path ?? '')}, which has missed no write: `;
    return [step(sentence, commandTo.clear(name, wordForLeg(known.definition.legs, current)))];
  }
  return actionWithoutPrimary(known.definition, stateFile.primary, survivors);
}

/** See `MirrorFacts.remains`. */
export async function findRemains(known: KnownLegs): Promise<number[] | undefined> {
  const { definition } = known;
  const { legs, uuid, sizeBytes, hasRun } = definition;
  const present = legs.map((_, leg) => known.found[leg] ?? known.offline?.[leg] ?? null);
  const { verdicts, outdated } = recognizeLegs(definition, known.stateFile, present);
  if (!hasRun || outdated.length > 0 || verdicts.some((one) => one?.kind === 'current')) return;
  const remains = legs.map(async (place, leg) => {
    const found = present[leg];
    if (isMissing(found) || (found?.label?.mirror ?? uuid) !== uuid) return [];
    const content = await openLeg({ ...place, lengthBytes: sizeBytes })
      .readContent()
      .catch(expected);
    return content instanceof MirrorError || content.kind !== 'empty' ? [leg] : [];
  });
  return (await Promise.all(remains)).flat();
}

/** A copy of a leg counts, and so does a leg that was written directly: `--source` accepts both. */
function hasMirrorData(found?: FoundLeg | null, verdict?: LegJudgement | null): boolean {
  if (!found || !verdict || isMissing(found)) return false;
  if (isProved(verdict)) return true;
  return !found.isEmpty && (verdict.kind === 'unproved' || verdict.kind === 'diverged');
}

/** Adds that advice to the error of the primary. */
export function withWayOn(error: MirrorError, known: KnownLegs): MirrorError {
  const last = adviseWithoutPrimary(known);
  if (last.length === 0) return error;
  // A new or longer file would not have the data.
  const ways = error.advice.filter(({ commands }) => commands[0]?.[0] !== 'truncate');
  return error.withHint([...ways, ...last]);
}

/** True for the refusal of an activation without `--source` whose primary does not have its data. */
export const isPrimaryBlank = ({ code }: MirrorError): boolean => code === 'CONFIRMATION_NEEDED';
