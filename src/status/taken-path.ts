/** Corrects the advice on a leg whose disk is away while another disk has got its name. */

import { type Advice, type Step, step } from '../core/advice.ts';
import { operationsIn } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import { GONE } from './leg-faults.ts';
import { orReplace, placeOf } from './leg-problem.ts';
import { syncStateOf } from './mirror-view.ts';
import type { Observation } from './observation.ts';
import type { ProblemText } from './verdict/verdict-words.ts';

const clearsLeg = (way: Step): boolean =>
  operationsIn(way).some(({ verb }) => verb === 'leg clear');

const replacesLeg = (way: Step): boolean =>
  operationsIn(way).some(({ verb }) => verb === 'leg replace');

/** `leg clear` would overwrite that other disk, which may hold anything, such as the backups. */
export function withTakenPath(seen: Observation, shown: ProblemText): ProblemText {
  const { leg, action } = shown;
  const path = seen.definition.legs[leg ?? -1]?.path ?? '';
  const disk = seen.disks[path];
  const clear = action.find(clearsLeg);
  if (leg === undefined || !disk?.isPathTaken || clear === undefined) return shown;
  const advice: Advice = [
    step(`connect the disk with the serial number ${disk.serial} again`),
    ...orReplace(placeOf(seen.definition, leg, syncStateOf(seen))),
    ...action.filter((way) => !clearsLeg(way) && !replacesLeg(way)),
    step(`only if ${quoted(path)} is its replacement, to overwrite that: `, ...clear.commands),
  ];
  return { ...shown, headline: GONE, action: advice };
}
