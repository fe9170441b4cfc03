/** Formats the machines that use a mirror, for `status` and the dashboard. */
import { formatRegions } from '../sizes.ts';
import type { NodeStatus } from './protocol/mirror-status.ts';

/** `host1 (this one) writes 8 regions; host2 copies 4 regions; host3 idle` */
export function formatNodes(nodes: readonly NodeStatus[]): string {
  return nodes.map(formatNode).join('; ');
}

function formatNode({ host, local, alive, markedRegions, claimedRegions }: NodeStatus): string {
  const name = local ? `${host} (this one)` : host;
  if (!alive) return `${name} has ended with ${formatRegions(markedRegions)} marked`;
  const activities = [
    ...(markedRegions === 0 ? [] : [`writes ${formatRegions(markedRegions)}`]),
    ...(claimedRegions === 0 ? [] : [`copies ${formatRegions(claimedRegions)}`]),
  ];
  return `${name} ${activities.join(', ') || 'idle'}`;
}
