/** Refuses a repair that names no leg, if only a named leg could end the known mismatches. */

import { command, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { actionsToGetSums, actionToChooseLeg } from '../../status/damage-problem.ts';
import { readCopies } from '../changes/find-last-copies.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import type { MirrorCheck } from './check-legs.ts';

/** Throws USAGE. Without checksums such a repair still rewrites bad sectors, so it runs if any are known. */
export async function refuseBlindRepair(mirror: MirrorAccess, check: MirrorCheck): Promise<void> {
  if (check.hasChecksums) return;
  const report = await check.lastReport().catch(expected);
  if (report instanceof MirrorError || report.differing.length === 0) return;
  const { legs } = await readCopies(mirror);
  const hasBadSectors = legs.some(({ damage }) => damage.unreadable.length > 0);
  if (hasBadSectors || report.tally.unreadable > 0) return;
  const { name } = mirror;
  if (legs.some(({ damage }) => damage.wrong.length > 0)) {
    const message = `cannot repair ${name} without --from: no checksum of the mirror confirms its record of damage`;
    const hint = [
      step('to see from which leg to repair: ', command`mirrorctl status ${name}`),
      actionToChooseLeg(name),
    ];
    throw new MirrorError('USAGE', message, { mirror: name }, hint);
  }
  const message = `cannot repair ${name}: its legs differ, and without checksums nothing shows which one is right`;
  const hint = [
    step('to see which legs agree: ', commandTo.check(name, { list: true })),
    actionToChooseLeg(name),
    ...actionsToGetSums(check.definition),
  ];
  throw new MirrorError('USAGE', message, { mirror: name }, hint);
}
