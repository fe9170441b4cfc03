/** Runs seeds for `soak.ts` and small models for `orders.ts` in a thread. */
import { parentPort } from 'node:worker_threads';
import type { SeedRequest } from '../../simulator/run-seed.ts';
import { runSeed } from '../../simulator/run-seed.ts';
import { ModelChecker } from './model-checker.ts';
import { runCluster } from './run-cluster.ts';
import { LARGER_MODELS, SMALL_MODELS } from './small-models.ts';

/** A string is the name of a model, an array has seeds of several nodes on one log. */
parentPort?.on('message', (request: SeedRequest | string | number[]) => {
  if (Array.isArray(request))
    parentPort?.postMessage(request.flatMap((seed) => runCluster(seed) ?? []));
  else if (typeof request === 'string') parentPort?.postMessage(checkModel(request));
  else parentPort?.postMessage(runSeed(request));
});

function checkModel(name: string) {
  const [, model] = [...SMALL_MODELS, ...LARGER_MODELS].find(([other]) => other === name) ?? [];
  if (model === undefined) throw new TypeError(`unknown model: ${name}`);
  return new ModelChecker(model).check();
}
