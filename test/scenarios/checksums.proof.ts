/** All scenarios, for mirrors with checksums. */
import { test } from 'vitest';
import { IS_SAMPLE } from '../sample.ts';
import { runScenarios } from './run-scenarios.ts';
import { SCENARIOS } from './scenarios.ts';
import { holds, SETTINGS } from './setting.ts';

if (IS_SAMPLE) test.skip('the scenarios with checksums run with MIRRORCTL_SAMPLE=0', () => {});
else
  await runScenarios(
    SCENARIOS,
    SETTINGS.filter((setting) => !holds('etcd', setting)),
    true,
  );
