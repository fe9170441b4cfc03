/** Panel with progress, speed and estimated end of recovery, and a slider for its limit. */

import { Text } from 'ink';
import { isUnknown, type MirrorStatus } from '../../schema/status/mirror-status.ts';
import { formatEta, formatPercent, formatRate, formatRegionBytes } from '../format-values.ts';
import { type Meaning, textColour } from '../ink-colours.ts';
import type { Rect } from '../map/painter.ts';
import { doneShare, waitsForLeg } from '../watch/recovery-estimate.ts';
import { ChartArea, type PanelProps, ProgressBar } from './panel.tsx';

type StateText = readonly [text: string, meaning: Meaning];

const NO_LEG = 'waits until the leg works or is replaced; [a] actions';
const SCALE_MIN = 1024 * 1024;
const TEXT_LINES = 4;
/** Position of the slider in its panel, with the frame. */
const SLIDER_LINE = 4;
const SLIDER_LEFT = 7;
const SLIDER_WIDTH = 10;

export function RecoveryPanel(props: PanelProps) {
  const { dashboard, status, width, height } = props;
  const share = doneShare(status.recovery);
  const { doneRegions, totalRegions, bytesPerSecond, etaSeconds } = status.recovery;
  const [text, meaning] = stateText(status);
  const left = totalRegions - (doneRegions ?? totalRegions);
  const counts = left > 0 ? ` ${formatRegionBytes(left, status)} to go` : '';
  const percent = ` ${formatPercent(share).padStart(6)}`;
  if (waitsForLeg(status)) return <Text {...textColour(dashboard, 'warning')}>{NO_LEG}</Text>;
  return (
    <>
      <Text wrap="truncate">
        <ProgressBar
          dashboard={dashboard}
          share={share}
          width={Math.max(8, width - counts.length - percent.length)}
        />
        {percent}
        <Text {...textColour(dashboard, 'faint')}>{counts}</Text>
      </Text>
      <Text wrap="truncate" {...textColour(dashboard, meaning)}>
        {text}
      </Text>
      <Text wrap="truncate">
        <Text {...textColour(dashboard, 'faint')}>speed </Text>
        {formatRate(bytesPerSecond)}
        {etaSeconds === null ? '' : `, ${formatEta(etaSeconds)} left`}
      </Text>
      <Slider {...props} />
      <ChartArea
        dashboard={dashboard}
        select={({ recoveredBytesPerSecond }) => recoveredBytesPerSecond}
        meaning="accent"
        width={width}
        height={Math.max(0, height - TEXT_LINES)}
        scaleMin={SCALE_MIN}
        base={1024}
      />
    </>
  );
}

function stateText(status: MirrorStatus): StateText {
  if (isUnknown(status, 'active')) return ['the daemon does not answer', 'faint'];
  if (!status.active) return ['the mirror is not active', 'faint'];
  if (status.activity === 'paused') return ['paused; p resumes', 'warning'];
  if (status.activity === 'recovering') {
    const isStalled = status.recovery.bytesPerSecond === 0;
    return isStalled ? ['nothing copied in the last seconds', 'warning'] : ['copying', 'accent'];
  }
  const { doneRegions, totalRegions } = status.recovery;
  // Regions that are out of sync only on offline legs cannot be copied.
  const isIncomplete = (doneRegions ?? totalRegions) < totalRegions;
  return isIncomplete
    ? ['waits for an offline leg; [a] actions', 'warning']
    : ['nothing to copy', 'good'];
}

function Slider({ dashboard, status }: PanelProps) {
  const { ascii } = dashboard.settings.traits;
  const percent = dashboard.slider.percent(status);
  const [line, knob] = ascii ? ['-', 'O'] : ['─', '●'];
  const position =
    percent === null ? null : Math.max(0, Math.round((percent / 100) * SLIDER_WIDTH) - 1);
  const text =
    percent === null || percent === 100
      ? formatThrottle(status.recovery.throttle)
      : `${percent} % of the time`;
  return (
    <Text wrap="truncate">
      <Text {...textColour(dashboard, 'faint')}>{'limit '}</Text>
      <Text {...textColour(dashboard, 'accent')}>
        {position === null
          ? line.repeat(SLIDER_WIDTH)
          : line.repeat(position) + knob + line.repeat(SLIDER_WIDTH - position - 1)}
      </Text>
      {` ${text} `}
      <Text {...textColour(dashboard, 'faint')}>{dashboard.canChangeMirror ? '< >' : ''}</Text>
    </Text>
  );
}

/** Returns the percentage at a terminal cell; null if the cell is not on the slider. */
export function sliderValueAt(panel: Rect, x: number, y: number): number | null {
  const index = x - panel.x - SLIDER_LEFT;
  if (y - panel.y !== SLIDER_LINE || index < 0 || index >= SLIDER_WIDTH) return null;
  return ((index + 1) / SLIDER_WIDTH) * 100;
}

function formatThrottle(throttle: MirrorStatus['recovery']['throttle']): string {
  if (throttle === null) return 'no limit';
  if ('percent' in throttle) return `${throttle.percent} % of the time`;
  return `at most ${formatRate(throttle.bytesPerSecond)}`;
}
