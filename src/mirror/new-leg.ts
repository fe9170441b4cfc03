/**
 * Prepares a change that may take in a new leg: creates its image file if that is missing, and warns
 * if it shares a disk with another leg.
 *
 * The plan of a change opens the leg, possibly in a daemon. So the file is created first, and
 * deleted again unless the change is applied.
 */
import { rmSync } from 'node:fs';
import { MirrorError } from '../errors.ts';
import { openLeg } from '../legs/choose-leg.ts';
import { parseLeg } from '../legs/leg-address.ts';
import { findSharedDisks } from '../legs/shared-disks.ts';
import type { LegPlace } from '../state/schema/definition.ts';
import { isSameLeg } from '../state/schema/definition.ts';
import type { NamedChange } from '../state/schema/named-change.ts';
import { createImage } from '../storage/open/create-image.ts';
import { byteCount } from '../units.ts';
import type { PlannedMirrorChange } from './change-mirror.ts';
import { prepareChange } from './change-mirror.ts';
import type { NewFile } from './create/new-files.ts';
import { checkNewFiles } from './create/new-files.ts';
import type { MirrorAccess } from './mirror-access.ts';

export interface PlannedLegChange extends PlannedMirrorChange {
  readonly makes: readonly NewFile[];
}

export async function prepareLegChange(
  mirror: MirrorAccess,
  named: NamedChange,
): Promise<PlannedLegChange> {
  if (named.change !== 'addLeg' && named.change !== 'replaceLeg') {
    return { ...(await prepareChange(mirror, named)), makes: [] };
  }
  const word = named.change === 'addLeg' ? String(named.leg) : named.by;
  const place = parseLeg(word, mirror.surroundings.cwd);
  const makes = await createIfMissing(mirror, place);
  let unused = makes;
  const deleteUnused = (): void => {
    for (const { path } of unused) rmSync(path, { force: true });
    unused = [];
  };
  try {
    const planned = await prepareChange(mirror, named);
    if (makes.length > 0 && wouldBeTrusted(planned, place)) {
      planned.close();
      const message = `leg ${place.path} does not exist, and an empty file would count as its data`;
      const hint = 'restore the file, or replace the leg by another path';
      throw new MirrorError('LEG_NOT_FOUND', message, { path: place.path }, hint);
    }
    const others = planned.plan.legs
      .map(({ path, offsetBytes, stage }) => ({ path, offsetBytes: byteCount(offsetBytes), stage }))
      .filter((leg) => leg.stage !== 'leaving' && !isSameLeg(leg, place));
    return {
      ...planned,
      makes,
      missingProtection: [...planned.missingProtection, ...findSharedDisks(others, [place])],
      apply: () => {
        // Also after an error, because the change may have been committed.
        unused = [];
        return planned.apply();
      },
      close: () => {
        planned.close();
        deleteUnused();
      },
    };
  } catch (error) {
    deleteUnused();
    throw error;
  }
}

/** Before the first activation, a new file at the path of a leg is not told from that leg. */
function wouldBeTrusted({ change, plan }: PlannedMirrorChange, { path }: LegPlace): boolean {
  if (change.change !== 'clearLeg') return false;
  return plan.sourcePath === path || plan.copyRegions < plan.regionCount;
}

/** The legs of a log in etcd are on servers, which the change explains. */
async function createIfMissing(mirror: MirrorAccess, place: LegPlace): Promise<readonly NewFile[]> {
  if (!openLeg({ ...place, lengthBytes: 0 }).isToBeCreated()) return [];
  const { sizeBytes, log } = await (await mirror.store()).readDefinition();
  if (log.type === 'etcd') return [];
  const file = { path: place.path, sizeBytes: byteCount(place.offsetBytes + sizeBytes) };
  checkNewFiles([file], mirror.paths.stateDir);
  createImage(file.path, file.sizeBytes);
  return [file];
}
