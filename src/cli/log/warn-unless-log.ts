/** Tells the user that a file is no log. Most outputs show only bits, and such a file has bits, too. */

import { printable, quoted } from '../../core/printable.ts';
import {
  examine,
  hasDamagedMagic,
  isUnwritten,
  likelyKind,
} from '../../forensics/log/log-excerpt.ts';
import type { Environment } from '../environment.ts';
import type { LogInput } from './log-input.ts';

export function warnUnlessLog(environment: Environment, log: LogInput): void {
  const { excerpt, facts } = log;
  if (examine(excerpt, facts).magicOk || isUnwritten(excerpt)) return;
  const problem = hasDamagedMagic(excerpt)
    ? `the header of ${excerpt.path} is damaged`
    : `${excerpt.path} is not a dirty log; it looks like ${likelyKind(excerpt)}`;
  environment.printError(`${printable(`${problem}. ${describeNext(log)}`)}\n`);
}

function describeNext({ excerpt, definition, legOf, logOf }: LogInput): string {
  if (legOf !== undefined) {
    return `To see the log of that mirror: mirrorctl log dump ${quoted(legOf)}`;
  }
  const path = printable(excerpt.path);
  const damaged = definition?.name ?? logOf ?? (hasDamagedMagic(excerpt) ? path : null);
  return damaged === null
    ? `To search it for one: mirrorctl log carve ${quoted(path)}`
    : `To see how to repair it: mirrorctl log verify ${quoted(damaged)}`;
}
