/** Forms and jobs for the screen reader: one field at a time, and answers as lines. */

import type { Dashboard } from '../dashboard.ts';
import { formatCommand, ON } from './action.ts';
import { pressInForm } from './action-flow.ts';
import type { Form } from './form.ts';
import type { Job } from './job.ts';
import { jobTitle } from './job-lines.ts';

export function describeForm({
  action,
  focus,
  error,
  rows,
  showsAll,
  offersList,
  candidates,
  remark,
}: Form): string[] {
  const title = `${action.label}. An empty line keeps a value, - empties it, -- lists all options.`;
  if (focus === undefined) return [title];
  const { field, input } = focus;
  const options = rows.map((row) => `--${row.field.label}`).join(', ');
  const disks = candidates.map(
    ({ value, detail }, index) => `${index + 1}: ${value}, ${detail.trim()}.`,
  );
  const now =
    field.kind === 'switch'
      ? `Type yes or no; now ${input.text || 'no'}`
      : `Now ${input.text || 'empty'}`;
  return [
    title,
    ...(showsAll ? [`To go to an option, type it: ${options}.`] : []),
    ...(error === null ? [] : [`Error: ${error}.`]),
    ...(offersList ? disks : []),
    ...(remark === null ? [] : [`${remark}.`]),
    `${field.label}: ${field.help}. ${now}.`,
  ];
}

export function answerForm(dashboard: Dashboard, form: Form, line: string): void {
  const { field, input } = form.focus ?? {};
  if (line.startsWith('--')) {
    form.showsAll = true;
    form.moveTo(form.rows.find((row) => `--${row.field.label}` === line) ?? form.focus);
    dashboard.changed();
    return;
  }
  // The form of a setting starts with its key.
  const key = input?.text.endsWith('=') && !line.startsWith(input.text) ? input.text : '';
  const text = field?.kind === 'switch' ? (/^y/i.test(line) ? ON : '') : key + line;
  if (line !== '') form.type({ text: line === '-' ? '' : text });
  pressInForm(dashboard, form, 'enter');
}

export function describeJob(job: Job): string[] {
  const { action, stage, confirmation, progress, lines, name } = job;
  const [title, command] = [jobTitle(job), `$ ${formatCommand(action)}`];
  if (stage === 'planning') return ['Making the plan.'];
  if (confirmation?.question != null) {
    return [title, confirmation.question, command, ...lines, `Type ${name} to run it, or esc.`];
  }
  if (confirmation !== null)
    return [title, command, ...lines, 'Type y to run it, -- for options, or esc.'];
  // With the same first line, only new lines are printed.
  if (stage === 'running') {
    const percent = progress === null ? [] : [`${Math.floor(10 * progress.share) * 10} percent.`];
    return [command, 'It runs; esc stops it.', ...lines, ...percent];
  }
  const [next] = stage === 'done' ? action.next : [];
  return [
    command,
    ...lines,
    ...(job.advice.some((step) => step.command !== null) ? ['! takes the advised step.'] : []),
    `${title}. Enter ${next === undefined ? 'closes this' : `goes on to ${next[0]}`}.`,
  ];
}
