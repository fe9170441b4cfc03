/**
 * Finds legs and logs that another mirror or program uses. Device locks prevent that two mirrors are
 * active at the same time, but the log of each would not contain the writes of the other.
 */

import { adviseFurtherLeg } from '../../cluster/setup/leg-advice.ts';
import { type Advice, command, step } from '../../core/advice.ts';
import type { DeviceExtent } from '../../core/byte-ranges.ts';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { byteCount } from '../../core/units.ts';
import { findOverlap } from '../../io/identity/device-identity.ts';
import {
  closeDevices,
  type DeviceRequest,
  lockedError,
  openDevices,
} from '../../io/open/open-device.ts';
import { formatPlace, type MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri, parseNbdUri } from '../../schema/nbd-uri.ts';
import { findValidDefinition, listMirrors } from '../../state-dir/definition-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { openLeg } from '../local-or-remote.ts';
import { deviceRequests } from '../open-legs.ts';
import { isOneLeg, locateLeg } from './same-leg.ts';

/** A range of a file or device: a leg, a spare or the log. */
export interface UsedRange extends DeviceExtent {
  readonly role: 'leg' | 'spare' | 'log';
  readonly path: string;
}

/** The legs and log of an existing or planned mirror. */
interface Devices extends Pick<MirrorDefinition, 'name' | 'log'> {
  readonly sizeBytes: number;
  readonly legs: readonly { readonly path: string; readonly offsetBytes: number }[];
}

/** A leg or log of `mirror`. */
export interface RangeInUse extends UsedRange {
  readonly mirror: MirrorDefinition;
}

/** Throws LEG_GIVEN_TWICE and names the other mirror. */
export async function refuseLegsInUse(paths: StatePaths, definition: Devices): Promise<void> {
  const all = rangesInUse(paths);
  const inUse = all.filter(({ mirror }) => mirror.name !== definition.name);
  for (const { role, path, ...range } of usedRanges(definition)) {
    const isNewAddress = isNbdUri(path) && !all.some((used) => used.path === path);
    const shared = isNewAddress
      ? await findOtherAddress(path, inUse)
      : inUse.find((used) => overlaps({ role, path, ...range }, used));
    if (shared === undefined) continue;
    const mirror = shared.mirror.name;
    const message = `${role} ${path} is in use: it is ${shared.role} ${shared.path} of mirror ${mirror}`;
    const hint = [step(`choose another ${role}`), ...waysToFree(paths, shared, definition)];
    throw new MirrorError(
      'LEG_GIVEN_TWICE',
      message,
      { path, mirror },
      adviseFurtherLeg(path) ?? hint,
    );
  }
}

/** The smallest step first. The mirror is removed only if it cannot do without what `wanted` takes. */
function waysToFree(paths: StatePaths, used: RangeInUse, wanted: Devices): Advice {
  const { name, legs, log } = used.mirror;
  const place = formatPlace({ path: used.path, offsetBytes: byteCount(used.offsetBytes) });
  const stop = findDaemon(paths, name) === null ? [] : [commandTo.deactivate(name)];
  const removeLeg = commandTo.remove(name, place);
  if (used.role === 'spare') return [step('to free it: ', removeLeg)];
  // Other machines need the log in etcd.
  const remove = command`mirrorctl remove ${name} ${log.type === 'etcd' ? ['--keep-log'] : []}`;
  const giveUp = step(`if ${name} is no longer needed: `, ...stop, remove);
  if (used.role === 'log') return [giveUp];
  const replace = commandTo.replace(name, place);
  if (legs.length === 1) return [step('to free it, move its data: ', replace), giveUp];
  const staying = usedRanges(used.mirror).filter(
    (range) => range.role === 'leg' && !usedRanges(wanted).some((one) => overlaps(one, range)),
  );
  if (staying.length === 0 || isUncopiedSource(used)) return [giveUp];
  if (legs.length > 2) return [step('to free it: ', removeLeg)];
  return [
    step(`to free it, which leaves ${name} with one leg: `, removeLeg),
    step('to keep two: ', replace),
  ];
}

/** No other leg has its data before the first activation. Only etcd knows whether a shared mirror has run. */
function isUncopiedSource({ mirror, path, offsetBytes }: RangeInUse): boolean {
  const { legs, source, hasRun, syncIntent, log } = mirror;
  const isSource = legs[source]?.path === path && legs[source].offsetBytes === offsetBytes;
  return isSource && !hasRun && syncIntent !== 'nosync' && log.type !== 'etcd';
}

/** LEG_LOCKED for each leg that an activation could not lock now. A local leg is locked for a moment. */
export async function findLockedLegs(definition: MirrorDefinition): Promise<MirrorError[]> {
  const requests = deviceRequests(definition, definition.readOnly ? 'read' : 'write');
  const errors = requests
    .filter(({ role }) => role === 'leg')
    .map(async (leg) => (isNbdUri(leg.path) ? await findOtherClient(leg) : tryLock(leg)));
  return (await Promise.all(errors)).filter((error) => error !== null);
}

function tryLock(leg: DeviceRequest): MirrorError | null {
  const opened = attempt(() => closeDevices(openDevices([{ ...leg, isDryRun: true }])));
  return !opened.ok && opened.error.code === 'LEG_LOCKED' ? opened.error : null;
}

async function findOtherClient(leg: DeviceRequest): Promise<MirrorError | null> {
  const facts = await openLeg({ ...leg, lengthBytes: 0 })
    .examine()
    .catch(expected);
  if (facts instanceof MirrorError || facts.client === null) return null;
  return lockedError(leg, facts.client);
}

/** A sentence without full stop, for a mirror that is defined although a leg is locked. */
export const describeLock = ({ message }: MirrorError): string =>
  `${message}; an activation cannot use it until that ends`;

/** The range that is the export `uri` under another address. */
async function findOtherAddress(
  uri: string,
  inUse: readonly RangeInUse[],
): Promise<RangeInUse | undefined> {
  if (inUse.length === 0) return undefined;
  const leg = await locateLeg(uri, true);
  // `leg serve` has one export, which is also its default. Other servers are not waited for.
  const mayBeSame = (other: string): boolean => {
    const names = [uri, other].map((text) => parseNbdUri(text).exportName);
    return leg.isReported && (names[0] === names[1] || names.includes(''));
  };
  const others = await Promise.all(
    inUse.map(({ path }) => locateLeg(path, isNbdUri(path) && mayBeSame(path))),
  );
  return inUse[others.findIndex((other) => isOneLeg(leg, other))];
}

/** The legs, spares and logs of all mirrors. */
export function rangesInUse(paths: StatePaths): RangeInUse[] {
  return listMirrors(paths).flatMap((name) => {
    const mirror = findValidDefinition(paths, name);
    if (mirror === null) return [];
    const spares = (mirror.spares ?? []).map(({ path, offsetBytes }): UsedRange => {
      return { role: 'spare', path, offsetBytes, lengthBytes: mirror.sizeBytes };
    });
    return [...usedRanges(mirror), ...spares].map((range) => ({ mirror, ...range }));
  });
}

/**
 * The legs and the log of a mirror. Spares are left out, because one whose path leads elsewhere
 * must not keep its mirror from changing.
 */
export function usedRanges({ legs, log, sizeBytes }: Devices): UsedRange[] {
  return [
    ...legs.map(
      ({ path, offsetBytes }) =>
        ({ role: 'leg', path, offsetBytes, lengthBytes: sizeBytes }) as const,
    ),
    ...(log.type === 'disk'
      ? [{ role: 'log', path: log.path, offsetBytes: 0, lengthBytes: Infinity } as const]
      : []),
  ];
}

/** True if a leg, a spare or a log has a byte of this disk from `offsetBytes` on. */
export function isUsedFrom(paths: StatePaths, disk: string, offsetBytes: number): boolean {
  const rest = { role: 'leg', path: disk, offsetBytes, lengthBytes: Infinity } as const;
  // Other paths lead to files, whose file system may hang.
  return rangesInUse(paths).some((one) => one.path.startsWith('/dev/') && overlaps(rest, one));
}

/** True if the ranges share a byte, also under different paths. */
export function overlaps(one: UsedRange, other: UsedRange): boolean {
  if (one.path === other.path && !bytesOverlap(one, other)) return false;
  const ranges = [one, other].flatMap((range) => {
    const identity = openLeg(range).identify();
    return identity === null ? [] : [{ ...range, identity }];
  });
  // Files that do not exist yet can only be compared by path.
  return ranges.length < 2 ? one.path === other.path : findOverlap(ranges) !== null;
}

function bytesOverlap(one: UsedRange, other: UsedRange): boolean {
  return (
    one.offsetBytes < other.offsetBytes + other.lengthBytes &&
    other.offsetBytes < one.offsetBytes + one.lengthBytes
  );
}
