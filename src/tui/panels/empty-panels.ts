/** Decides which panels have nothing to show, and give way to the others. */

import type { PanelName } from '../screen-layout.ts';
import type { Snapshot } from '../watch/mirror-watch.ts';
import type { Sample } from '../watch/rate-samples.ts';
import { shownCheck } from '../watch/recovery-estimate.ts';

/** A chart stays this long after its last value, so that a pause of the clients moves no panel. */
const LINGER_SECONDS = 60;

export function isPanelEmpty(name: PanelName, snapshot: Snapshot, hasCursor: boolean): boolean {
  const { status, connection, samples, at } = snapshot;
  if (name === 'region') return !hasCursor;
  // The panels of an inactive mirror have texts in place of the charts.
  if (status === null || connection !== 'open') return false;
  const isFlat = (select: (sample: Sample) => number): boolean =>
    samples.every((sample) => at - sample.at > LINGER_SECONDS || select(sample) === 0);
  switch (name) {
    case 'traffic':
      return isFlat((sample) => sample.readsPerSecond + sample.writesPerSecond);
    case 'recovery':
      return (
        shownCheck(status) !== null ||
        (status.activity === 'idle' && status.inSyncRegions === status.regionCount)
      );
    case 'log':
      return status.log.state === 'alive' && status.io.bottleneck !== 'log';
    default:
      return false;
  }
}
