/** Tells the user that a file is no log. Most outputs show only bits, and such a file has bits, too. */

import { printable, quoted } from '../../core/printable.ts';
import { examine, isUnwritten, likelyKind } from '../../forensics/log/log-excerpt.ts';
import type { Environment } from '../environment.ts';
import type { LogInput } from './log-input.ts';

export function warnUnlessLog(environment: Environment, { excerpt, facts, legOf }: LogInput): void {
  const { magicOk, path } = examine(excerpt, facts);
  if (magicOk || isUnwritten(excerpt)) return;
  const next =
    legOf === undefined
      ? `To search it for one: mirrorctl log carve ${quoted(printable(path))}`
      : `To see the log of that mirror: mirrorctl log dump ${quoted(legOf)}`;
  environment.printError(
    `${printable(`${path} is not a dirty log; it looks like ${likelyKind(excerpt)}`)}. ${next}\n`,
  );
}
