/** How much the tests try, and which random inputs. */
const { MIRRORCTL_FULL, MIRRORCTL_SEED = '1' } = process.env;

/** MIRRORCTL_FULL=1 raises the numbers of seeds, kills and repetitions, and changes nothing else. */
export const IS_SAMPLE: boolean = MIRRORCTL_FULL !== '1';

export const SEED: number = Number(MIRRORCTL_SEED);

/** The time limit of a test that gets `sampleMs` in the usual run. Repetitions take longer. */
export const timeLimitOf = (sampleMs: number): number => (IS_SAMPLE ? sampleMs : 10 * sampleMs);
