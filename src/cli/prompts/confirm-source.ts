/** Prepares an activation, and adds the right data that `--source` or `--init-log` would overwrite to its question. */

import { expected, MirrorError } from '../../core/errors.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import type { DaemonParent } from '../../daemon/process/background-process.ts';
import { lossIn } from '../../engine/changes/last-copy.ts';
import { identityAt } from '../../io/identity/device-identity.ts';
import { joinLosses } from '../../legs/examine-legs.ts';
import { findLossUnderLog } from '../../legs/identity/log-place.ts';
import { findLostLog } from '../../legs/identity/lost-log.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { lossOf } from '../../schema/loss.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';

type PreparedActivation = Awaited<ReturnType<Mirror['prepareActivation']>>;
type FoundLoss = Pick<PreparedActivation, 'loss' | 'losses'>;

const NO_LOSS: FoundLoss = { loss: null, losses: [] };

/**
 * `parent`: the command that has started this daemon. It has locked the mirror and checked the
 * legs, so the daemon does not check them again.
 */
export async function prepareWithSource(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
  request: ActivationRequest,
  parent: DaemonParent | null = null,
): Promise<PreparedActivation> {
  const { source: leg, confirmed, dryRun } = request;
  const prepare = (): Promise<PreparedActivation> =>
    mirror.prepareActivation(request, parent?.lock).catch(async (error: unknown) => {
      const needsYes = error instanceof MirrorError && error.code === 'CONFIRMATION_NEEDED';
      if (!needsYes || leg === null) throw error;
      if (!asksAboutSource(environment, flags)) throw await withAllLosses(error, mirror, request);
      const forced = await mirror.prepareActivation({ ...request, confirmed: true });
      return { ...forced, loss: joinLosses(error.message, forced.loss) };
    });
  const { loss, losses } = await findLossOfSource(environment, flags, mirror, request, parent);
  if (loss === null) return await prepare();
  const prepared = await prepare().catch((error: unknown) => {
    if (!(error instanceof MirrorError) || error.code !== 'CONFIRMATION_NEEDED') throw error;
    throw new MirrorError(
      error.code,
      `${error.message}; ${loss}`,
      error.facts,
      error.advice,
      error,
    );
  });
  if (prepared.isSourceAmbiguous) return prepared;
  const notes = confirmed && !dryRun ? [`${mirror.name}: ${loss}`] : [];
  return {
    ...prepared,
    notes: [...prepared.notes, ...notes],
    loss: joinLosses(loss, prepared.loss),
    losses: [...losses, ...prepared.losses],
  };
}

/** The right data that `--source` or `--init-log` would overwrite. It searches for damage first. */
export async function findLossOfSource(
  environment: Environment,
  flags: Flags,
  mirror: Mirror,
  { source: leg, logIntent, readOnly }: ActivationRequest,
  parent: DaemonParent | null = null,
): Promise<FoundLoss> {
  if (leg === null && logIntent !== 'init') return NO_LOSS;
  if (readOnly ?? (await mirror.definition()).readOnly) return NO_LOSS;
  if (parent === null && mirror.isActiveHere()) return NO_LOSS;
  const { withCheckProgress } = await import('../commands/check.ts');
  const { findLossOfNewLog, findLossOfTrust } = await import(
    '../../mirror/changes/find-last-copies.ts'
  );
  const lastCopies = await withCheckProgress(environment, flags, mirror.name, async (progress) => {
    const onLook = parent === null ? progress : null;
    if (leg === null) return { ...NO_LOSS, loss: await findLossOfNewLog(mirror, onLook) };
    const { loss, answer } = await findLossOfTrust(mirror, { leg, regions: null, onLook });
    return { loss, losses: lossIn(await mirror.definition(), answer) };
  });
  const underLog = logIntent === 'init' ? await findLossAtLog(mirror) : NO_LOSS;
  return {
    loss: joinLosses(underLog.loss, lastCopies.loss),
    losses: [...lastCopies.losses, ...underLog.losses],
  };
}

/**
 * A stale source ends the plan early, but the `--yes` that the refusal asks for agrees to all of it.
 * After a split brain that is the only way on, because the mirror does not start without `--source` either.
 */
async function withAllLosses(
  refusal: MirrorError,
  mirror: Mirror,
  request: ActivationRequest,
): Promise<MirrorError> {
  const predict = async (options: Partial<ActivationRequest>): Promise<string | null> => {
    const prepared = await mirror.prepareActivation({ ...request, ...options, dryRun: true });
    prepared.close();
    return prepared.loss;
  };
  const loss = await predict({ confirmed: true }).catch(expected);
  if (loss instanceof MirrorError) return refusal;
  const mayOmit = (await predict({ source: null }).catch(expected)) === null;
  const { code, message, facts, advice } = refusal;
  const isOnlyWay = 'missesSince' in facts && !mayOmit;
  const ways = isOnlyWay ? advice.filter(({ retryWith }) => retryWith) : advice;
  return new MirrorError(code, loss ? `${message}; ${loss}` : message, facts, ways, refusal);
}

/** The place of a log that is lost is not written, because the log moves. */
async function findLossAtLog(mirror: Mirror): Promise<FoundLoss> {
  const { paths } = mirror;
  const definition = await mirror.definition();
  const lost = findLostLog(paths, definition, findStateFile(paths, definition));
  const { log } = definition;
  const loss = lost === null ? findLossUnderLog(log) : null;
  if (loss === null || log.type !== 'disk') return NO_LOSS;
  return { loss, losses: [lossOf('content', log.path, [], identityAt(log.path)?.id)] };
}

/** A script needs --yes for a stale source. A terminal and the dashboard ask instead. */
function asksAboutSource(environment: Environment, flags: Flags): boolean {
  return environment.foresee !== undefined || (environment.canAsk && !flags.has('dry-run'));
}
