/** The root component. The rows of the map stay blank for the painter. */

import { Box, type SuspendTerminal, Text, useApp, useInput, usePaste } from 'ink';
import { type ReactNode, useEffect, useSyncExternalStore } from 'react';
import { padEnd, startOf, widthOf, wrapText } from '../core/text-width.ts';
import type { Dashboard } from './dashboard.ts';
import { truncateEnd } from './format-values.ts';
import { borderColour, type Meaning, textColour } from './ink-colours.ts';
import { Legend, MapTitle } from './map/map-heading.tsx';
import type { OverlayLine, Span } from './overlays/overlay.ts';
import { paste } from './overlays/overlay-keys.ts';
import { layOutOverlay } from './overlays/overlay-layout.ts';
import { MirrorList } from './overview/mirror-list.tsx';
import { BackupsPanel } from './panels/backups-panel.tsx';
import { CheckPanel } from './panels/check-panel.tsx';
import { EventsPanel, formatFilter } from './panels/events-panel.tsx';
import { Alert, Header } from './panels/header.tsx';
import { INACTIVE_PANELS } from './panels/inactive-panels.tsx';
import { KeyBar } from './panels/key-bar.tsx';
import { formatLegsFooter, formatVisibleLegs, LegsPanel } from './panels/legs-panel.tsx';
import { LogPanel } from './panels/log-panel.tsx';
import { formatMachineKeys, formatMembers, MachinesPanel } from './panels/machines-panel.tsx';
import { formatChartTime, PanelFrame, type PanelType } from './panels/panel.tsx';
import { ProtectionLine } from './panels/protection-line.tsx';
import { RecoveryPanel } from './panels/recovery-panel.tsx';
import { RegionPanel } from './panels/region-panel.tsx';
import { TrafficPanel } from './panels/traffic-panel.tsx';
import {
  formatFileCount,
  formatUnverifiedSize,
  UnverifiedPanel,
} from './panels/unverified-panel.tsx';
import type { PanelName, PlacedPanel } from './screen-layout.ts';
import { COLUMNS_MIN, captionHeight, placePanels, ROWS_MIN } from './screen-layout.ts';
import { pressKeys } from './terminal/keyboard.ts';

const PANEL_TYPES: Readonly<Record<PanelName, PanelType>> = {
  legs: { title: 'Legs', Content: LegsPanel, note: formatVisibleLegs, footer: formatLegsFooter },
  machines: {
    title: 'Machines',
    Content: MachinesPanel,
    note: formatMembers,
    footer: formatMachineKeys,
  },
  traffic: { title: 'Clients', Content: TrafficPanel, note: formatChartTime(2) },
  recovery: { title: 'Recovery', Content: RecoveryPanel, note: formatChartTime(1) },
  check: { title: 'Check', Content: CheckPanel },
  unverified: {
    title: 'Files to verify',
    Content: UnverifiedPanel,
    note: formatUnverifiedSize,
    footer: formatFileCount,
  },
  log: { title: 'Dirty log', Content: LogPanel, note: formatChartTime(2) },
  region: { title: 'Region', Content: RegionPanel },
  events: { title: 'Events', Content: EventsPanel, note: formatFilter },
  backups: { title: 'Backups', Content: BackupsPanel },
};

export interface AppProps {
  readonly dashboard: Dashboard;
  /** Receives a function that ink provides only within its components. */
  readonly ink: { suspendTerminal: SuspendTerminal | null };
}

export function App({ dashboard, ink }: AppProps) {
  const { suspendTerminal } = useApp();
  ink.suspendTerminal = suspendTerminal;
  useSyncExternalStore(dashboard.subscribe, dashboard.version);
  useInput((input, key) => pressKeys(dashboard, input, key));
  usePaste((text) => paste(dashboard, text));
  const { layout, focusedPanel, overview } = dashboard;
  const { columns, rows, isTooSmall } = layout;
  if (isTooSmall) {
    return (
      <Text>{`This terminal is ${columns}×${rows}; mirrorctl needs ${COLUMNS_MIN}×${ROWS_MIN}.`}</Text>
    );
  }
  if (overview === null && dashboard.watch.source.name === '')
    return <Welcome dashboard={dashboard} />;
  return (
    <Box flexDirection="column" width={columns} height={rows} overflow="hidden">
      {overview === null ? (
        <>
          <CaptionRows dashboard={dashboard} />
          <Header dashboard={dashboard} />
          <Alert dashboard={dashboard} />
        </>
      ) : (
        <MirrorList dashboard={dashboard} overview={overview} />
      )}
      {layout.map.height === 0 ? null : (
        <>
          <Legend dashboard={dashboard} />
          <MapTitle dashboard={dashboard} />
          <Box height={layout.map.height} flexShrink={0} />
        </>
      )}
      {placePanels(layout, focusedPanel, dashboard.shownPanels).map((panels) => (
        <Box key={panels[0]?.name} flexShrink={0}>
          {panels.map((panel) => (
            <PanelBox key={panel.name} dashboard={dashboard} panel={panel} />
          ))}
        </Box>
      ))}
      {overview === null ? <ProtectionLine dashboard={dashboard} /> : null}
      <KeyBar dashboard={dashboard} />
      <OverlayBox dashboard={dashboard} />
    </Box>
  );
}

/** The screen without a mirror. */
function Welcome({ dashboard }: { readonly dashboard: Dashboard }) {
  const { columns, rows } = dashboard.layout;
  return (
    <Box flexDirection="column" width={columns} height={rows} overflow="hidden">
      <Box
        flexDirection="column"
        alignItems="center"
        flexGrow={1}
        paddingTop={Math.max(0, Math.floor(rows / 4) - 5)}
      >
        <Text bold inverse {...textColour(dashboard, 'accent')}>
          {' mirrorctl '}
        </Text>
        <Text> </Text>
        <Text>A mirror keeps one block device on several disks or files, its legs.</Text>
        <Text {...textColour(dashboard, 'faint')}>
          Each step shows its command and its plan before it changes anything.
        </Text>
      </Box>
      <KeyBar dashboard={dashboard} />
      <OverlayBox dashboard={dashboard} />
    </Box>
  );
}

interface PanelBoxProps {
  readonly dashboard: Dashboard;
  readonly panel: PlacedPanel;
}

function PanelBox({ dashboard, panel: { name, rect, isFocused } }: PanelBoxProps) {
  const { width, height } = rect;
  const { status, stored } = dashboard.watch.snapshot;
  const { title, Content, note, footer }: PanelType =
    (stored && INACTIVE_PANELS[name]) ?? PANEL_TYPES[name];
  const selected = dashboard.overview?.selected;
  const props =
    status === null ? null : { dashboard, status, width: width - 2, height: height - 2 };
  return (
    <PanelFrame
      {...{ dashboard, width, height }}
      title={selected ? `${title} of ${truncateEnd(selected, width - title.length - 12)}` : title}
      isFocused={isFocused && dashboard.overview === null}
      note={props === null ? '' : (note?.(props) ?? '')}
      footer={props === null ? '' : (footer?.(props) ?? '')}
    >
      {props === null ? null : <Content {...props} />}
    </PanelFrame>
  );
}

/** Draws the open overlay over the other components. */
export function OverlayBox({ dashboard }: { readonly dashboard: Dashboard }) {
  const { overlay } = dashboard;
  useDrawnConfirmation(dashboard);
  if (overlay === null) return null;
  const { rect, title, lines, isDangerous } = layOutOverlay(dashboard, overlay);
  const colour = isDangerous ? 'bad' : 'accent';
  return (
    <Box
      position="absolute"
      left={rect.x}
      top={rect.y}
      width={rect.width}
      height={rect.height}
      flexDirection="column"
      borderStyle={dashboard.settings.traits.ascii ? 'classic' : 'double'}
      {...borderColour(dashboard, colour)}
    >
      <Box position="absolute" top={-1} left={1}>
        <Text bold {...textColour(dashboard, colour)}>{` ${title} `}</Text>
      </Box>
      {lines.map((line, row) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: a line is identified by its row
        <Line key={row} dashboard={dashboard} line={line} width={rect.width - 4} />
      ))}
    </Box>
  );
}

/** Lets keys confirm a plan or a question when the terminal has received it. */
function useDrawnConfirmation(dashboard: Dashboard): void {
  const { overlay } = dashboard;
  const confirmation = overlay?.kind === 'job' ? overlay.job.confirmation : null;
  const { waitUntilRenderFlush } = useApp();
  useEffect(() => {
    if (confirmation === null || confirmation.isDrawn) return;
    void waitUntilRenderFlush().then(() => {
      confirmation.isDrawn = true;
      dashboard.changed();
    });
  }, [dashboard, confirmation, waitUntilRenderFlush]);
}

interface LineProps {
  readonly dashboard: Dashboard;
  readonly line: OverlayLine;
  readonly width: number;
}

/** Padded to the border to cover what is below. */
function Line({ dashboard, line, width }: LineProps) {
  let room = width;
  const spans = (line.spans ?? [line]).map(({ text, style }, index, { length }) => {
    const shown = padEnd(startOf(text, room), index === length - 1 ? room : 0);
    room -= widthOf(shown);
    return (
      <Text
        // biome-ignore lint/suspicious/noArrayIndexKey: a span is identified by its place
        key={index}
        bold={style === 'strong' || style === 'command'}
        {...textColour(dashboard, meaningOf(style))}
      >
        {style === 'selected' ? inverted(shown) : shown}
      </Text>
    );
  });
  return <Text wrap="truncate"> {spans} </Text>;
}

/** Without colours ink inverts nothing, but the selection and the cursor must still be visible. */
function inverted(text: string): string {
  return `\x1b[7m${text}\x1b[27m`;
}

function meaningOf(style: Span['style']): Meaning | null {
  if (style === 'plain' || style === 'strong' || style === 'selected') return null;
  return style === 'command' ? 'warning' : style;
}

/** The rows above the header in which a demonstration says what happens. */
function CaptionRows({ dashboard }: { readonly dashboard: Dashboard }): ReactNode {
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
