/** Sets of legs as bit masks. */
import type { LegIndex } from '../core/units.ts';

/** Bit i stands for leg i. */
export type LegMask = number & { readonly legMask: unique symbol };

export const NO_LEGS = 0 as LegMask;
export const maskOf = (leg: LegIndex): LegMask => (1 << leg) as LegMask;
export const maskOfLegs = (legs: readonly LegIndex[]): LegMask =>
  legs.reduce<LegMask>((mask, leg) => union(mask, maskOf(leg)), NO_LEGS);
export const allLegs = (legCount: number): LegMask => ((1 << legCount) - 1) as LegMask;
export const has = (mask: LegMask, leg: LegIndex): boolean => (mask & (1 << leg)) !== 0;
export const without = (mask: LegMask, other: LegMask): LegMask => (mask & ~other) as LegMask;
export const union = (mask: LegMask, other: LegMask): LegMask => (mask | other) as LegMask;
export const intersection = (mask: LegMask, other: LegMask): LegMask => (mask & other) as LegMask;
export const hasSeveral = (mask: LegMask): boolean => (mask & (mask - 1)) !== 0;

/** The lowest leg of a mask that is not empty. */
export const lowestLeg = (mask: LegMask): LegIndex => (31 - Math.clz32(mask & -mask)) as LegIndex;

/** The legs of `mask`, lowest index first. */
export function legsOf(mask: LegMask): LegIndex[] {
  const legs: LegIndex[] = [];
  for (let leg = 0; mask >> leg !== 0; leg += 1) {
    if ((mask & (1 << leg)) !== 0) legs.push(leg as LegIndex);
  }
  return legs;
}

/** `mask` in the next table, in which leg i was leg `known[i]`; null if it is new. */
export const movedLegs = (mask: LegMask, known: readonly (LegIndex | null)[]): LegMask =>
  maskOfLegs(
    known.flatMap((old, leg) => (old !== null && has(mask, old) ? [leg as LegIndex] : [])),
  );

export const maskWhere = (legCount: number, holds: (leg: LegIndex) => boolean): LegMask =>
  maskOfLegs(legsOf(allLegs(legCount)).filter(holds));
