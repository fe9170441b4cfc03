/**
 * The commands with which the administrator waits for a copy. `wait --until in-sync` alone would
 * never return while recovery is paused, or while a leg is out that recovery cannot fill.
 */

import type { CommandWords } from '../../core/advice.ts';
import { commandTo } from '../../core/operation.ts';
import type { MirrorDefinition } from '../definition.ts';
import type { MirrorStatus } from './mirror-status.ts';

type Definition = Pick<MirrorDefinition, 'name' | 'readOnly' | 'legs'>;
type Status = Pick<MirrorStatus, 'active' | 'recovery' | 'legs'>;

export const commandToActivate = ({ name, readOnly }: Definition): CommandWords =>
  commandTo.activate(name, { readWrite: readOnly });

/** What must be done before recovery copies anything; empty if it does so already. */
export function commandsToStartCopy(definition: Definition, status: Status): CommandWords[] {
  if (!status.active) return [commandToActivate(definition)];
  return status.recovery.paused ? [commandTo.resume(definition.name)] : [];
}

/** `works`: for each leg, whether recovery can write to it. One that is being replaced needs no copy. */
export function commandToAwaitCopy(
  { name, legs }: Definition,
  works: readonly boolean[],
): CommandWords {
  const hasLegOut = legs.some(({ stage }, leg) => !works[leg] && stage !== 'leaving');
  return commandTo.wait(name, hasLegOut ? 'idle' : 'in-sync');
}

export function commandsToFinishCopy(definition: Definition, status: Status): CommandWords[] {
  // After each change, a remote leg is connected again.
  const works = status.legs.map(
    (leg) => leg.works !== false || (leg.fault === 'disconnected' && !leg.connection?.problem),
  );
  return [...commandsToStartCopy(definition, status), commandToAwaitCopy(definition, works)];
}
