/**
 * A change of a mirror as a request, and its plan as the daemon or, offline, the command line
 * computes it.
 */

import type { ValueOf } from '../../../core/json-reader.ts';
import {
  count,
  flag,
  listOf,
  nullable,
  object,
  oneOf,
  optional,
  text,
} from '../../../core/json-reader.ts';
import type { MirrorChange } from '../../../engine/changes/change-rules.ts';
import { type Loss, lossReader } from '../../../schema/loss.ts';

export interface ChangeRequest {
  readonly change: MirrorChange;
  /** Image files that are too short for the new size may be extended. */
  readonly growLegs: boolean;
  /** The path of a leg that does not exist yet and counts as empty. Such a plan is never applied. */
  readonly newFile?: string | undefined;
  /** The `losses` of the confirmed plan. The change is refused if it would now lose more. */
  readonly confirmed?: Loss | undefined;
  /** The `loss` of that plan, which is compared instead if either process runs 0.9.0. */
  readonly acceptedLoss?: string | null | undefined;
}

const plannedLeg = object({
  path: text,
  offsetBytes: count,
  /** See `LegStage`; null unless the leg is being added or replaced. */
  stage: nullable(oneOf('joining', 'leaving')),
});
export type PlannedLeg = ValueOf<typeof plannedLeg>;

/** An image file that is extended to `sizeBytes`. */
const lengthenedFile = object({ path: text, sizeBytes: count });
export type LengthenedFile = ValueOf<typeof lengthenedFile>;

export const changePlan = object({
  /** The legs after the change, in the order of the definition. */
  legs: listOf(plannedLeg),
  /** Index in `legs`. */
  primary: count,
  readPolicy: text,
  sizeBytes: count,
  regionCount: count,
  /** What recovery copies after the change, from which leg, and why. */
  copyRegions: count,
  copyBytes: count,
  sourcePath: text,
  reason: text,
  lengthens: listOf(lengthenedFile),
  /** The data that would be lost, as a sentence without full stop; null if none. */
  loss: nullable(text),
  /** The same as a value. */
  losses: optional(lossReader),
  /** The added leg was not written since the mirror removed it, so it holds only old data of it. */
  isFormerLeg: flag,
  /**
   * The leg that is taken offline or removed is in sync in every region. Null: the change is another
   * one, or several machines stop writing to the leg at different times.
   */
  isCompleteCopy: nullable(flag),
});
export type ChangePlan = Omit<ValueOf<typeof changePlan>, 'losses'> & {
  readonly losses?: Loss | undefined;
};
