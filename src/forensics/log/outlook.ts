/** How the last session of a mirror has ended and what follows, for `log dump` and the dashboard. */

import { formatBytes } from '../../core/sizes.ts';
import type { CrashResync } from '../../schema/status/crash-resync.ts';

export interface Outlook {
  /** `none`: the mirror was never active. Null: unknown. */
  readonly lastSession: 'none' | 'active' | 'deactivated' | 'crashed' | null;
  /** RFC 3339: the latest trace of a daemon. An idle one leaves none, so it may have lived longer. */
  readonly lastAliveAt: string | null;
  /** Continues "the next activation". */
  readonly next: string;
  readonly isRefused: boolean;
  /** Only while the mirror is active. */
  readonly running?: {
    /** Null: unknown. */
    readonly keptRegions: number | null;
    readonly crashResync: CrashResync;
  };
}

const SESSION_TEXTS: Readonly<Record<NonNullable<Outlook['lastSession']>, string>> = {
  none: 'the mirror was never active',
  active: 'the mirror is active',
  deactivated: 'the mirror was deactivated',
  crashed: 'the daemon or its machine crashed, or was killed',
};

/** How it has ended, and when; as far as that is known. */
export function describeSession({
  lastSession,
  lastAliveAt,
}: Pick<Outlook, 'lastSession' | 'lastAliveAt'>): string[] {
  return [
    ...(lastSession === null ? [] : [SESSION_TEXTS[lastSession]]),
    ...(lastAliveAt === null ? [] : [`last known alive ${formatLastAlive(lastAliveAt)}`]),
  ];
}

/** A log has one bit for all causes. */
export const MARKED_AT_CRASH = 'being written, kept marked, or not in sync';

/** `2026-03-01 03:12:45 UTC` */
export function formatLastAlive(at: string): string {
  return `${at.slice(0, 10)} ${at.slice(11, 19)} UTC`;
}

export function describeCrashNow(resyncBytes: number): string {
  return `a crash now would resync ${resyncBytes === 0 ? 'nothing' : formatBytes(resyncBytes)}`;
}
