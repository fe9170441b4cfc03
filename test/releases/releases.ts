import { IS_SAMPLE } from '../sample.ts';

/** The released commits, oldest first. */
export const RELEASES = ['1c6773b', '1320e6c', 'e05e2fd', 'f32511bf', 'af6a96fa'] as const;
export type Release = (typeof RELEASES)[number];

/** `first` and the later ones. */
export const releasesSince = (first: Release): Release[] => RELEASES.slice(RELEASES.indexOf(first));

/** The same in the full run; otherwise only `first` and the newest release. */
export const sampleSince = (first: Release): Release[] =>
  releasesSince(first).filter((one) => !IS_SAMPLE || one === first || one === RELEASES.at(-1));
