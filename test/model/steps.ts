/**
 * A history is a list of lines. The first one creates the mirror m, which is then filled and left
 * inactive. Each further line is a step:
 *
 *   write RANGE, trim RANGE, read RANGE, flush   a client; RANGE is OFFSET+LENGTH, as in 8k+512
 *   damage LEG RANGE, unreadable LEG RANGE       silently, with the time of modification unchanged
 *   forget LEG RANGE                             silently, it has the data from before the last write
 *   leave LEG, return LEG                        its path leads nowhere, and each access fails
 *   fill LEG, free LEG                           its holes cannot be written
 *   touch LEG
 *   cut LEG SIZE                                 its file is truncated
 *   use LEG RANGE                                another program writes to it, unless it is active
 *   copy LEG NEW                                 with its label and its time of modification
 *   save-state NAME, restore-state NAME          the state directory; the latter begins with a crash
 *   lose-state                                   a crash, after which the state directory is gone
 *   fill-state PAGES, free-state                 other files leave so many pages of its disk free
 *   lose-sums                                    their file and its copies are deleted; not in random histories
 *   crash, power-cut                             the latter also loses pages that were not flushed
 *   sleep SECONDS
 *   advice N                                     do the Nth thing that `status` advises
 *   mend N                                       do so until the mirror exists, is active and ok
 *   await                                        run the `wait` that the last step has advised
 *   anything else                                the arguments of mirrorctl
 *
 * After a step, `| yes` confirms its questions. `| crash N` and `| power-cut N` interrupt it after N
 * changes of files.
 */
import type { ByteRange } from '../../src/core/byte-ranges.ts';

export const ACTIVATE = 'activate m --detach';
export const AWAIT = 'await';

export type History = readonly string[];

export interface Step {
  readonly words: readonly string[];
  readonly isConfirmed: boolean;
  readonly crash: { readonly changes: number; readonly losesPower: boolean } | null;
}

export function parseStep(line: string): Step {
  const [action = '', ...additions] = line.split(' | ');
  const [kind, changes] = additions.find((one) => one !== 'yes')?.split(' ') ?? [];
  return {
    words: action.split(' '),
    isConfirmed: additions.includes('yes'),
    crash: kind === undefined ? null : { changes: Number(changes), losesPower: kind !== 'crash' },
  };
}

export function parseRange(text: string): ByteRange {
  const [offset = 0, length = 0] = text
    .split('+')
    .map((size) => Number.parseInt(size, 10) * (size.endsWith('k') ? 1024 : 1));
  return { offset, length };
}

export const formatSize = (bytes: number): string =>
  bytes > 0 && bytes % 1024 === 0 ? `${bytes / 1024}k` : `${bytes}`;

export const formatRange = ({ offset, length }: ByteRange): string =>
  `${formatSize(offset)}+${formatSize(length)}`;

/** The checks of simulator/PROMISES.md. `bug`: the program has thrown an unexpected error, or hangs. */
export type Check =
  | 'last copy'
  | 'saved'
  | 'wrong read'
  | 'no service'
  | 'advice'
  | 'verdict'
  | 'statement'
  | 'alarm'
  | 'first step'
  | 'wait'
  | 'backup'
  | 'not compared'
  | 'evidence'
  | 'false success'
  | 'protection'
  | 'bug';

export class Violation extends Error {
  readonly check: Check;

  constructor(check: Check, message: string) {
    super(message);
    this.check = check;
  }
}

/** Ends a random history before a step that is known to fail (known-failures.ts). */
export class Withheld extends Error {}
