/** The rows above the header in which a demonstration says what happens. */

import { Text } from 'ink';
import type { ReactNode } from 'react';
import type { Dashboard } from '../dashboard.ts';
import { wrapText } from '../format-values.ts';
import { textColour } from '../ink-colours.ts';
import { captionHeight } from '../screen-layout.ts';

export function CaptionRows({ dashboard }: { readonly dashboard: Dashboard }): ReactNode {
  const { caption } = dashboard;
  if (caption === null) return null;
  const { columns } = dashboard.layout;
  const lines = [caption.title, ...wrapText(caption.text, columns - 2)];
  return Array.from({ length: captionHeight(columns) }, (_, row) => (
    // biome-ignore lint/suspicious/noArrayIndexKey: a line is identified by its row
    <Text key={row} wrap="truncate" inverse bold={row === 0} {...textColour(dashboard, 'accent')}>
      {` ${lines[row] ?? ''}`.padEnd(columns)}
    </Text>
  ));
}
