/** Replays the revisions of a shared log, and checks each one against the rules of the protocol. */
import { parseRegions } from '../../../src/cluster/rules/keys-and-chunks.ts';
import type { Change } from '../../../src/cluster/rules/transaction.ts';

type Keys = ReadonlyMap<string, Change>;

/** More than the requests that a client has in flight. */
const KEPT_MARKS_MIN = 32;

/** The log at one revision. Regions are named with a leg or a node: `7 host1.23`. */
class LogState {
  readonly keys: Keys;
  readonly primary: string;
  readonly alive: readonly string[];
  readonly marks = new Set<string>();
  readonly claims = new Set<string>();
  /** With a leg, or with `torn`. */
  readonly damage = new Set<string>();

  constructor(keys: Keys) {
    this.keys = keys;
    this.primary = JSON.parse(keys.get('primary')?.value ?? '{}').leg ?? '';
    this.alive = this.below('sess/').map(({ key, revision }) => `${key.split('/')[1]}.${revision}`);
    for (const { key, value } of this.below('mark/'))
      addAll(this.marks, { [key.split('/')[2] ?? '']: value ?? '' });
    for (const { value } of this.below('chunk/')) {
      const { claims = {}, missing = {}, torn = '' } = JSON.parse(value ?? '{}');
      addAll(this.claims, claims);
      addAll(this.damage, { ...missing, torn });
    }
  }

  /** In place of a claim: a node that is alone passes holes without one, unless a dead node has a mark there. */
  passedBy(region: string): string {
    const own = `${region} ${this.alive[0]}`;
    const isFree = [...this.marks].every((mark) => regionOf(mark) !== region || mark === own);
    return this.keys.has('alone') && isFree ? own : '';
  }

  /** A loss was recorded after the restart of the leg, so the regions that it lacks may become torn instead. */
  isExcused(leg: string): boolean {
    const restart = this.keys.get(`restarted/${leg}`)?.value;
    return Boolean(restart) && (this.keys.get('loss')?.revision ?? 0) > Number(restart);
  }

  below(prefix: string): Change[] {
    return [...this.keys.values()].filter(({ key }) => key.startsWith(prefix));
  }
}

function addAll(items: Set<string>, lists: Readonly<Record<string, string>>): void {
  for (const [name, list] of Object.entries(lists)) {
    for (const region of parseRegions(list)) items.add(`${region} ${name}`);
  }
}

const regionOf = (item: string) => item.split(' ')[0] ?? '';
const nameOf = (item: string) => item.split(' ')[1] ?? '';
const onlyIn = (one: ReadonlySet<string>, other: ReadonlySet<string>) =>
  [...one].filter((item) => !other.has(item));

export class LogHistory {
  readonly violations: string[] = [];
  revisions = 0;
  /** How often a node has marked regions that it was neither writing nor copying. */
  keptExtents = 0;
  #state = new LogState(new Map());
  /** For each claim: the marks of other nodes that are older, and have not been cleared since. */
  #conflicts = new Map<string, readonly string[]>();

  /** Each leg has all acknowledged writes, and no dead node has marks. */
  get isRedundant(): boolean {
    const state = this.#state;
    const hasDead = state.below('seq/').length > state.alive.length;
    return state.damage.size === 0 && state.below('debt/').length === 0 && !hasDead;
  }

  /** `changes`: all of one or more revisions, in order. */
  replay(changes: readonly Change[]): void {
    for (const [revision, ofRevision] of Map.groupBy(changes, (change) => change.revision)) {
      const before = this.#state;
      const keys = new Map(before.keys);
      for (const change of ofRevision) {
        if (change.value === null || change.key.startsWith('nodes/')) keys.delete(change.key);
        else keys.set(change.key, change);
      }
      const after = new LogState(keys);
      const found = [
        ...checkNodes(before, after),
        ...checkPrimary(before, after),
        ...checkLoss(before, after),
        ...this.#checkRecovery(before, after),
      ];
      this.violations.push(...found.map((text) => `revision ${revision}: ${text}`));
      const recovered = new Set(onlyIn(before.damage, after.damage).map(regionOf));
      const marked = onlyIn(after.marks, before.marks).filter(
        (mark) => !recovered.has(regionOf(mark)),
      );
      if (marked.length > KEPT_MARKS_MIN) this.keptExtents += 1;
      this.#state = after;
      this.revisions += 1;
    }
  }

  *#checkRecovery(before: LogState, after: LogState): Generator<string> {
    for (const item of onlyIn(before.damage, after.damage)) {
      const region = regionOf(item);
      if (before.isExcused(nameOf(item)) && after.damage.has(`${region} torn`)) continue;
      const claim =
        [...before.claims].find((one) => regionOf(one) === region) ?? before.passedBy(region);
      // The mark need not appear: if the legs were flushed meanwhile, the transaction clears it, too.
      const isOfClaimer =
        after.keys.get(`seq/${nameOf(claim)}`) !== before.keys.get(`seq/${nameOf(claim)}`);
      if (!isOfClaimer) yield `region ${region} is recovered without a claim`;
      for (const mark of this.#conflicts.get(claim) ?? []) {
        yield `region ${region} is recovered although ${nameOf(mark)} had marked it`;
      }
    }
    const conflictsOf = (claim: string) =>
      (this.#conflicts.get(claim) ?? [...before.marks]).filter(
        (mark) => mark !== claim && regionOf(mark) === regionOf(claim) && after.marks.has(mark),
      );
    this.#conflicts = new Map([...after.claims].map((claim) => [claim, conflictsOf(claim)]));
  }
}

function* checkNodes(before: LogState, after: LogState): Generator<string> {
  const isOfDeadNode = (item: string) => !before.alive.includes(nameOf(item));
  if (after.keys.has('alone') && after.alive.length > 1) yield 'an exclusive node is not alone';
  const added = [...onlyIn(after.marks, before.marks), ...onlyIn(after.claims, before.claims)];
  for (const item of added.filter(isOfDeadNode)) {
    yield `${nameOf(item)} marks or claims region ${regionOf(item)} without a session`;
  }
  // Between two sessions a node takes back the marks that it has only kept. All else counts in `seq`.
  if (after.below('seq/').every((seq) => seq === before.keys.get(seq.key))) return;
  for (const mark of onlyIn(before.marks, after.marks).filter(isOfDeadNode)) {
    const debts = before.below('debt/').filter(({ key }) => key.endsWith(`/${nameOf(mark)}`));
    const expected = ['torn', ...debts.map(({ key }) => key.split('/')[1])];
    if (expected.every((name) => after.damage.has(`${regionOf(mark)} ${name}`))) continue;
    yield `the mark of the dead node ${nameOf(mark)} in region ${regionOf(mark)} is lost`;
  }
}

/** A loss excuses reads of old data, so it must have a cause. Its value is the leg that has lost its cache. */
function* checkLoss(before: LogState, after: LogState): Generator<string> {
  const loss = after.keys.get('loss');
  if (loss === undefined || loss === before.keys.get('loss')) return;
  const leg = loss.value ?? '';
  const isNewLife = after.keys.get(`life/${leg}`) !== before.keys.get(`life/${leg}`);
  if (!isNewLife && !before.keys.has(`restarted/${leg}`))
    yield 'writes are given up although no leg has restarted';
}

function* checkPrimary(before: LogState, { primary, damage }: LogState): Generator<string> {
  if ([...damage].some((item) => nameOf(item) === primary))
    yield 'regions are missing on the primary';
  if (primary !== before.primary && before.below(`debt/${primary}/`).length > 0) {
    yield 'the new primary may lack acknowledged writes';
  }
}
