/** Words damaged blocks (engine/checksums/judge-blocks.ts), and what to do about them. */

import { type Attention, command, formatStep, type Step, step } from '../core/advice.ts';
import { type ByteRanges, bytesIn, joinRanges } from '../core/byte-ranges.ts';
import type { MirrorError } from '../core/errors.ts';
import { ANY_LEG, commandTo, restartWith } from '../core/operation.ts';
import { formatBytes, formatCount } from '../core/sizes.ts';
import { SUM_BLOCK_BYTES } from '../io/block-sums.ts';
import { formatErrno } from '../io/syscalls/io-error.ts';
import type { Damage } from '../schema/check-report.ts';
import { HEALED_BLOCKS_MAX, isWidelyCorrupt, type LegDamage } from '../schema/damage-record.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { whyUnfit } from '../schema/settings/setting-rules.ts';

/** Damage that differs only in its place. */
export interface DamageGroup extends Omit<Damage, 'offset' | 'length'> {
  readonly ranges: ByteRanges;
}

export function groupDamage(damage: readonly Damage[]): DamageGroup[] {
  const keyOf = ({ basis, legs, rightLegs, repaired }: Damage): string =>
    JSON.stringify([basis, legs, rightLegs, repaired]);
  return [...Map.groupBy(damage, keyOf).values()].map((alike) => {
    const { offset: _, length: __, ...kind } = alike[0] as Damage;
    return { ...kind, ranges: joinRanges(alike) };
  });
}

export const countBlocks = (ranges: ByteRanges): number =>
  Math.ceil(bytesIn(ranges) / SUM_BLOCK_BYTES);

/** `3 blocks (12 KiB)` */
export function formatBlocks(ranges: ByteRanges): string {
  const blocks = countBlocks(ranges);
  return `${formatCount(blocks)} ${blocks === 1 ? 'block' : 'blocks'} (${formatBytes(bytesIn(ranges))})`;
}

/** `3 blocks (12 KiB) were damaged on a.img and are repaired from b.img`. `names`: of all legs. */
export function formatDamage(group: DamageGroup, names: readonly string[]): string {
  const { basis, repaired, ranges } = group;
  const [legs, right] = [group.legs, group.rightLegs].map((some) => some.map((leg) => names[leg]));
  const [wrong, others] = [legs?.join(' and '), right?.join(' and ')];
  const [is, was] = countBlocks(ranges) === 1 ? ['is', 'was'] : ['are', 'were'];
  const blocks = formatBlocks(ranges);
  // Only in the reports of releases up to 0.9.0.
  if (basis === 'outdated') {
    return `${blocks} ${was} changed alike on several legs, not by the mirror; their data is kept`;
  }
  const state = `damaged on ${wrong}`;
  if (repaired)
    return `${blocks} ${was} ${state} and ${is} repaired from ${right?.[0] ?? 'another leg'}`;
  if (others === '') return `${blocks} ${is} ${state}, and no leg has the right data`;
  return `${blocks} ${is} ${state}, and read from ${others}`;
}

export const actionToRepair = (name: string): Step =>
  step('to repair: ', commandTo.check(name, { repair: true }));

/** `regions`: a run of them; null: all. */
export function actionToChooseLeg(name: string, regions: string | null = null): Step {
  return step(
    'to copy from the correct leg: ',
    commandTo.check(name, { repair: true, from: ANY_LEG, regions: regions ?? undefined }),
  );
}

/** For a mirror without checksums whose legs differ. Empty if it cannot have any. */
export function actionsToGetSums(definition: MirrorDefinition): Step[] {
  if (whyUnfit(['checksums', 'on'], definition) !== null) return [];
  const { name } = definition;
  return [
    step(
      'to let checksums decide later differences, but not these: ',
      command`mirrorctl set ${name} checksums=on`,
    ),
  ];
}

/** For events and reports, which do not know the other legs; see damage-advice.ts. */
export const actionForDamage = (name: string, hasRightLeg: boolean): string =>
  hasRightLeg
    ? formatStep(actionToRepair(name))
    : `to see what can be done: mirrorctl status ${name}`;

export function healingStoppedAttention(name: string, isRescued = false): Attention {
  return {
    status: isRescued
      ? 'a leg seems to have been written while the mirror was down, so healing has stopped'
      : `more than ${formatCount(HEALED_BLOCKS_MAX)} blocks of a leg have failed their checksums, so healing has stopped: the leg is failing, or was written by another program`,
    action: [actionToRepair(name)],
  };
}

/** Names the legs in use that have widespread corruption. Empty: there are none. */
export function formatUncounted(
  legs: readonly {
    readonly path: string;
    readonly isOnline: boolean;
    readonly damage: LegDamage;
  }[],
  hasSums: boolean,
): string {
  // A comparison knows only the first and the last sector that differ in a region.
  const limit = hasSums ? '' : 'up to ';
  return legs
    .filter(({ isOnline, damage }) => isOnline && isWidelyCorrupt(damage))
    .map(({ path, damage }) => {
      const found = `${limit}${formatBytes(damage.failedBlocks * SUM_BLOCK_BYTES)} of corrupt data was found on ${path}`;
      return `${found}, so it does not count as a copy until all of it is checked and repaired`;
    })
    .join('; ');
}

/** `failure`: symbolic errno. `isVoid`: false if only new pages find no room. */
export function sumsFailedAttention(
  name: string,
  failure: string | null,
  isVoid = true,
): Attention {
  const result = isVoid ? 'written regions stay marked in the log' : 'new data may get none';
  return {
    status: `the checksums cannot be stored: ${formatErrno(failure ?? undefined)}; ${result}`,
    action: [
      step('make the state directory writable, or free space there'),
      actionToMoveSums(name),
      step('to do without: ', command`mirrorctl set ${name} checksums=off`),
    ],
  };
}

export function unreadableSumsAttention(name: string): Attention {
  return {
    status: 'some checksums cannot be read, so their blocks are served without verification',
    action: [step('if their disk works again: ', commandTo.check(name)), actionToMoveSums(name)],
  };
}

const actionToMoveSums = (name: string): Step =>
  step(
    'to move them to another disk: ',
    command`mirrorctl set ${name} checksums-dir=DIR`,
    ...restartWith(name),
  );

/** `error`: why a mirror that should have checksums was activated without them. */
export function noSumsAttention(name: string, { message, advice }: MirrorError): Attention {
  const restart = [...restartWith(name), commandTo.check(name)];
  const withRestart = (remedy: Step): Step =>
    remedy.sentence === '' || remedy.commands.length > 0
      ? step(remedy.sentence, ...remedy.commands, ...restart)
      : step(`${remedy.sentence}, then: `, ...restart);
  const action = [
    ...(advice.length === 0 ? [step('')] : advice).map(withRestart),
    step('to do without: ', command`mirrorctl set ${name} checksums=off`),
  ];
  return { status: `there are no stored checksums: ${message}`, action };
}

/** `file`: where the checksums belong. */
export function interimSumsAttention(name: string, file: string): Attention {
  return {
    status: `the disk of the checksums is missing (${file} was not found), so they are kept in the state directory for now`,
    action: [
      step('mount that disk, then: ', ...restartWith(name)),
      step(
        'if it is lost, to keep them in the state directory: ',
        command`mirrorctl set ${name} checksums-dir=none`,
        ...restartWith(name),
      ),
    ],
  };
}

/** For errors that no single disk explains. */
export const CHECK_SHARED_PARTS = 'check the memory, cables, controller and power supply';
