/** Panel with the region under the cursor. */
import { Text } from 'ink';
import { wrapText } from '../../core/text-width.ts';
import { formatSentence } from '../format-values.ts';
import { textColour } from '../ink-colours.ts';
import type { ExplainedRow } from '../state-directory.ts';
import type { PanelProps } from './panel.tsx';
import { describeDamage, describeRegion } from './region-detail.ts';

const TEXT_WIDTH_MIN = 10;

export function RegionPanel(props: PanelProps) {
  const { dashboard, height } = props;
  const rows = rowsFor(props);
  if (rows === null) {
    return (
      <>
        <Text wrap="truncate">No region is selected.</Text>
        <Text wrap="truncate" {...textColour(dashboard, 'faint')}>
          Select one: arrow keys, click, g, n.
        </Text>
      </>
    );
  }
  const first = Math.min(dashboard.scrolls.region, Math.max(0, rows.length - height));
  return rows.slice(first, first + height).map(({ label, text }, row) => (
    // biome-ignore lint/suspicious/noArrayIndexKey: a line is identified by its row
    <Text key={row} wrap="truncate">
      <Text {...textColour(dashboard, 'faint')}>{label}</Text>
      {text}
    </Text>
  ));
}

/** Null: no region is selected. */
function rowsFor({ dashboard, status, width }: PanelProps): readonly ExplainedRow[] | null {
  const { explanation, map, watch } = dashboard;
  if (map.cursor === null || watch.regionMap === null) return null;
  const [[, state] = ['', ''], ...detail] = describeRegion(
    map.cursor,
    watch.regionMap,
    status,
    watch.now,
  );
  const toRow = ([label, text]: readonly [string, string]): ExplainedRow => ({
    label: `${label}:`,
    text,
  });
  const canAsk = dashboard.settings.directory !== null && watch.source.kind === 'live';
  const files = canAsk ? [toRow(['files', dashboard.regionFiles.text])] : [];
  const lines = (explanation.region === map.cursor ? explanation.lines : []).map((line) =>
    line.isAdvice ? line : { ...line, text: formatSentence(line.text, status) },
  );
  if (lines.length === 0)
    return wrapRows([toRow(['region', state]), ...files, ...detail.map(toRow)], width);
  // A small panel shows only four rows, so the state, the files and the next step come first.
  const damage = describeDamage(map.cursor, status).map(toRow);
  const next = lines.filter(({ isAdvice }) => isAdvice);
  const rest = lines.filter((line) => !line.isAdvice && !LEFT_OUT.includes(line.label));
  return wrapRows([toRow(['region', state]), ...damage, ...files, ...next, ...rest], width);
}

/** The first row has the state in words, and the place in the log is of use only in `why`. */
const LEFT_OUT = ['state:', 'log bit:'];

/** Lines have a label and a text in two columns; long texts continue in their column. */
function wrapRows(lines: readonly ExplainedRow[], width: number): readonly ExplainedRow[] {
  const labelWidth = Math.max(...lines.map(({ label }) => label.length)) + 1;
  const textWidth = Math.max(TEXT_WIDTH_MIN, width - labelWidth);
  return lines.flatMap((line) =>
    wrapText(line.text, textWidth).map((text, index) => ({
      label: (index === 0 ? line.label : '').padEnd(labelWidth),
      text,
    })),
  );
}
