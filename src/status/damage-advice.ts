/**
 * Words what the records of damage say, for active and inactive mirrors alike. The advice heals first
 * what can be healed, and offers `--from` only for regions in which no leg is right.
 */

import { type Attention, type CommandWords, command, type Step, step } from '../core/advice.ts';
import type { ByteRanges } from '../core/byte-ranges.ts';
import {
  commonBytes,
  endOf,
  joinRanges,
  NO_BYTES,
  overlaps,
  touchedUnits,
  withoutBytes,
} from '../core/byte-ranges.ts';
import { ANY_LEG, commandTo } from '../core/operation.ts';
import type { LastCopies, LegCopy } from '../engine/changes/last-copy.ts';
import { mayHave, namedBytes, wholeOf, withoutSureCopy } from '../engine/changes/last-copy.ts';
import { type CheckReport, rangesOfRuns } from '../schema/check-report.ts';
import { doubtedBytes, NO_DAMAGE, stopsHealing } from '../schema/damage-record.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { isNbdUri } from '../schema/nbd-uri.ts';
import type { MirrorStatus } from '../schema/status/mirror-status.ts';
import { actionToBringBack, formatByteRanges } from './bytes-problem.ts';
import {
  actionToChooseLeg,
  actionToRepair,
  formatBlocks,
  healingStoppedAttention,
} from './damage-problem.ts';

export interface DamagedMirror {
  readonly name: string;
  readonly regionSizeBytes: number;
  readonly primary: number;
  readonly hasSums: boolean;
  /** The log is in etcd, so the server of a leg that is named as the source verifies what is copied. */
  readonly hasServedSums?: boolean;
  readonly isHealingStopped: boolean;
  /** A leg seems to have been written in a rescue system, so what fails its checksum may be wanted. */
  readonly isRescued: boolean;
  /** The state directory, if it has no room for the versions that healing must save first. */
  readonly fullDirectory?: string | null;
  /** The report of the last check. */
  readonly check?: CheckReport | null;
  /** The command without which the repair would not help; null: none. */
  readonly beforeRepair: CommandWords | null;
  /** What else to try if damage is left after a repair. */
  readonly afterRepair?: Step;
  /** The command that activates an inactive mirror. */
  readonly activate?: CommandWords;
  readonly legs: readonly (LegCopy & { readonly path: string; readonly offsetBytes: number })[];
}

/** `only b.img may have the right data of 4 KiB at bytes 0-4095`; null: there are none. */
export function formatLastCopies(
  definition: Pick<MirrorDefinition, 'legs'>,
  { ranges, legs, forgotten }: LastCopies,
): string | null {
  const paths = legs.map((leg) => definition.legs[leg]?.path).join(' and ');
  const name = (text: string, bytes: ByteRanges): string[] =>
    bytes.length === 0 ? [] : [`${text} the right data of ${formatByteRanges(bytes)}`];
  const unrecorded = name('nothing will record that each leg may lack', forgotten);
  return [...unrecorded, ...name(`only ${paths} may have`, ranges)].join('; ') || null;
}

/** For a step after which the checksums no longer prove a stale leg right. */
export function formatLossOfSums(definition: MirrorDefinition, last: LastCopies): string | null {
  const named = formatLastCopies(definition, last);
  return last.ranges.length === 0 ? named : `${named}, and only the checksums can prove it`;
}

export const resumeIfPaused = (
  name: string,
  { paused }: { readonly paused: boolean },
): CommandWords | null => (paused ? commandTo.resume(name) : null);

/** For an active mirror. Its status does not say where a leg is out of sync, so it counts nowhere. */
export function damagedMirrorOf(status: MirrorStatus): DamagedMirror {
  return {
    name: status.name,
    regionSizeBytes: status.regionSizeBytes,
    primary: status.legs.findIndex(({ primary }) => primary),
    hasSums: status.checksums !== null,
    hasServedSums: status.log.type === 'etcd',
    isHealingStopped: status.checksums?.healingStopped === true,
    isRescued: status.checksums?.awaitsCheck === true,
    beforeRepair: resumeIfPaused(status.name, status.recovery),
    legs: status.legs.map(
      ({
        path,
        offsetBytes,
        state,
        outOfSyncRegions,
        damagedRanges,
        damage,
        failedBlocks = 0,
      }) => ({
        path,
        offsetBytes,
        current: outOfSyncRegions === 0 ? wholeOf(status) : NO_BYTES,
        damage: { ...NO_DAMAGE, wrong: damagedRanges, ...damage, failedBlocks },
        // A status does not say whether a joining leg has had data before.
        isNew: false,
        isOnline: state !== 'out' && state !== 'missing',
      }),
    ),
  };
}

/** Null: no leg in use has known damage. */
export function adviseOnDamage(mirror: DamagedMirror): Attention | null {
  const online = mirror.legs.filter(({ isOnline }) => isOnline);
  const list = (format: (leg: LegCopy) => string | false): string =>
    online.flatMap((leg) => (format(leg) ? `${format(leg)} on ${leg.path}` : [])).join(', ');
  const wrong = list(({ damage }) => {
    const ranges = doubtedBytes(damage);
    return ranges.length > 0 && formatBlocks(ranges);
  });
  const unreadable = list(
    ({ damage }) => damage.unreadable.length > 0 && formatByteRanges(damage.unreadable),
  );
  const status =
    (canRepairResumeHealing(mirror) &&
      healingStoppedAttention(mirror.name, mirror.isRescued).status) ||
    (wrong && `wrong data that is not repaired: ${wrong}`) ||
    (unreadable && `${nameUnreadable(online)} that are not rewritten: within ${unreadable}`);
  if (status === '') return null;
  const { check, afterRepair } = mirror;
  const lastRepair = check?.repairs && check.state === 'finished' ? check : null;
  const ways = findWays(mirror, online, lastRepair);
  if (lastRepair !== null && afterRepair !== undefined) ways.push(afterRepair);
  // With one leg, the advice keeps its version anyway.
  const hasChoice = mirror.legs.length > 1 && wrong !== '' && mirror.beforeRepair === null;
  const mayBeRescued = mirror.isRescued && hasChoice;
  const found = { status, action: ways };
  return mayBeRescued ? withRescue(mirror.name, found) : withFullDisk(mirror, online, found);
}

/** Only where a full disk is all that keeps a block from being healed. */
function withFullDisk(
  { fullDirectory, hasSums, isHealingStopped }: DamagedMirror,
  online: readonly LegCopy[],
  { status, action }: Attention,
): Attention {
  const wrong = joinRanges(online.flatMap(({ damage }) => damage.wrong));
  const healable = withoutBytes(wrong, withoutSureCopy(wrong, online));
  if (fullDirectory == null || !hasSums || isHealingStopped || healable.length === 0)
    return { status, action };
  const [first = step(''), ...rest] = action;
  return {
    status: `${status}; healing saves the old version first, but the disk of ${fullDirectory} is full`,
    action: [step(`free space on that disk; then, ${first.sentence}`, ...first.commands), ...rest],
  };
}

/** The record does not say why a server has refused to read. */
function nameUnreadable(legs: DamagedMirror['legs']): string {
  const isServed = legs.some(({ path, damage }) => isNbdUri(path) && damage.unreadable.length > 0);
  return isServed ? 'failed checksums or bad sectors' : 'bad sectors';
}

/** The condition stands before the first command, because some screens show only that. */
function withRescue(name: string, { status, action }: Attention): Attention {
  const [first = actionToRepair(name), ...rest] = action;
  const unless = `unless you have changed a leg in a rescue system, ${first.sentence}`;
  const keep = step(
    'if you have, to keep its version: ',
    commandTo.check(name, { repair: true, from: ANY_LEG }),
  );
  return {
    status: `${status}; that needs your decision`,
    action: [step(unless, ...first.commands), keep, ...rest],
  };
}

/** No repair reaches an offline leg, so it does not help if only such legs have stopped the healing. */
function canRepairResumeHealing({ isHealingStopped, legs }: DamagedMirror): boolean {
  const causes = legs.filter(({ damage }) => stopsHealing(damage));
  return isHealingStopped && (causes.length === 0 || causes.some(({ isOnline }) => isOnline));
}

export const actionToGiveUp = (name: string, leg: string): Step =>
  step('to give that leg up: ', commandTo.remove(name, leg));

/** `isDead`: its disk has failed, so `leg clear` is refused. */
export function bringBackOrGiveUp(name: string, leg: string, isDead = false): Step[] {
  const giveUp = actionToGiveUp(name, leg);
  if (!isDead) return [actionToBringBack(name, leg), giveUp];
  return [giveUp, step('if its disk works again: ', commandTo.clear(name, leg))];
}

/** No check ends a mismatch with a leg that is offline, and that leg may be the right one. */
export function whileLegIsAway(
  attention: Attention | null,
  seen: Readonly<{
    source: string;
    definition: MirrorDefinition;
    damage: DamagedMirror;
    legs: readonly { readonly fault: string | null }[];
  }>,
): Attention | null {
  const { name, legs } = seen.damage;
  const away = seen.source === 'daemon' ? legs.findIndex(({ isOnline }) => !isOnline) : -1;
  if (attention === null || away < 0) return attention;
  const isDead = seen.legs[away]?.fault === 'failed';
  return {
    ...attention,
    action: bringBackOrGiveUp(name, wordForLeg(seen.definition.legs, away), isDead),
  };
}

function findWays(
  mirror: DamagedMirror,
  online: readonly LegCopy[],
  lastRepair: CheckReport | null,
): Step[] {
  const { name, legs, beforeRepair } = mirror;
  if (beforeRepair !== null) return [step('before it can be repaired: ', beforeRepair)];
  const doubted = joinRanges(online.flatMap(({ damage }) => doubtedBytes(damage)));
  const open = withoutSureCopy(
    joinRanges(online.flatMap(({ damage }) => namedBytes(damage))),
    online,
  );
  // Where a leg is out of sync only recovery writes it, and `open` may keep that from ending.
  const isHealable = ({ current, damage }: LegCopy): boolean =>
    withoutBytes(commonBytes(namedBytes(damage), current), open).length > 0;
  const repair = actionToRepair(name);
  const elsewhere = withoutBytes(doubted, open);
  if (!mirror.hasSums && elsewhere.length > 0) return findWaysWithoutSums(mirror, elsewhere);
  const unproved = commonBytes(elsewhere, leftUndecided(mirror, lastRepair));
  if (unproved.length > 0) return findWaysWithoutSums(mirror, unproved);
  if (open.length === 0 || online.some(isHealable)) {
    // The legs that the record does not name may differ among themselves.
    const choose = step(
      'if the legs still differ, to copy from the correct one: ',
      commandTo.check(name, { repair: true, from: ANY_LEG }),
    );
    return lastRepair?.differing.length ? [repair, choose] : [repair];
  }
  // It heals the damage in these regions that nobody has met yet.
  const first = online.length > 1 && mirror.hasSums ? [repair] : [];
  const away = legs.findIndex((leg) => !leg.isOnline && mayHave(leg, open).length > 0);
  if (away >= 0) return [...first, ...bringBackOrGiveUp(name, wordForLeg(legs, away))];
  // The record is coarse. The check finds the bytes that no leg can read, which have their own advice.
  const wrong = commonBytes(doubted, open);
  if (wrong.length === 0) return [repair];
  return thenKeepPrimary(mirror, wrong, first, lastRepair !== null);
}

/** The bytes of mismatches that no checksum has judged in a repair, for example because the sums were lost. */
function leftUndecided({ regionSizeBytes }: DamagedMirror, repair: CheckReport | null): ByteRanges {
  const differing = rangesOfRuns(repair?.differing ?? [], regionSizeBytes);
  return withoutBytes(differing, joinRanges(repair?.damage ?? []));
}

function thenKeepPrimary(
  mirror: DamagedMirror,
  wrong: ByteRanges,
  first: Step[],
  wasRepairTried: boolean,
): Step[] {
  const { name, legs, primary } = mirror;
  // A leg that is behind supplies the blocks that match their checksums, as on the way back from a failover.
  const isUnasked = (leg: LegCopy): boolean =>
    withoutBytes(mayHave(leg, wrong), leg.current).length > 0;
  if (first.length > 0 && legs.some(isUnasked)) {
    if (!wasRepairTried) return first;
    // Only an active mirror can take such bytes without proof.
    const sentence = 'a stale leg may have these bytes; to be offered its version: ';
    if (mirror.activate) return [step(sentence, mirror.activate)];
  }
  const regions = formatFirstRegions(wrong, mirror.regionSizeBytes);
  const keep = `to keep what ${legs[primary]?.path} has where no leg is right`;
  const copy = commandTo.check(name, { repair: true, from: wordForLeg(legs, primary), regions });
  return [...first, step(`${first.length > 0 ? 'then, ' : ''}${keep}: `, copy)];
}

/**
 * A repair that names no leg only rewrites bad sectors, and the blocks that a server rejects. Where the
 * legs differ, it has rejected none. `wrong`: bytes that another leg may have right.
 */
function findWaysWithoutSums(mirror: DamagedMirror, wrong: ByteRanges): Step[] {
  const { name, legs, regionSizeBytes, hasServedSums, check } = mirror;
  const differing = rangesOfRuns(check?.differing ?? [], regionSizeBytes);
  if (hasServedSums && withoutBytes(wrong, differing).length > 0) return [actionToRepair(name)];
  const regions = formatFirstRegions(wrong, regionSizeBytes);
  const choose = actionFromSoundLeg(mirror, wrong, regions) ?? actionToChooseLeg(name, regions);
  const hasBadSectors = legs.some(
    ({ isOnline, damage }) => isOnline && damage.unreadable.length > 0,
  );
  return hasBadSectors ? [actionToRepair(name), choose] : [choose];
}

/** Among several legs the administrator chooses, because a stored record may be the result of a vote. */
function actionFromSoundLeg(
  { name, legs, primary, hasSums, hasServedSums, regionSizeBytes }: DamagedMirror,
  wrong: ByteRanges,
  regions: string,
): Step | null {
  const [run = { offset: 0, length: 1 }] = touchedUnits(wrong, regionSizeBytes);
  const copied = { offset: run.offset * regionSizeBytes, length: run.length * regionSizeBytes };
  const sound = legs.flatMap(({ isOnline, current, damage }, leg) =>
    isOnline && overlaps(current, copied) && !overlaps(namedBytes(damage), copied) ? [leg] : [],
  );
  if (!(hasSums || hasServedSums) || sound.length === 0) return null;
  const words = sound.map((leg) => wordForLeg(legs, leg));
  const sentence = `to copy from ${words.join(' or ')}, where no damage is known: `;
  if (sound.length > 1) return step(sentence, ...actionToChooseLeg(name, regions).commands);
  const repair = commandTo.check(name, { repair: true, from: words[0], regions });
  if (sound.includes(primary) || !hasServedSums) return step(sentence, repair);
  // A mirror that several machines serve is repaired only from its primary.
  return step(sentence, command`mirrorctl leg set ${name} ${words} --primary`, repair);
}

/** The first run of regions that contain some of `ranges`: a check takes only one. */
function formatFirstRegions(ranges: ByteRanges, regionBytes: number): string {
  const [run = { offset: 0, length: 1 }] = touchedUnits(ranges, regionBytes);
  return run.length === 1 ? `${run.offset}` : `${run.offset}-${endOf(run) - 1}`;
}
