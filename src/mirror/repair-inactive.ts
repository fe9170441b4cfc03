/**
 * Repairs an inactive mirror by its checksums or a vote. Only a daemon writes to legs, because their
 * labels and the state file must record it:
 *
 *   activate, on a socket that no client knows ─▶ check and repair ─▶ deactivate
 */
import path from 'node:path';
import { expected, MirrorError } from '../errors.ts';
import { findDaemon } from '../state/mirror-lock.ts';
import { planActivation, startCommand } from './activate-mirror.ts';
import type { MirrorCheck, StartCheck } from './check-legs.ts';
import { openCheck } from './check-legs.ts';
import { deactivate } from './deactivate-mirror.ts';
import { inactiveChecksums } from './inactive-sums.ts';
import type { MirrorAccess } from './mirror-access.ts';

export interface RepairActivation {
  /** What the activation will copy, and why. */
  readonly notes: readonly string[];
  /** Starts the repair, and keeps the mirror active until `follow` has ended. */
  apply<Result>(follow: (check: MirrorCheck) => Promise<Result>): Promise<Result>;
}

/**
 * Changes nothing. Throws ENGINE_UNREACHABLE if the administrator must activate the mirror, or the
 * error with which its activation would fail.
 */
export async function prepareRepair(
  mirror: MirrorAccess,
  request: StartCheck,
): Promise<RepairActivation> {
  const { paths, name } = mirror;
  const refuse = (reason: string, command = `mirrorctl activate ${name}`): never => {
    const message = `cannot repair ${name}: it is not active${reason}`;
    const hint = `activate it first: ${command}`;
    throw new MirrorError('ENGINE_UNREACHABLE', message, { mirror: name }, hint);
  };
  // Recovery may overwrite the named leg before the check begins.
  if (request.repairFrom !== null) refuse('');
  const facts = await (await mirror.store()).read();
  const { definition, plan } = facts;
  if (!plan.ok) throw plan.error;
  if (definition.readOnly) refuse(', and read-only', `mirrorctl activate ${name} --read-write`);
  const isCovered = inactiveChecksums(paths, facts)?.coveredBytes === definition.sizeBytes;
  // The copy would replace the data of the majority before the vote.
  if (definition.log.type === 'core' && plan.value.copyRegions > 0 && !isCovered) {
    refuse(', and its activation copies all regions from the primary');
  }
  const { notes, loss } = await planActivation(mirror, false);
  if (loss !== null) refuse(', and its activation needs a confirmation');
  return { notes, apply: (follow) => whileActive(mirror, request, follow) };
}

async function whileActive<Result>(
  mirror: MirrorAccess,
  request: StartCheck,
  follow: (check: MirrorCheck) => Promise<Result>,
): Promise<Result> {
  const { paths, name } = mirror;
  // As short as NAME.nbd, because the path of a socket is limited.
  const listen = `unix:${path.join(paths.runtimeDir, `${name}.fix`)}`;
  await startCommand(mirror, 'activate', ['--progress', 'none', '--listen', listen]);
  const pid = findDaemon(paths, name)?.pid;
  const end = async (): Promise<void> => {
    // The administrator may have activated it anew.
    if (findDaemon(paths, name)?.pid === pid) await deactivate(mirror, false);
  };
  let result: Result;
  try {
    const check = await openCheck(mirror);
    await startFirst(check, request);
    result = await follow(check);
  } catch (error) {
    await end().catch(expected);
    throw error;
  }
  await end();
  return result;
}

/** The daemon starts a check that is due, or was interrupted, by itself. */
async function startFirst(check: MirrorCheck, request: StartCheck): Promise<void> {
  try {
    await check.start(request);
  } catch (error) {
    if (expected(error).code !== 'MIRROR_BUSY') throw error;
    // It may have finished meanwhile.
    await check.control({ ask: 'stopCheck' }).catch(expected);
    await check.start(request);
  }
}
