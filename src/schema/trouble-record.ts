/**
 * The format and the rules of STATE_DIR/NAME.trouble: what a person has still to learn of.
 *
 *   incidents     stay in the status until the administrator acknowledges them
 *   undelivered   alerts stay until each hook has succeeded with them
 */
import {
  count,
  flag,
  listOf,
  nullable,
  object,
  oneOf,
  optional,
  text,
  type ValueOf,
} from '../core/json-reader.ts';
import { REMIND_EVERY_MS } from './alert-rule.ts';
import { ALERT_WORDS } from './health-record.ts';

const INCIDENT = {
  kind: oneOf(
    'crash',
    'leg',
    'sectors',
    'checksums',
    // Nothing raises it, but stored incidents may have it.
    'vote',
    'spare-used',
    'spare-unusable',
    'protection',
    'takeover',
    'step-down',
    'risk',
    'saved',
    'checksums-lost',
    'address',
  ),
  /** Of the leg or spare, an address, or the name of a protection or risk; `interrupted` for the files of a crash; null: it concerns the mirror. */
  path: nullable(text),
  /** How often it has occurred; for `checksums`, the number of blocks. */
  count,
  /** RFC 3339. The time and the text are those of its last occurrence. */
  at: text,
  text,
};
export const incident = object(INCIDENT);
export type Incident = ValueOf<typeof incident>;

/** Stored by a release up to 0.9.0, which served the data of equal legs although it failed its checksum. */
export const isOutdatedSum = ({ kind, path }: Incident): boolean =>
  kind === 'checksums' && path === null;

/** A disk, or the way to it, has failed to return the right data. That ends with its replacement. */
export function findDiskErrors(
  incidents: readonly Incident[],
  legs: readonly { readonly path: string }[],
): Incident[] {
  return incidents.filter(({ kind, path }) => {
    const isOfMirror = !path || legs.some((leg) => leg.path === path);
    return isOfMirror && (kind === 'sectors' || kind === 'checksums' || kind === 'vote');
  });
}

export interface NewIncident extends Incident {
  /** For `checksums`: each of the blocks has got its right data back. */
  readonly isHealed?: boolean | undefined;
}

export interface StoredIncident extends NewIncident {
  /** The count that the last alert has reported, and when. */
  readonly alertedCount: number;
  readonly alertedAtMs: number;
}

const storedIncident = object<StoredIncident>({
  ...INCIDENT,
  alertedCount: count,
  alertedAtMs: count,
  isHealed: optional(flag),
});

/** Says that the mirror lacks the protection `name`. It causes no alert. */
export function protectionIncident(name: string, at: string, text: string): StoredIncident {
  return { kind: 'protection', path: name, at, text, count: 1, alertedCount: 1, alertedAtMs: 0 };
}

const undeliveredAlert = object({
  ...ALERT_WORDS,
  /** The commands that have succeeded with it. So a hook that is corrected gets what the old one missed. */
  deliveredTo: listOf(text),
});
export type UndeliveredAlert = ValueOf<typeof undeliveredAlert>;

export const troubleRecord = object({
  /** The definition's uuid; null: it could not be read. */
  uuid: nullable(text),
  /** Both lists begin with the oldest. */
  incidents: listOf(storedIncident),
  undelivered: listOf(undeliveredAlert),
  /** When the hooks were last run for these. */
  triedAtMs: count,
});
export type TroubleRecord = ValueOf<typeof troubleRecord>;

export const NO_TROUBLE: TroubleRecord = {
  uuid: null,
  incidents: [],
  undelivered: [],
  triedAtMs: 0,
};

/** For the status. */
export function describeTrouble({ incidents, undelivered }: TroubleRecord): {
  readonly incidents: readonly Incident[];
  readonly undeliveredAlerts: number;
} {
  return {
    incidents: incidents.map(({ alertedCount, alertedAtMs, isHealed, ...shown }) => shown),
    undeliveredAlerts: undelivered.length,
  };
}

const UNDELIVERED_MAX = 64;
/** Each takeover is reported, but machines that keep dying must not flood the mail. */
const TAKEOVERS = { withoutPause: 10, pauseMs: 5 * 60_000 } as const;
const QUICK_RETRIES_MS = 20 * 60_000;

/** Adds an incident, or adds its count to an earlier one of the same kind and path. */
export function withIncident(
  known: readonly StoredIncident[],
  next: NewIncident,
): StoredIncident[] {
  const same = known.find(({ kind, path }) => kind === next.kind && path === next.path);
  const { count: before = 0, alertedCount = 0, alertedAtMs = 0 } = same ?? {};
  const others = known.filter((one) => one !== same);
  return [...others, { ...next, count: before + next.count, alertedCount, alertedAtMs }];
}

/** These also change the health or the risks, so they are part of an alert already. */
const CHANGES_HEALTH: readonly Incident['kind'][] = ['leg', 'sectors', 'vote', 'risk'];

/** A daemon that crashes each second must not send as many mails: the count must double, or a day pass. */
export function needsAlert(one: StoredIncident, nowMs: number): boolean {
  const isMisread = one.kind === 'sectors' && one.path === null;
  if ((CHANGES_HEALTH.includes(one.kind) && !isMisread) || one.count === one.alertedCount)
    return false;
  const hasMoved = one.kind === 'takeover' || one.kind === 'step-down';
  if (hasMoved && one.count <= TAKEOVERS.withoutPause) return true;
  const pauseMs = hasMoved ? TAKEOVERS.pauseMs : REMIND_EVERY_MS;
  return one.count >= 2 * one.alertedCount || Math.abs(nowMs - one.alertedAtMs) >= pauseMs;
}

/** Data that may be wrong, then wrong data that was found, then the rest. */
export function worstFirst(incidents: readonly Incident[]): Incident[] {
  const rankOf = (one: Incident): number => {
    if (isOutdatedSum(one) || one.kind === 'saved') return 0;
    return one.kind === 'checksums' || one.kind === 'sectors' ? 1 : 2;
  };
  return incidents.toSorted((one, other) => rankOf(one) - rankOf(other));
}

/** `the previous daemon has crashed (3 times)` */
export function formatIncident({ kind, count: times, text: what }: Incident): string {
  return times === 1 || kind === 'checksums' ? what : `${what} (${times} times)`;
}

/**
 * A hook may act and then fail, so the pause between two attempts grows with the age of the latest
 * alert.
 */
export function isRetryDue({ undelivered, triedAtMs }: TroubleRecord, nowMs: number): boolean {
  const ageMs = Math.abs(triedAtMs - (undelivered.at(-1)?.atMs ?? 0));
  const pauseMs = ageMs < QUICK_RETRIES_MS ? 0 : Math.min(ageMs / 4, REMIND_EVERY_MS);
  return Math.abs(nowMs - triedAtMs) >= pauseMs;
}

/**
 * A full list drops an alert that says nothing new, else good news, else the one before `next`. So it
 * keeps how the trouble began, and how it is now.
 */
export function withUndelivered(
  known: readonly UndeliveredAlert[],
  next: UndeliveredAlert,
): UndeliveredAlert[] {
  if (known.length < UNDELIVERED_MAX) return [...known, next];
  const dropped =
    known.find(({ fields: { reason } }) => reason === 'reminder') ??
    known.find(({ health, fields: { reason } }) => health === 'ok' && reason === 'change') ??
    known.at(-1);
  return [...known.filter((one) => one !== dropped), next];
}
