/**
 * The session of a node in the shared log. Opens it, and commits the transactions of the node:
 *
 *   compares   the session, the node's `seq`, the table and the primary are as the node knows them
 *   writes     the next `seq`
 *
 * So a transaction that etcd processes twice, or late, has no effect. After a failed comparison the
 * session determines if an earlier attempt was committed, if the transaction must be composed again, or
 * if the session has ended.
 */
import { invariant } from '../../core/invariant.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { LegMask } from '../../engine/leg-mask.ts';
import { hasOtherOrigin, originOf } from './clones.ts';
import { putUnflushed, RESTARTED, UNFLUSHED } from './flushed-writes.ts';
import { HistoryBudget } from './history-budget.ts';
import { proofKeys } from './leg-proof.ts';
import { LogView, type StoredTable } from './log-view.ts';
import { VERSIONS } from './mismatch-versions.ts';
import { heldFor, RESERVED } from './reservation.ts';
import { RECORDS } from './shared-damage.ts';
import { MISMATCHES, REPORTERS } from './shared-mismatches.ts';
import { SilentLegs } from './silent-legs.ts';
import {
  type Answer,
  all,
  ask,
  type Change,
  type Compare,
  type Entry,
  find,
  findAll,
  isAsIn,
  isMissing,
  isUnchanged,
  type KeyRange,
  key,
  type Progress,
  type Put,
  partOf,
  type Transaction,
} from './transaction.ts';
import { GAP_KEYS } from './writes-in-gap.ts';

/**
 * `exclusive`: fails if another node uses the mirror. `takeOver`: ends its session. `standby`: waits
 * until it has ended. `shared`: uses the mirror together with other nodes.
 */
export type JoinMode = 'exclusive' | 'takeOver' | 'standby' | 'shared';

export interface SessionOptions {
  /** The node name, without `/`. A session with this name and origin is that of a process that has ended. */
  readonly node: string;
  /** Different for each session. */
  readonly id: string;
  /**
   * The `id` of a session of this process that the new one replaces in one transaction, so that no
   * other node takes over in between. Joining fails if that session has ended.
   */
  readonly replaces?: string | undefined;
  readonly mode: JoinMode;
  /** The legs on the machine of this node (near-primary.ts). */
  readonly nearLegs?: LegMask;
  readonly idleMarks?: IdleMarks | undefined;
  /** What earlier sessions of this process have seen. */
  readonly silentLegs?: SilentLegs;
  readonly foundDead?: Set<string>;
}

/** The regions that an abandoned engine has kept marked without writing them (`LogClient.idleRegions`). */
export interface IdleMarks {
  readonly owner: string;
  readonly regions: readonly RegionIndex[];
}

export type EndReason =
  | 'noMirror'
  | 'isActive'
  | 'sessionLost'
  | 'tableChanged'
  | 'primaryMoved'
  | 'primaryFailed'
  | 'historyLost'
  | 'left';

/** True if the node may continue with another session and engine, and repeat its requests there. */
export function mayRejoin(reason: EndReason | null): boolean {
  return ['tableChanged', 'primaryMoved', 'primaryFailed', 'historyLost'].includes(reason ?? '');
}

/** The value of the key `primary`. */
export interface StoredPrimary {
  readonly leg: string;
  /** Acknowledged writes are lost: no other leg had them. */
  readonly hasLostData?: boolean;
}

export const putPrimary = (stored: StoredPrimary): Put => ({
  key: 'primary',
  value: JSON.stringify(stored),
});

export const CHOSEN: KeyRange = key('chosen');

const POLL_INTERVAL = 200;
const CONTENTS = [all('chunk/'), all('life/')];

export class NodeSession {
  readonly view = new LogView();
  readonly budget = new HistoryBudget();
  readonly mode: JoinMode;
  readonly silentLegs: SilentLegs;
  /** The current time in milliseconds; the log client sets it. */
  now = 0;
  primary = 0 as LegIndex;
  hasLostPrimary = false;
  primaryRevision = 0;
  endReason: EndReason | null = null;
  /** The node or leg for which this node waits. */
  waitsFor: string | null = null;
  readonly #options: SessionOptions;
  /** The revision of the session's key. */
  #token = 0;
  /** The value of `seq` after the last committed transaction, and of the latest one. */
  #committed = 0;
  #latest = 0;
  #tableRevision = 0;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.mode = options.mode;
    this.silentLegs = options.silentLegs ?? new SilentLegs();
  }

  get origin(): string | null {
    return originOf(this.#options.id);
  }

  get owner(): string {
    return `${this.#options.node}.${this.#token}`;
  }

  get node(): string {
    return this.#options.node;
  }

  get isJoined(): boolean {
    return this.#token !== 0;
  }

  get legs(): readonly string[] {
    return this.view.table.legs;
  }

  end(reason: EndReason): void {
    this.endReason ??= reason;
  }

  /** Ends the session; the generator never continues. */
  *stop(reason: EndReason): Progress<never> {
    this.end(reason);
    for (;;) yield null;
  }

  *pause(): Progress<void> {
    const until = this.now + POLL_INTERVAL;
    do yield null;
    while (this.now < until);
  }

  *waitFor(name: string): Progress<void> {
    this.waitsFor = name;
    yield* this.pause();
    this.waitsFor = null;
  }

  *join(): Progress<void> {
    while (this.#token === 0) yield* this.#tryToJoin();
    const seq = key(`seq/${this.owner}`);
    const compares = [this.#isOpen, isMissing(seq)];
    const opened = yield* ask({ compares, puts: [{ ...seq, value: '0' }], reads: [seq] });
    if (opened.entries.length === 0) yield* this.stop('sessionLost');
  }

  *#tryToJoin(): Progress<void> {
    const { node, id, replaces } = this.#options;
    const { legs } = this;
    const reads = [key('table'), key('primary'), all('sess/'), key('alone'), RESERVED];
    const snapshot = yield* ask({ reads: [...reads, ...legs.flatMap(proofKeys)] });
    this.silentLegs.learn(snapshot, legs, this.now);
    if (find(snapshot, 'table') === undefined) return yield* this.stop('noMirror');
    this.#learnTable(snapshot);
    const own = find(snapshot, `sess/${node}`);
    if (own?.value === id) this.#token = own.modRevision;
    else if (replaces === undefined) yield* this.#tryToOpen(snapshot, own);
    else if (own?.value !== replaces) yield* this.stop('sessionLost');
    else {
      const session = { key: own.key, value: id, isLeased: true };
      yield* ask({ compares: [isUnchanged(own)], puts: [session] });
    }
  }

  /** One step towards a new session. `namesake`: a session with the name of this node. */
  *#tryToOpen(snapshot: Answer, namesake: Entry | undefined): Progress<void> {
    const { mode } = this;
    const own = namesake && !hasOtherOrigin(namesake.value, this.origin) ? namesake : undefined;
    const sessions = findAll(snapshot, 'sess/');
    const ended = sessions.filter((session) => mode === 'takeOver' || session === own);
    const wasAlone = own !== undefined && find(snapshot, 'alone') !== undefined;
    const rival = this.#findRival(snapshot);
    if (wasAlone && mode !== 'shared') yield* ask(this.#openSession(snapshot, own));
    else if (ended.length > 0) yield* ask(endSessions(ended));
    else if (rival === undefined) yield* ask(this.#openSession(snapshot));
    else if (mode === 'standby') yield* this.waitFor(rival);
    else {
      this.waitsFor = rival;
      yield* this.stop('isActive');
    }
  }

  #findRival(snapshot: Answer): string | undefined {
    const { mode, node } = this;
    const users = findAll(snapshot, 'sess/').map(partOf);
    if (mode === 'shared' && find(snapshot, 'alone') === undefined)
      return users.find((user) => user === node);
    const next = find(snapshot, RESERVED.key)?.value;
    const isForOther = next !== node && next !== heldFor(node);
    return users[0] ?? (mode === 'standby' && isForOther ? next : undefined);
  }

  /**
   * Opens the session. `replaced` is the only other session, and belongs to an earlier process of this node.
   * It is replaced in the same transaction, so that no standby can take over in between.
   */
  #openSession(snapshot: Answer, replaced?: Entry): Partial<Transaction> {
    const { node, mode, id } = this.#options;
    const session = { key: `sess/${node}`, value: id, isLeased: true };
    const alone = { key: 'alone', value: id, isLeased: true };
    const rivals = mode === 'shared' ? key(session.key) : all('sess/');
    const isFree = replaced ? [isUnchanged(replaced)] : [key('alone'), rivals].map(isMissing);
    const reservation = find(snapshot, RESERVED.key)?.value === node ? [RESERVED] : [];
    return {
      compares: [...isFree, isAsIn(snapshot, RESERVED.key)],
      puts: [session, ...(mode === 'shared' ? [] : [alone])],
      deletes: reservation,
    };
  }

  get #isOpen(): Compare {
    const { node } = this.#options;
    return { key: `sess/${node}`, target: 'modRevision', equals: this.#token };
  }

  /**
   * Ends the session in etcd. `hasMarks`: its marks stay, and are treated as those of a dead node.
   * `indebted`: the legs for which it has debts.
   */
  *leave(hasMarks: boolean, indebted: readonly string[]): Progress<never> {
    const session = [key(`sess/${this.#options.node}`)];
    const alone = this.mode === 'shared' ? [] : [key('alone')];
    const debts = this.legs.map((leg) => key(`debt/${leg}/${this.owner}`));
    const rest = hasMarks ? [] : [key(`seq/${this.owner}`), ...debts];
    const puts = indebted.map(putUnflushed);
    yield* ask({ compares: [this.#isOpen], puts, deletes: [...session, ...alone, ...rest] });
    return yield* this.stop('left');
  }

  /** Reads all that `continueFrom` needs. It advances `seq`, so no delayed transaction commits afterwards. */
  *readLog(): Progress<Answer> {
    const gapKeys = GAP_KEYS.filter((range) => CONTENTS.every((other) => other.key !== range.key));
    const ofLegs = [all('former/'), all('debt/'), all('unfilled/'), RESTARTED, UNFLUSHED];
    const others = [...ofLegs, key('loss'), CHOSEN];
    const damage = [RECORDS, MISMATCHES, VERSIONS, REPORTERS];
    const reads = [...this.#identity, ...CONTENTS, ...others, ...damage, ...gapKeys, key('alone')];
    return yield* this.commitSurely(() => ({ reads }));
  }

  /** `log`: the result of `readLog` of this session, possibly from another thread. */
  continueFrom(log: Answer): void {
    this.#token = find(log, `sess/${this.#options.node}`)?.modRevision ?? 0;
    this.#committed = Number(find(log, `seq/${this.owner}`)?.value);
    this.#latest = this.#committed;
    this.#learnTable(log);
    this.view.learn(log, CONTENTS);
    this.view.isLoaded = true;
  }

  get #identity(): KeyRange[] {
    return [`seq/${this.owner}`, `sess/${this.#options.node}`, 'table', 'primary'].map(key);
  }

  #learnTable(snapshot: Answer): void {
    const [table, primary] = [find(snapshot, 'table'), find(snapshot, 'primary')];
    invariant(table !== undefined && primary !== undefined, 'a mirror has a table and a primary');
    const { leg, hasLostData = false }: StoredPrimary = JSON.parse(primary.value);
    const stored: StoredTable = JSON.parse(table.value);
    this.view.table = stored;
    this.#tableRevision = table.modRevision;
    this.primary = stored.legs.indexOf(leg) as LegIndex;
    this.primaryRevision = primary.modRevision;
    this.hasLostPrimary = hasLostData;
  }

  /**
   * Commits a transaction of this session. If `isCommitted` is false, a comparison of the caller has failed.
   * The answer and the view then have the current values of its `reads`, so the caller can compose it again.
   */
  *commit(transaction: Partial<Transaction>): Progress<Answer> {
    const seq = key(`seq/${this.owner}`);
    const { reads = [], compares = [], puts = [] } = transaction;
    this.#latest += 1;
    const number = String(this.#latest);
    const written = [{ ...seq, value: number }, ...puts];
    let answer = yield* ask({
      ...transaction,
      compares: [
        this.#isOpen,
        { ...seq, target: 'value', equals: String(this.#committed) },
        { key: 'table', target: 'modRevision', equals: this.#tableRevision },
        { key: 'primary', target: 'modRevision', equals: this.primaryRevision },
        ...compares,
      ],
      puts: written,
    });
    if (!answer.isCommitted) {
      // An earlier attempt may have been committed, although its answer was lost.
      const snapshot = yield* ask({ reads: [...this.#identity, ...reads] });
      answer = { ...snapshot, isCommitted: find(snapshot, seq.key)?.value === number };
      const reason = this.#reasonToEnd(answer);
      if (reason !== null) yield* this.stop(reason);
      if (!this.view.isLoaded) this.#learnTable(snapshot);
    }
    this.view.learn(answer, reads);
    if (answer.isCommitted) {
      this.#committed = this.#latest;
      this.budget.spend(written, this.now);
    }
    return answer;
  }

  /** Commits what `compose` returns, and composes it again if other nodes were faster. */
  *commitSurely(compose: () => Partial<Transaction>): Progress<Answer> {
    for (;;) {
      const answer = yield* this.commit(compose());
      if (answer.isCommitted) return answer;
    }
  }

  #reasonToEnd(answer: Answer): EndReason | null {
    const { isCommitted } = answer;
    const seq = find(answer, `seq/${this.owner}`);
    const session = find(answer, `sess/${this.#options.node}`);
    const isKnown = isCommitted || seq?.value === String(this.#committed);
    if (!isKnown || session?.modRevision !== this.#token) return 'sessionLost';
    if (find(answer, 'table')?.modRevision !== this.#tableRevision) return 'tableChanged';
    const isMoved = find(answer, 'primary')?.modRevision !== this.primaryRevision;
    return isMoved && !isCommitted && this.view.isLoaded ? 'primaryMoved' : null;
  }

  /**
   * Ends the session if an event of the watch outdates it. `isMoving`: this node may have moved the
   * primary itself.
   */
  changed({ key: name, value, revision }: Change, isMoving: boolean): void {
    if (name === `sess/${this.#options.node}` && revision > this.#token) this.end('sessionLost');
    if (name === 'table' && revision > this.#tableRevision) this.end('tableChanged');
    if (name !== 'primary' || value === null || isMoving) return;
    if (revision > this.primaryRevision) this.end('primaryMoved');
  }
}

function endSessions(sessions: readonly Entry[]): Partial<Transaction> {
  return {
    compares: sessions.map(isUnchanged),
    deletes: [...sessions.map(({ key: name }) => key(name)), key('alone')],
  };
}
