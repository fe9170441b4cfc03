/** All scenarios, for mirrors with a core log. */
import { runScenarios } from './run-scenarios.ts';

await runScenarios('core log');
