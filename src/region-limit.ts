/**
 * Limits the regions of new mirrors to fewer than a log can have: the daemon and the dashboard keep
 * some bytes for each region, and pass over all of them.
 */
import { MirrorError } from './errors.ts';
import { isPowerOfTwo } from './region-geometry.ts';
import { formatBytes } from './sizes.ts';
import type { ByteCount } from './units.ts';
import { byteCount } from './units.ts';

const NEW_REGION_COUNT_MAX = 2 ** 27;

export function hasTooManyRegions(sizeBytes: ByteCount, regionBytes: ByteCount): boolean {
  return sizeBytes > NEW_REGION_COUNT_MAX * regionBytes;
}

/** For a mirror that is created or grows; existing ones may have more. Throws GEOMETRY_INVALID. */
export function refuseTooManyRegions(sizeBytes: ByteCount, regionBytes: ByteCount): void {
  // `RegionGeometry` names the fault of a region size that is no power of two.
  if (!isPowerOfTwo(regionBytes) || !hasTooManyRegions(sizeBytes, regionBytes)) return;
  let least = regionBytes;
  while (hasTooManyRegions(sizeBytes, least)) least = byteCount(2 * least);
  const [found, limit] = [Math.ceil(sizeBytes / regionBytes), NEW_REGION_COUNT_MAX].map((count) =>
    count.toLocaleString('en-US'),
  );
  const message = `${formatBytes(sizeBytes)} are ${found} regions of ${formatBytes(regionBytes)}; the limit is ${limit}`;
  const hint = `create the mirror with a region size of ${formatBytes(least)} or more (--region-size ${least / 1024}k)`;
  throw new MirrorError('GEOMETRY_INVALID', message, { sizeBytes, regionBytes }, hint);
}
