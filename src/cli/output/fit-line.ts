/**
 * Breaks a line of output for the width of a terminal:
 *
 *   prose        at blanks, with a hanging indent
 *   table rows   between cells; the last cell is wrapped in its column, if that is wide enough
 *   commands     never: one that does not fit moves to a line of its own, which can be pasted
 */

import { widthOf } from '../../core/text-width.ts';

/** Other programs that advice names. Further ones are recognized by an option or a path after their name. */
const PROGRAMS = [
  ...['sudo', 'systemctl', 'journalctl', 'apt', 'env', 'echo', 'kill', 'chown', 'dd'],
  ...[
    'mv',
    'rm',
    'fusermount3',
    'cp',
    'sed',
    'truncate',
    'mount',
    'umount',
    'swapoff',
    'modprobe',
    'ssh',
    'etcdctl',
  ],
  ...['blockdev', 'losetup', 'sfdisk', 'growpart', 'wipefs', 'mdadm', 'dmsetup', 'ddrescue'],
  ...['lvchange', 'lvconvert'],
  ...['btrfs', 'e2fsck', 'resize2fs', 'ntfsresize', 'ntfsfix', 'pvresize', 'fsfreeze', 'fstrim'],
  ...['mkfs\\.\\w+', 'qemu-img', 'nbdcopy', 'nbdinfo', 'scp', 'sed', 'ewfmount', 'mkdir'],
].join('|');

/** After these words, mirrorctl is the subject of a sentence: "mirrorctl keeps", "mirrorctl cannot". */
const VERB = String.raw`(?:can|cannot|will|and|or|\w+s(?<!status|regions|events))\b`;
const OWN_PROGRAM = `(?:sudo )?mirrorctl (?!${VERB})[a-z-]`;
const OTHER_PROGRAM = String.raw`(?:${PROGRAMS}) |[a-z][\w.-]* (?:--?[a-z]|/dev/\S+(?:$|;| &&))`;
/** After the indent, a prompt, a colon or a cell. */
const CLAUSE = String.raw`(?<=^ *|^ *\S*\$ |: +|  )`;
/** Up to a semicolon outside of quotes, or to the next cell. */
const ARGUMENTS = String.raw`(?:'[^']*'|"[^"]*"|\\.|(?!  |, then)[^;])*`;
const COMMAND = `(?:(?=${OWN_PROGRAM})|${CLAUSE}(?=${OTHER_PROGRAM}))${ARGUMENTS}`;
/** What stays together, with the blanks before it. */
const PIECE = new RegExp(String.raw`( *)((?:${COMMAND}|\x60[^\x60]*\x60|'[^']*'|\S)\S*)`, 'gy');

const HANGING_INDENT = 2;
const LAST_COLUMN_MIN = 28;

/** `indent`: of the further lines. Only a command or a single word can be wider than `width`. */
export function fitLine(line: string, width: number, indent?: number): string[] {
  if (widthOf(line) <= width) return [line];
  const margin = indent ?? hangingIndentOf(line, width);
  const lines: string[] = [];
  let current = '';
  for (const [, blanks = '', piece = ''] of line.matchAll(PIECE)) {
    if (current === '' || widthOf(current + blanks + piece) <= width) {
      current += blanks + piece;
      continue;
    }
    lines.push(current);
    // The indent gives way to a long command.
    const fitting = [margin, HANGING_INDENT].find((one) => one + widthOf(piece) <= width) ?? 0;
    current = ' '.repeat(fitting) + piece;
  }
  return [...lines, current];
}

function hangingIndentOf(line: string, width: number): number {
  // The cells before the last one, or a label that is aligned to the right.
  const cells = /^.*\S {2,}|^ +\w+: /.exec(line)?.[0];
  if (cells !== undefined && width - widthOf(cells) >= LAST_COLUMN_MIN) return widthOf(cells);
  return Math.max(0, line.search(/\S/)) + HANGING_INDENT;
}

/** Rewrites the parts of a line that are no commands. */
export function outsideCommands(line: string, rewrite: (prose: string) => string): string {
  const parts = line.split(new RegExp(`(?<![^ ])(${COMMAND})`));
  return parts.map((part, index) => (index % 2 === 0 ? rewrite(part) : part)).join('');
}
