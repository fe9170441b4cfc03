/** What the marks, the kept extents and the members see of the state that holds them (mirror-state.ts). */
import type { RegionGeometry } from '../core/region-geometry.ts';
import type { SumTable } from './checksums/sum-table.ts';
import type { DirtyLog } from './log/dirty-log.ts';
import type { RegionHash } from './region/region-hash.ts';
import type { Trust } from './trust/trust.ts';
import type { WritePiece } from './write/write-request.ts';

export interface StateParts extends Pick<Trust, 'syncMap' | 'damage'> {
  readonly geometry: RegionGeometry;
  readonly trust: Trust;
  readonly log: DirtyLog;
  readonly regionHash: RegionHash<WritePiece>;
  readonly sums: SumTable | null;
  readonly now: number;
}
