/** What a history needs of the store of a mirror. `Facts` is all that it keeps, and is never changed. */
import type { Media } from './media.ts';

/** The options of `activate`: none, `--yes`, or `--source LEG --yes`. */
export type Answer = null | 'yes' | number;

export interface Store<Facts = unknown> {
  readonly name: string;
  /** The hosts of the legs have a state of their own. */
  readonly hasServers: boolean;
  /** A new mirror on empty legs. */
  create(media: Media): Facts;
  /**
   * Describes the facts and the legs, without what is arbitrary: identifiers, and the exact times.
   */
  evidence(facts: Facts, media: Media, lost: number | null): string;
  /** True if the manual says that this store takes in a leg like one of these only by a command. */
  needsCommand(facts: Facts, media: Media, lost: number | null): boolean;
  /** Changes nothing. Null: it is refused, or asks a question. */
  activate(
    facts: Facts,
    media: Media,
    lost: number | null,
    answer: Answer,
  ): Activation<Facts> | null;
}

export interface Activation<Facts = unknown> {
  readonly source: number;
  /** For each leg, the regions that are copied to it, and not read from it until then. */
  readonly stale: readonly number[];
  /** The regions in which the legs may differ according to the log. */
  readonly logged: number;
  /** Legs that are present, but which the mirror leaves alone. */
  readonly unused: readonly number[];
  begin(media: Media): Session<Facts>;
}

/** Keeps the records and labels. The caller moves the data. */
export interface Session<Facts = unknown> {
  /** What a crash leaves, when the log has cleared what it can. */
  facts(): Facts;
  /** All legs that are present have all data. */
  recovered(): void;
  /** `regions` was written to all legs but `without`, and is about to be acknowledged. */
  written(regions: number, without: number | null): void;
  stop(): void;
}
