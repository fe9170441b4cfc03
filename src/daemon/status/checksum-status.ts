/** What the status of an active mirror says about its checksums and damaged blocks. */

import type { Attention, MirrorStatus } from '../../control/protocol/mirror-status.ts';
import { isRepairable } from '../../engine/checksums/judge-blocks.ts';
import type { MirrorError } from '../../errors.ts';
import { formatCount } from '../../sizes.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { EngineSnapshot } from '../worker/worker-messages.ts';
import {
  actionForDamage,
  formatBlocks,
  healingStoppedAttention,
  sumsFailedAttention,
} from './damage-problem.ts';
import type { StoreStatus } from './store-status.ts';

/** Null without checksums. */
export function checksumsOf(
  { name }: MirrorDefinition,
  { sums, damage }: EngineSnapshot,
  { sumsError: error = null }: StoreStatus,
): MirrorStatus['checksums'] {
  if (sums === null && error === null) return null;
  const failure = sums?.failure == null ? null : sumsFailedAttention(name, sums.failure).status;
  const { healedBlocks, outdatedBlocks, healingStopped } = damage;
  const problem = error === null ? failure : withoutSums(error);
  return {
    coveredBytes: sums?.coveredBytes ?? 0,
    healedBlocks,
    outdatedBlocks,
    healingStopped,
    problem,
  };
}

const withoutSums = ({ message }: MirrorError): string => `there are no checksums: ${message}`;

/** A problem that makes the mirror degraded; null: none. */
export function damageAttention(
  { name, legs: places }: MirrorDefinition,
  { sums, damage, legs }: EngineSnapshot,
  { sumsError: error = null }: StoreStatus,
): Attention | null {
  if (damage.healingStopped) return healingStoppedAttention(name);
  const damaged = legs.flatMap(({ damagedRanges }, leg) =>
    damagedRanges.length === 0 ? [] : [`${formatBlocks(damagedRanges)} on ${places[leg]?.path}`],
  );
  if (damaged.length > 0) {
    const status = `wrong data that is not repaired: ${damaged.join(', ')}`;
    return {
      status,
      action: actionForDamage(name, isRepairable(legs.map(({ damagedRanges }) => damagedRanges))),
    };
  }
  if (sums?.failure != null) return sumsFailedAttention(name, sums.failure);
  return error && { status: withoutSums(error), action: error.hint };
}

/** For a mirror that is healthy again; null: no block has failed its checksum, or its leg was accepted. */
export function healedAttention(
  { name, legs: places }: MirrorDefinition,
  { legs }: EngineSnapshot,
): Attention | null {
  const counts = legs.map(({ unacceptedErrors }) => unacceptedErrors);
  const index = counts.indexOf(Math.max(...counts));
  const count = counts[index] ?? 0;
  if (count === 0) return null;
  const blocks = count === 1 ? '1 block' : `${formatCount(count)} blocks`;
  return {
    status: `leg ${places[index]?.path} has had ${blocks} with wrong data; none is left`,
    action: `if that happens again, replace it: mirrorctl leg replace ${name} ${index} NEW`,
  };
}
