/** Panel with the files that have unverified blocks, which the owner must check after a crash. */

import { Text } from 'ink';
import { wrapText } from '../../core/text-width.ts';
import { formatBlocks } from '../../status/damage-problem.ts';
import { textColour } from '../ink-colours.ts';
import type { PanelProps } from './panel.tsx';

export function UnverifiedPanel({ dashboard, width, height }: PanelProps) {
  const { unverifiedFiles, scrolls } = dashboard;
  const names = unverifiedFiles.names?.length ? unverifiedFiles.names : [unverifiedFiles.text];
  const lines = names.flatMap((name) => wrapText(name, width));
  const first = Math.min(scrolls.unverified, Math.max(0, lines.length - height));
  return lines.slice(first, first + height).map((line, row) => (
    // biome-ignore lint/suspicious/noArrayIndexKey: a line is identified by its row
    <Text key={row} wrap="truncate" {...textColour(dashboard, 'bad')}>
      {line}
    </Text>
  ));
}

export const formatUnverifiedSize = ({ status }: PanelProps): string =>
  formatBlocks(status.unverifiedRanges);

export function formatFileCount({ dashboard }: PanelProps): string {
  const count = dashboard.unverifiedFiles.names?.length ?? 0;
  return count > 1 ? `${count} in all` : '';
}
