/** Plans the activation of a mirror whose log is in etcd: that log alone decides what is copied. */
import type { ActivationPlan } from '../../engine/activation/activation-plan.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { LegIndex } from '../../units.ts';

export function planFromLog(
  { legs, sizeBytes, regionSizeBytes }: MirrorDefinition,
  primary: LegIndex,
  copyRegions: number,
): ActivationPlan {
  return {
    geometry: RegionGeometry.of(sizeBytes, regionSizeBytes),
    primary,
    isNamed: false,
    sourcePath: legs[primary]?.path ?? '',
    session: 1,
    stateFile: null,
    area: null,
    syncIntent: null,
    verdicts: [],
    blank: [],
    overwritten: [],
    copyRegions,
    copyBytes: Math.min(copyRegions * regionSizeBytes, sizeBytes),
    reason: 'according to the log in etcd',
  };
}
