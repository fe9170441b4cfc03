/** Says whether the checksums of a mirror would survive the loss of the system disk. */
import { shortNameOf } from '../schema/leg-names.ts';
import type { LegStatus, MirrorStatus } from '../schema/status/mirror-status.ts';

const hasCopy = ({ checksumCopy, works }: LegStatus): boolean =>
  works === true && checksumCopy?.state === 'stored';

/** `import` fetches the checksums that the server of a remote leg keeps on its own machine. */
const hasOnServer = ({ sums, works }: LegStatus): boolean =>
  works === true && sums?.problem === null && sums.coveredBytes > 0;

/** `hasOwn`: the mirror has checksums on this machine. With a log in etcd, only the servers have any. */
export function surviveSystemDisk(
  legs: readonly LegStatus[],
  hasOwn: boolean,
): boolean | undefined {
  if (legs.some(hasCopy) || (hasOwn && legs.some(hasOnServer))) return true;
  return legs.some(({ checksumCopy }) => checksumCopy !== undefined) ? false : undefined;
}

/** Continues "checksums on, but …". A copy that is about to be written is no flaw. */
export function findFlawOfCopies(status: MirrorStatus): string | null {
  const isPending = status.legs.some(({ checksumCopy }) => checksumCopy?.state === 'pending');
  const isLacking = status.checksumsSurviveSystemDisk === false && !isPending;
  return isLacking ? 'only on the system disk' : null;
}

/** The answer, and a line for each leg that cannot have a copy. */
export function describeCopies({ legs, checksumsSurviveSystemDisk }: MirrorStatus): string[] {
  if (checksumsSurviveSystemDisk === undefined) return [];
  const nameOf = (leg: LegStatus): string => shortNameOf(leg, legs);
  const [copies, servers] = [legs.filter(hasCopy), legs.filter(hasOnServer)];
  const where =
    copies.length > 0
      ? `copied to ${copies.map(nameOf).join(' and ')}`
      : `kept by the server of ${servers.map(nameOf).join(' and ')}`;
  const isPending = legs.some(({ checksumCopy }) => checksumCopy?.state === 'pending');
  const answer = checksumsSurviveSystemDisk
    ? `would survive the loss of the system disk: ${where}`
    : `would be lost with the system disk: no leg has a copy${isPending ? ' yet' : ''}`;
  const lacks = legs.flatMap((leg) => {
    const { state, problem } = leg.checksumCopy ?? {};
    const what = state === 'failed' ? 'cannot be copied to' : 'no room for a copy on';
    return problem ? `${what} ${nameOf(leg)}: ${problem}` : [];
  });
  return [answer, ...lacks];
}
