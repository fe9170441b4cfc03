/** The error of an activation that the setting `degraded` forbids, for both stores. */

import { retry, step } from '../core/advice.ts';
import { attempt, type MirrorError } from '../core/errors.ts';
import type { ActivationRequest } from '../daemon/activation-request.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { readSettings } from '../state-dir/settings-file.ts';
import { viewWith } from '../status/mirror-view.ts';
import { advise } from '../status/planner.ts';
import { type StartAlone, stepToStartAlone } from '../status/start-alone.ts';

/** `missingLeg`: why the leg cannot be used. */
export function degradedError(
  { paths, source, readOnly, logIntent, degraded }: ActivationRequest,
  definition: MirrorDefinition,
  missingLeg: MirrorError,
  start: StartAlone,
): MirrorError {
  const { advice } = missingLeg;
  const stored = attempt(() => readSettings(paths, definition).degraded);
  if (stored.ok && stored.value !== degraded) {
    if (start === 'lacks-source') return missingLeg;
    const other =
      stored.value === 'wait' || stored.value === 'no' ? 'use --degraded auto instead of' : 'omit';
    const way = step(`to start without that leg, ${other} --degraded ${degraded}`);
    return missingLeg.withHint([...advice, way]);
  }
  // A command of its own would lack these options.
  if (source !== null || readOnly !== null || logIntent !== null) {
    const overrule = retry(`to overrule the setting degraded=${degraded}`, ['--degraded', 'auto']);
    return missingLeg.withHint([...advice, overrule]);
  }
  const { action } = advise(viewWith(definition, { awaitsLeg: true }), advice);
  if (start === 'lacks-source') return missingLeg.withHint(action);
  return missingLeg.withHint(action.toSpliced(1, 0, stepToStartAlone(definition, degraded, start)));
}
