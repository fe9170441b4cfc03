/**
 * Tries every order of events of the small models and crashes the mirror at every point: `npm run
 * orders`. Takes half an hour with MIRRORCTL_FULL=1; `--all` includes the largest model.
 *
 * Prints the numbers of orders, crashes and distinct crash images. Exits with 1 after a violation,
 * or if an order was not tried.
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import { formatRun } from '../../simulator/shrink.ts';
import { IS_SAMPLE } from '../sample.ts';
import type { ModelReport } from './model-checker.ts';
import { LARGER_MODELS, LARGEST_MODEL, SMALL_MODELS } from './small-models.ts';

const { values } = parseArgs({ options: { all: { type: 'boolean', default: false } } });
/** It takes as long as all other small models. Two of them have its writes, and its error, during recovery. */
const COMBINED_MODEL = 'two writes during recovery, one error';
const largestFirst = [...(IS_SAMPLE ? [] : LARGER_MODELS), ...SMALL_MODELS].map(([name]) => name);
const names = largestFirst.filter(
  (name) => values.all || name !== (IS_SAMPLE ? COMBINED_MODEL : LARGEST_MODEL),
);
const totals = { models: 0, runs: 0, crashes: 0, distinct: 0, untried: 0 };
const startedAt = Date.now();
let failures = 0;

async function checkModels(): Promise<void> {
  const worker = new Worker(new URL('./worker.ts', import.meta.url));
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const { promise, resolve, reject } = Promise.withResolvers<ModelReport>();
    worker.once('message', resolve).once('error', reject);
    worker.postMessage(name);
    const report = await promise;
    worker.off('error', reject);
    addReport(name, report);
  }
  await worker.terminate();
}

function addReport(name: string, { runs, crashes, distinct, untried, failure }: ModelReport): void {
  console.log(`${name}: ${runs} orders, ${crashes} crashes, ${distinct} crash images`);
  totals.models += 1;
  totals.runs += runs;
  totals.crashes += crashes;
  totals.distinct += distinct;
  totals.untried += untried;
  if (failure !== null) {
    console.log(`FAILED ${formatRun({ events: failure.events, failure: failure.message })}\n`);
  }
  if (failure !== null || untried > 0) failures += 1;
}

await Promise.all(Array.from({ length: availableParallelism() }, checkModels));
const seconds = ((Date.now() - startedAt) / 1_000).toFixed(0);
console.log(
  `${totals.models} models: ${totals.runs} orders, ${totals.crashes} crashes, ` +
    `${totals.distinct} crash images; ${totals.untried} orders not tried; ${seconds} s; ${failures} failed`,
);
process.exitCode = failures === 0 ? 0 : 1;
