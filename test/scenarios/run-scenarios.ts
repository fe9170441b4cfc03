/**
 * Declares a test for each scenario in each of its combinations. It passes if the scenario runs to its
 * end, or meets exactly the limit that refusals.ts lists for it. In both cases the data must be
 * intact.
 *
 * The scenarios of a combination use one mirror, one after the other, because starting daemons and
 * servers takes most of the time. After a failure the next one gets a new mirror.
 */
import { afterAll, describe, expect, test } from 'vitest';
import { type Combination, listedAnswer, nameOf } from './combinations.ts';
import { LimitMet } from './limits.ts';
import { declareReadOnly } from './read-only.ts';
import { SCENARIOS, type Scenario } from './scenarios.ts';
import { Scene } from './scene.ts';
import type { Setting } from './setting.ts';
import { holds } from './setting.ts';
import type { World } from './world.ts';

interface Plan {
  readonly combinations: readonly Combination[];
  combinationsOf(scenario: Scenario): readonly Combination[];
  /** True if the tests of read-only.ts run in this combination of an active mirror. */
  isAlsoReadOnly(combination: Combination): boolean;
  createWorld(): World;
  /** Why none of them can run on this machine. */
  readonly unless?: string | null;
}

export function declareScenarios(plan: Plan): void {
  const { unless = null } = plan;
  const chosen = new Map(SCENARIOS.map((one) => [one, plan.combinationsOf(one)]));
  for (const combination of plan.combinations) {
    const { setting, hasChecksums } = combination;
    const createScene = () => new Scene(plan.createWorld(), setting, hasChecksums);
    const scenarios = SCENARIOS.filter((one) => chosen.get(one)?.includes(combination));
    if (scenarios.length > 0)
      describe(nameOf(combination), () => declareTests(scenarios, setting, createScene, unless));
    const hasDaemon = holds('active', setting) && listedAnswer('create', setting) === null;
    if (hasDaemon && plan.isAlsoReadOnly(combination))
      describe(`${nameOf(combination)}, read-only`, () => declareReadOnly(createScene, unless));
  }
}

function declareTests(
  scenarios: readonly Scenario[],
  setting: Setting,
  createScene: () => Scene,
  unless: string | null,
): void {
  let scene: Scene | null = null;
  const close = async () => {
    await scene?.world.close();
    scene = null;
  };
  afterAll(close);
  for (const scenario of scenarios) {
    const reason = unless ?? scenario.unless ?? null;
    test(scenario.name, async ({ skip, onTestFailed }) => {
      if (reason !== null) skip(reason);
      onTestFailed(close);
      scene ??= createScene();
      await play(scenario, scene, setting);
    });
  }
}

async function play(scenario: Scenario, scene: Scene, setting: Setting): Promise<void> {
  const { name, replacesMirror, run } = scenario;
  let met: LimitMet | null = null;
  try {
    await scene.prepare(name, replacesMirror);
    await run(scene);
  } catch (error) {
    // A limit counts only for the command after which the scenario is named.
    const isOwn = error instanceof LimitMet && isCommand(name, error.line);
    if (!isOwn) throw error;
    met = error;
  }
  const where = `refusals.ts, for ${met?.message ?? name}\n`;
  expect(met?.answer ?? null, where).toBe(listedAnswer(name, setting));
  if (listedAnswer('create', setting) === null) await scene.verify();
  // The end of the test would also do it, but ignore a failure.
  if (scene.is('inactive')) await scene.deactivate();
}

function isCommand(name: string, line: string): boolean {
  const words = line.split(/[ :=]/);
  return name.split(' ').every((word) => words.includes(word));
}
