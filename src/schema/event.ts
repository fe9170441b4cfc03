/**
 * The events of a mirror: their names, which scripts match and `activate --on` accepts, and their
 * format in NAME.events, on the control socket and in `events --json`. The meaning of a name never
 * changes.
 */

import { type ByteRange, type ByteRanges, joinRanges } from '../core/byte-ranges.ts';
import { FORMATS } from '../core/format-versions.ts';
import type { Reader, ValueOf } from '../core/json-reader.ts';
import { count, JsonFault, matching, object, oneOf, recordOf, text } from '../core/json-reader.ts';

export const EVENT_NAMES = [
  /** The alert: see alert-rule.ts. */
  'health-changed',
  'activated',
  /** The previous daemon of this machine has ended without a deactivation. */
  'crashed',
  /** A leg was missing at the activation. */
  'degraded',
  'deactivated',
  /** Another machine can use the mirror now, so this one has ended. */
  'cut-off',
  /** This machine has passed the mirror to a standby, after `move`. */
  'handed-over',
  /** This machine has given the mirror up, because it cannot provide the service. */
  'stepped-down',
  /** Another machine has deactivated the mirror, has died, or was cut off. */
  'node-left',
  /** This machine has activated the mirror after another one has died or was cut off. */
  'took-over',
  /** See status/cluster-risks.ts. */
  'risk-found',
  'risk-ended',
  /** This machine had lost its session, but nothing was written meanwhile, so it continues. */
  'rejoined',
  /** Others have written while a client was waiting for the mirror, so its requests fail. */
  'client-refused',
  /** The list of the clients could not be written. */
  'clients-unkept',
  'leg-failed',
  /** A leg is offline. */
  'leg-out',
  /** An operation exceeded the time limit; the leg is offline until it has ended. */
  'leg-timeout',
  /** A leg answers reads much later than another one. */
  'leg-slow',
  /** What `leg-slow` has reported is over. */
  'leg-fast',
  /** A leg is online again. */
  'leg-in',
  /** The server of a remote leg is connected again after an interruption without other effects. */
  'leg-reconnected',
  /**
   * The file or device of a leg was shortened while in use. The leg is offline until everything can
   * be copied to it.
   */
  'leg-lost-data',
  /** The file of a leg was deleted, renamed or replaced, or its disk removed. */
  'leg-gone',
  /** A loop device covers a leg, but has not written to it. */
  'leg-exposed',
  /** What `leg-gone` or `leg-exposed` has reported is over. */
  'leg-undisturbed',
  /** A loop device has written to a leg, which is offline until `leg clear`. */
  'leg-written',
  /** The host of a remote leg was restarted, or the connection to it was: see the text. */
  'leg-lost-cache',
  /** A range that could not be read from a leg is rewritten from another leg. */
  'leg-repair',
  /** No leg can read some bytes, so their region cannot be recovered. */
  'bytes-unreadable',
  /** Unreadable bytes were given up, after `recovery skip`. */
  'bytes-lost',
  /** A write of a client has failed, because no leg has space for it. */
  'legs-full',
  /** A spare has begun to replace a leg. */
  'spare-used',
  /** A leg has been out for `spare-after`, but a spare could not replace it. */
  'spare-failed',
  /** A spare is missing or too small, or has changed since it was added. */
  'spare-unusable',
  /** What `spare-unusable` has reported is over. */
  'spare-ready',
  'primary-moved',
  'log-failed',
  'log-reattached',
  /** The state file could not be written. Until it can be, writes that a leg misses fail. */
  'state-failed',
  'state-written',
  'recovery-started',
  'recovery-paused',
  'recovery-resumed',
  'recovery-throttled',
  /** Regions are out of sync, but none could be copied for some time. */
  'recovery-stalled',
  'in-sync',
  /** For the account of an incident, while it lasts: see status/accounts.ts. */
  'copies-counted',
  'check-started',
  'check-paused',
  'check-resumed',
  'check-stopped',
  'check-finished',
  /** The report of a check could not be written. */
  'check-unkept',
  /** A check found that the legs differ in a region. */
  'mismatch',
  /** A check could not read a region from a leg. */
  'unreadable',
  /** Blocks of a leg have failed their checksums. */
  'checksum-error',
  /** Nothing emits it, but stored events and the settings of hooks may have it. */
  'checksum-outdated',
  /** Blocks have got a `Grade` after a crash. */
  'blocks-unverified',
  'blocks-interrupted',
  /** Very many blocks have failed their checksums; further ones are healed only on request. */
  'healing-stopped',
  /** A leg had other data than the mirror has kept. That version was saved, as far as there was room. */
  'version-saved',
  /** The checksums could not be written. Until they can be, no region is cleared in the log. */
  'checksums-failed',
  'checksums-written',
  /** The copy of the checksums on a leg could not be written. The mirror is not affected. */
  'checksum-copy-failed',
  /** The state directory is nearly full, so the mirror goes on without checksums. */
  'checksums-lost',
  /** Nothing emits it, but stored events and the settings of hooks may have it. */
  'outvoted-repaired',
  /** The daemon has ended the view that a backup was reading. */
  'view-ended',
  'backup-made',
  'backup-verified',
  /** A job of this machine has failed, has found damage, or could not remove old backups. */
  'backup-failed',
  'rollback-started',
  'rollback-finished',
  /** The mirror's definition was changed while it is active. */
  'changed',
  /** What the next activation will copy, according to the log on disk. */
  'outlook',
  /** The history of the dirty log could not be written and is not continued. */
  'history-ended',
  /** The report of a check, or an event of another machine, is damaged or of a later version. */
  'record-unreadable',
  /** A command of `--on` failed, exceeded its time limit, or was dropped. */
  'hook-failed',
] as const;
export type EventName = (typeof EVENT_NAMES)[number];

/**
 * Without `hook-failed`, because a failing command would trigger itself again, `outlook`, which
 * is not an event of a running mirror, and `copies-counted`, which only serves the accounts.
 */
export const HOOK_EVENTS: readonly EventName[] = EVENT_NAMES.filter(
  (name) => name !== 'hook-failed' && name !== 'outlook' && name !== 'copies-counted',
);

/** Details such as leg, region and counts. */
export type EventFields = Readonly<Record<string, string | number>>;

/** Keeps an event below 3 KiB. */
const RANGES_MAX = 128;

/** The field `ranges`: `OFFSET+LENGTH,…`. Gaps are never bridged, because that would name intact files. */
export function encodeRanges(ranges: readonly ByteRange[]): string {
  const first = joinRanges(ranges).slice(0, RANGES_MAX);
  return first.map(({ offset, length }) => `${offset}+${length}`).join();
}

export function decodeRanges(encoded: string): ByteRanges {
  const found = [...encoded.matchAll(/(\d{1,16})\+(\d{1,16})/g)];
  return joinRanges(
    found.map(([, at, length]) => ({ offset: Number(at), length: Number(length) })),
  );
}

export const EVENT_KINDS = ['good', 'plain', 'warning', 'bad'] as const;

const field: Reader<string | number> = (value, at) => {
  if (typeof value === 'string' || typeof value === 'number') return value;
  throw new JsonFault(at, 'must be a text or a number');
};

/** Later versions add names, and their daemons may run beside this one. */
const eventName = matching(/^[a-z][a-z-]{0,63}$/, 'the name of an event') as Reader<EventName>;

export const engineEvent = object({
  /** Consecutive, starting from 1. */
  number: count,
  /** RFC 3339. */
  at: text,
  kind: oneOf(...EVENT_KINDS),
  event: eventName,
  text,
  fields: recordOf(field),
});
export type EngineEvent = ValueOf<typeof engineEvent>;

/** For NAME.events and for etcd. */
export function encodeEvent(event: EngineEvent): string {
  return JSON.stringify({ schema: FORMATS.event.schema, ...event });
}

/** Stored events and the status have this time only in their text, where upgrade/stored-texts.ts finds it. */
export const describeOffline = (since: string): string =>
  `was taken offline by the administrator at ${since}`;
