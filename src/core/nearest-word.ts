/** Finds the known word that a mistyped one is most similar to, for "did you mean …?". */

/** At most a third of the letters may be wrong; otherwise nothing is suggested. */
const WRONG_SHARE_MAX = 1 / 3;

export function nearestWord(typed: string, known: readonly string[]): string | null {
  let best: string | null = null;
  let fewest = Math.floor(Math.max(typed.length, 3) * WRONG_SHARE_MAX) + 1;
  for (const word of known) {
    // The distance is at least that, and takes long for a long word.
    if (typed.length - word.length >= fewest) continue;
    const distance = editDistance(typed, word);
    if (distance < fewest) [best, fewest] = [word, distance];
  }
  return best;
}

/** Damerau-Levenshtein: insertions, deletions, substitutions and transpositions of neighbors. */
function editDistance(from: string, to: string): number {
  const rows: number[][] = [Array.from({ length: to.length + 1 }, (_, column) => column)];
  const at = (row: number, column: number) => rows[row]?.[column] ?? Infinity;
  for (let row = 1; row <= from.length; row += 1) {
    rows.push([row]);
    for (let column = 1; column <= to.length; column += 1) {
      const same = from[row - 1] === to[column - 1];
      const swapped = from[row - 1] === to[column - 2] && from[row - 2] === to[column - 1];
      rows[row]?.push(
        Math.min(
          at(row - 1, column - 1) + (same ? 0 : 1),
          at(row - 1, column) + 1,
          at(row, column - 1) + 1,
          swapped ? at(row - 2, column - 2) + 1 : Infinity,
        ),
      );
    }
  }
  return at(from.length, to.length);
}
