/**
 * What both stores require before they give up a mirror. Its new log begins empty, so the old one must
 * have nothing to say: all legs are present, equal and undamaged.
 */

import { type Advice, command, step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import type { FoundLeg, LegJudgement } from '../engine/identity/judge-leg.ts';
import { examineLegs, faultsIn } from '../legs/examine-legs.ts';
import {
  GRADES,
  gradedBytes,
  type LegDamage,
  NO_DAMAGE,
  namesBytes,
  storedDamage,
  withNote,
} from '../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition } from '../schema/definition.ts';

export interface ProvedLeg {
  /** Where the leg is from now on. */
  readonly place: LegPlace;
  readonly found: FoundLeg;
  /** Its server has `--log`. */
  readonly isGuarded: boolean;
}

export interface Convertible {
  readonly definition: MirrorDefinition;
  readonly primary: number;
  /** False: no leg has missed a write, but a core log cannot say that they are equal. */
  readonly isInSync: boolean;
  /** The record of damage that each leg has afterwards; see `gradesIn`. */
  readonly damage: LegDamage | undefined;
  /** In the order of the definition. */
  readonly legs: readonly ProvedLeg[];
}

/** `reason` continues the name of the mirror. */
export function notReadyError(definition: MirrorDefinition, reason: string): MirrorError {
  const { name } = definition;
  const message = `${name} cannot be converted: it ${reason}`;
  return new MirrorError('MIRROR_BUSY', message, { mirror: name }, adviseRecovery(definition));
}

function adviseRecovery({ name, readOnly }: MirrorDefinition): Advice {
  return [
    step(
      'with its legs served as before: ',
      commandTo.activate(name, { readWrite: readOnly }),
      command`mirrorctl status ${name}`,
    ),
    step('follow its advice until all legs are in sync and undamaged, then deactivate the mirror'),
  ];
}

/** `isDoubted`: bytes are lost, differ between the legs, or wait for their comparison. */
export function refuseUnequal(
  definition: MirrorDefinition,
  isInSync: boolean,
  damage: readonly (LegDamage | undefined)[],
  isDoubted: boolean,
): void {
  if (!isInSync || definition.legs.some(({ stage, offline }) => stage ?? offline)) {
    throw notReadyError(definition, 'has a leg that is offline or not in sync');
  }
  const namesVersions = (one: LegDamage | undefined): boolean =>
    one !== undefined && (namesBytes(one) || one.disputed !== undefined);
  if (isDoubted || damage.some(namesVersions)) {
    throw notReadyError(definition, 'has bytes that are damaged, or may differ between its legs');
  }
}

/** A record with only the grades of `records`, which belong to the data wherever its log is. */
export function gradesIn(records: readonly (LegDamage | undefined)[]): LegDamage | undefined {
  return storedDamage(
    GRADES.reduce((kept, grade) => withNote(kept, grade, gradedBytes(records, grade)), NO_DAMAGE),
  );
}

/** Finds each leg among `given`, in any order. Without any, the legs stay where they are. */
export async function proveLegs(
  definition: MirrorDefinition,
  given: readonly LegPlace[],
  judge: (leg: number, found: FoundLeg) => LegJudgement | null,
): Promise<ProvedLeg[]> {
  const { name, legs, sizeBytes } = definition;
  const places = given.length === 0 ? legs : given;
  const hint: Advice = [
    step('give each leg once, by the path or URI that it has from now on'),
    step('to list them: ', command`mirrorctl status ${name}`),
  ];
  if (places.length !== legs.length) {
    const message = `wrong number of legs: ${name} has ${legs.length}, not ${places.length}`;
    throw new MirrorError('USAGE', message, {}, hint);
  }
  const examined = await examineLegs({ legs: places, sizeBytes });
  const faults = faultsIn({ legs: places, sizeBytes }, examined);
  const proved: ProvedLeg[] = [];
  for (const [index, facts] of examined.entries()) {
    if (facts instanceof MirrorError)
      throw new MirrorError(facts.code, facts.message, facts.facts, hint);
    const { path, offsetBytes } = places[index] as LegPlace;
    const { found, guard } = facts;
    const verdicts = legs.map((_, leg) => (found && !proved[leg] ? judge(leg, found) : null));
    const leg = verdicts.findIndex((verdict) => verdict?.kind === 'current');
    if (found === null || leg < 0 || faults[index]) {
      const own = verdicts.find((one) => one?.kind === 'unproved' || one?.kind === 'diverged');
      const other = found ? `is no leg of ${name}, or is given twice` : 'cannot be read';
      const message = `${path} ${faults[index]?.text ?? own?.reason ?? other}`;
      const ifRight = [
        step('if it is the right leg, it must be recovered first'),
        ...adviseRecovery(definition),
      ];
      throw new MirrorError('LEG_CHANGED', message, { path }, [...hint, ...ifRight]);
    }
    proved[leg] = { place: { path, offsetBytes }, found, isGuarded: guard !== null };
  }
  return proved;
}
