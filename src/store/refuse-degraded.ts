/** The error of an activation with `degraded=no` that lacks a leg, for both stores. */

import { retry, step } from '../core/advice.ts';
import { attempt, type MirrorError } from '../core/errors.ts';
import type { ActivationRequest } from '../daemon/activation-request.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { readSettings } from '../state-dir/settings-file.ts';
import { type StartAlone, withStartAlone } from '../status/start-alone.ts';

/** `missingLeg`: why the leg cannot be used. */
export function degradedError(
  { paths, source, readOnly, logIntent }: ActivationRequest,
  definition: MirrorDefinition,
  missingLeg: MirrorError,
  start: StartAlone,
): MirrorError {
  const { advice } = missingLeg;
  const stored = attempt(() => readSettings(paths, definition).degraded);
  if (stored.ok && stored.value !== 'no') {
    if (start === 'lacks-source') return missingLeg;
    return missingLeg.withHint([...advice, step('to start without that leg, omit --degraded no')]);
  }
  // A command of its own would lack these options.
  if (source !== null || readOnly !== null || logIntent !== null) {
    const overrule = retry('to overrule the setting degraded=no', ['--degraded', 'auto']);
    return missingLeg.withHint([...advice, overrule]);
  }
  return missingLeg.withHint(withStartAlone(definition, advice, start));
}
