/** Parses the REGION of `why`. */

import { MirrorError } from '../../core/errors.ts';
import type { RegionGeometry } from '../../core/region-geometry.ts';
import { parseSize } from '../../core/sizes.ts';
import { byteOffset } from '../../core/units.ts';
import { usageError } from '../args/parse-arguments.ts';

/** Throws USAGE, SIZE_MALFORMED or REGION_UNKNOWN. */
export function parseRegion(
  word: string,
  geometry: RegionGeometry,
): { readonly region: number; readonly offset: number | null } {
  if (word.startsWith('@')) {
    const offset = parseSize(word.slice(1), 'the offset');
    if (offset < geometry.sizeBytes)
      return { region: geometry.regionOf(byteOffset(offset)), offset };
    const hint = `the mirror has ${geometry.sizeBytes} bytes`;
    throw new MirrorError(
      'REGION_UNKNOWN',
      `offset ${offset} is beyond the end of the mirror`,
      { offset },
      hint,
    );
  }
  if (!/^\d{1,15}$/.test(word)) {
    throw usageError(`invalid region: ${word}`, 'use its number, or @OFFSET');
  }
  const region = Number(word);
  if (region < geometry.regionCount) return { region, offset: null };
  const hint = `regions are numbered 0 to ${geometry.regionCount - 1}`;
  throw new MirrorError('REGION_UNKNOWN', `no region ${region}`, { region }, hint);
}
