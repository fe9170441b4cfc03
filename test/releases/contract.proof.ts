/** Compares the current build with each release, with a process for each command line. */
import { MIRRORCTL } from '../end-to-end/scratch-mirror.ts';
import { SCENES } from './contract-scenes.ts';
import { buildAt } from './contract-session.ts';
import { testScenes } from './contract-suite.ts';

testScenes(buildAt(MIRRORCTL), SCENES);
