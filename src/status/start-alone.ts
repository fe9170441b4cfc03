/**
 * The advice for a mirror that the setting `degraded` keeps from starting, because a leg is missing. The error of
 * the activation, the status and the alerts all take it from here.
 */

import { type Advice, type Step, step } from '../core/advice.ts';
import { commandTo, operationsIn } from '../core/operation.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { Settings } from '../schema/settings/setting-table.ts';

/** What an activation with `--degraded auto` would do. `refused`: for another reason than the leg. */
export type StartAlone = 'starts' | 'lacks-source' | 'refused';

/** An administrator who names the source has decided which data counts, so only `degraded=no` still refuses. */
export const waitsForLegs = (degraded: Settings['degraded'], namesSource: boolean): boolean =>
  degraded === 'no' || (degraded === 'wait' && !namesSource);

export function stepToStartAlone(
  { name, log }: Pick<MirrorDefinition, 'name' | 'log'>,
  degraded: Settings['degraded'],
  start: 'starts' | 'refused',
): Step {
  const activate = commandTo.activate(name, { degraded: 'auto', dryRun: start === 'refused' });
  // A log in etcd knows of each machine that has served the mirror.
  const condition =
    log.type === 'etcd'
      ? ''
      : ', which is safe unless another machine has taken over with that leg';
  const forbidden = `degraded=${degraded} forbids a start without that leg`;
  return start === 'starts'
    ? step(`${forbidden}; to start alone${condition}: `, activate)
    : step(`${forbidden}; to see what else prevents one: `, activate);
}

/** Whether a plain activation would fail, so that only `advice` leads to a start. */
export function needsOptionsToStart(advice: Advice): boolean {
  return overrulesDegraded(advice) || operationsIn(...advice).some(({ source }) => source);
}

/** Whether `advice` starts the mirror without a leg, so that a plain activation would fail. */
export function overrulesDegraded(advice: Advice): boolean {
  // The second form is for a service; see state-dir/service-unit.ts.
  return operationsIn(...advice).some(
    ({ degraded, args }) => degraded || args?.includes('degraded=auto'),
  );
}
