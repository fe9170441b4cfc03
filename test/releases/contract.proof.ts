/** Compares the current build with each release, with a process for each command line. */
import { MIRRORCTL } from '../end-to-end/scratch-mirror.ts';
import { IS_SAMPLE } from '../sample.ts';
import { SCENES } from './contract-scenes.ts';
import { buildAt } from './contract-session.ts';
import { testScenes } from './contract-suite.ts';

// contract.test.ts plays the scenes that are not slow.
const scenes = SCENES.filter(({ isSlow }) => isSlow === true || !IS_SAMPLE);
testScenes(buildAt(MIRRORCTL), scenes);
