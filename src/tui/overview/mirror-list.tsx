/** The upper part of the overview: a count of the mirrors by health, and two rows for each. */

import { Box, Text } from 'ink';
import { padEnd, padStart, widthOf } from '../../core/text-width.ts';
import type { Dashboard } from '../dashboard.ts';
import { formatPercent, truncateEnd } from '../format-values.ts';
import { borderColour, textColour } from '../ink-colours.ts';
import { ProgressBar } from '../panels/panel.tsx';
import { listHeight } from '../screen-layout.ts';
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
/** `bar`: 0 if there is no room for it. */
type Widths = Readonly<Record<Column | 'bar' | 'gap', number>>;

const COLUMNS = Object.keys(TITLES) as Column[];
const GAP_MIN = 2;
const INDENT = 3;
const PERCENT_WIDTH = 7;
const BAR_MIN = 10;
const FLEXIBLE_WIDTH_MIN = 6;

export function MirrorList({ dashboard, overview }: ListProps) {
  const { columns } = dashboard.layout;
  const { first, pitch, rows } = overview.page();
  const widths = columnWidths(overview.rows, columns - 4);
  const { length } = overview.rows;
  const part = rows.length < length ? ` ${first + 1}–${first + rows.length} of ${length}` : '';
  const gap = ' '.repeat(widths.gap);
  const titles = COLUMNS.map((column) => toCell(TITLES[column], column, widths)).join(gap);
  return (
    <>
      <Summary dashboard={dashboard} overview={overview} />
      <Box
        width={columns}
        height={listHeight(dashboard.layout)}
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
          {widths.bar === 0 ? titles : `${titles}${gap}IN SYNC`}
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
  const name = toCell(row.name, 'name', widths);
  const { layout, settings } = dashboard;
  const width = layout.columns - 2;
  const gap = ' '.repeat(widths.gap);
  const sentence = padStart(row.sentence, Math.min(width, INDENT + widthOf(row.sentence)));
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
            {gap + toCell(row[column].text, column, widths)}
          </Text>
        ))}
        {widths.bar === 0 ? null : (
          <>
            {`${gap}${padStart(formatPercent(row.inSync), PERCENT_WIDTH)} `}
            <ProgressBar
              dashboard={dashboard}
              share={row.inSync}
              width={widths.bar}
              meaning={row.health.meaning}
            />
          </>
        )}
      </Text>
      {/* The longest sentence needs the margins at 80 columns. */}
      <Box marginX={-1}>
        <Text wrap="truncate">
          <Text {...textColour(dashboard, row.meaning)}>{sentence}</Text>
          {widthOf(sentence + step) <= width ? step : ''}
        </Text>
      </Box>
    </>
  );
}

function toCell(text: string, column: Column, widths: Widths): string {
  return (column === 'size' ? padStart : padEnd)(truncateEnd(text, widths[column]), widths[column]);
}

/** Each column is as wide as its texts. If that is too much, the name and the place are cut. */
function columnWidths(rows: readonly MirrorRow[], width: number): Widths {
  const widths = { name: 0, health: 0, size: 0, where: 0, check: 0, backup: 0 };
  for (const column of COLUMNS) {
    const texts = rows.map((row) => (column === 'name' ? row.name : row[column].text));
    widths[column] = Math.max(...[TITLES[column], ...texts].map(widthOf));
  }
  const gaps = COLUMNS.length - 1;
  let free = COLUMNS.reduce((rest, column) => rest - widths[column], width - gaps * GAP_MIN);
  for (; free < 0 && Math.max(widths.name, widths.where) > FLEXIBLE_WIDTH_MIN; free += 1) {
    widths[widths.name > widths.where ? 'name' : 'where'] -= 1;
  }
  // Half of the free space widens the gaps.
  const extra = Math.max(0, Math.floor(free / 2 / gaps));
  const gap = GAP_MIN + extra;
  const bar = free - extra * gaps - gap - PERCENT_WIDTH - 1;
  return { ...widths, gap, bar: bar < BAR_MIN ? 0 : bar };
}
