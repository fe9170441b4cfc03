/**
 * Describes a mirror as the kernel must load it. dm-mirror has no state file: it copies the dirty
 * regions from its first leg to all others, and knows nothing of damage.
 */

import { command, step } from '../../core/advice.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { devicesOn } from '../../daemon/attach/attached-use.ts';
import type { LegDefinition, MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { isOutdatedSum } from '../../schema/trouble-record.ts';
import { admit } from '../../status/admit.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { readStatus } from '../status/read-status.ts';

/** The definition with the primary as its first leg. Throws USAGE, MIRROR_ACTIVE or LEG_NEEDED. */
export async function defineForKernel(mirror: MirrorAccess): Promise<MirrorDefinition> {
  const { name } = mirror;
  const definition = await mirror.definition();
  const refusal = `${name} cannot be handed to the kernel`;
  const remote = definition.legs.find(({ path }) => isNbdUri(path));
  if (remote !== undefined) {
    const message = `${refusal}: its leg ${remote.path} is remote`;
    throw new MirrorError('USAGE', message, { mirror: name }, 'dm-mirror needs local legs');
  }
  if (mirror.isActiveHere()) {
    const hint = [step('first: ', commandTo.deactivate(name))];
    throw new MirrorError('MIRROR_ACTIVE', `${refusal}: it is active`, { mirror: name }, hint);
  }
  const status = await readStatus(mirror);
  const facts = await (await mirror.store()).read();
  // It also fails for a leg that is missing or offline.
  const next = attempt(() => facts.predict('no'));
  const { answer, because } = admit('handToKernel', status);
  if (!next.ok || next.value.loss !== null || because.length > 0) {
    const message = `${refusal}, which would trust each leg: ${status.attention.status}`;
    const hint = [step('first follow the advice of: ', command`mirrorctl status ${name}`)];
    throw new MirrorError('LEG_NEEDED', message, { mirror: name }, hint);
  }
  if (answer !== 'allow') throw uncertainError(refusal, status);
  const { primary, blank, syncIntent } = next.value.plan;
  const first = definition.legs[primary] as LegDefinition;
  // The log does not say that a new leg lacks the clean regions, too.
  const hasNewLeg = blank.some((leg) => leg !== primary);
  const needsFullCopy = hasNewLeg || syncIntent === 'sync' || definition.logIntent === 'init';
  return {
    ...definition,
    legs: [first, ...definition.legs.filter((leg) => leg !== first)],
    // The kernel would repeat `nosync` at each resume, also for regions that a failed leg has missed.
    syncIntent: needsFullCopy ? 'sync' : null,
  };
}

/** The status has advice for a file that cannot be read, but none for an incident. */
function uncertainError(refusal: string, status: MirrorStatus): MirrorError {
  const { name, incidents, attention, advice } = status;
  const incident = incidents.find(isOutdatedSum);
  const cause = incident?.text ?? attention.status;
  const message = `${refusal}: it is not known whether its legs are equal and undamaged: ${cause}`;
  const accept = step('examine the data; to accept it: ', command`mirrorctl acknowledge ${name}`);
  return new MirrorError('LEG_NEEDED', message, { mirror: name }, incident ? [accept] : advice);
}

/** The loop device that shows a file from its first byte on; null: there is none. */
export function findLoopDevice(file: string): string | null {
  return devicesOn(file).find(({ offset }) => offset === 0)?.device ?? null;
}
