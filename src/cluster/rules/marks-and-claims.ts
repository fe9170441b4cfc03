/**
 * Writes the changes of the engine's log: marks, clears, claims and completed copies. A transaction
 * contains the changes of several chunks.
 *
 * A copy counts only if no leg has lost its cache since the region was claimed; otherwise the region
 * stays as it was, and is only marked.
 */
import type { SharedChanges } from '../../dirty-log/dirty-log.ts';
import type { RegionIndex } from '../../units.ts';
import { CHUNK_REGIONS, chunkOf, formatRegions, parseRegions } from './keys-and-chunks.ts';
import type { StoredTable, Writes } from './log-view.ts';
import type { NodeSession } from './node-session.ts';
import type { Answer, Compare, Progress } from './transaction.ts';
import { all, key, OPERATIONS_MAX } from './transaction.ts';
import { putWrote } from './writes-in-gap.ts';

/** Operations of a transaction besides those for chunks. */
const FIXED_OPERATIONS = 8;
/** Operations for a chunk besides those for its legs. */
const CHUNK_OPERATIONS = 4;

/** etcd's default limit for a request is 1.5 MiB; the rest is left for keys and comparisons. */
const VALUE_BYTES_MAX = 1.4 * 2 ** 20;

function chunksPerTransaction({ legs, regionCount }: StoredTable): number {
  // The longest list has two of three regions: `10-11,13-14,…`.
  const listBytes = (2 / 3) * CHUNK_REGIONS * (String(regionCount).length + 1);
  // One for each leg but the primary, and those of marks, claims and torn regions.
  const bySize = VALUE_BYTES_MAX / (listBytes * (legs.length + 2));
  const byCount = (OPERATIONS_MAX - FIXED_OPERATIONS) / (CHUNK_OPERATIONS + legs.length);
  return Math.floor(Math.min(bySize, byCount));
}

export class LogWriter {
  readonly #session: NodeSession;
  /** The marked regions of each chunk. */
  readonly #marks = new Map<number, ReadonlySet<RegionIndex>>();
  /** `LogView.lives` when a region was claimed. */
  readonly #livesAtClaim = new Map<RegionIndex, ReadonlyMap<string, number>>();

  constructor(session: NodeSession) {
    this.#session = session;
  }

  get hasMarks(): boolean {
    return this.#marks.size > 0;
  }

  /** Returns the regions whose claim was granted. */
  *write(changes: SharedChanges): Progress<ReadonlySet<RegionIndex>> {
    const numbers = [...new Set(regionsOf(changes).map(chunkOf))];
    const chunksMax = chunksPerTransaction(this.#session.view.table);
    const granted = new Set<RegionIndex>();
    for (let from = 0; from < numbers.length; from += chunksMax) {
      const part = numbers.slice(from, from + chunksMax);
      for (const region of yield* this.#writeChunks(changes, part)) granted.add(region);
    }
    return granted;
  }

  *#writeChunks(changes: SharedChanges, numbers: readonly number[]): Progress<RegionIndex[]> {
    const parts = numbers.map((number) => changesIn(changes, number));
    const claims = parts.flatMap((part) => part.claims);
    const claimReads = [...new Set(claims.map(chunkOf))].map((number) => all(`mark/${number}/`));
    const reads = [...numbers.map((number) => key(`chunk/${number}`)), ...claimReads, all('life/')];
    const marks = parts.map((part, index) => this.#marksAfter(part, numbers[index] ?? 0));
    const leavesNoMark = (number: number, at: number): boolean =>
      (this.#marks.has(number) || parts[at]?.completes.length !== 0) && marks[at]?.size === 0;
    const wrote = numbers.some(leavesNoMark) ? [putWrote(this.#session.owner)] : [];
    const answer = yield* this.#session.commitSurely(() => {
      const writes = parts.map((part, index) => {
        const number = numbers[index] ?? 0;
        return [this.#writeChunk(part, number), this.#writeMarks(number, marks[index])];
      });
      const all = writes.flat();
      return {
        compares: [...all.flatMap(({ compares }) => compares), ...this.#compareLives(changes)],
        puts: [...all.flatMap(({ puts }) => puts), ...wrote],
        deletes: all.flatMap(({ deletes }) => deletes),
        reads,
      };
    });
    for (const [index, regions] of marks.entries()) {
      if (regions.size === 0) this.#marks.delete(numbers[index] ?? 0);
      else this.#marks.set(numbers[index] ?? 0, regions);
    }
    for (const { releases, completes } of parts) {
      for (const region of releases) this.#livesAtClaim.delete(region);
      for (const { region } of completes) this.#livesAtClaim.delete(region);
    }
    return this.#grantedOf(claims, answer);
  }

  /** A claim is granted if no other node had marked or claimed the region before. */
  #grantedOf(claims: readonly RegionIndex[], answer: Answer): RegionIndex[] {
    const { view, owner } = this.#session;
    const markedByOthers = new Set(
      answer.entries
        .filter((entry) => entry.key.startsWith('mark/') && !entry.key.endsWith(`/${owner}`))
        .flatMap((entry) => parseRegions(entry.value)),
    );
    const granted = claims.filter(
      (region) =>
        view.chunk(chunkOf(region)).claims.get(region) === owner && !markedByOthers.has(region),
    );
    for (const region of granted) this.#livesAtClaim.set(region, new Map(view.lives));
    return granted;
  }

  #marksAfter(changes: SharedChanges, number: number): ReadonlySet<RegionIndex> {
    const marks = new Set(this.#marks.get(number));
    for (const { region } of changes.completes) marks.add(region);
    for (const { region } of changes.clears) marks.delete(region);
    for (const region of changes.marks) marks.add(region);
    return marks;
  }

  #writeMarks(number: number, regions: ReadonlySet<RegionIndex> = new Set()): Writes {
    const mark = key(`mark/${number}/${this.#session.owner}`);
    return regions.size === 0
      ? { compares: [], puts: [], deletes: [mark] }
      : { compares: [], puts: [{ ...mark, value: formatRegions(regions) }], deletes: [] };
  }

  #writeChunk(changes: SharedChanges, number: number): Writes {
    const { view, owner } = this.#session;
    const chunk = view.chunk(number).copy();
    for (const region of changes.releases) chunk.release(region, owner);
    for (const { region, outOfSync } of changes.completes) {
      chunk.release(region, owner);
      if (this.#isCopyValid(region)) chunk.recover(region, outOfSync);
    }
    for (const { region, outOfSync } of changes.clears) chunk.addMissing(region, outOfSync);
    for (const region of changes.claims) chunk.claim(region, owner);
    return view.writesOf(number, chunk);
  }

  #isCopyValid(region: RegionIndex): boolean {
    const { legs, view } = this.#session;
    const before = this.#livesAtClaim.get(region);
    return legs.every((leg) => before?.get(leg) === view.lives.get(leg));
  }

  #compareLives({ completes }: SharedChanges): Compare[] {
    const { legs, view } = this.#session;
    return completes.length === 0
      ? []
      : legs.map((leg) => ({
          ...{ key: `life/${leg}`, target: 'modRevision', equals: view.lives.get(leg) ?? 0 },
        }));
  }
}

export function regionsOf(changes: SharedChanges): RegionIndex[] {
  const { marks, clears, claims, releases, completes } = changes;
  return [
    ...marks,
    ...claims,
    ...releases,
    ...[...clears, ...completes].map(({ region }) => region),
  ];
}

function changesIn(changes: SharedChanges, number: number): SharedChanges {
  const isHere = (region: RegionIndex) => chunkOf(region) === number;
  return {
    marks: changes.marks.filter(isHere),
    clears: changes.clears.filter(({ region }) => isHere(region)),
    claims: changes.claims.filter(isHere),
    releases: changes.releases.filter(isHere),
    completes: changes.completes.filter(({ region }) => isHere(region)),
  };
}
