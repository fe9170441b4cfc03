/** Makes a mail of an alert, for `sendmail`: headers without the recipient, and a body that stands alone. */

import { type Advice, formatStep } from '../../core/advice.ts';
import { printable } from '../../core/printable.ts';
import type { LegPlace } from '../../schema/definition.ts';
import type { EngineEvent } from '../../schema/event.ts';
import { withShortNames } from '../../schema/leg-names.ts';
import { partsOfAlert, subjectOfAlert } from '../../upgrade/stored-alert.ts';

/** Of a line, without its end (RFC 5322, 2.1.1). */
const LINE_BYTES_MAX = 998;
/** So many code points are at most 48 characters of base64, which keeps a line below 76 (RFC 2047, 2). */
const ENCODED_WORD_LENGTH = 9;
/** Linux refuses a variable of 128 KiB, and a character may take four bytes of base64. */
const PART_LENGTH_MAX = 5000;

/** Each of the `steps` of the advice gets a line, so that a command can be copied. */
export function formatMail(
  mirror: string,
  { at, text, fields }: Omit<EngineEvent, 'number'>,
  steps?: Advice,
  legs: readonly LegPlace[] = [],
): string {
  const named = (prose: string | number): string => withShortNames(String(prose), legs);
  const { cause = '', action = '', undelivered = '', host = '' } = fields;
  // A test has none.
  const { verdict = '' } = fields;
  const answer = verdict === '' ? [] : [shortened(verdict)];
  const { head } = partsOfAlert({ text, fields });
  // A step without commands may be a hint whose text contains one, and its paths must stay whole.
  const lines = steps?.map((way) =>
    formatStep(way.commands.length === 0 ? way : { ...way, sentence: named(way.sentence) }),
  );
  const ways = indented((lines ?? [action]).map(shortened));
  const body = [
    ...answer,
    `${head}, at ${at}:`,
    indented([shortened(named(cause))]),
    ...(action === '' ? [] : ['What to do:', ways.slice(0, PART_LENGTH_MAX)]),
    ...(undelivered === ''
      ? []
      : ['Earlier alerts that were not delivered:', indented(named(undelivered).split('\n'))]),
    `To see the current state, on ${printable(String(host))}:`,
    `  mirrorctl status ${mirror}\n  mirrorctl events ${mirror}\n`,
  ].join('\n\n');
  const fits = body.split('\n').every((line) => Buffer.byteLength(line) <= LINE_BYTES_MAX);
  return [
    `Subject: ${formatSubject(subjectOfAlert({ text, fields }))}`,
    'Auto-Submitted: auto-generated',
    'MIME-Version: 1.0',
    'Content-Type: text/plain; charset=UTF-8',
    `Content-Transfer-Encoding: ${fits ? '8bit' : 'base64'}`,
    '',
    fits ? body : base64(body).replaceAll(/.{1,76}/g, '$&\n'),
  ].join('\n');
}

const indented = (lines: readonly string[]): string => lines.map((line) => `  ${line}`).join('\n');
const shortened = (text: string | number): string =>
  printable(String(text)).slice(0, PART_LENGTH_MAX);

/** A mail program would decode `=?…?=` in a path, so that is encoded, too. */
function formatSubject(subject: string): string {
  if (/^[ -~]*$/.test(subject) && !subject.includes('=?')) return subject;
  const words = subject.match(new RegExp(`.{1,${ENCODED_WORD_LENGTH}}`, 'gsu')) ?? [];
  return words.map((word) => `=?UTF-8?B?${base64(word)}?=`).join('\n ');
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');
