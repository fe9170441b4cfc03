/** Asks before `create` or `import` takes a leg for the name of the mirror. */

import path from 'node:path';
import { command, step } from '../../core/advice.ts';
import { identityAt } from '../../io/identity/device-identity.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { printNotes } from '../output/print-answer.ts';
import { confirmLoss } from './confirm-loss.ts';

const IMAGE_EXTENSION = /\.(img|raw|qcow2|iso|bin|disk)$/i;

/** Throws CONFIRMATION_NEEDED. With `--yes`, and in a dry run, it only warns. */
export async function confirmName(
  environment: Environment,
  flags: Flags,
  verb: 'create' | 'import',
  [name, ...legs]: readonly [name: string, ...legs: string[]],
): Promise<void> {
  if (!isLikeLeg(name, legs, environment.cwd)) return;
  const slip = `${name} is taken as the name of the mirror, not as a leg`;
  if (flags.has('yes') || flags.has('dry-run')) {
    printNotes(environment, [slip]);
    return;
  }
  const meant = command`mirrorctl ${verb} NAME ${name} ${legs} ${flags.words()}`;
  await confirmLoss(environment, flags, slip, [step('the name comes first: ', meant)]);
}

/** A mirror may be named after one of its legs. */
function isLikeLeg(name: string, legs: readonly string[], cwd: string): boolean {
  if (legs.length === 0 || legs.some((leg) => path.basename(leg) === name)) return false;
  return IMAGE_EXTENSION.test(name) || identityAt(path.resolve(cwd, name)) !== null;
}
