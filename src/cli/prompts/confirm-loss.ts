/** Asks the user before a command loses data; without a terminal, requires `--yes`. */
import { type Advice, confirm, formatStep } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';

/**
 * Asks for confirmation unless `--yes` is given. `loss` says what would be lost, as a sentence
 * without full stop; null: nothing. `ways` avoid the loss. Throws CONFIRMATION_NEEDED.
 */
export async function confirmLoss(
  environment: Environment,
  flags: Flags,
  loss: string | null,
  ways: Advice = [],
): Promise<void> {
  if (loss === null || flags.has('yes')) return;
  if (!environment.canAsk) {
    throw new MirrorError('CONFIRMATION_NEEDED', loss, {}, [...ways, confirm()]);
  }
  await askAboutLoss(environment, loss, ways);
}

/** Only if `environment.canAsk`. Throws CONFIRMATION_NEEDED. */
export async function askAboutLoss(
  environment: Environment,
  loss: string,
  ways: Advice,
): Promise<void> {
  if (await environment.confirm(questionOf(loss, ways))) return;
  const message = 'not confirmed; nothing was changed';
  throw new MirrorError('CONFIRMATION_NEEDED', message, { isDeclined: true });
}

/** For a dry run: lets the dashboard put the question above the plan, instead of asking after it. */
export function foreseeLoss(
  environment: Environment,
  loss: string | null,
  ways: Advice = [],
): void {
  if (loss !== null) environment.foresee?.(questionOf(loss, ways));
}

function questionOf(loss: string, ways: Advice): string {
  return `${[loss, ...ways.map(formatStep)].join('; ')}. Continue?`;
}
