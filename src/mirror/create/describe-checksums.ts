/** Says what the checksums of a new mirror need, or why it has none. */
import { formatBytes } from '../../core/sizes.ts';
import { SUM_BLOCK_BYTES } from '../../io/block-sums.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import {
  initialSettings,
  overlay,
  type SettingPair,
  settingsOf,
  whyUnfit,
} from '../../schema/settings/setting-rules.ts';
import type { StatePaths } from '../../state-dir/paths.ts';

/** `settings`: those that were chosen for it. */
export function describeChecksums(
  { stateDir }: StatePaths,
  definition: MirrorDefinition,
  settings: readonly SettingPair[],
): string {
  if (definition.log.type === 'etcd' && definition.regionSizeBytes >= SUM_BLOCK_BYTES) {
    return 'the server of each leg keeps checksums, in a thousandth of its size';
  }
  const chosen = settingsOf(overlay(initialSettings(definition), settings));
  if (!chosen.checksums) {
    const reason = whyUnfit(['checksums', 'on'], definition);
    return `no checksums${reason === null ? '' : `: ${reason}`}`;
  }
  const needBytes =
    Math.ceil(definition.sizeBytes / SUM_BLOCK_BYTES) * Int32Array.BYTES_PER_ELEMENT;
  return `checksums need about ${formatBytes(needBytes)} in ${chosen['checksums-dir'] ?? stateDir} when the mirror is full`;
}
