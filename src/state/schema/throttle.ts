/** The speed limit of recovery and checks. */
import type { Reader } from '../../json-reader.ts';
import { amount, converted, JsonFault, nullable, object } from '../../json-reader.ts';

/** Null: no limit. */
export type Throttle = { readonly percent: number } | { readonly bytesPerSecond: number } | null;

const PERCENT_MAX = 100;

/** 0 would be a pause, for which there are separate requests. */
const positive: Reader<number> = converted(amount, (value, at) => {
  if (value === 0) throw new JsonFault(at, 'must be above 0');
  return value;
});

const percent: Reader<number> = converted(positive, (value, at) => {
  if (value > PERCENT_MAX) throw new JsonFault(at, `must be at most ${PERCENT_MAX}`);
  return value;
});

export const throttle: Reader<Throttle> = nullable((value, at) =>
  typeof value === 'object' && value !== null && 'percent' in value
    ? object({ percent })(value, at)
    : object({ bytesPerSecond: positive })(value, at),
);
