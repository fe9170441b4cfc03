/** What an activation, or a change that takes in a disk, gives up. */

import type { ActivationPlan } from '../engine/activation/activation-plan.ts';
import { type Answer, lossIn } from '../engine/changes/last-copy.ts';
import type { ContentLoss } from '../legs/examine-legs.ts';
import { formatPlace, type LegPlace, type MirrorDefinition } from '../schema/definition.ts';
import { type Loss, lossOf } from '../schema/loss.ts';

export const lossOfContents = (contents: readonly ContentLoss[]): Loss =>
  contents.map(({ place, found }) => lossOf('content', formatPlace(place), [], found.identity));

/** `contents`: of the legs that are present and overwritten. A leg that is away is not among them. */
export function lossOfActivation(
  definition: MirrorDefinition,
  plan: ActivationPlan,
  answer: Answer<'activate'>,
  contents: readonly ContentLoss[],
  dropsClients: boolean,
): Loss {
  const { primary, isNamed, verdicts, stateFile, overruled = [] } = plan;
  const isUpToDate =
    verdicts[primary]?.kind === 'current' && stateFile?.legs[primary]?.missesSince === null;
  const isInDoubt = !isUpToDate || plan.isSourceAmbiguous || overruled.length > 0;
  const source = formatPlace(definition.legs[primary] as LegPlace);
  return [
    ...lossIn(definition, answer),
    ...lossOfContents(contents),
    // Each verdict has its own question, so the answer to one does not cover another.
    ...(isNamed && isInDoubt ? [lossOf('newer-writes', source, [], verdicts[primary]?.kind)] : []),
    ...(dropsClients ? [lossOf('clients')] : []),
  ];
}
