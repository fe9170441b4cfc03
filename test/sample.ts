/** CI sets MIRRORCTL_SAMPLE=1 to stay within its time. CONTRIBUTING.md lists what that leaves out. */
const { MIRRORCTL_SAMPLE } = process.env;

export const IS_SAMPLE: boolean = MIRRORCTL_SAMPLE === '1';
