/**
 * Parses and formats sizes, rates and durations.
 *
 *   512k  2MiB  4Gi      units of 1024
 *   1.5G  1.1G           rounded up to 4 KiB if that is no whole number of bytes
 *   2048s                sectors of 512 bytes, as in dm tables
 *   67108864             bytes
 *   10kb                 refused, because it could mean 10000 or 10240
 */
import { MirrorError } from './errors.ts';
import { BLOCK_BYTES_MAX, type ByteCount, byteCount, SECTOR_BYTES } from './units.ts';

const UNITS = ['', 'k', 'm', 'g', 't', 'p', 'e'] as const;
const UNIT_NAMES = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'] as const;
const SIZE = /^(\d+)(?:\.(\d+))?\s?(s|[kmgtpe]i?b?|b)?$/i;
/** With a smaller unit, rounding would change the size too much. */
const ROUNDED_UNIT_BYTES_MIN = 1024n ** 2n;

/** Throws SIZE_MALFORMED; `name` is that of the option, such as `--region-size`. */
export function parseSize(text: string, name: string): ByteCount {
  return parseBytes(text, name, true);
}

/** Like `parseSize`, but never rounds: the data of a leg or log starts at one exact byte. */
export function parseOffset(text: string, name: string): ByteCount {
  return parseBytes(text, name, false);
}

function parseBytes(text: string, name: string, mayRound: boolean): ByteCount {
  const match = SIZE.exec(text.trim());
  const [, whole = '', fraction = '', unit = ''] = match ?? [];
  const suffix = unit.toLowerCase();
  if (match === null) {
    throw malformed(text, name, 'is not a size', 'use bytes or a unit: 512k, 2MiB, 1.5G, 2048s');
  }
  if (/^[kmgtpe]b$/.test(suffix)) {
    const binary = `${whole}${unit.slice(0, 1)}iB`;
    throw malformed(text, name, 'could mean powers of 1000 or of 1024', `use ${binary} for 1024`);
  }
  const factor = suffix === 's' ? BigInt(SECTOR_BYTES) : 1024n ** BigInt(exponentOf(suffix));
  const scaled = BigInt(whole + fraction) * factor;
  const divisor = 10n ** BigInt(fraction.length);
  const isWhole = scaled % divisor === 0n;
  if (!isWhole && (!mayRound || factor < ROUNDED_UNIT_BYTES_MIN)) {
    throw malformed(text, name, 'is not a whole number of bytes', 'use a smaller unit');
  }
  const block = BigInt(BLOCK_BYTES_MAX);
  const bytes = isWhole ? scaled / divisor : (scaled / divisor / block + 1n) * block;
  if (bytes > BigInt(Number.MAX_SAFE_INTEGER)) {
    throw malformed(text, name, 'is not below the limit of 8 PiB', 'use a smaller size');
  }
  return byteCount(Number(bytes));
}

function exponentOf(suffix: string): number {
  return suffix === 'b' ? 0 : UNITS.indexOf(suffix.slice(0, 1) as (typeof UNITS)[number]);
}

function malformed(text: string, name: string, reason: string, hint: string): MirrorError {
  return new MirrorError('SIZE_MALFORMED', `${name} '${text}' ${reason}`, { value: text }, hint);
}

const DAY_SECONDS = 24 * 3600;
const TIME_UNITS: readonly (readonly [names: RegExp, seconds: number])[] = [
  [/^(ms|milliseconds?)$/i, 0.001],
  [/^(s|secs?|seconds?)$/i, 1],
  [/^m$/, 60],
  [/^(mins?|minutes?)$/i, 60],
  [/^(h|hrs?|hours?)$/i, 3600],
  [/^(d|days?)$/i, DAY_SECONDS],
  [/^(w|weeks?)$/i, 7 * DAY_SECONDS],
  [/^(mo|months?)$/i, 30 * DAY_SECONDS],
  [/^(y|years?)$/i, 365 * DAY_SECONDS],
];
const DURATION_PART = /(\d{1,9}(?:\.\d+)?) ?([a-z]+) ?/giy;

/**
 * Returns the seconds of `500ms`, `1h30m`, `2 weeks`, `daily`, `every month` or a number of
 * `unitSeconds`; else NaN. A month has 30 days, and a year 365.
 */
export function parseSeconds(given: string, unitSeconds = 1): number {
  if (/^\d{1,9}(\.\d+)?$/.test(given)) return Number(given) * unitSeconds;
  const text = given
    .replace(/^daily$/i, '1d')
    .replace(/^(hour|week|month|year)ly$/i, '1$1')
    .replace(/^every (?=\d)/i, '')
    .replace(/^every (?=[a-z])/i, '1');
  const parts = [...text.matchAll(DURATION_PART)];
  if (text === '' || parts.map(([part]) => part).join('') !== text) return Number.NaN;
  const secondsOf = (unit = ''): number =>
    TIME_UNITS.find(([names]) => names.test(unit))?.[1] ?? Number.NaN;
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * secondsOf(unit), 0);
}

/** Why `parseSeconds` refuses a period that looks valid; null for any other text. */
export function explainPeriod(text: string): string | null {
  return /^(every )?(\d[\d. a-z]*)?\d ?M( ?\d.*)?$/.test(text)
    ? 'M could mean minutes (m) or months (mo)'
    : null;
}

/** `1,234,567`. `toLocaleString` would load Intl, which delays each command. */
export function formatCount(count: number): string {
  return String(Math.round(count)).replaceAll(/\B(?=(\d{3})+$)/g, ',');
}

/** `1 leg`, `2 legs` */
export function formatLegCount(count: number): string {
  return count === 1 ? '1 leg' : `${count} legs`;
}

/** `1 region`, `8,192 regions`; with a total `1,024 of 8,192 regions`. */
export function formatRegions(count: number, total: number | null = null): string {
  const part = total === null ? '' : `${formatCount(count)} of `;
  const named = total ?? count;
  return `${part}${formatCount(named)} ${named === 1 ? 'region' : 'regions'}`;
}

/** `12 MiB (3 regions)`. The last region of a mirror may be shorter than the others. */
export function formatAmount(
  regions: number,
  mirror: { readonly regionSizeBytes: number; readonly sizeBytes: number },
): string {
  if (regions === 0) return 'no region';
  const bytes = Math.min(regions * mirror.regionSizeBytes, mirror.sizeBytes);
  return `${formatBytes(bytes)} (${formatRegions(regions)})`;
}

/** Returns `2.8 GiB`, `512 KiB` or `17 bytes`, with at most one decimal. */
export function formatBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  // Compares the rounded value, so that 1023.99 KiB is formatted as 1 MiB.
  while (Math.round(value * 10) >= 10_240 && unit < UNIT_NAMES.length - 1) {
    value /= 1024;
    unit += 1;
  }
  const digits = Number.isInteger(value) ? String(value) : value.toFixed(1);
  return `${digits.replace(/\.0$/, '')} ${UNIT_NAMES[unit]}`;
}

export function formatRate(bytesPerSecond: number): string {
  return `${formatBytes(Math.round(bytesPerSecond))}/s`;
}

/** Returns `0:00:13`, rounded up to whole seconds. */
export function formatDuration(seconds: number): string {
  const whole = Math.ceil(seconds);
  const two = (value: number) => String(value).padStart(2, '0');
  return `${Math.floor(whole / 3600)}:${two(Math.floor(whole / 60) % 60)}:${two(whole % 60)}`;
}

const PERIODS = [
  ['day', 86_400],
  ['hour', 3600],
  ['minute', 60],
] as const;

/** Returns `3 days`, rounded down to the largest unit of which it has two, or exactly one. */
export function formatPeriod(seconds: number): string {
  const fitting = PERIODS.find(([, size]) => seconds >= 2 * size || seconds === size);
  const [unit, size] = fitting ?? ['second', 1];
  const count = Math.floor(seconds / size);
  return `${count} ${unit}${count === 1 ? '' : 's'}`;
}

/** An ISO time without the fraction of its second. */
export function toTheSecond(at: string): string {
  return at.replace(/\.\d+Z$/, 'Z');
}
