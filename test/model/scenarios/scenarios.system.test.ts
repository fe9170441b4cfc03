/** The scenarios in the model, and the proof that they leave out no command. */
import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/cli/command-table.ts';
import { COMBINATIONS, modelCombinations } from '../../scenarios/combinations.ts';
import { declareScenarios } from '../../scenarios/run-scenarios.ts';
import { Scene } from '../../scenarios/scene.ts';
import { ModelWorld } from './model-world.ts';

declareScenarios({
  combinations: COMBINATIONS,
  combinationsOf: (scenario) => (scenario.needsRealSystem ? [] : modelCombinations(scenario)),
  isAlsoReadOnly: () => true,
  createWorld: () => new ModelWorld(),
});

const TESTED_ELSEWHERE = [
  // By the scenarios that need a real system.
  /^(attach|detach) --(dry-run|mkfs)$/,
  /^activate --(listen|io|io-timeout|on|tls-psk|direct|write-back)$/,
  /^backup create --(before|after)$/,
  /^create --from-image$/,
  // What these do depends on neither the log nor the legs, so tests of their own suffice.
  / --(plain|progress|tui|no-tui|tls-certificates)$/,
  /^attach --(mount|partition|assume-blank|when-active|follow)$/,
  /^backup \w+ --(freeze|quiet|new-leg)$/,
  /^backup u?mount /,
  /^cluster /,
  /^create --mail$/,
  /^(create|import) --checksums-dir$/,
  /^import --(lvm|lv|read-write)$/,
  /^log \w+ --(?!dry-run)/,
];

test('each command with --dry-run was run, with each of its flags', async () => {
  const wanted: string[] = [];
  for (const { name, load } of COMMANDS) {
    const { changes, flags } = (await load()).command;
    if (changes)
      wanted.push(...['dry-run', ...Object.keys(flags)].map((one) => `${name} --${one}`));
  }
  const isCovered = (one: string) =>
    Scene.used.has(one) || TESTED_ELSEWHERE.some((pattern) => pattern.test(one));
  expect(wanted.filter((one) => !isCovered(one))).toEqual([]);
});
