/** Turns the engine's events about damaged blocks into those of the mirror. */
import { bytesIn } from '../../byte-ranges.ts';
import type { MirrorEvent } from '../../engine/effect.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import {
  actionForDamage,
  countBlocks,
  formatDamage,
  groupDamage,
} from '../status/damage-problem.ts';
import type { Notice } from './event-text.ts';
import { notice } from './event-text.ts';

/** A failing disk must not displace other events, or fill the queue of the hooks. */
const EVENTS_MAX = 32;
const PERIOD_MS = 10 * 60_000;

export class DamageEvents {
  #periodStart = Number.NEGATIVE_INFINITY;
  #count = 0;

  /** Empty after too many; the counts of the status include all. A vote is the event `mismatch`. */
  noticesOf(
    { region, damage }: Extract<MirrorEvent, { event: 'damage' }>,
    definition: MirrorDefinition,
    nowMs: number,
  ): Notice[] {
    if (nowMs - this.#periodStart >= PERIOD_MS) [this.#periodStart, this.#count] = [nowMs, 0];
    const groups = groupDamage(damage)
      .filter(({ basis, repaired }) => basis !== 'vote' || repaired)
      .slice(0, EVENTS_MAX - this.#count);
    this.#count += groups.length;
    const paths = definition.legs.map(({ path }) => path);
    return groups.map((group) => {
      const { basis, legs, rightLegs, repaired, ranges } = group;
      const offset = ranges[0]?.offset ?? 0;
      const text = `${formatDamage(group, paths)}; the first is at byte ${offset}`;
      const place = { region, offset, bytes: bytesIn(ranges), blocks: countBlocks(ranges) };
      const [leg] = legs;
      if (leg === undefined) return notice('checksum-outdated', 'warning', text, place);
      const action = repaired ? '' : actionForDamage(definition.name, rightLegs.length > 0);
      const fields = { ...place, leg, path: paths[leg] ?? '', legs: legs.join(), action };
      const event = basis === 'vote' ? 'outvoted-repaired' : 'checksum-error';
      return notice(event, repaired ? 'warning' : 'bad', text, {
        ...fields,
        repaired: repaired ? 'yes' : 'no',
      });
    });
  }
}
