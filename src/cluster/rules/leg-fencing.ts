/**
 * Decides which nodes may use a leg, on the machine that serves it. It looks at the sessions in the
 * log by itself, so it cuts off dead nodes that cannot be reached.
 *
 *   start ─▶ look ─▶ close connections of other nodes, wait until their I/O has ended ─▶ write `seen`
 *              ▲                                                                            │
 *              └──────────────────────────── every second ──────────────────────────────────┘
 *
 * Invariants:
 * - a node is served only for `VALID_FOR` after the beginning of the last complete look, so a leg that
 *   writes no `seen` for longer than that serves no dead node;
 * - when the leg may have lost unflushed writes (another life), all regions that were marked or torn
 *   are missing on it before it serves a node. If it was the primary, another leg becomes the primary
 *   first;
 * - an etcd that was set back, for example restored from a snapshot, has lost marks. The leg remembers
 *   what it has written to `seen`, and serves no node if it finds an older value there.
 */
import type { RegionIndex } from '../../units.ts';
import { Chunk, parseRegions } from './keys-and-chunks.ts';
import type { StoredTable } from './log-view.ts';
import type { StoredPrimary } from './node-session.ts';
import type { Answer, Compare, Entry, Progress, Put, Transaction } from './transaction.ts';
import {
  all,
  ask,
  find,
  findAll,
  isComplete,
  isMissing,
  isUnchanged,
  key,
  ownerOfSession,
  partOf,
  TransactionSequence,
} from './transaction.ts';

const VALID_FOR = 5_000;
const LOOK_INTERVAL = 1_000;

export interface LegFenceOptions {
  /** As in the table. */
  readonly leg: string;
  /** Changes when unflushed writes may have been lost. */
  readonly life: string;
  /** `LegFence.seen` from before the server was restarted. */
  readonly seen?: number;
}

export class LegFence {
  readonly #options: LegFenceOptions;
  readonly #sequence = new TransactionSequence(this.#run());
  #now = 0;
  #members: ReadonlySet<string> = new Set();
  /** Nodes that may wrongly regard this leg as the primary. */
  #outdated: ReadonlySet<string> = new Set();
  /** The beginning of the last complete look. */
  #lookedAt = Number.NEGATIVE_INFINITY;
  #isLookWanted = false;
  #isCutOff = false;
  #seen: number;
  #primary: string | null = null;
  #isSetBack = false;

  constructor(options: LegFenceOptions) {
    this.#options = options;
    this.#seen = options.seen ?? 0;
  }

  /** The revision of the last complete look; the caller keeps it. */
  get seen(): number {
    return this.#seen;
  }

  /** The primary at that revision; null before the first look. */
  get primary(): string | null {
    return this.#primary;
  }

  /** The log has lost changes. Only the administrator can say which leg is right. */
  get isSetBack(): boolean {
    return this.#isSetBack;
  }

  /** Returns the next transaction; null if there is none or one is in flight. */
  take(now: number): Transaction | null {
    this.#now = now;
    return this.#isSetBack ? null : this.#sequence.take();
  }

  ended(answer: Answer, now: number): void {
    this.#now = now;
    this.#sequence.ended(answer);
  }

  /** Nodes with a session. The caller closes the connections of all others, then calls `cutOff`. */
  get members(): ReadonlySet<string> {
    return this.#members;
  }

  /** No other node is connected, and no I/O of others is in flight. */
  cutOff(): void {
    this.#isCutOff = true;
  }

  /** Looks at the sessions soon, because one of them may have changed. */
  lookSoon(): void {
    this.#isLookWanted = true;
  }

  /** True if the leg may carry out a request of this node now. */
  admits(owner: string, now: number): boolean {
    const isValid = !this.#isSetBack && now - this.#lookedAt < VALID_FOR;
    return isValid && this.#members.has(owner);
  }

  /** The same for a read. Only the primary has all writes, so the node must know which leg that is. */
  admitsRead(owner: string, now: number): boolean {
    return !this.#outdated.has(owner) && this.admits(owner, now);
  }

  *#run(): Progress<never> {
    while (!(yield* this.#start())) yield* this.#pause();
    for (;;) {
      yield* this.#look();
      yield* this.#pause();
    }
  }

  *#pause(): Progress<void> {
    const until = this.#now + LOOK_INTERVAL;
    do yield null;
    while (this.#now < until && !this.#isLookWanted);
    this.#isLookWanted = false;
  }

  *#look(): Progress<void> {
    const beganAt = this.#now;
    const seen = `seen/${this.#options.leg}`;
    const look = yield* ask({ reads: [all('sess/'), all('seq/'), key('primary'), key(seen)] });
    const primary = find(look, 'primary');
    // The mirror was removed.
    if (primary === undefined) return;
    this.#compareSeen(look);
    const stored: StoredPrimary = JSON.parse(primary.value);
    this.#members = new Set(findAll(look, 'sess/').map(ownerOfSession));
    // Each transaction of a node proves that it knows the primary.
    const outdated = findAll(look, 'seq/').filter((seq) => seq.modRevision < primary.modRevision);
    this.#outdated = new Set(stored.leg === this.#options.leg ? [] : outdated.map(partOf));
    this.#isCutOff = false;
    while (!this.#isCutOff) yield null;
    const { isCommitted } = yield* ask({
      compares: [isAsIn(look, seen)],
      puts: [{ key: seen, value: String(look.revision) }],
    });
    // Otherwise an earlier attempt was committed; the next look finds its value.
    if (!isCommitted) return;
    this.#seen = look.revision;
    this.#primary = stored.leg;
    this.#lookedAt = beganAt;
  }

  #compareSeen(look: Answer): void {
    const found = find(look, `seen/${this.#options.leg}`)?.value ?? 0;
    if (Number(found) < this.#seen) this.#isSetBack = true;
  }

  /** Returns false if that is not possible yet. */
  *#start(): Progress<boolean> {
    const { leg, life } = this.#options;
    const lifeKey = `life/${leg}`;
    const reads = ['table', 'primary', lifeKey, `seen/${leg}`].map(key);
    const look = yield* ask({ reads: [...reads, all('mark/'), all('chunk/')] });
    this.#compareSeen(look);
    if (this.#isSetBack) return false;
    const table = find(look, 'table');
    const primary = find(look, 'primary');
    if (table === undefined || primary === undefined || !hasLeg(table, leg)) return false;
    if (find(look, lifeKey)?.value === life) return true;
    const stored: StoredTable = JSON.parse(table.value);
    const open = openRegions(look, stored);
    // A transaction that etcd processes late must have no effect once the life is recorded.
    const compares = ['primary', 'table', lifeKey].map((name) => isAsIn(look, name));
    const newLife = { key: lifeKey, value: life };
    // Until its life is recorded, the leg cannot become the primary.
    const debt = { key: `debt/${leg}/restart`, value: '' };
    const { leg: current }: StoredPrimary = JSON.parse(primary.value);
    if (current === leg && open.size > 0) {
      if (yield* this.#handOver(stored.legs, compares, debt)) return false;
      // No leg is complete: what was not flushed is lost.
      const lost: StoredPrimary = { leg, hasLostData: true };
      const puts = [
        newLife,
        { key: 'primary', value: JSON.stringify(lost) },
        { key: 'loss', value: leg },
      ];
      return (yield* ask({ compares, puts, deletes: [key(debt.key)] })).isCommitted;
    }
    const indebted = yield* ask({ compares, puts: [debt] });
    if (!indebted.isCommitted) return false;
    for (const [number, regions] of open) {
      if (!(yield* this.#addMissing(look, number, regions, stored))) return false;
    }
    return (yield* ask({ compares, puts: [newLife], deletes: [key(debt.key)] })).isCommitted;
  }

  /** Makes a leg the primary that has all acknowledged writes. Returns false if there is none. */
  *#handOver(legs: readonly string[], compares: readonly Compare[], debt: Put): Progress<boolean> {
    for (const leg of legs.filter((one) => one !== this.#options.leg)) {
      const stored: StoredPrimary = { leg };
      const { isCommitted } = yield* ask({
        compares: [...compares, ...isComplete(leg)],
        puts: [{ key: 'primary', value: JSON.stringify(stored) }, debt],
      });
      if (isCommitted) return true;
    }
    return false;
  }

  *#addMissing(
    look: Answer,
    number: number,
    regions: ReadonlySet<RegionIndex>,
    table: StoredTable,
  ): Progress<boolean> {
    const { leg } = this.#options;
    const entry = find(look, `chunk/${number}`);
    const chunk = Chunk.parse(number, entry?.value ?? null, table);
    for (const region of regions) chunk.addMissing(region, 2 ** table.legs.indexOf(leg));
    const name = `chunk/${number}`;
    const { isCommitted } = yield* ask({
      compares: ['table', `life/${leg}`, name].map((one) => isAsIn(look, one)),
      puts: [
        { key: name, value: chunk.format(table.legs) },
        { key: `lacks/${leg}/${number}`, value: '' },
      ],
    });
    return isCommitted;
  }
}

function isAsIn(look: Answer, name: string): Compare {
  const entry = find(look, name);
  return entry === undefined ? isMissing(key(name)) : isUnchanged(entry);
}

function hasLeg({ value }: Entry, leg: string): boolean {
  const { legs }: StoredTable = JSON.parse(value);
  return legs.includes(leg);
}

/** For each chunk: the regions that any node has marked, and torn ones. */
function openRegions(look: Answer, table: StoredTable): Map<number, Set<RegionIndex>> {
  const open = new Map<number, Set<RegionIndex>>();
  for (const entry of look.entries) {
    const [kind] = entry.key.split('/');
    if (kind !== 'mark' && kind !== 'chunk') continue;
    const number = Number(partOf(entry));
    const regions =
      kind === 'mark'
        ? parseRegions(entry.value)
        : Chunk.parse(number, entry.value, table).openRegions();
    if (regions.length > 0) open.set(number, new Set([...(open.get(number) ?? []), ...regions]));
  }
  return open;
}
