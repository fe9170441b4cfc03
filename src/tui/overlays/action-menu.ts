/** The menu of actions for the mirror and its legs, and the forms that ask for their arguments. */
import type { LegStatus, MirrorStatus } from '../../control/protocol/mirror-status.ts';
import type { Dashboard } from '../dashboard.ts';
import { baseName } from '../format-values.ts';
import { isOnline } from '../watch/mirror-watch.ts';
import type { MirrorAction } from './mirror-actions.ts';
import {
  activate,
  addLeg,
  checkLegs,
  clearLeg,
  createMirror,
  deactivate,
  failLeg,
  pauseOrResumeRecovery,
  removeLeg,
  repairFrom,
  replaceLeg,
} from './mirror-actions.ts';
import type { Form, MenuItem } from './overlay.ts';

export function openActionMenu(dashboard: Dashboard): void {
  const { status } = dashboard.watch.snapshot;
  const items = [
    ...(status === null ? [] : mirrorItems(dashboard, status)),
    formItem('Create a mirror', 'create NAME LEG LEG', CREATE_FORM),
  ].filter(({ command }) => isAvailable(dashboard, command));
  dashboard.showOverlay({ kind: 'menu', title: 'Actions', items, selected: 0 });
}

function isAvailable({ settings }: Dashboard, command: string): boolean {
  const [first = '', second = ''] = command.split(' ');
  const { directory } = settings;
  return directory !== null && (directory.knows(`${first} ${second}`) || directory.knows(first));
}

function mirrorItems(dashboard: Dashboard, status: MirrorStatus): readonly MenuItem[] {
  const { name, legs, recovery } = status;
  if (dashboard.watch.snapshot.connection === 'failed') {
    return [actionItem(`Activate ${name}`, activate(name), showMirror(name))];
  }
  const canPause = recovery.active || recovery.paused;
  return [
    ...legs.flatMap((leg) => repairItems(status, leg)),
    ...(canPause
      ? [
          actionItem(
            recovery.paused ? 'Resume recovery' : 'Pause recovery',
            pauseOrResumeRecovery(status),
          ),
        ]
      : []),
    actionItem(checkLabel(status), checkLegs(status)),
    ...legs.flatMap((leg) => legItems(status, leg)),
    formItem(
      'Add a leg',
      `leg add ${name} PATH`,
      legForm(`Add a leg to ${name}`, status, (path) => addLeg(status, path)),
    ),
    // Without a process, the daemon of another machine has answered.
    ...(status.pid === null ? [] : [actionItem(`Deactivate ${name}`, deactivate(status))]),
  ];
}

function checkLabel({ check }: MirrorStatus): string {
  if (check?.state === 'running') return 'Pause the check';
  return check?.state === 'paused' ? 'Resume the check' : 'Check the legs';
}

/** Actions that solve a problem of a leg; they are at the top of the menu. */
function repairItems(status: MirrorStatus, leg: LegStatus): MenuItem[] {
  const file = baseName(leg.path);
  const repair =
    (status.mismatchedRegions ?? 0) > 0 && isOnline(leg)
      ? [actionItem(`Repair from ${file}`, repairFrom(status, leg))]
      : [];
  if (isOnline(leg) && leg.letter === 'A') return repair;
  return [actionItem(`Bring ${file} back online`, clearLeg(status, leg)), ...repair];
}

function legItems(status: MirrorStatus, leg: LegStatus): MenuItem[] {
  const { name, legs } = status;
  const file = baseName(leg.path);
  return [
    ...(isOnline(leg) ? [actionItem(`Take ${file} offline`, failLeg(status, leg))] : []),
    formItem(
      `Replace ${file}`,
      `leg replace ${name} ${leg.index} PATH`,
      legForm(`Replace ${file}`, status, (path) => replaceLeg(status, leg, path)),
    ),
    ...(legs.length > 2 ? [actionItem(`Remove ${file}`, removeLeg(status, leg))] : []),
  ];
}

function actionItem(
  label: string,
  action: MirrorAction,
  onSuccess?: (dashboard: Dashboard) => void,
): MenuItem {
  return {
    label,
    command: action.args.join(' '),
    run: (dashboard) => dashboard.confirm(action, onSuccess),
  };
}

function formItem(label: string, command: string, form: Form): MenuItem {
  return { label, command, run: (dashboard) => openForm(dashboard, form) };
}

export function openForm(dashboard: Dashboard, form: Form): void {
  dashboard.showOverlay({ kind: 'form', form, values: [], text: '', devices: null });
  const { deviceBytes } = form.fields.find((field) => field.deviceBytes !== undefined) ?? {};
  if (deviceBytes !== undefined) void listDevices(dashboard, form, deviceBytes);
}

/** Looking at many disks takes seconds, so the form is open meanwhile. */
async function listDevices(dashboard: Dashboard, form: Form, sizeBytes: number): Promise<void> {
  const devices = await dashboard.settings.directory?.devices(sizeBytes);
  const { overlay } = dashboard;
  if (devices === undefined || overlay?.kind !== 'form' || overlay.form !== form) return;
  dashboard.showOverlay({ ...overlay, devices });
}

function legForm(
  title: string,
  { sizeBytes }: MirrorStatus,
  action: (path: string) => MirrorAction,
): Form {
  return {
    title,
    fields: [
      {
        label: 'leg',
        hint: 'a number or a path; its contents will be lost',
        deviceBytes: sizeBytes,
      },
    ],
    submit: (dashboard, [path = '']) => dashboard.confirm(action(path)),
  };
}

const showMirror = (name: string) => (dashboard: Dashboard) => {
  const source = dashboard.settings.directory?.source(name);
  if (source !== undefined) dashboard.showMirror(source);
};

/** Creates a mirror, then activates it and shows it. */
export const CREATE_FORM: Form = {
  title: 'Create a mirror',
  fields: [
    { label: 'name', hint: 'letters, digits, - and _' },
    {
      label: 'legs',
      hint: 'two or more numbers or paths; the data of the first is kept',
      deviceBytes: 1,
    },
    { label: 'size', hint: 'as 1G, to create files that do not exist; empty: size of the legs' },
  ],
  submit: (dashboard, [name = '', legs = '', size = '']) => {
    const action = createMirror(name, legs.split(/\s+/).filter(Boolean), size);
    dashboard.confirm(action, () => dashboard.confirm(activate(name), showMirror(name)));
  },
};

export function openThrottleForm(dashboard: Dashboard): void {
  const { name } = dashboard.watch.source;
  openForm(dashboard, {
    title: 'Throttle recovery',
    fields: [{ label: 'limit', hint: '25% of the time, or 100MiB per second; empty: no limit' }],
    submit: (_, [limit = '']) => {
      const args = ['recovery', 'throttle', name, ...(limit === '' ? [] : [limit])];
      dashboard.confirm({
        title: 'Throttle recovery?',
        args,
        consequences: [],
        confirmation: null,
      });
    },
  });
}
