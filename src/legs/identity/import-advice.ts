/** The commands that go on with legs whose labels are all that is known of them. */

import { type Advice, type CommandWords, command, step } from '../../core/advice.ts';
import { attempt } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import { byteCount } from '../../core/units.ts';
import { formatPlace } from '../../schema/definition.ts';
import type { LegExtent } from '../leg.ts';
import { refusePlainLegs } from '../leg-address.ts';

type Place = Pick<LegExtent, 'path' | 'offsetBytes'>;

/** One side of a fork (engine/activation/label-order.ts). */
export interface Side {
  /** The newest first. */
  readonly legs: readonly Place[];
  /** The state file of this machine describes this side, so there is nothing to import. */
  readonly isRecorded: boolean;
}

export function commandToImport(
  name: string | CommandWords,
  places: readonly Place[],
): CommandWords {
  const legs = places.map(({ path, offsetBytes }) => ({
    path,
    offsetBytes: byteCount(offsetBytes),
  }));
  const plain = attempt(() => refusePlainLegs(legs, false)).ok ? [] : ['--plain'];
  return command`mirrorctl import ${name} ${legs.map(formatPlace)} ${plain}`;
}

const newestOf = ({ legs: [newest] }: Side): string => formatPlace(newest as Place);

/** A sentence without full stop. */
export function describeFork(sides: readonly Side[]): string {
  return `by their labels, ${sides.map(newestOf).join(' and ')} were used apart from each other, so each may have writes that the other lacks`;
}

export function adviseOnFork(name: string, sides: readonly Side[]): Advice {
  return sides.map((side) => {
    const newest = newestOf(side);
    if (side.isRecorded) {
      const activate = commandTo.activate(name, { source: newest });
      return step(`to go on with ${quoted(newest)}, and overwrite the other legs: `, activate);
    }
    const sentence = `to go on with ${quoted(newest)}, and add the other legs later: `;
    return step(sentence, commandToImport(name, side.legs));
  });
}
