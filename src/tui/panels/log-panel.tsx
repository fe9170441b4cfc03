/** Panel with the dirty log: its state and load, and the number of dirty regions over time. */

import { Box, Text } from 'ink';
import {
  formatFrequency,
  formatPercent,
  formatRate,
  formatRegionBytes,
  truncateStart,
  UNKNOWN,
} from '../format-values.ts';
import { textColour } from '../ink-colours.ts';
import { Chart, chartWidth, type PanelProps } from './panel.tsx';

const SCALE_MIN = 10;

export function LogPanel({ dashboard, status, width, height }: PanelProps) {
  const { latest } = dashboard.watch.snapshot;
  const { log, dirtyRegions, regionSizeBytes } = status;
  const chart = {
    dashboard,
    width: chartWidth(width, 2),
    height: height - 2,
    scaleMin: SCALE_MIN,
    base: 1000,
  } as const;
  return (
    <>
      <Text wrap="truncate">
        <Text {...textColour(dashboard, 'faint')}>{`${log.type} `}</Text>
        {log.path === null ? '' : `${truncateStart(log.path, Math.max(8, width - 20))} `}
        <Text {...textColour(dashboard, log.letter === 'A' ? 'good' : 'bad')}>{log.state}</Text>
      </Text>
      <Text wrap="truncate">
        <Text {...textColour(dashboard, 'faint')}>busy </Text>
        {formatPercent(latest?.logBusyShare ?? null)}
        <Text {...textColour(dashboard, 'faint')}> writes </Text>
        {formatRate(latest?.logBytesPerSecond ?? null)}
      </Text>
      <Box gap={1}>
        <Chart
          {...chart}
          label="dirty"
          value={dirtyRegions === null ? UNKNOWN : formatRegionBytes(dirtyRegions, status)}
          select={(sample) => sample.dirtyRegions * regionSizeBytes}
          scaleMin={SCALE_MIN * regionSizeBytes}
          base={1024}
          meaning="warning"
        />
        <Chart
          {...chart}
          label="flushes"
          value={latest === null ? UNKNOWN : formatFrequency(latest.logFlushesPerSecond)}
          select={({ logFlushesPerSecond }) => logFlushesPerSecond}
          meaning="accent"
        />
      </Box>
    </>
  );
}
