/** The upper part of the overview: a count of the mirrors by health, and two rows for each. */

import { Box, Text } from 'ink';
import { padEnd, padStart, widthOf } from '../../core/text-width.ts';
import type { Dashboard } from '../dashboard.ts';
import { formatPercent, truncateEnd } from '../format-values.ts';
import { borderColour, textColour } from '../ink-colours.ts';
import { ProgressBar } from '../panels/panel.tsx';
import type { MirrorRow } from './mirror-row.ts';
import type { Overview } from './overview.ts';

interface ListProps {
  readonly dashboard: Dashboard;
  readonly overview: Overview;
}

const TITLES = {
  name: 'NAME',
  health: 'HEALTH',
  size: 'SIZE',
  where: 'ACTIVE',
  check: 'LAST CHECK',
  backup: 'LAST BACKUP',
} as const;
type Column = keyof typeof TITLES;
/** In the order of the screen. `bar`: 0 if there is no room for it. */
type Widths = Readonly<Record<Column | 'bar', number>>;

const COLUMNS = Object.keys(TITLES) as Column[];
const GAP = '  ';
const PERCENT_WIDTH = 7;
const BAR_MIN = 10;
const FLEXIBLE_WIDTH_MIN = 6;

export function MirrorList({ dashboard, overview }: ListProps) {
  const { columns, map } = dashboard.layout;
  const { first, pitch, rows } = overview.page();
  const widths = columnWidths(overview.rows, columns - 4);
  const { length } = overview.rows;
  const part = rows.length < length ? ` ${first + 1}–${first + rows.length} of ${length}` : '';
  const titles = COLUMNS.map((column) => toCell(TITLES[column], column, widths) + GAP).join('');
  return (
    <>
      <Summary dashboard={dashboard} overview={overview} />
      <Box
        width={columns}
        height={map.y - 1}
        flexShrink={0}
        flexDirection="column"
        paddingX={1}
        borderStyle={dashboard.settings.traits.ascii ? 'classic' : 'double'}
        {...borderColour(dashboard, 'accent')}
      >
        <Box position="absolute" top={-1} left={1}>
          <Text bold {...textColour(dashboard, 'accent')}>{` Mirrors${part} `}</Text>
        </Box>
        <Text wrap="truncate" {...textColour(dashboard, 'faint')}>
          {widths.bar === 0 ? titles.trimEnd() : `${titles}IN SYNC`}
        </Text>
        {length === 0 ? <Text>There is no mirror.</Text> : null}
        {rows.map((row) => (
          <Box key={row.name} height={pitch} flexDirection="column" flexShrink={0}>
            <Row {...{ dashboard, row, widths }} isSelected={row.name === overview.selected} />
          </Box>
        ))}
      </Box>
    </>
  );
}

function Summary({ dashboard, overview: { rows } }: ListProps) {
  const healths = new Map(rows.map(({ health }) => [health.text, health.meaning]));
  healths.delete('');
  return (
    <Text wrap="truncate">
      <Text bold inverse>
        {' mirrorctl '}
      </Text>
      <Text bold>{` ${rows.length} ${rows.length === 1 ? 'mirror' : 'mirrors'} `}</Text>
      {[...healths].map(([text, meaning]) => (
        <Text key={text} bold {...textColour(dashboard, meaning)}>
          {`  ${rows.filter(({ health }) => health.text === text).length} ${text}`}
        </Text>
      ))}
      <Text {...textColour(dashboard, 'warning')}>
        {dashboard.settings.readOnly ? '  READ-ONLY' : ''}
      </Text>
    </Text>
  );
}

interface RowProps {
  readonly dashboard: Dashboard;
  readonly row: MirrorRow;
  readonly widths: Widths;
  readonly isSelected: boolean;
}

function Row({ dashboard, row, widths, isSelected }: RowProps) {
  const { meaning } = row.health;
  const name = toCell(row.name, 'name', widths);
  const { layout, settings } = dashboard;
  const width = layout.columns - 4;
  const sentence = padStart(row.sentence, Math.min(width, GAP.length + widthOf(row.sentence)));
  const step = row.step && `  ${settings.traits.ascii ? '->' : '→'} ${row.step}`;
  const [, ...facts] = COLUMNS as ['name', ...Exclude<Column, 'name'>[]];
  return (
    <>
      <Text wrap="truncate">
        {/* Without colours ink inverts nothing. */}
        <Text bold>{isSelected ? `\x1b[7m${name}\x1b[27m` : name}</Text>
        {facts.map((column) => (
          <Text
            key={column}
            bold={column === 'health'}
            {...textColour(dashboard, row[column].meaning)}
          >
            {GAP + toCell(row[column].text, column, widths)}
          </Text>
        ))}
        {widths.bar === 0 ? null : (
          <>
            {`${GAP}${padStart(formatPercent(row.inSync), PERCENT_WIDTH)} `}
            <ProgressBar dashboard={dashboard} share={row.inSync} width={widths.bar} />
          </>
        )}
      </Text>
      <Text wrap="truncate">
        <Text {...textColour(dashboard, meaning === 'good' ? 'faint' : meaning)}>{sentence}</Text>
        {widthOf(sentence + step) <= width ? step : ''}
      </Text>
    </>
  );
}

function toCell(text: string, column: Column, widths: Widths): string {
  return (column === 'size' ? padStart : padEnd)(truncateEnd(text, widths[column]), widths[column]);
}

/** Each column is as wide as its texts. If that is too much, the name and the place are cut. */
function columnWidths(rows: readonly MirrorRow[], width: number): Widths {
  const widths = { name: 0, health: 0, size: 0, where: 0, check: 0, backup: 0, bar: 0 };
  for (const column of COLUMNS) {
    const texts = rows.map((row) => (column === 'name' ? row.name : row[column].text));
    widths[column] = Math.max(...[TITLES[column], ...texts].map(widthOf));
  }
  let free = COLUMNS.reduce(
    (rest, column) => rest - widths[column] - GAP.length,
    width + GAP.length,
  );
  for (; free < 0 && Math.max(widths.name, widths.where) > FLEXIBLE_WIDTH_MIN; free += 1) {
    widths[widths.name > widths.where ? 'name' : 'where'] -= 1;
  }
  // Half of the free space widens the columns.
  const extra = Math.max(0, Math.floor(free / 2 / COLUMNS.length));
  for (const column of COLUMNS) widths[column === 'size' ? 'name' : column] += extra;
  const bar = free - extra * COLUMNS.length - GAP.length - PERCENT_WIDTH - 1;
  return { ...widths, bar: bar < BAR_MIN ? 0 : bar };
}
