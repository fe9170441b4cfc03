/** The offsets in the left margin of the map. */

/** The longest offset, and a space. */
export const OFFSET_COLUMNS = 7;

const UNITS = ['', 'K', 'M', 'G', 'T', 'P'];
const DIGITS = 4;

/** `1.5G` or `204.8M`, in powers of 1024. */
export function formatOffset(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${Number(value.toPrecision(DIGITS))}${UNITS[unit]}`;
}

/** `offsets`: by row, null if no region begins there. A label that repeats the last one is left out. */
export function offsetLabels(offsets: readonly (number | null)[]): string[] {
  let last = '';
  return offsets.map((offset) => {
    const text = offset === null ? last : formatOffset(offset);
    const label = text === last ? '' : text;
    last = text;
    return `${label} `.padStart(OFFSET_COLUMNS);
  });
}
