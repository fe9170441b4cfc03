/** The dashboard's commands, from which follow the keys, the help, the key bar and `:`. */

import { openAction, openUsual } from '../actions/action-flow.ts';
import { advisedActions } from '../actions/advised-actions.ts';
import { jobTitle } from '../actions/job-lines.ts';
import type { Dashboard } from '../dashboard.ts';
import { formatSentence } from '../format-values.ts';
import { fittingActions, openActionMenu, openSettingsMenu } from '../overlays/menus.ts';
import { quit } from '../overlays/quit-questions.ts';
import { REGION_APPEARANCES, type RegionAppearance } from '../watch/region-states.ts';

export interface KeyCommand {
  /** As typed after `:`. */
  readonly name: string;
  /** Key names; the first two are shown. */
  readonly keys: readonly string[];
  /** The word in the key bar; null: the key is not shown there. */
  readonly label: string | null;
  readonly help: string;
  /** Not available with --read-only, for recordings and for logs. */
  readonly changesMirror?: true;
  /** Optional argument after the name, as the help shows it. */
  readonly argument?: string;
  /** `argument`: '' if there is none. */
  readonly run: (dashboard: Dashboard, argument: string) => void;
}

const indexesOf = (...appearances: RegionAppearance[]) =>
  appearances.map((appearance) => REGION_APPEARANCES.indexOf(appearance));
const NOT_IN_SYNC = indexesOf('nosync', 'recovering', 'legOffline', 'mismatch', 'damaged');

export const KEY_COMMANDS: readonly KeyCommand[] = [
  on('help', ['?'], 'help', 'show the keys; type to search them', (dashboard) =>
    dashboard.showOverlay({ kind: 'help', text: '', scroll: 0 }),
  ),
  on('quit', ['q', 'ctrl+c'], 'quit', 'close the dashboard; the mirror stays active', quit),
  on('jobs', ['J'], 'jobs', 'show the commands in the background', showJobs),
  forMirror(
    'advice',
    ['!'],
    'advice',
    'take the advised step, or activate the mirror',
    (dashboard) => {
      const [action] = fittingActions(dashboard);
      if (action !== undefined && advisedActions(dashboard).length > 0)
        openAction(dashboard, action);
      else showProblem(dashboard);
    },
  ),
  forMirror(
    'actions',
    ['a'],
    'actions',
    'list what fits; type to search all commands',
    openActionMenu,
  ),
  on('machines', ['C'], 'machines', 'show the machines, and their marks in the map', (dashboard) =>
    dashboard.showMachines(!dashboard.showsMachines),
  ),
  forMirror('move', ['R'], null, 'move the mirror to a standby', (dashboard) =>
    openUsual(dashboard, 'move'),
  ),
  unfreezing(
    'history',
    ['L'],
    'history',
    'list the recorded states of the dirty log',
    (dashboard) => openUsual(dashboard, 'log history'),
  ),
  unfreezing('verify', ['V'], 'verify', 'check the dirty log for damage', (dashboard) =>
    openUsual(dashboard, 'log verify'),
  ),
  unfreezing('mirrors', ['M'], 'mirrors', 'show the overview of all mirrors', (dashboard) =>
    dashboard.showOverview(true),
  ),
  on('leg', ['i'], 'leg', 'select the next leg or spare, for the actions', (dashboard) =>
    dashboard.selectLeg(dashboard.selectedRow + 1),
  ),
  unfreezing('settings', ['S'], 'settings', 'list the settings of the mirror', (dashboard) => {
    void openSettingsMenu(dashboard);
  }),
  on('problem', ['w'], null, 'show what is wrong and what to do, in full', showProblem),
  onMap('zoom in', ['+', '='], 'zoom', 'show fewer regions, around the cursor', ({ map }) =>
    map.zoom(4),
  ),
  onMap('zoom out', ['-', '_'], null, 'show more regions', ({ map }) => map.zoom(1 / 4)),
  onMap('whole', ['0'], null, 'show the whole mirror', ({ map }) => map.showWhole()),
  onMap('left', ['left', 'h'], null, 'move the cursor left', ({ map }) => map.moveCursor(-1, 0)),
  onMap('right', ['right', 'l'], null, 'move the cursor right', ({ map }) => map.moveCursor(1, 0)),
  onMap('up', ['up', 'k'], null, 'move the cursor up', ({ map }) => map.moveCursor(0, -1)),
  onMap('down', ['down', 'j'], null, 'move the cursor down', ({ map }) => map.moveCursor(0, 1)),
  onMap('back', ['[', 'pageup'], null, 'scroll the map back', ({ map }) => map.pan(-0.5)),
  onMap('forward', [']', 'pagedown'], null, 'scroll the map forward', ({ map }) => map.pan(0.5)),
  onMap('next', ['n'], 'next', 'go to the next region that is not in sync', (dashboard) =>
    findRegion(dashboard, 1, NOT_IN_SYNC, 'every region is in sync'),
  ),
  onMap('previous', ['N'], null, 'go to the previous region that is not in sync', (dashboard) =>
    findRegion(dashboard, -1, NOT_IN_SYNC, 'every region is in sync'),
  ),
  onMap('next dirty', ['d'], null, 'go to the next dirty region', (dashboard) =>
    findRegion(dashboard, 1, indexesOf('dirty', 'writing'), 'no region is dirty'),
  ),
  onMap('next damage', ['D'], null, 'go to the next damaged or healed region', (dashboard) =>
    findRegion(dashboard, 1, indexesOf('damaged', 'healed'), 'no region is damaged or healed'),
  ),
  onMap('head', ['H'], null, 'go to the position of the resync or check', ({ map }) =>
    map.setCursor(map.canvas.head),
  ),
  onMap('go', ['g'], 'go', 'go to a region by number or @OFFSET', (dashboard) =>
    dashboard.showOverlay({ kind: 'goto', text: '' }),
  ),
  onMap('view', ['v'], 'view', 'show states, legs out of sync, or machines', (dashboard) => {
    const third = dashboard.watch.machines.canRead ? 'machines' : 'states';
    const next = { states: 'missing', missing: third, machines: 'states' } as const;
    dashboard.showContent(next[dashboard.map.content]);
  }),
  onMap('order', ['o'], null, 'show regions in rows or on a Hilbert curve', ({ map }) => {
    map.order = map.order === 'linear' ? 'hilbert' : 'linear';
    map.redraw();
  }),
  on('large', ['z'], null, 'hide or show the panels', (dashboard) =>
    dashboard.togglePanels('none'),
  ),
  on('panel', ['tab'], 'panel', 'focus the next panel', (dashboard) => dashboard.focusNextPanel(1)),
  on('panel back', ['shift+tab'], null, 'focus the previous panel', (dashboard) =>
    dashboard.focusNextPanel(-1),
  ),
  on('enlarge', ['enter'], null, 'enlarge the focused panel, or show all', (dashboard) =>
    dashboard.togglePanels('focused'),
  ),
  on('scroll up', ['shift+up', '{'], null, 'scroll the focused panel up', (dashboard) =>
    dashboard.scroll(dashboard.focusedPanel, -1),
  ),
  on('scroll down', ['shift+down', '}'], null, 'scroll the focused panel down', (dashboard) =>
    dashboard.scroll(dashboard.focusedPanel, 1),
  ),
  on('filter', ['/'], null, 'show only events that contain a text', (dashboard) =>
    dashboard.showOverlay({ kind: 'filter', text: dashboard.eventFilter }),
  ),
  on('freeze', ['f', ' '], 'freeze', 'stop or resume updating the screen', (dashboard) => {
    // Before the engine has answered there is nothing to show.
    const hasStatus = dashboard.watch.snapshot.status !== null;
    dashboard.setFrozen(hasStatus && !dashboard.watch.isFrozen);
  }),
  on('theme', ['t'], null, 'select the next theme: dark, light, safe', (dashboard) => {
    dashboard.selectNextTheme();
    dashboard.showMessage(`theme: ${dashboard.map.theme.name}`);
  }),
  on('mouse', ['m'], null, 'disable or enable the mouse', (dashboard) => {
    dashboard.isMouseOn = !dashboard.isMouseOn;
    dashboard.callbacks.setMouse(dashboard.isMouseOn);
    dashboard.showMessage(`mouse ${dashboard.isMouseOn ? 'enabled' : 'disabled'}`);
  }),
  on('slow', ['s'], null, 'send less output, for slow connections', (dashboard) =>
    dashboard.setSlow(!dashboard.map.isSlow),
  ),
  on('charts', ['c'], 'charts', 'open the wallboard; q returns', ({ callbacks }) =>
    callbacks.openWallboard(),
  ),
  {
    ...on('export', ['e'], null, 'write the screen to a file', (dashboard, argument) => {
      void dashboard.exportScreen(argument === '' ? newFileName(dashboard) : argument);
    }),
    argument: 'FILE.svg|png|txt',
  },
  on('suspend', ['ctrl+z'], null, 'return to the shell; fg resumes', ({ callbacks }) =>
    callbacks.suspend(),
  ),
  on('command', [':'], null, 'run one of these commands by name', (dashboard) =>
    dashboard.showOverlay({ kind: 'command', text: '' }),
  ),
  forMirror('pause', ['p'], 'pause', 'pause or resume recovery', (dashboard) => {
    const isPaused = dashboard.watch.snapshot.status?.recovery.paused;
    openUsual(dashboard, isPaused ? 'recovery resume' : 'recovery pause');
  }),
  forMirror('throttle', ['T'], null, 'limit the speed of recovery', (dashboard) =>
    openUsual(dashboard, 'recovery throttle'),
  ),
  forMirror('less', ['<'], null, 'reduce the time for recovery by 10 %', (dashboard) =>
    moveSlider(dashboard, -10),
  ),
  forMirror('more', ['>'], null, 'increase the time for recovery by 10 %', (dashboard) =>
    moveSlider(dashboard, 10),
  ),
  forMirror('deactivate', ['X'], null, 'deactivate the mirror', (dashboard) =>
    openUsual(dashboard, 'deactivate'),
  ),
];

/** The overview has these keys, and some of the others for the selected mirror. */
export const OVERVIEW_COMMANDS: readonly KeyCommand[] = [
  on('open', ['enter'], 'open', 'open the selected mirror', ({ overview }) => overview?.open()),
  on('up', ['up', 'k'], null, 'select the previous mirror', ({ overview }) => overview?.move(-1)),
  on('down', ['down', 'j'], null, 'select the next mirror', ({ overview }) => overview?.move(1)),
  on('back', ['pageup'], null, 'go one page up', ({ overview }) => overview?.turnPage(-1)),
  on('forward', ['pagedown'], null, 'go one page down', ({ overview }) => overview?.turnPage(1)),
  forMirror('create', ['c'], 'create', 'create a mirror', (dashboard) =>
    openUsual(dashboard, 'create'),
  ),
];

const IN_OVERVIEW = /^(help|quit|jobs|actions|theme|mouse|export|suspend|command)$/;
const WITH_STATUS = /^(advice|problem|settings)$/;

function commandsOfScreen({ overview, watch }: Dashboard): readonly KeyCommand[] {
  if (overview === null) {
    return KEY_COMMANDS.filter(
      ({ name }) => watch.source.name !== '' || WITHOUT_MIRROR.includes(name),
    );
  }
  const hasAnswered = watch.snapshot.connection !== 'connecting';
  const isShared = ({ name }: KeyCommand): boolean =>
    IN_OVERVIEW.test(name) || (hasAnswered && WITH_STATUS.test(name));
  return [...OVERVIEW_COMMANDS, ...KEY_COMMANDS.filter(isShared)];
}

const WITHOUT_MIRROR = ['help', 'quit', 'jobs', 'actions', 'mirrors', 'theme', 'mouse', 'suspend'];

/** Returns the commands that apply to what the dashboard shows. */
export function availableCommands(dashboard: Dashboard): readonly KeyCommand[] {
  const { canChangeMirror, settings, watch } = dashboard;
  const isLive = watch.source.kind === 'live';
  const isAvailable: Readonly<Record<string, boolean>> = {
    mirrors: settings.directory !== null && isLive,
    settings: settings.directory !== null && isLive,
    history: settings.directory !== null && isLive,
    verify: settings.directory !== null && isLive,
    charts: isLive,
    machines: dashboard.panels.includes('machines'),
    move: dashboard.panels.includes('machines'),
    leg: canChangeMirror,
  };
  return commandsOfScreen(dashboard).filter(
    ({ changesMirror, name }) =>
      (canChangeMirror || changesMirror !== true) && isAvailable[name] !== false,
  );
}

export function runKey(dashboard: Dashboard, key: string): void {
  const command = commandsOfScreen(dashboard).find(({ keys }) => keys.includes(key));
  if (command === undefined) return;
  if (availableCommands(dashboard).includes(command)) command.run(dashboard, '');
  else if (command.changesMirror && dashboard.settings.readOnly) {
    dashboard.showMessage('this dashboard is read-only', true);
  }
}

/** Returns commands whose names start with `text`, then those that contain it. */
export function findCommands(dashboard: Dashboard, text: string): readonly KeyCommand[] {
  const commands = availableCommands(dashboard);
  const withArgument = commands.filter(
    ({ name, argument }) => argument !== undefined && text.startsWith(`${name} `),
  );
  if (withArgument.length > 0) return withArgument;
  const starting = commands.filter(({ name }) => name.startsWith(text));
  const containing = commands.filter(({ name }) => !name.startsWith(text) && name.includes(text));
  return [...starting, ...containing];
}

export function formatCommandHelp({ keys, name, help, argument }: KeyCommand): string {
  const shown = keys.slice(0, 2).map((key) => (key === ' ' ? 'space' : key));
  const text = argument === undefined ? help : `${help}: ${argument}`;
  return `${shown.join(' ').padEnd(12)} ${name.padEnd(11)} ${text}`;
}

function newFileName({ watch }: Dashboard): string {
  const name = watch.source.name.replaceAll(/[^\w.-]+/g, '-').replace(/^-+/, '');
  const time = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, '');
  return `mirrorctl-${name}-${time}.svg`;
}

function showJobs(dashboard: Dashboard): void {
  const items = [...dashboard.jobs].map((overlay) => ({
    label: jobTitle(overlay.job),
    run: () => dashboard.showOverlay(overlay),
  }));
  if (items.length === 0) dashboard.showMessage('no command is in the background');
  else if (items.length === 1) items[0]?.run();
  else dashboard.showOverlay({ kind: 'menu', title: 'Commands', items, selected: 0, text: '' });
}

function showProblem(dashboard: Dashboard): void {
  const { connectionError, status } = dashboard.watch.snapshot;
  const problem = connectionError?.message ?? status?.attention.status ?? '';
  const advice = connectionError
    ? [connectionError.hint]
    : (status?.advice.map(({ text }) => text) ?? []);
  const answer = connectionError ? '' : (status?.verdict.text ?? '');
  const cause = formatSentence(problem, status);
  const paragraphs = [answer, cause, ...advice].filter(Boolean);
  if (problem === '') dashboard.showMessage('nothing is wrong');
  else dashboard.showOverlay({ kind: 'text', title: 'What is wrong', paragraphs });
}

function moveSlider(dashboard: Dashboard, percent: number): void {
  const { status } = dashboard.watch.snapshot;
  if (status !== null) dashboard.slider.move(status, percent);
  dashboard.changed();
}

function findRegion(
  dashboard: Dashboard,
  step: 1 | -1,
  appearances: readonly number[],
  messageIfNone: string,
): void {
  if (!dashboard.map.findNext(step, appearances)) dashboard.showMessage(messageIfNone);
}

function on(
  name: string,
  keys: readonly string[],
  label: string | null,
  help: string,
  run: KeyCommand['run'],
): KeyCommand {
  return { name, keys, label, help, run };
}

/** A command for the map; it also updates the rows above the map. */
function onMap(...[name, keys, label, help, run]: Parameters<typeof on>): KeyCommand {
  return on(name, keys, label, help, (dashboard, argument) => {
    run(dashboard, argument);
    dashboard.changed();
  });
}

/** A command whose output shows the present state, so it ends a frozen screen. */
function unfreezing(...[name, keys, label, help, run]: Parameters<typeof on>): KeyCommand {
  return on(name, keys, label, help, (dashboard, argument) => {
    dashboard.setFrozen(false);
    run(dashboard, argument);
  });
}

/** A command that changes the mirror. */
function forMirror(...args: Parameters<typeof on>): KeyCommand {
  return { ...unfreezing(...args), changesMirror: true };
}
