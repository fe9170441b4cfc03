/** What the main thread contributes to the status of an active mirror. */

import type { EngineView } from '../../control/protocol/engine-counters.ts';
import type { MirrorStatus } from '../../control/protocol/mirror-status.ts';
import type { MirrorError } from '../../errors.ts';
import type { CheckReport } from '../../state/schema/check-report.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { Findings } from '../leg-watch.ts';
import type { StoreStatus } from './store-status.ts';

export interface UpkeepFacts extends Pick<MirrorStatus, 'hooks' | 'checkSchedule'> {
  readonly recordErrors: readonly MirrorError[];
}

export interface StatusInput extends Findings, UpkeepFacts {
  readonly definition: MirrorDefinition;
  readonly regionCount: number;
  readonly pid: number;
  readonly exports: readonly string[];
  readonly readOnly: boolean;
  /** The arguments of `--inject`. */
  readonly faults: readonly string[];
  /** The errors of missing legs, by leg index. */
  readonly missing: ReadonlyMap<number, MirrorError>;
  readonly store: StoreStatus;
  readonly view: EngineView;
  readonly check: CheckReport | null;
  /** Why the last check is unknown. */
  readonly checkError: MirrorError | null;
}

export function isLogLost({ definition, targets }: StatusInput): boolean {
  return (targets[definition.legs.length]?.leadsTo ?? 'same') !== 'same';
}
