/** Generates the tables of findings in docs/forensics.md. The text before them is written by hand. */
import { FINDING_GROUPS } from '../../../src/forensics/log/finding-table.ts';

const MARK =
  '<!-- The rest is generated from src/forensics/log/finding-table.ts by `npm run docs`. -->\n';

const TITLES: Readonly<Record<keyof typeof FINDING_GROUPS, string>> = {
  header: 'Level header: is this a dirty log?',
  geometry: 'Level geometry: does it fit the mirror?',
  plausibility: 'Level plausibility: has something else happened to it?',
  legs: 'Level legs: do the bits agree with the data?',
  md: 'Bitmaps of md',
};

/** Returns `page` with the current tables. */
export function withFindings(page: string): string {
  const [written] = page.split(MARK);
  const tables = Object.entries(TITLES).flatMap(([group, title]) => [
    '',
    `### ${title}`,
    '',
    '| finding | severity | meaning | remedy |',
    '| - | - | - | - |',
    ...Object.entries(FINDING_GROUPS[group as keyof typeof TITLES]).map(
      ([id, { severity, meaning, remedy }]) =>
        `| \`${id}\` | ${severity} | ${meaning} |${remedy ? ` ${remedy}` : ''} |`,
    ),
  ]);
  return `${written}${MARK}${tables.join('\n')}\n`;
}
