/**
 * Chooses what a report says about a mirror. The commands of hooks hold tokens, so facts are picked
 * one by one, and no record is copied as a whole.
 */

import { type ByteRanges, bytesIn } from '../../core/byte-ranges.ts';
import { tryOrNull } from '../../core/errors.ts';
import { formatBytes } from '../../core/sizes.ts';
import { isOfAccounts } from '../../schema/account-causes.ts';
import type { EngineEvent, EventName } from '../../schema/event.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import { readStoredSettings } from '../../state-dir/settings-file.ts';
import type { Evidence } from './evidence.ts';

const LEFT_OUT = '(left out)';
const EVENTS_MAX = 100;

export interface PublicFacts {
  readonly sizeBytes: number;
  readonly regionSizeBytes: number;
  readonly logType: string;
  readonly settings: Readonly<Record<string, string>>;
  /** Null for a copied state directory. */
  readonly status: PublicStatus | null;
}

interface PublicStatus extends Pick<MirrorStatus, 'active' | 'health' | 'activity' | 'problems'> {
  readonly verdict: string;
  readonly backend: string | null;
  readonly legs: readonly PublicLeg[];
}

type PublicLeg = Pick<LegStatus, (typeof LEG_KEYS)[number]> & { readonly corruptBytes: number };

const LEG_KEYS = [
  'path',
  'state',
  'primary',
  'outOfSyncRegions',
  'unconfirmedRegions',
  'readErrors',
  'writeErrors',
  'flushErrors',
  'checksumErrors',
] as const;

/** `differing`: what the report's own comparison has found. */
export function describeMirror(
  { mirror, definition, status }: Evidence,
  differing: ByteRanges = [],
): PublicFacts | null {
  if (mirror === null || definition === null) return null;
  const pairs = tryOrNull(() => readStoredSettings(mirror.paths, definition)) ?? [];
  const isPlain = (key: string, value: string): boolean =>
    !/^on\.|alert|mail|freeze/.test(key) && /^[\w.,:%-]{0,16}$/.test(value);
  return {
    sizeBytes: definition.sizeBytes,
    regionSizeBytes: definition.regionSizeBytes,
    logType: definition.log.type,
    settings: Object.fromEntries(
      pairs.map(([key, value]) => [key, isPlain(key, value) ? value : LEFT_OUT]),
    ),
    status: status && {
      active: status.active,
      health: status.health,
      activity: status.activity,
      problems: status.problems,
      verdict: describeVerdict(status, bytesIn(differing)),
      backend: status.io?.backend ?? null,
      legs: status.legs.map((leg) => {
        const facts = Object.fromEntries(LEG_KEYS.map((key) => [key, leg[key]]));
        return { ...facts, corruptBytes: bytesIn(leg.damagedRanges) } as PublicLeg;
      }),
    },
  };
}

/** The status has not read the legs, so a difference between them overrules its "safe". */
function describeVerdict({ verdict }: MirrorStatus, differingBytes: number): string {
  if (differingBytes === 0 || verdict.safety !== 'safe') return verdict.text;
  const finding = `The legs differ in ${formatBytes(differingBytes)}, which may have only one good copy.`;
  return verdict.headline === '' ? finding : `${verdict.headline}. ${finding}`;
}

/** Besides those of incidents. The texts of others may quote a setting, a command or its output. */
const WITH_TEXT: readonly EventName[] = [
  'in-sync',
  'check-started',
  'check-finished',
  'blocks-unverified',
  'blocks-interrupted',
  'log-failed',
  'state-failed',
];

export function publicEvents(
  events: readonly EngineEvent[],
): Pick<EngineEvent, 'at' | 'kind' | 'event' | 'text'>[] {
  return events.slice(-EVENTS_MAX).map((one) => {
    const isPublic = isOfAccounts(one) || WITH_TEXT.includes(one.event);
    return {
      at: one.at,
      kind: one.kind,
      event: one.event,
      text: isPublic ? one.text : summarize(one),
    };
  });
}

function summarize({ event, fields: { health } }: EngineEvent): string {
  if (event === 'health-changed' && typeof health === 'string') return `alert: health is ${health}`;
  return `${event.replaceAll('-', ' ')} (details left out)`;
}

/** Cuts the user and the key files out of each URI. File names stay as they are. */
export function withoutSecrets<Value>(value: Value): Value {
  if (typeof value === 'string') {
    const uris = /\b([a-z][a-z+]*:\/\/)(?:[^\s/]*@)?([^\s?]*)(?:\?\S*?(?=[:,;)]?(?:\s|$)))?/g;
    return value.replaceAll(uris, (uri, scheme, place) => {
      const socket = /[?&](socket=[^&\s]*)/.exec(uri)?.[1];
      return `${scheme}${place}${socket === undefined ? '' : `?${socket}`}`;
    }) as Value;
  }
  if (Array.isArray(value)) return value.map(withoutSecrets) as Value;
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).map(([key, part]) => {
    return [key, key === 'owners' || key === 'ranges' ? part : withoutSecrets(part)];
  });
  return Object.fromEntries(entries) as Value;
}
