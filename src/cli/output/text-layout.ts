/** Lays out plain text: paragraphs, columns and tables. */
import { padEnd, padStart, widthOf } from '../../text-width.ts';

/** Breaks `text` at blanks into lines of at most `width`, where its words allow that. */
export function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    if (line !== '' && widthOf(line) + 1 + widthOf(word) > width) {
      lines.push(line);
      line = word;
    } else {
      line = line === '' ? word : `${line} ${word}`;
    }
  }
  return [...lines, line];
}

/**
 * Two columns: the left one as wide as its widest cell up to `leftMax`, the right one wrapped. A
 * longer cell on the left has a line of its own.
 */
export function twoColumns(
  rows: readonly (readonly [string, string])[],
  width: number,
  indent: string,
  leftMax = Infinity,
): string[] {
  const widths = rows.map(([cell]) => widthOf(cell)).filter((length) => length <= leftMax);
  const left = Math.max(0, ...widths);
  const right = Math.max(20, width - indent.length - left - 2);
  return rows.flatMap(([cell, text]) => {
    const isLong = widthOf(cell) > left;
    const lines = wrap(text, right).map((line, index) =>
      `${indent}${padEnd(index === 0 && !isLong ? cell : '', left)}  ${line}`.trimEnd(),
    );
    return isLong ? [`${indent}${cell}`, ...lines] : lines;
  });
}

export type Alignment = 'left' | 'right';

/** A table with two blanks between columns; every column is as wide as its widest cell. */
export function tableLines(
  rows: readonly (readonly string[])[],
  alignments: readonly Alignment[],
): string[] {
  const widths = alignments.map((_, column) =>
    rows.reduce((widest, row) => Math.max(widest, widthOf(row[column] ?? '')), 0),
  );
  return rows.map((row) =>
    row
      .map((cell, column) =>
        alignments[column] === 'right'
          ? padStart(cell, widths[column] ?? 0)
          : padEnd(cell, widths[column] ?? 0),
      )
      .join('  ')
      .trimEnd(),
  );
}
