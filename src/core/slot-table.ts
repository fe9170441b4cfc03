/**
 * Assigns small numbers to objects in flight: `put` returns a number, `take` returns the object and
 * frees the number. Takes constant time and allocates nothing once it has reached its largest size.
 */
import { failInvariant } from './invariant.ts';

export class SlotTable<Item> {
  readonly #items: (Item | undefined)[] = [];
  readonly #free: number[] = [];

  get count(): number {
    return this.#items.length - this.#free.length;
  }

  put(item: Item): number {
    const slot = this.#free.pop() ?? this.#items.length;
    this.#items[slot] = item;
    return slot;
  }

  at(slot: number): Item {
    const item = this.#items[slot];
    if (item === undefined) failInvariant(`slot ${slot} is empty`);
    return item;
  }

  values(): Item[] {
    return this.#items.filter((item) => item !== undefined);
  }

  slots(): number[] {
    return this.#items.flatMap((item, slot) => (item === undefined ? [] : [slot]));
  }

  take(slot: number): Item {
    const item = this.at(slot);
    this.#items[slot] = undefined;
    this.#free.push(slot);
    return item;
  }
}
