/**
 * Says whether a mirror takes a command, and what must happen first. A command asks `findRefusal`. Problems
 * and errors name every step that might help, and `advise` keeps those that work as printed.
 */

import { isDeepStrictEqual } from 'node:util';
import { type Advice, type CommandWords, formatStep, type Step, step } from '../core/advice.ts';
import { attempt, isEtcdAway, MirrorError } from '../core/errors.ts';
import {
  ANY_LEG,
  commandOf,
  commandsToAllowWrites,
  commandTo,
  type Operation,
  operationOf,
} from '../core/operation.ts';
import { changeDefinition, type MirrorChange } from '../engine/changes/change-rules.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import type { MirrorView } from './mirror-view.ts';

type Ruling =
  /** `commands` carry the operation out, with whatever it needs first. */
  | { readonly answer: 'yes'; readonly commands: readonly CommandWords[] }
  | { readonly answer: 'read-only' }
  /** The mirror cannot start, for this reason. */
  | { readonly answer: 'blocked'; readonly error: MirrorError }
  | { readonly answer: 'no' };

export function allows(view: MirrorView, wanted: Operation): Ruling {
  const operation = withOnlySource(view, wanted);
  const { verb, mirror } = operation;
  const yes = (...first: CommandWords[]): Ruling => ({
    answer: 'yes',
    commands: [...first, commandOf(operation)],
  });
  if (view.isReadOnly && writes(operation)) return { answer: 'read-only' };
  if (verb === 'deactivate' && view.mustStayActive) return { answer: 'no' };
  if (verb === 'activate') return { answer: 'yes', commands: [activation(view, operation)] };
  if (verb.startsWith('leg ')) return refuseChange(view, operation) ?? yes();
  // Only a daemon compares the legs of a mirror whose log is in etcd.
  if (verb === 'check' && !view.isActive && view.definition.log.type === 'etcd')
    return yes(activation(view, { verb: 'activate', mirror, detach: true }));
  if (verb !== 'check' || !operation.repair || view.check === 'none') return yes();
  const isStuck = view.check === 'stuck';
  return yes(isStuck ? commandTo.check(mirror, { stop: true }) : commandTo.wait(mirror, 'idle'));
}

/**
 * No repair can copy from a stale leg. So if all legs but one are stale, the owner has no choice. In a
 * mismatch the primary is not named, because the other leg may be the right one once it is in sync.
 */
function withOnlySource(view: MirrorView, operation: Operation): Operation {
  const { definition, syncState, hasMismatch } = view;
  if (syncState === null || hasMismatch || !isDeepStrictEqual(operation.from, ANY_LEG))
    return operation;
  const { primary, inSync, current = inSync } = syncState;
  if (current.length > 1) return operation;
  return { ...operation, from: wordForLeg(definition.legs, current[0] ?? primary) };
}

export const writes = ({ verb, repair, unverified, mkfs }: Operation): boolean =>
  verb.startsWith('leg ') ||
  verb.startsWith('recovery ') ||
  ['resize', 'log reattach', 'backup rollback'].includes(verb) ||
  Boolean(repair || unverified || mkfs);

const stepToAllowWrites = ({ definition, isActive }: MirrorView): Step =>
  step(
    'to change or repair it, allow writes first: ',
    ...commandsToAllowWrites(definition.name, isActive),
  );

/** An operation on the mirror of a view. */
export type Wish = Omit<Operation, 'mirror'>;

/** For the command itself. Null: it may go on, and examine the legs. */
export function findRefusal(view: MirrorView, wish: Wish): MirrorError | null {
  const mirror = view.definition.name;
  if (allows(view, { ...wish, mirror }).answer !== 'read-only') return null;
  const hint = [stepToAllowWrites(view)];
  return new MirrorError('NOT_PERMITTED', `${mirror} is read-only`, { mirror }, hint);
}

export const VERB_OF_CHANGE: Readonly<Record<MirrorChange['change'], Operation['verb']>> = {
  addLeg: 'leg add',
  addSpare: 'leg add',
  removeLeg: 'leg remove',
  removeSpare: 'leg remove',
  replaceLeg: 'leg replace',
  failLeg: 'leg fail',
  clearLeg: 'leg clear',
  moveLeg: 'leg clear',
  setPrimary: 'leg set',
  setReads: 'leg set',
  setPolicies: 'set',
  resize: 'resize',
  reattachLog: 'log reattach',
};

const activation = ({ awaitsLeg }: MirrorView, operation: Operation): CommandWords =>
  commandOf(awaitsLeg ? { ...operation, degraded: 'auto' } : operation);

/** Asks the rules that the command itself asks. Null: they allow it. */
function refuseChange(view: MirrorView, operation: Operation): Ruling | null {
  const { definition, syncState, obstacle } = view;
  if (obstacle !== null) {
    const { error, remedies } = obstacle;
    // Legs move one at a time, so a move does not need a mirror that can start.
    const isMove = operation.verb === 'leg clear' && typeof operation.args?.[0] === 'object';
    const helps = remedies.some((remedy) => isDeepStrictEqual(remedy, operation));
    if (isEtcdAway(error) || !(isMove || helps)) return { answer: 'blocked', error };
  }
  const change = changeOf(view, operation);
  if (change === null || syncState === null) return null;
  return attempt(() => changeDefinition(definition, change, syncState)).ok
    ? null
    : { answer: 'no' };
}

/** Null: the answer depends on what the command finds, or on a leg that the user names. */
function changeOf({ definition: { legs } }: MirrorView, operation: Operation): MirrorChange | null {
  const { verb, args: [word] = [] } = operation;
  const leg = legs.find((_, at) => word === wordForLeg(legs, at) || word === String(at));
  if (leg === undefined) return null;
  if (verb === 'leg remove') return { change: 'removeLeg', leg };
  if (verb === 'leg fail') return { change: 'failLeg', leg, at: '', uuid: null };
  if (verb === 'leg set' && operation.primary) return { change: 'setPrimary', leg };
  if (verb !== 'leg replace') return null;
  return { change: 'replaceLeg', leg, by: { ...leg, path: '' }, isSpare: false };
}

/** The view for the next command of the same step. */
function viewAfter(view: MirrorView, words: CommandWords): MirrorView {
  const { verb, readOnly, readWrite } = operationOf(words) ?? {};
  if (verb === 'deactivate')
    return { ...view, isActive: false, isReadOnly: view.definition.readOnly, check: 'none' };
  if (verb === 'check' || verb === 'wait') return { ...view, check: 'none' };
  if (verb !== 'activate') return view;
  const isReadOnly = readOnly === true || (view.definition.readOnly && !readWrite);
  return { ...view, isActive: true, isReadOnly, syncState: null, obstacle: null };
}

/** A step is refused with the first of its commands that is. */
function planStep(start: MirrorView, { commands: wanted }: Step): Ruling {
  let view = start;
  const commands: CommandWords[] = [];
  for (const words of wanted) {
    const operation = operationOf(words);
    const ruling: Ruling =
      operation?.mirror === view.definition.name
        ? allows(view, operation)
        : { answer: 'yes', commands: [words] };
    if (ruling.answer !== 'yes') return ruling;
    commands.push(...ruling.commands);
    view = ruling.commands.reduce(viewAfter, view);
  }
  return { answer: 'yes', commands };
}

export interface PlannedAdvice {
  readonly action: Advice;
  /** The error whose advice has taken the place of some steps; null: none. */
  readonly blockedBy: MirrorError | null;
  /** It has taken the place of all steps. */
  readonly isBlocked: boolean;
}

/** Drops the steps that would be refused, and adds what the others need first. */
export function advise(view: MirrorView, wanted: Advice): PlannedAdvice {
  const rulings = wanted.map((way) => planStep(view, way));
  const allowed = (way: Step, ruling: Ruling = planStep(view, way)): Step[] =>
    ruling.answer === 'yes' ? [{ ...way, commands: ruling.commands }] : [];
  const steps = wanted.flatMap((way, at) => {
    const ruling = rulings[at] as Ruling;
    if (ruling.answer !== 'blocked') return allowed(way, ruling);
    return ruling.error.advice.flatMap((remedy) => allowed(remedy));
  });
  if (rulings.some(({ answer }) => answer === 'read-only'))
    steps.push(...allowed(stepToAllowWrites(view)));
  const blockedBy = rulings.find((one) => one.answer === 'blocked')?.error ?? null;
  return {
    action: [...new Map(steps.map((way) => [formatStep(way), way])).values()],
    blockedBy,
    isBlocked: blockedBy !== null && rulings.every(({ answer }) => answer !== 'yes'),
  };
}
