/**
 * Reads a table line as users have it: with the other lines of `dmsetup table` and a prompt, in the
 * command of a script, with the blanks of a web page, or from a kernel that had `block_on_error`
 * among the arguments of the log instead of the feature `handle_errors`.
 */
import { attempt, MirrorError } from '../../core/errors.ts';
import { type MirrorTable, parseTableLine } from './table-line.ts';

const PROMPT_LINE = /^\S*(?: \S*\])?[#$] (?:sudo )?dmsetup (?:table|status)\b.*$/gm;
const IN_QUOTES = /(?:^|\s|=)(["'`])((?:\S+: )?\d+ \d+ mirror [\s\S]*?)\1(?:\s|$)/g;
const BEFORE_NAMED_LINE = /\n(?=[ \t]*\S+: \d+ \d+ )/;
const TARGET = /^(?:\S+: )?\d+ \d+ (?:mirror|linear|striped|error|zero)\b/;
const OLD_LOG = /(\bmirror\s+(?:core|disk)\s+)([2-4])((?:\s+\S+){1,3}?)\s+block_on_error(?=\s)/;

/** A line that the kernel accepts is read as it is. Throws TABLE_MALFORMED. */
export function parsePastedTable(text: string): MirrorTable {
  const exact = attempt(() => parseTableLine(text));
  if (exact.ok) return exact.value;
  const plain = text.replaceAll(/[\u00a0\ufeff]|\\\r?\n/g, ' ').replaceAll(PROMPT_LINE, '');
  const line = chooseLine(unquote(plain).trim());
  refuseSeveralTargets(line);
  const current = line.replace(OLD_LOG, (_, start, count, rest) => `${start}${count - 1}${rest}`);
  const table = parseTableLine(current);
  return current === line ? table : { ...table, handleErrors: true };
}

/** LVM writes a target for each segment of a volume that was extended. */
function refuseSeveralTargets(table: string): void {
  const targets = table.split('\n').filter((line) => TARGET.test(line.trim()));
  if (targets.length < 2) return;
  const message = `the device has several targets (${targets.length}), but a mirror is one`;
  const hint = 'define a mirror for each line, with the start 0';
  throw new MirrorError('TABLE_MALFORMED', message, {}, hint);
}

function unquote(text: string): string {
  const [only, ...others] = text.matchAll(IN_QUOTES);
  return others.length === 0 ? (only?.[2] ?? text) : text;
}

const nameOf = (line: string): string => /^\S+:(?= )/.exec(line)?.[0] ?? '';

/** For a table without a mirror. If it has only one device, the parser says what is wrong with that. */
function refuseOtherDevices(lines: readonly string[]): void {
  const raid = lines.find((line) => /^\S+: \d+ \d+ raid raid1\s/.test(line));
  const count = new Set(lines.map(nameOf)).size;
  if (count < 2) return;
  const message = `none of the ${count} devices in the table is a dm-mirror`;
  if (raid === undefined)
    throw new MirrorError('TABLE_MALFORMED', message, {}, 'give a line whose target is mirror');
  const cause = `${message}; ${nameOf(raid).slice(0, -1)} is a raid1 volume`;
  const hint = 'deactivate it, then import its physical volumes: mirrorctl import NAME --lvm PV…';
  throw new MirrorError('TABLE_MALFORMED', cause, {}, hint);
}

/** All lines of the only device with a mirror, so that further targets of it are still refused. */
function chooseLine(text: string): string {
  const lines = text.split(BEFORE_NAMED_LINE).map((line) => line.trim());
  const mirrors = lines.filter((line) => /^(\S+: )?\d+ \d+ mirror\s/.test(line));
  const names = new Set(mirrors.map(nameOf));
  if (names.size === 0) {
    refuseOtherDevices(lines);
    return text;
  }
  if (names.size === 1) return lines.filter((line) => names.has(nameOf(line))).join('\n');
  const message = `the table has ${names.size} mirrors`;
  throw new MirrorError('TABLE_MALFORMED', message, {}, 'give the line of one of them');
}
