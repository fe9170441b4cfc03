/** `npm run model -- --strict`: runs strict histories, and counts the kinds of their failures. */
import { Machine } from '../machine/machine.ts';
import { tryEveryAdvice, withLooks } from './every-advice.ts';
import { judge, type Outcome, shrink } from './kinds.ts';
import { KNOWN_FAILURES } from './known-failures.ts';
import { bundleStrictProgram } from './program.ts';
import { randomHistory } from './random-history.ts';

interface Options {
  readonly seed: string;
  readonly histories: string;
  readonly examples: string;
  readonly replay?: readonly string[];
}

const isKnown = (kind: string): boolean => KNOWN_FAILURES.some((known) => known.kind === kind);

const describe = ({ kind, message, history }: Outcome): string =>
  `${kind}\n    ${message.trim()}\n    ${history.join('; ')}`;

/** Returns true if each history passes, or fails with a known kind. */
export async function runStrictModel(options: Options, sources?: string): Promise<boolean> {
  const machine = new Machine(await bundleStrictProgram(sources));
  if (options.replay !== undefined) return await show(machine, options.replay);
  // Most errors are expected, and their stacks take long. --replay shows them.
  Error.stackTraceLimit = 0;
  const [first, count] = [Number(options.seed), Number(options.histories)];
  if (!Number.isInteger(first) || !Number.isInteger(count) || count < 1)
    throw new Error('--seed and --histories need whole numbers, and at least one history');
  const seedsByKind = new Map<string, number[]>();
  const tried = new Set<string>();
  for (let seed = first; seed < first + count; seed += 1) {
    const outcomes = await tryEveryAdvice(machine, randomHistory(seed), tried);
    const outcome = outcomes.find(({ kind }) => kind !== null);
    if (outcome?.kind == null) continue;
    const earlier = seedsByKind.get(outcome.kind) ?? [];
    seedsByKind.set(outcome.kind, [...earlier, seed]);
    if (!isKnown(outcome.kind) && earlier.length < Number(options.examples))
      console.log(`seed ${seed}, ${describe(await shrink(machine, outcome))}`);
  }
  console.log(`${tried.size} steps of advice were run, each in a state of its own`);
  printCounts(seedsByKind, first, count);
  return [...seedsByKind.keys()].every(isKnown);
}

function printCounts(seedsByKind: Map<string, number[]>, first: number, count: number): void {
  const failed = { known: 0, NEW: 0 };
  for (const kind of [...seedsByKind.keys()].sort()) {
    const [seeds, state] = [seedsByKind.get(kind), isKnown(kind) ? 'known' : 'NEW'] as const;
    failed[state] += seeds.length;
    const examples = seeds.slice(0, 3).join(', ');
    console.log(`${`${seeds.length}`.padStart(6)} ${state.padEnd(5)} ${kind}; seeds ${examples}`);
  }
  const { user, system } = process.cpuUsage();
  console.log(
    `seeds ${first} to ${first + count - 1}: ${count - failed.known - failed.NEW} passed, ` +
      `${failed.known} failed with known kinds, ${failed.NEW} with new ones, ` +
      `in ${Math.round((user + system) / 1e6)} s of processor time`,
  );
}

async function show(machine: Machine, histories: readonly string[]): Promise<boolean> {
  let hasPassed = true;
  for (const history of histories) {
    const transcript: string[] = [];
    const lines = /^\d+$/.test(history)
      ? withLooks(randomHistory(Number(history)))
      : history.split('; ');
    const outcome = await judge(machine, lines, transcript);
    console.log(transcript.join('\n'));
    if (outcome.kind === null) console.log('=> passed');
    else console.log(`=> ${isKnown(outcome.kind) ? 'known' : 'NEW'}: ${describe(outcome)}`);
    hasPassed &&= outcome.kind === null || isKnown(outcome.kind);
  }
  return hasPassed;
}
