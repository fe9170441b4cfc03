/** Finds the legs that recovery leaves alone because their version may be the right one, and advises on them. */

import { type CommandWords, type Step, step, type Word } from '../core/advice.ts';
import { withoutBytes } from '../core/byte-ranges.ts';
import { commandTo } from '../core/operation.ts';
import { legIndex } from '../core/units.ts';
import { isHeldEverywhere, mayVerify } from '../schema/damage-record.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { formatByteRanges } from './bytes-problem.ts';
import { actionToGiveUp, type DamagedMirror } from './damage-advice.ts';
import { commandToAccept, gradedIn, VERIFY_FILES } from './graded-blocks.ts';
import { syncStateOf } from './mirror-view.ts';
import type { LegProblem, Observation } from './observation.ts';
import type { ProblemText } from './verdict/verdict-words.ts';

/** A replaced leg stays while it may settle an unverified block, and recovery can compare only a leg that works. */
export function findHeldLegs(seen: Observation): number[] {
  return seen.damage.legs.flatMap(({ isOnline, damage }, leg) => {
    if (damage.disputed) return [leg];
    if (seen.source === 'store' || !isLeaving(seen, leg) || mayVerify(damage).length === 0)
      return [];
    const { inSync } = seen.engine;
    const works = isOnline && (seen.legProblems[leg] === null || inSync.includes(legIndex(leg)));
    return !works && inSync.includes(legIndex(leg + 1)) ? [leg] : [];
  });
}

const isLeaving = ({ definition }: Observation, leg: number): boolean =>
  definition.legs[leg]?.stage === 'leaving';

/** Null: a leg that is away comes first, or whatever else an activation would meet. */
export function adviseOnHeldLeg(seen: Observation): ProblemText | null {
  if (seen.source === 'store' && (!seen.plan.ok || seen.faults.some((one) => one !== null)))
    return null;
  const { legs } = seen.damage;
  const { inSync } = syncStateOf(seen);
  const all = findHeldLegs(seen).filter((leg) => legs[leg]?.isOnline || isLeaving(seen, leg));
  // Clearing any leg also ends the hold of the primary, so that one comes last.
  const leg = all.find((one) => !inSync.includes(legIndex(one))) ?? all[0] ?? -1;
  const held = legs[leg];
  if (held === undefined) return null;
  const status = formatHeld(seen, leg);
  const problem = seen.source === 'daemon' ? seen.legProblems[leg] : null;
  // The ways to choose a version deactivate the mirror, and then open the leg by its path.
  const { disputed } = held.damage;
  const canChoose = !problem || (disputed && held.isOnline && problem.state !== 'missing');
  if (canChoose) return { status, action: chooseVersion(seen, leg), leg };
  return {
    status: `leg ${held.path} ${problem.cause}; ${status}`,
    action: actionWithoutLeg(seen, leg, problem),
    step: 'bring the leg back, or give it up',
    headline: problem.headline,
    leg,
  };
}

/** A replaced leg that is not known to differ is probably dead, so giving it up comes first. */
function actionWithoutLeg(seen: Observation, leg: number, problem: LegProblem): Step[] {
  const { name, legs } = seen.damage;
  const word = wordForLeg(seen.definition.legs, leg);
  const ways = actionIfDeleted(seen, leg) ?? problem.action;
  const isAtHand = problem.usesOld || problem.kind === 'returned' || problem.kind === 'offline';
  if (isAtHand || legs[leg]?.damage.disputed) return [...ways, actionToGiveUp(name, word)];
  const remove = commandTo.remove(name, word, { yes: true });
  return [step('if it is lost for good: ', remove), ...ways];
}

/** The file exists only as long as the daemon has it open. Null: it was not deleted. */
function actionIfDeleted(seen: Observation, leg: number): Step[] | null {
  if (seen.source !== 'daemon' || !seen.targets[leg]?.isDeleted) return null;
  const where = `/proc/${seen.pid}/fd`;
  return [step(`to keep its version, leave the mirror active and copy the file from ${where}`)];
}

function chooseVersion(seen: Observation, leg: number): Step[] {
  const { name, primary } = seen.damage;
  const word = wordForLeg(seen.definition.legs, leg);
  const clear = commandTo.clear(name, word);
  if (leg === primary) return [step('to hold the legs that differ instead: ', clear)];
  const look = actionToLook(seen, 'its version', word);
  if (isHeldForUnverified(seen, leg)) {
    const sentence = `${VERIFY_FILES}, then accept them and overwrite this leg: `;
    return [look, step(sentence, commandToAccept(name), clear)];
  }
  return [
    look,
    step('to keep the version that the mirror serves, and overwrite this leg: ', clear),
    step(
      'to keep its version, and give up all writes that it has missed: ',
      ...deactivation(seen),
      commandTo.activate(name, { source: word }),
    ),
  ];
}

function isHeldForUnverified(seen: Observation, leg: number): boolean {
  const held = seen.damage.legs[leg]?.damage.disputed;
  return held !== undefined && withoutBytes(held, gradedIn(seen, 'unverified')).length === 0;
}

/** With a log in etcd, no single leg can be served. */
export function actionToLook(seen: Observation, version: string, leg: Word): Step {
  const { name, log } = seen.definition;
  if (log.type === 'etcd')
    return step(`to look at ${version}, copy its file or disk on its machine`);
  return step(
    `to look at ${version}, or copy files from it (deactivate the mirror afterwards): `,
    ...deactivation(seen),
    commandTo.activate(name, { readOnly: true, source: leg }),
  );
}

const deactivation = ({ active, definition }: Observation): CommandWords[] =>
  active ? [commandTo.deactivate(definition.name)] : [];

function formatHeld(seen: Observation, leg: number): string {
  const { path, damage } = seen.damage.legs[leg] as DamagedMirror['legs'][number];
  const isPrimary = leg === seen.damage.primary;
  if (!isPrimary && isHeldEverywhere(damage, seen.definition.sizeBytes))
    return `${path} has missed writes, but may have data that no other leg has, so it is not overwritten`;
  const bytes = formatByteRanges(damage.disputed ?? mayVerify(damage));
  if (!isPrimary && isHeldForUnverified(seen, leg))
    return `${path} has the version from before the crash of ${bytes}, so it is not overwritten`;
  return isPrimary
    ? `the primary ${path} was held, so other legs may have the only right version within ${bytes}`
    : `${path} has missed writes, but may have the only right version of other blocks within ${bytes}`;
}

/** The advice for a leg that is away ends its hold. One that is back, or only offline, can be looked at. */
export function withHeldLegs(found: ProblemText | null, seen: Observation): ProblemText | null {
  if (found === null) return null;
  const { legs } = seen.damage;
  const held = legs.flatMap((one, leg) => (one.damage.disputed ? formatHeld(seen, leg) : []));
  const status = [found.status, ...held].join('; ');
  const { leg = -1 } = found;
  const hasReturned = seen.source === 'daemon' && seen.legProblems[leg]?.kind === 'returned';
  const isGone =
    seen.source === 'daemon' ? seen.targets[leg]?.leadsTo === 'gone' : seen.faults[leg]?.isGone;
  const isOnlyOffline = seen.legs[leg]?.fault === 'offline' && !isGone;
  const isAtHand = seen.canServe && (hasReturned || isOnlyOffline);
  const action = isAtHand && legs[leg]?.damage.disputed ? chooseVersion(seen, leg) : found.action;
  return { ...found, status, action };
}
