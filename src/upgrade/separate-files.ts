/**
 * Up to 0.9.0 the definition, the state and the report of the check were three files, joined by the paths of
 * the legs. While paths changed, the definition named each leg's state by `recordUuid`, or the state had a leg
 * at both paths.
 */

import { listOf, object, optional, text } from '../core/json-reader.ts';
import { isSameLeg, type LegPlace } from '../schema/definition.ts';
import type { StateFile } from '../schema/recorded-state.ts';
import { anyObject, type Document } from './versioned.ts';

/** For each leg of NAME.json. */
export const recordUuids = object({ legs: listOf(object({ recordUuid: optional(text) })) });

export function withoutRecordUuids(definition: Document): Document {
  const { legs: named } = definition;
  if (!Array.isArray(named)) return definition;
  const legs = named.map((leg, index) => {
    const { recordUuid: _, ...rest } = anyObject(leg, `legs[${index}]`);
    return rest;
  });
  return { ...definition, legs };
}

/** For each of `places`, its index in the legs of the state file; null if it has none. */
export function joinLegs(
  { legs }: StateFile,
  places: readonly LegPlace[],
  named: ReturnType<typeof recordUuids> | null,
): (number | null)[] {
  const uuids = named?.legs.map(({ recordUuid }) => recordUuid) ?? [];
  return places.map((place, leg) => {
    const own = legs.findIndex(({ uuid }) => uuid === uuids[leg]);
    const atPlace = legs.findIndex((one) => !uuids.includes(one.uuid) && isSameLeg(one, place));
    return [own, atPlace].find((index) => index >= 0) ?? null;
  });
}
