/**
 * Adds to a status what only the machine that asks can know: its attached disk, its services, an
 * activation that waits, the errors of its disks, and obstacles to alerts and backups.
 */

import { type Advice, type Step, step } from '../core/advice.ts';
import { type Operation, operationsIn } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import { healthWith } from '../schema/status/diagnosis.ts';
import type { MirrorStatus, WaitingActivation } from '../schema/status/mirror-status.ts';
import { lifetimeErrorsOf } from '../state-dir/disk-errors.ts';
import { HealthFile } from '../state-dir/health-file.ts';
import type { StatePaths } from '../state-dir/paths.ts';
import { servicesIn, withServiceCommands } from '../state-dir/service-unit.ts';
import { findDeadDisk } from './disk-problem.ts';
import { findLackOfRoom, findObstacles } from './find-obstacles.ts';
import { chooseStep, wordAttention } from './present.ts';
import { PROBLEM_WORDS } from './problem-words.ts';
import { withNews } from './verdict/verdict-words.ts';

/** `prepare` adds what must be done on this machine before and after the advice. */
export function seenFromHere(
  paths: StatePaths,
  reported: MirrorStatus,
  waiting: WaitingActivation | null = null,
  prepare: (advice: Advice) => Advice = (advice) => advice,
): MirrorStatus {
  const status = withObstacles(paths, withOwnDisk(paths, withLifetimeErrors(paths, reported)));
  const action = withServiceCommands(
    prepare(withoutTakeover(status, withoutActivation(status, waiting))),
    servicesIn(paths),
  );
  if (action === status.advice) return status;
  const words = wordAttention({ status: status.attention.status, action });
  const { legs, verdict } = status;
  const followsAdvice = verdict.step === chooseStep(status.advice, legs, verdict.problem);
  const next = followsAdvice ? chooseStep(words.advice, legs, verdict.problem) : verdict.step;
  return { ...status, ...words, verdict: { ...status.verdict, step: next } };
}

function withLifetimeErrors(paths: StatePaths, status: MirrorStatus): MirrorStatus {
  const record = new HealthFile(paths, status.name).read();
  if (record.lifetimeErrors === undefined) return status;
  const legs = status.legs.map((leg) => {
    const lifetimeErrors = lifetimeErrorsOf(record, leg.path);
    return lifetimeErrors === 0 ? leg : { ...leg, lifetimeErrors };
  });
  return { ...status, legs };
}

function withObstacles(paths: StatePaths, status: MirrorStatus): MirrorStatus {
  const { name, hooks, backup, legs } = status;
  const backupDirectory = backup?.directory ?? backup?.lastSuccess?.directory ?? null;
  const obstacles = [
    ...findLackOfRoom(paths, status),
    ...findObstacles(paths, { name, hooks: hooks ?? [], backupDirectory, legs }),
  ];
  return obstacles.length === 0 ? status : { ...status, obstacles };
}

const isPlainActivation = ({
  verb,
  source,
  degraded,
  readOnly,
  readWrite,
  initLog,
  acceptLog,
}: Operation): boolean =>
  verb === 'activate' && !(source ?? degraded ?? readOnly ?? readWrite ?? initLog ?? acceptLog);

/** A second activation would be refused, so the advice of the one that waits takes its place. */
function withoutActivation({ advice }: MirrorStatus, waiting: WaitingActivation | null): Advice {
  const activates = (way: Step): boolean =>
    way.commands.length === 1 && operationsIn(way).some(isPlainActivation);
  if (waiting === null || !advice.some(activates)) return advice;
  const wait = step('the activation on this machine continues by itself');
  return advice.flatMap((one): Advice => (activates(one) ? [...waiting.advice, wait] : [one]));
}

/** After the deactivation another machine would have the mirror, and `--source` would be refused. */
function withoutTakeover({ nodes, standbys }: MirrorStatus, advice: Advice): Advice {
  const others = [...nodes.filter(({ alive }) => alive), ...standbys].filter(({ local }) => !local);
  const restartsFromLeg = (way: Step): boolean =>
    operationsIn(way).some(({ verb }) => verb === 'deactivate') &&
    operationsIn(way).some(({ source }) => source !== undefined);
  if (others.length === 0 || !advice.some(restartsFromLeg)) return advice;
  const hosts = [...new Set(others.map(({ host }) => quoted(host)))].join(' and ');
  const first = step(
    `to continue with the version of another leg, first deactivate the mirror on ${hosts}; \`status\` then prints the command`,
  );
  return [...advice.filter((way) => !restartsFromLeg(way)), first];
}

/** A problem of the mirror itself keeps the text, because the disk cannot work before it has ended. */
function withOwnDisk(paths: StatePaths, status: MirrorStatus): MirrorStatus {
  const problem = 'disk-dead';
  const dead = findDeadDisk(paths, status.name, true);
  if (dead === null || status.problems.includes(problem)) return status;
  const unknownProblems = status.unknownProblems.filter((id) => id !== problem);
  if (status.health !== 'ok')
    return { ...status, problems: [...status.problems, problem], unknownProblems };
  const words = wordAttention(dead);
  const next = chooseStep(words.advice, status.legs, problem);
  return {
    ...status,
    ...words,
    health: healthWith([problem]),
    verdict: withNews(status, { problem, headline: PROBLEM_WORDS[problem].headline, step: next }),
    problems: [problem, ...status.problems],
    unknownProblems,
  };
}
