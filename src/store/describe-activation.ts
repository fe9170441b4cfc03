/** Tells the administrator what an activation copies, and without which legs it starts. */

import type { MirrorError } from '../core/errors.ts';
import { type ActivationPlan, describePlan } from '../engine/activation/activation-plan.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { describePartial } from '../schema/partial-leg.ts';

/** Returns the lines to print. `missing`: for each leg that is left out, the reason. */
export function describeActivation(
  definition: MirrorDefinition,
  plan: ActivationPlan,
  isReadOnly: boolean,
  missing: ReadonlyMap<number, MirrorError>,
  hasSums = false,
): string[] {
  const suffix =
    definition.readOnly && !isReadOnly
      ? '; no longer read-only: this and later activations write to legs and log'
      : '';
  return [
    ...(plan.overruled ?? []).map((text) => `${definition.name}: ${text}`),
    ...(isReadOnly && plan.isSourcePartial
      ? [`${definition.name}: ${describePartial(plan.sourcePath)}`]
      : []),
    `${describePlan({ definition }, plan, isReadOnly, hasSums)}${suffix}`,
    ...[...missing.values()].map(({ message }) => `${definition.name}: degraded: ${message}`),
  ];
}
