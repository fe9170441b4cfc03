/** All scenarios, for mirrors with their log in etcd. */
import { runScenarios } from './run-scenarios.ts';

await runScenarios('etcd');
