/** Words what is wrong with a mirror now, which its recorded incidents may not cover. */

import { formatBytes, formatRegions } from '../../core/sizes.ts';
import type { Report } from './build-report.ts';
import { code, prose } from './markdown.ts';

/** The first paragraph of the conclusion; none without a status. */
export function formatPresent(report: Report): string[] {
  const { mirror, incidents } = report;
  if (!mirror?.status) return [];
  const faults = describeLegFaults(report);
  const sentences = [prose(mirror.status.verdict)];
  if (faults.length > 0 && incidents.every(({ endedAt }) => endedAt !== null)) {
    sentences.push(...faults, 'No recorded incident covers this.');
    if (incidents.length > 0) sentences.push('The incident below is an earlier one.');
  }
  return [`**Now.** ${sentences.join(' ')}`];
}

/** One sentence for each leg that is out of service, stale or corrupt. */
export function describeLegFaults({ mirror }: Report): string[] {
  if (!mirror?.status) return [];
  const { sizeBytes, regionSizeBytes, status } = mirror;
  return status.legs.flatMap((leg) => {
    const stale = (leg.outOfSyncRegions ?? 0) - (leg.unconfirmedRegions ?? 0);
    const staleBytes = Math.min(stale * regionSizeBytes, sizeBytes);
    const absence = leg.state === 'unknown' ? 'is not available' : `is marked ${leg.state}`;
    const faults = [
      ...(leg.state === 'alive' ? [] : [absence]),
      ...(stale > 0
        ? [`is out of sync in ${formatRegions(stale)} (${formatBytes(staleBytes)})`]
        : []),
      ...(leg.corruptBytes > 0 ? [`has ${formatBytes(leg.corruptBytes)} of corrupt data`] : []),
    ];
    return faults.length === 0 ? [] : `${code(leg.path)} ${faults.join(', and ')}.`;
  });
}
