/** Formats numbers, durations and paths for the screen; unknown values are shown as a dash. */

import * as sizes from '../core/sizes.ts';
import { endOf, startOf, widthOf } from '../core/text-width.ts';
import type { BackupStatus } from '../schema/backup-record.ts';
import type { EngineEvent } from '../schema/event.ts';
import { withShortNames } from '../schema/leg-names.ts';
import { isUnknown, type MirrorStatus } from '../schema/status/mirror-status.ts';
import { formatAge, withLocalTimes } from '../status/format-activity.ts';
import { partsOfAlert } from '../upgrade/stored-alert.ts';

export const UNKNOWN = '–';

export function formatRate(bytesPerSecond: number | null): string {
  return bytesPerSecond === null ? UNKNOWN : sizes.formatRate(bytesPerSecond);
}

export function formatEta(seconds: number | null): string {
  return seconds === null || !Number.isFinite(seconds) ? UNKNOWN : sizes.formatDuration(seconds);
}

/** `380 µs`, `2.1 ms`, `1.4 s` */
export function formatLatency(micros: number | null): string {
  if (micros === null) return UNKNOWN;
  if (micros < 1000) return `${Math.round(micros)} µs`;
  if (micros < 1_000_000) return `${(micros / 1000).toFixed(1)} ms`;
  return `${(micros / 1_000_000).toFixed(1)} s`;
}

/** `12/s`, `3.4k/s`, `1.2M/s` */
export function formatFrequency(perSecond: number): string {
  return `${formatShortCount(perSecond, 1000)}/s`;
}

/** `12`, `340k`, `1.2M`; not abbreviated below `exactBelow`. */
export function formatShortCount(count: number, exactBelow = 100_000): string {
  if (count < exactBelow) return sizes.formatCount(count);
  if (count < 1_000_000) return `${(count / 1000).toFixed(count < 100_000 ? 1 : 0)}k`;
  return `${(count / 1_000_000).toFixed(1)}M`;
}

/** `99.9 %`; `100 %` only if nothing is left. */
export function formatPercent(share: number | null): string {
  if (share === null) return UNKNOWN;
  const percent = share >= 1 ? 100 : Math.min(99.9, share * 100);
  return `${percent.toFixed(percent === 100 ? 0 : 1)} %`;
}

/** `12 s`, `4 min`, `2 h` */
export function formatElapsed(seconds: number): string {
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return `${Math.floor(seconds / 3600)} h`;
}

const DAY_MS = 86_400_000;

/** The local time in eight characters, or the day if that is more than 24 hours ago. */
export function formatEventTime(at: string, nowMs = Date.now()): string {
  const date = new Date(at);
  if (nowMs - date.getTime() < DAY_MS) return date.toTimeString().slice(0, 8);
  return date.toDateString().slice(4, 10).padEnd(8);
}

export function formatLastBackup(
  { lastSuccess, failures, running }: BackupStatus,
  status: MirrorStatus,
): string {
  const none = isUnknown(status, 'backup.lastSuccess') ? 'last backup unknown' : 'no backup yet';
  const last = lastSuccess === null ? none : `backup ${formatAge(lastSuccess.ageSeconds)}`;
  if (running) return `${last}, job running`;
  return failures.length > 0 ? `${last}, job failed` : last;
}

/** Cuts a path at its start: the end distinguishes it. */
export function truncateStart(text: string, width: number): string {
  return widthOf(text) <= width ? text : `…${endOf(text, width - 1)}`;
}

/** Shows by an ellipsis that the text continues. */
export function truncateEnd(text: string, width: number): string {
  return widthOf(text) <= width ? text : `${startOf(text, width - 1)}…`;
}

/** As `truncateEnd`, but texts that would become equal lose their middle instead of what tells them apart. */
export function truncateApart(texts: readonly string[], width: number): string[] {
  return texts.map((text) => {
    const cut = truncateEnd(text, width);
    const alike = texts.filter((other) => other !== text && truncateEnd(other, width) === cut);
    if (alike.length === 0) return cut;
    const characters = [...text];
    const shared = (other: string): number => {
      const others = [...other];
      const at = characters.findIndex((character, index) => character !== others[index]);
      return at < 0 ? characters.length - 1 : at;
    };
    const start = startOf(text, Math.floor(width / 3));
    const room = width - widthOf(start);
    const rest = characters.slice(Math.min(...alike.map(shared))).join('');
    return (
      start + (widthOf(rest) < room ? truncateStart(text, room) : truncateEnd(`…${rest}`, room))
    );
  });
}

/** The last region may be shorter than the others. */
export function formatRegionBytes(
  regions: number,
  { regionSizeBytes, sizeBytes }: Pick<MirrorStatus, 'regionSizeBytes' | 'sizeBytes'>,
): string {
  return regions === 0 ? '0' : sizes.formatBytes(Math.min(regions * regionSizeBytes, sizeBytes));
}

type Places = Parameters<typeof withShortNames>[1];

/** With short names of legs, and local times. Not for commands. */
export function formatSentence(text: string, status: { readonly legs: Places } | null): string {
  return withLocalTimes(withShortNames(text, status?.legs ?? []));
}

/**
 * The advice of an alert may be outdated, so only the header gives advice. The header also names the
 * mirror, so an alert keeps only its health before its cause.
 */
export function formatEventText(event: EngineEvent, status: MirrorStatus | null): string {
  if (event.event !== 'health-changed')
    return formatSentence(event.text, { legs: legsIn(event, status) });
  const { state, cause } = partsOfAlert(event);
  return formatSentence(state === '' ? cause : `${state}: ${cause}`, status);
}

/** An event may be about a leg that has left the mirror since. */
function legsIn(
  { fields: { path, leg, change } }: EngineEvent,
  status: MirrorStatus | null,
): Places {
  const legs = status?.legs ?? [];
  const isOfLeg = typeof path === 'string' && (leg !== undefined || change === 'legReplaced');
  if (!isOfLeg || legs.some((one) => one.path === path)) return legs;
  return [...legs, { path, offsetBytes: 0 }];
}

const ASCII: readonly (readonly [RegExp, string])[] = [
  [/…/, '~'],
  [/[–─]/, '-'],
  [/×/, 'x'],
  [/µ/, 'u'],
  [/[‘’]/, "'"],
  [/→/, '>'],
  [/│/, '|'],
  [/[┌-╋]/, '+'],
  [/[▀-▟]/, '#'],
  [/\u2800/, ' '],
  [/[⠁-⣿]/, '*'],
];

/** Keeps the width of the text. What has no likeness in ASCII, as in some names, becomes `?`. */
export function toAscii(text: string): string {
  return text.replaceAll(
    /\P{ASCII}/gu,
    (character) =>
      ASCII.find(([like]) => like.test(character))?.[1] ?? '?'.repeat(widthOf(character)),
  );
}
