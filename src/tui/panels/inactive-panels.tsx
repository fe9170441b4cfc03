/** The panels that take the places of the charts while a mirror is not active. */

import { Text } from 'ink';
import type { ReactNode } from 'react';
import { wrapText } from '../../core/text-width.ts';
import { formatSentence, truncateEnd } from '../format-values.ts';
import { textColour } from '../ink-colours.ts';
import type { PanelName } from '../screen-layout.ts';
import type { StoredState } from '../watch/stored-state.ts';
import { describeEnd, describeLog, describeNext, type Paragraph } from './inactive-texts.ts';
import type { PanelProps, PanelType } from './panel.tsx';

type Describe = (stored: StoredState, width: number) => readonly Paragraph[];

/** A narrow terminal shows only the first two. */
export const INACTIVE_PANELS: Readonly<Partial<Record<PanelName, PanelType>>> = {
  traffic: {
    title: 'Next activation',
    Content: (props) => <Paragraphs {...props} name="traffic" describe={describeNext} />,
  },
  recovery: {
    title: 'Last run',
    Content: (props) => <Paragraphs {...props} name="recovery" describe={describeEnd} />,
  },
  log: {
    title: 'Dirty log',
    Content: (props) => <Paragraphs {...props} name="log" describe={describeLog} />,
  },
};

interface ParagraphsProps extends PanelProps {
  readonly name: PanelName;
  readonly describe: Describe;
}

function Paragraphs({
  dashboard,
  status,
  width,
  height,
  name,
  describe,
}: ParagraphsProps): ReactNode {
  const { stored } = dashboard.watch.snapshot;
  const lines = (stored === null ? [] : describe(stored, width)).flatMap(([text, meaning]) =>
    wrapText(formatSentence(text, status), width).map((line): Paragraph => [line, meaning]),
  );
  const rest = lines.slice(Math.min(dashboard.scrolls[name], Math.max(0, lines.length - height)));
  return rest.slice(0, height).map(([line, meaning], row) => (
    // biome-ignore lint/suspicious/noArrayIndexKey: a line is identified by its row
    <Text key={row} wrap="truncate" {...textColour(dashboard, meaning)}>
      {row === height - 1 && rest.length > height ? truncateEnd(`${line} …`, width) : line}
    </Text>
  ));
}
