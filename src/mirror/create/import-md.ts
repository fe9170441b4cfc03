/** Plans a mirror on the members of an md RAID 1, in place. Nothing is written to them before `apply`. */

import { type Advice, command, step } from '../../core/advice.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { defaultRegionBytes, RegionGeometry } from '../../core/region-geometry.ts';
import { byteCount, LEG_COUNT_MAX } from '../../core/units.ts';
import { type MdMember, readMdMember } from '../../forensics/foreign/md-member.ts';
import {
  judgeMembers,
  logOfArray,
  type RaidVerdict,
  STANDING_WORDS,
} from '../../forensics/foreign/raid-members.ts';
import { blockNumberIn, identityAt } from '../../io/identity/device-identity.ts';
import { devicesOn } from '../../io/open/device-holders.ts';
import { findOnlineLegs, formatLosses, joinLosses } from '../../legs/examine-legs.ts';
import { findLockedLegs } from '../../legs/identity/legs-in-use.ts';
import { commandToRead } from '../../legs/leg-address.ts';
import {
  describeForeignSignatures,
  findForeignSignatures,
  prepareTakeOver,
} from '../../legs/sources/take-over.ts';
import { type Found, findIn, findInVolumes, partitionsOf } from '../../legs/sources/volumes.ts';
import { formatPlace, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import { findValidDefinition } from '../../state-dir/definition-file.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import { isMirrorName, type StatePaths } from '../../state-dir/paths.ts';
import { readSignatures } from '../../state-dir/signatures-file.ts';
import { formatByteRanges } from '../../status/bytes-problem.ts';
import { wrongLegCount } from './create-mirror.ts';
import { describeChecksums } from './describe-checksums.ts';
import { defineForeignMirror, planForeignMirror } from './import-foreign.ts';
import { COPY_ARRAY } from './md-member.ts';
import type { NewMirror } from './plan-mirror.ts';

type AnyMember = Found<NonNullable<ReturnType<typeof readMdMember>>>;
type Member = Found<MdMember>;

export interface PlannedMdImport extends NewMirror {
  readonly array: {
    readonly uuid: string;
    readonly metadata: string;
    readonly members: readonly { readonly events: number; readonly standing: string }[];
  };
  readonly loss: string | null;
  /** What else the administrator must know; sentences without full stop. */
  readonly notes: readonly string[];
  /** The caller has accepted `loss`. */
  apply(): Promise<void>;
}

/**
 * For each place the members in it, also in its partitions. Null: there are none, or a place has our
 * label, so that what looks like a member is the data of a mirror.
 */
export async function findMdMembers(places: readonly LegPlace[]): Promise<AnyMember[][] | null> {
  const found = places.map((place) => {
    if (identityAt(place.path) === null) return [];
    const read = attempt(() => findMembersAt(place));
    return read.ok ? read.value : [];
  });
  if (found.every((members) => members.length === 0)) return null;
  const legs = await findOnlineLegs({ legs: places, sizeBytes: byteCount(0) });
  return legs.some((leg) => leg?.label) ? null : found;
}

/** Partitioning a disk leaves the superblock of an array that had the whole disk. */
function findMembersAt(place: LegPlace): AnyMember[] {
  const found = findInVolumes(place, readMdMember);
  const [whole] = found;
  if (whole?.volume.offsetBytes !== 0) return found;
  const inside = findIn(partitionsOf(place.path), readMdMember);
  if (inside.length === 0) return found;
  const reason = 'has a superblock of md, but so has one of its partitions';
  const value = { kind: 'unusable', uuid: whole.value.uuid, reason, isDamaged: false } as const;
  return [{ ...whole, value }, ...inside];
}

/** `found`: from `findMdMembers`. Throws USAGE, LEG_GIVEN_TWICE or LEG_LOCKED. */
export async function prepareMdImport(
  paths: StatePaths,
  name: string,
  places: readonly LegPlace[],
  found: readonly AnyMember[][],
  readOnly: boolean,
  settings: readonly SettingPair[],
): Promise<PlannedMdImport> {
  const members = chooseMembers(name, places, found);
  const { value: newest } = members.reduce((one, other) =>
    other.value.events > one.value.events ? other : one,
  );
  const sizeBytes = byteCount(newest.data.length);
  const verdict = judgeMembers(
    members.map(({ value }) => value),
    sizeBytes,
  );
  const { standings, source, differing } = verdict;
  if (source === null) throw noSource(members, verdict);
  const geometry = RegionGeometry.of(sizeBytes, defaultRegionBytes(sizeBytes));
  const legs = members.map((member, index) => ({
    ...legOf(member),
    isTrusted: standings[index] === 'current',
  }));
  const log = logOfArray(geometry, differing);
  const mirror = await planForeignMirror(paths, name, { geometry, legs, source, log, readOnly });
  const { definition } = mirror;
  await refuseRunning(definition);
  const trusted = legs.filter(({ isTrusted }) => isTrusted);
  const signatures = findForeignSignatures(paths, definition, definition.legs, trusted);
  const when = readOnly ? `by mirrorctl activate ${name} --read-write --detach` : 'now';
  const ofMembers = describeMembers(members, verdict);
  const overwritten = mirror.losses.filter(({ place }) =>
    legs.some((leg) => !leg.isTrusted && formatPlace(leg) === formatPlace(place)),
  );
  return {
    ...mirror,
    losses: [],
    array: {
      uuid: newest.uuid,
      metadata: newest.version,
      members: members.map(({ value: { events } }, index) => ({
        events,
        standing: standings[index] ?? '',
      })),
    },
    loss: overwritten.length > 0 ? joinLosses(...ofMembers, formatLosses(overwritten)) : null,
    notes: [
      ...ofMembers,
      ...describeArray(newest, members.length, verdict),
      ...announceFirstCheck(name, verdict),
      ...warnOfBlankLook(members),
      ...describeForeignSignatures(definition, signatures, when),
      describeChecksums(paths, definition, settings),
    ],
    apply: async () => {
      const defined = await defineForeignMirror(paths, mirror, signatures, !readOnly, settings);
      if (!readOnly) takeOverNew(paths, defined);
    },
  };
}

function takeOverNew(paths: StatePaths, definition: MirrorDefinition): void {
  const taken = attempt(() => takeOver(paths, definition));
  if (taken.ok) return;
  const done = `${definition.name} is defined, but its disks may still have md’s signatures`;
  throw taken.error.after(done, step('then repeat the command'));
}

/** True if the mirror exists, and its take-over was interrupted. */
export async function continueTakeOver(paths: StatePaths, name: string): Promise<boolean> {
  const definition = isMirrorName(name) ? findValidDefinition(paths, name) : null;
  if (definition === null || definition.readOnly || definition.hasRun) return false;
  if (!readSignatures(paths, definition).some(({ owner }) => owner === 'md')) return false;
  await refuseRunning(definition);
  takeOver(paths, definition);
  return true;
}

function takeOver(paths: StatePaths, definition: MirrorDefinition): void {
  const lock = lockMirror(paths, definition.name, 'change');
  try {
    prepareTakeOver(paths, definition, false)();
  } finally {
    lock.release();
  }
}

const legOf = ({ volume, value }: Member): LegPlace => ({
  path: volume.path,
  offsetBytes: byteCount(volume.offsetBytes + value.data.offset),
});

const nameOf = ({ volume }: AnyMember): string => formatPlace(volume);

/** Those of one array, in the order of their places in it. */
function chooseMembers(
  name: string,
  places: readonly LegPlace[],
  found: readonly AnyMember[][],
): Member[] {
  const all = found.flat();
  const stranger = places.find((_, index) => found[index]?.length === 0);
  if (stranger !== undefined) {
    const cause = identityAt(stranger.path) === null ? 'does not exist' : 'has no superblock of md';
    const message = `${all.map(nameOf)[0]} is a member of an md array, but ${formatPlace(stranger)} ${cause}`;
    const hint = [
      step('import only the members; to add another disk afterwards: ', commandTo.add(name)),
    ];
    throw new MirrorError('USAGE', message, { path: stranger.path }, hint);
  }
  const arrays = [...Map.groupBy(all, ({ value }) => value.uuid).values()];
  const damaged = all.find(({ value }) => value.kind === 'unusable' && value.uuid === null);
  const usable = arrays.filter((array) => array.every(({ value }) => value.kind === 'member'));
  if (arrays.length > 1 && usable.length > 0 && damaged === undefined) {
    const ways = usable.map((array) =>
      step('', command`mirrorctl import ${name} ${array.map(nameOf)}`),
    );
    const message = `there are members of ${arrays.length} md arrays, and a mirror takes over one`;
    throw new MirrorError('USAGE', message, {}, ways);
  }
  const members = all.map((member) => requireUsable(name, member, all));
  if (members.length > LEG_COUNT_MAX) throw wrongLegCount(members.length);
  refuseCopies(members);
  return members.toSorted((one, other) => one.value.role - other.value.role);
}

function requireUsable(name: string, member: AnyMember, all: readonly AnyMember[]): Member {
  const { volume, value } = member;
  if (value.kind === 'member') return { volume, value };
  const others = all.filter((one) => one.value.kind === 'member').map(nameOf);
  const without = step('to import without it: ', command`mirrorctl import ${name} ${others}`);
  const ifDamaged = others.length > 0 ? [without] : [step('import another member of the array')];
  const message = `${nameOf(member)} ${value.reason}, so it cannot be imported`;
  const hint = value.isDamaged ? ifDamaged : COPY_ARRAY;
  throw new MirrorError('USAGE', message, { path: volume.path }, hint);
}

function refuseCopies(members: readonly Member[]): void {
  for (const member of members) {
    const first = members.find(({ value }) => value.id === member.value.id) as Member;
    if (first === member) continue;
    const message = `${nameOf(first)} and ${nameOf(member)} have had the same place in the array`;
    const newer = member.value.events > first.value.events ? member : first;
    const hint = `give only the newer one, ${nameOf(newer)}`;
    throw new MirrorError('LEG_GIVEN_TWICE', message, { path: member.volume.path }, hint);
  }
}

/** The superblocks of an array that runs are out of date. */
async function refuseRunning(definition: MirrorDefinition): Promise<void> {
  const [locked] = await findLockedLegs({ ...definition, readOnly: false });
  if (locked === undefined) return;
  const { path } = locked.facts;
  const array = findArrayOn(String(path)) ?? '/dev/mdN';
  const hint: Advice = [
    step('if the array is running, unmount it, then: ', command`mdadm --stop ${array}`),
    step('or copy it to another disk: ', command`mirrorctl create NAME ${array} NEW`),
  ];
  throw locked.withHint(hint);
}

/** As /dev/md0; null: no running array has the whole device. */
function findArrayOn(device: string): string | null {
  const identity = identityAt(device);
  if (identity?.kind !== 'block') return null;
  return devicesOn(blockNumberIn(identity.id)).find((one) => one.startsWith('/dev/md')) ?? null;
}

function describeMembers(members: readonly Member[], { standings }: RaidVerdict): string[] {
  return members.flatMap((member, index) => {
    const [standing, { badBlocks }] = [standings[index] ?? 'current', member.value];
    if (standing === 'diverged') {
      const look = `to look at it first: ${commandToRead(legOf(member))}`;
      return `${nameOf(member)} ${STANDING_WORDS[standing]}, and is not read; ${look}`;
    }
    if (standing !== 'current')
      return `${nameOf(member)} ${STANDING_WORDS[standing]}, and is not read`;
    if (badBlocks.length === 0) return [];
    return `${nameOf(member)} is not read where md lists bad blocks: ${formatByteRanges(badBlocks)}`;
  });
}

const DOUBTS = {
  marked: 'the array was not stopped cleanly; its bitmap says where the members may differ',
  unknown:
    'the array was not stopped cleanly and has no usable bitmap, so the members may differ anywhere',
} as const;

function describeArray({ activeIds }: MdMember, given: number, { doubt }: RaidVerdict): string[] {
  const lack = `${given} of ${activeIds.length} members are given; newer data on the others will not be used, and md still takes them for the array`;
  return [...(given < activeIds.length ? [lack] : []), ...(doubt === null ? [] : [DOUBTS[doubt]])];
}

/**
 * Members differ after discards, after `--assume-clean`, and where a page has changed while md wrote it.
 * Source: "Scrubbing and mismatches" in md(4).
 */
function announceFirstCheck(name: string, { standings }: RaidVerdict): string[] {
  if (standings.filter((standing) => standing === 'current').length < 2) return [];
  return [
    `members of md often differ in unused space, and the first check reports that as a mismatch; to see now whether any file is affected: mirrorctl check ${name}`,
  ];
}

/** With metadata 1.0 the data begins at the start of the member, where other programs find it. */
function warnOfBlankLook(members: readonly Member[]): string[] {
  const hidden = members.filter(({ value }) => value.data.offset > 0).map(nameOf);
  if (hidden.length === 0) return [];
  return [
    `without md’s superblock, ${hidden.join(' and ')} will look empty to installers and to mkfs, which may format a disk without a question while the mirror is inactive`,
  ];
}

function noSource(members: readonly Member[], verdict: RaidVerdict): MirrorError {
  const lacks = members.map((member, index) => {
    const standing = verdict.standings[index] ?? 'current';
    return standing === 'current'
      ? `${nameOf(member)} has bad blocks: ${formatByteRanges(member.value.badBlocks)}`
      : `${nameOf(member)} ${STANDING_WORDS[standing]}`;
  });
  const hint = verdict.standings.includes('current')
    ? [step('assemble the array, and copy what can be read: ', command`ddrescue /dev/mdN DISK MAP`)]
    : [step('give the newest member, too'), step('or give only one that has older data')];
  return new MirrorError('USAGE', `no given member has all data: ${lacks.join('; ')}`, {}, hint);
}
