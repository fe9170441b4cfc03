/** Generates the table of the colors of the map in docs/dashboard.md. */
import {
  FEWER_COPIES_COLOUR,
  glyphOf,
  HEAD_COLOUR,
  HOLE_COLOUR,
  LATELY_COLOUR,
  UNCHECKED_COLOUR,
} from '../../../src/tui/map/cell-styles.ts';
import { APPEARANCE_LABELS } from '../../../src/tui/panels/region-detail.ts';
import { REGION_APPEARANCES } from '../../../src/tui/watch/region-states.ts';
import { formatTable } from './table.ts';

/** By the word of the legend. */
const MEANINGS: Readonly<Record<string, readonly [color: string, meaning: string]>> = {
  clean: ['green', 'the copies are equal, and the log says so'],
  empty: [
    'dark gray',
    'clean, and a hole in the image file; or [free space](legs.md#new-disks) that is still to be made equal',
  ],
  'written lately': ['bright green', 'clean, and written in the last five minutes'],
  'kept marked': [
    'olive',
    'the copies are equal, but the log [keeps a busy extent marked](settings.md#keep-busy-extents-marked)',
  ],
  dirty: ['amber', 'just written, and still marked in the log'],
  writing: ['light yellow', 'written in the last second'],
  'out of sync': ['purple', 'still to be copied'],
  recovering: ['blue', 'being copied'],
  'recovery position': ['pale blue', 'how far the resync or check has come'],
  'to check': ['slate blue', 'clean, and not yet reached by the check'],
  'one copy': ['brown', 'a leg does not work, but has missed no write here'],
  'leg offline': ['red', 'that leg has missed a write here'],
  mismatch: ['pink', 'a check found that the legs differ'],
  damaged: ['bright red', 'a leg has data that fails its checksum'],
  healed: ['turquoise', 'such data was repaired since the activation'],
};

/** The legend has these words for the same colors, too. */
const OTHER_WORDS: Readonly<Record<string, string>> = {
  'recovery position': 'check position',
  'one copy': 'fewer copies',
  'leg offline': 'leg failing',
};

const COLOURS = [
  ...REGION_APPEARANCES.map(
    (appearance, colour) => [APPEARANCE_LABELS[appearance], colour] as const,
  ),
  ['empty', HOLE_COLOUR],
  ['written lately', LATELY_COLOUR],
  ['to check', UNCHECKED_COLOUR],
  ['recovery position', HEAD_COLOUR],
  ['one copy', FEWER_COPIES_COLOUR],
] as const;

export function formatColors(): string {
  const rows = COLOURS.map(([label, colour]) => {
    const explained = MEANINGS[label];
    if (!explained) throw new Error(`the legend "${label}" has no meaning`);
    const [color, meaning] = explained;
    const words = label in OTHER_WORDS ? `${label}, ${OTHER_WORDS[label]}` : label;
    return [words, color, `\`${glyphOf(colour, false)}\``, meaning];
  });
  return formatTable([['legend', 'in the dark theme', 'without color', 'meaning'], ...rows]);
}
