/** Describes a new mirror, for `create` and `import`. */

import { clusterOf } from '../../cluster/setup/machine-files.ts';
import { formatBytes, formatRegions } from '../../core/sizes.ts';
import { describePlan } from '../../engine/activation/activation-plan.ts';
import type { NewMirror } from '../../mirror/create/plan-mirror.ts';
import { logPlaceOf, type MirrorDefinition } from '../../schema/definition.ts';
import { LACKS } from '../../status/leg-problem.ts';

/** The keys that describe the new mirror with `--json`. */
export function documentOf({ definition, makes, firstActivation }: NewMirror) {
  const { copyRegions, copyBytes, sourcePath, reason } = firstActivation;
  return {
    ...{ definition, makes },
    firstActivation: { copyRegions, copyBytes, source: sourcePath, reason },
  };
}

/** As the store does, it finds the cluster through the environment of the process. */
export function formatNextStep({ name, log }: MirrorDefinition): string {
  return log.type === 'etcd' && clusterOf(log.uri, process.env) !== null
    ? `next, on each machine that is to serve it: mirrorctl cluster enable ${name}`
    : `next: mirrorctl activate ${name} --detach`;
}

/** Lines: the legs, the log, and what the first activation does. */
export function formatMirror(
  { definition, makes, input, firstActivation, losses, cut }: NewMirror,
  dryRun: boolean,
  notes: readonly string[] = [],
): string[] {
  const { name, legs, log, sizeBytes, regionSizeBytes, sectorBytes } = definition;
  const { primary } = firstActivation;
  const isNew = (path: string) => makes.some((file) => file.path === path);
  const made = (path: string) => (isNew(path) ? (dryRun ? ', to be created' : ', created') : '');
  const regions = `${formatRegions(firstActivation.geometry.regionCount)} of ${formatBytes(regionSizeBytes)}`;
  const sectors = sectorBytes === undefined ? '' : `, sectors of ${formatBytes(sectorBytes)}`;
  return [
    `${name}: ${formatBytes(sizeBytes)}, ${regions}${sectors}${dryRun ? ' (dry run: nothing is created)' : ''}`,
    ...legs.map(({ path, offsetBytes }, index) => {
      const from = offsetBytes === 0 ? '' : ` from byte ${offsetBytes}`;
      const record = input.stateFile?.legs[index];
      const lack =
        record?.missesSince == null ? '' : `, ${LACKS[record.unfilled ? 'unfilled' : 'behind']}`;
      const role = index === primary ? ', primary' : lack;
      return `  leg ${index}: ${path}${from}${role}${made(path)}`;
    }),
    `  log: ${log.type === 'disk' ? `disk ${log.path}${made(log.path)}` : (logPlaceOf(log) ?? 'core')}`,
    describePlan(input, firstActivation),
    ...notes,
    ...(cut === null ? [] : [cut]),
    ...losses.map(({ text }) => text),
    ...(dryRun ? [] : [formatNextStep(definition)]),
  ];
}
