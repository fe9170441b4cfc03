/**
 * The owner follows one step of the advice. This runs all the others: it repeats the history up to each
 * state with advice, once for each step.
 */
import type { Machine } from '../machine/machine.ts';
import { judge, type Outcome } from './kinds.ts';
import { runHistory } from './run-history.ts';
import type { History } from './steps.ts';

/** A step with a limit leaves the machine in the middle of it, for the fault that follows. */
export const withLooks = ([layout, ...steps]: History): History => [
  layout,
  ...steps.flatMap((line) => (line.includes('|') ? line : [line, 'look'])),
];

/**
 * Returns the outcome of the history if it fails. Otherwise those of its steps of advice that are not in
 * `tried` yet, and adds them to it.
 */
export async function tryEveryAdvice(
  machine: Machine,
  plain: History,
  tried: Set<string>,
): Promise<Outcome[]> {
  const history = withLooks(plain);
  const [layout] = history;
  const { offers, failure } = await runHistory(machine, history);
  if (failure !== null) return [await judge(machine, history)];
  const looks = history.flatMap((line, at) => (line === 'look' ? [at] : []));
  const outcomes: Outcome[] = [];
  for (const [look, offered] of offers.entries()) {
    for (const { index, key } of offered.filter((one) => !tried.has(layout + one.key))) {
      tried.add(layout + key);
      outcomes.push(await judge(machine, [...history.slice(0, looks[look]), `try ${index}`]));
    }
  }
  return outcomes;
}
