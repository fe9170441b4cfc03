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

const UNIT_SECONDS: Readonly<Record<string, number>> = {
  ms: 0.001,
  s: 1,
  sec: 1,
  m: 60,
  min: 60,
  h: 3600,
  d: 24 * 3600,
  w: 7 * 24 * 3600,
};
const DURATION_PART = /(\d{1,9}(?:\.\d+)?) ?(ms|sec|min|[smhdw]) ?/gy;

/** Returns the seconds of `500ms`, `30s`, `5m`, `1h30m` or a number of `unitSeconds`; else NaN. */
export function parseSeconds(text: string, unitSeconds = 1): number {
  if (/^\d{1,9}(\.\d+)?$/.test(text)) return Number(text) * unitSeconds;
  const parts = [...text.matchAll(DURATION_PART)];
  if (text === '' || parts.map(([part]) => part).join('') !== text) return Number.NaN;
  return parts.reduce(
    (sum, [, count, unit = '']) => sum + Number(count) * (UNIT_SECONDS[unit] ?? Number.NaN),
    0,
  );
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
