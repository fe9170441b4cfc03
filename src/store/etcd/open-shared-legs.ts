/** Attaches and checks the legs of a mirror whose log is in etcd. */

import type { StoredTable } from '../../cluster/rules/log-view.ts';
import { SET_BACK } from '../../cluster/rules/owner-name.ts';
import { MirrorError } from '../../errors.ts';
import { findOfflineLegs } from '../../legs/open-legs.ts';
import { attachRemoteLeg } from '../../legs/remote/ask-server.ts';
import { remoteDevice } from '../../legs/remote/remote-leg.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import { missingDevice } from '../../storage/open/open-device.ts';

/** Returns the errors of the legs that are offline or do not admit `owner`. */
export async function attachLegs(
  definition: MirrorDefinition,
  owner: string,
): Promise<Map<number, MirrorError>> {
  const missing = findOfflineLegs(definition);
  const attachments = definition.legs.map(async ({ path }, leg) => {
    if (missing.has(leg)) return;
    try {
      refuseShortLeg(path, await attachRemoteLeg(path, owner), definition.sizeBytes);
    } catch (error) {
      if (!(error instanceof MirrorError)) throw error;
      missing.set(leg, error);
    }
  });
  await Promise.all(attachments);
  return missing;
}

/** One leg that has noticed is enough: the log cannot say which of the others is complete. */
export function refuseSetBack(
  { name, legs }: MirrorDefinition,
  stored: StoredTable,
  missing: ReadonlyMap<number, MirrorError>,
): void {
  const refusals = [...missing.values()].map(({ message }) => SET_BACK.exec(message));
  const [latest] = refusals
    .filter((one) => one !== null)
    .sort((one, other) => Number(other[1]) - Number(one[1]));
  if (latest === undefined) return;
  const message = `etcd lacks changes of the log of ${name} that its legs have seen; was it restored from a snapshot?`;
  const primary = stored.legs.indexOf(latest[2] ?? '');
  // A leg that has not answered may know a later primary.
  const isCertain = primary >= 0 && !refusals.includes(null);
  const hint = isCertain
    ? `${legs[primary]?.path} was the primary last; to copy everything from it: mirrorctl activate ${name} --source ${primary} --yes`
    : `status shows the legs and the primary of the snapshot; find the last primary with mirrorctl events ${name}; then: mirrorctl activate ${name} --source LEG --yes`;
  throw new MirrorError('LOG_WENT_BACK', message, { mirror: name }, hint);
}

export function devicesOf(
  { legs, sizeBytes }: MirrorDefinition,
  stored: StoredTable,
  owner: string,
): OpenDevice[] {
  return legs.map(({ path, offline }, leg) => {
    if (offline !== undefined) return missingDevice(path);
    return remoteDevice(path, { sizeBytes, owner, data: stored.legs[leg] ?? '' });
  });
}

export function refuseShortLeg(path: string, sizeBytes: number, wantedBytes: number): void {
  if (sizeBytes >= wantedBytes) return;
  const message = `leg ${path} has ${sizeBytes} bytes, but ${wantedBytes} are needed`;
  const hint =
    'extend its file or device while it is served, then restart its server with the new size';
  throw new MirrorError('LEG_TOO_SMALL', message, { path, sizeBytes, wantedBytes }, hint);
}

/** Two URIs may lead to the same server. `ids`: of the legs. */
export function refuseTwice({ legs }: MirrorDefinition, ids: readonly string[]): void {
  const same = legs.filter((_, leg) => ids.filter((id) => id === ids[leg]).length > 1);
  if (same.length === 0) return;
  const message = `${same.map(({ path }) => path).join(' and ')} are the same leg`;
  throw new MirrorError('LEG_GIVEN_TWICE', message, {}, 'name different legs');
}
