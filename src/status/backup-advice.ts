/** Leads from a mirror that has lost its data to its last backup. */

import { type Advice, command, type Step, step } from '../core/advice.ts';
import { ANY_LEG, commandTo } from '../core/operation.ts';
import type { Observation } from './observation.ts';

const IF_LOST = 'if the data is lost for good, ';

/** Empty: the mirror knows of no backup. */
function stepsToBackup({ backup, definition, ...seen }: Observation): Advice {
  const directory = backup?.lastSuccess?.directory ?? backup?.directory;
  if (directory == null) return [];
  const { name, log } = definition;
  const last = backup?.lastSuccess ? `backup ${backup.lastSuccess.name}` : 'the last backup';
  // With a log in etcd, a rollback needs a usable leg.
  if (log.type === 'etcd') {
    const how = `deactivate ${name} on all machines, stop the server of a leg, and restore onto its file or disk`;
    const restore = command`mirrorctl backup restore ${directory} FILE`;
    return [
      step(`${IF_LOST}to return to ${last}, ${how}: `, restore),
      step(
        `after that, extend the file to ${definition.sizeBytes} bytes if it is smaller, serve the leg again, then: `,
        commandTo.activate(name, { source: ANY_LEG }),
      ),
    ];
  }
  const place = directory === backup?.directory ? [] : [directory];
  const newLeg = seen.source === 'store' && seen.lostData?.needsLeg ? command`--new-leg NEW` : [];
  return [
    step(
      `${IF_LOST}to return to ${last}: `,
      ...(seen.active ? [commandTo.deactivate(name)] : []),
      command`mirrorctl backup rollback ${name} ${place} ${newLeg}`,
      commandTo.activate(name),
    ),
  ];
}

/**
 * Adds the backup as the last way. If no leg has anything newer, it comes before all other commands,
 * but after what may bring the legs back.
 */
export function withWayToBackup(seen: Observation, advice: Advice): Advice {
  const isLost = seen.source === 'store' ? seen.lostData !== null : !seen.canServe;
  const way = isLost ? stepsToBackup(seen).map((one) => ({ ...one, returnsToBackup: true })) : [];
  if (way.length === 0) return advice;
  return insertWay(advice, way, seen.source === 'store' && seen.lostData?.isBackupNewest === true);
}

/** Gives the advice of an error the way to the backup that `ofStatus` has, if any. */
export function withWayOfStatus(advice: Advice, ofStatus: Advice): Advice {
  const way = ofStatus.filter(({ returnsToBackup }) => returnsToBackup);
  if (way.length === 0) return advice;
  const steps = way.map(({ sentence, commands }) => step(sentence, ...commands));
  return insertWay(advice, steps, ofStatus.find(isTyped) === way[0]);
}

/** The step of the verdict, if the first command of the advice leads to the backup; else null. */
export function stepToBackup(advice: Advice): string | null {
  const first = advice.find(isTyped);
  if (!first?.returnsToBackup) return null;
  return first === advice[0]
    ? `${IF_LOST}return to the last backup`
    : 'bring a leg back, or return to the last backup';
}

const isTyped = ({ commands, retryWith }: Step): boolean =>
  commands.length > 0 || Boolean(retryWith?.length);

function insertWay(advice: Advice, way: Advice, isFirst: boolean): Advice {
  if (!isFirst) return [...advice, ...way];
  // An empty file would not have the data, and the rollback creates what it needs.
  const others = advice.filter((one) => isTyped(one) && one.commands[0]?.[0] !== 'truncate');
  return [...advice.filter((one) => !isTyped(one)), ...way, ...others];
}
