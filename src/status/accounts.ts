/**
 * Folds the events of a mirror into one account for each incident.
 *
 *   cause    begins with                       ends when `copies-counted` says
 *   ──────── ───────────────────────────────── ─────────────────────────────────────────────────
 *   crash    `crashed`, `took-over`            compared: the legs that work are in sync
 *   leg      its failure or absence            whole: all legs work, and are in sync
 *   damage   a failed checksum, a mismatch, …  sound: no damage is known; healed damage ends immediately
 *
 * Each cause ends on its own, so a leg that is gone for good does not absorb the incidents of later years.
 */

import { bytesIn, joinRanges, overlaps, withoutBytes } from '../core/byte-ranges.ts';
import { FAILED_CHECKSUM } from '../io/syscalls/io-error.ts';
import type { Account, Cause, Difference } from '../schema/account.ts';
import { hasFindings, isCause, KIND_OF_CAUSE } from '../schema/account-causes.ts';
import { isBeforeRelease } from '../schema/clock.ts';
import type { EngineEvent, EventFields } from '../schema/event.ts';
import { differenceOf, textIn } from './account-differences.ts';

const END_OF_CAUSE = { crash: 'compared', leg: 'whole', damage: 'sound' } as const;
/** Causes that follow each other within this time are one incident. */
const SAME_INCIDENT_MS = 10 * 60_000;

type Mutable<Value> = { -readonly [Key in keyof Value]: Value[Key] };

/** An account while its events are read. */
interface Draft extends Mutable<Pick<Account, 'markedBytes' | 'comparedLegs' | 'resyncBytes'>> {
  readonly causes: Mutable<Cause>[];
  readonly counts: { readonly at: string; readonly copies: number | null }[];
  differences: Difference[];
  /** The time of the last event of a cause. */
  lastAt: string;
}

/** The oldest comes first. `unreported`: the last sign of life before a crash that has no event yet. */
export function foldAccounts(
  events: readonly EngineEvent[],
  unreported?: Pick<Cause, 'at' | 'text'>,
): Account[] {
  const fold = new Fold();
  // The events of other machines are added late. Those of one machine are in order, whatever its clock did.
  const isMixed = events.some(({ fields }) => 'node' in fields);
  const ordered = isMixed ? events.toSorted((one, other) => elapsed(other.at, one.at)) : events;
  for (const event of ordered) fold.add(event);
  if (unreported !== undefined) fold.addCrash(unreported.at, null, unreported.text);
  return fold.drafts.map(accountOf);
}

class Fold {
  readonly drafts: Draft[] = [];
  /** Null also if its daemon was of a release that records neither times nor counts. */
  #activation: EngineEvent | null = null;
  readonly #onlySaved = new Set<Cause>();

  add(event: EngineEvent): void {
    const { fields } = event;
    if (event.event === 'activated') {
      this.#noteActivation(event);
    } else if (event.event === 'deactivated') {
      this.#endLoneLeg(event.at);
    } else if (event.event === 'copies-counted') {
      for (const draft of this.drafts.filter(isOpen)) noteCount(draft, event);
    } else if (event.event === 'recovery-started') {
      this.#noteResync(numberIn(fields, 'regions'));
    } else if (hasFindings(event)) {
      this.#noteFindings(event);
    } else if (isCause(event) && (this.#activation !== null || 'ranges' in fields)) {
      this.#noteCause(event);
    }
  }

  addCrash(at: string | null, foundAt: string | null, text: string): Draft {
    const isLater = (cause: Cause): boolean =>
      elapsed(at, cause.foundAt) >= 0 && !(elapsed(cause.foundAt, foundAt) < 0);
    // A takeover, a repair or a missing leg may have been recorded before the crash itself.
    const draft =
      this.drafts.find(({ causes }) => causes.some(isLater)) ?? this.#draftAt(at ?? foundAt);
    const takeover = draft.causes.find((one) => one.kind === 'crash' && !one.at && isLater(one));
    if (takeover !== undefined) takeover.at = at;
    else draft.causes.push({ kind: 'crash', at, foundAt, endedAt: null, path: null, text });
    return draft;
  }

  #noteActivation(event: EngineEvent): void {
    this.#activation = 'copyBytes' in event.fields ? event : null;
    for (const draft of this.#withOpen('crash')) this.#noteMarks(draft);
    const { at, fields } = event;
    if (textIn(fields, 'loneLeg') !== 'yes') this.#endLoneLeg(at);
    else if (!this.drafts.some(({ causes }) => causes.filter(lasts).some(isLoneLeg))) {
      const draft = this.#draftAt(at, 'leg');
      const text = 'the mirror was started with only one of its legs, as in a failover';
      draft.causes.push({ kind: 'leg', at, foundAt: at, endedAt: null, path: null, text });
      draft.counts.push({ at, copies: 1 });
    }
  }

  /** The failback takes place on another machine, so this one knows only for how long it has served. */
  #endLoneLeg(at: string): void {
    for (const { causes, counts } of this.drafts) {
      const cause = causes.filter(lasts).find(isLoneLeg);
      if (cause === undefined) continue;
      cause.endedAt = at;
      counts.push({ at, copies: null });
    }
  }

  #noteCause(event: EngineEvent): void {
    const { at, text, fields } = event;
    const kind = KIND_OF_CAUSE[event.event] as Cause['kind'];
    if (kind === 'crash') {
      this.#noteCrash(event);
      return;
    }
    // The leg stays in use, and the event of its repair follows.
    if (event.event === 'leg-failed' && textIn(fields, 'error') === FAILED_CHECKSUM) return;
    const path = textIn(fields, 'path');
    const difference = differenceOf(event);
    const isSame = (one: Cause): boolean => one.kind === kind && one.path === path;
    const explains = (one: Cause): boolean =>
      event.event === 'version-saved' ? one.kind === 'crash' || one.path === path : isSame(one);
    const known = this.drafts.findLast(({ causes }) => causes.filter(lasts).some(explains));
    const draft = known ?? this.#draftAt(at, kind);
    // Each activation reports a leg that is still missing.
    if (known === undefined || kind === 'damage') draft.lastAt = at;
    if (difference !== null) addDifference(draft, difference);
    if (known !== undefined) return;
    const isOver = difference ? difference.outcome !== 'open' : event.event === 'leg-repair';
    const endedAt = isOver ? at : null;
    const next = { kind, at: kind === 'leg' ? at : null, foundAt: at, endedAt, path, text };
    this.#addCause(draft, next, event.event === 'version-saved');
  }

  /** One that recurs keeps its first time and text, unless that text only says that a version was saved. */
  #addCause({ causes }: Draft, next: Mutable<Cause>, isSave: boolean): void {
    const earlier = causes.find(({ kind, path }) => kind === next.kind && path === next.path);
    if (earlier === undefined) {
      causes.push(next);
      if (isSave) this.#onlySaved.add(next);
      return;
    }
    earlier.endedAt = next.endedAt;
    if (!isSave && this.#onlySaved.delete(earlier)) earlier.text = next.text;
  }

  #noteCrash({ at, text, fields }: EngineEvent): void {
    const lastAliveAt = textIn(fields, 'lastAliveAt');
    const draft = this.addCrash(lastAliveAt, at, text);
    draft.lastAt = at;
    const activation = this.#activation;
    const isAfterCrash = !(elapsed(lastAliveAt, activation?.at) < 0);
    const isOfMachine = activation && textIn(activation.fields, 'node') === textIn(fields, 'node');
    if (isAfterCrash && isOfMachine) this.#noteMarks(draft);
  }

  /** A second crash leaves some of the same marks, so they are not added up. */
  #noteMarks(draft: Draft): void {
    const { fields = {} } = this.#activation ?? {};
    const bytes = numberIn(fields, 'copyBytes');
    if (bytes === null) return;
    draft.markedBytes = Math.max(draft.markedBytes ?? 0, bytes);
    const comparedLegs = numberIn(fields, 'comparedLegs');
    draft.comparedLegs ??= comparedLegs;
    // Only one leg has all writes. Another machine may have served it alone at any time since the crash.
    const since = draft.causes.findLast(({ kind }) => kind === 'crash');
    const at = since?.at ?? since?.foundAt;
    if (bytes > 0 && (comparedLegs ?? 2) < 2 && draft.counts.length === 0 && at)
      draft.counts.push({ at, copies: null });
  }

  #noteResync(regions: number | null): void {
    const regionBytes = numberIn(this.#activation?.fields ?? {}, 'regionBytes');
    if (regions === null || regionBytes === null) return;
    for (const draft of this.#withOpen('leg'))
      draft.resyncBytes = Math.max(draft.resyncBytes ?? 0, regions * regionBytes);
  }

  /** A check has events only for its first findings. */
  #noteFindings(event: EngineEvent): void {
    const draft = this.drafts.findLast(({ causes }) => causes.some((one) => one.kind === 'damage'));
    const found = differenceOf(event);
    if (draft === undefined || found === null) return;
    const told = joinRanges(draft.differences.flatMap(({ ranges }) => ranges));
    const ranges = withoutBytes(found.ranges, told);
    // The bytes that it only counts may be those of earlier events.
    const toldBytes = withoutExplained(joinSavedHeals(draft.differences)).reduce(
      (sum, one) => sum + one.bytes,
      0,
    );
    const unlisted = found.bytes - bytesIn(found.ranges);
    const bytes = Math.max(
      bytesIn(ranges),
      Math.min(found.bytes - toldBytes, unlisted + bytesIn(ranges)),
    );
    if (bytes > 0) addDifference(draft, { ...found, ranges, bytes });
  }

  #withOpen(kind: Cause['kind']): Draft[] {
    return this.drafts.filter(({ causes }) =>
      causes.some((one) => one.kind === kind && lasts(one)),
    );
  }

  /** The account that a new cause belongs to. One that has ended is continued only by more of its damage. */
  #draftAt(at: string | null, kind?: Cause['kind']): Draft {
    const last = this.drafts.at(-1);
    if (last !== undefined && Math.abs(elapsed(last.lastAt, at)) < SAME_INCIDENT_MS) {
      const isDamage = kind === 'damage' && last.causes.every((one) => one.kind === kind);
      if (isDamage || isOpen(last)) return last;
    }
    const draft: Draft = {
      causes: [],
      counts: [],
      differences: [],
      lastAt: at ?? '',
      markedBytes: null,
      comparedLegs: null,
      resyncBytes: null,
    };
    this.drafts.push(draft);
    return draft;
  }
}

const lasts = ({ endedAt }: Cause): boolean => endedAt === null;
const isLoneLeg = ({ kind, path }: Cause): boolean => kind === 'leg' && path === null;
const isOpen = ({ causes }: Draft): boolean => causes.some(lasts);

/** NaN if a time is not known, so that each comparison is false. */
const elapsed = (from?: string | null, to?: string | null): number =>
  Date.parse(to ?? '') - Date.parse(from ?? '');

function numberIn(fields: EventFields, key: string): number | null {
  const value = fields[key];
  return typeof value === 'number' ? value : null;
}

function noteCount(draft: Draft, { at, fields }: EngineEvent): void {
  const copies = numberIn(fields, 'copies');
  // The copy was lost with the leg, which may have been long before a daemon could count.
  const loss = draft.causes.findLast((one) => one.kind === 'leg' && lasts(one))?.at ?? null;
  const isNewLoss = copies === 1 && !(elapsed(draft.counts.at(-1)?.at, loss) < 0);
  draft.counts.push({ at: isNewLoss && loss !== null ? loss : at, copies });
  for (const cause of draft.causes.filter(lasts)) {
    if (isLoneLeg(cause) && (copies ?? 0) < 2) continue;
    if (textIn(fields, END_OF_CAUSE[cause.kind]) === 'yes') cause.endedAt = at;
  }
  if (textIn(fields, END_OF_CAUSE.damage) !== 'yes') return;
  draft.differences = draft.differences.map((one) =>
    one.outcome === 'open' ? { ...one, outcome: 'ended' } : one,
  );
}

function addDifference(draft: Draft, next: Difference): void {
  const fateOf = ({ path, outcome, kept, why, saved }: Difference): string =>
    JSON.stringify([path, outcome, kept, why, saved]);
  const alike = draft.differences.find((one) => fateOf(one) === fateOf(next));
  const ranges = joinRanges([...(alike?.ranges ?? []), ...next.ranges]);
  const unlisted = (one?: Difference): number => (one ? one.bytes - bytesIn(one.ranges) : 0);
  const bytes = bytesIn(ranges) + unlisted(alike) + unlisted(next);
  const unsavedBytes = (alike?.unsavedBytes ?? 0) + next.unsavedBytes;
  const merged = { ...next, ranges, bytes, hasMore: bytes > bytesIn(ranges), unsavedBytes };
  // What has become of some bytes replaces the statement that they are open.
  const rest = (one: Difference): Difference => {
    const isOfLeg = one.path === null || next.path === null || one.path === next.path;
    if (one.outcome !== 'open' || next.outcome === 'open' || !isOfLeg) return one;
    const left = withoutBytes(one.ranges, next.ranges);
    return { ...one, ranges: left, bytes: bytesIn(left) + unlisted(one) };
  };
  const all = draft.differences.map((one) => (one === alike ? merged : rest(one)));
  draft.differences = [...all, ...(alike ? [] : [merged])].filter((one) => one.bytes > 0);
}

/** A check also reports a mismatch where a checksum has shown which leg is wrong. */
function withoutExplained(differences: readonly Difference[]): Difference[] {
  const explained = joinRanges(differences.flatMap(({ path, ranges }) => (path ? ranges : [])));
  return differences.flatMap((one) => {
    if (one.path !== null || !['open', 'ended', 'healed'].includes(one.outcome)) return [one];
    const ranges = one.ranges.filter((range) => !overlaps(explained, range));
    const bytes = one.bytes - bytesIn(one.ranges) + bytesIn(ranges);
    return bytes === 0 ? [] : [{ ...one, ranges, bytes }];
  });
}

/** Healing saves a block first, so two events name the same bytes. */
function joinSavedHeals(differences: readonly Difference[]): Difference[] {
  const isHealed = ({ outcome }: Difference): boolean => outcome === 'healed';
  const isSaveOf = (healed: Difference, { outcome, path, ranges, why }: Difference): boolean =>
    outcome === 'replaced' &&
    path === healed.path &&
    (withoutBytes(ranges, healed.ranges).length === 0 || (healed.hasMore && why === 'checksum'));
  return differences.flatMap((one): Difference[] => {
    if (!isHealed(one))
      return differences.some((other) => isHealed(other) && isSaveOf(other, one)) ? [] : [one];
    const [first, ...later] = differences.filter((other) => isSaveOf(one, other));
    if (first === undefined) return [one];
    // The last event of a save is sent late, so the first archive stands for what no other one has.
    const others = later.map((save): Difference => ({ ...save, outcome: 'healed' }));
    const elsewhere = joinRanges(later.flatMap((save) => save.ranges));
    const ranges = joinRanges([...first.ranges, ...withoutBytes(one.ranges, elsewhere)]);
    const rest = later.reduce((left, save) => left - save.bytes, one.bytes);
    const bytes = Math.max(rest, first.bytes, bytesIn(ranges));
    const hasMore = bytes > bytesIn(ranges);
    return [{ ...first, outcome: 'healed', ranges, bytes, hasMore }, ...others];
  });
}

/** A repair from a named leg reports the mismatch, and its resync then saves what it overwrites. */
function withNamed(differences: readonly Difference[]): Difference[] {
  const named = differences.filter(({ why }) => why === 'named');
  const isNamed = ({ kept, ranges }: Difference): boolean =>
    named.some((one) => one.kept === kept && withoutBytes(ranges, one.ranges).length === 0);
  return differences.map((one) => (isNamed(one) ? { ...one, why: 'named' } : one));
}

function accountOf(draft: Draft): Account {
  const { markedBytes, comparedLegs, resyncBytes, counts } = draft;
  const startOf = ({ at, foundAt }: Cause): string | null => at ?? foundAt;
  const causes = draft.causes.toSorted((one, other) => elapsed(startOf(other), startOf(one)) || 0);
  const ends = causes.map(({ endedAt }) => endedAt ?? '');
  const lastOfOthers = counts.findLastIndex(({ copies }) => copies !== 1);
  return {
    beganAt: causes.map(startOf)[0] ?? null,
    endedAt: isOpen(draft) ? null : (ends.sort().at(-1) ?? null),
    causes,
    oneCopyMs: timeWith(1, counts.slice(0, lastOfOthers + 1), counts.length > 0),
    oneCopySince: counts[lastOfOthers + 1]?.at ?? null,
    uncountedMs: timeWith(null, counts, counts.length > 0),
    markedBytes,
    comparedLegs,
    resyncBytes,
    differences: withoutExplained(withNamed(joinSavedHeals(draft.differences))),
    ownerNotes: [],
  };
}

/** A count holds until the next one, also while the mirror is inactive. Null also if the clock was wrong. */
function timeWith(
  copies: number | null,
  counts: Draft['counts'],
  isCounted: boolean,
): number | null {
  let totalMs = 0;
  for (const [index, count] of counts.slice(0, -1).entries()) {
    if (count.copies !== copies) continue;
    const spanMs = elapsed(count.at, counts[index + 1]?.at);
    if (!(spanMs >= 0) || isBeforeRelease(Date.parse(count.at))) return null;
    totalMs += spanMs;
  }
  return isCounted ? totalMs : null;
}
