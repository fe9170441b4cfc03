/** Leads an action from its form through its plan to its result, and on to the next step. */

import { attempt } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import type { Dashboard } from '../dashboard.ts';
import { formatSentence } from '../format-values.ts';
import { dialogSize } from '../overlays/dialog-lines.ts';
import type { OverlayOf } from '../overlays/overlay.ts';
import { afterKey } from '../overlays/text-input.ts';
import { NO_MIRROR } from '../state-directory.ts';
import { type Action, mirrorOf, withKnownValues, wordsOf } from './action.ts';
import { remedyOf } from './advised-actions.ts';
import { Form } from './form.ts';
import { Job } from './job.ts';
import { viewOf } from './job-lines.ts';

/** Opens a command with its usual fields, for the mirror that is shown. */
export function openUsual(dashboard: Dashboard, name: string, next?: Action['next']): void {
  const all = dashboard.settings.directory?.commands.all(dashboard.watch.source.name);
  const action = all?.find(({ command }) => command === name);
  if (action !== undefined) openAction(dashboard, { ...action, next: next ?? action.next });
}

export function openAction(dashboard: Dashboard, action: Action): void {
  if (action.changes && !dashboard.canChangeMirror) return;
  if (action.fields.some(({ isUsual }) => isUsual)) openForm(dashboard, action);
  else startJob(dashboard, action, null);
}

function openForm(dashboard: Dashboard, action: Action): void {
  const { directory } = dashboard.settings;
  const { status } = dashboard.watch.snapshot;
  if (directory === null) return;
  const bytesMin = status !== null && status.name === mirrorOf(action) ? status.sizeBytes : 1;
  const form = new Form(withKnownValues(action, status), directory, bytesMin, () =>
    dashboard.changed(),
  );
  dashboard.showOverlay({ kind: 'form', form });
}

export function pressInForm(dashboard: Dashboard, form: Form, key: string): void {
  // The command was typed in the shell, and there is no mirror to return to.
  const isOnlyTask =
    dashboard.settings.firstCommand !== undefined && dashboard.watch.source.name === '';
  if (key === 'escape' && isOnlyTask) dashboard.callbacks.quit();
  else if (key === 'escape') dashboard.showOverlay(null);
  else if (key !== 'enter') form.press(key);
  else if (form.enter()) startJob(dashboard, form.action, form);
  dashboard.changed();
}

function startJob(dashboard: Dashboard, action: Action, form: Form | null): void {
  const { directory } = dashboard.settings;
  if (directory === null) return;
  const job: Job = new Job(action, {
    directory,
    name: mirrorOf(action) ?? (dashboard.watch.source.name || 'yes'),
    columns: dialogSize(dashboard.layout).width,
    onChange: () => dashboard.changed(),
    onEnd: () => showEnd(dashboard, overlay),
  });
  const overlay = { kind: 'job', job, form } as const;
  dashboard.jobs.add(overlay);
  void (action.changes ? job.plan() : job.run());
  dashboard.showOverlay(overlay);
}

function showEnd(dashboard: Dashboard, overlay: OverlayOf<'job'>): void {
  const { job } = overlay;
  if (job.stage === 'done' && job.action.changes) followMirror(dashboard, job.action);
  const shown = dashboard.overlay;
  if (shown === overlay) showResult(dashboard, overlay);
  // Even a short result stays open then, and takes the key that was meant for the question.
  else if (shown?.kind === 'choice' && shown.about === job) dashboard.showOverlay(overlay);
}

/** A refusal leads back to the form, and a result of one line needs no dialog. */
function showResult(dashboard: Dashboard, overlay: OverlayOf<'job'>): void {
  const { job, form } = overlay;
  const { action, stage, lines, error } = job;
  const last = printable(lines.at(-1) ?? '');
  const short = formatSentence(last, dashboard.watch.snapshot.status);
  const isShort = action.changes && lines.length === 1 && short.length < dashboard.layout.columns;
  if (stage === 'refused' && form !== null && error !== null && isForForm(dashboard, job, form)) {
    edit(dashboard, overlay);
    form.refuse(error);
  }
  if (stage !== 'done') return;
  if (action.next.length > 0) showMirrorOf(dashboard, action);
  else if (isShort) {
    close(dashboard, overlay);
    dashboard.showMessage(short);
  }
}

/** True unless the error advises a step that the fields of the form cannot take. */
function isForForm(dashboard: Dashboard, job: Job, form: Form): boolean {
  const remedy = remedyOf(dashboard, job);
  if (remedy === undefined) return true;
  const open = remedy.fields.filter(({ isUsual }) => isUsual).map(({ key }) => key);
  return (
    remedy.command === job.action.command && form.rows.some(({ field }) => open.includes(field.key))
  );
}

function showMirrorOf(dashboard: Dashboard, action: Action): void {
  const { directory } = dashboard.settings;
  const name = mirrorOf(action);
  if (directory === null || name === undefined || name === dashboard.watch.source.name) return;
  dashboard.showMirror(directory.source(name));
  dashboard.showOverview(false);
}

/** If a command has renamed or removed the mirror, shows it under its new name, or the others. */
function followMirror(dashboard: Dashboard, done: Action): void {
  const { directory } = dashboard.settings;
  const { name } = dashboard.watch.source;
  if (directory === null || name === '') return;
  const names = attempt(() => directory.names());
  if (!names.ok || names.value.includes(name)) return;
  const renamed = names.value.find((other) => wordsOf(done).includes(`name=${other}`));
  dashboard.showMirror(renamed === undefined ? NO_MIRROR : directory.source(renamed));
  const showsOthers = renamed === undefined || dashboard.overview !== null;
  dashboard.showOverview(showsOthers && names.value.length > 0);
}

export function pressInJob(dashboard: Dashboard, overlay: OverlayOf<'job'>, key: string): void {
  const { job } = overlay;
  const { first, height, canConfirm } = viewOf(job, dialogSize(dashboard.layout));
  const step = { up: -1, down: 1, pageup: -height, pagedown: height }[key];
  const hasStarted = job.stage === 'running' || job.stage === 'asking';
  const cancels = ['escape', 'ctrl+c'].includes(key);
  if (cancels && hasStarted) stop(dashboard, overlay);
  else if (cancels) close(dashboard, overlay);
  else if (key === 'J' && job.stage === 'running') dashboard.showOverlay(null);
  else if (key === 'ctrl+o' && !hasStarted) edit(dashboard, overlay);
  else if (step !== undefined) job.scroll = Math.max(0, first + step);
  else if (job.hasEnded) pressInResult(dashboard, overlay, key);
  else if (canConfirm) pressInConfirmation(dashboard, overlay, key);
  dashboard.changed();
}

/** A second Esc or Ctrl-C answers the question with no, so that repeating a key stops nothing. */
function stop(dashboard: Dashboard, overlay: OverlayOf<'job'>): void {
  const { job } = overlay;
  const { halfDone } = job;
  const back = (): void => dashboard.showOverlay(overlay);
  const run = (): void => {
    job.cancel();
    back();
  };
  if (halfDone === null) job.cancel();
  else {
    dashboard.showOverlay({
      kind: 'choice',
      title: `${job.action.label}: stop it half done?`,
      about: job,
      paragraphs: [halfDone],
      choices: [{ keys: ['s'], label: 'stop it now', run }],
      otherwise: { label: 'let it finish', run: back },
    });
  }
}

function pressInConfirmation(dashboard: Dashboard, overlay: OverlayOf<'job'>, key: string): void {
  const { job } = overlay;
  const { confirmation } = job;
  if (confirmation === null) return;
  if (confirmation.question === null) {
    if (key === 'y') job.confirm();
    else if (key === 'n' || key === 'q') close(dashboard, overlay);
  } else if (key !== 'enter') confirmation.input = afterKey(confirmation.input, key);
  else if (confirmation.input.text === job.name) job.confirm();
}

function pressInResult(dashboard: Dashboard, overlay: OverlayOf<'job'>, key: string): void {
  const { job } = overlay;
  if (key === 'home' || key === 'end') job.scroll = key === 'home' ? 0 : Infinity;
  const advised = key === '!' ? remedyOf(dashboard, job) : undefined;
  if (key === 'enter' || key === 'q' || advised) close(dashboard, overlay);
  if (advised) openAction(dashboard, advised);
  if (key === 'enter' && job.stage === 'done') openNext(dashboard, job.action);
}

function openNext(dashboard: Dashboard, done: Action): void {
  const [next, ...later] = done.next;
  if (next === undefined) return;
  showMirrorOf(dashboard, done);
  const action = dashboard.settings.directory?.commands.read(next);
  if (action && next.length === 1) openUsual(dashboard, action.command, later);
  else if (action) openAction(dashboard, { ...action, next: later });
}

/** Not in a read-only dashboard, because flags can make any command write. */
function edit(dashboard: Dashboard, overlay: OverlayOf<'job'>): void {
  const { job, form } = overlay;
  if (!dashboard.canChangeMirror) return;
  close(dashboard, overlay);
  if (form === null) openForm(dashboard, job.action);
  else {
    dashboard.showOverlay({ kind: 'form', form });
    form.moveTo(form.focus);
  }
}

function close(dashboard: Dashboard, overlay: OverlayOf<'job'>): void {
  overlay.job.cancel();
  dashboard.jobs.delete(overlay);
  dashboard.showOverlay(null);
}
