/** Words a diagnosis: the verdict, and the text and the advice of the most urgent problem that has some. */

import { type Advice, type Attention, formatAdvice, prefixed, step } from '../core/advice.ts';
import { commandTo, operationsIn } from '../core/operation.ts';
import { formatBytes } from '../core/sizes.ts';
import { formatDisk } from '../schema/health-record.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { describeAdvice } from '../schema/status/advice-step.ts';
import { OUTDATING, PROBLEM_IDS, PROBLEMS, type ProblemId } from '../schema/status/diagnosis.ts';
import type { MirrorStatus } from '../schema/status/mirror-status.ts';
import { stepToBackup, withWayToBackup } from './backup-advice.ts';
import type { Diagnosis } from './diagnose.ts';
import { withUnverified } from './graded-blocks.ts';
import { viewOf } from './mirror-view.ts';
import type { Observation } from './observation.ts';
import { advise } from './planner.ts';
import { quietHeadline, STEP_FOR_TWO_VERSIONS, withInjectedFaults } from './problem-texts.ts';
import { PROBLEM_WORDS } from './problem-words.ts';
import { mayOmittedLegHelp, type RiskCause, type Safety } from './safety.ts';
import { withTakenPath } from './taken-path.ts';
import {
  firstStep,
  NOT_KNOWN,
  type ProblemText,
  type SafetyWords,
  wordVerdict,
} from './verdict/verdict-words.ts';

export const RISKS: Readonly<Record<RiskCause, string>> = {
  rollback: 'Data is at risk: it is half old, half new.',
  deleted: 'Data is at risk: only the daemon has it.',
  incomplete: 'Data is at risk: no good leg has it all.',
  differing: 'Data is at risk: any leg may be wrong.',
  diverged: 'Data is at risk: there are two versions.',
  unverified: 'Data is at risk: some of it is unverified.',
};

const NO_TEXT: Attention = { status: '', action: [] };

export function present(
  seen: Observation,
  { problems, safety, copies }: Diagnosis,
): Pick<MirrorStatus, 'verdict' | 'attention' | 'advice'> {
  const { legs } = seen.definition;
  const [problem, shown] = describeMostUrgent(seen, problems, safety);
  const { attention, advice } = wordAttention(withInjectedFaults(seen, shown));
  const usual = problem === null ? quietHeadline(seen) : PROBLEM_WORDS[problem].headline;
  const isDiverged = seen.legs[shown.leg ?? -1]?.fault === 'diverged';
  const next = isDiverged ? STEP_FOR_TWO_VERSIONS : chooseStep(advice, legs, problem, shown.step);
  const news = { problem, headline: shown.headline ?? usual, leg: shown.leg, step: next };
  return { verdict: wordVerdict(news, wordSafety(safety, copies), legs), attention, advice };
}

export function wordAttention({
  status,
  action,
}: Attention): Pick<MirrorStatus, 'attention' | 'advice'> {
  return { attention: { status, action: formatAdvice(action) }, advice: describeAdvice(action) };
}

/** It stands before the steps that give the bytes up. */
function withOmittedLeg(seen: Observation, shown: ProblemText): ProblemText {
  if (!mayOmittedLegHelp(seen)) return shown;
  const failBack = step(
    'to take the damaged bytes from the omitted leg, fail back with `import` of both legs; `leg add` would overwrite it',
  );
  return {
    ...shown,
    status: `${shown.status}; the leg that the import has omitted may have the right data`,
    action: [failBack, ...prefixed('otherwise ', shown.action)],
    step: 'fail back, which heals from the omitted leg',
  };
}

/** So that the right disk is pulled. */
function withDisk({ definition, disks }: Observation, shown: ProblemText): ProblemText {
  const path = definition.legs[shown.leg ?? -1]?.path ?? '';
  const disk = disks[path];
  return disk === undefined
    ? shown
    : { ...shown, status: `${shown.status}; ${path} is on ${formatDisk(disk, path)}` };
}

function describeMostUrgent(
  seen: Observation,
  problems: readonly ProblemId[],
  safety: Safety,
): [ProblemId | null, ProblemText] {
  const view = viewOf(seen);
  const complete = (id: ProblemId | null, found: ProblemText): ProblemText =>
    withUnverified(seen, id, withDisk(seen, withTakenPath(seen, withOmittedLeg(seen, found))));
  for (const id of problems) {
    const found = PROBLEM_WORDS[id].describe(seen);
    if (found === null) continue;
    const wanted = complete(id, { ...found, action: withLastResorts(seen, id, safety, found) });
    const { action, blockedBy, isBlocked } = advise(view, wanted.action);
    // What blocks all of its steps is a problem of its own.
    if (isBlocked) continue;
    const status = blockedBy === null ? wanted.status : `${wanted.status}; ${blockedBy.message}`;
    return [id, { ...wanted, status, action }];
  }
  const id = problems.find((one) => PROBLEMS[one].health !== 'ok') ?? null;
  return [id, complete(id, NO_TEXT)];
}

function withLastResorts(
  seen: Observation,
  id: ProblemId,
  safety: Safety,
  found: ProblemText,
): Advice {
  if (PROBLEM_WORDS[id].keepsAdvice) return found.action;
  const { action } = orWithoutLeg(seen, safety, found);
  return OUTDATING.includes(id) || id === 'legs-deleted' ? action : withWayToBackup(seen, action);
}

/** Beside two legs that have all data, the owner may not want a leg that does not work any more. */
function orWithoutLeg(
  { definition, legs }: Observation,
  found: Safety,
  shown: ProblemText,
): Attention {
  const { leg = -1, action } = shown;
  const others = found.safety === 'safe' ? found.legs.filter((one) => one !== leg) : [];
  const isReplacing = definition.legs.some(({ stage }) => stage === 'leaving');
  if (others.length < 2 || isReplacing || (legs[leg]?.letter ?? 'A') === 'A') return shown;
  if (operationsIn(...action).some(({ verb }) => verb === 'leg remove')) return shown;
  const without = commandTo.remove(definition.name, wordForLeg(definition.legs, leg));
  return {
    ...shown,
    action: [...action, step(`to go on with the other ${others.length} legs: `, without)],
  };
}

function wordSafety(found: Safety, copies: number | null): SafetyWords {
  switch (found.safety) {
    case 'safe':
      return { ...found, copies };
    case 'at-risk':
      return { safety: 'at-risk', copies, sentence: RISKS[found.cause] };
    case 'lost':
      return {
        safety: 'lost',
        copies,
        sentence: `Data is lost: ${formatBytes(found.bytes)} cannot be read.`,
      };
    case 'unknown':
      return NOT_KNOWN;
  }
}

/** The step of the verdict. `problem`: the one that it names; null: none. */
export function chooseStep(
  advice: MirrorStatus['advice'],
  legs: Parameters<typeof firstStep>[1],
  problem: string | null,
  shortStep?: string,
): string {
  const id = PROBLEM_IDS.find((one) => one === problem);
  const usual = shortStep ?? (id ? PROBLEM_WORDS[id].step : '');
  return stepToBackup(advice) ?? firstStep(advice, legs) ?? usual;
}
