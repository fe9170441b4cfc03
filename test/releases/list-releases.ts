/** Prints the releases from which `.ci/run upgrades` upgrades. */
import { RELEASES, sampleSince } from './releases.ts';

console.log(sampleSince(RELEASES[0]).join('\n'));
