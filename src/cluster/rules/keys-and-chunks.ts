/**
 * Keys and values of the shared log. Regions are stored in chunks, so that one transaction can
 * change thousands of them. Values are text, to be read with `etcdctl get --prefix`.
 *
 *   table               the definition of the mirror, its legs and the number of regions
 *   primary             the leg that is read, and from which recovery copies
 *   chosen              written when the administrator names the primary (near-primary.ts)
 *   sess/NODE           a node that uses the mirror; leased. Its revision is T; NODE.T is the *owner*
 *   alone               exists while a node uses the mirror exclusively; leased
 *   next                the only standby that may join; leased, except during a rollback (reservation.ts)
 *   successor           a standby that reaches a leg, while the active node reaches none (succession.ts)
 *   origins/NODE        tells the node from its clones (clones.ts)
 *   seq/NODE.T          number of transactions of the node, compared and written by each of them
 *   mark/CHUNK/NODE.T   regions that the node may be writing
 *   debt/LEG/NODE.T     the leg may lack acknowledged writes where the node has marks
 *   chunk/CHUNK         claims; for each leg the regions that are missing there; torn regions
 *   lacks/LEG/CHUNK     exists if regions of the chunk are missing on the leg
 *   lacks/LEG/from      all regions from this one on are missing on the leg (create-and-change.ts)
 *   unfilled/LEG        the leg has never been complete, so the regions that it lacks may hold foreign data
 *   former/LEG          the leg was the primary, and nodes may still read it
 *   loss                written when acknowledged writes that were not flushed may be lost
 *   restarted/LEG       it had lost its cache at this revision, but has every flushed write (flushed-writes.ts)
 *   unflushed/LEG       it may have flushed writes only in its cache
 *   life/LEG            its incarnation: changes when unflushed writes may have been lost
 *   label/LEG           the generation of its label, and its file or disk (leg-proof.ts)
 *   damage/LEG          its record of damage, unless that is empty (shared-damage.ts)
 *   differs/CHUNK       regions in which a check has found a mismatch (shared-mismatches.ts)
 *   versions/CHUNK      the legs that have a version of each mismatch (mismatch-versions.ts)
 *   reports/NODE        the node has stored the mismatches of its own report there
 *   tracks/NODE         the node has converted the keys (upgrade/etcd/earlier-keys.ts)
 *   present/NODE        written while the node has a session; its gap begins there (writes-in-gap.ts)
 *   wrote/NODE          written when marks or claims end under which the node may have written
 *   seen/LEG            the leg has cut off all nodes whose session had ended at this revision
 *   terms/LEG           the nodes that the leg serves for less than the default time (lease-times.ts)
 *   settings, backups   what follows the mirror to the next machine (store/etcd/shared-settings.ts)
 *   converted           the only key after the log has left etcd (store/etcd/convert-shared-log.ts)
 *   nodes/standby/NODE/ID   for `status`: the node waits, unless the value is empty; leased
 *   nodes/has/NODE, nodes/reboot/HOST   what a machine tells of itself (machine-keys.ts)
 *
 * A region is torn if a node died while it had marked it: the legs may differ, but each one on which
 * the region is not missing has all acknowledged writes.
 *
 * A check claims regions that are in sync, and the chunk lists those as `claimedInSync`. They do not become
 * torn when the node dies, because recovery would then overwrite a mismatch with the primary's data, which
 * may be the wrong version.
 */
import type { RegionIndex } from '../../core/units.ts';
import type { RunLegs } from '../../engine/log/dirty-log.ts';

export const CHUNK_REGIONS = 4096;

export const chunkOf = (region: RegionIndex): number => Math.floor(region / CHUNK_REGIONS);

export function forEachRegion<Run extends RunLegs>(
  runs: readonly Run[],
  visit: (region: RegionIndex, run: Run) => void,
): void {
  for (const run of runs) for (let { region } = run; region < run.end; region++) visit(region, run);
}

interface ChunkTable {
  /** The identifiers of the legs. */
  readonly legs: readonly string[];
  readonly regionCount: number;
}

/** In `Chunk.flags`; the other bits are the legs on which the region is missing. */
const TORN = 2 ** 15;

export class Chunk {
  readonly #first: number;
  /** For each region: a bit for each leg on which it is missing, and `TORN`. */
  readonly #flags: Uint16Array;
  /** For each claimed region: the owner (`NODE.T`) that copies or checks it. */
  readonly claims: Map<RegionIndex, string>;
  /** Regions that were neither missing nor torn at any time since they were claimed. */
  readonly #claimedInSync: Set<RegionIndex>;

  private constructor(
    first: number,
    flags: Uint16Array,
    claims: Map<RegionIndex, string>,
    claimedInSync: Iterable<RegionIndex>,
  ) {
    this.#first = first;
    this.#flags = flags;
    this.claims = claims;
    this.#claimedInSync = new Set(claimedInSync);
  }

  /** `value` is null if the key does not exist: all regions are equal on all legs. */
  static parse(number: number, value: string | null, { legs, regionCount }: ChunkTable): Chunk {
    const first = number * CHUNK_REGIONS;
    // A mirror that was shrunk may have chunks beyond its end.
    const flags = new Uint16Array(Math.max(0, Math.min(CHUNK_REGIONS, regionCount - first)));
    const stored: StoredChunk = value === null ? {} : JSON.parse(value);
    const setFlag = (list: string | undefined, flag: number) => {
      for (const [from, last] of parseRuns(list ?? '')) {
        for (let index = from - first; index <= last - first; index += 1)
          flags[index] = (flags[index] ?? 0) | flag;
      }
    };
    for (const [leg, id] of legs.entries()) setFlag(stored.missing?.[id], 2 ** leg);
    setFlag(stored.torn, TORN);
    const claimedInSync = parseRegions(stored.claimedInSync ?? '');
    return new Chunk(first, flags, new Map(claimsOf(stored)), claimedInSync);
  }

  /** Reads only the claims of a stored chunk. Unlike `parse`, it does not pass over all regions. */
  static claimsIn(value: string): [RegionIndex, string][] {
    return claimsOf(JSON.parse(value));
  }

  copy(): Chunk {
    return new Chunk(this.#first, this.#flags.slice(), new Map(this.claims), this.#claimedInSync);
  }

  format(legs: readonly string[]): string {
    const select = (flag: number) => listWith(this.#first, this.#flags, flag) || undefined;
    const claims = Map.groupBy(this.claims, ([, owner]) => owner);
    const stored: StoredChunk = {
      claims: textOf(
        [...claims].map(([owner, list]) => [owner, formatRegions(list.map(regionOf))]),
      ),
      claimedInSync: formatRegions(this.#claimedInSync) || undefined,
      missing: textOf(legs.map((id, leg) => [id, select(2 ** leg)])),
      torn: select(TORN),
    };
    return JSON.stringify(stored);
  }

  isEqual(region: RegionIndex): boolean {
    return this.#flagsOf(region) === 0;
  }

  isTorn(region: RegionIndex): boolean {
    return (this.#flagsOf(region) & TORN) !== 0;
  }

  countTorn(): number {
    return this.#regions((flags) => (flags & TORN) !== 0).length;
  }

  missing(region: RegionIndex): number {
    return this.#flagsOf(region) & ~TORN;
  }

  /** The legs to which the region must be copied. `others`: all legs but the primary. */
  outOfSync(region: RegionIndex, others: number): number {
    return this.missing(region) | (this.isTorn(region) ? others : 0);
  }

  lacks(leg: number): boolean {
    const mask = 1 << leg;
    for (const flags of this.#flags) if ((flags & mask) !== 0) return true;
    return false;
  }

  /** Claims the region for `owner`, unless another node copies it. */
  claim(region: RegionIndex, owner: string): void {
    if (this.claims.has(region)) return;
    this.claims.set(region, owner);
    if (this.#flagsOf(region) === 0) this.#claimedInSync.add(region);
  }

  release(region: RegionIndex, owner: string): void {
    if (this.claims.get(region) !== owner) return;
    this.claims.delete(region);
    this.#claimedInSync.delete(region);
  }

  /**
   * Ends the claims of the dead `owner`. It may have copied such a region and written to it since, so the
   * region becomes torn, and missing on the legs for which the owner has debts (`indebted`).
   */
  releaseAll(owner: string, indebted: number): void {
    for (const [region, claimer] of this.claims) {
      if (claimer !== owner) continue;
      const isUnchanged = this.#claimedInSync.has(region) && indebted === 0;
      this.release(region, owner);
      if (isUnchanged) continue;
      this.addTorn(region);
      this.addMissing(region, indebted);
    }
  }

  addMissing(region: RegionIndex, legs: number): void {
    this.#setFlags(region, this.#flagsOf(region) | legs);
  }

  /** All regions of the chunk from `first` on are missing on `legs`. */
  addMissingFrom(first: number, legs: number): void {
    for (const region of this.#regions((_, one) => one >= first)) this.addMissing(region, legs);
  }

  addTorn(region: RegionIndex): void {
    this.addMissing(region, TORN);
  }

  tearAll(): void {
    this.addMissingFrom(this.#first, TORN);
  }

  /** The regions that are missing on `leg` become torn instead. */
  excuse(leg: number): void {
    for (const region of this.#regions((flags) => (flags & (2 ** leg)) !== 0)) {
      this.#setFlags(region, (this.#flagsOf(region) & ~(2 ** leg)) | TORN);
    }
  }

  /** The region was copied; it is still missing on `legs`. */
  recover(region: RegionIndex, legs: number): void {
    this.#setFlags(region, legs);
  }

  /**
   * The regions that are torn or claimed. A claimed region counts because its node may write to it after the
   * copy, before the log has learned that the copy has ended.
   */
  openRegions(): RegionIndex[] {
    return this.#regions((flags, region) => (flags & TORN) !== 0 || this.claims.has(region));
  }

  /** The regions that differ from `other` in any way. */
  changesFrom(other: Chunk): RegionIndex[] {
    const hasOtherFlags = (region: RegionIndex) => this.#flagsOf(region) !== other.#flagsOf(region);
    const reclaimed = [...new Set([...this.claims.keys(), ...other.claims.keys()])].filter(
      (region) => this.claims.get(region) !== other.claims.get(region) && !hasOtherFlags(region),
    );
    const changed: RegionIndex[] = [];
    for (let index = 0; index < this.#flags.length; index += 1) {
      if (this.#flags[index] !== other.#flags[index])
        changed.push((this.#first + index) as RegionIndex);
    }
    return reclaimed.length === 0 ? changed : changed.concat(reclaimed).sort((a, b) => a - b);
  }

  #flagsOf(region: RegionIndex): number {
    return this.#flags[region - this.#first] ?? 0;
  }

  #setFlags(region: RegionIndex, flags: number): void {
    this.#flags[region - this.#first] = flags;
    if (flags !== 0) this.#claimedInSync.delete(region);
  }

  #regions(isSelected: (flags: number, region: RegionIndex) => boolean): RegionIndex[] {
    const regions: RegionIndex[] = [];
    for (let index = 0; index < this.#flags.length; index += 1) {
      const region = (this.#first + index) as RegionIndex;
      if (isSelected(this.#flags[index] ?? 0, region)) regions.push(region);
    }
    return regions;
  }
}

/** The value of `mark/CHUNK/NODE.T`. It is an array, because a `Set` is slow when whole chunks are marked. */
export class ChunkMarks {
  size = 0;
  readonly #first: number;
  readonly #isMarked: Uint16Array;

  constructor(number: number, { regionCount }: ChunkTable) {
    this.#first = number * CHUNK_REGIONS;
    this.#isMarked = new Uint16Array(Math.min(CHUNK_REGIONS, regionCount - this.#first));
  }

  add(region: RegionIndex): void {
    if (this.#isMarked[region - this.#first] === 0) this.size += 1;
    this.#isMarked[region - this.#first] = 1;
  }

  delete(region: RegionIndex): void {
    if (this.#isMarked[region - this.#first] === 1) this.size -= 1;
    this.#isMarked[region - this.#first] = 0;
  }

  format(): string {
    return listWith(this.#first, this.#isMarked, 1);
  }
}

interface StoredChunk {
  readonly claims?: Readonly<Record<string, string>> | undefined;
  readonly claimedInSync?: string | undefined;
  readonly missing?: Readonly<Record<string, string>> | undefined;
  readonly torn?: string | undefined;
}

function claimsOf({ claims = {} }: StoredChunk): [RegionIndex, string][] {
  return Object.entries(claims).flatMap(([owner, list]) =>
    parseRegions(list).map((region): [RegionIndex, string] => [region, owner]),
  );
}

const regionOf = ([region]: [RegionIndex, string]): RegionIndex => region;

function textOf(
  entries: readonly (readonly [string, string | undefined])[],
): Record<string, string> | undefined {
  const filled = entries.filter((entry): entry is [string, string] => entry[1] !== undefined);
  return filled.length === 0 ? undefined : Object.fromEntries(filled);
}

const formatRun = (first: number, last: number): string =>
  first === last ? `${first}` : `${first}-${last}`;

/** Formats regions as Linux does CPU lists: `0-3,7`. */
export function formatRegions(regions: Iterable<RegionIndex>): string {
  const sorted = new Uint32Array([...regions]).sort();
  const runs: string[] = [];
  for (let from = 0; from < sorted.length; ) {
    let to = from;
    while (sorted[to + 1] === (sorted[to] ?? 0) + 1) to += 1;
    runs.push(formatRun(sorted[from] ?? 0, sorted[to] ?? 0));
    from = to + 1;
  }
  return runs.join(',');
}

/** As `formatRegions`, for the regions with `flag`. It avoids building an array of thousands of regions. */
function listWith(first: number, flags: Uint16Array, flag: number): string {
  const runs: string[] = [];
  for (let index = 0; index < flags.length; index += 1) {
    const from = index;
    while (index < flags.length && ((flags[index] as number) & flag) !== 0) index += 1;
    if (index > from) runs.push(formatRun(first + from, first + index - 1));
  }
  return runs.join(',');
}

function parseRuns(list: string): [first: number, last: number][] {
  const runs = list === '' ? [] : list.split(',');
  return runs.map((run) => [Number.parseInt(run, 10), Number(run.slice(run.indexOf('-') + 1))]);
}

export function parseRegions(list: string): RegionIndex[] {
  const regions: RegionIndex[] = [];
  for (const [first, last] of parseRuns(list)) {
    for (let region = first; region <= last; region += 1) regions.push(region as RegionIndex);
  }
  return regions;
}
