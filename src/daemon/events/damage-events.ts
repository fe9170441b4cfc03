/** Turns the engine's events about damaged blocks into those of the mirror, and limits their number. */

import { bytesIn } from '../../core/byte-ranges.ts';
import type { MirrorEvent } from '../../engine/effect.ts';
import type { Damage } from '../../schema/check-report.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { type EventFields, encodeRanges } from '../../schema/event.ts';
import {
  actionForDamage,
  countBlocks,
  type DamageGroup,
  formatDamage,
  groupDamage,
} from '../../status/damage-problem.ts';
import { type Notice, notice } from './event-text.ts';

/** A failing disk must not displace other events, or fill the queue of the hooks. */
const EVENTS_MAX = 32;
/** The damage beyond that limit is summed up after this time, or at the end of a check. */
export const SUM_UP_AFTER_MS = 60_000;
const PERIOD_MS = 10 * 60_000;

class EventLimit {
  #periodStart = Number.NEGATIVE_INFINITY;
  #count = 0;

  admits(nowMs: number): boolean {
    if (nowMs - this.#periodStart >= PERIOD_MS) [this.#periodStart, this.#count] = [nowMs, 0];
    this.#count += 1;
    return this.#count <= EVENTS_MAX;
  }
}

export class DamageEvents {
  readonly #damage = new EventLimit();
  readonly #repairs = new EventLimit();
  /** The damage that has had no event yet. */
  readonly #untold: Damage[] = [];

  /** False for one of too many events about rewritten sectors. */
  admits({ event }: MirrorEvent, nowMs: number): boolean {
    return event !== 'repair' || this.#repairs.admits(nowMs);
  }

  /** Empty after too many; `sumUp` then tells of the rest. */
  noticesOf(found: MirrorEvent, definition: MirrorDefinition, nowMs: number): Notice[] {
    if (found.event !== 'damage') return [];
    return groupDamage(found.damage).flatMap((group) => {
      if (this.#damage.admits(nowMs)) return noticeOf(group, found.region, definition);
      const { ranges, ...kind } = group;
      for (const range of ranges) this.#untold.push({ ...kind, ...range });
      return [];
    });
  }

  get hasUntold(): boolean {
    return this.#untold.length > 0;
  }

  /** One event for each kind of damage beyond the limit, so that the totals of an incident are whole. */
  sumUp(definition: MirrorDefinition): Notice[] {
    return groupDamage(this.#untold.splice(0)).map((group) => {
      const region = Math.floor((group.ranges[0]?.offset ?? 0) / definition.regionSizeBytes);
      return noticeOf(group, region, definition);
    });
  }
}

function noticeOf(group: DamageGroup, region: number, definition: MirrorDefinition): Notice {
  const paths = definition.legs.map(({ path }) => path);
  const { legs, rightLegs, repaired, ranges } = group;
  const offset = ranges[0]?.offset ?? 0;
  const text = `${formatDamage(group, paths)}; the first is at byte ${offset}`;
  const place = {
    region,
    offset,
    bytes: bytesIn(ranges),
    blocks: countBlocks(ranges),
    ranges: encodeRanges(ranges),
  };
  const [leg = 0] = legs;
  const action = repaired ? '' : actionForDamage(definition.name, rightLegs.length > 0);
  const fields = { ...place, leg, path: paths[leg] ?? '', legs: legs.join(), action };
  return notice('checksum-error', repaired ? 'warning' : 'bad', text, {
    ...fields,
    repaired: repaired ? 'yes' : 'no',
    ...keptIn(group, paths),
  });
}

function keptIn(
  { repaired, rightLegs }: Pick<Damage, 'repaired' | 'rightLegs'>,
  paths: readonly string[],
): EventFields {
  const kept = paths[rightLegs[0] ?? -1];
  return repaired && kept !== undefined ? { kept, why: 'checksum' } : {};
}
