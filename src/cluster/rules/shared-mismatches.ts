/**
 * Keeps the known mismatches of one engine and the keys `differs/CHUNK` equal, and protects the
 * versions that the legs have there. If no record of damage says which leg is wrong, then:
 *
 *   the region becomes torn           its legs stay in sync, so nothing copies it
 *   only the primary has all writes   the other legs are held until `leg clear`
 *   a held leg becomes the primary    the legs that it would overwrite are held, too
 *
 * The engine holds a leg that misses one of its own writes. But a leg also falls behind through the
 * log alone, when it restarts or a node dies, so every node applies these rules to what it reads there.
 *
 * A mismatch is stored before the claim of its check ends, and each claim reads the key. It is removed
 * only after the records of damage are stored, because one of them may hold a leg in its place.
 */
import { overlaps } from '../../core/byte-ranges.ts';
import type { RegionIndex } from '../../core/units.ts';
import { type LegMask, maskOf, NO_LEGS, union, without } from '../../engine/leg-mask.ts';
import type { MirrorState } from '../../engine/mirror-state.ts';
import { chunkOf, formatRegions, parseRegions } from './keys-and-chunks.ts';
import type { LogView } from './log-view.ts';
import type { RegionFact } from './shared-log.ts';
import type { Answer, Change, KeyRange, Progress, Put, Transaction } from './transaction.ts';
import { all, ask, find, findAll, isAsIn, key, partOf } from './transaction.ts';

export const MISMATCHES = all('differs/');
export const REPORTERS = all('reports/');

export const mismatchKey = (chunk: number): KeyRange => key(`differs/${chunk}`);

/** Earlier versions kept mismatches only in the report of the node that has checked. */
export const putReported = (node: string): Put => ({ key: REPORTERS.key + node, value: '' });

/** True if the log has all mismatches that `node` knows. `snapshot` has read `REPORTERS`. */
export const hasReported = (snapshot: Answer, node: string): boolean =>
  find(snapshot, putReported(node).key) !== undefined;

/** `snapshot` has read `MISMATCHES`. A mirror that was shrunk may have some beyond `regionCount`. */
export function mismatchesIn(snapshot: Answer, regionCount: number): RegionIndex[] {
  return findAll(snapshot, MISMATCHES.key)
    .flatMap(({ value }) => parseRegions(value))
    .filter((region) => region < regionCount);
}

/** Adds (true) and removes regions of one chunk. Fails if its key has changed since `snapshot`. */
export function changeMismatches(
  snapshot: Answer,
  chunk: number,
  changes: readonly (readonly [RegionIndex, boolean])[],
): Transaction {
  const place = mismatchKey(chunk);
  const regions = new Set(parseRegions(find(snapshot, place.key)?.value ?? ''));
  for (const [region, differs] of changes) {
    if (differs) regions.add(region);
    else regions.delete(region);
  }
  return {
    compares: [isAsIn(snapshot, place.key)],
    puts: regions.size > 0 ? [{ ...place, value: formatRegions(regions) }] : [],
    deletes: regions.size > 0 ? [] : [place],
    reads: [place],
  };
}

/** See `NodeSession`. */
interface Session {
  readonly node: string;
  readonly view: Pick<LogView, 'touch'>;
  commit(transaction: Partial<Transaction>): Progress<Answer>;
}

type EngineState = Pick<MirrorState, 'trust' | 'legs' | 'geometry'>;

interface StoredChunk {
  readonly regions: ReadonlySet<RegionIndex>;
  /** The latest revision at which the log had them. */
  readonly asOf: number;
}

export class SharedMismatches {
  readonly #session: Session;
  readonly #snapshot: Answer;
  readonly #stored = new Map<number, StoredChunk>();
  /** The regions that the engine has added or removed, until the log has that. True: added. */
  readonly #owed = new Map<RegionIndex, boolean>();
  #engine: EngineState | null = null;
  #isLearning = false;

  /** `snapshot` has read `MISMATCHES` and `REPORTERS`. */
  constructor(session: Session, snapshot: Answer) {
    this.#session = session;
    this.#snapshot = snapshot;
  }

  /**
   * Returns the mismatches that an engine starts with. `flags` has those in the report of this node,
   * which others may have repaired since. They are taken out, because `attach` adds what counts.
   */
  takeInitial(flags: Uint8Array): ReadonlySet<RegionIndex> {
    const isReported = hasReported(this.#snapshot, this.#session.node);
    for (let region = flags.indexOf(1); region >= 0; region = flags.indexOf(1, region)) {
      if (!isReported) this.#owed.set(region as RegionIndex, true);
      flags[region] = 0;
    }
    return new Set([...mismatchesIn(this.#snapshot, flags.length), ...this.#owed.keys()]);
  }

  /** The first news of the log client apply the rules to the mismatches that are added here. */
  attach(engine: EngineState): void {
    this.#engine = engine;
    engine.trust.mismatches.onChange = (region, differs) => {
      if (!this.#isLearning) this.#owed.set(region, differs);
    };
    for (const region of this.#owed.keys()) this.#tell(region, true);
    for (const entry of findAll(this.#snapshot, MISMATCHES.key)) {
      this.changed({ ...entry, revision: this.#snapshot.revision });
    }
  }

  /** Takes over what the abandoned engine before this one could not store. */
  continueFrom(before: SharedMismatches): void {
    for (const [region, differs] of before.#owed) {
      this.#owed.set(region, differs);
      this.#tell(region, differs);
    }
  }

  get isOwed(): boolean {
    return this.#owed.size > 0;
  }

  /** Passes the changes of other nodes to the engine. `answer` has read the keys of `chunks`. */
  learn(answer: Answer, chunks: Iterable<number>): void {
    for (const number of chunks) {
      const name = mismatchKey(number).key;
      const value = find(answer, name)?.value ?? null;
      this.changed({ key: name, value, revision: answer.revision });
    }
  }

  changed(change: Change): void {
    const number = Number(partOf(change));
    const before = this.#stored.get(number) ?? { regions: new Set<RegionIndex>(), asOf: 0 };
    if (change.revision <= before.asOf) return;
    const regions = new Set(parseRegions(change.value ?? ''));
    this.#stored.set(number, { regions, asOf: change.revision });
    for (const region of [...regions, ...before.regions]) {
      const isChanged = regions.has(region) !== before.regions.has(region);
      if (isChanged && !this.#owed.has(region)) this.#tell(region, regions.has(region));
    }
  }

  /** Applies the rules to a fact on its way to the engine. */
  protect(fact: RegionFact): RegionFact {
    const kept = this.#keepMismatch(fact);
    this.#extendHold(kept);
    return kept;
  }

  /** Another node can make a leg the primary before its hold is stored. Then the others have the version at risk. */
  #extendHold({ region, outOfSync }: RegionFact): void {
    if (this.#engine === null) return;
    const { trust, legs, geometry } = this.#engine;
    const { disputed } = trust.damage.of(legs.primary);
    if (disputed === undefined || !overlaps(disputed, geometry.rangeOf(region))) return;
    const targets = union(outOfSync as LegMask, trust.syncMap.outOfSyncLegs(region));
    for (const range of disputed) trust.hold(range, targets);
  }

  #keepMismatch(fact: RegionFact): RegionFact {
    const { region, outOfSync, unconfirmed = 0, isClaimed } = fact;
    if (this.#engine?.trust.mismatches.isKnown(region) !== true) return fact;
    const { trust, legs, geometry } = this.#engine;
    const range = geometry.rangeOf(region);
    if (trust.damage.doubtedIn(range) !== NO_LEGS) return fact;
    const logged = without(outOfSync as LegMask, unconfirmed as LegMask);
    const behind = union(logged, trust.syncMap.behindLegs(region));
    if (behind === without(trust.syncMap.allLegs, maskOf(legs.primary))) trust.hold(range, behind);
    return { region, outOfSync: logged, isClaimed };
  }

  /** Stores the changes that the engine has made until now, after `storeDamage` has run. */
  *store(storeDamage: Progress<void>): Progress<void> {
    const changes = [...this.#owed];
    yield* storeDamage;
    for (const [number, part] of Map.groupBy(changes, ([region]) => chunkOf(region))) {
      yield* this.#storeChunk(number, part);
      for (const [region, differs] of part) {
        if (this.#owed.get(region) !== differs) continue;
        this.#owed.delete(region);
        // Without its mismatch, a torn region is out of sync.
        if (!differs) this.#session.view.touch(region);
      }
    }
  }

  *#storeChunk(number: number, changes: readonly [RegionIndex, boolean][]): Progress<void> {
    for (let isStored = false; !isStored; ) {
      const snapshot = yield* ask({ reads: [mismatchKey(number)] });
      const change = changeMismatches(snapshot, number, changes);
      const answer = yield* this.#session.commit(change);
      this.learn(answer, [number]);
      isStored = answer.isCommitted;
    }
  }

  #tell(region: RegionIndex, differs: boolean): void {
    if (this.#engine?.geometry.contains(region) !== true) return;
    const { mismatches } = this.#engine.trust;
    this.#isLearning = true;
    if (differs) mismatches.add(region);
    else mismatches.remove(region);
    this.#isLearning = false;
    this.#session.view.touch(region);
  }
}
