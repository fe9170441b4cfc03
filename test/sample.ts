/** CI sets MIRRORCTL_SAMPLE=1 to stay within its time. CONTRIBUTING.md lists what that leaves out. */
const { MIRRORCTL_SAMPLE } = process.env;

export const IS_SAMPLE: boolean = MIRRORCTL_SAMPLE === '1';

/** The reason for skipping a test that the sample leaves out. */
export const notInSample: string | null = IS_SAMPLE ? 'needs MIRRORCTL_SAMPLE=0' : null;
