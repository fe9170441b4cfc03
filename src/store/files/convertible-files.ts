/** Checks that a mirror with a disk log or a core log can be converted. Changes nothing. */

import { step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { planNextActivation } from '../../engine/activation/activation-plan.ts';
import { judgeLeg } from '../../engine/identity/judge-leg.ts';
import { formatPlace, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import { readCheckFile, readDisputed } from '../../state-dir/check-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import {
  type Convertible,
  gradesIn,
  notReadyError,
  proveLegs,
  refuseUnequal,
} from '../convertible.ts';
import { readLog } from './read-facts.ts';

export async function examineFiles(
  paths: StatePaths,
  definition: MirrorDefinition,
  given: readonly LegPlace[],
): Promise<Convertible> {
  const shifted = definition.legs.find(({ offsetBytes }) => offsetBytes > 0);
  if (shifted !== undefined) {
    const message = `leg ${formatPlace(shifted)} cannot be served, because it has an offset`;
    const leg = String(definition.legs.indexOf(shifted));
    const hint = [step('replace it: ', commandTo.replace(definition.name, leg))];
    throw new MirrorError('USAGE', message, { path: shifted.path }, hint);
  }
  const read = readStateFile(paths, definition);
  if (!read.ok) throw read.error;
  const { error } = readCheckFile(paths, definition);
  if (error !== null) throw error;
  const stateFile = read.value;
  if (stateFile === null) throw notReadyError(definition, 'has no record of an activation');
  if (stateFile.open) throw notReadyError(definition, 'has crashed');
  const { legs: records, primary, lost = [] } = stateFile;
  const damage = records.map((record) => record.damage);
  refuseUnequal(
    definition,
    records.every(({ missesSince }) => missesSince === null),
    damage,
    lost.length + readDisputed(paths, definition).length > 0,
  );
  const legs = await proveLegs(definition, given, (leg, found) =>
    judgeLeg(stateFile, records[leg] ?? null, found),
  );
  const found = legs.map((leg) => leg.found);
  const plan = planNextActivation({ definition, stateFile, found, log: readLog(definition) });
  const isInSync = plan.copyRegions === 0;
  if (!isInSync && definition.log.type !== 'core')
    throw notReadyError(definition, 'has regions that are not in sync');
  return { definition, primary, legs, isInSync, damage: gradesIn(damage) };
}
