/** Describes whom a mirror talks to: its clients, the servers of its legs, and other machines. */
import { formatCount, formatRegions } from '../core/sizes.ts';
import { type Loss, lossOf } from '../schema/loss.ts';
import {
  type AttachedDevice,
  type ConnectedClient,
  isFit,
  type LegConnection,
  type MirrorStatus,
  type NodeStatus,
  type ObservedStatus,
  type Standby,
} from '../schema/status/mirror-status.ts';

/** `qemu-nbd (process 4711), 127.0.0.1:40312`. A client with several connections is named once. */
export function formatClients(clients: readonly ConnectedClient[]): string {
  return namesOf(clients).join(', ');
}

export const lossOfClients = (clients: readonly ConnectedClient[]): Loss =>
  namesOf(clients).map((name) => lossOf('clients', '', [], name));

function namesOf(clients: readonly ConnectedClient[]): string[] {
  const names = clients.map(({ address, pid, command }) => {
    if (address !== null) return address;
    return pid === null ? 'an unknown process' : `${command ?? 'a client'} (process ${pid})`;
  });
  return [...new Set(names)];
}

/** Empty if there are none. Not each client reconnects. */
export function formatWaitingClients({
  waitingClients,
}: Pick<ObservedStatus, 'waitingClients'>): string {
  return waitingClients ? `${formatClients(waitingClients)} may be waiting for the daemon` : '';
}

export function formatDisconnection(name: string, clients: readonly ConnectedClient[]): string {
  return `${name} is in use; this would disconnect ${formatClients(clients)}`;
}

/** `/dev/mirrorctl/m0, mounted on /srv` */
export function formatAttached({ device, mountPoint, stale }: AttachedDevice): string {
  const where = mountPoint === null ? device : `${device}, mounted on ${mountPoint}`;
  return stale ? `${where}; ended, because others have written: detach and attach it` : where;
}

/** Follows the leg: `connected to host2:10809, 0.4 ms round trip, 2 reconnects`. */
export function formatConnection({
  server,
  connected,
  problem,
  roundTripMs,
  reconnects,
  unanswered,
  trusted,
}: LegConnection): string {
  return [
    connected ? `connected to ${server}` : `not connected to ${server}`,
    ...(problem === null ? [] : [problem]),
    ...(roundTripMs === null ? [] : [`${roundTripMs.toFixed(1)} ms round trip`]),
    `${reconnects === 0 ? 'no' : formatCount(reconnects)} reconnect${reconnects === 1 ? '' : 's'}`,
    ...(unanswered === 0 ? [] : [`${formatCount(unanswered)} waiting for a reply`]),
    ...(trusted ? [] : ['not served by mirrorctl: copies more after interruptions']),
  ].join(', ');
}

/** `host1 (this one) serves, marks 8 regions; host2 serves; host3 standby` */
export function formatNodes({ nodes, standbys }: MirrorStatus): string {
  // A standby that waits for a leg has a session already.
  const others = nodes.filter(({ node }) => standbys.every((one) => one.node !== node));
  return [...others.map(formatNode), ...standbys.map(formatStandby)].join('; ');
}

const formatStandby = (one: Standby): string =>
  `${nameOf(one)} standby${isFit(one) ? '' : `, but lacks ${one.lacks.join(', ')}`}`;

const nameOf = ({ host, local }: NodeStatus | Standby): string =>
  local ? `${host} (this one)` : host;

function formatNode(node: NodeStatus): string {
  const { alive, markedRegions, claimedRegions } = node;
  const name = nameOf(node);
  if (!alive) return `${name} has ended with ${formatRegions(markedRegions)} marked`;
  const activities = [
    'serves',
    ...(markedRegions === 0 ? [] : [`marks ${formatRegions(markedRegions)}`]),
    ...(claimedRegions === 0 ? [] : [`copies ${formatRegions(claimedRegions)}`]),
  ];
  return `${name} ${activities.join(', ')}`;
}
