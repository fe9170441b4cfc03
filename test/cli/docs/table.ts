/** Formats a table of Markdown. The first row is its head. */
export type Row = readonly string[];

export function formatTable([head = [], ...rows]: readonly Row[]): string {
  return [head, head.map(() => '-'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** `a`, `b` */
export function formatNames(names: readonly string[], separator = ', '): string {
  return names.map((name) => `\`${name}\``).join(separator);
}
