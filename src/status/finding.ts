/** A problem as a row of problems.ts finds it. */

import type { Attention } from '../core/advice.ts';

export interface Finding extends Attention {
  /** Replaces the headline of the row. */
  readonly headline?: string | undefined;
  /** The leg that the headline names. */
  readonly leg?: number | undefined;
}
