/**
 * Reads the status that a daemon sends. One of 0.5.0 or earlier lists only the problems that decide
 * its health and its text, so any other one is unknown unless a value of its status shows it.
 */

import { converted } from '../../../core/json-reader.ts';
import { isStepToBackup } from '../../../core/released-sentences.ts';
import { stepsOrText } from '../../../schema/status/advice-step.ts';
import {
  isWorse,
  type LegDiagnosis,
  OUTDATING,
  PROBLEM_IDS,
  PROBLEMS,
  type ProblemId,
  type ProblemLists,
} from '../../../schema/status/diagnosis.ts';
import type { LegStatus, MirrorStatus } from '../../../schema/status/mirror-status.ts';
import { reportedStatus } from '../../../schema/status/mirror-status.ts';
import { verdictFromHealth } from '../../../status/verdict/verdict-words.ts';

type EarlierStatus = Omit<MirrorStatus, 'unknownProblems'>;

export const mirrorStatus = converted(reportedStatus, (status): MirrorStatus => {
  const advice = stepsOrText(status.advice, status.attention.action);
  const worded = {
    ...status,
    advice,
    verdict: status.verdict ?? verdictFromHealth({ ...status, advice }),
  };
  const { unknownProblems } = status;
  return {
    ...worded,
    ...(unknownProblems === null ? deriveDiagnosis(worded) : { unknownProblems }),
  };
});

export function deriveDiagnosis(
  status: EarlierStatus,
): ProblemLists & Pick<MirrorStatus, 'legs' | 'advice'> {
  const shown = problemsInValues(status);
  const isOutdated = OUTDATING.some((id) => status.problems.includes(id));
  const has = (id: ProblemId): boolean | null => {
    if (status.problems.includes(id)) return true;
    if (isOutdated) return shown[id] || null;
    return isWorse(PROBLEMS[id].health, status.health) ? false : (shown[id] ?? null);
  };
  return {
    problems: PROBLEM_IDS.filter((id) => has(id) === true),
    unknownProblems: PROBLEM_IDS.filter((id) => has(id) === null),
    advice: status.advice.map((one) =>
      isStepToBackup(one.sentence) ? { ...one, returnsToBackup: true } : one,
    ),
    legs: status.legs.map((leg) => ({ ...leg, ...deriveLeg(leg, status) })),
  };
}

function problemsInValues(status: EarlierStatus): Partial<Record<ProblemId, boolean | null>> {
  const { legs, log, mismatchedRegions, verdict } = status;
  const mayBeHeld = verdict.safety !== 'safe' && status.activity !== 'recovering';
  return {
    'log-failed': log.letter !== 'A',
    'log-lost': log.letter === 'A' && log.cause !== null,
    'bytes-unreadable': (status.unreadableRanges ?? []).length > 0,
    'bytes-lost': status.lostRanges.length > 0,
    'legs-deleted': legs.some(({ state }) => state === 'missing') ? null : false,
    'leg-held': mayBeHeld ? null : false,
    'leg-failed': legs.some(({ letter, cause }) => letter !== 'A' || cause !== null),
    'leg-unusable': false,
    'leg-disconnected': legs.some(
      ({ letter, connection }) => letter === 'A' && connection?.problem != null,
    ),
    'leg-damaged': legs.some(isDamaged),
    'legs-differ': mismatchedRegions === null ? null : mismatchedRegions > 0,
    'legs-may-differ': false,
    'free-space-differs': false,
    'requests-late': false,
    'legs-uncompared': status.uncomparedRegions > 0,
  };
}

const isDamaged = ({ damagedRanges, damage }: LegStatus): boolean =>
  damagedRanges.length + (damage?.unreadable.length ?? 0) > 0;

function deriveLeg(leg: LegStatus, { verdict }: EarlierStatus): LegDiagnosis {
  const isConnected = leg.connection?.connected !== false;
  const fault = leg.letter === 'A' && leg.cause === null ? null : 'unusable';
  const state = {
    works: leg.letter === 'A' && isConnected,
    fault: isConnected ? fault : 'disconnected',
  };
  if (verdict.legs.includes(leg.index)) return { ...state, data: 'complete' };
  if ((leg.outOfSyncRegions ?? 0) > (leg.unconfirmedRegions ?? 0))
    return { ...state, data: 'partial' };
  return { ...state, data: isDamaged(leg) ? 'damaged' : 'unknown' };
}
