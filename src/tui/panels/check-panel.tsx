/** Panel with the progress and the findings of a check. */

import { Text } from 'ink';
import { formatCount } from '../../core/sizes.ts';
import { type CheckStatus, countChecked } from '../../schema/check-report.ts';
import { formatEta, formatPercent, formatRate, formatRegionBytes } from '../format-values.ts';
import { textColour } from '../ink-colours.ts';
import { checkedShare } from '../watch/recovery-estimate.ts';
import { type PanelProps, ProgressBar } from './panel.tsx';

export function CheckPanel({ dashboard, status, width }: PanelProps) {
  const { check } = status;
  if (check === null) return null;
  const share = checkedShare(check);
  const percent = ` ${formatPercent(share).padStart(6)}`;
  const left = ` ${formatRegionBytes(check.endRegion - check.firstRegion - countChecked(check), status)} to go`;
  const isRunning = check.state === 'running' && check.waitsFor === undefined;
  const eta = check.etaSeconds === null ? '' : `, ${formatEta(check.etaSeconds)} left`;
  const findings = describeFindings(check);
  return (
    <>
      <Text wrap="truncate">
        <ProgressBar
          dashboard={dashboard}
          share={share}
          width={Math.max(8, width - left.length - percent.length)}
        />
        {percent}
        <Text {...textColour(dashboard, 'faint')}>{left}</Text>
      </Text>
      <Text wrap="truncate" {...textColour(dashboard, isRunning ? 'accent' : 'warning')}>
        {isRunning ? `reading ${formatRate(check.bytesPerSecond)}${eta}` : describeWait(check)}
      </Text>
      <Text wrap="truncate" {...textColour(dashboard, findings === '' ? 'good' : 'bad')}>
        {findings === '' ? 'nothing found so far' : `regions: ${findings}`}
      </Text>
    </>
  );
}

function describeWait({ state, scheduled, waitsFor }: CheckStatus): string {
  if (state === 'paused') return scheduled ? 'waits for check-hours' : 'paused; [a] actions';
  return waitsFor === 'leg' ? 'waits for a leg' : 'waits for the resync';
}

function describeFindings(check: CheckStatus): string {
  const counts = [
    [check.differentRegions, 'differed'],
    [check.repairedRegions, 'repaired'],
    [check.unreadableRegions, 'unreadable'],
  ] as const;
  return counts
    .flatMap(([count, word]) => (count > 0 ? `${formatCount(count)} ${word}` : []))
    .join(', ');
}
